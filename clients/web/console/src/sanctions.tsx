// Suspensions, bans, mutes and kicks, and their reversals. The server records the employee from the token.
import { call } from './api/call.ts';
import type { Member } from './api/types.ts';
import { Action } from './ui/Action.tsx';
import { Checkbox, DurationField, ReasonField, reasonOf, secondsOf } from './ui/fields.tsx';
import { UserName } from './ui/names.tsx';

const HOUR = 3_600;
const DAY = 24 * HOUR;

type InGroup = { group: string; user: string };

function Question({ verb, user, preposition, group }: { verb: string; user: string; preposition?: string; group?: string }) {
  return (
    <>
      {verb} <UserName user={user} /> {preposition} {group && <bdi>{group}</bdi>}
    </>
  );
}

function ExclusionFields() {
  return (
    <div className="pair">
      <DurationField name="seconds" label="Duration" choices={[DAY, 7 * DAY, 30 * DAY, 0]} zero="Permanent" />
      <DurationField name="cleanup" label="Delete messages of the last" choices={[0, HOUR, 6 * HOUR, DAY]} zero="Delete none" />
    </div>
  );
}

const exclusionOf = (form: FormData) => ({ seconds: secondsOf(form, 'seconds'), delete_messages_seconds: secondsOf(form, 'cleanup'), ...reasonOf(form) });

export function Suspend({ user }: { user: string }) {
  return (
    <Action
      operation="suspend_user"
      label="Suspend"
      tone="danger"
      title={<Question verb="Suspend" user={user} />}
      text="The user is disconnected and cannot log in to the app. Deleting messages also removes their reports and evidence, and cannot be undone."
      run={(form) => call('suspend_user', { user }, exclusionOf(form))}
      done="The user is suspended."
    >
      <ExclusionFields />
      <ReasonField hint="Optional. The user does not see it." />
    </Action>
  );
}

export function LiftSuspension({ user }: { user: string }) {
  return (
    <Action
      operation="lift_suspension"
      label="Lift suspension"
      title={<Question verb="Lift the suspension of" user={user} />}
      text="The user can log in again."
      run={(form) => call('lift_suspension', { user, ...reasonOf(form) })}
      done="The suspension is lifted."
    >
      <ReasonField />
    </Action>
  );
}

export function Ban(target: InGroup) {
  return (
    <Action
      operation="ban_user"
      label="Ban"
      tone="danger"
      title={<Question verb="Ban" preposition="from" {...target} />}
      text="The user is removed from the group and cannot rejoin. Deleting messages also removes their reports and evidence, and cannot be undone."
      run={(form) => call('ban_user', target, { ...exclusionOf(form), locked: form.has('locked') })}
      done="The user is banned."
    >
      <ExclusionFields />
      <ReasonField hint="Optional. The group’s moderators can read it." />
      <Checkbox name="locked" label="The group’s moderators cannot lift this ban" checked />
    </Action>
  );
}

export function Unban(target: InGroup) {
  return (
    <Action
      operation="unban_user"
      label="Unban"
      title={<Question verb="Unban" preposition="in" {...target} />}
      text="The user may join again, but is not added back to the group."
      run={(form) => call('unban_user', { ...target, ...reasonOf(form) })}
      done="The ban is lifted."
    >
      <ReasonField />
    </Action>
  );
}

export function MuteOrUnmute({ group, member: { user, muted_until_ms } }: { group: string; member: Member }) {
  return muted_until_ms ? (
    <Action
      key="unmute"
      operation="unmute_member"
      label="Unmute"
      title={<Question verb="Unmute" user={user} preposition="in" group={group} />}
      text="The member can write in the group again."
      run={(form) => call('unmute_member', { group, user, ...reasonOf(form) })}
      done="The member is unmuted."
    >
      <ReasonField />
    </Action>
  ) : (
    <Action
      key="mute"
      operation="mute_member"
      label="Mute"
      title={<Question verb="Mute" user={user} preposition="in" group={group} />}
      text="The member can still read the group, but cannot write in it."
      run={(form) => call('mute_member', { group, user }, { seconds: secondsOf(form, 'seconds'), ...reasonOf(form) })}
      done="The member is muted."
    >
      <DurationField name="seconds" label="Duration" choices={[HOUR, DAY, 7 * DAY, 30 * DAY]} />
      <ReasonField />
    </Action>
  );
}

export function Kick({ group, member: { user, since } }: { group: string; member: Member }) {
  return (
    <Action
      operation="remove_member"
      label="Kick"
      tone="danger"
      title={<Question verb="Kick" user={user} preposition="from" group={group} />}
      text="The member is removed, and can rejoin if the group is open."
      run={(form) => call('remove_member', { group, user, since, ...reasonOf(form) })}
      done="The member is removed."
    >
      <ReasonField />
    </Action>
  );
}
