// Drives the web app as a user, in a group of the test's own. The tests share one cluster and one browser.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { Browser, CDPSession, ElementHandle, Page } from 'puppeteer-core';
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

/** Runs in the page. An error would otherwise expire before a slow machine has read or dismissed it. */
function holdErrors(): void {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync('.toast.error { animation-delay: 1000s !important }');
  document.adoptedStyleSheets = [sheet];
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
    const user = new User(name, page, await page.createCDPSession());
    context.after(async () => {
      await page.browserContext().close();
      assert.deepEqual(user.errors, []);
    });
    page.setDefaultTimeout(PATIENCE_MS);
    page.on('pageerror', (error) => user.errors.push(`exception: ${(error as Error).stack ?? error}`));
    page.on('console', (message) => message.type() === 'error' && user.errors.push(message.text()));
    await Promise.all([page.setViewport({ width, height: 800 }), user.setFocus(true), serveBuilt(page, told), page.evaluateOnNewDocument(holdErrors)]);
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

  async setFocus(enabled: boolean): Promise<void> {
    await this.devices.send('Emulation.setFocusEmulationEnabled', { enabled });
  }

  /** Waits until a condition holds in the page. */
  async until<Args extends unknown[]>(what: string, holds: (...args: Args) => unknown, ...args: Args): Promise<void> {
    try {
      await this.page.waitForFunction(holds as (...args: unknown[]) => unknown, {}, ...args);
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
    const find = (name: string, within: string): Element | undefined =>
      [...((document.querySelector('dialog') ?? document.querySelector(within))?.querySelectorAll('button, a') ?? [])].find(
        (one) => (one.ariaLabel ?? one.textContent.trim()) === name && one.checkVisibility({ visibilityProperty: true }),
      );
    await this.until(`a control named “${name}”`, find, name, within);
    await ((await this.page.evaluateHandle(find, name, within)) as ElementHandle).click();
  }

  /** Shows the channel list, which at phone width means leaving the channel. */
  async showList(): Promise<void> {
    if (await this.page.$eval('.sidebar', (sidebar) => !sidebar.checkVisibility())) await this.press('Back');
    await this.page.waitForSelector('.row', { visible: true });
  }

  async open(group: Group, channel: string): Promise<void> {
    await this.showList();
    await this.page.locator(`.row[aria-label^="${channel} · ${group.name}"]`).click();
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
