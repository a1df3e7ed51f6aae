// Read positions and unread counts.
import type { Client, Entry, Listed } from '@throng/client';
import { ChannelTable } from './session.ts';

const CHANNELS_MAX = 200;
/** The pages of history that are searched for the first unread message. */
const SEARCH_PAGES_MAX = 10;
const PAGE_MAX = 300;

/** How far this window has read. The SDK reports it only every 5 s, which is too late for badges and for a reload. */
export const readHere = new ChannelTable<Pick<Listed, 'epoch' | 'generation' | 'read'>>(sessionStorage, 'read', CHANNELS_MAX);

/** The user's read position; 0 if there is none. */
export function readOf(row: Listed): number {
  const here = readHere.get(row);
  return here?.epoch === row.epoch && here.generation === row.generation ? Math.max(here.read, row.read) : row.read;
}

export function countsOf(row: Listed): { unread: number; mentions: number } {
  return row.unread === 0 || readOf(row) >= (row.last?.seq ?? row.head) ? { unread: 0, mentions: 0 } : row;
}

/** Whether a message is unread as long as the read position is before it. */
export const isCounted = (entry: Entry, client: Client): boolean =>
  entry.kind === 'message' && entry.hole === 'none' && !entry.uncounted && entry.senderNumber !== client.userNumber;

/**
 * The sequence number after which the unread messages begin. Messages from before a user joined are not unread, so without a read position it is
 * found by counting back from the end.
 */
export async function findUnreadStart(client: Client, row: Listed): Promise<number> {
  let { unread } = countsOf(row);
  const read = Math.max(readOf(row), row.oldest - 1);
  if (unread === 0) return row.head;
  if (readOf(row) > 0 || row.head - read === unread) return read;
  let before = row.head + 1;
  for (let pages = 0; pages < SEARCH_PAGES_MAX && before > read + 1; pages += 1) {
    const page = await client.history(row.group, row.channel, { before, limit: Math.min(PAGE_MAX, 2 * unread + 20) }).catch(() => undefined);
    const counted = page?.entries.filter((entry) => isCounted(entry, client)) ?? [];
    const first = counted[counted.length - unread];
    if (first) return first.seq - 1;
    unread -= counted.length;
    before = page?.entries[0]?.seq ?? 0;
  }
  return read;
}
