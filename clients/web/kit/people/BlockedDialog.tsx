// The users whom the user has blocked.
import { type ReactElement, useCallback, useRef, useState } from 'react';
import { useKit } from '../kit.ts';
import { useStore } from '../state/store.ts';
import { Loading } from '../ui/Form.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { blockedUsers, loadBlocks, setBlocked } from './direct.ts';
import { PROFILES_MAX } from './directory.ts';
import { Avatar, Handle, Name } from './Name.tsx';
import { useNames } from './person.ts';

export function BlockedDialog(): ReactElement {
  const kit = useKit();
  const { data, error } = useLoad(useCallback(() => loadBlocks(kit), [kit]));
  const users = useStore(blockedUsers(kit));
  const displayNameOf = useNames(users.slice(0, PROFILES_MAX));
  const [failure, setFailure] = useState('');
  const list = useRef<HTMLUListElement>(null);
  const unblock = (user: string): void => {
    setFailure('');
    // The focused button is about to go.
    list.current?.focus();
    setBlocked(kit, user, false).catch((cause) => setFailure(kit.describe(cause)));
  };
  return (
    <Dialog title={kit.t('Blocked users')}>
      <ul ref={list} className="groups" aria-label={kit.t('Blocked users')} tabIndex={-1}>
        {users.map((user) => (
          <li key={user}>
            <Avatar user={user} />
            <Name user={user} />
            <Handle user={user} />
            <button type="button" className="button" aria-label={kit.t('Unblock {name}', { name: displayNameOf(user) })} onClick={() => unblock(user)}>
              {kit.t('Unblock')}
            </button>
          </li>
        ))}
      </ul>
      {users.length === 0 && (data ? <p className="empty">{kit.t('You have blocked nobody.')}</p> : <Loading error={error} />)}
      <p className="form-error" role="alert">
        {failure}
      </p>
    </Dialog>
  );
}
