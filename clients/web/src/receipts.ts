// Read receipts: one watch per channel, which any number of handles share.
import type { CallOptions } from './abort.ts';
import { callback } from './arguments.ts';
import type { Client } from './client.ts';
import { notify } from './collections.ts';
import type { ThrongError } from './errors.ts';
import { keyOf, type Place, type Position } from './model.ts';
import type { Receipts, ReceiptsChanged } from './wire/schema.ts';

/** How far another member has read a channel. */
export interface Receipt {
  user: string;
  read: Position;
}

/** The settings that read receipts depend on. */
export interface ReceiptSharing {
  /** Whether the app has turned them on. */
  enabled: boolean;
  /** False if the user has opted out. */
  sharing: boolean;
}

/** The live read receipts of a channel. */
export interface LiveReceipts {
  /** Sorted by user; empty while receipts are unavailable. The array keeps its identity until it changes. */
  readonly receipts: readonly Receipt[];
  /** Registers a listener for changes, until the handle is closed. Returns a function that removes it. */
  on(listener: () => void): () => void;
  /** Releases the watch. Further calls have no effect. */
  close(): void;
}

/** The pause before a watch is requested again after a temporary failure. */
const RETRY_AFTER_MS = 5_000;

interface Watch {
  place: Place;
  receipts: Receipt[];
  /** The listeners of each open handle. */
  handles: Set<Set<() => void>>;
}

/** Applies a frame to known receipts. Those of another epoch are void. */
function merged(known: Receipt[], { epoch, receipts }: Receipts | ReceiptsChanged): Receipt[] {
  const all = new Map(known.filter(({ read }) => read.epoch === epoch).map((one) => [one.user, one]));
  for (const { user, seq } of receipts) all.set(user, { user, read: { epoch, seq: Number(seq) } });
  return [...all.values()].filter(({ read }) => read.seq > 0).sort((one, other) => (one.user < other.user ? -1 : 1));
}

/** The receipts of a client. */
export class ReceiptWatches {
  private readonly watches = new Map<string, Watch>();

  constructor(private readonly client: Client) {}

  /** Each request also starts or ends the session's watch, so it states whether there is a handle. */
  async readOnce(place: Place, options?: CallOptions): Promise<Receipt[]> {
    const fields = () => ({ ...place, watch: this.watches.has(keyOf(place)) });
    return merged([], await this.client.askInOrder(`${keyOf(place)}\nreceipts`, 'ReadReceipts', fields, options));
  }

  openHandle(place: Place): LiveReceipts {
    const key = keyOf(place);
    const watch: Watch = this.watches.get(key) ?? { place, receipts: [], handles: new Set() };
    const listeners = new Set<() => void>();
    this.watches.set(key, watch);
    if (watch.handles.add(listeners).size === 1) this.renewOne(place);
    return {
      get receipts() {
        return watch.receipts;
      },
      on(listener) {
        callback(listener, 'listener');
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
      close: () => {
        if (!watch.handles.delete(listeners) || watch.handles.size > 0) return;
        this.watches.delete(key);
        this.renewOne(place);
      },
    };
  }

  /** Reads or changes the user's setting. A watch that it has ended may be possible again. */
  async setSharing(isOn: boolean | undefined, options?: CallOptions): Promise<ReceiptSharing> {
    const change = isOn === undefined ? 0 : isOn ? 1 : 2;
    const { enabled, sharing } = await this.client.askInOrder('\nreceipts', 'ShareReceipts', { change }, options);
    if (enabled && sharing) this.renewAll();
    else for (const { place } of this.watches.values()) this.showReceipts(place, []);
    return { enabled, sharing };
  }

  /** Watches end with their session. */
  renewAll(): void {
    for (const { place } of this.watches.values()) this.renewOne(place);
  }

  /** Takes a response, with the place of its request, or a notice. Both come here in the order of their arrival. */
  takeFrame(frame: (Receipts & Place) | ReceiptsChanged): void {
    const isRefinement = 'ended' in frame && !frame.ended;
    this.showReceipts(frame, merged((isRefinement && this.watches.get(keyOf(frame))?.receipts) || [], frame));
  }

  private renewOne(place: Place): void {
    if (!this.client.connection.session) return;
    this.readOnce(place).catch((error: ThrongError) => {
      if (!error.isTemporary) this.showReceipts(place, []);
      else if (this.watches.has(keyOf(place))) this.client.host.after(RETRY_AFTER_MS, () => this.renewOne(place));
    });
  }

  private showReceipts(place: Place, receipts: Receipt[]): void {
    const watch = this.watches.get(keyOf(place));
    if (!watch || JSON.stringify(receipts) === JSON.stringify(watch.receipts)) return;
    watch.receipts = receipts;
    for (const listeners of watch.handles) notify(listeners);
  }
}
