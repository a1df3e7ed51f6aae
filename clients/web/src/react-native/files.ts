// Attachments without `Blob` contents and streams.
import { ensure, isText } from '../arguments.ts';
import type { Client } from '../client.ts';
import { type LocalFile, type TransferOptions, transfer } from '../files.ts';
import { isBytes } from '../wire/encoding.ts';
import { toBase64, UriFile } from './codec.ts';
import { get, measure } from './requests.ts';

/** A picker's result, or bytes. An exact `size` saves reading the file once to measure it. */
export type FileSource = ({ uri: string; size?: number | null | undefined } | { bytes: Uint8Array }) & {
  name?: string | null | undefined;
  /** The media type, such as `image/jpeg`. */
  type?: string | null | undefined;
};

/** Queued bytes are part of their message's record, and Android's SQLite cannot read a row above 2 MB. */
const QUEUED_BYTES_MAX = 1_048_576;

/** Makes a file for `upload`, or for the `files` of `enqueue`. It is a `Blob` only to those methods. */
export async function nativeFile(source: FileSource): Promise<Blob> {
  const { uri, bytes, size, name, type } = { ...source } as FileSource & { uri?: string; bytes?: Uint8Array; size?: number | null };
  ensure(isBytes(bytes) || isText(uri), 'source', 'an object with a uri or with bytes');
  const location = bytes ? `data:application/octet-stream;base64,${toBase64(bytes)}` : (uri as string);
  // Some pickers report only a kind, such as `image`.
  const mediaType = type?.includes('/') ? type : '';
  return new UriFile(location, name || 'file', mediaType, bytes?.length ?? size ?? (await measure(location))) as unknown as Blob;
}

/** Throws unless the store can keep these files. */
export function ensureStorable(files: readonly LocalFile[]): void {
  const all: unknown[] = files.flatMap((local) => [local?.file, local?.thumbnail ?? []].flat());
  const storable = all.filter((file) => file instanceof UriFile);
  ensure(storable.length === all.length, 'files', 'results of nativeFile');
  const queuedBytes = storable.reduce((sum, { uri, size }) => sum + (uri.startsWith('data:') ? size : 0), 0);
  ensure(queuedBytes <= QUEUED_BYTES_MAX, 'files', `given by uri if they have more than ${QUEUED_BYTES_MAX} bytes`);
}

export async function downloadBytes(client: Client, url: string, { onProgress, signal: outer }: TransferOptions): Promise<Uint8Array> {
  const { step, signal } = transfer(client, outer);
  const buffer = await step((progressed) =>
    get<ArrayBuffer>(url, 'arraybuffer', (request) => {
      signal.throwIfAborted();
      signal.onabort = () => request.abort();
      request.onprogress = ({ loaded, total }) => {
        progressed();
        onProgress?.(loaded, total);
      };
    }),
  );
  return new Uint8Array(buffer);
}
