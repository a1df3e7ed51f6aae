// Direct chats and blocks.
import { isDirect, type ListedChannel } from '@throng/client';
import { Ban } from 'lucide-react';
import { useCallback, useEffect } from 'react';
import { AppError, explain } from '../errors.ts';
import { type Kit, useKit } from '../kit.ts';
import type { Action } from '../options.ts';
import { usePageFocus } from '../state/focus.ts';
import { perClient } from '../state/session.ts';
import { Store } from '../state/store.ts';
import { confirm } from '../ui/Form.tsx';
import { nameOf } from './person.ts';

/** The cluster's name for every erased user. */
export const ERASED_USER = '(erased user)';

/** The peers of the chats that were started here, by group. Their rows reach the list a moment later. */
const started = perClient(() => new Map<string, string>());

/** The other user of a direct chat, empty while unknown; `undefined` for any other group. */
export function peerOf(kit: Kit, group: string, row: ListedChannel | undefined): string | undefined {
  return isDirect(group) ? (row?.peer ?? started(kit).get(group) ?? '') : undefined;
}

/** `ifUnknown` replaces the sentence for a user who does not exist. */
export async function startChat(kit: Kit, peer: string, ifUnknown?: string): Promise<void> {
  if (peer === kit.client.user) throw new AppError(kit.t('You cannot start a direct chat with yourself.'));
  // A blocked user cannot open the chat again, but may still read it.
  const { group, channel } =
    kit.client.list.all.find((row) => row.peer === peer) ??
    (await kit.client
      .openDirect(peer)
      .catch(explain('target_unknown', ifUnknown ?? kit.t('Nobody named {name} has signed in yet.', { name: nameOf(kit, peer) })))
      .catch(
        explain('forbidden', kit.t('You cannot message {name}: they have blocked you, or the app has turned direct chats off.', { name: nameOf(kit, peer) })),
      ));
  if (kit.client.list.get(group, channel)?.hidden) await kit.client.unhideChannel(group, channel);
  started(kit).set(group, peer);
  kit.navigate({ group, channel });
}

export const blockedUsers = perClient(() => new Store<readonly string[]>([]));

/** Reads the blocks again if this window has changed one during the read. */
export async function loadBlocks(kit: Kit): Promise<readonly string[]> {
  const before = blockedUsers(kit).get();
  const users = await kit.client.blocked();
  if (before !== blockedUsers(kit).get()) return loadBlocks(kit);
  blockedUsers(kit).set(users);
  return users;
}

/** The cluster does not announce the blocks of the user's other devices, so they are read when the window gets the focus. */
export function useBlockSync(): void {
  const kit = useKit();
  // On a failure the last list stays.
  const load = useCallback(() => void loadBlocks(kit).catch(() => {}), [kit]);
  useEffect(load, [load]);
  usePageFocus(load);
}

export async function setBlocked(kit: Kit, user: string, isBlocked: boolean): Promise<void> {
  await kit.client[isBlocked ? 'block' : 'unblock'](user);
  const others = blockedUsers(kit)
    .get()
    .filter((other) => other !== user);
  blockedUsers(kit).set(isBlocked ? [...others, user] : others);
  kit.showNotice(isBlocked ? kit.t('{name} is blocked.', { name: nameOf(kit, user) }) : kit.t('{name} can message you again.', { name: nameOf(kit, user) }));
}

export function blockAction(kit: Kit, user: string): Action | false {
  if (user === ERASED_USER) return false;
  if (blockedUsers(kit).get().includes(user)) return { label: kit.t('Unblock'), icon: Ban, run: () => setBlocked(kit, user, false) };
  const consequence = kit.t('They cannot send you direct messages, and will see that they are blocked. Groups that you share are not affected.');
  return {
    label: kit.t('Block'),
    icon: Ban,
    isDangerous: true,
    run: () => confirm(kit, kit.t('Block {name}?', { name: nameOf(kit, user) }), consequence, kit.t('Block'), () => setBlocked(kit, user, true)),
  };
}
