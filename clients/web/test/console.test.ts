// The staff console in Chromium, against `throng up`. THRONG is the binary, and `CONSOLE=console/dist` serves those files in place of its own.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, before, type TestContext, test } from 'node:test';
import axe from 'axe-core';
import type { Browser, Page } from 'puppeteer-core';
import { OPERATIONS } from '../console/src/api/operations.ts';
import { Client } from '../src/node.ts';
import { DESKTOP, Group, User, unique, WIDTHS } from './app.ts';
import { launch } from './browser.ts';
import { api, clusterFile, link } from './cluster.ts';
import { addressesOf } from './network.ts';
import { poll } from './poll.ts';
import { choose, dismiss, fill, go, has, lacks, submit, textsOf } from './shell.ts';

const MARKUP = '<img src=x onerror=alert(1)>';
const CONSOLE = `${clusterFile().server_api}/console/`;
const [ann, bob, eve, mallory, integration] = [unique('ann'), unique('bob'), unique('eve'), unique('mallory'), unique('backend')];

const v1 = <T>(method: string, path: string, body?: object, key?: string): Promise<T> => api(method, `../${path}`, body, key);
const staffToken = async (role: string, options = {}, key?: string): Promise<string> =>
  (await v1<{ token: string }>('POST', 'staff-tokens', { name: 'Kim Lee', role, ...options }, key)).token;

let browser: Browser;
let group: Group;
/** The route of a report with two versions and a picture, which stays open. */
let pictureReport: string;
/** The failing receiver of the webhook and the hook. */
const receiver = createServer((_, response) => response.writeHead(500).end());

async function uploadPicture(): Promise<object> {
  const picture = readFileSync('../../docs/console.webp');
  const file = { media_type: 'image/webp', size: picture.length };
  const prepare = () => group.api<{ url: string; headers: Record<string, string> }>('PUT', 'channels/general/uploads/1', { ...file, sender: mallory });
  const { url, headers } = await prepare();
  await fetch(url, { method: 'PUT', headers, body: picture });
  await prepare();
  return { ...file, id: '1', name: 'offer.webp' };
}

const report = (message: string, by: string, reason: string) => group.api('POST', `channels/general/messages/${message}/report`, { by, reason });

before(async () => {
  await once(receiver.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`;
  const fans = Array.from({ length: 30 }, (_, index) => unique(`fan${index}`));
  [browser, group] = await Promise.all([launch('chrome', ['--ignore-certificate-errors']), Group.create([ann, bob, eve, mallory])]);
  await v1('PATCH', 'settings', { events: true });
  const names = { [ann]: 'Ann Okafor', [bob]: 'Bob Lindqvist', [eve]: `Eve ${MARKUP}`, [mallory]: 'Mallory Deals' };
  await Promise.all([
    ...Object.entries(names).map(([user, display_name]) => v1('PATCH', `users/${user}/profile`, { display_name, avatar_url: `${url}avatar.png` })),
    group.api('POST', 'members', { users: fans }),
    group.api('PUT', `bans/${unique('troll')}`, { reason: 'Raid \u2069\u202eeulb', staff: 'Sam', locked: true }),
    v1('PUT', `users/${unique('spammer')}/suspension`, { seconds: 3_600, reason: 'Spam in many groups', staff: 'Sam' }),
    v1('PUT', `users/${bob}/devices/phone`, {}),
    v1('PUT', `webhooks/${integration}`, { url, groups: [group.name] }),
    v1('PUT', `moderation/hooks/${integration}`, { url, on_failure: 'allow' }),
    v1('PUT', 'moderation/word-lists/scams', { action: 'reject', words: ['free coins', 'wire me'] }),
  ]);
  await group.say('general', ann, 'Does anybody have a spare ticket for Saturday?');
  const offer = { sender: mallory, text: 'Half price, today only. Send me your card number.', attachments: [await uploadPicture()] };
  const { place } = await group.api<{ place: string }>('POST', 'channels/general/messages', offer);
  await report(place, ann, 'spam');
  await group.api('PUT', `channels/general/messages/${place}`, { by: mallory, text: 'Half price, today only.' });
  await report(place, bob, 'illegal');
  await group.say('general', bob, 'That looks like a scam.');
  pictureReport = `reports/${group.name}/general/${place}`;
});

after(async () => {
  receiver.close().closeAllConnections();
  await Promise.all([browser.close(), v1('DELETE', `webhooks/${integration}`)]);
});

/** Replaces the bodies of the console's files, and keeps the server's headers. */
async function serveFrom(directory: string, page: Page): Promise<void> {
  // Chromium no longer counts a replaced document as local, and would keep it from the file store.
  await page.browserContext().setPermission('*', { permission: { name: 'loopback-network' }, state: 'granted' });
  const session = await page.createCDPSession();
  session.on('Fetch.requestPaused', ({ requestId, request, responseHeaders = [] }) => {
    const body = readFileSync(join(directory, request.url.slice(CONSOLE.length) || 'index.html'), 'base64');
    const headers = responseHeaders.filter(({ name }) => !/^(content-length|content-encoding|etag)$/i.test(name));
    session.send('Fetch.fulfillRequest', { requestId, responseCode: 200, responseHeaders: headers, body }).catch(() => {});
  });
  await session.send('Fetch.enable', { patterns: [{ urlPattern: `${CONSOLE}*`, requestStage: 'Response' }] });
}

/** Opens the console. Exceptions, violations of its Content-Security-Policy and requests with the API key fail the test. */
async function open(context: TestContext, token?: string): Promise<User> {
  const kim = await User.visit(context, browser, DESKTOP, 'Kim', 'about:blank');
  const apiKey = clusterFile().api_key;
  // The browser logs expected statuses as errors too, such as 404 for a user who is not suspended.
  kim.page.on('console', (message) => /^Failed to load resource: .* 40[14]/.test(message.text()) && kim.errors.pop());
  kim.page.on('request', (request) => {
    const sent = JSON.stringify([request.url().split('#')[0], request.headers(), request.postData()]);
    if (sent.includes(apiKey)) kim.errors.push(`the API key was sent to ${request.url()}`);
  });
  if (process.env['CONSOLE']) await serveFrom(process.env['CONSOLE'], kim.page);
  const response = await kim.page.goto(token ? `${CONSOLE}#token=${token}` : CONSOLE);
  assert.match(response?.headers()['content-security-policy'] ?? '', /default-src 'none'/);
  await has(kim, 'h1');
  return kim;
}

/** Follows a route, and waits until its screen has a text and has loaded. */
async function show(kim: User, route: string, text: string): Promise<void> {
  await go(kim, `#/${route}`);
  await kim.sees('main', text);
  await lacks(kim, '[aria-busy]');
}

/** Presses a control, and confirms its dialog, which must name `target`. */
async function act(kim: User, label: string, target: string, within?: string): Promise<void> {
  await kim.press(label, within);
  await kim.sees('dialog h2', target);
  await kim.click('dialog [type=submit]');
  await lacks(kim, 'dialog');
}

const storageOf = (kim: User): Promise<string[]> =>
  kim.page.evaluate(() => [...Object.values(sessionStorage), ...Object.values(localStorage), document.cookie].filter(Boolean));

test('the console calls the operations of the OpenAPI document', async () => {
  const { paths } = await v1<{ paths: Record<string, Record<string, { operationId: string }>> }>('GET', '../openapi.json');
  for (const [name, { method, path }] of Object.entries(OPERATIONS)) assert.equal(paths[`/v1/${path}`]?.[method.toLowerCase()]?.operationId, name);
});

test('an employee in no group reads the report of a recalled direct message, and suspends its sender', async (context) => {
  const chat = await v1<{ group: string; channel: string }>('PUT', `direct/${ann}/${eve}`);
  const messages = `${chat.group}/channels/${chat.channel}/messages`;
  await api('POST', messages, { sender: ann, text: `Leave me alone ${MARKUP}` });
  const { place } = await api<{ place: string }>('POST', messages, { sender: eve, text: `I know where you live ${MARKUP}` });
  await api('POST', `${messages}/${place}/report`, { by: ann, reason: 'violence' });
  await api('POST', `${messages}/${place}/recall`, { by: eve });

  const token = await staffToken('moderator');
  const kim = await open(context, token);
  assert.deepEqual(await storageOf(kim), [token]);
  const { entries } = await (await kim.page.createCDPSession()).send('Page.getNavigationHistory');
  assert.ok(entries.every(({ url }) => !url.includes(token)));

  await kim.page.select('select', 'violence');
  await kim.sees('.row:only-child', `Eve ${MARKUP}`);
  await kim.press('Review');
  await kim.sees('blockquote', `I know where you live ${MARKUP}`);
  await kim.sees('.message', `Leave me alone ${MARKUP}`);
  await kim.sees('.message.reported', 'This message was recalled.');
  assert.deepEqual(await textsOf(kim, 'main button'), ['Dismiss', 'Delete message', 'Suspend']);

  await choose(kim, 'Suspend', 'Cancel');
  await lacks(kim, 'dialog');
  await assert.rejects(v1('GET', `users/${eve}/suspension`));

  await kim.press('Suspend');
  await kim.sees('dialog h2', eve);
  await submit(kim, 'reason', `Threats ${MARKUP}`);
  await kim.sees('.badge', 'Suspended until');
  await show(kim, `users/${eve}`, `by Kim Lee: Threats ${MARKUP}`);
  await lacks(kim, 'main img, main a:not([href^="#/"])');

  const { webSockets } = await addressesOf(link);
  const fresh = await v1<{ token: string }>('POST', `users/${eve}/token`, {});
  const client = new Client({ addresses: () => ({ edges: [], webSockets }), token: () => fresh.token });
  context.after(() => client.close());
  await poll(
    async () => client.state,
    (state) => state.is === 'closed' && state.code === 'suspended',
  );

  await kim.page.goBack();
  await act(kim, 'Delete message', eve);
  await kim.sees('.empty', 'No report matches.');
});

test('staff act on every screen', async (context) => {
  const kim = await open(context);
  const step = (name: string, role: string, run: () => Promise<void>) =>
    context.test(name, async () => {
      await go(kim, `#token=${await staffToken(role, { name: `Kim (${name})` })}`);
      await kim.sees('.account', name);
      await run();
    });

  await step('reports', 'moderator', async () => {
    await report(await group.say('general', bob, 'A harmless remark'), ann, 'other');
    await submit(kim, 'sender', bob);
    await kim.sees('.row:only-child', 'A harmless remark');
    await kim.press('Review');
    await act(kim, 'Dismiss', bob);
    await kim.sees('.empty', 'No report matches.');
    await show(kim, pictureReport, 'Send me your card number');
    assert.equal((await textsOf(kim, 'blockquote')).length, 2);
    await kim.until('the picture', () => document.querySelector<HTMLImageElement>('img.preview')?.naturalWidth);
  });

  await step('users', 'admin', async () => {
    const leaver = unique('leaver');
    await v1('PUT', `users/${leaver}/devices/tablet`, {});
    await v1('PATCH', `users/${leaver}/profile`, { display_name: 'Zoë Leaves' });
    await show(kim, 'users', 'All users');
    await submit(kim, 'search', 'zoe');
    await kim.sees('.row:only-child', leaver);
    await kim.click('.row a');
    await act(kim, 'Remove', 'tablet');
    await kim.sees('main', 'No device is registered.');
    await act(kim, 'Suspend', leaver);
    await act(kim, 'Lift suspension', leaver);
    await lacks(kim, '.notice');
    await act(kim, 'Sign out everywhere', leaver);
    await kim.press('Erase');
    await submit(kim, 'confirmation', bob);
    await kim.sees('dialog', 'The name does not match.');
    await v1('GET', `users/${leaver}`);
    await submit(kim, 'confirmation', leaver);
    await kim.sees('main', 'No user has this name.');
    await kim.sees('.notice', 'It was requested');
  });

  await step('groups', 'moderator', async () => {
    await show(kim, 'groups', 'Open a group');
    await submit(kim, 'group', group.name);
    await kim.press('Next');
    await kim.until('the last page', () => document.querySelectorAll('.row').length === 9);
    await submit(kim, 'search', 'fan17');
    await kim.sees('.row:only-child', 'fan17');
    await act(kim, 'Mute', 'fan17');
    await kim.sees('.row', 'by Kim (groups)');
    await act(kim, 'Unmute', 'fan17');
    await act(kim, 'Kick', 'fan17');
    await kim.sees('.empty', 'No name begins like this.');
    await submit(kim, 'search', 'fan18');
    await kim.sees('.row:only-child', 'fan18');
    await act(kim, 'Ban', 'fan18');
    await kim.press('Bans');
    await kim.sees('.row', 'Banned until');
    await act(kim, 'Unban', 'fan18', '.row:has(a[href*=fan18])');
    await kim.sees('.row:only-child', 'Raid');
    await choose(kim, 'Channels', 'Slow mode');
    await kim.page.select('dialog select', '30');
    await kim.press('Save');
    await kim.sees('.row', 'one message per 30 seconds');
    await act(kim, 'Archive', 'other', '.row:last-child');
    await kim.sees('.row:last-child', 'Archived');
  });

  await step('word lists', 'moderator', async () => {
    const name = unique('mild');
    await v1('PUT', 'moderation/policy', { hook: integration });
    await show(kim, 'word-lists', 'scams');
    await kim.press('New word list');
    await fill(kim, '[name=words]', 'darn\nheck*');
    await submit(kim, 'name', 'scams');
    await kim.sees('dialog', 'already exists');
    await submit(kim, 'name', name);
    await kim.sees('.notice', 'heck*');
    await act(kim, 'Use', name);
    assert.partialDeepStrictEqual(await v1('GET', 'moderation/policy'), { word_lists: [name], hook: integration });
    await fill(kim, '[name=text]', 'Darn heckler');
    await kim.sees('output', 'Masked **** heckler');
    await kim.press('Edit');
    await kim.click('[name=wildcards]');
    await kim.press('Save');
    await kim.sees('output', 'Masked **** *******');
    await act(kim, 'Delete', name);
    await v1('DELETE', 'moderation/policy');
  });

  await step('status', 'admin', async () => {
    await show(kim, 'status', 'Last error');
    await act(kim, 'Pause all', 'all push');
    await act(kim, 'Resume all', 'all push');
    await act(kim, 'Pause', integration);
    await kim.sees('.row', 'Paused');
  });

  await step('audit log', 'admin', async () => {
    await show(kim, 'audit-log', 'Erased user');
    // The first row is the issue of this step's token.
    for (const text of ['Pause webhook', integration, 'Kim (status)']) await kim.sees('.row:nth-child(2)', text);
  });
});

test('a late response does not replace a newer one', async (context) => {
  const kim = await open(context, await staffToken('viewer'));
  await show(kim, 'users', 'All users');
  const session = await kim.page.createCDPSession();
  await session.send('Fetch.enable', { patterns: [{ urlPattern: '*prefix=okafor*' }] });
  const held = new Promise<{ requestId: string }>((resolve) => session.once('Fetch.requestPaused', resolve));
  await submit(kim, 'search', 'okafor');
  const { requestId } = await held;
  await submit(kim, 'search', 'lindqvist');
  await kim.sees('.row:only-child', bob);
  await session.send('Fetch.continueRequest', { requestId });
  await kim.until('the late response', () => performance.getEntriesByType('resource').some(({ name }) => name.includes('okafor')));
  await kim.frames();
  assert.match((await textsOf(kim, 'main .card')).join(), /Lindqvist/);
});

/** Each screen's name, route, and a text that it shows once it has loaded. */
const screens = (): [string, string, string][] => [
  ['reports', 'reports', 'Mallory'],
  ['report', pictureReport, 'Member of'],
  ['users', 'users', 'fan0'],
  ['suspensions', 'users?tab=suspended', 'Spam in many groups'],
  ['user', `users/${bob}`, 'phone'],
  ['groups', 'groups', 'Open a group'],
  ['members', `groups/${group.name}?search=mal`, 'Joined'],
  ['bans', `groups/${group.name}/bans`, 'Raid'],
  ['channels', `groups/${group.name}/channels`, 'Slow mode is off'],
  ['word-lists', 'word-lists', 'scams'],
  ['word-list', 'word-lists/scams', 'Exceptions'],
  ['status', 'status', integration],
];

test('a viewer has no write controls, and meets no error', async (context) => {
  const kim = await open(context, await staffToken('viewer'));
  for (const [name, route, text] of screens()) {
    await show(kim, route, text);
    const labels = await textsOf(kim, 'main button');
    assert.deepEqual([name, ...labels.filter((label) => !['Refresh', 'Open', 'Previous', 'Next'].includes(label))], [name]);
  }
  await show(kim, 'audit-log', 'your role cannot open it');
});

test('a missing, foreign, expired or revoked token is explained, and a new link works in the same tab', async (context) => {
  const ctl = (...args: string[]): string =>
    execFileSync(process.env['THRONG'] ?? 'throng', ['ctl', 'api-key', ...args, '--cluster', process.env['CLUSTER'] ?? ''], { encoding: 'utf8' });
  const expired = await staffToken('viewer', { seconds: 1 });
  const kim = await open(context);
  const follow = async (token: string, title: string): Promise<void> => {
    await go(kim, `#token=${token}`);
    await kim.sees('h1', title);
    assert.doesNotMatch(await kim.page.evaluate(() => location.href), /token/);
  };
  await kim.sees('h1', 'Open the console with a link');
  await follow(clusterFile().api_key, 'This link has no staff token');
  assert.deepEqual(await storageOf(kim), []);

  await poll(
    () => v1('GET', 'caller', undefined, expired).catch(String),
    (result) => String(result).includes('token_expired'),
  );
  await follow(expired, 'Your link has expired');

  const keyId = unique('portal');
  const revoked = await staffToken('viewer', {}, JSON.parse(ctl('add', keyId, '--json')).key);
  await follow(revoked, 'Reports');
  ctl('remove', keyId);
  await poll(
    () => v1('GET', 'caller', undefined, revoked).catch(String),
    (result) => String(result).includes('token_invalid'),
  );
  await go(kim, '#/users');
  await kim.sees('h1', 'Your link is no longer valid');

  await follow(await staffToken('viewer'), 'Users');
  await kim.page.reload();
  await kim.press('Sign out');
  await kim.sees('h1', 'You are signed out');
  assert.deepEqual(await storageOf(kim), []);
});

/** Runs in the page. */
async function faultsOnScreen(onlyContrast: boolean): Promise<string[]> {
  const options: axe.RunOptions = { resultTypes: ['violations'], preload: false, ...(onlyContrast && { runOnly: ['color-contrast'] }) };
  const { violations } = await (window as unknown as { axe: typeof axe }).axe.run(document.querySelector('dialog') ?? document, options);
  const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
  const overflowing = [...document.querySelectorAll('html, .card, dialog')].filter((one) => one.scrollWidth > one.clientWidth + 1);
  return [...serious.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`)), ...overflowing.map((one) => `${one.localName} overflows`)];
}

test('no screen has a serious accessibility violation, at either width or in either theme', async (context) => {
  const kim = await open(context, await staffToken('admin'));
  await kim.page.evaluate(axe.source);
  const faults: string[] = [];
  const audit = async (name: string): Promise<void> => {
    for (const width of WIDTHS) {
      await kim.page.setViewport({ width, height: 800 });
      for (const value of ['light', 'dark']) {
        await kim.page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value }]);
        // The themes differ only in their colours.
        faults.push(...(await kim.page.evaluate(faultsOnScreen, value === 'dark')).map((fault) => `${name}, ${width}, ${value}: ${fault}`));
        await kim.shoot(`console-${name}-${value}`);
      }
    }
  };
  const dialogs: Record<string, string> = { report: 'Ban', user: 'Erase', 'word-list': 'Edit' };
  for (const [name, route, text] of [...screens(), ['audit-log', 'audit-log', 'newest first'] as const]) {
    await show(kim, route, text);
    await audit(name);
    if (!dialogs[name]) continue;
    await kim.press(dialogs[name]);
    await has(kim, 'dialog');
    await audit(`${name}-dialog`);
    await dismiss(kim);
  }
  await kim.press('Sign out');
  await kim.sees('h1', 'You are signed out');
  await audit('signed-out');
  assert.deepEqual(faults, []);
});
