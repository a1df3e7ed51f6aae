// Turns the loaded messages into the rows of the log.
import type { Entry, Gap, Outgoing, Range } from '@throng/client';
import type { ChatSnapshot } from '@throng/client/react';
import { isSameDay } from '../format.ts';

/** Messages of one sender within this time share a byline. */
const RUN_MS = 5 * 60_000;

/** A run of deleted messages is one row, from the seq `from` to `entry`. It is keyed by its last message, so it stays in place when history arrives. */
export type MessageRow = { kind: 'message'; key: number; entry: Entry; from: number; isContinued: boolean };
/** The skipped messages between two shown ones. If only changes are loaded in between, those are several gaps. */
export type SkipRow = { kind: 'skip'; key: string; gaps: Gap[]; count: number };
export type Row =
  MessageRow | SkipRow | { kind: 'day'; key: string; time: Date } | { kind: 'pending'; key: string; message: Outgoing; isContinued: boolean; isNext: boolean };

/** A part of the log without other gaps than skipped ranges. Showing one at a time means that unloaded history lies only at its ends. */
export interface Segment {
  rows: Row[];
  before: Range | undefined;
  after: Range | undefined;
}

const isShown = ({ hole }: Entry): boolean => hole === 'none' || hole === 'recalled' || hole === 'deleted';

/** Whether a message can be part of a run of deleted ones. A root keeps its row, which leads to the replies. */
export const isRemoved = (entry: Entry | undefined): boolean => entry !== undefined && entry.hole !== 'none' && !entry.annotations?.replies;

const needsByline = ({ quote, targets, annotations }: Entry): boolean => Boolean(quote || targets.length > 0 || annotations?.pinnedMs);

/**
 * The segment that contains a sequence number.
 * `starts` collects the messages that were first in it or after a skip. They keep their byline when history arrives, so that their height stays.
 */
export function segmentAt({ channel, messages, gaps, outgoing }: ChatSnapshot, seq: number, userNumber: bigint, starts: Set<number>): Segment {
  const first = messages[0]?.seq ?? 0;
  const before = gaps.findLast((gap) => gap.to < (gap.skipped === undefined ? seq : first));
  const after = gaps.find((gap) => gap.skipped === undefined && gap.to >= seq);
  const skips = gaps.filter((gap) => gap.skipped !== undefined && gap.from > (before?.to ?? 0));
  const rows: Row[] = [];
  let last: Entry | undefined;
  const continues = (sender: bigint, timeMs: number): boolean => last?.hole === 'none' && last.senderNumber === sender && timeMs - last.at < RUN_MS;
  for (const entry of messages) {
    if (entry.seq <= (before?.to ?? 0) || (after && entry.seq >= after.from) || !isShown(entry)) continue;
    const passed = skips.splice(0, skips.findLastIndex((gap) => gap.to < entry.seq) + 1);
    const count = passed.reduce((sum, gap) => sum + (gap.skipped ?? 0), 0);
    if (count > 0) rows.push({ kind: 'skip', key: `skip ${passed[0]?.from}`, gaps: passed, count });
    const above = rows.at(-1);
    if (above?.kind === 'message' && isRemoved(above.entry) && isRemoved(entry)) {
      Object.assign(above, { key: entry.seq, entry });
      continue;
    }
    if (!last || count > 0) starts.add(entry.seq);
    // Whether the first message begins a day is unknown until its predecessor is loaded.
    const isNewDay = last ? !isSameDay(last.time, entry.time) : !before;
    if (isNewDay) rows.push({ kind: 'day', key: `day ${entry.seq}`, time: entry.time });
    const isContinued = continues(entry.senderNumber, entry.at) && !isNewDay && !needsByline(entry) && !starts.has(entry.seq);
    rows.push({ kind: 'message', key: entry.seq, entry, from: entry.seq, isContinued });
    last = entry;
  }
  // A hot channel would add two a second.
  if (starts.size > messages.length) for (const start of starts) if (!channel.timeline.get(start)) starts.delete(start);
  const next = outgoing.find((message) => !message.refused);
  for (const [index, message] of after ? [] : outgoing.entries()) {
    rows.push({
      kind: 'pending',
      key: `pending ${message.key}`,
      message,
      isContinued: index > 0 || continues(userNumber, Date.now()),
      isNext: message === next,
    });
  }
  return { rows, before, after };
}

/** The index of the first message after a sequence number that passes a test; -1 if there is none. */
export function indexAfter(rows: readonly Row[], seq: number, test: (entry: Entry) => boolean = () => true): number {
  const start = rows.findLastIndex((row) => row.kind === 'message' && row.entry.seq <= seq) + 1;
  for (let index = start; index < rows.length; index += 1) {
    const row = rows[index];
    if (row?.kind === 'message' && test(row.entry)) return index;
  }
  return -1;
}

/** The height that a row is assumed to have until it is rendered. */
export const estimateOf = (row: Row | undefined): number => (row?.kind === 'day' || row?.kind === 'skip' ? 36 : row?.isContinued ? 26 : 56);
