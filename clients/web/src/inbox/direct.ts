// Direct chats and blocks (SPEC.md section 4.10).
import type { CallOptions } from '../abort.ts';
import type { Client } from '../client.ts';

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

export async function blocked(client: Client, options?: CallOptions): Promise<string[]> {
  const all: string[] = [];
  for (let after = 0n; ;) {
    const { users, next } = await client.request('ReadBlocks', { after }, options);
    all.push(...users);
    if (next <= after) return all;
    after = next;
  }
}

export async function setBlock(client: Client, user: string, blocked: boolean, options?: CallOptions): Promise<void> {
  await client.requestInOrder(`\n${user}\nblock`, 'SetBlock', { user, blocked }, options);
}
