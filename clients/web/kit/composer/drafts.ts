// Drafts. Every keystroke is saved in the browser, and the cluster gets a copy for the user's other devices, unless it is a thread's.
import type { Client, Position, ThrongError } from '@throng/client';
import type { ConversationId } from '../../page/src/site.ts';
import { ChannelTable, conversationOf } from '../../page/src/state/session.ts';
import { byteLength } from '../format.ts';
import { isPageFocused } from '../state/focus.ts';

/** SPEC.md section 5.10. */
const SAVE_EVERY_MS = 2_000;
const REMOTE_BYTES_MAX = 4_096;

export interface Draft {
  text: string;
  /** Whether the cluster lacks this text. */
  isDirty: boolean;
  /** Whether the cluster may have a text, which must be cleared when the message is sent. */
  isShared: boolean;
  /** The texts that this browser has last read from the cluster and written to it. Any other is from another device. */
  known: string[];
  replyTo?: Position | undefined;
  /** In a thread: whether the reply also goes to the channel. */
  alsoInChannel?: boolean;
  /** The message that is being edited. `text` waits meanwhile. */
  editing?: Position | undefined;
  /** The unsaved text of each edited message, by seq. */
  edits: Record<number, string>;
}

export const NO_DRAFT: Draft = { text: '', isDirty: false, isShared: false, known: [], edits: {} };

/** No draft is ever evicted: the bound is the browser's quota, and reaching it is reported. */
export const drafts = new ChannelTable<Draft>(localStorage, 'drafts', Number.POSITIVE_INFINITY, { ...NO_DRAFT, known: [''] });

export const draftOf = (conversation: ConversationId): Draft => drafts.get(conversation) ?? NO_DRAFT;

export function updateDraft(conversation: ConversationId, fields: Partial<Draft>): void {
  const draft = { ...draftOf(conversation), ...fields };
  const isEmpty = !draft.text && !draft.isDirty && !draft.replyTo && !draft.alsoInChannel && Object.keys(draft.edits).length === 0;
  drafts.set(conversation, isEmpty ? undefined : draft);
}

/** Sets the content of the text box, which is the edit if one is under way. */
export function setText(conversation: ConversationId, input: string): void {
  // The cluster's copy has no lone surrogates, and would pass for the text of another device if it differed.
  const text = input.replace(/\p{Cs}/gu, '\ufffd');
  const { editing, edits, isShared } = draftOf(conversation);
  updateDraft(conversation, editing ? { edits: { ...edits, [editing.seq]: text } } : { text, isDirty: !conversation.root && (text !== '' || isShared) });
}

/** Returns a text that was not sent to the box, below any text that is there. */
export function restoreText(conversation: ConversationId, text: string, quote: Position | undefined): void {
  updateDraft(conversation, { editing: undefined, ...(quote && { replyTo: quote }) });
  setText(conversation, [draftOf(conversation).text, text].filter(Boolean).join('\n'));
}

export function beginEdit(conversation: ConversationId, editing: Position, text: string): void {
  updateDraft(conversation, { editing, edits: { [editing.seq]: text, ...draftOf(conversation).edits } });
}

export function endEdit(conversation: ConversationId, seq: number): void {
  const { editing, edits } = draftOf(conversation);
  const { [seq]: _, ...others } = edits;
  updateDraft(conversation, { editing: editing?.seq === seq ? undefined : editing, edits: others });
}

/** The cluster has only the beginning of a long draft, cut between two characters. */
const isCopyOf = (remote: string, text: string): boolean => remote === text || (byteLength(remote) > REMOTE_BYTES_MAX - 4 && text.startsWith(remote));

/** Adopts the draft of another device, unless this one has newer text. */
export async function fetchDraft(client: Client, conversation: ConversationId): Promise<void> {
  const before = draftOf(conversation);
  if (before.isDirty || conversation.root) return;
  const text = await client.draft(conversation.group, conversation.channel).catch(() => before.text);
  const current = draftOf(conversation);
  if (!isCopyOf(text, before.text) && !current.isDirty && current.text === before.text)
    updateDraft(conversation, { text, isShared: text !== '', known: [text] });
}

/** Saves a text, unless that would overwrite unseen text of another device. The draft then gets both, and is saved later. */
async function upload(client: Client, conversation: ConversationId, text: string, signal: AbortSignal): Promise<void> {
  const before = draftOf(conversation);
  const remote = await client.draft(conversation.group, conversation.channel, { signal });
  // Reads can complete in any order.
  if (signal.aborted) return;
  const current = draftOf(conversation);
  const isSeen = current.text.startsWith(remote) || [...before.known, ...current.known].some((known) => isCopyOf(remote, known));
  if (!isSeen) return updateDraft(conversation, { text: [remote, current.text].filter(Boolean).join('\n'), isDirty: true, known: [remote] });
  // The text was sent meanwhile.
  if (text !== '' && current.text === '') return;
  updateDraft(conversation, { known: [remote, text.slice(0, REMOTE_BYTES_MAX)] });
  await client.keepDraft(conversation.group, conversation.channel, text);
}

/** Saves changed drafts in the cluster until the returned function is called. */
export function syncDrafts(client: Client): () => void {
  /** The last attempt for each channel, while it is in flight or if it was refused. */
  const attempts = new Map<string, { text: string; abort: AbortController }>();
  const save = async (key: string, text: string): Promise<void> => {
    const conversation = conversationOf(key);
    const abort = new AbortController();
    // In an outage the previous attempt is still retrying.
    attempts.get(key)?.abort.abort();
    attempts.set(key, { text, abort });
    updateDraft(conversation, { isShared: true });
    const error: ThrongError | undefined = await upload(client, conversation, text, abort.signal).catch((failure) => failure);
    if (abort.signal.aborted || (error && !error.isTemporary)) return;
    attempts.delete(key);
    if (!error && draftOf(conversation).text === text) updateDraft(conversation, { isDirty: false, isShared: text !== '' });
  };
  const flush = (isDue: (draft: Draft) => boolean): void => {
    for (const key of Object.keys(drafts.store.get())) {
      const draft = draftOf(conversationOf(key));
      if (draft.isDirty && attempts.get(key)?.text !== draft.text && isDue(draft)) void save(key, draft.text);
    }
  };
  // While the user types in another window, that one saves. A write from here could undo its last keystroke.
  let otherTabWriteAt = Number.NEGATIVE_INFINITY;
  const onStorage = (): void => {
    otherTabWriteAt = performance.now();
  };
  addEventListener('storage', onStorage);
  const timer = setInterval(() => flush(() => isPageFocused() || performance.now() - otherTabWriteAt > 2 * SAVE_EVERY_MS), SAVE_EVERY_MS);
  // A text that was sent must not linger on other devices.
  const unsubscribe = drafts.store.subscribe(() => flush((draft) => draft.text === '' && isPageFocused()));
  return () => {
    clearInterval(timer);
    removeEventListener('storage', onStorage);
    unsubscribe();
  };
}
