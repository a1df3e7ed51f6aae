// Read positions and unread counts.
import type { Client, Entry, ListedChannel } from '@throng/client';
import type { Kit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { ChannelTable, perClient } from './session.ts';

const CHANNELS_MAX = 200;
/** The pages of history that are searched for the first unread message. */
const SEARCH_PAGES_MAX = 10;
const PAGE_MAX = 300;
/** The kind of a message on the wire. */
const MESSAGE = 1;

type Counts = Pick<ListedChannel, 'unread' | 'mentions'>;

interface Progress extends Pick<ListedChannel, 'epoch' | 'generation' | 'read'> {
  /** The part of a row's counts that has been read. It applies while the row's read position is `base`. */
  done: Counts;
  base: number;
}

/** How far this window has read. The SDK reports it only every 5 s and does not count partway, which is too little for badges and a reload. */
export const localReads = perClient(
  (kit) => new ChannelTable<Progress>(kit, 'sessionStorage', 'read', CHANNELS_MAX, { read: 0, done: { unread: 0, mentions: 0 } }),
);

function progressOf(kit: Kit, row: ListedChannel): Progress | undefined {
  const local = localReads(kit).get(row);
  return local?.epoch === row.epoch && local.generation === row.generation && local.read > row.read ? local : undefined;
}

/** The user's read position; 0 if there is none. */
export const readOf = (kit: Kit, row: ListedChannel): number => (progressOf(kit, row) ?? row).read;

export function countsOf(kit: Kit, row: ListedChannel): Counts {
  if (row.unread === 0 || readOf(kit, row) >= (row.last?.seq ?? row.head)) return { unread: 0, mentions: 0 };
  const local = progressOf(kit, row);
  return local?.base === row.read ? minus(row, local.done) : row;
}

const minus = (all: Counts, part: Counts): Counts => ({ unread: Math.max(0, all.unread - part.unread), mentions: Math.max(0, all.mentions - part.mentions) });

/** Records that the user has read from `start` to `read`, and counts whichever side of `read` is loaded. */
export function recordProgress(kit: Kit, row: ListedChannel, start: number, read: number): void {
  const { messages, gaps } = kit.client.channel(row.group, row.channel);
  const count = (after: number, to: number): Counts => {
    const unread = messages.filter((entry) => entry.seq > after && entry.seq <= to && isCounted(entry, kit.client));
    return { unread: unread.length, mentions: unread.filter(({ mentions }) => mentions.all || mentions.users.includes(kit.client.user)).length };
  };
  const isRestLoaded = read >= row.head || ((messages.at(-1)?.seq ?? 0) >= (row.last?.seq ?? 0) && gaps.every((gap) => gap.to <= read));
  const done = isRestLoaded ? minus(row, count(read, row.head)) : count(row.read || start, Math.min(read, row.head));
  const next = { epoch: row.epoch, generation: row.generation, read, done, base: row.read };
  if (JSON.stringify(next) !== JSON.stringify(localReads(kit).get(row))) localReads(kit).set(row, next);
}

/** Whether a message is unread as long as the read position is before it. */
export const isCounted = (entry: Entry, client: Client): boolean =>
  entry.kind === 'message' && entry.hole === 'none' && !entry.uncounted && entry.senderNumber !== client.userNumber;

/** Drops the messages that the user has hidden. A chat does that by itself, but `history` and `messages` return them. */
export async function withoutHidden<T extends Pick<Entry, 'position'>>(client: Client, { group, channel }: ConversationId, entries: T[]): Promise<T[]> {
  const hidden = new Set((await client.hidden(group, channel)).map(({ epoch, seq }) => `${epoch} ${seq}`));
  return entries.filter(({ position: { epoch, seq } }) => !hidden.has(`${epoch} ${seq}`));
}

/**
 * The sequence number after which the unread messages begin. Messages from before a user joined are not unread, so without a read position it is
 * found by counting back from the end. A user who has rejoined continues at the old read position.
 */
export async function findUnreadStart(kit: Kit, row: ListedChannel): Promise<number> {
  let { unread } = countsOf(kit, row);
  const read = Math.max(readOf(kit, row), row.oldest - 1);
  if (unread === 0) return row.head;
  if (readOf(kit, row) > 0 || row.head - read === unread) return read;
  let before = row.head + 1;
  for (let pages = 0; pages < SEARCH_PAGES_MAX && before > read + 1; pages += 1) {
    // If the first page is not enough, the log has many changes.
    const limit = pages > 0 ? PAGE_MAX : Math.min(PAGE_MAX, 2 * unread + 20);
    // A raw request, because `history` repeats a message's body for each edit.
    const skips = { skip_publications: true, skip_replies: true, skip_removed: true, skip_superseded: true };
    const request = { group: row.group, channel: row.channel, anchor: before, direction: 'Before' as const, limit, ...skips };
    const page = await kit.client.request('History', request).catch(() => undefined);
    const candidates = (page?.entries ?? [])
      .filter(({ kind, hole, qualities, sender_number }) => kind === MESSAGE && !hole && !qualities?.uncounted && sender_number !== kit.client.userNumber)
      .map(({ seq }) => ({ position: { epoch: row.epoch, seq: Number(seq) } }));
    const counted = await withoutHidden(kit.client, row, candidates).catch(() => candidates);
    const first = counted[counted.length - unread];
    if (first) return first.position.seq - 1;
    unread -= counted.length;
    before = Number(page?.entries[0]?.seq ?? 0);
  }
  return read;
}
