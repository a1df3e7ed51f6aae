// Browsers, and people in them who look at the page of `throng up`.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import puppeteer, { type Browser, type BrowserContext, type HTTPRequest, type Page } from 'puppeteer-core';

/**
 * A folder whose files are shown in place of those that are in the program: `PAGE=page/dist` tests them before it is built anew. The
 * worker is not among them: Chromium lets a script connect to this machine only if it comes from here.
 */
const BUILT = process.env['PAGE'];

/** How long anything may take on a busy machine. */
export const PATIENCE_MS = Number(process.env['PATIENCE_MS'] ?? 60_000);

/** Software GPU emulation, spare renderers and the pages behind each window's toolbar take a third of a test's CPU time. */
const CHROMIUM_FLAGS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-features=InitialWebUI,PreloadTopChromeWebUI,SpareRendererForSitePerProcess,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,WebUIOmniboxPopup',
];

export async function launch(name: 'chrome' | 'firefox' = 'chrome', flags: string[] = []): Promise<Browser> {
  const executablePath = name === 'chrome' ? '/usr/bin/chromium' : '/usr/bin/firefox-esr';
  const args = name === 'chrome' ? [...CHROMIUM_FLAGS, ...flags] : flags;
  return puppeteer.launch({ browser: name, executablePath, headless: true, args, timeout: 180_000, protocolTimeout: 600_000 });
}

/** What a page is told instead of the truth, by the path of the request. */
export type Told = Record<string, (truth: Response) => Promise<string>>;

/** What a window keeps. */
export interface Storage {
  /** That of somebody else, with whom it shares everything. */
  context?: BrowserContext;
  /** How many bytes there is room for. */
  quota?: number;
}

/** A window with its own storage, in which somebody sits. */
export class Person {
  /** Errors that the browser has shown. */
  readonly errors: string[] = [];

  private constructor(
    readonly name: string,
    readonly page: Page,
  ) {}

  static async at(browser: Browser, link: string, name: string, told: Told = {}, { context, quota }: Storage = {}): Promise<Person> {
    const page = await (context ?? (await browser.createBrowserContext())).newPage();
    if (quota !== undefined) {
      const devices = await page.createCDPSession();
      await devices.send('Storage.overrideQuotaForOrigin', { origin: new URL(link).origin, quotaSize: quota });
    }
    const person = new Person(name, page);
    page.setDefaultTimeout(PATIENCE_MS);
    await page.setViewport({ width: 1_100, height: 760 });
    page.on('pageerror', (error) => person.errors.push(`exception: ${(error as Error).stack ?? error}`));
    page.on('console', (said) => {
      if (said.type() === 'error') person.errors.push(said.text());
    });
    await serveBuilt(page, told);
    await page.evaluateOnNewDocument(() => {
      const watch = new MutationObserver(() => {
        if (!document.querySelector('.message')) return;
        performance.mark('first message');
        watch.disconnect();
      });
      watch.observe(document, { childList: true, subtree: true });
    });
    await page.goto(link);
    await page.waitForSelector('input[name=name]');
    await page.type('input[name=name]', name);
    await page.keyboard.press('Enter');
    await page.waitForSelector('textarea');
    return person;
  }

  /** Waits until something is so in the page. */
  async until<Args extends unknown[]>(what: string, is: (...args: Args) => unknown, ...args: Args): Promise<void> {
    try {
      await this.page.waitForFunction(is as (...args: unknown[]) => unknown, {}, ...args);
    } catch (error) {
      const seen = await this.page.evaluate(() => document.body.textContent);
      throw new Error(`${this.name} waits in vain for ${what}: ${(error as Error).message}\n${seen}\n${this.errors.join('\n')}`);
    }
  }

  /** Waits until the last message in sight says something, with nothing on its way. */
  async sees(text: string): Promise<void> {
    const is = (wanted: string): boolean => {
      const last = [...document.querySelectorAll('.message')].at(-1);
      return last !== undefined && !last.classList.contains('waiting') && last.textContent?.includes(wanted) === true;
    };
    await this.until(`the message ${JSON.stringify(text)}`, is, text);
  }

  async writes(text: string): Promise<void> {
    await this.page.bringToFront();
    await this.page.type('textarea', text);
    await this.page.keyboard.press('Enter');
  }

  /** Presses a button of the message that says something. */
  async presses(label: string, text: string): Promise<void> {
    await this.page.bringToFront();
    await this.until(
      `${label} at ${text}`,
      (wanted: string) => [...document.querySelectorAll('.message')].some((one) => one.textContent?.includes(wanted)),
      text,
    );
    await this.page.evaluate(
      (name, wanted) => {
        const message = [...document.querySelectorAll('.message')].findLast((one) => one.textContent?.includes(wanted));
        const button = [...(message?.querySelectorAll('button') ?? [])].find((one) => one.ariaLabel === name || one.textContent === name);
        (button as HTMLElement).click();
      },
      label,
      text,
    );
  }

  /** Opens the direct chat with the sender of a message. */
  async writesTo(sender: string, text: string): Promise<void> {
    await this.presses('More', text);
    await this.page.locator('[role=menuitem]::-p-text(View sender)').click();
    await this.page.locator('[role=menuitem]::-p-text(Message)').click();
    await this.until('the direct chat', (name) => document.querySelector('main h1')?.textContent === name, sender);
  }

  /** Opens the channel whose row begins with a label. */
  async opens(label: string): Promise<void> {
    await this.page.bringToFront();
    await this.page.locator(`.row[aria-label^="${label}"]`).click();
  }

  /** How long after the page began to connect the first message was there: it connects once it has its token and the edges. */
  firstMessageMs(): Promise<number> {
    return this.page.evaluate(() => {
      const first = performance.getEntriesByName('first message')[0]?.startTime ?? Number.NaN;
      const asked = performance.getEntriesByType('resource') as PerformanceResourceTiming[];
      const ends = asked.filter((one) => /\/(connect|token)$/.test(one.name)).map((one) => one.responseEnd);
      return first - Math.max(...ends.filter((end) => end < first));
    });
  }

  /** All messages in sight, as texts. */
  async messages(): Promise<string[]> {
    return this.page.$$eval('.message', (all) => all.map((one) => one.querySelector('p, em')?.textContent ?? 'a picture'));
  }

  /** How many dots of a colour a screenshot has. */
  async dots(red: number, green: number, blue: number): Promise<number> {
    await this.page.bringToFront();
    const shot = await this.page.screenshot({ encoding: 'base64' });
    const blank = await this.page.browser().newPage();
    const count = await blank.evaluate(
      async (data, wanted) => {
        const bytes = Uint8Array.from(atob(data), (letter) => letter.charCodeAt(0));
        const picture = await createImageBitmap(new Blob([bytes], { type: 'image/png' }));
        const canvas = new OffscreenCanvas(picture.width, picture.height);
        const context = canvas.getContext('2d') as OffscreenCanvasRenderingContext2D;
        context.drawImage(picture, 0, 0);
        const { data: dots } = context.getImageData(0, 0, picture.width, picture.height);
        let count = 0;
        for (let at = 0; at < dots.length; at += 4) if (wanted.every((value, place) => Math.abs((dots[at + place] as number) - value) < 12)) count += 1;
        return count;
      },
      shot,
      [red, green, blue],
    );
    await blank.close();
    return count;
  }
}

/** Intercepts requests, if `PAGE` is set or some responses are to be changed. */
export async function serveBuilt(page: Page, told: Told = {}): Promise<void> {
  if (Object.keys(told).length === 0 && !BUILT) return;
  await page.setRequestInterception(true);
  page.on('request', (request) => void answer(request, told));
}

/** Serves the service worker from `PAGE`, if that is set. The browser requests it on behalf of no page. */
export async function serveBuiltServiceWorker(browser: Browser): Promise<void> {
  if (!BUILT) return;
  const session = await browser.target().createCDPSession();
  const response = { responseCode: 200, responseHeaders: [{ name: 'content-type', value: 'text/javascript' }] };
  const body = readFileSync(join(BUILT, 'service-worker.js'), 'base64');
  session.on('Fetch.requestPaused', ({ requestId }) => session.send('Fetch.fulfillRequest', { requestId, ...response, body }).catch(() => {}));
  await session.send('Fetch.enable', { patterns: [{ urlPattern: '*/service-worker.js' }] });
}

async function answer(request: HTTPRequest, told: Told): Promise<void> {
  const { pathname } = new URL(request.url());
  const type = { '/app.js': 'text/javascript', '/app.css': 'text/css', '/simplified.json': 'application/json' }[pathname];
  if (BUILT && type) return request.respond({ contentType: type, body: readFileSync(join(BUILT, pathname)) });
  const change = told[pathname];
  if (!change) return request.continue();
  // Firefox gives no access to bodies, so that of a GET is not asked for.
  const body = request.method() === 'GET' ? null : (request.postData() ?? null);
  const truth = await fetch(request.url(), { method: request.method(), headers: request.headers(), body });
  await request.respond({ contentType: 'application/json', body: await change(truth) });
}
