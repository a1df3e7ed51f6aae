// Sends what the user has composed. Mentions are looked up first, so a journal holds each text until the SDK's outbox has it.
import { type Attachment, type Client, isDirect, type Mentions, type Position } from '@throng/client';
import { hasShortCodes, withEmoji } from '../content/emoji.ts';
import { MENTIONS_MAX, mentionsAfterEdit, mentionsIn, withUserNames } from '../content/mentions.ts';
import { loadEmoji } from '../content/tables.ts';
import { AppError } from '../errors.ts';
import type { Kit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { ERASED_USER } from '../people/direct.ts';
import { directoryOf, PROFILES_MAX } from '../people/directory.ts';
import { handleOf, shownLabel } from '../people/person.ts';
import { ChannelTable, conversationOf, isOwnClient, perClient } from '../state/session.ts';
import { restoreText } from './drafts.ts';
import { resolvePicks, withDisplayNames } from './picks.ts';

/** After this, a message goes out with the mentions that are known. */
const LOOKUP_TIMEOUT_MS = 5_000;
/** The cluster remembers an idempotency key for 48 hours. After that, sending a text again could duplicate it. */
const RESEND_WINDOW_MS = 24 * 3_600_000;
/** The cluster adds the root's author and the previous replier to a reply's mentions. */
const ADDED_MENTIONS = 2;

export interface ComposedMessage {
  text: string;
  quote: Position | undefined;
  mayMentionAll: boolean;
  alsoInChannel?: boolean | undefined;
}

/** `id` is the idempotency key, which makes it safe to send the text again after a reload. `at` is the time of the first attempt. */
type JournalEntry = ComposedMessage & { id: string; at: number; files?: JsonAttachment[] };
type JsonAttachment = Omit<Attachment, 'id' | 'thumbnail'> & { id: string; thumbnail: string };

const journal = perClient(
  (kit) => new ChannelTable<JournalEntry[]>(kit, 'localStorage', 'journal', Number.POSITIVE_INFINITY, [{ id: '', at: 0, text: '' } as JournalEntry]),
);

/** Keeps messages in order while one of them waits for its lookup. */
const queue = perClient(() => ({ tail: Promise.resolve(), isResumed: false }));

function enqueue(kit: Kit, step: () => Promise<void> | void): void {
  queue(kit).tail = queue(kit).tail.then(step).catch(kit.showError);
}

/** Those of `users` who cannot read a private channel, if one page of its members shows that. */
async function nonMembersOf(client: Client, { group, channel }: ConversationId, users: string[], signal: AbortSignal): Promise<string[]> {
  if (users.length === 0 || !client.list.get(group, channel)?.private || client.state.is !== 'open') return [];
  const page = await client.members(group, { channel, signal }).catch(() => undefined);
  return page && !page.next ? users.filter((user) => !page.members.some((member) => member.user === user)) : [];
}

/** Rewrites the display names and short codes in a text, and finds its mentions. */
async function resolveText(
  kit: Kit,
  conversation: ConversationId,
  input: string,
  mayMentionAll: boolean,
): Promise<{ text: string; mentions: Pick<Mentions, 'users' | 'all'> }> {
  const directory = directoryOf(kit, conversation.group);
  const signal = AbortSignal.timeout(LOOKUP_TIMEOUT_MS);
  let text = input;
  if (/[@＠]/.test(text)) {
    const isOpen = kit.client.state.is === 'open';
    if (isOpen) await Promise.all([directory.isSampled || directory.sample(signal), directory.lookUp(text, signal)]);
    const names = directory.names.get();
    const profiles = isOpen ? await kit.client.profiles(names.slice(0, PROFILES_MAX), { signal }).catch(() => undefined) : undefined;
    const labels = new Map(names.map((user) => [user, profiles?.get(user)?.displayName.trim() ?? shownLabel(kit, user) ?? '']));
    const picked = resolvePicks(kit, conversation.group, text, [...names, ...labels.values()]);
    directory.add(picked.users);
    text = withUserNames(picked.text, new Map([...labels, ...picked.users.map((user): [string, string] => [user, labels.get(user) ?? ''])]));
  }
  if (hasShortCodes(text)) {
    const categories = await Promise.race([loadEmoji(), new Promise<[]>((resolve) => setTimeout(resolve, LOOKUP_TIMEOUT_MS, []))]).catch(() => []);
    text = withEmoji(
      text,
      categories.flatMap(({ emoji }) => emoji),
    );
  }
  const { users, all } = mentionsIn(text, directory.names.get());
  const nonMembers = await nonMembersOf(kit.client, conversation, users, signal);
  if (nonMembers.length > 0)
    kit.showNotice(
      kit.t('Not in this private channel, and so not notified: {names}', { names: nonMembers.map((user) => `@${handleOf(kit, user)}`).join(', ') }),
    );
  return { text, mentions: { users: users.filter((user) => !nonMembers.includes(user)), all: all && mayMentionAll } };
}

/** The author of a quoted message, whom a reply mentions. A direct chat notifies without that. */
async function authorOf(client: Client, { group, channel }: ConversationId, quote: Position | undefined): Promise<string[]> {
  if (!quote || isDirect(group)) return [];
  let original = client.channel(group, channel).timeline.get(quote.seq);
  // After a reload, the message that a draft replies to may not be loaded.
  if (!original)
    [original] = await client.messages(group, channel, quote.epoch, [quote.seq], { signal: AbortSignal.timeout(LOOKUP_TIMEOUT_MS) }).catch(() => []);
  return original?.hole === 'none' && original.senderNumber !== 0n && ![client.user, ERASED_USER].includes(original.sender) ? [original.sender] : [];
}

function removeFromJournal(kit: Kit, conversation: ConversationId, id: string): void {
  const rest = journal(kit)
    .get(conversation)
    ?.filter((other) => other.id !== id);
  journal(kit).set(conversation, rest?.length ? rest : undefined);
}

function transmit(kit: Kit, conversation: ConversationId, { id, text: input, quote, mayMentionAll, alsoInChannel, files }: JournalEntry): void {
  enqueue(kit, async () => {
    if (!(await isOwnClient(kit))) return;
    const { text, mentions } = await resolveText(kit, conversation, input, mayMentionAll);
    mentions.users = [...new Set([...(await authorOf(kit.client, conversation, quote)), ...mentions.users])].slice(
      0,
      MENTIONS_MAX - (conversation.root ? ADDED_MENTIONS : 0),
    );
    const attachments = files?.map((file) => ({ ...file, id: BigInt(file.id), thumbnail: BigInt(file.thumbnail) }));
    const sent = kit.client
      .channel(conversation.group, conversation.channel)
      .send(text, { id: BigInt(id), quote, mentions, thread: conversation.root, alsoInChannel, attachments });
    sent.then(async (outcome) => {
      removeFromJournal(kit, conversation, id);
      // An earlier page has stored it, with other mentions.
      const copy = 'code' in outcome && outcome.code === 'idempotency_conflict' && kit.client.outbox.all.find((message) => message.id === BigInt(id));
      if (copy) await kit.client.outbox.discard(copy.key);
    }, kit.showError);
  });
}

export function sendText(kit: Kit, conversation: ConversationId, composed: ComposedMessage, attachments: Attachment[] = []): void {
  const files = attachments.map((file) => ({ ...file, id: String(file.id), thumbnail: String(file.thumbnail ?? 0) }));
  const message = { ...composed, files, id: String(crypto.getRandomValues(new BigUint64Array(1))[0]), at: Date.now() };
  journal(kit).set(conversation, [...(journal(kit).get(conversation) ?? []), message]);
  transmit(kit, conversation, message);
}

function returnToDraft(kit: Kit, conversation: ConversationId, { id, text, quote }: JournalEntry): void {
  restoreText(kit, conversation, text, quote);
  removeFromJournal(kit, conversation, id);
  kit.showError(new AppError(kit.t('An old message may not have been sent. It is a draft again.')));
}

/** Sends the texts that an earlier page had not handed to the outbox yet. */
export async function resumeSending(kit: Kit): Promise<void> {
  if (queue(kit).isResumed) return;
  queue(kit).isResumed = true;
  const unsent = Object.entries(journal(kit).store.get());
  const stored = new Set((await kit.client.store.outgoing()).map(({ id }) => String(id)));
  for (const [key, messages] of unsent) {
    for (const message of messages) {
      if (stored.has(message.id)) removeFromJournal(kit, conversationOf(key), message.id);
      else if (Date.now() - message.at > RESEND_WINDOW_MS) returnToDraft(kit, conversationOf(key), message);
      else transmit(kit, conversationOf(key), message);
    }
  }
}

export async function saveEdit(kit: Kit, { group, channel }: ConversationId, target: Position, input: string, mayMentionAll: boolean): Promise<void> {
  const original = kit.client.channel(group, channel).timeline.get(target.seq);
  if (original && withDisplayNames(kit, group, original.text, original.mentions.users) === input) return;
  directoryOf(kit, group).add(original?.mentions.users ?? []);
  const { text, mentions } = await resolveText(kit, { group, channel }, input, mayMentionAll);
  await kit.client.modify(group, channel, target, text, { mentions: original && mentionsAfterEdit(original, mentions) });
}
