// The files in the composers. Each is uploaded at once, and a message reaches the outbox only when all of its files are stored.
import type { Attachment, ThrongError } from '@throng/client';
import { AppError, describeUpload } from '../errors.ts';
import { type Kit, useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { isSigningOut, keyOf, lifetime, perClient } from '../state/session.ts';
import { Store, useStore } from '../state/store.ts';
import { restoreText } from './drafts.ts';
import { prepare } from './prepare.ts';
import { type ComposedMessage, sendText } from './sending.ts';

const ATTACHMENTS_MAX = 10;
/** Browsers queue the requests to a host beyond six, and a queued upload looks stalled. */
const PARALLEL_MAX = 3;

export interface Upload {
  id: number;
  conversation: ConversationId;
  name: string;
  abort?: AbortController;
  /** A small picture. */
  preview?: Uint8Array;
  /** From 0 to 1. */
  progress?: number;
  /** Why it waits for the user, and the button that continues it, if any can. */
  problem?: { text: string; label?: string; resume?: () => void } | undefined;
  stored?: Attachment;
  /** The message that waits for it, once the user has pressed Send. */
  message?: ComposedMessage | undefined;
}

/** Those of all channels, so that they survive a look into another one. */
const uploads = perClient(() => new Store<Upload[]>([]));
const allUploads = (kit: Kit): Upload[] => uploads(kit).get();
/** One file is prepared at a time: a decoded photo takes hundreds of megabytes. */
const work = perClient(() => ({ lastId: 0, preparing: Promise.resolve<unknown>(undefined) }));
const transfers = perClient(() => new Set<Promise<unknown>>());

const isAttached = (upload: Upload, conversation: ConversationId): boolean => keyOf(upload.conversation) === keyOf(conversation) && !upload.message;
const update = (kit: Kit, id: number, fields: Partial<Upload>): void =>
  uploads(kit).set(allUploads(kit).map((other) => (other.id === id ? { ...other, ...fields } : other)));

export const useUploads = (conversation: ConversationId): Upload[] => {
  const kit = useKit();
  return useStore(uploads(kit)).filter((upload) => keyOf(upload.conversation) === keyOf(conversation));
};

/** The files do not survive the page. Leaving it warns, and makes their captions drafts again, until the returned function is called. */
export function watchUnload(kit: Kit): () => void {
  const abort = new AbortController();
  const discardAll = (): void => {
    for (const { id } of allUploads(kit)) discard(kit, id);
  };
  addEventListener('beforeunload', (event) => allUploads(kit).length > 0 && !isSigningOut(kit).get() && event.preventDefault(), { signal: abort.signal });
  addEventListener('pagehide', discardAll, { signal: abort.signal });
  // A host may close the client and keep the page. That can follow the returned function, so this listener stays.
  lifetime(kit).addEventListener('abort', discardAll);
  return () => abort.abort();
}

export function attach(kit: Kit, conversation: ConversationId, files: File[]): void {
  for (const file of files) {
    // Bidirectional marks can disguise an extension.
    const name = file.name.replace(/[\p{Cc}\p{Bidi_Control}]/gu, '');
    const isFull = allUploads(kit).filter((other) => isAttached(other, conversation)).length >= ATTACHMENTS_MAX;
    if (isFull) return kit.showError(new AppError(kit.t('You can attach up to {count} files to a message.', { count: ATTACHMENTS_MAX })));
    if (file.size === 0) kit.showError(new AppError(kit.t('“{name}” is empty and cannot be sent.', { name: `\u2068${name}\u2069` })));
    else void run(kit, { id: ++work(kit).lastId, conversation, name, abort: new AbortController() }, file);
  }
}

/** Returns the stored files of a message that was not sent to the composer. */
export const reattach = (kit: Kit, conversation: ConversationId, files: Attachment[]): void =>
  uploads(kit).set([...allUploads(kit), ...files.map((stored) => ({ id: ++work(kit).lastId, conversation, name: stored.name, stored }))]);

async function withTransferSlot(kit: Kit, transfer: () => Promise<void>): Promise<void> {
  while (transfers(kit).size >= PARALLEL_MAX) await Promise.race(transfers(kit)).catch(() => {});
  const running: Promise<void> = transfer().finally(() => transfers(kit).delete(running));
  transfers(kit).add(running);
  return running;
}

async function run(kit: Kit, upload: Upload, file: File): Promise<void> {
  const { id, conversation, name } = upload;
  uploads(kit).set([...allUploads(kit), upload]);
  const ready = work(kit).preparing.then(() => prepare(file));
  work(kit).preparing = ready.catch(() => {});
  const prepared = await ready.catch(() => undefined);
  if (!prepared) return update(kit, id, { problem: { text: kit.t('This file cannot be read.') } });
  const { blob, metadata, thumbnail, preview, mayHaveLocation } = prepared;
  if (preview) update(kit, id, { preview });
  const waitForUser = (text: string, label: string): Promise<void> =>
    new Promise<void>((resume) => update(kit, id, { problem: { text, label, resume } })).then(() => update(kit, id, { problem: undefined, progress: 0 }));
  if (mayHaveLocation) await waitForUser(kit.t('This file may contain its location, which cannot be removed.'), kit.t('Attach anyway'));
  // A retry has the same ids, so it skips what has arrived.
  const [fileId, thumbnailId] = crypto.getRandomValues(new BigUint64Array(2));
  const transfer = async (): Promise<void> => {
    const signal = upload.abort?.signal;
    const onProgress = (done: number, total: number): void => update(kit, id, { progress: done / total });
    const stored = await kit.client.upload(conversation.group, conversation.channel, new File([blob], name, { type: blob.type }), {
      id: fileId,
      onProgress,
      signal,
    });
    const storedThumbnail = thumbnail && (await kit.client.upload(conversation.group, conversation.channel, thumbnail, { id: thumbnailId, signal }));
    update(kit, id, { stored: { ...stored, ...metadata, thumbnail: storedThumbnail?.id } });
  };
  for (;;) {
    try {
      await withTransferSlot(kit, transfer);
      return sendReady(kit);
    } catch (error) {
      if (upload.abort?.signal.aborted) return;
      // The user may have left the channel.
      if (allUploads(kit).some((other) => other.id === id && other.message))
        kit.showError(new AppError(kit.t('A message is waiting, because an upload has failed.')));
      if ((error as ThrongError).code === 'message_too_large') return update(kit, id, { problem: { text: describeUpload(kit, error) } });
      await waitForUser(describeUpload(kit, error), kit.t('Retry'));
    }
  }
}

/** Cancels a file. If it is the last one of a waiting message, the caption is a draft again. */
function discard(kit: Kit, id: number): void {
  const { abort, message, conversation } = allUploads(kit).find((other) => other.id === id) ?? {};
  abort?.abort();
  uploads(kit).set(allUploads(kit).filter((other) => other.id !== id));
  if (conversation && message && !allUploads(kit).some((other) => other.message === message)) restoreText(kit, conversation, message.text, message.quote);
}

/** Cancels a file, and sends a message that waits for it with its other files. */
export function detach(kit: Kit, id: number): void {
  discard(kit, id);
  sendReady(kit);
}

export function sendWithFiles(kit: Kit, conversation: ConversationId, message: ComposedMessage): void {
  for (const { id } of allUploads(kit)
    .filter((upload) => isAttached(upload, conversation))
    .slice(0, ATTACHMENTS_MAX))
    update(kit, id, { message });
  sendReady(kit);
}

function sendReady(kit: Kit): void {
  for (const { conversation, message } of allUploads(kit)) {
    const files = allUploads(kit).flatMap((other) => (other.message === message ? [other.stored] : []));
    if (!message || files.length === 0 || !files.every((file) => file !== undefined)) continue;
    sendText(kit, conversation, message, files);
    uploads(kit).set(allUploads(kit).filter((other) => other.message !== message));
  }
}
