// Direct chats and blocks.
import { type Client, isDirect, type Listed } from '@throng/client';
import { useClient } from '@throng/client/react';
import { Ban } from 'lucide-react';
import { useCallback, useEffect } from 'react';
import { AppError } from '../../page/src/site.ts';
import { navigate } from '../../page/src/state/route.ts';
import { explain } from '../errors.ts';
import { usePageFocus } from '../state/focus.ts';
import { Store } from '../state/store.ts';
import { confirm } from '../ui/Form.tsx';
import type { MenuItem } from '../ui/Menu.tsx';
import { showNotice } from '../ui/Toasts.tsx';

/** The cluster's name for every erased user. */
export const ERASED_USER = '(erased user)';

/** The chat that was started last. Its row reaches the list a moment later. */
let started: Pick<Listed, 'group' | 'peer'> | undefined;

/** The other user of a direct chat, empty while unknown; `undefined` for any other group. */
export function peerOf(group: string, row: Listed | undefined): string | undefined {
  return isDirect(group) ? (row?.peer ?? (started?.group === group ? started.peer : '')) : undefined;
}

export async function startChat(client: Client, peer: string): Promise<void> {
  if (peer === client.user) throw new AppError('You cannot start a direct chat with yourself.');
  // A blocked user cannot open the chat again, but may still read it.
  const { group, channel } =
    client.list.all.find((row) => row.peer === peer) ??
    (await client
      .openDirect(peer)
      .catch(explain('target_unknown', `Nobody named ${peer} has signed in yet.`))
      .catch(explain('forbidden', `You cannot message ${peer}: they have blocked you, or the app has turned direct chats off.`)));
  if (client.list.get(group, channel)?.hidden) await client.unhideChannel(group, channel);
  started = { group, peer };
  navigate({ group, channel });
}

export const blockedUsers = new Store<readonly string[]>([]);

/** Reads the blocks again if this window has changed one during the read. */
export async function loadBlocks(client: Client): Promise<readonly string[]> {
  const before = blockedUsers.get();
  const users = await client.blocked();
  if (before !== blockedUsers.get()) return loadBlocks(client);
  blockedUsers.set(users);
  return users;
}

/** The cluster does not announce the blocks of the user's other devices, so they are read when the window gets the focus. */
export function useBlockSync(): void {
  const client = useClient();
  // On a failure the last list stays.
  const load = useCallback(() => void loadBlocks(client).catch(() => {}), [client]);
  useEffect(load, [load]);
  usePageFocus(load);
}

export async function setBlocked(client: Client, user: string, isBlocked: boolean): Promise<void> {
  await client[isBlocked ? 'block' : 'unblock'](user);
  const others = blockedUsers.get().filter((other) => other !== user);
  blockedUsers.set(isBlocked ? [...others, user] : others);
  showNotice(isBlocked ? `${user} is blocked.` : `${user} can message you again.`);
}

export function blockAction(client: Client, user: string): MenuItem | false {
  if (user === ERASED_USER) return false;
  if (blockedUsers.get().includes(user)) return { label: 'Unblock', icon: Ban, run: () => setBlocked(client, user, false) };
  const consequence = 'They cannot send you direct messages, and will see that they are blocked. Groups that you share are not affected.';
  return { label: 'Block', icon: Ban, isDangerous: true, run: () => confirm(`Block ${user}?`, consequence, 'Block', () => setBlocked(client, user, true)) };
}
