// Views of a channel after a raid and its cleanup, or after many edits, against a scripted edge.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Chat } from '../src/index.ts';
import type { Entry, History } from '../src/wire/schema.ts';
import { connect, edge, message, until, watched } from './edge.ts';

const LIMIT = { timeout: 20_000 };
const [HONEST, SPAM] = [400, 3_000];
const [MODIFICATION, DELETION, DELETED] = [2, 4, 2];
const READ_THREADS = 136;
const hasContent = (entry: Entry): boolean => entry.kind === 1 && !entry.hole;
const texts = (chat: Chat): string[] => chat.messages.map((entry) => entry.text).filter(Boolean);
const waitFor = (chat: Chat, is: () => unknown): Promise<void> => until(chat.on.bind(chat), is);

class Scene {
  readonly log: Entry[] = [];
  private readonly storage = watched();
  /** The `History` requests so far. */
  pages = 0;
  /** The size of a full page. */
  pageMax = 300;

  constructor(
    private readonly t: TestContext,
    private readonly skips = true,
    capabilities?: number[],
  ) {
    this.add(HONEST, 'honest');
    edge(({ name, fields }, say) => {
      const head = this.log.length;
      const log = { request: 'request' in fields ? fields.request : 0n, channel: 5n, epoch: 1, head, oldest: 1 };
      if (name === 'Subscribe') say('Subscribed', { ...log, group: 'g', channel_name: 'c', seq: fields.seq || head, start: fields.seq ? 'Resumed' : 'Head' });
      if (name === 'ReadHidden') say('Hidden', log);
      if (name === 'ReadVersions') say('Versions', log);
      if (name === 'History') say('Page', { ...log, ...this.page(fields) });
      if (name !== 'Changes') return;
      say('Page', { ...log, entries: this.log.slice(Number(fields.from) - 1, Number(fields.to)).filter((entry) => entry.version > fields.since) });
    }, capabilities);
  }

  add(count: number, text: string): void {
    for (let index = 0; index < count; index += 1) this.log.push(message(this.log.length + 1, text));
  }

  cleanUp(): void {
    for (const spam of this.log.filter((entry) => entry.body.length === 'spam'.length)) {
      const version = BigInt(this.log.push(message(this.log.length + 1, '', { kind: DELETION, hole: DELETED, target: spam.seq })));
      Object.assign(spam, { hole: DELETED, body: new Uint8Array(), version });
    }
  }

  /** Edits a message once per millisecond. As in the cluster, each edit has the final text. */
  edit(seq: number, count: number, text: string): void {
    const target = this.log[seq - 1] as Entry;
    const edited_ms = BigInt(this.log.length + count);
    for (let index = 0; index < count; index += 1) {
      const edit = message(this.log.length + 1, text, { kind: MODIFICATION, target: target.seq, version: target.version, edited_ms });
      Object.assign(target, { body: edit.body, edited_ms, version: BigInt(this.log.push(edit)) });
    }
  }

  /** Resolves at the next write of the channel's offline cache. */
  saved(): Promise<void> {
    return this.storage.when('messages g\nc', () => true);
  }

  open(): Chat {
    const client = connect({ store: this.storage.store });
    this.t.after(() => client.close());
    return client.chat('g', 'c');
  }

  private page({ anchor, direction, limit: wanted, skip_removed, skip_superseded }: History): { prev: number; entries: Entry[] } {
    this.pages += 1;
    const limit = Math.min(wanted, this.pageMax);
    const isForward = direction === 'After';
    const ahead = isForward ? this.log.slice(Number(anchor)) : this.log.slice(0, anchor ? Number(anchor) - 1 : undefined).reverse();
    const found = ahead.findIndex(hasContent);
    const run = found < 0 ? ahead.length : found;
    const skipped = this.skips && skip_removed && run >= limit ? run - Number(ahead[run - 1]?.kind === 1) : 0;
    const isSuperseded = ({ kind, seq, edited_ms = 0n }: Entry): boolean => this.skips && Boolean(skip_superseded) && kind === MODIFICATION && edited_ms > seq;
    const entries = ahead.slice(skipped, skipped + limit).map((entry) => (isSuperseded(entry) ? { ...entry, body: new Uint8Array() } : entry));
    if (!isForward) entries.reverse();
    return { prev: entries[0] ? Number(entries[0].seq) - 1 : Number(anchor) + skipped, entries };
  }
}

test('after 3,000 deletions a chat reaches real messages with two requests, and the run is no gap', LIMIT, async (t) => {
  const scene = new Scene(t);
  scene.add(SPAM, 'spam');
  scene.cleanUp();
  const chat = scene.open();
  await waitFor(chat, () => texts(chat).length > 0);
  assert.deepEqual([scene.pages, chat.messages.at(-1)?.hole, chat.gaps], [2, 'deleted', [{ from: 1, to: 101 }]]);
});

for (const skips of [true, false]) {
  test(`loads in both directions find the messages within and after a raid, at ${skips ? 'a current' : 'an older'} edge`, LIMIT, async (t) => {
    const scene = new Scene(t, skips);
    scene.add(SPAM / 2, 'spam');
    scene.add(1, 'among');
    scene.add(SPAM / 2, 'spam');
    scene.cleanUp();
    scene.add(100, 'after');
    const [up, down] = [scene.open(), scene.open()];
    for (const chat of [up, down]) await waitFor(chat, () => texts(chat).length > 0);
    await up.loadOlder();
    await down.channel.newer(HONEST - 1);
    for (const [load, chat, text] of [
      [() => up.loadOlder(), up, 'among'],
      [() => up.loadOlder(), up, 'honest'],
      [() => down.loadNewer({ gap: down.gaps[1] }), down, 'among'],
      [() => down.loadNewer({ gap: down.gaps[1] }), down, 'after'],
    ] as const) {
      const [pages, before] = [scene.pages, texts(chat).filter((other) => other === text).length];
      await load();
      assert.ok(texts(chat).filter((other) => other === text).length > before, text);
      if (skips) assert.equal(scene.pages - pages, 1);
    }
    for (const chat of [up, down])
      assert.deepEqual(
        chat.gaps.filter((gap) => gap.to > HONEST),
        [],
      );
  });
}

test('a client that has missed the cleanup drops the spam from its view and its store', LIMIT, async (t) => {
  const scene = new Scene(t);
  scene.add(500, 'spam');
  const first = scene.open();
  await waitFor(first, () => texts(first).length > 0);
  const saved = scene.saved();
  first.close();
  await saved;
  scene.add(SPAM, 'spam');
  scene.cleanUp();
  const chat = scene.open();
  await waitFor(chat, () => texts(chat).includes('spam'));
  await waitFor(chat, () => texts(chat).includes('honest') && !texts(chat).includes('spam'));
  assert.deepEqual(chat.gaps, [{ from: 1, to: 101 }]);
  const replaced = scene.saved();
  chat.close();
  await replaced;
  const next = scene.open();
  await waitFor(next, () => texts(next).length > 0);
  assert.deepEqual(new Set(texts(next)), new Set(['honest']));
});

test('a chat does not open empty after any number of edits, at an older edge', LIMIT, async (t) => {
  const scene = new Scene(t, false);
  scene.pageMax = 5;
  scene.edit(HONEST, 250, 'answer');
  const chat = scene.open();
  await waitFor(chat, () => texts(chat).at(-1) === 'answer');
  assert.equal(scene.pages, 51);
});

test('a chat that reopens pages through the edits that it has missed, and keeps a body until the last one', LIMIT, async (t) => {
  const scene = new Scene(t, true, [READ_THREADS]);
  const first = scene.open();
  await waitFor(first, () => texts(first).length > 0);
  const saved = scene.saved();
  first.close();
  await saved;
  scene.edit(HONEST, 150, 'answer');
  scene.edit(HONEST - 1, 1, '');
  scene.add(1, 'after');
  [scene.pages, scene.pageMax] = [0, 100];
  const chat = scene.open();
  const shown = new Set<string | undefined>();
  chat.on(() => shown.add(chat.channel.timeline.get(HONEST)?.text));
  await waitFor(chat, () => texts(chat).includes('after'));
  assert.deepEqual([[...shown], chat.channel.timeline.get(HONEST - 1)?.text], [['honest', 'answer'], '']);
  assert.deepEqual([scene.pages, chat.gaps], [2, [{ from: 1, to: 340 }]]);
});
