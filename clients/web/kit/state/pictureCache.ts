// Pictures in Cache Storage, by user, message and file id. The browser's own cache misses after a reload, because each signed URL differs.
import { attachmentKind, type Client, type ThrongError } from '@throng/client';

/** For all users of this browser together; the oldest entry is evicted. One request revalidates this many messages. */
const PICTURES_MAX = 200;
/** Enough for any thumbnail that this app makes. A larger picture loads from its URL. */
const PICTURE_BYTES_MAX = 2 ** 21;
/** How long an open app keeps a picture that was deleted off screen. */
const REVALIDATE_MS = 60_000;

/** `owner` is the name of the user's storage. */
type PictureKey = Record<'owner' | 'group' | 'channel' | 'epoch' | 'seq' | 'id', string>;

const pathOf = (key: PictureKey): string => `/pictures?${new URLSearchParams(key)}`;
const keyOf = ({ url }: Request): PictureKey => Object.fromEntries(new URL(url).searchParams) as PictureKey;

let last: Promise<unknown> = Promise.resolve();
let isSignedOut = false;

/** Runs operations in order, so that no write overtakes an eviction. The app also works if storage fails. */
function withCache<T>(use: (cache: Cache) => Promise<T>): Promise<T | undefined> {
  const result = last.then(async () => use(await caches.open('throng pictures'))).catch(() => undefined);
  last = result;
  return result;
}

/** Returns a picture from the cache, or else downloads and stores it. `url` proves that the user may still read it. */
export async function loadPicture(key: PictureKey, url: string, signal: AbortSignal): Promise<Blob | undefined> {
  const cached = await withCache(async (cache) => (await cache.match(pathOf(key)))?.blob());
  if (cached) return cached;
  // The browser's cache would keep a copy that nothing can evict.
  const response = await fetch(url, { signal, cache: 'no-store' });
  const mediaType = response.headers.get('content-type') ?? '';
  const bytes = Number(response.headers.get('content-length') ?? Number.NaN);
  // A blob URL has this page's origin, and SVG can hold scripts.
  if (!(response.ok && bytes <= PICTURE_BYTES_MAX && attachmentKind({ mediaType }) === 'photo')) return void response.body?.cancel();
  const blob = await response.blob();
  await withCache(async (cache) => {
    if (signal.aborted || isSignedOut) return;
    for (const old of (await cache.keys()).slice(0, 1 - PICTURES_MAX)) await cache.delete(old);
    await cache.put(pathOf(key), new Response(blob));
  });
  return blob;
}

/** Evicts the pictures whose keys have these fields. */
export const evictPictures = (fields: Partial<PictureKey>): Promise<void> =>
  withCache(async (cache) => {
    const matches = (key: PictureKey): boolean => Object.entries(fields).every(([name, value]) => key[name as keyof PictureKey] === value);
    for (const request of await cache.keys()) if (matches(keyOf(request))) await cache.delete(request);
  });

/** At sign-out. This page stores nothing afterwards. */
export function erasePictures(owner: string): Promise<void> {
  isSignedOut = true;
  return evictPictures({ owner });
}

/** Whether a failed read shows that the user may no longer read the channel. */
export const isFinal = ({ code, isTemporary }: ThrongError): boolean => !isTemporary && code !== 'closed';

/** Evicts the pictures of messages that are gone, or that the user may no longer read. */
async function revalidate(client: Client, owner: string): Promise<void> {
  const own = ((await withCache((cache) => cache.keys())) ?? []).map(keyOf).filter((key) => key.owner === owner);
  const logOf = ({ group, channel, epoch }: PictureKey): string => `${group}\n${channel}\n${epoch}`;
  for (const [log, { group, channel, epoch }] of new Map(own.map((key) => [logOf(key), key]))) {
    const keys = own.filter((key) => logOf(key) === log);
    const seqs = keys.map(({ seq }) => Number(seq));
    const entries = await client.messages(group, channel, Number(epoch), seqs).catch((error: ThrongError) => (isFinal(error) ? [] : undefined));
    if (!entries) continue;
    for (const key of keys) {
      const files = entries.find(({ seq }) => `${seq}` === key.seq)?.annotations?.attachments;
      if (!files?.some(({ id, thumbnail }) => [`${id}`, `${thumbnail}`].includes(key.id))) await withCache((cache) => cache.delete(pathOf(key)));
    }
  }
}

/** Revalidates now and periodically, until the returned function is called. */
export function startPictureRevalidation(client: Client, owner: string): () => void {
  let isRunning = false;
  const run = async (): Promise<void> => {
    if (isRunning) return;
    isRunning = true;
    await revalidate(client, owner);
    isRunning = false;
  };
  const timer = setInterval(run, REVALIDATE_MS);
  void run();
  return () => clearInterval(timer);
}
