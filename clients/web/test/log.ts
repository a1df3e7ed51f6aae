// Fills a channel, and observes the message log of the web app from outside.
import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import type { Group, User } from './app.ts';
import { PATIENCE_MS } from './browser.ts';
import { api } from './cluster.ts';

const CONCURRENT = 32;
const POLL_MS = 30;

export const seqOf = (id: string): number => Number(id.split('-')[1]);

/** Stores messages of different heights, and returns the seq of the last. */
export async function fill(group: Group, channel: string, sender: string, count: number): Promise<number> {
  let [left, head] = [count, 0];
  const write = async (): Promise<void> => {
    while (left > 0) {
      left -= 1;
      const id = await group.say(channel, sender, left % 7 === 3 ? 'two\nlines' : 'one line');
      head = Math.max(head, seqOf(id));
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT }, write));
  return head;
}

/** Waits until the cluster has this unread count. The Server API cannot be subscribed to. */
export async function clusterCounts(user: User, expected: number): Promise<void> {
  const count = async (): Promise<number> => (await api<{ unread: number }>('GET', `../users/${user.name}/unread`)).unread;
  const deadline = Date.now() + PATIENCE_MS;
  while ((await count()) !== expected && Date.now() < deadline) await setTimeout(POLL_MS);
  assert.equal(await count(), expected);
}

export const titleCounts = (user: User, count: number): Promise<void> =>
  user.until(`${count} unread in the title`, (title) => document.title === title, count > 0 ? `(${count}) throng` : 'throng');

export interface View {
  /** The first and the last message that are completely on screen. */
  first: number;
  last: number;
  /** The position of `first`. */
  top: number;
  /** The message below the "New" line, if that is on screen. */
  line: number | undefined;
}

/** The messages on screen, once they have stood still for some frames. */
export function viewOf(user: User): Promise<View> {
  return user.page.evaluate(async () => {
    const look = (): View => {
      const log = (document.querySelector('.log') as HTMLElement).getBoundingClientRect();
      const shown = [...document.querySelectorAll<HTMLElement>('.message[data-seq]')].filter((message) => {
        const { top, bottom } = message.getBoundingClientRect();
        return top >= log.top - 2 && bottom <= log.bottom + 2;
      });
      const line = shown.find((message) => message.previousElementSibling?.matches('.unread'));
      const seq = (message: HTMLElement | undefined): number => Number(message?.dataset['seq']);
      return { first: seq(shown[0]), last: seq(shown.at(-1)), top: Math.round(shown[0]?.getBoundingClientRect().top ?? 0), line: line && seq(line) };
    };
    let view = look();
    for (let still = 0; still < 4;) {
      await new Promise(requestAnimationFrame);
      const now = look();
      still = JSON.stringify(now) === JSON.stringify(view) ? still + 1 : 0;
      view = now;
    }
    return view;
  });
}

/** Waits until a message is completely on screen. */
export function shows(user: User, seq: number): Promise<void> {
  const holds = (seq: number): boolean => {
    const [log, message] = ['.log:not(.placing)', `[data-seq="${seq}"]`].map((selector) => document.querySelector(selector)?.getBoundingClientRect());
    return !!log && !!message && message.top >= log.top - 2 && message.bottom <= log.bottom + 2;
  };
  return user.until(`message ${seq} on screen`, holds, seq);
}

/** Turns the mouse wheel over the log, and waits until it has scrolled. */
export async function wheel(user: User, deltaY: number): Promise<void> {
  // The log's own scrolling takes some frames to settle.
  await user.frames();
  await user.page.mouse.move((user.page.viewport()?.width ?? 0) - 100, 400);
  await user.page.$eval('.log', (log) => {
    Object.assign(globalThis, { hasScrolled: false });
    log.addEventListener('scrollend', () => Object.assign(globalThis, { hasScrolled: true }), { once: true });
  });
  await user.page.mouse.wheel({ deltaY });
  await user.until('the end of a scroll', () => Reflect.get(globalThis, 'hasScrolled'));
}

/** Follows a link that was pasted into the address bar. */
export const go = (user: User, url: string): Promise<void> => user.page.evaluate((to) => location.assign(to), url);

export async function chooseAction(user: User, seq: number, action: string): Promise<void> {
  await user.page.hover(`[data-seq="${seq}"]`);
  await user.press('More', `[data-seq="${seq}"]`);
  await user.press(action);
}
