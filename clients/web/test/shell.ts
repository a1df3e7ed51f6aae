// Steps that the tests of the app's shell share.
import type { KeyInput } from 'puppeteer-core';
import type { User } from './app.ts';

/** The selector of a channel's row in the sidebar. */
export const rowOf = (channel: string, group: string): string => `.row[aria-label^="${channel} · ${group}"]`;

export const has = (user: User, selector: string): Promise<void> => user.until(selector, (selector) => document.querySelector(selector), selector);

export const lacks = (user: User, selector: string): Promise<void> => user.until(`no ${selector}`, (selector) => !document.querySelector(selector), selector);

export const textsOf = (user: User, selector: string): Promise<string[]> => user.page.$$eval(selector, (all) => all.map((one) => one.textContent.trim()));

/** Presses keys in turn. `Control+k` is a chord. */
export async function keys({ page: { keyboard } }: User, ...chords: string[]): Promise<void> {
  for (const chord of chords) {
    const all = chord.split('+') as KeyInput[];
    for (const key of all) await keyboard.down(key);
    for (const key of all.reverse()) await keyboard.up(key);
  }
}

/** Replaces the text of a field. */
export async function fill(user: User, selector: string, text: string): Promise<void> {
  await has(user, selector);
  await user.page.$eval(selector, (input) => {
    (input as HTMLInputElement).focus();
    (input as HTMLInputElement).select();
  });
  await user.type(text);
}

/** Replaces the text of a field, and submits its form. */
export async function submit(user: User, name: string, text: string): Promise<void> {
  await fill(user, `input[name=${name}]`, text);
  await keys(user, 'Enter');
}

/** Presses controls in turn. */
export async function choose(user: User, ...names: string[]): Promise<void> {
  for (const name of names) await user.press(name);
}

/** Follows an address of the app, as if it were pasted into the address bar. */
export const go = (user: User, url: string): Promise<void> => user.page.evaluate((url) => location.assign(url), url);

/** Closes the dialog with Escape. */
export async function dismiss(user: User): Promise<void> {
  // In a search field, Escape would only clear the text.
  await user.page.focus('dialog button');
  await keys(user, 'Escape');
  await lacks(user, 'dialog');
}

/** Removes the console's reports of the refusals that a test has provoked. */
export function forgive(user: User, expected: RegExp): void {
  user.errors.splice(0, user.errors.length, ...user.errors.filter((error) => !expected.test(error)));
}

export async function openAccount(user: User, item: string): Promise<void> {
  await user.showList();
  await user.click('.account');
  await user.press(item);
}

/** Takes the focus away from the window, and records its notifications, which a headless browser does not show. */
export function recordNotifications(user: User): Promise<void> {
  return user.page.evaluate(() => {
    const shown = new Map<string, string>();
    class Notification {
      static permission = 'granted';
      close: () => void;
      constructor(title: string, { tag }: { tag: string }) {
        shown.set(tag, title);
        this.close = () => shown.delete(tag);
      }
    }
    Object.assign(window, { shown, Notification });
    document.hasFocus = () => false;
  });
}

/** Waits until exactly these notifications are shown. As in a browser, one replaces an earlier one with its tag. */
export function notifies(user: User, titles: string[]): Promise<void> {
  const holds = (wanted: string): boolean => [...(Reflect.get(window, 'shown') as Map<string, string>).values()].join() === wanted;
  return user.until(`the notifications ${titles}`, holds, titles.join());
}

/** Waits until the search panel has complete results. A loaded machine may fail a search, miss a shard or lag behind with its index. */
export function searched(user: User): Promise<void> {
  return user.until('complete results', () => {
    const again = document.querySelector<HTMLElement>('.search .panel-tools .link');
    if (again?.ariaBusy === 'false') again.click();
    return !again && document.querySelector('.search [role=status]')?.textContent.includes('result');
  });
}
