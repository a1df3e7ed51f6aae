// The users whom the user has blocked.
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useRef, useState } from 'react';
import { describe } from '../errors.ts';
import { useStore } from '../state/store.ts';
import { Loading } from '../ui/Form.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { blockedUsers, loadBlocks, setBlocked } from './direct.ts';
import { Avatar, Name } from './Name.tsx';

export function BlockedDialog(): ReactElement {
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => loadBlocks(client), [client]));
  const users = useStore(blockedUsers);
  const [failure, setFailure] = useState('');
  const list = useRef<HTMLUListElement>(null);
  const unblock = (user: string): void => {
    setFailure('');
    // The focused button is about to go.
    list.current?.focus();
    setBlocked(client, user, false).catch((cause) => setFailure(describe(cause)));
  };
  return (
    <Dialog title="Blocked users">
      <ul ref={list} className="groups" aria-label="Blocked users" tabIndex={-1}>
        {users.map((user) => (
          <li key={user}>
            <Avatar user={user} />
            <Name user={user} />
            <small>
              @<bdi>{user}</bdi>
            </small>
            <button type="button" className="button" aria-label={`Unblock ${user}`} onClick={() => unblock(user)}>
              Unblock
            </button>
          </li>
        ))}
      </ul>
      {users.length === 0 && (data ? <p className="empty">You have blocked nobody.</p> : <Loading error={error} />)}
      <p className="form-error" role="alert">
        {failure}
      </p>
    </Dialog>
  );
}
