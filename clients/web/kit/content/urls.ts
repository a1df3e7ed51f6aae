// The URLs of attachments. They are short-lived, so they are read when a file is on screen, and again when one has expired.
import type { Position } from '@throng/client';
import { useClient, useConnectionState } from '@throng/client/react';
import { useEffect, useState } from 'react';
import { type Kit, useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { evictPictures, isFinal, loadPicture } from '../state/pictureCache.ts';
import { keyOf, perClient, storeName } from '../state/session.ts';

/** The rest of a URL's lifetime allows for latency, and for the store's clock. */
const TTL_FRACTION = 0.8;

/** A stored message, or with `isEvidence` the copy in its report. */
export type Source = ConversationId & { position: Position; isEvidence?: boolean };

/** A pending message has no source. */
export type FileDisplay = { source: Source | undefined; isVisible: boolean };

/** The files of a message share a request. */
const cache = perClient(() => new Map<string, { until: number; urls: Promise<Map<bigint, string>> }>());

async function urlOf(kit: Kit, { group, channel, position, isEvidence }: Source, id: bigint): Promise<{ url: string | undefined; until: number }> {
  const [key, now] = [`${keyOf({ group, channel, root: position })}\n${isEvidence}`, Date.now()];
  for (const [other, { until }] of cache(kit)) if (until <= now) cache(kit).delete(other);
  const read = async (): Promise<Map<bigint, string>> => {
    const result = await kit.client[isEvidence ? 'reportedFileUrls' : 'fileUrls'](group, channel, position).catch(() => undefined);
    entry.until = now + TTL_FRACTION * (result?.expiresInMs ?? 0);
    return result?.urls ?? new Map();
  };
  const entry = cache(kit).get(key) ?? { until: Number.POSITIVE_INFINITY, urls: read() };
  cache(kit).set(key, entry);
  return { url: (await entry.urls).get(id), until: entry.until };
}

/** Keeps a URL until its element calls `onError`. A broken file is tried again when it returns to the screen, and after a reconnect. */
export function useUrl({ source, isVisible }: FileDisplay, id: bigint | undefined): { url: string | undefined; isBroken: boolean; onError: () => void } {
  const kit = useKit();
  const isDue = useConnectionState().is === 'open' && isVisible;
  const [state, setState] = useState<{ url: string | undefined; until: number }>();
  const renew = (): void => void (source && id && urlOf(kit, source, id).then(setState));
  // biome-ignore lint/correctness/useExhaustiveDependencies: a component shows one file
  useEffect(() => void (isDue && !state?.url && renew()), [isDue]);
  const onError = (): void => (state?.url && Date.now() >= state.until ? renew() : setState({ url: undefined, until: 0 }));
  return { url: state?.url, isBroken: state !== undefined && !state.url, onError };
}

/** The same for a picture, which comes from the cache if possible. Its message's removal evicts it, and so does a loss of access. Evidence is not cached. */
export function usePictureUrl(display: FileDisplay, id: bigint | undefined): ReturnType<typeof useUrl> {
  const kit = useKit();
  const client = useClient();
  const { url, ...rest } = useUrl(display, id);
  const [loaded, setLoaded] = useState<string>();
  // biome-ignore lint/correctness/useExhaustiveDependencies: a component shows one file
  useEffect(() => {
    if (!url || !display.source || display.source.isEvidence) return;
    const { group, channel, position } = display.source;
    const message = { owner: storeName(kit), group, channel, epoch: `${position.epoch}`, seq: `${position.seq}` };
    const chat = client.channel(group, channel);
    const abort = new AbortController();
    let local = '';
    void loadPicture(kit, { ...message, id: `${id}` }, url, abort.signal)
      .catch(() => undefined)
      .then((blob) => {
        if (abort.signal.aborted) return;
        local = blob ? URL.createObjectURL(blob) : '';
        setLoaded(local || url);
      });
    return () => {
      abort.abort();
      URL.revokeObjectURL(local);
      setLoaded(undefined);
      if (chat.error && isFinal(chat.error)) void evictPictures(kit, { owner: message.owner, group, channel });
      else if (chat.timeline.get(position.seq)?.hole !== 'none') void evictPictures(kit, message);
    };
  }, [kit, url]);
  return { ...rest, url: display.source?.isEvidence ? url : url && loaded };
}
