// A network between the page and an edge: with latency, with limited bandwidth, or dropping everything.
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket as Stream } from 'node:net';
import type { Addresses } from '../src/index.ts';
import type { Told } from './browser.ts';

/** How a network treats packets. Bandwidths are kbit/s; `up` is towards the edge. */
export interface Conditions {
  delayMs?: number;
  swallows?: boolean;
  up?: number;
  down?: number;
  /** The size of TCP segments. */
  segmentBytes?: number;
}

/** The IP and UDP headers, or about those of TCP. */
const HEADER_BYTES = 40;
const SEGMENT_BYTES = 1_400;
/** A bottleneck drops datagrams that would queue for longer. */
const QUEUE_MS = 2_000;

/** One direction of a network: a FIFO queue that drains at a fixed rate. */
class Bottleneck {
  private freeAt = 0;
  private last: Promise<void> = Promise.resolve();

  constructor(
    private readonly delayMs: number,
    private readonly kbits = Number.POSITIVE_INFINITY,
  ) {}

  get isFull(): boolean {
    return this.freeAt - performance.now() > QUEUE_MS;
  }

  pass(bytes: number, deliver: () => void): void {
    this.freeAt = Math.max(this.freeAt, performance.now()) + ((bytes + HEADER_BYTES) * 8) / this.kbits;
    const due = new Promise((resolve) => setTimeout(resolve, this.freeAt + this.delayMs - performance.now()));
    // Timers of different lengths may fire out of order.
    this.last = Promise.all([this.last, due]).then(deliver);
  }
}

export interface TcpNetwork {
  port: number;
  /** The bytes that the edge has sent. */
  received(): number;
  close(): void;
}

/** Forwards TCP connections to a port of this machine. */
export async function tcpNetwork(edge: number, { delayMs = 0, up, down, segmentBytes = SEGMENT_BYTES }: Conditions): Promise<TcpNetwork> {
  const [upwards, downwards] = [new Bottleneck(delayMs, up), new Bottleneck(delayMs, down)];
  const streams: Stream[] = [];
  let bytes = 0;
  const forward = (from: Stream, to: Stream, through: Bottleneck): void => {
    streams.push(from.setNoDelay());
    from.on('data', (data: Buffer) => {
      for (let at = 0; at < data.length; at += segmentBytes) {
        const segment = data.subarray(at, at + segmentBytes);
        through.pass(segment.length, () => to.writable && to.write(segment));
      }
    });
    from.on('error', () => {});
    from.on('close', () => through.pass(0, () => to.end()));
  };
  const server = createServer((front) => {
    const back = connect(edge, '127.0.0.1');
    back.on('data', (data) => {
      bytes += data.length;
    });
    forward(front, back, upwards);
    forward(back, front, downwards);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const close = (): void => {
    server.close();
    for (const stream of streams) stream.destroy();
  };
  return { port: (server.address() as AddressInfo).port, received: () => bytes, close };
}

/** Hands datagrams on to a port of this machine. */
export class Network {
  private readonly senders = new Map<number, Socket>();

  private constructor(
    private readonly front: Socket,
    private readonly edge: number,
    private readonly up: Bottleneck,
    private readonly down: Bottleneck,
    private readonly swallows: boolean,
  ) {}

  static async to(edge: number, { delayMs = 0, swallows = false, up, down }: Conditions): Promise<Network> {
    const front = createSocket('udp4');
    front.bind(0, '127.0.0.1');
    await once(front, 'listening');
    const network = new Network(front, edge, new Bottleneck(delayMs, up), new Bottleneck(delayMs, down), swallows);
    front.on('message', (data, from) => network.take(data, from.port));
    return network;
  }

  get port(): number {
    return this.front.address().port;
  }

  close(): void {
    for (const socket of [this.front, ...this.senders.values()]) socket.close();
    this.senders.clear();
  }

  private take(data: Buffer, from: number): void {
    if (this.swallows) return;
    let sender = this.senders.get(from);
    if (!sender) {
      sender = createSocket('udp4');
      this.senders.set(from, sender);
      sender.on('message', (answer) => this.later(this.down, answer, () => this.front.send(answer, from, '127.0.0.1')));
    }
    const { edge } = this;
    this.later(this.up, data, () => sender.send(data, edge, '127.0.0.1'));
  }

  private later(through: Bottleneck, data: Buffer, send: () => void): void {
    if (through.isFull) return;
    through.pass(data.length, () => {
      // What is still on its way at the end is lost.
      if (this.senders.size > 0) send();
    });
  }
}

/** Tells the page that its edge is at the front of a network. */
export function elsewhere(network: Network, hasSockets: boolean): Told {
  return {
    '/connect': async (truth) => {
      const said = (await truth.json()) as { edges: string[]; webSockets: string[] };
      return JSON.stringify({ ...said, edges: [`127.0.0.1:${network.port}`], webSockets: hasSockets ? said.webSockets : [] });
    },
  };
}

/** Where the edges are, as the page with this link is told. */
export async function addressesOf(link: string): Promise<Addresses> {
  const { origin, hash } = new URL(link);
  const answer = await fetch(`${origin}/connect`, { headers: { authorization: `Bearer ${hash.slice(1)}` } });
  const { edges, certificate, webSockets } = (await answer.json()) as { edges: string[]; certificate: string; webSockets: string[] };
  return { edges: edges.map((edge) => ({ url: `https://${edge}/`, certificate })), webSockets };
}

/** The port of the edge that a page with this link talks to. */
export async function edgePort(link: string): Promise<number> {
  return Number(new URL((await addressesOf(link)).edges[0]?.url ?? '').port);
}
