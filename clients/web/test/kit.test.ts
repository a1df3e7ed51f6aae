// The React kit, installed from a packed archive and built with Vite into a host page, under React's development build. THRONG is the binary.
import assert from 'node:assert/strict';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { after, before, type TestContext, test } from 'node:test';
import axe from 'axe-core';
import type { Browser } from 'puppeteer-core';
import { DESKTOP, Group, User, unique } from './app.ts';
import { launch } from './browser.ts';
import { api } from './cluster.ts';
import { freePorts, Output, Program, run } from './project.ts';
import { has, keys, lacks, textsOf } from './shell.ts';

const NODE = process.execPath;
const root = mkdtempSync(join(tmpdir(), 'throng-kit-'));
const [project, data] = [join(root, 'examples/kit'), join(root, 'throng-data')];
const VITE = join(project, 'node_modules/vite/bin/vite.js');
const [port] = await freePorts(1);
const origin = `http://localhost:${port}`;
process.env['CLUSTER'] = data;

const MARKUP = '<img src=x onerror=alert(1)>';
const POLICY = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; connect-src 'self' https://127.0.0.1:* ws://127.0.0.1:*";
const HOST = `<div id="host"><a href="#reviews">Reviews</a> <button class="button">Buy</button> <input aria-label="Coupon">
  <span contenteditable role="textbox" aria-label="Note">Note:</span><ul class="row"><li>Tea</li></ul></div>`;
/** The boxes of the example's two users. */
const [ANN, BOB] = ['.throng:nth-child(1)', '.throng:nth-child(2)'] as const;

let browser: Browser;
let serverHtml = '';
const programs: Program[] = [];

function write(path: string, content: string): void {
  mkdirSync(join(project, path, '..'), { recursive: true });
  writeFileSync(join(project, path), content);
}

const page = (head: string, body: string): string =>
  `<!doctype html><html lang="en"><meta charset="utf-8">${head}<title>My shop</title><link rel="icon" href="/face.svg"><link rel="stylesheet" href="/host.css">${body}`;

const entry = (file: string, mount: string): string =>
  `import { StrictMode } from 'react'; import { createRoot, hydrateRoot } from 'react-dom/client'; import '@throng/client/kit.css';
  import { App } from './${file}'; const [root, app] = [document.querySelector('#root') as Element, <StrictMode><App /></StrictMode>]; ${mount};`;

async function buildHost(): Promise<void> {
  cpSync('examples', join(root, 'examples'), { recursive: true, filter: (path) => !/node_modules|package-lock|dist/.test(path) });
  await run('.', 'npm', ['pack', '--pack-destination', root]);
  await run(project, 'npm', ['install', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund']);

  // Node itself imports the package, where any use of the DOM would throw.
  await run(project, NODE, [VITE, 'build', '--ssr', 'src/App.tsx', '--outDir', 'server']);
  const render = `import { createElement } from 'react'; import { renderToString } from 'react-dom/server'; import { App } from './server/App.js';
    console.warn = console.error = (warning) => { throw new Error(warning); }; console.log(renderToString(createElement(App)));`;
  serverHtml = (await run(project, NODE, ['--input-type=module', '--eval', render])).trim();

  cpSync('test/kit/Parts.tsx', join(project, 'src/Parts.tsx'));
  write('public/host.css', readFileSync('test/kit/host.css', 'utf8'));
  write('public/face.svg', readFileSync('page/src/icon.svg', 'utf8'));
  write('public/plain.html', page('', HOST));
  write('src/hydrate.tsx', entry('App.tsx', 'hydrateRoot(root, app)'));
  write('src/mount.tsx', entry('Parts.tsx', 'createRoot(root).render(app)'));
  write('shop.html', page('', `${HOST}<div id="root">${serverHtml}</div><script type="module" src="/src/hydrate.tsx"></script>`));
  write(
    'parts.html',
    page(`<meta http-equiv="content-security-policy" content="${POLICY}">`, '<div id="root"></div><script type="module" src="/src/mount.tsx"></script>'),
  );
  const build = { rolldownOptions: { input: ['index.html', 'shop.html', 'parts.html'] }, minify: false, cssMinify: true };
  write('test.config.mjs', `export default ${JSON.stringify({ build })}`);
  await run(project, NODE, [VITE, 'build', '--config', 'test.config.mjs'], { NODE_ENV: 'development' });
}

before(async () => {
  const flags = ['--core-nodes', '1', '--supervised', '--election-min-ms=4000', '--web-origin', origin];
  const up = new Program(root, process.env['THRONG'] ?? 'throng', ['up', ...flags]);
  programs.push(up);
  await buildHost();
  const preview = new Program(project, NODE, [VITE, 'preview', '--host', '127.0.0.1', '--port', String(port), '--strictPort'], {
    CLUSTER_JSON: join(data, 'cluster.json'),
  });
  programs.push(preview);
  browser = await launch();
  await Promise.all([preview.has(/Local:/), up.has(/--web-origin/)]);
});

after(async () => {
  await Promise.all([browser?.close(), ...programs.map((program) => program.stop())]);
  rmSync(root, { recursive: true, force: true });
});

/** A warning on the console fails the test too. */
async function visit(context: TestContext, path: string): Promise<User> {
  const user = await User.visit(context, browser, DESKTOP, 'visitor', 'about:blank');
  user.page.on('console', (message) => message.type() === 'warn' && user.errors.push(message.text()));
  await user.page.goto(origin + path);
  return user;
}

const stylesOf = (user: User, selector: string): Promise<string[]> =>
  user.page.$$eval(selector, (all) =>
    all.flatMap((element) =>
      [null, '::after'].map((pseudo) => {
        const style = getComputedStyle(element, pseudo);
        return `${element.localName}.${element.getAttribute('class')} ${[...style].map((name) => `${name}:${style.getPropertyValue(name)}`).join(';')}`;
      }),
    ),
  );

/** Runs in the page. It finds panes and dialogs that leave their box or scroll sideways. */
function overflowing(): string[] {
  const panes = document.querySelectorAll('.throng :is(.app, .bar, .log, .replies, .row, .composer, .suggestions, .toast, dialog)');
  const overflows = (pane: Element): boolean => {
    const [inner, box] = [pane.getBoundingClientRect(), (pane.closest('.throng') as Element).getBoundingClientRect()];
    const isOutside = inner.left < box.left || inner.right > box.right + 1 || inner.top < box.top || inner.bottom > box.bottom + 1;
    return pane.checkVisibility({ visibilityProperty: true }) && (isOutside || pane.scrollWidth > pane.clientWidth + 1);
  };
  return [...panes].filter(overflows).map((pane) => `${pane.className} overflows`);
}

async function audit(user: User, screen: string): Promise<void> {
  await user.frames();
  await user.shoot(`kit-${screen}`);
  if (!(await user.page.evaluate(() => 'axe' in window))) await user.page.evaluate(axe.source);
  const violations = await user.page.evaluate(async () => {
    const results = await (window as unknown as { axe: typeof axe }).axe.run('.throng', { resultTypes: ['violations'], preload: false });
    const serious = results.violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
    return serious.flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html.slice(0, 200)} ${failureSummary}`));
  });
  assert.deepEqual([...violations, ...(await user.page.evaluate(overflowing))], []);
}

test('the manual shows the example, which has at most 30 lines and passes the type check with the package', async () => {
  const [app, main] = ['App', 'main'].map((name) => readFileSync(`examples/kit/src/${name}.tsx`, 'utf8')) as [string, string];
  assert.ok((app + main).trim().split('\n').length <= 30);
  assert.ok(readFileSync('../../docs/clients/kit.md', 'utf8').includes(app));
  const installed = join(project, 'node_modules/@throng/client/dist/kit');
  assert.match(readFileSync(join(installed, 'index.js'), 'utf8'), /^'use client';/);
  assert.match(readFileSync(join(installed, 'licenses.txt'), 'utf8'), /markdown-it/);
  assert.ok(!existsSync(join(project, 'node_modules/lucide-react')));
  await run(project, NODE, [resolve('node_modules/typescript/bin/tsc')]);
});

test('two users chat in two boxes of a page that a server has rendered', async (context) => {
  assert.equal(serverHtml.match(/class="throng"/g)?.length, 2);
  const group = await Group.create(['ann', 'bob', 'u-1', 'u-2']);
  const names = { ann: 'Ann Lee', bob: 'Bob Ray', 'u-1': 'Kim', 'u-2': 'Kim' };
  await Promise.all(Object.entries(names).map(([user, name]) => api('PATCH', `../users/${user}/profile`, { display_name: name })));
  const user = await visit(context, '/plain.html');
  const hostStyles = await stylesOf(user, '#host, #host *');
  await user.page.goto(`${origin}/shop.html`);
  const boxHas = (box: string, text: string): Promise<void> =>
    user.until(`“${text}” in the composer`, (box, text) => document.querySelector<HTMLTextAreaElement>(`${box} textarea`)?.value === text, box, text);

  await context.test('they mount without taking the focus, and each has its own route', async () => {
    for (const box of [ANN, BOB]) await has(user, `${box} .row`);
    assert.ok(await user.page.evaluate(() => document.activeElement === document.body));
    assert.deepEqual(await user.page.$$eval('.throng', (all) => all.map((box) => `${box.clientWidth} ${box.clientHeight}`)), ['400 500', '400 500']);
    await user.click(`${ANN} .row[aria-label^=general]`);
    await Promise.all([has(user, `${ANN} textarea:focus`), has(user, `${BOB} .at-home`)]);
    await audit(user, 'list');
    await user.click(`${BOB} .row[aria-label^=general]`);
    await has(user, `${BOB} textarea:focus`);
  });

  await context.test('mentions, typing lines and quotes show display names, and drafts stay apart', async () => {
    await user.type('draft');
    await user.click(`${ANN} textarea`);
    await user.type('Hello @Ra');
    await user.sees(`${ANN} [role=option]`, 'Bob Ray');
    await user.sees(`${BOB} .typing`, 'Ann Lee is typing…');
    assert.deepEqual(await textsOf(user, '[role=option]'), ['Bob Ray']);
    await keys(user, 'Enter');
    await Promise.all([boxHas(ANN, 'Hello @Bob Ray '), boxHas(BOB, 'draft')]);
    await keys(user, 'Enter');
    await user.sees(`${BOB} .message.highlighted`, 'Hello @Bob Ray');
    await user.page.focus(`${BOB} .message`);
    await user.press('Reply', BOB);
    await keys(user, 'Enter');
    await user.sees(`${ANN} .quote`, 'Ann LeeHello @Bob Ray');
    await user.click(`${ANN} textarea`);
    await keys(user, 'ArrowUp');
    await boxHas(ANN, 'Hello @Bob Ray');
    await keys(user, 'Escape');
    await audit(user, 'chat');
  });

  await context.test('two people with one display name are both mentioned', async () => {
    for (const picks of [['Enter'], ['ArrowDown', 'Enter']]) {
      await user.type('@Ki');
      await has(user, '[role=option]:nth-child(2) .tag');
      await keys(user, ...picks);
    }
    await keys(user, 'Enter');
    await user.sees(`${BOB} .mention`, '@Kim');
    const { messages } = await group.api<{ messages: { text: string }[] }>('GET', 'channels/general/messages');
    assert.deepEqual(
      messages.map(({ text }) => text),
      ['Hello @bob', 'draft', '@u-1 @u-2'],
    );
  });

  await context.test('menus and dialogs stay in their box, and offer nothing that needs a back end or an address', async () => {
    await user.press('Channel actions', ANN);
    await user.sees('[role=menuitem]', 'Who can join');
    assert.doesNotMatch((await textsOf(user, '[role=menuitem]')).join(), /Slow mode|Delete channel|Copy link|Invite people/);
    await audit(user, 'menu');
    await user.press('Notifications');
    await has(user, `${ANN} dialog .levels`);
    assert.equal(await user.page.$eval('dialog', (dialog) => getComputedStyle(dialog).backgroundColor), 'rgb(255, 255, 255)');
    await audit(user, 'dialog');
    await user.click('#host input');
    await user.page.keyboard.type('a');
    await user.click('dialog h2');
    await keys(user, 'Escape');
    await lacks(user, 'dialog');
    await user.press('Emoji', BOB);
    await user.type('rocket');
    await user.click('.emoji-picker [aria-label=rocket]');
    await boxHas(BOB, '🚀');
  });

  await context.test('the host keeps its typing, shortcuts, title, address and styles', async () => {
    for (const field of ['#host input', '#host [contenteditable]']) {
      await user.click(field);
      await keys(user, 'End', 'x', 'Alt+ArrowDown');
    }
    await user.click('#host button');
    await keys(user, 'y', 'Control+k');
    const state = await user.page.evaluate(() => [
      document.querySelector('input')?.value,
      document.querySelector('[contenteditable]')?.textContent,
      document.activeElement?.textContent,
      ...Array.from(document.querySelectorAll('textarea'), (box) => `${box.placeholder}: ${box.value}`),
      document.title,
      location.href,
    ]);
    assert.deepEqual(state, ['ax', 'Note:x', 'Buy', 'Message #general: ', 'Message #general: 🚀', 'My shop', `${origin}/shop.html`]);
    await user.page.$eval('[contenteditable]', (note) => note.replaceChildren('Note:'));
    await user.page.$eval('#host button', (button) => button.blur());
    await user.page.mouse.move(0, 0);
    assert.deepEqual(await stylesOf(user, '#host, #host *'), hostStyles);
  });

  await context.test('the host’s rules do not reach into a box', async () => {
    const parts = `${ANN} :is(.app, .row, .avatar, .bar *, .message, .message p, .quote, textarea)`;
    const withRules = await stylesOf(user, parts);
    await user.page.$eval('link[href="/host.css"]', (link) => link.remove());
    assert.deepEqual(await stylesOf(user, parts), withRules);
  });
});

test('the components work one by one, customized, in Chinese and under a strict policy', async (context) => {
  const [own, other] = [unique('id'), unique('id')];
  const group = await Group.create([own, other]);
  await api('PATCH', `../users/${other}/profile`, { display_name: MARKUP, avatar_url: `${origin}/face.svg` });
  await api('PATCH', `../users/${own}/profile`, { display_name: '王小明' });
  const first = await group.say('general', other, `${MARKUP} @${own}`, { mentions: { users: [own] } });
  await group.say('general', own, '{"id":7}', { content_type: 'application/x-order' });
  await group.say('other', other, `你好 @${own}`);
  const { group: chat } = await api<{ group: string }>('PUT', `../direct/${own}/${other}`);
  await api('POST', `${chat}/channels/chat/messages`, { sender: other, text: '在吗？' });
  const path = `/parts.html?user=${own}&group=${group.name}&root=${first}`;
  const user = await visit(context, path);
  const styleOf = (selector: string, name: string): Promise<string> =>
    user.page.$eval(selector, (one, name) => getComputedStyle(one).getPropertyValue(name), name);

  await user.sees('.open [data-order]', 'Order 7');
  await user.sees('.replies-box .message', `${MARKUP} @王小明`);
  await user.sees('.list .row .title', MARKUP);
  await user.sees('.list .row', '你好 @王小明');
  await user.sees('#badge', '2');
  assert.ok(await user.page.evaluate(() => document.activeElement === document.body));
  await user.until('a picture', () => document.querySelector<HTMLImageElement>('.open .avatar img')?.naturalWidth);
  await has(user, '.open .avatar [data-own-avatar]');
  assert.equal(await user.page.$('img[src=x]'), null);
  assert.doesNotMatch((await textsOf(user, '.throng')).join(), /id-[\da-f]{6}/);
  assert.equal(await styleOf('[data-order]', 'color'), 'rgb(0, 100, 0)', 'a renderer keeps the host’s styles');

  await user.click('.replies-box textarea');
  await user.type('好的');
  await has(user, '.replies-box .send[aria-label=发送][aria-disabled=false]');
  assert.equal(await styleOf('.replies-box .send', 'background-color'), 'rgb(11, 110, 75)');
  await keys(user, 'Enter');
  await Promise.all([user.sees('.open .thread-link', '1 条回复'), user.sees('.replies-box .day', '共 1 条')]);
  await audit(user, 'parts-light');

  await user.page.focus('.open .message');
  await user.press('更多', '.open .message');
  await user.press('Bookmark');
  await user.sees('#saved', MARKUP);

  await user.page.focus('.list .row[aria-label^=other] a');
  await keys(user, 'Enter');
  await Promise.all([user.sees('#route', '"channel":"other"'), user.sees('.open .message', '你好')]);
  await user.click('.list .row:has(.avatar)');
  await user.sees('.open h1', MARKUP);

  await user.page.goto(`${origin}${path}&theme=dark`);
  await Promise.all([user.sees('.open .thread-link', '1 条回复'), user.sees('.replies-box .day', '共 1 条'), user.sees('.list .row', '在吗')]);
  assert.equal(await styleOf('.open', 'background-color'), 'rgb(28, 29, 35)');
  await audit(user, 'parts-dark');
});

test('the kit copes with a failing renderer, a parent without a height, and a sign-out', async (context) => {
  const [own, other] = [unique('id'), unique('id')];
  const group = await Group.create([own, other]);
  await api('PATCH', `../users/${other}/profile`, { display_name: 'Bob Li' });
  const first = await group.say('general', other, 'Hello');
  await group.say('general', other, 'broken', { content_type: 'application/x-order' });
  await group.say('other', other, `@${own}`, { mentions: { users: [own] } });
  const user = await visit(context, `/parts.html?user=${own}&group=${group.name}&root=${first}`);

  await context.test('the message keeps its menu', async () => {
    const broken = '.open .message:has(.gone)';
    await user.sees(broken, '无法显示此消息。');
    await user.page.focus(broken);
    await user.press('更多', broken);
    await user.press('Bookmark');
    await user.sees('#saved', 'broken');
    user.errors.splice(0, Number.POSITIVE_INFINITY, ...user.errors.filter((error) => !/SyntaxError|not valid JSON/.test(error)));
  });

  await context.test('the box has a height of its own, which its panes fill', async () => {
    await user.page.$eval('.throng.open', (box) => (box as HTMLElement).style.setProperty('height', '100%'));
    assert.deepEqual(await user.page.$$eval('.throng.open, .open .app', (all) => all.map((one) => one.clientHeight)), [400, 400]);
    await user.frames();
    assert.deepEqual(await user.page.evaluate(overflowing), []);
  });

  await context.test('a sign-out leaves nothing of the user', async () => {
    await user.click('.open textarea');
    await user.type('secret');
    await user.until('a saved draft', () => Object.values(localStorage).some((table) => table.includes('secret')));
    await user.page.evaluate(() => localStorage.setItem('throng another\ndrafts', '{}'));
    await user.sees('#badge', '1');
    await user.click('#sign-out');
    await lacks(user, '.app');
    await user.frames();
    const stored = await user.page.evaluate(() => [localStorage, sessionStorage].flatMap(Object.keys).filter((key) => key.includes('\n')));
    assert.deepEqual(stored, ['throng another\ndrafts']);
    await user.sees('#badge', '0');
  });
});

test('a box says so if the first connection fails, and the console has the reason', async (context) => {
  const user = await User.visit(context, browser, DESKTOP, 'visitor', 'about:blank', { '/chat/edges': async () => '{}' });
  const log = new Output();
  user.page.on('console', (message) => log.add(message.text()));
  await user.page.goto(`${origin}/shop.html`);
  await Promise.all([has(user, '.throng > [role=alert]'), log.has(/throng: .*invalid `addresses`/)]);
});

test('a box says so if the edge refuses the page’s origin', async (context) => {
  const user = await User.visit(context, browser, DESKTOP, 'visitor', 'about:blank');
  for (const [known, notice] of Object.entries({ '': '.throng > [role=alert]', ann: '.connection' })) {
    await user.page.goto(`http://127.0.0.1:${port}/parts.html?user=ann&group=cafe&root=1-1&known=${known}`);
    await user.sees(notice, '聊天不可用。');
  }
});

test('the unsent text of the user whom the host names is not sent with the token of another', async (context) => {
  const [named, actual] = [unique('id'), unique('id')];
  const group = await Group.create([named, actual]);
  const user = await User.visit(context, browser, DESKTOP, 'visitor', `${origin}/plain.html`);
  const [key, journal] = [`throng ${named}\njournal`, JSON.stringify({ [`${group.name}\ngeneral`]: [{ id: '1', text: 'secret', at: Date.now() }] })];
  await user.page.evaluate((key, journal) => localStorage.setItem(key, journal), key, journal);
  const open = (token: string): Promise<unknown> => user.page.goto(`${origin}/parts.html?user=${token}&group=${group.name}&root=1-1&known=${named}`);
  await open(actual);
  await has(user, '.list .row');
  await user.click('.open textarea');
  await user.type('Hello');
  await keys(user, 'Enter');
  await user.until('a sent message', (key) => localStorage.getItem(key) === '{}', `throng ${actual}\njournal`);
  await open(named);
  await user.until('an empty journal', (key) => localStorage.getItem(key) === '{}', key);
  const { messages } = await group.api<{ messages: { sender: string; text: string }[] }>('GET', 'channels/general/messages');
  assert.deepEqual(
    messages.map(({ sender, text }) => `${sender}: ${text}`),
    [`${actual}: Hello`, `${named}: secret`],
  );
});

test('a box says so if the token is refused, with and without the property `user`', async (context) => {
  const user = await User.visit(context, browser, DESKTOP, 'visitor', 'about:blank', { '/chat/token': async () => '<html>401</html>' });
  for (const [known, notice] of Object.entries({ '': '.throng > [role=alert]', ann: '.connection' })) {
    const log = new Output();
    user.page.on('console', (message) => log.add(message.text()));
    await user.page.goto(`${origin}/parts.html?user=ann&group=cafe&root=1-1&known=${known}`);
    await Promise.all([user.sees(notice, '登录未通过验证'), log.has(/throng: /)]);
  }
});
