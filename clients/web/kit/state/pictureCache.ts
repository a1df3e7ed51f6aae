// Pictures in Cache Storage, by user, message and file id. The browser's own cache misses after a reload, because each signed URL differs.
import { attachmentKind, type ThrongError } from '@throng/client';
import type { Kit } from '../kit.ts';
import { isOwnClient, isSigningOut, perClient } from './session.ts';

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

const queue = perClient(() => ({ tail: Promise.resolve<unknown>(undefined) }));

/** Runs operations in order, so that no write overtakes an eviction. The app also works if storage fails. */
function withCache<T>(kit: Kit, use: (cache: Cache) => Promise<T>): Promise<T | undefined> {
  const result = queue(kit)
    .tail.then(async () => use(await caches.open('throng pictures')))
    .catch(() => undefined);
  queue(kit).tail = result;
  return result;
}

/** Returns a picture from the cache, or else downloads and stores it. `url` proves that the user may still read it. */
export async function loadPicture(kit: Kit, key: PictureKey, url: string, signal: AbortSignal): Promise<Blob | undefined> {
  const cached = await withCache(kit, async (cache) => (await cache.match(pathOf(key)))?.blob());
  if (cached) return cached;
  // The browser's cache would keep a copy that nothing can evict.
  const response = await fetch(url, { signal, cache: 'no-store' });
  const mediaType = response.headers.get('content-type') ?? '';
  const bytes = Number(response.headers.get('content-length') ?? Number.NaN);
  // A blob URL has this page's origin, and SVG can hold scripts.
  if (!(response.ok && bytes <= PICTURE_BYTES_MAX && attachmentKind({ mediaType }) === 'photo')) return void response.body?.cancel();
  const blob = await response.blob();
  await withCache(kit, async (cache) => {
    if (signal.aborted || isSigningOut(kit).get()) return;
    for (const old of (await cache.keys()).slice(0, 1 - PICTURES_MAX)) await cache.delete(old);
    await cache.put(pathOf(key), new Response(blob));
  });
  return blob;
}

/** Evicts the pictures whose keys have these fields. */
export const evictPictures = (kit: Kit, fields: Partial<PictureKey>): Promise<void> =>
  withCache(kit, async (cache) => {
    const matches = (key: PictureKey): boolean => Object.entries(fields).every(([name, value]) => key[name as keyof PictureKey] === value);
    for (const request of await cache.keys()) if (matches(keyOf(request))) await cache.delete(request);
  });

/** Whether a failed read shows that the user may no longer read the channel. */
export const isFinal = ({ code, isTemporary }: ThrongError): boolean => !isTemporary && code !== 'closed';

/** Evicts the pictures of messages that are gone, or that the user may no longer read. */
async function revalidate(kit: Kit, owner: string): Promise<void> {
  const own = ((await withCache(kit, (cache) => cache.keys())) ?? []).map(keyOf).filter((key) => key.owner === owner);
  const logOf = ({ group, channel, epoch }: PictureKey): string => `${group}\n${channel}\n${epoch}`;
  for (const [log, { group, channel, epoch }] of new Map(own.map((key) => [logOf(key), key]))) {
    const keys = own.filter((key) => logOf(key) === log);
    const seqs = keys.map(({ seq }) => Number(seq));
    const entries = await kit.client.messages(group, channel, Number(epoch), seqs).catch((error: ThrongError) => (isFinal(error) ? [] : undefined));
    if (!entries) continue;
    for (const key of keys) {
      const files = entries.find(({ seq }) => `${seq}` === key.seq)?.annotations?.attachments;
      if (!files?.some(({ id, thumbnail }) => [`${id}`, `${thumbnail}`].includes(key.id))) await withCache(kit, (cache) => cache.delete(pathOf(key)));
    }
  }
}

/** Revalidates now and periodically, until the returned function is called. */
export function startPictureRevalidation(kit: Kit, owner: string): () => void {
  let isRunning = false;
  const run = async (): Promise<void> => {
    if (isRunning) return;
    isRunning = true;
    if (await isOwnClient(kit)) await revalidate(kit, owner);
    isRunning = false;
  };
  const timer = setInterval(run, REVALIDATE_MS);
  void run();
  return () => clearInterval(timer);
}
