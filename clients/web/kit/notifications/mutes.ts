// Muting a channel, and the migration of mutes that only this browser knows: those of earlier versions, or made on a cluster without settings.
import { type EffectiveLevel, ThrongError } from '@throng/client';
import { useConnectionState } from '@throng/client/react';
import { useEffect } from 'react';
import { type Kit, useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { ChannelTable, conversationOf, perClient } from '../state/session.ts';
import { useStore } from '../state/store.ts';

const MUTES_MAX = 1_000;
const FOREVER = Number.MAX_SAFE_INTEGER;
/** The storage key of release 524a827, and its end of a permanent mute. */
const [LEGACY_KEY, LEGACY_FOREVER] = ['throng quiet', 8.64e15];
/** The refusals after which a mute is obsolete: its channel is gone, or it has just ended. */
const OBSOLETE = ['group_unknown', 'channel_unknown', 'not_member', 'invalid_field'];

/** The time until which a channel is muted in this browser. An entry applies until the cluster has it. */
export const localMutes = perClient((kit) => new ChannelTable<number>(kit, 'localStorage', 'mutes', MUTES_MAX, FOREVER));

export function localMuteOf(kit: Kit, conversation: ConversationId): EffectiveLevel | undefined {
  const until = localMutes(kit).get(conversation) ?? 0;
  return until > Date.now() ? { level: 'none', rule: 'channel_setting', until: until < FOREVER ? new Date(until) : undefined } : undefined;
}

const hasErrorCode = (error: unknown, codes: string[]): boolean => error instanceof ThrongError && codes.includes(error.code);

/** Mutes a channel for a duration, or for good. */
export const mute = (kit: Kit, conversation: ConversationId, forMs?: number): Promise<void> =>
  change(kit, conversation, kit.client.setNotifications(conversation, { level: 'none', forMs }), forMs ? Date.now() + forMs : FOREVER);

export function unmute(kit: Kit, conversation: ConversationId): Promise<void> {
  localMutes(kit).set(conversation, undefined);
  return change(kit, conversation, kit.client.setNotifications(conversation, undefined), undefined);
}

async function change(kit: Kit, conversation: ConversationId, write: Promise<void>, localUntil: number | undefined): Promise<void> {
  try {
    await write;
  } catch (error) {
    if (!hasErrorCode(error, ['not_supported'])) throw error;
    localMutes(kit).set(conversation, localUntil);
  }
}

/** The web app of release 524a827 stored one table for all users of a browser. The first who signs in takes it over. */
function importLegacyMutes(kit: Kit): void {
  try {
    const table = localStorage.getItem(LEGACY_KEY);
    localStorage.removeItem(LEGACY_KEY);
    for (const [key, until] of Object.entries(JSON.parse(table ?? '{}'))) {
      if (typeof until === 'number') localMutes(kit).set(conversationOf(key), until < LEGACY_FOREVER ? until : FOREVER);
    }
  } catch {
    // A damaged table is dropped, and blocked storage has none.
  }
}

/** Moves each mute to the cluster, unless the channel has a setting there. Any other failure leaves the rest for the next connection. */
async function migrate(kit: Kit): Promise<void> {
  for (const conversation of Object.keys(localMutes(kit).store.get()).map(conversationOf)) {
    try {
      const { channel: chosen } = await kit.client.notifications(conversation);
      // Read after the wait, in which the user or another window may have removed it.
      const setting = localMuteOf(kit, conversation);
      if (setting && !chosen) await kit.client.setNotifications(conversation, { level: setting.level, until: setting.until });
    } catch (error) {
      if (!hasErrorCode(error, OBSOLETE)) return;
    }
    localMutes(kit).set(conversation, undefined);
  }
}

/** Migrates local mutes at each connection, and removes each when it ends, so that everything that depends on it renders again. */
export function useLocalMutes(): void {
  const kit = useKit();
  const isOpen = useConnectionState().is === 'open';
  const all = useStore(localMutes(kit).store);
  useEffect(() => void (kit.options.fillsPage && importLegacyMutes(kit)), [kit]);
  useEffect(() => {
    if (isOpen) void migrate(kit);
  }, [kit, isOpen]);
  useEffect(() => {
    const expire = (): void => localMutes(kit).store.set(Object.fromEntries(Object.entries(all).filter(([, until]) => until > Date.now())));
    const next = Math.min(...Object.values(all));
    const timer = next < FOREVER ? setTimeout(expire, next - Date.now()) : undefined;
    return () => clearTimeout(timer);
  }, [kit, all]);
}
