// Dialogs to ban a user, and to list and lift the bans of a group.
import type { Permission } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useRef, useState } from 'react';
import { describe, explain } from '../errors.ts';
import { fullTimeOf } from '../format.ts';
import { notifyMemberChange } from '../people/members.ts';
import { Avatar, Name } from '../people/Name.tsx';
import { hasWords, wordsOf } from '../search.ts';
import { Field, type Fields, FormDialog, Loading, Select } from '../ui/Form.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { showNotice } from '../ui/Toasts.tsx';
import { useLoad } from '../ui/useLoad.ts';

/** By their seconds. */
const DURATIONS = { 0: 'Until it is lifted', 3600: '1 hour', 86400: '1 day', 604800: '1 week' };
const DELETIONS = { 0: 'None', 3600: 'Of the last hour', 86400: 'Of the last 24 hours' };
/** The bans that are read, 200 per request, and those of them that are shown at once. */
const BANS_MAX = 5_000;
const SHOWN_MAX = 50;
/** Fits the protocol's 512 bytes in any script. */
const REASON_CHARS_MAX = 170;

export const ReasonField = (): ReactElement => <Field label="Reason (optional)" name="reason" maxLength={REASON_CHARS_MAX} />;

export function BanDialog({ group, user, permissions }: { group: string; user: string; permissions: readonly Permission[] }): ReactElement {
  const client = useClient();
  const ban = async (fields: Fields): Promise<void> => {
    const options = { until: Number(fields('duration')) * 1_000 || undefined, deleteMessagesSeconds: Number(fields('deletion')), reason: fields('reason') };
    await client
      .ban(group, user, options)
      .catch(explain('forbidden', 'The creator of the group and other moderators cannot be banned, and a locked ban cannot be changed.'));
    notifyMemberChange();
    showNotice(`${user} is banned.`);
  };
  return (
    <FormDialog title={`Ban ${user}`} action="Ban" isDangerous submit={ban}>
      <p>They are removed from the group, and cannot join again.</p>
      <Select label="Duration" name="duration" options={DURATIONS} />
      {permissions.includes('delete_messages') && <Select label="Delete their messages" name="deletion" options={DELETIONS} />}
      <ReasonField />
    </FormDialog>
  );
}

export function BansDialog({ group }: { group: string }): ReactElement {
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => client.bans(group, { limit: BANS_MAX }), [client, group]));
  const [lifted, setLifted] = useState<string[]>([]);
  const [filter, setFilter] = useState('');
  const [failure, setFailure] = useState('');
  const list = useRef<HTMLUListElement>(null);
  const words = wordsOf(filter);
  const bans = data?.filter(({ user }) => !lifted.includes(user) && hasWords(user, words));
  const unban = async (user: string): Promise<void> => {
    setFailure('');
    await client.unban(group, user);
    // The focused button is about to go.
    list.current?.focus();
    setLifted((before) => [...before, user]);
  };
  return (
    <Dialog title="Bans">
      <input
        type="search"
        dir="auto"
        aria-label="Find a user name"
        placeholder="Find a user name"
        value={filter}
        onChange={(event) => setFilter(event.currentTarget.value)}
      />
      <ul ref={list} className="groups" aria-label="Bans" tabIndex={-1}>
        {bans?.slice(0, SHOWN_MAX).map(({ user, until, by, reason, locked }) => (
          <li key={user}>
            <Avatar user={user} />
            <Name user={user} />
            <small>
              {until ? `Until ${fullTimeOf(until)}` : 'Permanent'} · @<bdi>{user}</bdi>
            </small>
            <small className="details">
              {by ? (
                <>
                  By <Name user={by} />
                </>
              ) : (
                'By the app'
              )}
              {locked && ' (locked)'}
              {reason && (
                <>
                  : <bdi>{reason}</bdi>
                </>
              )}
            </small>
            {!locked && (
              <button type="button" className="button" aria-label={`Unban ${user}`} onClick={() => unban(user).catch((cause) => setFailure(describe(cause)))}>
                Unban
              </button>
            )}
          </li>
        ))}
      </ul>
      {bans ? (
        <p className="empty">{bans.length > SHOWN_MAX ? 'Search to find the others.' : bans.length === 0 && 'No bans found.'}</p>
      ) : (
        <Loading error={error} />
      )}
      <p className="form-error" role="alert">
        {failure}
      </p>
    </Dialog>
  );
}
