// Turns the loaded messages into the rows of the log.
import type { Entry, Outgoing, Range } from '@throng/client';
import type { ChatSnapshot } from '@throng/client/react';
import { isSameDay } from '../format.ts';

/** Messages of one sender within this time share a byline. */
const RUN_MS = 5 * 60_000;

export type MessageRow = { kind: 'message'; key: number; entry: Entry; isContinued: boolean };
export type Row =
  MessageRow | { kind: 'day'; key: string; time: Date } | { kind: 'pending'; key: string; message: Outgoing; isContinued: boolean; isNext: boolean };

/** A contiguous part of the log. Showing one at a time means that unloaded ranges lie only at its ends. */
export interface Segment {
  rows: Row[];
  before: Range | undefined;
  after: Range | undefined;
}

const isShown = ({ hole }: Entry): boolean => hole === 'none' || hole === 'recalled' || hole === 'deleted';

/**
 * The segment that contains a sequence number.
 * `starts` collects the messages that were first in it. They keep their byline when history arrives, so that their height stays.
 */
export function segmentAt({ messages, gaps, outgoing }: ChatSnapshot, seq: number, userNumber: bigint, starts: Set<number>): Segment {
  const before = gaps.findLast((gap) => gap.to < seq);
  const after = gaps.find((gap) => gap.to >= seq);
  const rows: Row[] = [];
  let last: Entry | undefined;
  const continues = (sender: bigint, at: number): boolean => last?.senderNumber === sender && at - last.at < RUN_MS;
  for (const entry of messages) {
    if (entry.seq <= (before?.to ?? 0) || (after && entry.seq >= after.from) || !isShown(entry)) continue;
    if (!last) starts.add(entry.seq);
    // Whether the first message begins a day is unknown until its predecessor is loaded.
    const isNewDay = last ? !isSameDay(last.time, entry.time) : !before;
    if (isNewDay) rows.push({ kind: 'day', key: `day ${entry.seq}`, time: entry.time });
    const isContinued = continues(entry.senderNumber, entry.at) && !isNewDay && !entry.quote && entry.targets.length === 0 && !starts.has(entry.seq);
    rows.push({ kind: 'message', key: entry.seq, entry, isContinued });
    last = entry;
  }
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
export const estimateOf = (row: Row | undefined): number => (row?.kind === 'day' ? 36 : row?.isContinued ? 26 : 56);
