// Bans, and reports of messages.
import type { CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { type Fence, fenceOf } from './groups.ts';
import { expiryOf } from './levels.ts';
import { type Attachment, attachmentOf, type Position, withoutDefaults } from './model.ts';
import { text } from './wire/encoding.ts';
import type * as Wire from './wire/schema.ts';

/** A reason's number on the wire is its index. */
export const REPORT_REASONS = ['other', 'spam', 'harassment', 'sexual', 'violence', 'illegal'] as const;

/** Why a message is reported. A reason of a later server reads as `'other'`. */
export type ReportReason = (typeof REPORT_REASONS)[number];

/** The options of {@link Client.kick} and {@link Client.mute}. */
export interface SanctionOptions extends CallOptions {
  /** For the app and the group's moderators; at most 512 bytes. An older cluster drops it. */
  reason?: string | undefined;
}

/** The options of {@link Client.ban}. */
export interface BanOptions extends SanctionOptions {
  /** The end of the ban: a time, or a number of milliseconds from now by the edge's clock. By default it is permanent. */
  until?: Date | number | undefined;
  /** Deletes the user's messages of this many past seconds in the group, in the background; at most 86,400. Requires the permission `delete_messages`. */
  deleteMessagesSeconds?: number | undefined;
}

/** The options of a read that fetches all pages. */
export interface ListOptions extends CallOptions {
  /** Stops after this many items; by default, and with 0, it returns all. */
  limit?: number | undefined;
}

/** The options of {@link Client.reports}. An older edge ignores the filters, and an older core refuses them with `not_supported`. */
export interface ReportListOptions extends ListOptions {
  /** Only the reports that have one of these reasons. */
  reasons?: readonly ReportReason[] | undefined;
  /** Only the reports of this user's messages. */
  sender?: string | undefined;
}

/** A ban that is in effect. */
export interface BannedUser {
  user: string;
  /** `undefined` for a permanent ban. */
  until: Date | undefined;
  /** The member who imposed it; absent for the app, and for a ban that an older cluster has stored. */
  by?: string;
  reason?: string;
  /** Set if only the app can lift or replace it. */
  locked?: boolean;
}

/** A message's body at the time of a report. */
export interface ReportedVersion {
  reportedAt: Date;
  body: Uint8Array;
  /** The body, decoded as UTF-8. */
  text: string;
  /** Whether only the start of the body was kept. */
  truncated: boolean;
}

/** The copy of a reported message, which outlasts its sender's edits and recall. */
export interface Evidence {
  /** From 1 to 10, oldest first. */
  versions: ReportedVersion[];
  contentType: string;
  /** {@link Client.reportedFileUrls} returns their URLs. */
  attachments: Attachment[];
}

/** The open report of a message. {@link Client.messages} fetches its current content. */
export interface ReportedMessage {
  channel: string;
  position: Position;
  /** When the message was first reported. */
  time: Date;
  /** The reason of each of the first 20 reporters. */
  reasons: ReportReason[];
  /** The message's sender; absent for the app, and from an older edge. */
  sender?: string;
  /** Absent if the app keeps none, after the app's time limit or the sender's erasure, and for a report that an older cluster has stored. */
  evidence?: Evidence;
}

export const reasonNumber = (reason: ReportReason): number => REPORT_REASONS.indexOf(reason);

export async function ban(client: Client, group: string, user: string, { until, deleteMessagesSeconds, reason, signal }: BanOptions): Promise<Fence> {
  // On the wire 0 is permanent, which a time in the past must not become.
  const endOf = (time: Date | number): number => Math.max(1, Math.round(time instanceof Date ? time.getTime() : client.now + time));
  const fields = () => ({ group, user, until_ms: until === undefined ? 0 : endOf(until), delete_messages_s: deleteMessagesSeconds, reason });
  return fenceOf(await client.requestInOrder(`${group}\n${user}\nban`, 'Ban', fields, { signal }));
}

export async function bans(client: Client, group: string, { limit, signal }: ListOptions): Promise<BannedUser[]> {
  const all: BannedUser[] = [];
  for (let after = 0n; ;) {
    const page = await client.request('ReadBans', { group, after }, { signal });
    all.push(...page.bans.map(({ user, until_ms, ...rest }) => ({ user, until: expiryOf(until_ms), ...withoutDefaults(rest) })));
    if (limit && all.length >= limit) return all.slice(0, limit);
    if (page.next <= after) return all;
    after = page.next;
  }
}

function reportOf(wire: Required<Wire.ReportedMessage>): ReportedMessage {
  const { channel, epoch, seq, reported_ms, reasons, sender, content_type, attachments } = wire;
  const versions = wire.versions.map(({ reported_ms, body, truncated }) => ({ reportedAt: new Date(Number(reported_ms)), body, text: text(body), truncated }));
  return {
    channel,
    position: { epoch, seq: Number(seq) },
    time: new Date(Number(reported_ms)),
    reasons: Array.from(reasons, (number) => REPORT_REASONS[number] ?? 'other'),
    ...(sender && { sender }),
    ...(versions[0] && { evidence: { versions, contentType: content_type, attachments: attachments.map(attachmentOf) } }),
  };
}

export async function reports(client: Client, group: string, { reasons = [], sender, limit, signal }: ReportListOptions): Promise<ReportedMessage[]> {
  const all: ReportedMessage[] = [];
  for (let cursor = ''; ;) {
    const page = await client.request('ReadReports', { group, cursor, sender, reasons: Uint8Array.from(reasons, reasonNumber) }, { signal });
    all.push(...(page.reports as Required<Wire.ReportedMessage>[]).map(reportOf));
    if (limit && all.length >= limit) return all.slice(0, limit);
    if (!page.next) return all;
    cursor = page.next;
  }
}
