// Finds the shown notifications that are obsolete (SPEC.md section 5.13).
import type { CallOptions } from '../abort.ts';
import type { Client } from '../client.ts';
import type { ThrongError } from '../errors.ts';
import { ChannelList } from '../list.ts';
import { keyOf } from '../model.ts';
import { readThreads, type UserThread } from '../threadList.ts';
import type { PushedMessage } from './payload.ts';

/** The result of {@link Client.reviewNotifications}. */
export interface NotificationReview<Shown> {
  /** The notifications to close, in the given order. */
  obsolete: Shown[];
  /** The number for the app's icon, as in {@link ChannelList.badge}. */
  badge: number;
}

/** Each lookup takes two of the session's 64 requests in flight. */
const LOOKUPS_MAX = 16;
/** The refusals that prove a message inaccessible. */
const INACCESSIBLE = ['group_unknown', 'channel_unknown', 'not_member', 'target_unknown'];

export async function reviewNotifications<Shown extends { message?: PushedMessage | undefined }>(
  client: Client,
  shown: readonly Shown[],
  options?: CallOptions,
): Promise<NotificationReview<Shown>> {
  const list = await currentList(client, options);
  const allThreads = shown.length > 0 && client.supports('ReadThreads') ? await readThreads(client, {}, options) : [];
  const isObsolete = async (message: PushedMessage | undefined) => {
    if (!message) return false;
    const verdict = obsoleteByList(list, message);
    const threads = allThreads.filter((thread) => keyOf(thread) === keyOf(message));
    // A push does not say that its message is a reply, which reading the channel does not read.
    return verdict === undefined || threads.some((thread) => isUnreadIn(thread, message.position.seq))
      ? lookUp(client, message, threads, verdict, options)
      : verdict;
  };
  const obsolete: Shown[] = [];
  for (let start = 0; start < shown.length; start += LOOKUPS_MAX) {
    const batch = shown.slice(start, start + LOOKUPS_MAX);
    const verdicts = await Promise.all(batch.map((notification) => isObsolete(notification?.message)));
    obsolete.push(...batch.filter((_, index) => verdicts[index]));
  }
  return { obsolete, badge: list.badge };
}

/** Syncs a copy of the client's list, which may be restored from the store or behind by seconds. */
async function currentList(client: Client, options?: CallOptions): Promise<ChannelList> {
  const list = new ChannelList();
  list.restore(structuredClone(client.list.persisted));
  while (list.apply(await client.request('ReadList', { ...list.buildRequest(true, true), live: false, partial: false }, options)));
  return list;
}

/** `undefined` if the list does not decide. A missing row proves nothing, because a list can be truncated. */
function obsoleteByList(list: ChannelList, { group, channel, position: { epoch, seq } }: PushedMessage): boolean | undefined {
  const row = list.get(group, channel);
  if (row?.epoch !== epoch || seq > row.head) return undefined;
  if (seq <= row.read || row.unread === 0 || row.hidden) return true;
  return row.last?.seq === seq ? row.last.gone : undefined;
}

const isUnreadIn = ({ firstUnread, lastReply }: UserThread, seq: number): boolean => firstUnread !== undefined && firstUnread <= seq && seq <= lastReply;

/** `isRead` is the list's verdict, which does not apply to a reply that is only in one of `threads`. */
async function lookUp(client: Client, message: PushedMessage, threads: UserThread[], isRead = false, options?: CallOptions): Promise<boolean> {
  const { group, channel } = message;
  const { epoch, seq } = message.position;
  try {
    const [page, hidden] = await Promise.all([
      client.request('ReadMessages', { group, channel, epoch, seqs: [seq] }, options),
      client.request('ReadHidden', { group, channel, after: seq - 1 }, options),
    ]);
    const [entry] = page.entries;
    const thread = entry?.qualities?.uncounted && threads.find(({ root }) => root.seq === Number(entry.thread_root));
    return entry?.hole !== 0 || Number(hidden.seqs[0]) === seq || (thread ? !isUnreadIn(thread, seq) : isRead);
  } catch (error) {
    if (INACCESSIBLE.includes((error as ThrongError | undefined)?.code ?? '')) return true;
    throw error;
  }
}
