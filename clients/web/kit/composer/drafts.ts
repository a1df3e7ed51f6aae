// Drafts. Every keystroke is saved in the browser, and the cluster gets a copy for the user's other devices, unless it is a thread's.
import { type Entry, type Position, ThrongError } from '@throng/client';
import { byteLength } from '../format.ts';
import type { Kit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { isPageFocused } from '../state/focus.ts';
import { ChannelTable, conversationOf, perClient } from '../state/session.ts';
import { forgetPicks, withDisplayNames } from './picks.ts';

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
export const drafts = perClient((kit) => new ChannelTable<Draft>(kit, 'localStorage', 'drafts', Number.POSITIVE_INFINITY, { ...NO_DRAFT, known: [''] }));

export const draftOf = (kit: Kit, conversation: ConversationId): Draft => drafts(kit).get(conversation) ?? NO_DRAFT;

export function updateDraft(kit: Kit, conversation: ConversationId, fields: Partial<Draft>): void {
  const draft = { ...draftOf(kit, conversation), ...fields };
  const isEmpty = !draft.text && !draft.isDirty && !draft.replyTo && !draft.alsoInChannel && Object.keys(draft.edits).length === 0;
  drafts(kit).set(conversation, isEmpty ? undefined : draft);
}

/** Sets the content of the text box, which is the edit if one is under way. */
export function setText(kit: Kit, conversation: ConversationId, input: string): void {
  // The cluster's copy has no lone surrogates, and would pass for the text of another device if it differed.
  const text = input.replace(/\p{Cs}/gu, '\ufffd');
  const { editing, edits, isShared } = draftOf(kit, conversation);
  updateDraft(kit, conversation, editing ? { edits: { ...edits, [editing.seq]: text } } : { text, isDirty: !conversation.root && (text !== '' || isShared) });
}

/** Returns a text that was not sent to the box, below any text that is there. */
export function restoreText(kit: Kit, conversation: ConversationId, text: string, quote: Position | undefined): void {
  updateDraft(kit, conversation, { editing: undefined, ...(quote && { replyTo: quote }) });
  setText(kit, conversation, [draftOf(kit, conversation).text, text].filter(Boolean).join('\n'));
}

export function beginEdit(kit: Kit, conversation: ConversationId, { position: editing, text: stored, mentions }: Entry): void {
  const text = withDisplayNames(kit, conversation.group, stored, mentions.users);
  updateDraft(kit, conversation, { editing, edits: { [editing.seq]: text, ...draftOf(kit, conversation).edits } });
}

export function endEdit(kit: Kit, conversation: ConversationId, seq: number): void {
  const { editing, edits } = draftOf(kit, conversation);
  const { [seq]: _, ...others } = edits;
  updateDraft(kit, conversation, { editing: editing?.seq === seq ? undefined : editing, edits: others });
}

/** The cluster has only the beginning of a long draft, cut between two characters. */
const isCopyOf = (remote: string, text: string): boolean => remote === text || (byteLength(remote) > REMOTE_BYTES_MAX - 4 && text.startsWith(remote));

/** The cluster's copy. The read may have waited for the first connection, and so for a token that is another user's. */
async function readRemote(kit: Kit, { group, channel }: ConversationId, signal?: AbortSignal): Promise<string> {
  const text = await kit.client.draft(group, channel, { signal });
  if (kit.client.user !== kit.user) throw new ThrongError('other_user', `the draft belongs to ${kit.user}`);
  return text;
}

/** Adopts the draft of another device, unless this one has newer text. */
export async function fetchDraft(kit: Kit, conversation: ConversationId): Promise<void> {
  const before = draftOf(kit, conversation);
  if (before.isDirty || conversation.root) return;
  const text = await readRemote(kit, conversation).catch(() => before.text);
  const current = draftOf(kit, conversation);
  if (isCopyOf(text, before.text) || current.isDirty || current.text !== before.text) return;
  forgetPicks(kit, conversation.group, text);
  updateDraft(kit, conversation, { text, isShared: text !== '', known: [text] });
}

/** Saves a text, unless that would overwrite unseen text of another device. The draft then gets both, and is saved later. */
async function upload(kit: Kit, conversation: ConversationId, text: string, signal: AbortSignal): Promise<void> {
  const before = draftOf(kit, conversation);
  const remote = await readRemote(kit, conversation, signal);
  // Reads can complete in any order.
  if (signal.aborted) return;
  const current = draftOf(kit, conversation);
  const isSeen = current.text.startsWith(remote) || [...before.known, ...current.known].some((known) => isCopyOf(remote, known));
  if (!isSeen) {
    forgetPicks(kit, conversation.group, remote);
    return updateDraft(kit, conversation, { text: [remote, current.text].filter(Boolean).join('\n'), isDirty: true, known: [remote] });
  }
  // The text was sent meanwhile.
  if (text !== '' && current.text === '') return;
  updateDraft(kit, conversation, { known: [remote, text.slice(0, REMOTE_BYTES_MAX)] });
  await kit.client.keepDraft(conversation.group, conversation.channel, text);
}

/** Saves changed drafts in the cluster until the returned function is called. */
export function syncDrafts(kit: Kit): () => void {
  /** The last attempt for each channel, while it is in flight or if it was refused. */
  const attempts = new Map<string, { text: string; abort: AbortController }>();
  const save = async (key: string, text: string): Promise<void> => {
    const conversation = conversationOf(key);
    const abort = new AbortController();
    // In an outage the previous attempt is still retrying.
    attempts.get(key)?.abort.abort();
    attempts.set(key, { text, abort });
    updateDraft(kit, conversation, { isShared: true });
    const error: ThrongError | undefined = await upload(kit, conversation, text, abort.signal).catch((failure) => failure);
    if (abort.signal.aborted || (error && !error.isTemporary)) return;
    attempts.delete(key);
    if (!error && draftOf(kit, conversation).text === text) updateDraft(kit, conversation, { isDirty: false, isShared: text !== '' });
  };
  const flush = (isDue: (draft: Draft) => boolean): void => {
    for (const key of Object.keys(drafts(kit).store.get())) {
      const draft = draftOf(kit, conversationOf(key));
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
  const unsubscribe = drafts(kit).store.subscribe(() => flush((draft) => draft.text === '' && isPageFocused()));
  return () => {
    clearInterval(timer);
    removeEventListener('storage', onStorage);
    unsubscribe();
  };
}
