// Edge selection: any known edge, avoiding those that recently failed to serve.
import type { Addresses, Carrier } from './carriers.ts';

/** How long an edge is avoided that has stopped or lost the cluster. */
export const AVOIDED_MS = 60_000;
/** The same for one that did not answer: it may be the network of this machine that was away. */
export const SILENT_MS = 3_000;

/** How long WebSocket is used alone after a WebTransport session that was silent. */
export const FALLBACK_MS = 300_000;

type Kind = Carrier['kind'];
const KINDS: Kind[] = ['WebTransport', 'WebSocket'];

/** The edges that a client knows. */
export class Edges {
  /** Until when each is avoided, by its URL. */
  private readonly avoided = new Map<string, number>();
  private known: Record<Kind, string[]> = { WebTransport: [], WebSocket: [] };
  private chosen: Record<Kind, string | undefined> = { WebTransport: undefined, WebSocket: undefined };
  private fallbackUntil = 0;

  constructor(private readonly now: () => number = () => performance.now()) {}

  /** One edge for each way to connect. */
  choose({ edges, webSockets }: Addresses): Addresses {
    const better = <T>(all: T[], urlOf: (one: T) => string): T[] => {
      const good = all.filter((one) => !this.isAvoided(urlOf(one)));
      const among = good.length > 0 ? good : all;
      return among.slice(Math.floor(Math.random() * among.length)).slice(0, 1);
    };
    const isFallback = webSockets.length > 0 && this.now() < this.fallbackUntil;
    const chosen = { edges: better(isFallback ? [] : edges, (edge) => edge.url), webSockets: better(webSockets, (url) => url) };
    this.known = { WebTransport: edges.map((edge) => edge.url), WebSocket: webSockets };
    this.chosen = { WebTransport: chosen.edges[0]?.url, WebSocket: chosen.webSockets[0] };
    return chosen;
  }

  /** The chosen edge cannot serve; whether there may be another one that can. */
  avoid(kind: Kind): boolean {
    this.leaveOut(kind, AVOIDED_MS);
    return this.known[kind].some((one) => !this.isAvoided(one));
  }

  /** Neither way has led to the chosen edges. */
  silent(): void {
    // If WebSocket was tried alone, WebTransport may be the only transport that works.
    if (!this.chosen.WebTransport) this.fallbackUntil = 0;
    for (const kind of KINDS) this.leaveOut(kind, SILENT_MS);
  }

  /** A transport has opened and carried nothing. It would win the next race for a connection again. */
  distrust(kind: Kind): void {
    this.fallbackUntil = kind === 'WebTransport' ? this.now() + FALLBACK_MS : 0;
  }

  private leaveOut(kind: Kind, ms: number): void {
    const url = this.chosen[kind];
    if (url) this.avoided.set(url, Math.max(this.now() + ms, this.avoided.get(url) ?? 0));
  }

  private isAvoided(url: string): boolean {
    return (this.avoided.get(url) ?? 0) > this.now();
  }
}
