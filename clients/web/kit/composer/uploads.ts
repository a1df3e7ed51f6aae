// The files in the composers. Each is uploaded at once, and a message reaches the outbox only when all of its files are stored.
import type { Attachment, Client, ThrongError } from '@throng/client';
import { AppError, type ConversationId } from '../../page/src/site.ts';
import { isSessionEnding, keyOf } from '../../page/src/state/session.ts';
import { describeUpload } from '../errors.ts';
import { Store, useStore } from '../state/store.ts';
import { showError } from '../ui/Toasts.tsx';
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
const uploads = new Store<Upload[]>([]);
let lastId = 0;
/** One file is prepared at a time: a decoded photo takes hundreds of megabytes. */
let preparing: Promise<unknown> = Promise.resolve();
const transfers = new Set<Promise<unknown>>();

const isAttached = (upload: Upload, conversation: ConversationId): boolean => keyOf(upload.conversation) === keyOf(conversation) && !upload.message;
const update = (id: number, fields: Partial<Upload>): void => uploads.set(uploads.get().map((other) => (other.id === id ? { ...other, ...fields } : other)));

export const useUploads = (conversation: ConversationId): Upload[] => useStore(uploads).filter((upload) => keyOf(upload.conversation) === keyOf(conversation));

addEventListener('beforeunload', (event) => uploads.get().length > 0 && !isSessionEnding && event.preventDefault());
// The files do not survive the page, so their captions become drafts again.
addEventListener('pagehide', () => {
  for (const { id } of uploads.get()) detach(undefined, id);
});

export function attach(client: Client, conversation: ConversationId, files: File[]): void {
  for (const file of files) {
    // Bidirectional marks can disguise an extension.
    const name = file.name.replace(/[\p{Cc}\p{Bidi_Control}]/gu, '');
    const isFull = uploads.get().filter((other) => isAttached(other, conversation)).length >= ATTACHMENTS_MAX;
    if (isFull) return showError(new AppError(`You can attach up to ${ATTACHMENTS_MAX} files to a message.`));
    if (file.size === 0) showError(new AppError(`“\u2068${name}\u2069” is empty and cannot be sent.`));
    else void run(client, { id: ++lastId, conversation, name, abort: new AbortController() }, file);
  }
}

/** Returns the stored files of a message that was not sent to the composer. */
export const reattach = (conversation: ConversationId, files: Attachment[]): void =>
  uploads.set([...uploads.get(), ...files.map((stored) => ({ id: ++lastId, conversation, name: stored.name, stored }))]);

async function withTransferSlot(transfer: () => Promise<void>): Promise<void> {
  while (transfers.size >= PARALLEL_MAX) await Promise.race(transfers).catch(() => {});
  const running: Promise<void> = transfer().finally(() => transfers.delete(running));
  transfers.add(running);
  return running;
}

async function run(client: Client, upload: Upload, file: File): Promise<void> {
  const { id, conversation, name } = upload;
  uploads.set([...uploads.get(), upload]);
  const ready = preparing.then(() => prepare(file));
  preparing = ready.catch(() => {});
  const prepared = await ready.catch(() => undefined);
  if (!prepared) return update(id, { problem: { text: 'This file cannot be read.' } });
  const { blob, metadata, thumbnail, preview, mayHaveLocation } = prepared;
  if (preview) update(id, { preview });
  const waitForUser = (text: string, label: string): Promise<void> =>
    new Promise<void>((resume) => update(id, { problem: { text, label, resume } })).then(() => update(id, { problem: undefined, progress: 0 }));
  if (mayHaveLocation) await waitForUser('This file may contain its location, which cannot be removed.', 'Attach anyway');
  // A retry has the same ids, so it skips what has arrived.
  const [fileId, thumbnailId] = crypto.getRandomValues(new BigUint64Array(2));
  const transfer = async (): Promise<void> => {
    const signal = upload.abort?.signal;
    const onProgress = (done: number, total: number): void => update(id, { progress: done / total });
    const stored = await client.upload(conversation.group, conversation.channel, new File([blob], name, { type: blob.type }), {
      id: fileId,
      onProgress,
      signal,
    });
    const storedThumbnail = thumbnail && (await client.upload(conversation.group, conversation.channel, thumbnail, { id: thumbnailId, signal }));
    update(id, { stored: { ...stored, ...metadata, thumbnail: storedThumbnail?.id } });
  };
  for (;;) {
    try {
      await withTransferSlot(transfer);
      return sendReady(client);
    } catch (error) {
      if (upload.abort?.signal.aborted) return;
      // The user may have left the channel.
      if (uploads.get().some((other) => other.id === id && other.message)) showError(new AppError('A message is waiting, because an upload has failed.'));
      if ((error as ThrongError).code === 'message_too_large') return update(id, { problem: { text: describeUpload(error) } });
      await waitForUser(describeUpload(error), 'Retry');
    }
  }
}

/** Cancels a file. With a client, a message that waits for it is sent with its other files. Without any, its caption is a draft again. */
export function detach(client: Client | undefined, id: number): void {
  const { abort, message, conversation } = uploads.get().find((other) => other.id === id) ?? {};
  abort?.abort();
  uploads.set(uploads.get().filter((other) => other.id !== id));
  if (conversation && message && !uploads.get().some((other) => other.message === message)) restoreText(conversation, message.text, message.quote);
  if (client) sendReady(client);
}

export function sendWithFiles(client: Client, conversation: ConversationId, message: ComposedMessage): void {
  for (const { id } of uploads
    .get()
    .filter((upload) => isAttached(upload, conversation))
    .slice(0, ATTACHMENTS_MAX))
    update(id, { message });
  sendReady(client);
}

function sendReady(client: Client): void {
  for (const { conversation, message } of uploads.get()) {
    const files = uploads.get().flatMap((other) => (other.message === message ? [other.stored] : []));
    if (!message || files.length === 0 || !files.every((file) => file !== undefined)) continue;
    sendText(client, conversation, message, files);
    uploads.set(uploads.get().filter((other) => other.message !== message));
  }
}
