// Drives the web app as a user, in a group of the test's own. The tests share one cluster and one browser.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { Browser, CDPSession, JSHandle, Page, Point } from 'puppeteer-core';
import { PATIENCE_MS, serveBuilt, type Told } from './browser.ts';
import { api, link } from './cluster.ts';

export const DESKTOP = 1_280;
export const PHONE = 390;
/** `WIDTH=390` selects one. */
export const WIDTHS = process.env['WIDTH'] ? [Number(process.env['WIDTH'])] : [DESKTOP, PHONE];

/** A name that no other test uses. */
export const unique = (prefix: string): string => `${prefix}-${randomBytes(3).toString('hex')}`;

/** A group, seen from the back end. Its first member is its creator. */
export class Group {
  private constructor(readonly name: string) {}

  static async create([creator, ...users]: string[], channels = ['general', 'other']): Promise<Group> {
    const group = new Group(unique('group'));
    await api('PUT', group.name, { creator });
    await Promise.all([
      users.length > 0 && group.api('POST', 'members', { users }),
      group.api('PUT', 'roles/everyone', { permissions: ['send', 'expand', 'create_channels', 'list_members'] }),
      // Tests fill channels faster than the default rate, and expect every message.
      group.api('PUT', 'delivery', { mode: 'complete' }),
      ...channels.map((channel) => group.api('PUT', `channels/${channel}`)),
    ]);
    return group;
  }

  api<T = unknown>(method: string, path: string, body?: object): Promise<T> {
    return api(method, `${this.name}/${path}`, body);
  }

  /** Stores a message, and returns its id, such as `1-7`. */
  async say(channel: string, sender: string, text: string, qualities?: object): Promise<string> {
    return (await this.api<{ place: string }>('POST', `channels/${channel}/messages`, { sender, text, qualities })).place;
  }

  /** The address of a channel or a message. */
  url(channel: string, message?: string): string {
    return [link, this.name, channel, message].filter(Boolean).join('/');
  }
}

/** Runs in the page. A toast would otherwise fade before a slow machine has read, audited or dismissed it. */
function holdToasts(): void {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync('.toast { animation-delay: 1000s !important }');
  document.adoptedStyleSheets = [sheet];
}

/**
 * Runs in the page. Returns the centre of the first visible match, if a click there would hit it: it is not covered, and has not moved for a frame.
 * With a `name`, the match is a control of that name in the open dialog, or else in the selected element.
 */
async function clickable(selector: string, name: string | null): Promise<Point | undefined> {
  const controls = (): Element[] => [...((document.querySelector('dialog') ?? document.querySelector(selector))?.querySelectorAll('button, a') ?? [])];
  const matches = name === null ? [...document.querySelectorAll(selector)] : controls().filter((one) => (one.ariaLabel ?? one.textContent.trim()) === name);
  const target = matches.find((one) => one.checkVisibility({ visibilityProperty: true }));
  if (!target) return undefined;
  const centre = (): Point => {
    const { left, top, width, height } = target.getClientRects()[0] ?? new DOMRect();
    return { x: left + width / 2, y: top + height / 2 };
  };
  const before = centre();
  // Resize observers, which place popovers and rows, run after the animation callbacks of their frame.
  for (let frames = 0; frames < 2; frames += 1) await new Promise(requestAnimationFrame);
  const { x, y } = centre();
  if (x !== before.x || y !== before.y) return undefined;
  if (target.contains(document.elementFromPoint(x, y))) return { x, y };
  target.scrollIntoView({ block: 'nearest' });
  return undefined;
}

/** A window with its own storage. It has the focus until `setFocus(false)`. */
export class User {
  /** Exceptions, console errors and violations of the Content-Security-Policy. Any that are left fail the test. */
  readonly errors: string[] = [];

  private constructor(
    readonly name: string,
    readonly page: Page,
    private readonly devices: CDPSession,
  ) {}

  /** Opens an address, without signing in. */
  static async visit(context: TestContext, browser: Browser, width: number, name: string, url: string, told?: Told): Promise<User> {
    const page = await (await browser.createBrowserContext()).newPage();
    context.after(() => page.browserContext().close());
    return User.visitIn(context, page, width, name, url, told);
  }

  /** The same in a given tab, which the caller closes. */
  static async visitIn(context: TestContext, page: Page, width: number, name: string, url: string, told?: Told): Promise<User> {
    const user = new User(name, page, await page.createCDPSession());
    context.after(() => assert.deepEqual(user.errors, []));
    page.setDefaultTimeout(PATIENCE_MS);
    page.on('pageerror', (error) => user.errors.push(`exception: ${(error as Error).stack ?? error}`));
    page.on('console', (message) => message.type() === 'error' && user.errors.push(message.text()));
    await Promise.all([page.setViewport({ width, height: 800 }), user.setFocus(true), serveBuilt(page, told), page.evaluateOnNewDocument(holdToasts)]);
    await page.goto(url);
    return user;
  }

  /** Signs in at the address of a channel, and waits until its log is placed. */
  static async signIn(context: TestContext, browser: Browser, width: number, name: string, url: string, told?: Told): Promise<User> {
    const user = await User.visit(context, browser, width, name, url, told);
    await user.page.waitForSelector('form.choose input:focus');
    await user.type(name);
    await user.page.keyboard.press('Enter');
    await user.placed();
    return user;
  }

  /** Signs in as `name` in another tab of this browser, which stays in the background. */
  async openTab(name: string): Promise<Page> {
    const tab = await this.page.browserContext().newPage();
    tab.setDefaultTimeout(PATIENCE_MS);
    await serveBuilt(tab);
    await tab.goto(link);
    await tab.waitForFunction(() => document.activeElement?.matches('form.choose input'));
    await tab.keyboard.sendCharacter(name);
    await tab.keyboard.press('Enter');
    await tab.waitForSelector('.account');
    await this.page.bringToFront();
    return tab;
  }

  async setFocus(enabled: boolean): Promise<void> {
    await this.devices.send('Emulation.setFocusEmulationEnabled', { enabled });
  }

  /** Waits until a condition holds in the page. */
  async until<Args extends unknown[]>(what: string, holds: (...args: Args) => unknown, ...args: Args): Promise<void> {
    await this.result(what, holds, ...args);
  }

  private async result<Args extends unknown[]>(what: string, holds: (...args: Args) => unknown, ...args: Args): Promise<JSHandle> {
    try {
      return await this.page.waitForFunction(holds as (...args: unknown[]) => unknown, {}, ...args);
    } catch (error) {
      const text = await this.page.evaluate(() => document.body.textContent.slice(0, 2_000));
      throw new Error(`${this.name} did not get ${what}: ${(error as Error).message}\n${text}\n${this.errors.join('\n')}`);
    }
  }

  /** Waits until an element contains a text. */
  sees(selector: string, text: string): Promise<void> {
    const holds = (selector: string, text: string): boolean => [...document.querySelectorAll(selector)].some((one) => one.textContent.includes(text));
    return this.until(`“${text}” in ${selector}`, holds, selector, text);
  }

  /** Waits until the log has scrolled to its place, and has reported what it shows. */
  async placed(): Promise<void> {
    await this.page.waitForSelector('.log:not(.placing)');
    await this.frames();
  }

  /** Waits until layout and scrolling have caught up. */
  async frames(count = 3): Promise<void> {
    await this.page.evaluate(async (left) => {
      for (; left > 0; left -= 1) await new Promise(requestAnimationFrame);
    }, count);
  }

  /** Inserts a text at the focus, as one input event. */
  async type(text: string): Promise<void> {
    await this.page.keyboard.sendCharacter(text);
  }

  async send(text: string): Promise<void> {
    await this.page.focus('textarea');
    await this.type(text);
    await this.page.keyboard.press('Enter');
  }

  /** Clicks the visible button, link or menu item with a name, in the open dialog if there is one. */
  async press(name: string, within = 'body'): Promise<void> {
    await this.clickAt(await this.result(`a clickable control named “${name}”`, clickable, within, name));
  }

  /** Clicks the first visible element that matches a selector. */
  async click(selector: string): Promise<void> {
    await this.clickAt(await this.result(`a clickable ${selector}`, clickable, selector, null));
  }

  private async clickAt(point: JSHandle): Promise<void> {
    const { x, y } = (await point.jsonValue()) as Point;
    await this.page.mouse.click(x, y);
  }

  /** Shows the channel list, which at phone width means leaving the channel. */
  async showList(): Promise<void> {
    if (await this.page.$eval('.sidebar', (sidebar) => !sidebar.checkVisibility())) await this.press('Back');
    await this.page.waitForSelector('.row', { visible: true });
  }

  async open(group: Group, channel: string): Promise<void> {
    await this.showList();
    await this.click(`.row[aria-label^="${channel} · ${group.name}"]`);
    await this.placed();
  }

  /** Saves a screenshot in the directory SHOTS, if that is set. */
  async shoot(name: string): Promise<void> {
    const directory = process.env['SHOTS'];
    if (!directory) return;
    mkdirSync(directory, { recursive: true });
    await this.page.screenshot({ path: join(directory, `${name}-${this.page.viewport()?.width}.png`) });
  }
}
