// The web app in Chinese, and its storage from before the kit.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { DESKTOP, Group, User, unique, WIDTHS } from './app.ts';
import { launch } from './browser.ts';
import { link } from './cluster.ts';
import { boxHas } from './compose.ts';
import { has, openAccount, submit } from './shell.ts';

const browser = await launch();
after(() => browser.close());

for (const width of WIDTHS) {
  test(`only a browser that prefers Chinese loads that catalogue, at ${width} px`, async (context) => {
    const name = unique('ann');
    const group = await Group.create([name, '王小明']);
    await group.say('general', '王小明', '大家好');
    const user = await User.visit(context, browser, width, name, group.url('general'));
    await user.sees('h1', 'Welcome to throng');
    assert.deepEqual(await user.page.evaluate(() => performance.getEntriesByType('resource').filter(({ name }) => name.endsWith('simplified.json'))), []);
    await user.page.evaluateOnNewDocument(() => Object.defineProperty(navigator, 'language', { value: 'zh-CN' }));
    await user.page.reload();
    await user.sees('h1', '欢迎使用 throng');
    await user.shoot('chinese-sign-in');
    await submit(user, 'name', name);
    await Promise.all([has(user, 'html[lang=zh-CN] textarea[aria-label=输入消息]'), user.sees('.day', '今天')]);
    await user.press('频道操作');
    await user.sees('[role=menuitem]', '复制链接');
    await user.shoot('chinese-channel');
    await user.page.keyboard.press('Escape');
    if (width !== DESKTOP) await user.press('返回');
    await openAccount(user, '通知');
    await Promise.all([user.sees('dialog', '推送通知'), user.sees('dialog', '免打扰时段')]);
    await user.shoot('chinese-settings');
  });
}

test('a draft under the storage key of release 0.2.0 is restored', async (context) => {
  const name = unique('ann');
  const group = await Group.create([name]);
  const user = await User.signIn(context, browser, DESKTOP, name, group.url('general'));
  const drafts = { [`${group.name}\ngeneral`]: { text: 'kept', isDirty: true, isShared: false, known: [], edits: {} } };
  const key = `throng ${new URL(link).hash.slice(1, 9)} ${name}\ndrafts`;
  await user.page.evaluate((key, table) => localStorage.setItem(key, table), key, JSON.stringify(drafts));
  await user.page.reload();
  await boxHas(user, 'kept');
});
