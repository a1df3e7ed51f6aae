// Private groups, invitation links and the search for members in the web app. app.access.test.ts audits the dialog.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Browser } from 'puppeteer-core';
import { DESKTOP, Group, PHONE, User, unique } from './app.ts';
import { launch } from './browser.ts';
import { api, link } from './cluster.ts';
import { boxHas, delivered } from './compose.ts';
import { choose, dismiss, fill, go, has, keys, lacks, submit, textsOf } from './shell.ts';

const INVALID = 'This invitation link is not valid.';

let browser: Browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

test('one user creates a private group, a second joins by link, and a third cannot', async (context) => {
  const family = unique('family');
  const ann = await User.signIn(context, browser, DESKTOP, unique('ann'), link);
  await choose(ann, 'Add a group or chat', 'Create a group');
  await submit(ann, 'name', family);
  await ann.sees('.heading', family);
  await ann.placed();
  await ann.send('only for us');
  await choose(ann, `Actions for ${family}`, 'Invite people', 'Create a link');
  await ann.sees('.invitations li', '0 uses');
  await submit(ann, 'uses', '1');
  await ann.sees('.invitations li:first-child', '0 of 1 use');
  const [single = '', unlimited = ''] = await ann.page.$$eval('.invitations input', (all) => all.map(({ value }) => value));
  assert.equal(single.split('#')[0], link.split('#')[0]);

  const bob = await User.visit(context, browser, PHONE, unique('bob'), single);
  await Promise.all([bob.sees('h1', family), bob.sees('form', 'group of 1 member')]);
  await fill(bob, 'input[name=name]', bob.name);
  await bob.press('Join');
  await bob.sees('.message', 'only for us');

  const eve = await User.visit(context, browser, DESKTOP, unique('eve'), single);
  await eve.sees('form', INVALID);
  await submit(eve, 'name', eve.name);
  await eve.sees('.invitation', INVALID);
  await go(eve, `${link}/${family}/general`);
  await eve.press(`Join ${family}`);
  await eve.sees('.toast', 'You need an invitation link');
  await go(eve, unlimited);
  await eve.sees('.invitation', 'group of 2 members');
  await ann.click('.invitations li:last-child button:last-of-type');
  await ann.sees('dialog', 'There are no links.');
  await eve.press('Join');
  await eve.sees('.invitation', INVALID);
  await dismiss(ann);

  await context.test('the creator hands the group over, and loses the right to invite', async () => {
    await ann.click('button[title=Members]');
    await fill(ann, '.panel input', bob.name);
    await ann.sees('.members li:only-child', bob.name);
    await ann.click('.members li button');
    await choose(ann, 'Hand over the group', 'Hand over');
    await lacks(ann, 'dialog');
    assert.equal((await api<{ creator: string }>('GET', family)).creator, bob.name);
    await choose(ann, `Actions for ${family}`, 'Invite people');
    await ann.sees('dialog', 'You do not have permission to invite');
  });
});

test('a silent member beyond the first page is found by the display name, except in a private channel', async (context) => {
  const [name, insider, prefix] = [unique('ann'), unique('zelig'), unique('member')];
  const group = await Group.create([name, insider, ...Array.from({ length: 150 }, (_, index) => `${prefix}-${index}`)]);
  const { members } = await group.api<{ members: { user: string }[] }>('GET', 'members?limit=500');
  const silent = members.findLast(({ user }) => user.startsWith(prefix))?.user;
  await Promise.all([api('PATCH', `../users/${silent}/profile`, { display_name: 'Anne-Zélda Smith' }), group.api('PUT', 'channels/secret?private=true')]);
  await group.api('POST', 'channels/secret/access/members', { users: [name, insider] });
  const ann = await User.signIn(context, browser, DESKTOP, name, group.url('general'));

  await fill(ann, 'textarea', '@zelda');
  await ann.sees('[role=option]', 'Anne-Zélda Smith');
  await keys(ann, 'Enter');
  await boxHas(ann, `@${silent} `);
  await ann.send('hello');
  assert.deepEqual((await delivered(ann, group, 'hello')).qualities?.mentions?.users, [silent]);

  // The page forgets the member.
  await go(ann, group.url('other'));
  await ann.page.reload();
  await ann.placed();
  await ann.click('button[title=Members]');
  await fill(ann, '.panel input', 'smi');
  await ann.sees('.members li:only-child', 'Anne-Zélda Smith');

  await fill(ann, 'textarea', '@smi');
  await has(ann, '[role=option]');
  await ann.open(group, 'secret');
  await fill(ann, 'textarea', '@');
  await ann.sees('[role=option]', insider);
  assert.deepEqual(await textsOf(ann, '[role=option]:has(.avatar) > small'), [`@${insider}`]);
});
