// The conformance adapter (docs/conformance-adapters.md): maps commands to the public API. programs/adapter.ts runs it in Node or Chromium.
import { type InboxEvent, inbox } from '../src/inbox/index.ts';
import { type Chat, Client, type Entry, type Listed, type Position, type Stream, type Subscription, ThrongError } from '../src/index.ts';
import { parsePush, reviewNotifications, withdraws } from '../src/push/index.ts';

/** The arguments of all operations. Each one reads its own. */
export interface Command extends Position {
  id: number;
  op: string;
  transport: string;
  edges: string[];
  ca_file?: string;
  /** The contents of `ca_file`. */
  ca?: string;
  certificate_hashes: string[];
  token: string;
  group: string;
  channel: string;
  text: string;
  reaction: string;
  content_type?: string;
  expansion?: Record<string, string>;
  push_text?: string;
  silent?: boolean;
  attachment?: { id: number; name: string; media_type: string; size: number };
  allow_skip?: boolean;
  before?: number;
  after?: number;
  limit?: number;
  seqs: number[];
  cursor?: string;
  from_beginning?: boolean;
  shown: string | string[];
}

type Print = (line: object) => void;

let client: Client;
/** Prints until the current case is closed. */
let printInCase: Print;
let cases = 0;
const subscriptions = new Map<string, Subscription>();
const chats = new Map<string, Chat>();

/** Runs a command, and prints its reply and its events. */
export async function execute(command: Command, output: Print): Promise<void> {
  const { id, op } = command;
  if (op === 'open' || op === 'close') {
    const current = ++cases;
    printInCase = (line) => current === cases && output(line);
  }
  const print = printInCase;
  try {
    const operation = OPERATIONS[op];
    if (!operation) throw new Error(`unknown operation ${op}`);
    print({ id, ok: (await operation(command, print)) ?? null });
  } catch (error) {
    print({ id, error: error instanceof ThrongError ? error.code : String(error) });
  }
}

const keyOf = ({ group, channel }: Command): string => `${group}\n${channel}`;
const positionOf = ({ epoch, seq }: Command): Position => ({ epoch, seq });
const lastGap = (command: Command) => ({ gap: chats.get(keyOf(command))?.gaps.at(-1) });

const OPERATIONS: Record<string, (c: Command, print: Print) => unknown> = {
  open({ transport, edges, certificate_hashes: certificateHashes, token, ca }, print) {
    const addresses = transport === 'websocket' ? { webSockets: edges } : { edges, certificateHashes };
    client = new Client({ addresses, token: () => token, ca });
    void follow(client.signals(), ({ group, channel, sender, text }) => print({ event: 'signal', group, channel: channel || null, sender, text }));
  },
  close() {
    client.close();
    subscriptions.clear();
    chats.clear();
  },
  join: (c) => client.join(c.group),
  async send({ group, channel, text, content_type: contentType, expansion, push_text: pushText, silent, attachment: file }) {
    const attachments = file && [{ id: BigInt(file.id), name: file.name, mediaType: file.media_type, size: file.size }];
    return (await client.send(group, channel, text, { contentType, expansion, pushText, silent, attachments })).position;
  },
  async subscribe(c, print) {
    const { group, channel } = c;
    const events = await client.subscribe(group, channel, { from: c.seq === undefined ? 'head' : positionOf(c), allowSkip: c.allow_skip });
    subscriptions.set(keyOf(c), events);
    void follow(events, (event) => {
      const line = { event: event.type, group, channel };
      if (event.type === 'entry') print({ ...line, ...event.entry.position, text: event.entry.text });
      else print(event.type === 'gap' ? { ...line, ...event.position } : { ...line, code: event.code });
    });
  },
  unsubscribe: (c) => subscriptions.get(keyOf(c))?.close(),
  async history({ group, channel, before, after, limit }) {
    const page = await client.history(group, channel, after === undefined ? { before, limit } : { after, limit });
    return page.entries.map(({ position }) => position.seq);
  },
  modify: async (c) => void (await client.modify(c.group, c.channel, positionOf(c), c.text)),
  reply: async (c) => void (await client.reply(c.group, c.channel, positionOf(c), c.text)),
  add_reaction: (c) => client.addReaction(c.group, c.channel, positionOf(c), c.reaction),
  remove_reaction: (c) => client.removeReaction(c.group, c.channel, positionOf(c), c.reaction),
  keep_draft: (c) => client.keepDraft(c.group, c.channel, c.text),
  member_count: (c) => client.memberCount(c.group),
  chat(c, print) {
    const { group, channel } = c;
    const chat = client.chat(group, channel);
    chats.set(keyOf(c), chat);
    const shown = (one: Entry): object => ({
      ...messageOf(one),
      reactions: chat.channel.reactions(one).map(({ isOwn, ...rest }) => ({ ...rest, own: isOwn })),
    });
    chat.on(() => {
      print({ event: 'audience', group, channel, ...chat.audience, viewers: chat.audience.viewers ?? null });
      print({ event: 'chat', group, channel, messages: chat.messages.map(shown), not_loaded: chat.gaps.map(({ from, to }) => [from, to]) });
    });
  },
  load_older: (c) => chats.get(keyOf(c))?.loadOlder(lastGap(c)),
  load_newer: (c) => chats.get(keyOf(c))?.loadNewer(lastGap(c)),
  hide: (c) => client.hide(c.group, c.channel, c.epoch, c.seqs),
  channel_list(_, print) {
    const report = (): void => print({ event: 'list', rows: client.list.all.map(rowOf) });
    client.on('list', report);
    report();
  },
  mark_read: async (c) => void (await client.markRead(c.group, c.channel, positionOf(c))),
  mark_unread: async (c) => void (await client.markUnread(c.group, c.channel, positionOf(c))),
  mark_all_read: () => client.markAllRead(),
  badge: () => client.list.badge,
  async mentions({ group, cursor }) {
    const { mentions, next, more } = await client.mentions(group, { cursor });
    return { seqs: mentions.map(({ position }) => position.seq), next, more };
  },
  async search({ group, text, cursor }) {
    const { hits, next } = await client.search(group, { text, cursor });
    return { seqs: hits.map(({ message }) => message.position.seq), next };
  },
  async inbox(c, print) {
    const events = await inbox(client, { from: c.cursor ?? (c.from_beginning ? 'beginning' : 'now') });
    void follow(events, (event) => print({ event: `inbox_${event.type}`, ...inboxFields(event) }));
  },
  signal: (c) => client.signal(c.group, c.channel, c.content_type ?? '', c.text),
  parse_push({ text }) {
    const push = parsePush(text);
    return push && { id: push.id, seq: push.message?.position.seq.toString() ?? null, withdrawal: push.withdrawal ?? null };
  },
  withdraws({ text, shown }) {
    const push = parsePush(text);
    return push !== undefined && withdraws(push, parsePush(shown as string));
  },
  async review_notifications(c) {
    const shown = (c.shown as string[]).flatMap((text) => parsePush(text) ?? []);
    return (await reviewNotifications(client, shown)).obsolete.map(({ id }) => id);
  },
};

async function follow<T>(events: Stream<T>, report: (event: T) => void): Promise<void> {
  try {
    for await (const event of events) report(event);
  } catch (error) {
    console.error(`a stream has ended: ${error}`);
  }
}

function messageOf({ position, text, version, hole, contentType, mentions, expansion, annotations }: Entry): object {
  const content = { text, content_type: contentType, mentions: mentions.users, expansion: Object.fromEntries(expansion) };
  return { ...position, ...content, version, gone: hole !== 'none', edited_ms: annotations?.editedMs ?? 0 };
}

function rowOf({ group, channel, epoch, head, read, unread, mentions, badge, level, hidden, stale, last }: Listed): object {
  return { group, channel, epoch, head, read_seq: read, unread, mentions, badge, level, hidden, stale, last_text: last?.content?.text ?? null };
}

function inboxFields(event: InboxEvent): object {
  if (event.type === 'cursor') return { cursor: event.cursor };
  const { group, channel } = event;
  if (event.type === 'entry') return { group, channel, ...event.entry.position };
  if (event.type === 'gone') return { group, channel, after: event.from.seq, last: event.to.seq };
  return { group, channel, seq: event.position.seq, uncapped: event.uncapped };
}
