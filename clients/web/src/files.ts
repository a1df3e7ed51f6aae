// Attachments: the requests for presigned URLs, and the HTTP transfers to and from the object store.
import { abortable, type CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { ThrongError } from './errors.ts';
import type { Attachment, ChannelId, Position } from './model.ts';
import { FILE_NAME_BYTES_MAX } from './wire/checks.ts';
import { bytes } from './wire/encoding.ts';
import { randomId } from './writes.ts';

/** A transfer that makes no progress for this long fails. */
const STALL_TIMEOUT_MS = 60_000;
const PUTS_MAX = 3;
const PUT_BACKOFF_MS = 500;
const CHUNK_BYTES = 65_536;
/** The store's response to a PUT whose earlier attempt has arrived. */
const ALREADY_STORED = 412;
/** Client errors that a later request may not get: a timeout, a concurrent write and a rate limit. */
const TEMPORARY_STATUSES = [408, 409, 429];
/** The types that a store serves as such, because a browser runs no script in them. */
const INLINE = /^\s*(audio\/(aac|flac|mp4|mpeg|ogg|wav|webm|x-m4a|x-wav)|image\/(avif|gif|heic|jpeg|png|webp)|video\/(mp4|ogg|quicktime|webm))\s*(;|$)/i;

/** How an attachment is presented. A `file`, which includes SVG, is only downloaded. */
export type AttachmentKind = 'photo' | 'video' | 'audio' | 'file';

/** Where to PUT a file, with these headers and its size as `Content-Length`. The request must start within `expiresInMs`. */
export interface UploadUrl {
  url: string;
  headers: Record<string, string>;
  expiresInMs: number;
}

/** Where to GET the attachments of a message and their thumbnails, by id. A request must start within `expiresInMs`. */
export interface FileUrls {
  urls: Map<bigint, string>;
  expiresInMs: number;
}

/** The options of {@link Client.download}. The signal also ends the transfer. */
export interface TransferOptions extends CallOptions {
  /** Receives the bytes transferred so far, and the file's size. A retry starts at 0 again. */
  onProgress?: ((done: number, total: number) => void) | undefined;
}

/** The options of {@link Client.upload}. */
export interface UploadOptions extends TransferOptions {
  /** At most 255 bytes. By default the name of a `File`, shortened to fit. */
  name?: string | undefined;
  /** By default the blob's type, or `application/octet-stream`. */
  mediaType?: string | undefined;
  /** Random by default. With the id of an earlier attempt, a file that has arrived is not sent again. */
  id?: bigint | undefined;
}

/** A file for {@link Client.enqueue}. `name` and `mediaType` have the defaults of {@link UploadOptions}. */
export interface LocalFile extends Pick<UploadOptions, 'name' | 'mediaType'>, Pick<Attachment, 'width' | 'height' | 'durationMs'> {
  file: Blob;
  /** A small picture of the file. */
  thumbnail?: Blob | undefined;
}

/** How an attachment is presented. */
export function attachmentKind({ mediaType }: Pick<Attachment, 'mediaType'>): AttachmentKind {
  return INLINE.test(mediaType) ? (mediaType.trim().slice(0, 5).toLowerCase().replace('image', 'photo') as AttachmentKind) : 'file';
}

/** Its text never has the URL, which is a credential. */
export const failure = (reason: string, isTemporary = true): ThrongError => new ThrongError('transfer_failed', `the transfer failed: ${reason}`, isTemporary);

function httpOnly(url: string): string {
  if (!/^https?:\/\//i.test(url)) throw failure('the URL is not HTTP');
  return url;
}

export async function prepareUpload(client: Client, channelId: ChannelId, id: bigint, size: number, mediaType: string, options?: CallOptions) {
  const { stored, url, headers, expires_in_ms } = await client.request('PrepareUpload', { ...channelId, id, size, media_type: mediaType }, options);
  return stored ? undefined : { url: httpOnly(url), headers: Object.fromEntries(headers.map(({ name, value }) => [name, value])), expiresInMs: expires_in_ms };
}

export async function fileUrls(client: Client, channelId: ChannelId, position: Position, options?: CallOptions, reported?: boolean): Promise<FileUrls> {
  const { files, expires_in_ms } = await client.request('ReadFiles', { ...channelId, ...position, reported }, options);
  return { urls: new Map(files.map(({ id, url }) => [id, httpOnly(url)])), expiresInMs: expires_in_ms };
}

/** One HTTP request. `step` runs a part of it, and ends the request if that stalls or fails, or if the client closes. */
export function transfer(client: Client, outer: AbortSignal | undefined) {
  const abort = new AbortController();
  const step = async <T>(start: (progressed: () => void) => Promise<T>): Promise<T> => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const progressed = (): void => {
      clearTimeout(timer);
      if (!abort.signal.aborted) timer = setTimeout(() => abort.abort(), STALL_TIMEOUT_MS);
    };
    try {
      progressed();
      return await client.connection.whileOpen(() => start(progressed));
    } catch (error) {
      const cause = abort.signal.aborted ? 'it stalled' : 'the store is unreachable or refuses this origin, or the file is unreadable';
      abort.abort();
      outer?.throwIfAborted();
      throw error instanceof ThrongError ? error : failure(cause);
    } finally {
      clearTimeout(timer);
    }
  };
  return { step, signal: outer ? AbortSignal.any([outer, abort.signal]) : abort.signal };
}

/** Returns the HTTP status. In a browser, only XMLHttpRequest reports the progress of an upload over HTTP/1.1. */
async function put({ url, headers }: UploadUrl, file: Blob, signal: AbortSignal, report: (done: number) => void): Promise<number> {
  signal.throwIfAborted();
  if (typeof XMLHttpRequest !== 'undefined') {
    const request = new XMLHttpRequest();
    request.open('PUT', url);
    for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
    request.upload.onprogress = ({ loaded }) => report(loaded);
    signal.onabort = () => request.abort();
    return new Promise((resolve, reject) => {
      request.onloadend = () => (request.status ? resolve(request.status) : reject());
      request.send(file);
    });
  }
  let done = 0;
  const pull = async (body: ReadableStreamDefaultController): Promise<void> => {
    report(done);
    if (done === file.size) return body.close();
    const end = Math.min(file.size, done + CHUNK_BYTES);
    body.enqueue(new Uint8Array(await file.slice(done, end).arrayBuffer()));
    done = end;
  };
  // Without `redirect` and `window`, fetch would keep a copy of the body for a second request.
  const streamed = { body: new ReadableStream({ pull }), duplex: 'half', redirect: 'error', window: null } as const;
  const response = await fetch(url, { method: 'PUT', headers: { ...headers, 'content-length': `${file.size}` }, signal, ...streamed });
  await response.body?.cancel();
  return response.status;
}

/** The attachment that a file becomes. */
export function describe(file: Blob, { id = randomId(), mediaType = file.type || 'application/octet-stream', name: fileName }: UploadOptions): Attachment {
  let name = fileName ?? (file as File).name ?? 'file';
  // Removes the last character before the extension.
  while (bytes(name).length > FILE_NAME_BYTES_MAX) name = name.replace(/.(?=(\.\w{1,16})?$)/su, '');
  return { id, name, mediaType, size: file.size };
}

export async function upload(client: Client, channelId: ChannelId, file: Blob, options: UploadOptions): Promise<Attachment> {
  const { onProgress, signal } = options;
  const attachment = describe(file, options);
  const { id, mediaType, size } = attachment;
  let failed = failure('the store has not kept the file');
  for (let puts = 1; ; puts += 1) {
    const target = await prepareUpload(client, channelId, id, size, mediaType, { signal });
    if (!target) break;
    if (puts > PUTS_MAX) {
      // A request fails alike for an unreadable file and for an outage, so only reading the file tells them apart.
      const lastByte = file.slice(-1);
      throw await lastByte.arrayBuffer().then(
        () => failed,
        () => failure('the file is unreadable or has changed', false),
      );
    }
    const request = transfer(client, signal);
    try {
      const status = await request.step((progressed) =>
        put(target, file, request.signal, (done) => {
          progressed();
          onProgress?.(done, size);
        }),
      );
      const isRefused = status >= 400 && status < 500 && !TEMPORARY_STATUSES.includes(status);
      if (status >= 300 && status !== ALREADY_STORED) throw failure(`the store answered HTTP ${status}`, !isRefused);
    } catch (error) {
      failed = error as ThrongError;
      // It rejects at once if the call is aborted or the client closed.
      await abortable(signal, () => client.connection.whileOpen(() => new Promise<void>((resolve) => client.host.after(PUT_BACKOFF_MS * puts, resolve))));
    }
  }
  onProgress?.(size, size);
  return attachment;
}

export async function download(client: Client, channelId: ChannelId, position: Position, id: bigint, { onProgress, signal }: TransferOptions) {
  const url = (await fileUrls(client, channelId, position, { signal })).urls.get(id);
  if (!url) throw new ThrongError('target_unknown', 'the message has no such file');
  const request = transfer(client, signal);
  const response = await request.step(async () => {
    // A response that an `img` has put into the cache lacks the CORS headers.
    const result = await fetch(url, { signal: request.signal, redirect: 'error', cache: 'no-store' });
    if (result.status !== 200) throw failure(`the store answered HTTP ${result.status}`);
    return result;
  });
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  let done = 0;
  return new ReadableStream<Uint8Array>({
    async pull(stream) {
      const { value } = await request.step(() => reader.read());
      if (!value) return stream.close();
      done += value.length;
      stream.enqueue(value);
      onProgress?.(done, Number(response.headers.get('content-length')));
    },
    cancel: () => reader.cancel(),
  });
}
