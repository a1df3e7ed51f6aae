// Direct chats and blocks (SPEC.md section 4.10).
import type { CallOptions } from '../abort.ts';
import { ensure } from '../arguments.ts';
import type { Client } from '../client.ts';
import { INBOX_TABLES } from '../wire/schema.ts';
import { INBOX_RULES } from './checks.ts';

/** The address of a direct chat. Its names are not for display: show the `peer` of its row in the list. */
export interface DirectChat {
  group: string;
  channel: string;
}

/** Whether a group has the name of a direct chat, which no other group can take. */
export function isDirect(group: string): boolean {
  const [, low = 0, high = 0] = /^~direct~([1-9]\d*)~([1-9]\d*)$/.exec(group) ?? [];
  return BigInt(low) < BigInt(high) && BigInt(high) < 1n << 64n;
}

/**
 * Creates or finds the direct chat with a user. Rejects with `forbidden` if the app lacks the setting `direct_chats` or that user has blocked
 * this one, with `target_unknown` for an unknown user, and with `invalid_field` for oneself.
 */
export async function openDirect(client: Client, user: string, options?: CallOptions): Promise<DirectChat> {
  ensure(typeof user === 'string', 'user', 'a string');
  client.defineFrames(INBOX_TABLES, INBOX_RULES);
  const { group, channel } = await client.request('OpenDirect', { user }, options);
  return { group, channel };
}

/** Stops a user from opening the direct chat with this one, and from writing in it. Calls for one user apply in call order. */
export async function block(client: Client, user: string, options?: CallOptions): Promise<void> {
  await setBlock(client, user, true, options);
}

/** Lifts a block, if there is one. */
export async function unblock(client: Client, user: string, options?: CallOptions): Promise<void> {
  await setBlock(client, user, false, options);
}

/** Lists all users whom this one has blocked. */
export async function blocked(client: Client, options?: CallOptions): Promise<string[]> {
  client.defineFrames(INBOX_TABLES, INBOX_RULES);
  const all: string[] = [];
  for (let after = 0n; ; ) {
    const { users, next } = await client.request('ReadBlocks', { after }, options);
    all.push(...users);
    if (next <= after) return all;
    after = next;
  }
}

function setBlock(client: Client, user: string, blocked: boolean, options?: CallOptions): Promise<unknown> {
  ensure(typeof user === 'string', 'user', 'a string');
  client.defineFrames(INBOX_TABLES, INBOX_RULES);
  return client.askInOrder(`\n${user}\nblock`, 'SetBlock', { user, blocked }, options);
}
