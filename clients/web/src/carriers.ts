// Transports to an edge: WebTransport, with WebSocket as the fallback where UDP is blocked. Both carry whole frames.
import { FrameReader, isSignalled, Refused } from './wire/frames.ts';

/** An edge's WebTransport endpoint. */
export interface Edge {
  url: string;
  /** The certificate's SHA-256 in hex, to pin a certificate that browsers do not trust. */
  certificate?: string;
  /** Further hashes of that kind: any of them may match. */
  certificateHashes?: readonly string[];
}

/** The endpoints that a client may connect to. */
export interface Addresses {
  edges: Edge[];
  /** WebSocket URLs. */
  webSockets: string[];
}

/** An open connection. */
export interface Carrier {
  readonly kind: 'WebTransport' | 'WebSocket';
  send(frame: Uint8Array): void;
  close(code: number, reason: string): void;
}

/** Callbacks of a connection. */
export interface Heard {
  frame(frame: Uint8Array): void;
  /** Part of a frame has arrived. WebSocket does not report that. */
  progress?(): void;
  /** Called once when the connection closes; `code` is 0 if the edge sent none. */
  closed(code: number, reason: string): void;
}

/** Options of a connection. */
export interface ConnectOptions {
  /** See `Options.ca`. */
  ca?: string | undefined;
  /** Cancels the attempt, and closes a WebSocket that has opened. */
  signal: AbortSignal;
}

/** Only in Node does a socket know the `reason` why it has failed. */
export type Socket = WebSocket & { reason?: string };

/** The part that Node's entry point replaces. */
export const platform = {
  webSocket: (url: string, protocols: string[], _ca: string | undefined): Socket => new WebSocket(url, protocols),
};

/** How long WebTransport is tried alone. Most connections take less. */
const HEAD_START_MS = 400;
export const OPEN_WITHIN_MS = 8_000;
/** WebSocket has codes of applications from here on. */
const CODES = 4_000;
/** The two errors of framing. The table of all codes would add a tenth to the worker's size. */
const MALFORMED_FRAME = 100;
const FRAME_TOO_LARGE = 101;
const LANES = [1, 2, 3];
const DATAGRAMS_WAITING = 64;

/** Races the first address of each transport, keeps the first that opens, and sends the initial frames. */
export function connect(addresses: Addresses, first: Uint8Array[], heard: Heard, options: ConnectOptions): Promise<Carrier> {
  const { signal } = options;
  const edge = typeof WebTransport === 'undefined' ? undefined : addresses.edges[0];
  const socket = addresses.webSockets[0];
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const reasons: string[] = [];
    let chosen: Carrier | undefined;
    const attempt = async (where: string, open: (heard: Heard) => Promise<Carrier>): Promise<void> => {
      let own: Carrier | undefined;
      let early: string | undefined;
      const closed = (code: number, reason: string): void => {
        if (!own) early = reason;
        else if (own === chosen) heard.closed(code, reason);
      };
      try {
        own = await open({ ...heard, closed });
        // An edge that takes no pages from here says so at once.
        if (early) throw new Error(early);
      } catch (error) {
        const isLast = reasons.push(`${where}: ${(error as Error).message}`) === (edge && socket ? 2 : 1);
        return isLast ? fail() : second();
      }
      if (chosen) return own.close(0, '');
      chosen = own;
      settle();
      for (const frame of first) own.send(frame);
      resolve(own);
    };
    const settle = (): void => {
      clearTimeout(late);
      signal.removeEventListener('abort', fail);
    };
    const fail = (): void => {
      settle();
      chosen ??= { kind: 'WebSocket', send() {}, close() {} };
      reject(new Error(reasons.join('; ') || 'no edge address is known'));
    };
    const late = setTimeout(() => {
      reasons.push('no edge responded in time');
      fail();
    }, OPEN_WITHIN_MS);
    signal.addEventListener('abort', fail);
    let isTried = false;
    const second = (): void => {
      if (!socket || isTried || chosen) return;
      isTried = true;
      void attempt(socket, (mine) => webSocket(socket, mine, options));
    };
    if (edge) {
      void attempt(edge.url, (mine) => webTransport(edge, mine));
      setTimeout(second, HEAD_START_MS);
    } else if (socket) second();
    else fail();
  });
}

const unhex = (text: string): Uint8Array<ArrayBuffer> => Uint8Array.from(text.match(/../g) ?? [], (byte) => Number(`0x${byte}`));

async function webTransport({ url, certificate, certificateHashes = [] }: Edge, heard: Heard): Promise<Carrier> {
  const hashes = [certificate ?? '', ...certificateHashes].filter(Boolean).map((hash) => ({ algorithm: 'sha-256', value: unhex(hash) }));
  const transport = new WebTransport(url, hashes.length > 0 ? { serverCertificateHashes: hashes } : {});
  let isOver = false;
  const over = (code: number, reason: string): void => {
    if (!isOver) heard.closed(code, reason);
    isOver = true;
  };
  transport.closed.then(
    (info) => over(info?.closeCode ?? 0, info?.reason ?? ''),
    (error) => over(0, String(error)),
  );
  const control = await transport.ready
    .then(() => transport.createBidirectionalStream())
    .catch(async (error: unknown) => {
      const info = await transport.closed.catch(() => undefined);
      throw new Error(info?.reason || `the WebTransport handshake failed (${error})`);
    });
  const writer = control.writable.getWriter();
  const close = (code: number, reason: string): void => {
    over(code, reason);
    transport.close({ closeCode: code, reason });
  };
  const each = async <T>(stream: ReadableStream<T>, take: (chunk: T, reader: ReadableStreamDefaultReader<T>) => unknown): Promise<void> => {
    const reader = stream.getReader();
    for (let next = await reader.read(); !next.done; next = await reader.read()) take(next.value, reader);
  };
  /** Any error but one of framing ends the connection, which `transport.closed` reports. */
  const failed = (error: unknown): void => {
    if (error instanceof Refused) close(error.code === 'frame_too_large' ? FRAME_TOO_LARGE : MALFORMED_FRAME, error.message);
  };
  /** Reads a stream to its end; a lane begins with its kind. */
  const read = (stream: ReadableStream<Uint8Array>, startsWithKind: boolean): Promise<void> => {
    const frames = new FrameReader();
    return each(stream, (data, reader) => {
      if (startsWithKind && data.length > 0) {
        if (!LANES.includes(data[0] as number)) return reader.cancel();
        startsWithKind = false;
        data = data.subarray(1);
      }
      for (const frame of frames.push(data)) heard.frame(frame);
      return frames.isWithinFrame && heard.progress?.();
    });
  };
  // An edge ends a session by finishing its control stream.
  read(control.readable, false)
    .then(() => close(0, 'the edge closed the session'))
    .catch(failed);
  each<ReadableStream<Uint8Array>>(transport.incomingUnidirectionalStreams, (lane) => read(lane, true).catch(failed)).catch(failed);
  transport.datagrams.incomingHighWaterMark = DATAGRAMS_WAITING;
  each<Uint8Array>(transport.datagrams.readable, (datagram) => isSignalled(datagram) && heard.frame(datagram)).catch(failed);
  const send = (frame: Uint8Array): void => {
    writer.write(frame as Uint8Array<ArrayBuffer>).catch(() => {});
  };
  return { kind: 'WebTransport', send, close };
}

/** Adds advice to the error of `connect`, since browsers do not reveal why a handshake failed. It is separate to keep the texts out of the worker. */
export function withAdvice(message: string, { edges: [edge] }: Addresses): string {
  const isPinned = edge?.certificate || edge?.certificateHashes?.length;
  const trust = isPinned ? '`certificateHashes` is current' : 'the browser trusts the certificate, or pin it with `certificateHashes`';
  return message
    .replace(/the WebTransport handshake failed [^;]*/, `$&: check that UDP reaches the edge and that ${trust}`)
    .replace(/wss:\S* the connection failed to open(?!:)/, '$&: check the port, and that the browser trusts the certificate');
}

function webSocket(url: string, heard: Heard, { ca, signal }: ConnectOptions): Promise<Carrier> {
  return new Promise((resolve, reject) => {
    const socket = platform.webSocket(url, ['throng.1'], ca);
    const abort = (): void => socket.close();
    signal.addEventListener('abort', abort);
    socket.binaryType = 'arraybuffer';
    // A text message becomes an empty frame, which is malformed (TR-1.4-M1).
    socket.onmessage = ({ data }) => heard.frame(new Uint8Array(typeof data === 'string' ? [] : data));
    socket.onclose = ({ code, reason }) => {
      signal.removeEventListener('abort', abort);
      reject(new Error(reason || socket.reason || 'the connection failed to open'));
      heard.closed(code >= CODES ? code - CODES : 0, reason);
    };
    socket.onopen = () => {
      const close = (code: number, reason: string): void => socket.close(code ? CODES + code : 1_000, reason.slice(0, 40));
      resolve({ kind: 'WebSocket', send: (frame) => socket.send(frame as Uint8Array<ArrayBuffer>), close });
    };
  });
}
