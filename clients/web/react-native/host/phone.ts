// A simulated phone: the Hermes VM, driven through its prompt, and the services behind app/native.js.
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import WebSocket from 'ws';

const HERMES = 'node_modules/hermes-engine-cli/linux64-bin/hermes';

/** Sends the VM an event by name, or the response to a call by id. */
type Send = (target: string | number, ...args: unknown[]) => void;

/** Emits `error` for any console output of the app. */
export class Phone extends EventEmitter {
  isConnected = true;
  /** The sockets that the app has opened since its launch. */
  sockets: WebSocket[] = [];
  /** Loses all frames from the edge. */
  isDeaf = false;
  private readonly storage = new Map<string, string>();
  private vm!: ChildProcess;
  private send!: Send;

  /** Starts a new VM on the same storage. */
  async launch(script: string): Promise<void> {
    const vm = spawn(HERMES, ['-w', '-prompt=', '-prompt2=']);
    this.vm = vm;
    this.sockets = [];
    const send: Send = (...args) => void (vm.killed || vm.stdin.write(`receive(...${ascii(args)})\n`));
    const services = this.services(send);
    this.send = send;
    vm.stdin.on('error', () => {});
    createInterface(vm.stderr).on('line', (line) => this.emit('error', new Error(line)));
    createInterface(vm.stdout).on('line', async (line) => {
      if (vm.killed || line === '' || line === 'undefined') return;
      if (!line.startsWith('@')) return this.emit('error', new Error(line));
      const [id, name, args] = JSON.parse(line.slice(1)) as [number, string, never[]];
      send(id, await services[name]?.(...args));
    });
    vm.stdin.write(`try { (0, eval)(${ascii(script)}); receive(0); } catch (error) { print(JSON.stringify(error.stack)); }\n`);
    await once(this, 'result');
  }

  async kill(): Promise<void> {
    if (!this.vm.kill('SIGKILL')) return;
    for (const socket of this.sockets) socket.terminate();
    this.removeAllListeners('step');
    await once(this.vm, 'exit');
  }

  /** Runs a step of app/index.tsx. */
  async run<Result>(...step: unknown[]): Promise<Result> {
    this.emit('step', step);
    return (await once(this, 'result'))[0];
  }

  setAppState(state: 'active' | 'background'): void {
    this.send('appStateDidChange', { app_state: state });
  }

  setConnected(isConnected: boolean): void {
    this.isConnected = isConnected;
    this.send('netInfo.networkStatusDidChange', this.network);
  }

  /** With `isInternetReachable`, NetInfo sends no probe of its own. */
  private get network(): object {
    return { type: this.isConnected ? 'wifi' : 'none', isConnected: this.isConnected, isInternetReachable: this.isConnected };
  }

  private services(send: Send): Record<string, (...args: never[]) => unknown> {
    const { sockets, storage } = this;
    return {
      log: (text: string) => void this.emit('error', new Error(text)),
      timer: (ms: number) => new Promise((resolve) => setTimeout(resolve, ms).unref()),
      step: (result: unknown) => new Promise((resolve) => this.once('step', resolve).emit('result', result)),
      'NetInfo.getCurrentState': () => this.network,
      'Storage.getKeys': () => [...storage.keys()],
      'Storage.getValues': (_: string, keys: string[]) => keys.map((key) => ({ key, value: storage.get(key) })),
      'Storage.setValues': (_: string, entries: { key: string; value: string }[]) => entries.map(({ key, value }) => !storage.set(key, value)),
      'Storage.removeValues': (_: string, keys: string[]) => keys.map((key) => storage.delete(key)),
      'WebSocket.connect': (url: string, protocols: string[], _: object, id: number) => {
        // As `getDefaultOrigin` in WebSocketModule.kt.
        const socket = new WebSocket(url, protocols, { origin: new URL(url.replace(/^ws/, 'http')).origin });
        sockets[id] = socket;
        socket.on('open', () => send('websocketOpen', { id, protocol: socket.protocol }));
        socket.on('message', (data: Buffer) => this.isDeaf || send('websocketMessage', { id, type: 'binary', data: data.toString('base64') }));
        socket.on('error', ({ message }) => send('websocketFailed', { id, message }));
        socket.on('close', (code, reason) => send('websocketClosed', { id, code, reason: String(reason) }));
      },
      'WebSocket.sendBinary': (base64: string, id: number) => sockets[id]?.send(Buffer.from(base64, 'base64')),
      'WebSocket.close': (code: number, reason: string, id: number) => sockets[id]?.close(code, reason),
      // As NetworkingModule.kt, and BlobModule.kt for a local file.
      'Networking.sendRequest': async (method: string, url: string, id: number, headers: [string, string][], { uri }: { uri?: string }, type: string) => {
        assert.ok(!uri || new Headers(headers).has('content-type'), 'Android refuses a body without a content type');
        const response = type === 'blob' ? new Response(await read(url)) : await fetch(url, { method, headers, body: uri ? await read(uri) : null });
        const data = Buffer.from(await response.arrayBuffer());
        send('didReceiveNetworkResponse', [id, response.status, {}, url]);
        send('didReceiveNetworkData', [id, type === 'blob' ? { blobId: url, offset: 0, size: data.length } : data.toString('base64')]);
        send('didCompleteNetworkResponse', [id, null]);
      },
    };
  }
}

const read = async (uri: string): Promise<Uint8Array<ArrayBuffer>> => (uri.startsWith('data:') ? (await fetch(uri)).bytes() : readFileSync(new URL(uri)));

/** JSON that is also a one-line ASCII literal. */
const ascii = (value: unknown): string => JSON.stringify(value).replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
