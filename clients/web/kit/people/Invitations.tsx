// Invitation links: the dialog that creates, lists and revokes them, and the view that such a link opens.
import type { Invitation } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useRef, useState } from 'react';
import { explain, explainInvitation } from '../errors.ts';
import { fullTimeOf } from '../format.ts';
import { useKit } from '../kit.ts';
import type { InvitationRoute } from '../options.ts';
import { firstChannel } from '../sidebar/GroupDialogs.tsx';
import { Main } from '../ui/Box.tsx';
import { Field, Loading, Select, useSubmit } from '../ui/Form.tsx';
import { Link } from '../ui/Link.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { copy } from '../ui/Toasts.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { Name } from './Name.tsx';

/** By their seconds. */
const LIFETIMES = { 3600: '1 hour', 86400: '1 day', 604800: '1 week', 2592000: '30 days' } as const;
const USES_MAX = 1_000_000;

export const LOCKED = 'This group is locked: only the app adds members.';

export function InvitationsDialog({ group }: { group: string }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const [changes, setChanges] = useState(0);
  const [failure, setFailure] = useState('');
  const list = useRef<HTMLUListElement>(null);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `changes` signals another list
  const load = useCallback(async () => {
    const read = client.invitations(group).catch(explain('forbidden', kit.t('You do not have permission to invite people to this group.')));
    const [invitations, { permissions }, { locked }] = await Promise.all([read, client.rights(group), client.joinPolicy(group)]);
    return { invitations: invitations.reverse(), mayInvite: permissions.includes('invite') && !locked, locked };
  }, [kit, client, group, changes]);
  const { data, error } = useLoad(load);
  const create = useSubmit(async (fields) => {
    await client
      .createInvitation(group, { lifetimeMs: Number(fields('lifetime')) * 1_000, usesMax: Number(fields('uses')) || undefined })
      .catch(explain('group_limit', kit.t('There are too many links. Revoke one first.')));
    setChanges((count) => count + 1);
  });
  const revoke = async (code: string): Promise<void> => {
    setFailure('');
    await client.revokeInvitation(group, code);
    // The focused button is about to go.
    list.current?.focus();
    setChanges((count) => count + 1);
  };
  return (
    <Dialog title={kit.t('Invite people')}>
      {data?.mayInvite && (
        <form onSubmit={create.onSubmit}>
          <Select label={kit.t('Expires after')} name="lifetime" options={kit.labels(LIFETIMES)} defaultValue="604800" />
          <Field
            label={kit.t('Number of uses (optional)')}
            name="uses"
            type="number"
            min={1}
            max={USES_MAX}
            hint={kit.t('Anybody who has the link can join.')}
          />
          <button type="submit" className="button primary" aria-busy={create.isBusy}>
            {kit.t('Create a link')}
          </button>
        </form>
      )}
      <p className="form-error" role="alert">
        {create.error || failure || error}
      </p>
      <ul ref={list} className="invitations" aria-label={kit.t('Invitation links')} tabIndex={-1}>
        {data?.invitations.map((item) => (
          <InvitationRow key={item.code} group={group} invitation={item} onRevoke={() => revoke(item.code).catch((cause) => setFailure(kit.describe(cause)))} />
        ))}
      </ul>
      <p className="empty">
        {data ? (data.locked ? kit.t(LOCKED) : data.invitations.length === 0 && kit.t('There are no links.')) : !error && kit.t('Loading…')}
      </p>
    </Dialog>
  );
}

function InvitationRow({ group, invitation, onRevoke }: { group: string; invitation: Invitation; onRevoke: () => void }): ReactElement {
  const kit = useKit();
  const { code, inviter, expiresAt, uses, usesMax } = invitation;
  const url = kit.urlOf({ group, code });
  return (
    <li>
      <input readOnly aria-label={kit.t('Link')} value={url} onFocus={(event) => event.currentTarget.select()} />
      <button type="button" className="button" onClick={() => copy(kit, url, kit.t('Link copied.'))}>
        {kit.t('Copy')}
      </button>
      <button type="button" className="button" onClick={onRevoke}>
        {kit.t('Revoke')}
      </button>
      <small>
        {kit.rich('{uses} · until {time} · by {name}', {
          uses: usesMax ? kit.t('{used} of {count} uses', { used: uses, count: usesMax }) : kit.t('{count} uses', { count: uses }),
          time: fullTimeOf(kit, expiresAt),
          name: inviter ? <Name user={inviter} /> : kit.t('the app'),
        })}
      </small>
    </li>
  );
}

/** Render it with a `key` for the code. */
export function InvitationView({ invitation }: { invitation: InvitationRoute }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const join = useCallback(async (): Promise<undefined> => {
    const { group, code } = invitation;
    await client.acceptInvitation(group, code).catch((error) => explainInvitation(kit, error));
    const channel = await firstChannel(client, group);
    // The code leaves the history, unless the user has moved on.
    if (kit.route.get() === invitation) kit.navigate(channel ? { group, channel } : 'home', 'replace');
  }, [kit, client, invitation]);
  const load = useCallback(async () => {
    const { group, code } = invitation;
    // A member goes straight to the group, also with a link that has ended since.
    if (invitation.isAccepted || (await client.groups()).includes(group)) return join();
    return client.previewInvitation(group, code).catch((error) => explainInvitation(kit, error));
  }, [kit, client, invitation, join]);
  const { data, error } = useLoad(load);
  const submit = useSubmit(join);
  return (
    <Main className="closed invitation">
      {data ? (
        <form className="closed" onSubmit={submit.onSubmit}>
          <h1 dir="auto">{data.title || invitation.group}</h1>
          <p>{kit.t('You are invited to this group of {count} members.', { count: data.members })}</p>
          <button type="submit" className="button primary" aria-busy={submit.isBusy}>
            {kit.t('Join')}
          </button>
          <div className="form-error" role="alert">
            {submit.error}
          </div>
        </form>
      ) : (
        <Loading error={error} />
      )}
      <Link className="link" to="home">
        {kit.t('Go to your channels')}
      </Link>
    </Main>
  );
}
