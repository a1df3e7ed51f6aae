// Invitation links: the dialog that creates, lists and revokes them, and the view that such a link opens.
import type { Invitation } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useRef, useState } from 'react';
import type { GroupPreview, InvitationId } from '../../page/src/site.ts';
import { redirect, route, urlOf } from '../../page/src/state/route.ts';
import { describe, explain, explainInvitation } from '../errors.ts';
import { fullTimeOf, plural } from '../format.ts';
import { firstChannel } from '../sidebar/GroupDialogs.tsx';
import { Store } from '../state/store.ts';
import { Field, Loading, Select, useSubmit } from '../ui/Form.tsx';
import { Link } from '../ui/Link.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { copy } from '../ui/Toasts.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { Name } from './Name.tsx';

/** By their seconds. */
const LIFETIMES = { 3600: '1 hour', 86400: '1 day', 604800: '1 week', 2592000: '30 days' };
const USES_MAX = 1_000_000;

export const LOCKED = 'This group is locked: only the app adds members.';

/** The code that a visitor has accepted on the sign-in screen, before there was a client. */
export const acceptedCode = new Store<string | undefined>(undefined);

export function InvitationsDialog({ group }: { group: string }): ReactElement {
  const client = useClient();
  const [changes, setChanges] = useState(0);
  const [failure, setFailure] = useState('');
  const list = useRef<HTMLUListElement>(null);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `changes` signals another list
  const load = useCallback(async () => {
    const read = client.invitations(group).catch(explain('forbidden', 'You do not have permission to invite people to this group.'));
    const [invitations, { permissions }, { locked }] = await Promise.all([read, client.rights(group), client.joinPolicy(group)]);
    return { invitations: invitations.reverse(), mayInvite: permissions.includes('invite') && !locked, locked };
  }, [client, group, changes]);
  const { data, error } = useLoad(load);
  const create = useSubmit(async (fields) => {
    await client
      .createInvitation(group, { lifetimeMs: Number(fields('lifetime')) * 1_000, usesMax: Number(fields('uses')) || undefined })
      .catch(explain('group_limit', 'There are too many links. Revoke one first.'));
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
    <Dialog title="Invite people">
      {data?.mayInvite && (
        <form onSubmit={create.onSubmit}>
          <Select label="Expires after" name="lifetime" options={LIFETIMES} defaultValue="604800" />
          <Field label="Number of uses (optional)" name="uses" type="number" min={1} max={USES_MAX} hint="Anybody who has the link can join." />
          <button type="submit" className="button primary" aria-busy={create.isBusy}>
            Create a link
          </button>
        </form>
      )}
      <p className="form-error" role="alert">
        {create.error || failure || error}
      </p>
      <ul ref={list} className="invitations" aria-label="Invitation links" tabIndex={-1}>
        {data?.invitations.map((item) => (
          <InvitationRow key={item.code} group={group} invitation={item} onRevoke={() => revoke(item.code).catch((cause) => setFailure(describe(cause)))} />
        ))}
      </ul>
      <p className="empty">{data ? (data.locked ? LOCKED : data.invitations.length === 0 && 'There are no links.') : !error && 'Loading…'}</p>
    </Dialog>
  );
}

function InvitationRow({ group, invitation, onRevoke }: { group: string; invitation: Invitation; onRevoke: () => void }): ReactElement {
  const { code, inviter, expires, uses, usesMax } = invitation;
  const url = urlOf({ group, code });
  return (
    <li>
      <input readOnly aria-label="Link" value={url} onFocus={(event) => event.currentTarget.select()} />
      <button type="button" className="button" onClick={() => copy(url, 'Link copied.')}>
        Copy
      </button>
      <button type="button" className="button" onClick={onRevoke}>
        Revoke
      </button>
      <small>
        {usesMax ? `${uses.toLocaleString()} of ${plural(usesMax, 'use')}` : plural(uses, 'use')} · until {fullTimeOf(expires)} · by{' '}
        {inviter ? <Name user={inviter} /> : 'the app'}
      </small>
    </li>
  );
}

export function InvitationHeading({ group, preview }: { group: string; preview: GroupPreview }): ReactElement {
  return (
    <>
      <h1 dir="auto">{preview.title || group}</h1>
      <p>You are invited to this group of {plural(preview.members, 'member')}.</p>
    </>
  );
}

/** Render it with a `key` for the code. */
export function InvitationView({ invitation }: { invitation: InvitationId }): ReactElement {
  const client = useClient();
  const join = useCallback(async (): Promise<undefined> => {
    const { group, code } = invitation;
    await client.acceptInvitation(group, code).catch(explainInvitation);
    const channel = await firstChannel(client, group);
    // The code leaves the history, unless the user has moved on.
    if (route.get() === invitation) redirect(channel ? { group, channel } : 'home');
  }, [client, invitation]);
  const load = useCallback(async () => {
    const { group, code } = invitation;
    const isAccepted = acceptedCode.get() === code;
    acceptedCode.set(undefined);
    // A member goes straight to the group, also with a link that has ended since.
    if (isAccepted || (await client.groups()).includes(group)) return join();
    return client.previewInvitation(group, code).catch(explainInvitation);
  }, [client, invitation, join]);
  const { data, error } = useLoad(load);
  const submit = useSubmit(join);
  return (
    <main className="closed invitation">
      {data ? (
        <form className="closed" onSubmit={submit.onSubmit}>
          <InvitationHeading group={invitation.group} preview={data} />
          <button type="submit" className="button primary" aria-busy={submit.isBusy}>
            Join
          </button>
          <div className="form-error" role="alert">
            {submit.error}
          </div>
        </form>
      ) : (
        <Loading error={error} />
      )}
      <Link className="link" to="home">
        Go to your channels
      </Link>
    </main>
  );
}
