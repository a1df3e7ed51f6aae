// The driver of the SDK scenario (docs/develop/sdk-scenario.md): maps JSON lines to the public API, without logic of its own.
import { openAsBlob, readFileSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { createInterface } from 'node:readline';
import {
  type Chat,
  Client,
  type Entry,
  type Invitation,
  type Level,
  type Listed,
  type Member,
  type MentionPage,
  type MentionsInput,
  type Position,
  type Profile,
  type RateLimit,
  type ReactionCount,
  type ReportReason,
  type SendOptions,
  type Stream,
  type Subscription,
  type ThreadList,
  ThrongError,
  text,
} from '../../src/node.ts';
import type { Day, NotificationSettings, Scope, Setting } from '../../src/notifications/index.ts';
import { parsePush } from '../../src/push/index.ts';

/** The arguments of all operations. Each one reads its own. */
interface Request {
  op: string;
  group: string;
  channel: string;
  user: string;
  users: string[];
  text: string;
  id: number;
  content_type?: string;
  quote?: { channel?: string | null; position: Position };
  mentions?: { all?: boolean; roles?: string[]; user_groups?: string[]; users?: string[] };
  targets?: string[];
  uncounted?: boolean;
  low_priority?: boolean;
  expansion?: Record<string, string>;
  push_text?: string;
  silent?: boolean;
  target: Position;
  position: Position;
  up_to: Position | number;
  set?: Record<string, string>;
  remove?: string[];
  reaction: string;
  before?: number;
  after?: number | Position;
  before_ms?: number;
  after_ms?: number;
  limit?: number;
  cursor?: string;
  epoch: number;
  seqs: number[];
  from: 'head' | 'first' | Position | { ms: number };
  to: number;
  since: number;
  seconds: number;
  pinned: boolean;
  display_name?: string;
  avatar_url?: string;
  data?: string;
  title?: string;
  topic?: string;
  level?: Level | null;
  until_ms?: number;
  hours?: { days: number[]; start: number; end: number; zone: string; level: Level } | null;
  provider: string;
  token: string;
  language: string;
  hide_previews: boolean;
  thread_badge?: boolean;
  p256dh?: number[];
  auth?: number[];
  name: string;
  active: boolean;
  allow_skip?: boolean;
  shown: string[];
  from_beginning?: boolean;
  delete_messages?: number;
  reason: ReportReason;
  reasons?: ReportReason[];
  reported?: boolean;
  root: Position;
  also_in_channel?: boolean;
  hide_replies?: boolean;
  sharing: boolean;
  path: string;
  media_type: string;
  width: number;
  file: string;
  cancel?: boolean;
  timeout_ms: number;
  query?: string;
  channels?: string[];
  sender?: string;
  since_ms?: number;
  has_attachment?: boolean;
  closed: boolean;
  code: string;
  lifetime_ms?: number;
  uses_max?: number;
  prefix: string;
}

const [path = '', user = '', token = ''] = process.argv.slice(2);
const cluster = JSON.parse(readFileSync(path, 'utf8')) as { web_sockets: string[]; ca_cert: string };
const ca = process.env['THRONG_SYSTEM_CA'] ? undefined : readFileSync(cluster.ca_cert, 'utf8');
const client = new Client({ addresses: { webSockets: cluster.web_sockets }, token: () => token, ca, device: user });
const subscriptions = new Map<string, Subscription>();
const chats = new Map<string, Chat>();

const print = (line: object): void => console.log(JSON.stringify(line));
const keyOf = ({ group, channel }: Request): string => `${group}\n${channel}`;
const dateOf = (ms: number | undefined): Date | undefined => (ms === undefined ? undefined : new Date(ms));

async function forward<T>(stream: Stream<T>, convert: (event: T) => object | undefined): Promise<void> {
  for await (const event of stream) {
    const line = convert(event);
    if (line) print(line);
  }
}

const KINDS: Partial<Record<Entry['kind'], string>> = { message: 'message', modification: 'modify', recall: 'recall', deletion: 'delete', expansion: 'expand' };
const HOLES: Partial<Record<Entry['hole'], string>> = { recalled: 'recalled', deleted: 'deleted' };

const countsOf = (all: ReactionCount[] = []): object => Object.fromEntries(all.map(({ reaction, count }) => [reaction, count]));

function entryOf(entry: Entry): object {
  const { position, sender, text, target, version, quote, mentions, targets, uncounted } = entry;
  return {
    ...{ position, sender, text, target, version, targets, uncounted },
    ts_ms: entry.time.getTime(),
    kind: KINDS[entry.kind] ?? 'other',
    gone: entry.hole === 'none' ? null : (HOLES[entry.hole] ?? 'other'),
    content_type: entry.contentType,
    quote: quote ? { channel: quote.channel ?? null, position: { epoch: quote.epoch, seq: quote.seq } } : null,
    mentions: { all: mentions.all, roles: mentions.roles, user_groups: mentions.userGroups, users: mentions.users },
    low_priority: entry.lowPriority,
    system: entry.senderNumber === 0n,
    expansion: Object.fromEntries(entry.expansion),
    reactions: countsOf(entry.reactions),
    reaction_counts: countsOf(entry.annotations?.reactions),
    edited_ms: entry.annotations?.editedMs || null,
    thread_root: entry.annotations?.threadRoot,
    replies: entry.annotations?.replies,
    pinned_ms: entry.annotations?.pinnedMs,
    attachments: entry.annotations?.attachments?.map(({ id, name, mediaType, size, width }) => ({ id: `${id}`, name, media_type: mediaType, size, width })),
  };
}

const entriesOf = ({ entries }: { entries: Entry[] }): object[] => entries.map(entryOf);
const memberOf = ({ user, roles }: Member): object => ({ user, roles });
const profileOf = ({ displayName, avatarUrl, data }: Profile): object => ({ display_name: displayName, avatar_url: avatarUrl, data });
const mentionsOf = ({ mentions }: Request): MentionsInput | undefined => mentions && { ...mentions, userGroups: mentions.user_groups };

const invitationOf = ({ code, inviter, expiresAt, uses, usesMax }: Invitation): object => ({
  code,
  inviter: inviter ?? null,
  expires_ms: expiresAt.getTime(),
  uses,
  uses_max: usesMax ?? null,
});

const pageOf = ({ mentions, next, more }: MentionPage): object => ({
  mentions: mentions.map(({ time, userGroup, ...mention }) => ({ ...mention, user_group: userGroup })),
  next,
  more,
});

const rowOf = ({ group, channel, groupTitle, title, peer, unread, mentions, pinned, draft, read, last, level, rule, badge }: Listed): object => ({
  ...{ group, channel, title, unread, mentions, pinned, draft, level, rule, badge },
  group_title: groupTitle,
  peer: peer || null,
  read_seq: read,
  last_text: last?.content?.text ?? null,
});

const DAYS: Day[] = ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun'];
const clockOf = (minutes: number): string => `${Math.floor(minutes / 60)}:${String(minutes % 60).padStart(2, '0')}`;
const minutesOf = (clock: string): number => Number(clock.slice(0, 2)) * 60 + Number(clock.slice(3));
const scopeOf = ({ group, channel }: Request): Scope => (group ? { group, channel: channel ?? undefined } : 'global');
const settingOf = (setting: Setting | undefined): object | null => (setting ? { level: setting.level, until_ms: setting.until?.getTime() ?? null } : null);

const settingsOf = ({ current, quietHours: hours, ...all }: NotificationSettings): object => ({
  ...settingOf(current),
  rule: current.rule,
  ...{ channel: settingOf(all.channel), group: settingOf(all.group), global: settingOf(all.global) },
  ...{ channel_default: all.channelDefault ?? null, group_default: all.groupDefault ?? null, app_default: all.appDefault ?? null },
  quiet_hours: hours ? { ...hours, days: hours.days.map((day) => DAYS.indexOf(day)), start: minutesOf(hours.start), end: minutesOf(hours.end) } : null,
});

function optionsOf(request: Request): SendOptions {
  const { id, content_type: contentType, quote, targets, uncounted, low_priority: lowPriority, expansion, push_text: pushText, silent } = request;
  const quoted = quote && { ...quote.position, channel: quote.channel ?? undefined };
  return { id, contentType, quote: quoted, mentions: mentionsOf(request), targets, uncounted, lowPriority, expansion, pushText, silent };
}

const indexedOf = ({ messages, next }: { messages: Entry[]; next: number | undefined }): object => ({ messages: messages.map(entryOf), next });
const receiptsOf = (all: readonly { user: string; read: Position }[]): object => Object.fromEntries(all.map(({ user, read }) => [user, read]));

function threadListOf({ threads, unread, mentions, badge }: ThreadList): object {
  const plain = threads.map(({ lastReply, lastReplyMs, firstUnread = null, ...thread }) => ({
    ...thread,
    ...{ last_reply: lastReply, last_reply_ms: lastReplyMs, first_unread: firstUnread },
  }));
  return { threads: plain, unread, mentions, badge };
}

function followView({ op, group, channel }: Request, view: ReturnType<Client['pinsView']>): void {
  view.on(() => print({ event: op, group, channel, messages: [...(view.root ? [view.root] : []), ...view.messages].map(entryOf) }));
}

async function transfer(r: Request): Promise<number[]> {
  const [steps, controller] = [[] as number[], new AbortController()];
  const onProgress = (done: number, total: number): void => {
    steps.push(done, total);
    if (r.cancel && done > 0) controller.abort();
  };
  const options = { onProgress, signal: controller.signal };
  try {
    if (r.op === 'upload') {
      const file = await client.upload(r.group, r.channel, await openAsBlob(r.path), { ...options, name: basename(r.path), mediaType: r.media_type });
      await client.send(r.group, r.channel, r.text, { attachments: [{ ...file, width: r.width }] });
    } else if (r.reported) {
      const { urls } = await client.reportedFileUrls(r.group, r.channel, r.target);
      writeFileSync(r.path, new Uint8Array(await (await fetch(urls.get(BigInt(r.file)) ?? '')).arrayBuffer()));
    } else {
      const stream = await client.download(r.group, r.channel, r.target, BigInt(r.file), options);
      writeFileSync(r.path, new Uint8Array(await new Response(stream).arrayBuffer()));
    }
  } catch (error) {
    if (error !== controller.signal.reason) throw error;
  }
  return steps;
}

const OPERATIONS: Record<string, (r: Request) => unknown> = {
  create_group: (r) => client.createGroup(r.group),
  create_group_with_policy: (r) => client.createGroup(r.group, { closed: r.closed }),
  set_join_policy: (r) => client.setJoinPolicy(r.group, r.closed),
  join_policy: (r) => client.joinPolicy(r.group).then(({ isCreator, ...policy }) => ({ ...policy, is_creator: isCreator })),
  hand_over: async (r) => void (await client.handOver(r.group, r.user)),
  create_invitation: (r) => client.createInvitation(r.group, { lifetimeMs: r.lifetime_ms, usesMax: r.uses_max }).then(invitationOf),
  invitations: async (r) => (await client.invitations(r.group)).map(invitationOf),
  revoke_invitation: (r) => client.revokeInvitation(r.group, r.code),
  preview_invitation: (r) => client.previewInvitation(r.group, r.code).then(({ isMember, ...preview }) => ({ ...preview, is_member: isMember })),
  accept_invitation: (r) => client.acceptInvitation(r.group, r.code),
  join: (r) => client.join(r.group),
  leave: (r) => client.leave(r.group),
  groups: () => client.groups(),
  create_channel: (r) => client.createChannel(r.group, r.channel),
  group_channels: async (r) => (await client.groupChannels(r.group)).map(({ isDefault, ...channel }) => ({ ...channel, default: isDefault })),
  rights: (r) => client.rights(r.group).then(({ permissions, roles, mutedUntil }) => ({ permissions, roles, muted: mutedUntil !== undefined })),
  kick: async (r) => void (await client.kick(r.group, r.user, { reason: r.reason })),
  mute: async (r) => void (await client.mute(r.group, r.user, r.seconds * 1_000, { reason: r.reason })),
  unmute: async (r) => void (await client.unmute(r.group, r.user)),
  async ban(r) {
    const until = r.seconds ? r.seconds * 1_000 : dateOf(r.until_ms);
    await client.ban(r.group, r.user, { until, deleteMessagesSeconds: r.delete_messages, reason: r.reason });
  },
  unban: (r) => client.unban(r.group, r.user),
  bans: async (r) => (await client.bans(r.group, { limit: r.limit })).map(({ until, ...ban }) => ({ ...ban, until_ms: until?.getTime() ?? null })),
  report: (r) => client.report(r.group, r.channel, r.target, r.reason),
  reports: async (r) =>
    (await client.reports(r.group, { limit: r.limit, reasons: r.reasons, sender: r.sender })).map(({ time, evidence, ...report }) => ({
      ...report,
      reported_ms: time.getTime(),
      texts: evidence?.versions.map((version) => version.text),
      attachments: evidence?.attachments.map(({ id, name }) => ({ id: String(id), name })),
    })),
  close_report: (r) => client.closeReport(r.group, r.channel, r.target),
  send: (r) => client.send(r.group, r.channel, r.text, optionsOf(r)),
  async send_cancelled(r) {
    const controller = new AbortController();
    const sent = client.send(r.group, r.channel, r.text, { id: r.id, signal: controller.signal });
    controller.abort();
    await sent.catch((error: unknown) => {
      if (error !== controller.signal.reason) throw error;
    });
  },
  upload: transfer,
  download: transfer,
  enqueue: async (r) => String(await client.enqueue(r.group, r.channel, r.text)),
  outbox: () =>
    client.outbox.all.map(({ key, group, channel, body, refused, code = null }) => ({
      ...{ id: String(key), group, channel, text: text(body), code },
      status: refused ? 'failed' : 'waiting',
    })),
  retry_send: (r) => client.outbox.again(BigInt(r.id)),
  cancel_send: async (r) => ((await client.outbox.cancel(BigInt(r.id))) ? 'cancelled' : 'not_found'),
  flush: (r) => client.flush(r.timeout_ms),
  query_send: (r) => client.querySend(r.group, r.channel, r.id),
  modify: async (r) => void (await client.modify(r.group, r.channel, r.target, r.text, { mentions: mentionsOf(r) })),
  recall: async (r) => void (await client.recall(r.group, r.channel, r.target)),
  delete: async (r) => void (await client.delete(r.group, r.channel, r.target)),
  async expand(r) {
    await client.expand(r.group, r.channel, r.target, { ...r.set, ...Object.fromEntries((r.remove ?? []).map((key) => [key, undefined])) });
  },
  expansion: (r) => client.expansion(r.group, r.channel, r.target).then(Object.fromEntries),
  add_reaction: (r) => client.addReaction(r.group, r.channel, r.target, r.reaction),
  remove_reaction: (r) => client.removeReaction(r.group, r.channel, r.target, r.reaction),
  clear_reaction: (r) => client.clearReaction(r.group, r.channel, r.target, r.reaction),
  reactors: (r) =>
    client.reactors(r.group, r.channel, r.target, r.reaction, { cursor: r.cursor, limit: r.limit }).then((page) => ({ ...page, next: page.next ?? null })),
  own_reactions: (r) => client.ownReactions(r.group, r.channel, r.epoch, r.seqs).then(Object.fromEntries),
  allowed_reactions: (r) => client.allowedReactions(r.group),
  react: async (r) => void (await client.react(r.group, r.channel, r.target, r.reaction)),
  unreact: async (r) => void (await client.unreact(r.group, r.channel, r.target, r.reaction)),
  reply: (r) => client.reply(r.group, r.channel, r.root, r.text, { alsoInChannel: r.also_in_channel }),
  thread: (r) => client.thread(r.group, r.channel, r.root, { before: r.before, limit: r.limit }).then(indexedOf),
  threads: (r) => client.threads(r.group, r.channel).then(indexedOf),
  thread_view: (r) => followView(r, client.threadView(r.group, r.channel, r.root)),
  follow_thread: (r) => client.followThread(r.group, r.channel, r.root),
  unfollow_thread: (r) => client.unfollowThread(r.group, r.channel, r.root),
  mark_thread_read: (r) => client.markThreadRead(r.group, r.channel, r.root, r.up_to as number),
  thread_list() {
    const list = client.threadList();
    const report = (): void => print({ event: 'thread_list', ...(list.error ? { error: list.error.code } : threadListOf(list)) });
    list.on(report);
    if (!list.isLoading) report();
  },
  pin_message: (r) => client.pinMessage(r.group, r.channel, r.target),
  unpin_message: (r) => client.unpinMessage(r.group, r.channel, r.target),
  pins: async (r) => (await client.pins(r.group, r.channel)).map(entryOf),
  pins_view: (r) => followView(r, client.pinsView(r.group, r.channel)),
  receipts: (r) => client.receipts(r.group, r.channel).then(receiptsOf),
  live_receipts({ group, channel }) {
    const live = client.liveReceipts(group, channel);
    live.on(() => print({ event: 'receipts', group, channel, receipts: receiptsOf(live.receipts) }));
  },
  share_receipts: (r) => client.shareReceipts(r.sharing),
  receipt_sharing: () => client.receiptSharing(),
  async search({ group, query: text, channels, sender, since_ms, until_ms, has_attachment: hasAttachment, cursor, limit }) {
    const page = await client.search(group, { text, channels, sender, since: dateOf(since_ms), until: dateOf(until_ms), hasAttachment, cursor, limit });
    return { ...page, hits: page.hits.map(({ channel, message }) => ({ channel, message: entryOf(message) })) };
  },
  history(r) {
    const after = (r.after as number | undefined) ?? dateOf(r.after_ms);
    const anchor = after === undefined ? { before: r.before ?? dateOf(r.before_ms) } : { after };
    return client.history(r.group, r.channel, { ...anchor, limit: r.limit }).then(entriesOf);
  },
  sync: (r) => client.sync(r.group, r.channel, dateOf(r.after_ms) ?? (r.after as Position), { limit: r.limit }).then(entriesOf),
  messages: async (r) => (await client.messages(r.group, r.channel, r.epoch, r.seqs)).map(entryOf),
  changes: (r) => client.changes(r.group, r.channel, r.from as Position, r.to, r.since).then(entriesOf),
  versions: async (r) => (await client.versions(r.group, r.channel, r.from as Position, r.to, r.since)).blocks,
  async subscribe(r) {
    const { group, channel, from } = r;
    const events = await client.subscribe(group, channel, {
      from: typeof from === 'object' && 'ms' in from ? new Date(from.ms) : from,
      allowSkip: r.allow_skip,
    });
    subscriptions.set(keyOf(r), events);
    void forward(events, (event) => {
      if (event.type === 'entry') return { event: 'entry', group, channel, entry: entryOf(event.entry) };
      if (event.type === 'ended') return { event: 'ended', group, channel, code: event.code };
      if (event.reason !== 'skipped') return undefined;
      const { from: first, to, reason, messages } = event.skip;
      return { event: 'skipped', group, channel, after: first - 1, up_to: to, reason, messages };
    });
  },
  unsubscribe: (r) => subscriptions.get(keyOf(r))?.close(),
  chat(r) {
    const chat = client.chat(r.group, r.channel, { allowSkip: r.allow_skip, hideReplies: r.hide_replies });
    chats.set(keyOf(r), chat);
    const skipped = (): number => chat.gaps.reduce((sum, gap) => sum + (gap.skipped ?? 0), 0);
    const shown = (one: Entry): object => ({
      ...entryOf(one),
      shown_reactions: chat.channel.reactions(one).map(({ isOwn, ...rest }) => ({ ...rest, own: isOwn })),
    });
    chat.on(() => print({ event: 'chat', group: r.group, channel: r.channel, messages: chat.messages.map(shown), skipped: skipped() }));
  },
  audience(r) {
    const chat = chats.get(keyOf(r)) as Chat;
    const report = (): void => print({ event: 'audience', group: r.group, channel: r.channel, ...chat.audience, viewers: chat.audience.viewers ?? null });
    chat.on(report);
    report();
  },
  load_older: (r) => chats.get(keyOf(r))?.loadOlder(),
  load_newer: (r) => chats.get(keyOf(r))?.loadNewer(),
  signal: (r) => client.signal(r.group, r.channel, r.content_type ?? '', r.text, { users: r.users, lowPriority: r.low_priority }),
  typing: (r) => client.typing(r.group, r.channel),
  hide: (r) => client.hide(r.group, r.channel, r.epoch, r.seqs),
  hidden: async (r) => (await client.hidden(r.group, r.channel)).map(({ seq }) => seq),
  mentions: (r) => client.mentions(r.group, { cursor: r.cursor }).then(pageOf),
  new_mentions: (r) => client.newMentions(r.group, { cursor: r.cursor }).then(pageOf),
  has_read: (r) => client.hasRead(r.group, r.channel, r.position),
  mark_read: async (r) => void (await client.markRead(r.group, r.channel, r.position)),
  mark_unread: async (r) => void (await client.markUnread(r.group, r.channel, r.position)),
  unread_channels: async (r) => (await client.unreadChannels(r.group)).map(({ channel, unread, mentions }) => ({ channel, unread, mentions })),
  unread_groups: () => client.unreadGroups(),
  channel_list: () => void forward(client.channelList(), (rows) => ({ event: 'list', rows: rows.map(rowOf) })),
  mark_all_read: () => client.markAllRead(),
  pin: (r) => client.pin(r.group, r.channel, r.pinned),
  hide_channel: (r) => client.hideChannel(r.group, r.channel, r.up_to as Position),
  unhide_channel: (r) => client.unhideChannel(r.group, r.channel),
  keep_draft: (r) => client.keepDraft(r.group, r.channel, r.text),
  draft: (r) => client.draft(r.group, r.channel),
  state: () => (client.state.is === 'connecting' ? 'waiting' : client.state.is),
  transport: () => (client.state.is === 'open' ? client.state.by.toLowerCase() : null),
  rate_limits: () => client.rateLimits.map(limitOf),
  async members(r) {
    const { members, next, count } = await client.members(r.group, { channel: r.channel, cursor: r.cursor, limit: r.limit });
    return { members: members.map(memberOf), next: next ?? null, count };
  },
  member_count: (r) => client.memberCount(r.group),
  find_members: async (r) => (await client.findMembers(r.group, r.users)).map(memberOf),
  async search_members(r) {
    const { members, incomplete } = await client.searchMembers(r.group, r.prefix, { channel: r.channel, limit: r.limit });
    return { members: members.map((member) => ({ ...memberOf(member), display_name: member.displayName })), incomplete };
  },
  online: (r) => client.online(r.group, r.users),
  profile: (r) => client.profile(r.user).then((profile) => profile && profileOf(profile)),
  profiles: async (r) => Object.fromEntries([...(await client.profiles(r.users))].map(([user, profile]) => [user, profileOf(profile)])),
  set_profile: (r) => client.setProfile({ displayName: r.display_name, avatarUrl: r.avatar_url, data: r.data }),
  group_profile: (r) => client.groupProfile(r.group),
  channel_profile: (r) => client.channelProfile(r.group, r.channel),
  set_group_profile: (r) => client.setGroupProfile(r.group, { title: r.title, topic: r.topic }),
  set_channel_profile: (r) => client.setChannelProfile(r.group, r.channel, { title: r.title, topic: r.topic }),
  notifications: (r) => client.notifications(scopeOf(r)).then(settingsOf),
  set_notifications(r) {
    const end = r.seconds ? { forMs: r.seconds * 1_000 } : { until: r.until_ms ?? undefined };
    return client.setNotifications(scopeOf(r), r.level ? { level: r.level, ...end } : undefined);
  },
  set_default_notifications: (r) => client.setDefaultNotifications(r.group, r.channel ?? undefined, r.level ?? undefined),
  set_quiet_hours: ({ hours }) =>
    client.setQuietHours(
      hours ? { ...hours, days: hours.days.map((day) => DAYS[day] as Day), start: clockOf(hours.start), end: clockOf(hours.end) } : undefined,
    ),
  register_device({ provider, token, language, hide_previews: hidePreviews, thread_badge: threadBadge, p256dh, auth }) {
    const keys = p256dh && { p256dh: Uint8Array.from(p256dh), auth: Uint8Array.from(auth ?? []) };
    return client.registerDevice({ provider, token, language, hidePreviews, threadBadge, keys });
  },
  devices: async () =>
    (await client.devices()).map(({ tokenHint, hidePreviews, seen, ...device }) => ({ ...device, token_hint: tokenHint, hide_previews: hidePreviews })),
  remove_device: (r) => client.removeDevice(r.name),
  set_active: (r) => client.setActive(r.active),
  sign_out: () => client.signOut(),
  sign_out_locally: () => client.signOutLocally(),
  open_direct: (r) => client.openDirect(r.user),
  block: (r) => client.block(r.user),
  unblock: (r) => client.unblock(r.user),
  blocked: () => client.blocked(),
  async inbox(r) {
    void forward(await client.inbox({ from: r.cursor ?? (r.from_beginning ? 'beginning' : 'now') }), (event) => {
      const line = { event: `inbox_${event.type}`, inbox: r.name };
      if (event.type === 'cursor') return { ...line, cursor: event.cursor };
      const located = { ...line, group: event.group, channel: event.channel };
      if (event.type === 'entry') return { ...located, entry: entryOf(event.entry) };
      return event.type === 'ended' ? { ...located, uncapped: event.uncapped } : located;
    });
  },
  badge: () => client.list.badge,
  is_list_truncated: () => client.list.isTruncated,
  is_list_partial: () => client.list.isPartial,
  async review_notifications(r) {
    const shown = r.shown.flatMap((text) => parsePush(text) ?? []);
    const { obsolete, badge } = await client.reviewNotifications(shown);
    return { obsolete: obsolete.map(({ id }) => id), badge };
  },
};

/** Prints the refusal of a call. Any other exception is a bug, and ends the driver. */
function limitOf({ until, ...limit }: RateLimit): object {
  return { ...limit, until_ms: until.getTime() };
}

function refused(error: unknown): void {
  if (!(error instanceof ThrongError)) throw error;
  const reason = error.code === 'rejected' ? error.message : null;
  print({ error: { code: error.code, message: error.message, rate_limit: error.rateLimit && limitOf(error.rateLimit), reason } });
}

async function serve(): Promise<void> {
  void forward(client.profileChanges(), (change) => ({ event: 'profiles', ...change }));
  void forward(client.signals(), ({ group, channel, sender, contentType, text, isTyping }) => ({
    ...{ event: 'signal', group, sender, text },
    channel: channel || null,
    content_type: contentType,
    typing: isTyping,
  }));
  // The client retries for ever, so the first failure ends the wait.
  const failure = new AbortController();
  client.on('state', (state) => state.is !== 'open' && failure.abort(new ThrongError(state.code ?? 'closed', state.why ?? '')));
  await client.opened({ signal: failure.signal });
  print({ ready: true });
  for await (const line of createInterface({ input: process.stdin })) {
    const request = JSON.parse(line) as Request;
    const operation = OPERATIONS[request.op];
    if (!operation) throw new Error(`unknown operation ${request.op}`);
    try {
      print({ ok: (await operation(request)) ?? null });
    } catch (error) {
      refused(error);
    }
  }
}

try {
  await serve();
} catch (error) {
  refused(error);
  process.exitCode = 1;
} finally {
  client.close();
}
