// Muting a channel, and the migration of mutes that only this browser knows: those of earlier versions, or made on a cluster without settings.
import { type Client, type EffectiveLevel, ThrongError } from '@throng/client';
import { useClient, useConnectionState } from '@throng/client/react';
import { useEffect } from 'react';
import type { ConversationId } from '../../page/src/site.ts';
import { ChannelTable, conversationOf } from '../../page/src/state/session.ts';
import { useStore } from '../state/store.ts';

const MUTES_MAX = 1_000;
const FOREVER = Number.MAX_SAFE_INTEGER;
/** The storage key of release 524a827, and its end of a permanent mute. */
const [LEGACY_KEY, LEGACY_FOREVER] = ['throng quiet', 8.64e15];
/** The refusals after which a mute is obsolete: its channel is gone, or it has just ended. */
const OBSOLETE = ['group_unknown', 'channel_unknown', 'not_member', 'invalid_field'];

/** The time until which a channel is muted in this browser. An entry applies until the cluster has it. */
export const localMutes = new ChannelTable<number>(localStorage, 'mutes', MUTES_MAX, FOREVER);

export function localMuteOf(conversation: ConversationId): EffectiveLevel | undefined {
  const until = localMutes.get(conversation) ?? 0;
  return until > Date.now() ? { level: 'none', rule: 'channel_setting', until: until < FOREVER ? new Date(until) : undefined } : undefined;
}

const hasErrorCode = (error: unknown, codes: string[]): boolean => error instanceof ThrongError && codes.includes(error.code);

/** Mutes a channel for a duration, or for good. */
export const mute = (client: Client, conversation: ConversationId, forMs?: number): Promise<void> =>
  change(conversation, client.setNotifications(conversation, { level: 'none', forMs }), forMs ? Date.now() + forMs : FOREVER);

export function unmute(client: Client, conversation: ConversationId): Promise<void> {
  localMutes.set(conversation, undefined);
  return change(conversation, client.setNotifications(conversation, undefined), undefined);
}

async function change(conversation: ConversationId, write: Promise<void>, localUntil: number | undefined): Promise<void> {
  try {
    await write;
  } catch (error) {
    if (!hasErrorCode(error, ['not_supported'])) throw error;
    localMutes.set(conversation, localUntil);
  }
}

/** Release 524a827 stored one table for all users of a browser. The first who signs in takes it over. */
function importLegacyMutes(): void {
  try {
    for (const [key, until] of Object.entries(JSON.parse(localStorage.getItem(LEGACY_KEY) ?? '{}'))) {
      if (typeof until === 'number') localMutes.set(conversationOf(key), until < LEGACY_FOREVER ? until : FOREVER);
    }
  } catch {
    // A damaged table is dropped.
  }
  localStorage.removeItem(LEGACY_KEY);
}

/** Moves each mute to the cluster, unless the channel has a setting there. Any other failure leaves the rest for the next connection. */
async function migrate(client: Client): Promise<void> {
  for (const conversation of Object.keys(localMutes.store.get()).map(conversationOf)) {
    try {
      const { channel: chosen } = await client.notifications(conversation);
      // Read after the wait, in which the user or another window may have removed it.
      const setting = localMuteOf(conversation);
      if (setting && !chosen) await client.setNotifications(conversation, { level: setting.level, until: setting.until });
    } catch (error) {
      if (!hasErrorCode(error, OBSOLETE)) return;
    }
    localMutes.set(conversation, undefined);
  }
}

/** Migrates local mutes at each connection, and removes each when it ends, so that everything that depends on it renders again. */
export function useLocalMutes(): void {
  const client = useClient();
  const isOpen = useConnectionState().is === 'open';
  const all = useStore(localMutes.store);
  useEffect(importLegacyMutes, []);
  useEffect(() => {
    if (isOpen) void migrate(client);
  }, [client, isOpen]);
  useEffect(() => {
    const expire = (): void => localMutes.store.set(Object.fromEntries(Object.entries(all).filter(([, until]) => until > Date.now())));
    const next = Math.min(...Object.values(all));
    const timer = next < FOREVER ? setTimeout(expire, next - Date.now()) : undefined;
    return () => clearTimeout(timer);
  }, [all]);
}
