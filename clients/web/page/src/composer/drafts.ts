// Drafts. Every keystroke is saved in the browser, and the cluster gets a copy for the user's other devices, unless it is a thread's.
import type { Client, Position, ThrongError } from '@throng/client';
import { byteLength } from '../format.ts';
import type { Place } from '../site.ts';
import { hasAttention } from '../state/attention.ts';
import { ChannelTable, placeOf } from '../state/session.ts';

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

export const draftOf = (place: Place): Draft => drafts.get(place) ?? NO_DRAFT;

export function updateDraft(place: Place, fields: Partial<Draft>): void {
  const draft = { ...draftOf(place), ...fields };
  const isEmpty = !draft.text && !draft.isDirty && !draft.replyTo && !draft.alsoInChannel && Object.keys(draft.edits).length === 0;
  drafts.set(place, isEmpty ? undefined : draft);
}

/** Sets the content of the text box, which is the edit if one is under way. */
export function setText(place: Place, typed: string): void {
  // The cluster's copy has no lone surrogates, and would pass for the text of another device if it differed.
  const text = typed.replace(/\p{Cs}/gu, '\ufffd');
  const { editing, edits, isShared } = draftOf(place);
  updateDraft(place, editing ? { edits: { ...edits, [editing.seq]: text } } : { text, isDirty: !place.root && (text !== '' || isShared) });
}

/** Returns a text that was not sent to the box, below any text that is there. */
export function restoreText(place: Place, text: string, quote: Position | undefined): void {
  updateDraft(place, { editing: undefined, ...(quote && { replyTo: quote }) });
  setText(place, [draftOf(place).text, text].filter(Boolean).join('\n'));
}

export function beginEdit(place: Place, editing: Position, text: string): void {
  updateDraft(place, { editing, edits: { [editing.seq]: text, ...draftOf(place).edits } });
}

export function endEdit(place: Place, seq: number): void {
  const { editing, edits } = draftOf(place);
  const { [seq]: _, ...others } = edits;
  updateDraft(place, { editing: editing?.seq === seq ? undefined : editing, edits: others });
}

/** The cluster has only the beginning of a long draft, cut between two characters. */
const isCopyOf = (remote: string, text: string): boolean => remote === text || (byteLength(remote) > REMOTE_BYTES_MAX - 4 && text.startsWith(remote));

/** Adopts the draft of another device, unless this one has newer text. */
export async function fetchDraft(client: Client, place: Place): Promise<void> {
  const before = draftOf(place);
  if (before.isDirty || place.root) return;
  const text = await client.draft(place.group, place.channel).catch(() => before.text);
  const now = draftOf(place);
  if (!isCopyOf(text, before.text) && !now.isDirty && now.text === before.text) updateDraft(place, { text, isShared: text !== '', known: [text] });
}

/** Saves a text, unless that would overwrite unseen text of another device. The draft then gets both, and is saved later. */
async function upload(client: Client, place: Place, text: string, signal: AbortSignal): Promise<void> {
  const before = draftOf(place);
  const remote = await client.draft(place.group, place.channel, { signal });
  // Reads can complete in any order.
  if (signal.aborted) return;
  const now = draftOf(place);
  const isSeen = now.text.startsWith(remote) || [...before.known, ...now.known].some((known) => isCopyOf(remote, known));
  if (!isSeen) return updateDraft(place, { text: [remote, now.text].filter(Boolean).join('\n'), isDirty: true, known: [remote] });
  // The text was sent meanwhile.
  if (text !== '' && now.text === '') return;
  updateDraft(place, { known: [remote, text.slice(0, REMOTE_BYTES_MAX)] });
  await client.keepDraft(place.group, place.channel, text);
}

/** Saves changed drafts in the cluster until the returned function is called. */
export function syncDrafts(client: Client): () => void {
  /** The last attempt for each channel, while it is in flight or if it was refused. */
  const attempts = new Map<string, { text: string; abort: AbortController }>();
  const save = async (key: string, text: string): Promise<void> => {
    const place = placeOf(key);
    const abort = new AbortController();
    // In an outage the previous attempt is still retrying.
    attempts.get(key)?.abort.abort();
    attempts.set(key, { text, abort });
    updateDraft(place, { isShared: true });
    const error: ThrongError | undefined = await upload(client, place, text, abort.signal).catch((failure) => failure);
    if (abort.signal.aborted || (error && !error.isTemporary)) return;
    attempts.delete(key);
    if (!error && draftOf(place).text === text) updateDraft(place, { isDirty: false, isShared: text !== '' });
  };
  const flush = (isDue: (draft: Draft) => boolean): void => {
    for (const key of Object.keys(drafts.store.get())) {
      const draft = draftOf(placeOf(key));
      if (draft.isDirty && attempts.get(key)?.text !== draft.text && isDue(draft)) void save(key, draft.text);
    }
  };
  // While the user types in another window, that one saves. A write from here could undo its last keystroke.
  let foreignAt = Number.NEGATIVE_INFINITY;
  const onStorage = (): void => {
    foreignAt = performance.now();
  };
  addEventListener('storage', onStorage);
  const timer = setInterval(() => flush(() => hasAttention() || performance.now() - foreignAt > 2 * SAVE_EVERY_MS), SAVE_EVERY_MS);
  // A text that was sent must not linger on other devices.
  const unsubscribe = drafts.store.subscribe(() => flush((draft) => draft.text === '' && hasAttention()));
  return () => {
    clearInterval(timer);
    removeEventListener('storage', onStorage);
    unsubscribe();
  };
}
