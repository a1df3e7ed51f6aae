// Edges that say what a test wants: WebSockets in memory.
import { afterEach } from 'node:test';
import { Client, memoryStore, type Options, type Store } from '../src/index.ts';
import { encodeFrame, type Message } from '../src/wire/frames.ts';
import type { Entry, Fields, Messages } from '../src/wire/schema.ts';
import { decodeAny } from './requests.ts';

export type Say = <Name extends keyof Messages>(name: Name, fields: Fields<Messages[Name]>) => void;

/** Whoever is `ann` has this number. */
export const ANN = 7n;

const real = globalThis.WebSocket;
afterEach(() => {
  globalThis.WebSocket = real;
});

/** Has clients connect to edges that answer by a function. It also hears `Authenticate`, and may return `true` to open no session. */
export function edge(answer: (asked: Message, say: Say, url: string) => unknown, capabilities?: number[]): void {
  class Socket {
    binaryType = '';
    onopen = (): void => {};
    onmessage = (_: { data: ArrayBuffer }): void => {};
    onclose = (_: { code: number; reason: string }): void => {};

    constructor(private readonly url: string) {
      setImmediate(() => this.onopen());
    }

    send(frame: Uint8Array): void {
      const say: Say = (name, fields) => {
        const data = encodeFrame(name, fields).slice().buffer;
        setImmediate(() => this.onmessage({ data }));
      };
      const asked = decodeAny(frame);
      if (!asked || asked.name === 'Hello') return;
      if (capabilities && asked.name === 'Authenticate') say('Capabilities', { requests: capabilities });
      const isRefused = answer(asked, say, this.url) === true;
      if (isRefused) setImmediate(() => this.onclose({ code: 1_000, reason: '' }));
      else if (asked.name === 'Authenticate')
        say('Welcome', { session: 1n, user: 'ann', user_number: ANN, ping_interval_ms: 60_000, server_time_ms: BigInt(Date.now()) });
    }

    close(): void {
      setImmediate(() => this.onclose({ code: 1_000, reason: '' }));
    }
  }
  globalThis.WebSocket = Socket as unknown as typeof WebSocket;
}

export const connect = (more: Partial<Options> = {}): Client =>
  new Client({ addresses: { edges: [], webSockets: ['ws://edge/'] }, token: () => 'token', ...more });

/** Waits until something is so that is told by listeners. */
export function until(on: (listener: () => void) => () => void, is: () => unknown): Promise<void> {
  return new Promise((resolve) => {
    const look = (): void => {
      if (!is()) return;
      end();
      resolve();
    };
    const end = on(look);
    setImmediate(look);
  });
}

/** A store that can be waited for. */
export function watched(): { store: Store; when(name: string, is: (value: unknown) => boolean): Promise<void> } {
  const store = memoryStore();
  const waiters: ((name: string, value: unknown) => void)[] = [];
  const set = async (name: string, value: unknown): Promise<void> => {
    await store.set(name, value);
    for (const tell of waiters) tell(name, value);
  };
  const when = (wanted: string, is: (value: unknown) => boolean): Promise<void> =>
    new Promise((resolve) => waiters.push((name, value) => name === wanted && is(value) && resolve()));
  return { store: { ...store, set }, when };
}

/** A message as it comes from an edge. */
export function message(seq: number, text: string, more: Partial<Entry> = {}): Entry {
  const said = { seq: BigInt(seq), ts: BigInt(seq) << 16n, kind: 1, sender: 'bob', sender_number: 8n, client_message_id: BigInt(seq) };
  return { ...said, body: new TextEncoder().encode(text), ...more } as Entry;
}
