// The app that runs in Hermes. It performs the steps that the host names, and returns their results.
import { createAsyncStorage } from '@react-native-async-storage/async-storage';
import NetInfo from '@react-native-community/netinfo';
import { Client, type Entry } from '@throng/client';
import { ThrongProvider, useChat } from '@throng/client/react';
import { type NativeClient, nativeFile, openClient } from '@throng/client/react-native';
import { useEffect } from 'react';
import { AppState } from 'react-native';
import { create } from 'react-test-renderer';

declare function host<Result>(name: string, ...args: unknown[]): Promise<Result>;

const CHANNEL = ['town', 'square'] as const;
let client: NativeClient;

function Chat({ count, onRendered }: { count: number; onRendered: (texts: string[]) => void }): null {
  const { messages } = useChat(...CHANNEL);
  useEffect(() => {
    if (messages.length >= count) onRendered(messages.map(({ sender, text }) => `${sender}: ${text}`));
  }, [messages, count, onRendered]);
  return null;
}

const steps = {
  async open(url: string, token: string) {
    const storage = createAsyncStorage('chat');
    client = await openClient({ user: 'ann', addresses: { webSockets: [url] }, token: () => token, storage, appState: AppState, netInfo: NetInfo });
    const browserGlobals = ['document', 'crypto', 'TextDecoder', 'ReadableStream', 'BroadcastChannel'].filter((name) => name in globalThis);
    return { device: client.device, isOneClass: client instanceof Client, browserGlobals };
  },
  /** Resolves when the hook has rendered so many messages. */
  render: (count: number) =>
    new Promise((resolve) =>
      create(
        <ThrongProvider client={client}>
          <Chat count={count} onRendered={resolve} />
        </ThrongProvider>,
      ),
    ),
  /** Sends a message, and returns its delivery. */
  async echo(text: string) {
    const events = await client.subscribe(...CHANNEL, { signal: new AbortController().signal });
    const attachment = await client.upload(...CHANNEL, await nativeFile({ bytes: Uint8Array.of(0, 255, 7), name: 'three.bin' }));
    await client.send(...CHANNEL, text, { attachments: [attachment] });
    for await (const event of events) if (event.type === 'entry') return [event.entry.text, ...(await filesOf(event.entry))];
  },
  /** The calls that use other built-ins. */
  async others() {
    await client.keepDraft(...CHANNEL, '€'.repeat(2_000));
    await client.registerDevice();
    return [(await client.draft(...CHANNEL)).length, (await client.devices())[0]?.name, (await client.reviewNotifications([])).obsolete];
  },
  async enqueue(text: string, uri?: string) {
    await client.enqueue(...CHANNEL, text, { files: uri ? [{ file: await nativeFile({ uri, name: 'photo.png', type: 'image/png' }) }] : [] });
  },
  flush: () => client.flush(30_000),
  /** Resolves when the client's state has this code. */
  suspended: (code: string) =>
    new Promise<void>((resolve) => {
      const check = (): unknown => 'code' in client.state && client.state.code === code && resolve();
      client.on('state', check);
      check();
    }),
  lastFiles: async () => filesOf((await client.history(...CHANNEL)).entries.at(-1) as Entry),
};

async function filesOf({ position, annotations }: Entry): Promise<unknown[]> {
  const attachments = annotations?.attachments ?? [];
  return Promise.all(attachments.map(async ({ id, name, mediaType }) => [name, mediaType, ...(await client.downloadBytes(...CHANNEL, position, id))]));
}

async function serve(): Promise<void> {
  for (let result: unknown; ;) {
    const [name, ...args] = await host<[keyof typeof steps, ...unknown[]]>('step', result);
    result = await (steps[name] as (...args: unknown[]) => Promise<unknown>)(...args);
  }
}

serve().catch((error: Error) => host('log', `${error}\n${error.stack}`));
