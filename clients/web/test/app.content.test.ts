// The content of messages in the web app, and the actions on them: text, attachments, pictures, reactions, replies and deletion.
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Page } from 'puppeteer-core';
import { reactionKey } from '../src/index.ts';
import { DESKTOP, Group, User, unique, WIDTHS } from './app.ts';
import { launch } from './browser.ts';
import { act, at, boxHas, delivered, fill, gone, stored } from './compose.ts';
import { intercept, LOCATION, photo, VOICE } from './files.ts';
import { openAccount, submit } from './shell.ts';

const browser = await launch();
const directory = mkdtempSync(join(tmpdir(), 'pictures-'));
after(async () => {
  await browser.close();
  rmSync(directory, { recursive: true });
});

/** Two frames of one pixel. */
const GIF = Buffer.from(`47494638396101000100800000ff00000000ff${'21f904000a0000002c0000000001000100000202440100'.repeat(2)}3b`, 'hex');
/** The same with a header that declares 30,000 x 30,000 pixels. */
const HUGE = Buffer.concat([GIF.subarray(0, 6), Buffer.from('30753075', 'hex'), GIF.subarray(10)]);
const SVG = Buffer.from('<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"/>');

/** A square PNG whose left half is transparent, and whose right half is noise that does not compress. */
async function png(user: User, side: number): Promise<Buffer> {
  const url = await user.page.evaluate((side) => {
    const canvas = Object.assign(document.createElement('canvas'), { width: side, height: side });
    const noise = new ImageData(side / 2, side);
    for (let index = 0; index < noise.data.length; index += 1) noise.data[index] = index % 4 === 3 ? 255 : Math.random() * 256;
    canvas.getContext('2d')?.putImageData(noise, side / 2, 0);
    return canvas.toDataURL();
  }, side);
  return Buffer.from(url.split(',')[1] as string, 'base64');
}

function offer(user: User, how: 'paste' | 'drop', name: string, bytes: Buffer): Promise<void> {
  const dispatch = (box: Element, how: string, name: string, base64: string): void => {
    const data = new DataTransfer();
    data.items.add(new File([Uint8Array.from(atob(base64), (char) => char.charCodeAt(0))], name));
    const init = { bubbles: true, cancelable: true, clipboardData: data, dataTransfer: data };
    box.dispatchEvent(how === 'paste' ? new ClipboardEvent(how, init) : new DragEvent(how, init));
  };
  return user.page.$eval('textarea', dispatch, how, name, bytes.toString('base64'));
}

const alphaOfCorner = (user: User, selector: string): Promise<number | undefined> =>
  user.page.$eval(selector, async (picture) => {
    await (picture as HTMLImageElement).decode();
    const canvas = new OffscreenCanvas(1, 1).getContext('2d');
    canvas?.drawImage(picture as HTMLImageElement, 0, 0);
    return canvas?.getImageData(0, 0, 1, 1).data[3];
  });

const edges = (user: User, selector: string): Promise<DOMRect> => user.page.$eval(selector, (element) => element.getBoundingClientRect().toJSON());

test('the cache of pictures', async (context) => {
  const [name, bobName] = [unique('ann'), unique('bob')];
  const group = await Group.create([bobName, name]);
  const ann = await User.signIn(context, browser, DESKTOP, name, group.url('general'));
  const downloads: string[] = [];
  const count = (page: Page): unknown =>
    page.on('request', (request) => request.method() === 'GET' && /signature=/i.test(request.url()) && downloads.push(request.url()));
  count(ann.page);
  const shows = (page: Page, place: string): Promise<unknown> =>
    page.waitForFunction((selector) => document.querySelector<HTMLImageElement>(selector)?.naturalWidth, {}, `${at(place)} .picture img`);
  const post = async (caption: string): Promise<string> => {
    await offer(ann, 'drop', 'a.gif', GIF);
    await ann.page.waitForSelector('.attachments .thumbnail');
    await ann.send(caption);
    const { place } = await delivered(ann, group, caption);
    await shows(ann.page, place);
    return place;
  };
  const recall = (place: string): Promise<unknown> => group.api('POST', `channels/general/messages/${place}/recall`);
  const hasEntries = async (wanted: number, event: string): Promise<boolean> =>
    dispatchEvent(new Event(event)) && (await (await caches.open('throng pictures')).keys()).length === wanted;
  const holds = (entries: number, event = ''): Promise<void> => ann.until(`${entries} cached pictures`, hasEntries, entries, event);
  // Replaces the timers of a minute by an event.
  await ann.page.evaluateOnNewDocument(
    '{ const real = setInterval; setInterval = (run, ms) => (ms === 60000 ? addEventListener("minute", run) : real(run, ms)); }',
  );
  const [shown, offline, elsewhere, kept] = [await post('one'), await post('two'), await post('three'), await post('four')];

  await context.test('a reload downloads nothing', async () => {
    await ann.page.reload();
    for (const place of [shown, offline, elsewhere, kept]) await shows(ann.page, place);
    assert.equal(downloads.length, 4);
  });
  await context.test('a recall evicts a picture on screen, at the next start, and in another channel', async () => {
    await recall(shown);
    await holds(3);
    await ann.page.goto('about:blank');
    await recall(offline);
    await ann.page.goto(group.url('other'));
    await ann.placed();
    await holds(2);
    await recall(elsewhere);
    await holds(1, 'minute');
  });
  await context.test('another user downloads a copy, which a sign-out deletes', async () => {
    const tab = await ann.page.browserContext().newPage();
    const bob = await User.visitIn(context, tab, DESKTOP, bobName, group.url('general'));
    count(tab);
    await submit(bob, 'name', bobName);
    await shows(tab, kept);
    assert.equal(downloads.length, 5);
    await holds(2);
    await openAccount(bob, 'Sign out');
    await tab.waitForSelector('form.choose');
    await tab.close();
    await holds(1);
  });
  await context.test('the oldest of 200 is evicted, and a kick evicts the user’s', async () => {
    await ann.open(group, 'general');
    await shows(ann.page, kept);
    await ann.page.evaluate(async () => {
      const cache = await caches.open('throng pictures');
      for (let id = 1; id < 200; id += 1) await cache.put(`/pictures?owner=cy&id=${id}`, new Response());
    });
    await post('five');
    await holds(200);
    const own = await ann.page.evaluate(async () => (await (await caches.open('throng pictures')).keys()).at(-1)?.url ?? '');
    await group.api('DELETE', `members/${name}`);
    await holds(199);
    // Like a picture that was off screen at the kick.
    await ann.page.evaluate(async (url) => (await caches.open('throng pictures')).put(url, new Response()), own);
    await holds(199, 'minute');
  });
});

for (const width of WIDTHS) {
  test(`attachments and pictures at ${width} px`, async (context) => {
    const [name, bobName] = [unique('ann'), unique('bob')];
    const group = await Group.create([name, bobName]);
    const ann = await User.signIn(context, browser, width, name, group.url('general'));
    const bob = await User.signIn(context, browser, width, bobName, group.url('general'));
    const [small, large] = [await png(ann, 120), await png(ann, 400)];
    const choose = async (files: Record<string, Buffer | string>): Promise<void> => {
      for (const [file, bytes] of Object.entries(files)) writeFileSync(join(directory, file), bytes);
      const [chooser] = await Promise.all([ann.page.waitForFileChooser(), ann.press('Attach files')]);
      await chooser.accept(Object.keys(files).map((file) => join(directory, file)));
      await ann.page.waitForSelector('.attachments');
    };
    const sendWith = async (caption: string) => {
      await ann.send(caption);
      const { place } = await delivered(ann, group, caption);
      const { files } = await group.api<{ files: { url: string }[] }>('GET', `channels/general/messages/${place}/files`);
      return { place, urls: files.map(({ url }) => url) };
    };
    const bytesAt = async (url = ''): Promise<Buffer> => Buffer.from(await (await fetch(url)).arrayBuffer());
    const downloads = await browser.target().createCDPSession();
    const downloadPath = mkdtempSync(join(directory, 'saved-'));
    const browserContextId = bob.page.browserContext().id ?? '';
    await downloads.send('Browser.setDownloadBehavior', { behavior: 'allowAndName', browserContextId, downloadPath, eventsEnabled: true });

    await context.test('a photo without its location, a PDF and a voice note reach another user, and nothing jumps while they load', async () => {
      const gate = { open: (_: boolean): void => {} };
      const opened = new Promise<boolean>((open) => Object.assign(gate, { open }));
      const held = await intercept(bob, ['Fetch', 'XHR', 'Media'], () => opened);
      await choose({ 'view.jpg': await photo(ann), 'report.pdf': '%PDF-1.4', 'voice.wav': VOICE });
      const { place, urls } = await sendWith('holiday');
      for (const url of urls) assert.ok(!(await bytesAt(url)).includes(LOCATION));
      const sizes = (): Promise<number[][]> =>
        bob.page.$$eval(`${at(place)}, ${at(place)} :is(.picture, audio, .file)`, (all) => all.map((one) => [one.clientWidth, one.clientHeight]));
      await bob.until('the URLs', () => document.querySelector('.picture:empty') && document.querySelector('audio[src]'));
      const before = await sizes();
      gate.open(true);
      await bob.until(
        'the files',
        () => document.querySelector<HTMLImageElement>('.picture img')?.naturalWidth && document.querySelector('audio')?.duration === 1,
      );
      assert.deepEqual([await sizes(), before[1]], [before, [225, 300]]);
      await held.detach();
      await bob.shoot('attachments');
      await bob.click('.picture');
      await bob.until('the whole photo, upright', () => document.querySelector<HTMLImageElement>('dialog img')?.naturalHeight === 4_000);
      await bob.page.keyboard.press('Escape');
      await bob.page.waitForSelector('.picture:focus');
      const saved = new Promise<string>((done) => downloads.on('Browser.downloadProgress', ({ state, guid }) => state !== 'inProgress' && done(guid)));
      await bob.press('Download report.pdf');
      assert.equal(readFileSync(join(downloadPath, await saved), 'utf8'), '%PDF-1.4');
    });
    await context.test('SVG and HTML run no script, also when their URL is opened', async () => {
      const script = '<script>console.error("ran")</script>';
      await choose({ 'a.svg': `<svg xmlns="http://www.w3.org/2000/svg">${script}</svg>`, 'a.html': script });
      const { place, urls } = await sendWith('scripts');
      await bob.sees(`${at(place)} .file`, 'a.svg');
      assert.equal(urls.length, 2);
      // The browser saves the file instead of opening it.
      for (const url of urls) await assert.rejects(bob.page.goto(url), /ERR_ABORTED/);
      assert.deepEqual(bob.errors, []);
      await bob.page.goto('about:blank');
    });
    await context.test('dropped and pasted pictures keep their transparency and frames, and form a gallery until they are deleted', async () => {
      await offer(ann, 'drop', 'large.png', large);
      await offer(ann, 'paste', 'moving.gif', GIF);
      await ann.until('two previews', () => document.querySelectorAll('.attachments .thumbnail').length === 2);
      assert.equal(await alphaOfCorner(ann, '.attachments .thumbnail'), 0);
      const { place, urls } = await sendWith('both');
      assert.deepEqual(await bytesAt(urls.at(-1)), GIF);
      await group.api('PUT', `channels/general/messages/${place}`, { by: name, text: '' });
      await group.say('general', bobName, 'nice', { quote: { place } });
      await ann.sees('.quote', 'Photo');
      await ann.click(`${at(place)} .picture`);
      await ann.page.waitForSelector('dialog img[alt="large.png"]');
      await ann.page.keyboard.press('ArrowRight');
      await ann.page.waitForSelector('dialog img[alt="moving.gif"]');
      await ann.until('the frames', () => document.querySelector<HTMLImageElement>('dialog img')?.naturalWidth);
      await group.api('POST', `channels/general/messages/${place}/recall`);
      await gone(ann, `dialog, ${at(place)} .picture`);
    });
    await context.test('a failed upload holds its message until a retry, and a reload warns and keeps the caption', async () => {
      let passes: Promise<boolean> | boolean = false;
      const store = await intercept(ann, ['XHR'], () => passes);
      await choose({ 'first.txt': 'text' });
      await ann.sees('.attachments', 'The file storage cannot be reached.');
      await ann.send('late');
      await ann.sees('.attachments', 'Waiting to send: late');
      passes = true;
      await ann.press('Retry');
      await delivered(ann, group, 'late');
      passes = new Promise(() => {});
      await choose({ 'second.txt': 'text' });
      await ann.send('never');
      await ann.sees('.attachments', 'Waiting to send: never');
      const warnings: string[] = [];
      ann.page.once('dialog', (dialog) => warnings.push(dialog.type()) && dialog.accept());
      await ann.page.reload();
      await store.detach();
      await boxHas(ann, 'never');
      assert.deepEqual([warnings, (await stored(group)).at(-1)?.text], [['beforeunload'], 'late']);
      ann.errors.splice(0, Number.POSITIVE_INFINITY, ...ann.errors.filter((error) => !error.includes('ERR_FAILED')));
    });
    await context.test('empty and oversized files are refused, and a photo that may keep its location waits for the user', async () => {
      await offer(ann, 'drop', 'nothing', Buffer.alloc(0));
      await ann.sees('.toast', 'is empty');
      await ann.press('Dismiss');
      writeFileSync(join(directory, 'large.zip'), '');
      truncateSync(join(directory, 'large.zip'), 101 * 2 ** 20);
      await (await ann.page.$('input[type=file]'))?.uploadFile(join(directory, 'large.zip'));
      await ann.sees('.attachments', 'The limit is 100 MB.');
      assert.equal(await ann.page.$('.attachments .link'), null, 'a retry cannot help');
      await ann.press('Remove large.zip');
      await offer(ann, 'drop', 'cut\u202e.png', small.subarray(0, 40));
      await ann.sees('.attachments', 'may contain its location');
      await ann.press('Remove cut.png');
      await gone(ann, '.toast, .attachments');
    });
    await context.test('a picture in the body of a message has a large view, and a thumbnail in quotes', async () => {
      const message = { body: small.toString('base64'), qualities: { content_type: 'image/png' } };
      const { place } = await group.api<{ place: string }>('POST', 'channels/general/messages', message);
      await group.say('general', bobName, 'old', { quote: { place } });
      await ann.page.waitForSelector('.quote .thumbnail');
      await ann.click(`${at(place)} .picture`);
      await ann.page.waitForSelector('.large-view img');
      await ann.press('Close');
    });
    await context.test('a bad picture of another client is not shown, and keeps the size of its header', async () => {
      let place = '';
      for (const bytes of [HUGE, SVG, small.subarray(0, 40)]) {
        const message = { body: bytes.toString('base64'), qualities: { content_type: bytes === SVG ? 'image/svg+xml' : 'image/png' } };
        ({ place } = await group.api<{ place: string }>('POST', 'channels/general/messages', message));
        await ann.sees(at(place), 'This picture cannot be shown.');
        if (bytes === HUGE) assert.equal(await ann.page.$(`${at(place)} .picture`), null, 'it is never given to the decoder');
      }
      assert.equal(await ann.page.$eval(`${at(place)} .picture`, (picture) => picture.clientHeight), 120);
      await ann.shoot('pictures');
    });
    await context.test('a narrow picture is no taller than others', async () => {
      const narrow = Buffer.concat([GIF.subarray(0, 6), Buffer.from('1e00a00f', 'hex'), GIF.subarray(10)]);
      const message = { body: narrow.toString('base64'), qualities: { content_type: 'image/gif' } };
      const { place } = await group.api<{ place: string }>('POST', 'channels/general/messages', message);
      await ann.page.waitForSelector(at(place));
      assert.equal(await ann.page.$eval(`${at(place)} .picture`, (picture) => picture.clientHeight), 300);
    });
    await context.test('a message that fails to render leaves the others alone', async () => {
      await ann.page.evaluate('URL.createObjectURL = () => { throw new Error("provoked"); }');
      await group.api('POST', 'channels/general/messages', { body: GIF.toString('base64'), qualities: { content_type: 'image/gif' } });
      await group.say('general', name, 'still here');
      await ann.sees('.log', 'This message cannot be shown.');
      await ann.sees('.message', 'still here');
      await ann.page.reload();
      await ann.placed();
      ann.errors.splice(0, Number.POSITIVE_INFINITY, ...ann.errors.filter((error) => !error.includes('provoked')));
    });
    await context.test('a scroll event after leaving the channel throws nothing', async () => {
      const log = await ann.page.$('.log');
      await ann.open(group, 'other');
      await log?.evaluate((left) => left.dispatchEvent(new Event('scroll')));
      await ann.frames();
      assert.deepEqual(ann.errors, []);
    });
  });

  test(`text, reactions and actions at ${width} px`, async (context) => {
    const [name, bobName] = [unique('ann'), unique('Bartholomew-Alexander')];
    const group = await Group.create([name, bobName]);
    const ann = await User.signIn(context, browser, width, name, group.url('general'));
    const bob = await User.signIn(context, browser, width, bobName, group.url('general'));
    const ok = await group.say('general', bobName, 'ok');

    await context.test('a short message takes reactions, and shows who reacted', async () => {
      await ann.page.locator(at(ok)).hover();
      await ann.press('Add reaction', at(ok));
      await ann.page.waitForSelector('dialog input:focus');
      await ann.type('fire');
      await ann.page.waitForSelector('.grid [aria-label="heart on fire"]');
      assert.equal(await ann.page.$eval('.grid button', (first) => first.textContent), '🔥');
      await ann.page.$eval('dialog input', (input) => input.select());
      await ann.type('avocado');
      await ann.press('avocado');
      await ann.page.waitForSelector('textarea:focus');
      await bob.sees('.chip[aria-pressed=false]', '🥑 1');
      await bob.click('.chip');
      await ann.sees('.chip[aria-pressed=true]', '🥑 2');
      await act(ann, ok, 'See who reacted');
      await ann.sees('.reactors', bobName);
      await ann.press('Close');
      await bob.click('.chip[aria-pressed=true]');
      await ann.sees('.chip', '🥑 1');
    });
    await context.test('an extension key is not shown as a reaction; an edit by the back end is marked', async () => {
      await group.api('POST', `channels/general/messages/${ok}/expansion`, { by: bobName, set: { [reactionKey('🤡', name)]: '' } });
      await group.api('PUT', `channels/general/messages/${ok}`, { by: bobName, text: 'ok' });
      await ann.sees(at(ok), 'ok(edited)');
      assert.equal(await ann.page.$eval('.reactions', (chips) => chips.textContent), '🥑 1');
    });
    await context.test('an edit shows no typing, and a message ends it', async () => {
      await act(bob, ok, 'Edit');
      await bob.send('ay');
      await ann.sees(at(ok), 'okay');
      assert.equal(await ann.page.$eval('.typing', (line) => line.textContent), '');
      await boxHas(bob, '');
      await Promise.all([ann.sees('.typing', 'is typing'), fill(bob, 'typed')]);
      await bob.page.keyboard.press('Enter');
      await ann.sees('.message', 'typed');
      await ann.frames();
      assert.equal(await ann.page.$eval('.typing', (line) => line.textContent), '');
    });
    await context.test('the keyboard deletes an own message, after a question', async () => {
      const { place } = await delivered(bob, group, 'typed');
      await bob.page.focus(at(ok));
      await bob.frames();
      await bob.page.keyboard.press('ArrowDown');
      await bob.page.waitForSelector(`${at(place)}:focus`);
      for (const key of ['Tab', 'Tab', 'Tab', 'Tab', 'Tab', 'Enter'] as const) await bob.page.keyboard.press(key);
      await bob.sees('dialog', 'Delete this message?');
      await bob.page.keyboard.press('Enter');
      await ann.sees(at(place), 'This message was deleted.');
      await gone(bob, 'dialog');
    });
    await context.test('a tap shows the actions: a member hides, and a moderator deletes', async () => {
      const [mine, spam] = [await group.say('general', name, 'mine'), await group.say('general', bobName, 'spam')];
      await bob.sees('.message', 'spam');
      await bob.frames();
      await bob.page.tap(`${at(mine)} .content`);
      await bob.press('More', at(mine));
      await bob.sees('.menu', 'Hide for me');
      assert.doesNotMatch(await bob.page.$eval('.menu', (menu) => menu.textContent), /Delete|Edit/);
      await bob.press('Hide for me');
      await bob.press('Hide');
      await gone(bob, at(mine));
      await act(bob, spam, 'Reply');
      await act(ann, spam, 'Delete');
      await ann.press('Delete');
      // With the message between them hidden, both deleted ones share a row.
      await bob.sees(at(spam), 'Several messages were deleted.');
      await bob.sees('.about', 'Deleted message');
      await ann.sees(at(mine), 'mine');
    });
    await context.test('text keeps its meaning, and a link shows where it leads', async () => {
      const text = '[https://bank.test](https://evil.test/) <b>x</b> **bold**\n\nمرحبا\n\n2024. A year\n\n```do not drop\ncode\n```\n> quote\n- item\n\n  end';
      const { place } = await group.api<{ place: string }>('POST', 'channels/general/messages', { text });
      await ann.sees(`${at(place)} .label`, 'App');
      await ann.sees('.text a[href="https://evil.test/"]', 'https://bank.test (evil.test)');
      await ann.sees('.text p', '<b>x</b>');
      await ann.sees('.text strong', 'bold');
      await ann.sees('.text p:dir(rtl)', 'مرحبا');
      await ann.sees('.text pre', 'do not drop\ncode');
      assert.equal(await ann.page.$eval('.text ol li', (item) => getComputedStyle(item).listStyleType), '"2024. "');
      await ann.shoot('text');
    });
    await context.test('neither a mention nor an edit changes the side of a text', async () => {
      await group.api('POST', 'members', { users: ['مريم'] });
      const asked = await group.say('general', name, '@مريم please check', { mentions: { users: ['مريم'] } });
      await ann.sees(`${at(asked)} p:dir(ltr)`, 'please check');
      if (width === DESKTOP) await ann.sees('.row .summary:dir(ltr)', 'please check');
      await act(ann, asked, 'Edit');
      await fill(ann, 'شكرا');
      await ann.page.keyboard.press('Enter');
      await ann.sees(at(asked), 'شكرا(edited)');
      assert.equal((await edges(ann, `${at(asked)} .text`)).right, (await edges(ann, `${at(asked)} .content`)).right);
    });
    await context.test('a mention keeps the marks in a name, and leaves the avatar in place', async () => {
      const odd = '*دانة*_x_';
      await group.api('POST', 'members', { users: [odd] });
      const id = await group.say('general', bobName, `@${name} meet @${odd}`, { mentions: { users: [name, odd] } });
      await ann.page.waitForSelector(at(id));
      await ann.frames();
      await ann.shoot('mention');
      const below = await ann.page.$eval(
        at(id),
        (row) => Number(row.querySelector('.avatar')?.getBoundingClientRect().bottom) - row.getBoundingClientRect().bottom,
      );
      assert.ok(below <= 0, `the avatar ends ${below} px below its message`);
      await ann.sees(`${at(id)} .mention`, `@${odd}`);
    });
    await context.test('the label of the "New" line covers no text', async () => {
      await act(ann, ok, 'More');
      await ann.press('Mark unread');
      await ann.page.waitForSelector('.log .unread');
      const right = await ann.page.$eval('.log .unread', (line) => {
        const label = new Range();
        label.selectNodeContents(line);
        return label.getBoundingClientRect().right;
      });
      assert.ok(right < (await edges(ann, `${at(ok)} .content`)).left);
      await ann.shoot('new');
    });
    await context.test('the tap that shows the actions presses none of them', async () => {
      await bob.page.setViewport({ width, height: 800, hasTouch: true, isMobile: true });
      await bob.placed();
      const button = await edges(bob, `${at(ok)} [aria-label=Delete]`);
      await bob.page.touchscreen.tap(button.left + 12, button.bottom - 4);
      await bob.page.waitForSelector(`${at(ok)} .tools`, { visible: true });
      await bob.frames();
      assert.equal(await bob.page.$('dialog'), null);
      await bob.page.tap(`${at(ok)} [aria-label=Delete]`);
      await bob.sees('dialog', 'Delete this message?');
    });
  });
}
