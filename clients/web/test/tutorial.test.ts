// Follows docs/tutorial.md and then docs/backend/node-hooks.md in an empty directory, with the pages' own files and commands. THRONG is the binary.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, type TestContext, test } from 'node:test';
import type { Browser, Page } from 'puppeteer-core';
import { DESKTOP, User } from './app.ts';
import { launch } from './browser.ts';
import { freePorts, Program, run } from './project.ts';
import { choose, fill, forgive, has, lacks, submit, textsOf } from './shell.ts';

const scratch = mkdtempSync(join(tmpdir(), 'throng-tutorial-'));
const root = join(scratch, 'empty');
const app = join(root, 'app');
const [pagePort, backEndPort] = (await freePorts(2)) as [number, number];
const PAGE = `http://localhost:${pagePort}`;
const BACK_END = `http://127.0.0.1:${backEndPort}`;
const PICTURE = '../../docs/web-app.webp';
const NPM_OPTIONS = { npm_config_ignore_scripts: 'true', npm_config_prefer_offline: 'true', npm_config_audit: 'false' };
const LINES_MAX = 100;
const CODE_BLOCK = /^```(\w+)\n([\s\S]*?)^```/gm;

const example = JSON.parse(readFileSync('examples/kit/package.json', 'utf8'));
/** The reader gets the latest versions. Here they are fixed, so that a new release cannot fail the test. */
const VERSIONS: Record<string, string> = {
  ...example.dependencies,
  ...example.devDependencies,
  express: '5.3.0',
  'cookie-session': '2.1.1',
  standardwebhooks: '1.4.2',
};
const pin = (word: string): string => word.replace(/^([\w-]+)(@\d+)?$/, (_, name: string) => (VERSIONS[name] ? `${name}@${VERSIONS[name]}` : word));

/** The numbered steps of a page, after its introduction, with free ports and fixed versions. */
const stepsOf = (page: string): string[] =>
  readFileSync(`../../docs/${page}`, 'utf8')
    .replace(/\b(5173|3000)\b/g, (port) => String(port === '5173' ? pagePort : backEndPort))
    .replace(/^npm install .*/gm, (line) => line.split(' ').map(pin).join(' '))
    .split(/^## \d\. /m);

const tutorial = stepsOf('tutorial.md');
const hooks = stepsOf('backend/node-hooks.md');

const programs: Program[] = [];
let browser: Browser | undefined;

after(async () => {
  await Promise.all([browser?.close(), ...programs.map((program) => program.stop())]);
  rmSync(scratch, { recursive: true, force: true });
});

/** Applies a `diff` block: its first `@@` line names the file, and each hunk must match exactly once. */
function patch(diff: string): void {
  const file = join(app, diff.slice('@@ '.length, diff.indexOf('\n')));
  for (const hunk of diff.split(/^@@.*\n/m).slice(1)) {
    const without = (marked: RegExp): string => hunk.replace(marked, '').replace(/^./gm, '');
    const parts = readFileSync(file, 'utf8').split(without(/^\+.*\n/gm));
    assert.equal(parts.length, 2, hunk);
    writeFileSync(file, parts.join(without(/^-.*\n/gm)));
  }
}

/** Writes and edits the files of a step, and returns its shell blocks, of which there must be `count`. */
function follow(step: string | undefined, count: number): string[] {
  const commands: string[] = [];
  for (const [, language, code = ''] of (step ?? '').matchAll(CODE_BLOCK)) {
    if (language === 'sh') commands.push(code.trim());
    else if (language === 'diff') patch(code);
    else writeFileSync(join(app, code.match(/^(?:\/\/|<!--) (\S+)/)?.[1] ?? assert.fail(`no file name in:\n${code}`)), code);
  }
  assert.equal(commands.length, count, `the commands of “${step?.split('\n')[0]}”`);
  return commands;
}

const shell = (cwd: string, commands: string, env: Record<string, string> = {}): Promise<string> => run(cwd, 'sh', ['-ec', commands], env);

/** Starts a command in place of its shell, so that signals reach it, and waits until it is ready. */
async function start(cwd: string, command: string, ready: RegExp): Promise<Program> {
  const program = new Program(cwd, 'sh', ['-c', `exec env ${command}`]);
  programs.push(program);
  await program.has(ready);
  return program;
}

/** A packed archive replaces the SDK's git URL, whose installation .ci/install-examples covers. */
async function install(commands: string): Promise<void> {
  const archive = (await run('.', 'npm', ['pack', '--pack-destination', scratch])).trim().split('\n').at(-1) ?? '';
  await shell(root, commands.replace('"git+$GIT_URL"', `'${join(scratch, archive)}'`), NPM_OPTIONS);
}

/** Opens the page in a window without a session, logs in, and joins the group. */
async function enter(context: TestContext, browser: Browser, name: string): Promise<User> {
  const user = await User.visit(context, browser, DESKTOP, name, PAGE);
  await user.page.waitForSelector('[name=user]');
  await Promise.all([user.page.waitForNavigation(), submit(user, 'user', name)]);
  await user.press('Join cafe');
  await Promise.all([user.placed(), has(user, 'textarea')]);
  return user;
}

/** Presses a button in the toolbar of the message with a text. */
async function act(user: User, text: string, button: string): Promise<void> {
  await user.sees('.message[data-seq]', text);
  const seq = await user.page.$$eval('.message', (all, text) => all.find((one) => one.textContent.includes(text))?.getAttribute('data-seq'), text);
  const message = `.message[data-seq="${seq}"]`;
  await user.page.hover(message);
  await user.press(button, message);
}

/** Presses a button of the console, and confirms its dialog. */
async function confirm(staff: User, button: string): Promise<void> {
  await staff.press(button);
  await staff.sees('dialog [type=submit]', button);
  await staff.click('dialog [type=submit]');
  await lacks(staff, 'dialog');
}

async function sendPicture(user: User): Promise<void> {
  const [chooser] = await Promise.all([user.page.waitForFileChooser(), user.press('Attach files')]);
  await chooser.accept([PICTURE]);
  await user.click('.send[aria-disabled=false]');
}

const seesPictures = (user: User, count: number): Promise<void> =>
  user.until(
    `${count} pictures`,
    (count) => [...document.querySelectorAll<HTMLImageElement>('.message[data-seq] img')].filter((image) => image.naturalWidth).length === count,
    count,
  );

/** The browser cannot get the cluster's keys or the session secret, from Vite or from the back end. */
async function assertNoSecrets(page: Page): Promise<void> {
  const { api_key, app_secret } = JSON.parse(readFileSync(join(root, 'throng-data/cluster.json'), 'utf8'));
  const secrets: string[] = [api_key, app_secret, readFileSync(join(app, '.env'), 'utf8').trim()];
  for (const path of ['/api/edges', '/api/token', '/.env', `/@fs${root}/throng-data/cluster.json`]) {
    const body = await page.evaluate(async (path) => (await fetch(path, { method: path.startsWith('/api') ? 'POST' : 'GET' })).text(), path);
    assert.ok(!secrets.some((secret) => body.includes(secret)), path);
  }
}

/** A well-formed request without a session, and with a wrong signature, is refused. */
async function assertUnauthorized(path: string): Promise<void> {
  const signature = { 'webhook-id': '1', 'webhook-timestamp': String(Math.floor(Date.now() / 1000)), 'webhook-signature': `v1,${'A'.repeat(43)}=` };
  const response = await fetch(BACK_END + path, { method: 'POST', headers: { 'content-type': 'application/json', ...signature }, body: '{"events": []}' });
  assert.equal(response.status, 401, path);
}

/** The token is for the session's user, whichever user the request names. */
async function assertOwnToken({ name, page }: User): Promise<void> {
  const { token } = await page.evaluate(async () => (await fetch('/api/token?user=Owner', { method: 'POST', body: new URLSearchParams('user=Owner') })).json());
  assert.equal(JSON.parse(Buffer.from(token.split('.')[1], 'base64url').toString()).sub, name);
}

test(`the tutorial has at most ${LINES_MAX} lines to type, with its commands, comments and blank lines`, (context) => {
  const text = tutorial.join('');
  const blocks = [...text.matchAll(CODE_BLOCK)];
  assert.equal(text.match(/```/g)?.length, 2 * blocks.length, 'every block is counted');
  const lines = blocks.flatMap(([, language, code = '']) => (language === 'mermaid' ? [] : code.trimEnd().split('\n')));
  context.diagnostic(`${lines.length} lines`);
  assert.ok(lines.length <= LINES_MAX, `${lines.length} lines`);
  assert.ok(lines.every((line) => line.length <= 110));
});

test('the tutorial leads from an empty directory to a moderated chat, and its sequel adds a hook and a webhook', async (context) => {
  assert.deepEqual([tutorial.length - 1, hooks.length - 1], [6, 3]);
  mkdirSync(root);
  const [up = ''] = follow(tutorial[1], 1);
  const cluster = await start(root, `${up.replace(/^throng/, `'${process.env['THRONG'] ?? 'throng'}'`)} --core-nodes 1 --supervised`, /Ctrl-C/);

  const [setUp = ''] = follow(tutorial[2], 1);
  await install(setUp);

  const [serve = ''] = follow(tutorial[3], 1);
  let backEnd = await start(app, serve, /^listening/m);
  const restart = async (): Promise<void> => {
    await backEnd.stop();
    backEnd = await start(app, serve, /^listening/m);
  };
  for (const path of ['/api/token', '/api/edges']) await assertUnauthorized(path);
  assert.equal((await fetch(`${BACK_END}/api/login`, { method: 'POST', body: new URLSearchParams('user=Owner') })).status, 400);

  const [vite = ''] = follow(tutorial[4], 1);
  await start(app, vite.replace('npx ', 'node_modules/.bin/'), /Local:/);

  follow(tutorial[5], 0);
  // The flag stands for the click that continues past the warning about the console's certificate.
  browser = await launch('chrome', ['--ignore-certificate-errors']);
  const [ann, bob] = [await enter(context, browser, 'ann'), await enter(context, browser, 'bob')];
  await assertNoSecrets(bob.page);
  await assertOwnToken(bob);
  await ann.send('Hello');
  await act(bob, 'Hello', 'Add reaction');
  await has(bob, 'dialog input:focus');
  await bob.type('rocket');
  await bob.press('rocket');
  await ann.sees('.reactions', '🚀 1');
  await act(bob, 'Hello', 'Reply in thread');
  await bob.click('.thread textarea');
  await bob.type('<i>Welcome</i>');
  await bob.page.keyboard.press('Enter');
  await ann.sees('.thread-link', '1 reply');
  await ann.click('.thread-link');
  await ann.sees('.thread .message', '<i>Welcome</i>');
  await sendPicture(ann);
  await seesPictures(bob, 1);
  await bob.page.reload();
  await Promise.all([seesPictures(bob, 1), bob.sees('.reactions', '🚀 1'), bob.sees('.thread-link', '1 reply')]);
  await ann.shoot('tutorial-chat');

  follow(tutorial[6], 0);
  const link = cluster.text.match(/https:\/\/127\.0\.0\.1:\d+\/console\/#token=\S+/)?.[0] ?? assert.fail(cluster.text);
  const staff = await User.visit(context, browser, DESKTOP, 'staff', link);
  await choose(staff, 'Word lists', 'New word list');
  await fill(staff, '[name=name]', 'mild');
  await fill(staff, '[name=words]', 'darn');
  await staff.press('Save');
  await staff.sees('h1', 'mild');
  await confirm(staff, 'Use');
  await bob.send('darn it');
  await Promise.all([ann, bob].map((user) => user.sees('.message[data-seq]', '**** it')));

  await bob.send('Buy cheap watches');
  await act(ann, 'Buy cheap watches', 'More');
  await choose(ann, 'Report', 'Report');
  await ann.sees('.toast', 'is reported');
  await choose(staff, 'Reports', 'Review');
  await staff.sees('blockquote', 'Buy cheap watches');
  // Once the membership has loaded, Mute appears where Ban was.
  await staff.sees('main', 'Member of');
  await confirm(staff, 'Ban');
  await staff.sees('.badge', 'Banned until');
  await bob.sees('.throng', 'You are no longer a member of this group');
  await bob.shoot('tutorial-banned');
  await bob.press('Join cafe');
  await bob.sees('.toast', 'You are banned from this group');
  await confirm(staff, 'Delete message');
  await Promise.all([ann.sees('.message', 'This message was deleted'), has(staff, '.empty')]);
  assert.doesNotMatch((await textsOf(ann, '.message')).join(), /watches/);

  await staff.press('Groups');
  await submit(staff, 'group', 'cafe');
  await staff.press('Bans');
  await confirm(staff, 'Unban');
  await bob.press('Join cafe');
  await bob.sees('.message', 'This message was deleted');

  const [addLibrary = ''] = follow(hooks[1], 1);
  await shell(app, addLibrary, NPM_OPTIONS);

  follow(hooks[2], 0);
  await restart();
  await ann.send('see https://example.com');
  await ann.sees('.refusal', 'Links are not allowed.');
  await assertUnauthorized('/hooks/review');
  // The hook admits a picture without a caption, and the word list is still in the policy.
  await sendPicture(bob);
  await seesPictures(ann, 2);
  await bob.send('darn again');
  await ann.sees('.message', '**** again');

  const [read = ''] = follow(hooks[3], 1);
  await restart();
  await bob.send('For the record');
  await backEnd.has(/^archived message.created$/m);
  assert.equal(JSON.parse(await shell(app, read)).data.message.text, 'For the record');
  await assertUnauthorized('/hooks/archive');

  // The session, the group, the hook and the webhook all survive a restart.
  await restart();
  await ann.page.reload();
  await ann.sees('.message', 'For the record');
  await ann.send('Still here');
  await Promise.all([bob.sees('.message', 'Still here'), backEnd.has(/^archived message.created$/m)]);
  assert.doesNotMatch((await textsOf(bob, '.message')).join(), /example\.com/);

  // The browser logs the requests before the login, those for secrets and an icon, and the console's look-ups of absent sanctions.
  for (const user of [ann, bob, staff]) forgive(user, /status of 40[134]|failed with status 401/);
});
