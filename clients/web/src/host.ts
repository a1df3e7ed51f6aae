// Runs connections and timers in a Web Worker or in the page. Browsers throttle a hidden page's timers to once a minute, which is also the edge's
// idle timeout; a worker is not throttled.
import { type Addresses, type Carrier, connect, type Heard } from './carriers.ts';

/** A worker that has not answered by then is taken for missing: its `error` event may have fired before the client was made. */
const WORKER_STARTS_WITHIN_MS = 5_000;

/** The DOM's `Worker`, named so that the types also compile in a project without the DOM library. */
export type WebWorker = typeof globalThis extends { Worker: { prototype: infer Instance } } ? Instance : never;

/** What a client runs on. */
export interface Host {
  /** Calls something after a time; returns how to give it up. */
  after(ms: number, call: () => void): () => void;
  connect(addresses: Addresses, first: Uint8Array[], heard: Heard): Promise<Carrier>;
  end(): void;
}

/** In the thread that the client runs in. After `end`, no timer or socket keeps a Node process alive. */
export function here(ca?: string): Host {
  const ended = new AbortController();
  const timers = new Set<ReturnType<typeof setTimeout>>();
  return {
    after(ms, call) {
      if (ended.signal.aborted) return () => {};
      const timer = setTimeout(() => {
        timers.delete(timer);
        call();
      }, ms);
      timers.add(timer);
      return () => {
        timers.delete(timer);
        clearTimeout(timer);
      };
    },
    connect: (addresses, first, heard) => connect(addresses, first, heard, { ca, signal: ended.signal }),
    end() {
      ended.abort();
      for (const timer of timers) clearTimeout(timer);
    },
  };
}

/** What the client asks of the worker. */
export type Asked =
  | { do: 'timer'; id: number; ms: number }
  | { do: 'connect'; id: number; addresses: Addresses; first: Uint8Array[] }
  | { do: 'send'; id: number; frame: Uint8Array }
  | { do: 'close'; id: number; code: number; reason: string };

/** What the worker tells. */
export type Answered =
  | { is: 'timer'; id: number }
  | { is: 'open'; id: number; kind: Carrier['kind'] }
  | { is: 'failed'; id: number; reason: string }
  | { is: 'frame'; id: number; frame: Uint8Array }
  | { is: 'progress'; id: number }
  | { is: 'closed'; id: number; code: number; reason: string };

/** In a worker, whose script is `worker.js` of this package. If that does not start, `failed` is called and the page takes over. */
export function inWorker(worker: WebWorker, failed: (why: string) => void): Host {
  const timers = new Map<number, () => void>();
  const links = new Map<number, { heard: Heard; resolve(carrier: Carrier): void; reject(error: Error): void }>();
  let last = 0;
  const page = here();
  /** The requests made before the worker's first answer. */
  let early: Asked[] | undefined = [];
  let ask = (asked: Asked): void => {
    early?.push(asked);
    worker.postMessage(asked);
  };
  const takeOver = (): void => {
    if (!early) return;
    const requests = early;
    early = undefined;
    worker.onmessage = null;
    worker.terminate();
    // A carrier of the page needs no further requests.
    ask = (asked) => {
      const { id } = asked;
      const link = links.get(id);
      if (asked.do === 'timer') page.after(asked.ms, () => take({ is: 'timer', id }));
      else if (asked.do === 'connect' && link) page.connect(asked.addresses, asked.first, link.heard).then(link.resolve, link.reject);
      links.delete(id);
    };
    for (const asked of requests) ask(asked);
    failed('the worker failed to start: the URL given to `new Worker` must serve @throng/client/worker.js. Until then a hidden page may lose its connection');
  };
  page.after(WORKER_STARTS_WITHIN_MS, takeOver);
  worker.onerror = takeOver;
  worker.onmessage = ({ data }: MessageEvent<Answered>) => {
    early = undefined;
    take(data);
  };
  // Provokes the first answer.
  ask({ do: 'timer', id: 0, ms: 0 });
  const take = (data: Answered): void => {
    if (data.is === 'timer') {
      const call = timers.get(data.id);
      timers.delete(data.id);
      return call?.();
    }
    const { id } = data;
    const link = links.get(id);
    if (data.is === 'frame') return link?.heard.frame(data.frame);
    if (data.is === 'progress') return link?.heard.progress?.();
    if (data.is === 'open') {
      return link?.resolve({
        kind: data.kind,
        send: (frame) => ask({ do: 'send', id, frame }),
        close: (code, reason) => ask({ do: 'close', id, code, reason }),
      });
    }
    links.delete(id);
    if (data.is === 'failed') link?.reject(new Error(data.reason));
    else link?.heard.closed(data.code, data.reason);
  };
  return {
    after(ms, call) {
      const id = ++last;
      timers.set(id, call);
      ask({ do: 'timer', id, ms });
      // The worker's timer still fires, and `take` ignores it.
      return () => timers.delete(id);
    },
    connect(addresses, first, heard) {
      const id = ++last;
      return new Promise((resolve, reject) => {
        links.set(id, { heard, resolve, reject });
        ask({ do: 'connect', id, addresses, first });
      });
    },
    end() {
      early = undefined;
      worker.terminate();
      page.end();
    },
  };
}
