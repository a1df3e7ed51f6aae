// Dialogs to ban a user, and to list and lift the bans of a group.
import type { Permission } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useRef, useState } from 'react';
import { explain } from '../errors.ts';
import { fullTimeOf } from '../format.ts';
import { useKit } from '../kit.ts';
import { PROFILES_MAX } from '../people/directory.ts';
import { notifyMemberChange } from '../people/members.ts';
import { Avatar, Name } from '../people/Name.tsx';
import { nameOf, useNames } from '../people/person.ts';
import { hasWords, wordsOf } from '../search.ts';
import { Field, type Fields, FormDialog, Loading, Select } from '../ui/Form.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';

/** By their seconds. */
const DURATIONS = { 0: 'Until it is lifted', 3600: '1 hour', 86400: '1 day', 604800: '1 week' } as const;
const DELETIONS = { 0: 'None', 3600: 'Of the last hour', 86400: 'Of the last 24 hours' } as const;
/** The bans that are read, 200 per request, and those of them that are shown at once. */
const BANS_MAX = 5_000;
const SHOWN_MAX = 50;
/** Fits the protocol's 512 bytes in any script. */
const REASON_CHARS_MAX = 170;

export const ReasonField = (): ReactElement => {
  const kit = useKit();
  return <Field label={kit.t('Reason (optional)')} name="reason" maxLength={REASON_CHARS_MAX} />;
};

export function BanDialog({ group, user, permissions }: { group: string; user: string; permissions: readonly Permission[] }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const ban = async (fields: Fields): Promise<void> => {
    const options = { until: Number(fields('duration')) * 1_000 || undefined, deleteMessagesSeconds: Number(fields('deletion')), reason: fields('reason') };
    await client
      .ban(group, user, options)
      .catch(explain('forbidden', kit.t('The creator of the group and other moderators cannot be banned, and a locked ban cannot be changed.')));
    notifyMemberChange(kit);
    kit.showNotice(kit.t('{name} is banned.', { name: nameOf(kit, user) }));
  };
  return (
    <FormDialog title={kit.t('Ban {name}', { name: nameOf(kit, user) })} action={kit.t('Ban')} isDangerous submit={ban}>
      <p>{kit.t('They are removed from the group, and cannot join again.')}</p>
      <Select label={kit.t('Duration')} name="duration" options={kit.labels(DURATIONS)} />
      {permissions.includes('delete_messages') && <Select label={kit.t('Delete their messages')} name="deletion" options={kit.labels(DELETIONS)} />}
      <ReasonField />
    </FormDialog>
  );
}

export function BansDialog({ group }: { group: string }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => client.bans(group, { limit: BANS_MAX }), [client, group]));
  const [lifted, setLifted] = useState<string[]>([]);
  const [filter, setFilter] = useState('');
  const [failure, setFailure] = useState('');
  const list = useRef<HTMLUListElement>(null);
  const displayNameOf = useNames(data?.slice(0, PROFILES_MAX).map(({ user }) => user) ?? []);
  const words = wordsOf(filter);
  const bans = data?.filter(({ user }) => !lifted.includes(user) && hasWords(`${user} ${displayNameOf(user)}`, words));
  const unban = async (user: string): Promise<void> => {
    setFailure('');
    await client.unban(group, user);
    // The focused button is about to go.
    list.current?.focus();
    setLifted((before) => [...before, user]);
  };
  return (
    <Dialog title={kit.t('Bans')}>
      <input
        type="search"
        dir="auto"
        aria-label={kit.t('Find a user name')}
        placeholder={kit.t('Find a user name')}
        value={filter}
        onChange={(event) => setFilter(event.currentTarget.value)}
      />
      <ul ref={list} className="groups" aria-label={kit.t('Bans')} tabIndex={-1}>
        {bans?.slice(0, SHOWN_MAX).map(({ user, until, by, reason, locked }) => (
          <li key={user}>
            <Avatar user={user} />
            <Name user={user} />
            <small>
              {until ? kit.t('Until {time}', { time: fullTimeOf(kit, until) }) : kit.t('Permanent')}
              {kit.options.showUserNames && (
                <>
                  {' '}
                  · @<bdi>{user}</bdi>
                </>
              )}
            </small>
            <small className="details">
              {by ? kit.rich('By {name}', { name: <Name user={by} /> }) : kit.t('By the app')}
              {locked && kit.t(' (locked)')}
              {reason && (
                <>
                  : <bdi>{reason}</bdi>
                </>
              )}
            </small>
            {!locked && (
              <button
                type="button"
                className="button"
                aria-label={kit.t('Unban {name}', { name: displayNameOf(user) })}
                onClick={() => unban(user).catch((cause) => setFailure(kit.describe(cause)))}
              >
                {kit.t('Unban')}
              </button>
            )}
          </li>
        ))}
      </ul>
      {bans ? (
        <p className="empty">{bans.length > SHOWN_MAX ? kit.t('Search to find the others.') : bans.length === 0 && kit.t('No bans found.')}</p>
      ) : (
        <Loading error={error} />
      )}
      <p className="form-error" role="alert">
        {failure}
      </p>
    </Dialog>
  );
}
