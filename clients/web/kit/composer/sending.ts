// Sends what the user has composed. Mentions are looked up first, so a journal holds each text until the SDK's outbox has it.
import { type Attachment, type Client, isDirect, type Mentions, type Position } from '@throng/client';
import { AppError, type ConversationId } from '../../page/src/site.ts';
import { ChannelTable, conversationOf } from '../../page/src/state/session.ts';
import { loadCategories } from '../content/EmojiPicker.tsx';
import { hasShortCodes, withEmoji } from '../content/emoji.ts';
import { MENTIONS_MAX, mentionsAfterEdit, mentionsIn, withUserNames } from '../content/mentions.ts';
import { ERASED_USER } from '../people/direct.ts';
import { directoryOf, PROFILES_MAX } from '../people/directory.ts';
import { shownLabel } from '../people/person.ts';
import { showError, showNotice } from '../ui/Toasts.tsx';
import { restoreText } from './drafts.ts';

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

const journal = new ChannelTable<JournalEntry[]>(localStorage, 'journal', Number.POSITIVE_INFINITY, [{ id: '', at: 0, text: '' } as JournalEntry]);

/** Keeps messages in order while one of them waits for its lookup. */
let queue: Promise<void> = Promise.resolve();

function enqueue(step: () => Promise<void> | void): void {
  queue = queue.then(step).catch(showError);
}

/** Those of `users` who cannot read a private channel, if one page of its members shows that. */
async function nonMembersOf(client: Client, { group, channel }: ConversationId, users: string[], signal: AbortSignal): Promise<string[]> {
  if (users.length === 0 || !client.list.get(group, channel)?.private || client.state.is !== 'open') return [];
  const page = await client.members(group, { channel, signal }).catch(() => undefined);
  return page && !page.next ? users.filter((user) => !page.members.some((member) => member.user === user)) : [];
}

/** Rewrites the display names and short codes in a text, and finds its mentions. */
async function resolveText(
  client: Client,
  conversation: ConversationId,
  input: string,
  mayMentionAll: boolean,
): Promise<{ text: string; mentions: Pick<Mentions, 'users' | 'all'> }> {
  const directory = directoryOf(client, conversation.group);
  const signal = AbortSignal.timeout(LOOKUP_TIMEOUT_MS);
  let text = input;
  if (/[@＠]/.test(text)) {
    const isOpen = client.state.is === 'open';
    if (isOpen) await Promise.all([directory.isSampled || directory.sample(signal), directory.lookUp(text, signal)]);
    const names = directory.names.get();
    const profiles = isOpen ? await client.profiles(names.slice(0, PROFILES_MAX), { signal }).catch(() => undefined) : undefined;
    text = withUserNames(text, new Map(names.map((user) => [user, profiles?.get(user)?.displayName.trim() ?? shownLabel(user) ?? ''])));
  }
  if (hasShortCodes(text)) {
    const categories = await loadCategories(AbortSignal.timeout(LOOKUP_TIMEOUT_MS)).catch(() => []);
    text = withEmoji(
      text,
      categories.flatMap(({ emoji }) => emoji),
    );
  }
  const { users, all } = mentionsIn(text, directory.names.get());
  const nonMembers = await nonMembersOf(client, conversation, users, signal);
  if (nonMembers.length > 0) showNotice(`Not in this private channel, and so not notified: @${nonMembers.join(', @')}`);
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

function removeFromJournal(conversation: ConversationId, id: string): void {
  const rest = journal.get(conversation)?.filter((other) => other.id !== id);
  journal.set(conversation, rest?.length ? rest : undefined);
}

function transmit(client: Client, conversation: ConversationId, { id, text: input, quote, mayMentionAll, alsoInChannel, files }: JournalEntry): void {
  enqueue(async () => {
    const { text, mentions } = await resolveText(client, conversation, input, mayMentionAll);
    mentions.users = [...new Set([...(await authorOf(client, conversation, quote)), ...mentions.users])].slice(
      0,
      MENTIONS_MAX - (conversation.root ? ADDED_MENTIONS : 0),
    );
    const attachments = files?.map((file) => ({ ...file, id: BigInt(file.id), thumbnail: BigInt(file.thumbnail) }));
    const sent = client
      .channel(conversation.group, conversation.channel)
      .send(text, { id: BigInt(id), quote, mentions, thread: conversation.root, alsoInChannel, attachments });
    sent.then(async (outcome) => {
      removeFromJournal(conversation, id);
      // An earlier page has stored it, with other mentions.
      const copy = 'code' in outcome && outcome.code === 'idempotency_conflict' && client.outbox.all.find((message) => message.id === BigInt(id));
      if (copy) await client.outbox.discard(copy.key);
    }, showError);
  });
}

export function sendText(client: Client, conversation: ConversationId, composed: ComposedMessage, attachments: Attachment[] = []): void {
  const files = attachments.map((file) => ({ ...file, id: String(file.id), thumbnail: String(file.thumbnail ?? 0) }));
  const message = { ...composed, files, id: String(crypto.getRandomValues(new BigUint64Array(1))[0]), at: Date.now() };
  journal.set(conversation, [...(journal.get(conversation) ?? []), message]);
  transmit(client, conversation, message);
}

function returnToDraft(conversation: ConversationId, { id, text, quote }: JournalEntry): void {
  restoreText(conversation, text, quote);
  removeFromJournal(conversation, id);
  showError(new AppError('An old message may not have been sent. It is a draft again.'));
}

/** Sends the texts that an earlier page had not handed to the outbox yet. */
export async function resumeSending(client: Client): Promise<void> {
  const unsent = Object.entries(journal.store.get());
  const stored = new Set((await client.store.outgoing()).map(({ id }) => String(id)));
  for (const [key, messages] of unsent) {
    for (const message of messages) {
      if (stored.has(message.id)) removeFromJournal(conversationOf(key), message.id);
      else if (Date.now() - message.at > RESEND_WINDOW_MS) returnToDraft(conversationOf(key), message);
      else transmit(client, conversationOf(key), message);
    }
  }
}

export async function saveEdit(client: Client, { group, channel }: ConversationId, target: Position, input: string, mayMentionAll: boolean): Promise<void> {
  const original = client.channel(group, channel).timeline.get(target.seq);
  if (original?.text === input) return;
  directoryOf(client, group).add(original?.mentions.users ?? []);
  const { text, mentions } = await resolveText(client, { group, channel }, input, mayMentionAll);
  await client.modify(group, channel, target, text, { mentions: original && mentionsAfterEdit(original, mentions) });
}
