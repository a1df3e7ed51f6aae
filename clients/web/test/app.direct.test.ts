// Direct chats and blocks in the web app. app.shell.test.ts has the ways to start a chat, at both widths.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DESKTOP, Group, User, unique, WIDTHS } from './app.ts';
import { launch } from './browser.ts';
import { api } from './cluster.ts';
import { choose, dismiss, go, has, lacks, openAccount, submit, textsOf } from './shell.ts';

test('direct chats', async (context) => {
  const browser = await launch();
  const [name, bob, cy] = [unique('ann'), unique('bob'), unique('cy')];
  const group = await Group.create([name, bob, cy], ['general']);
  const ann = await User.signIn(context, browser, WIDTHS[0] ?? DESKTOP, name, group.url('general')).finally(() => context.after(() => browser.close()));
  const chatOf = async (user: string, other = name): Promise<string> => (await api<{ group: string }>('PUT', `../direct/${user}/${other}`)).group;
  const write = async (sender: string, text: string): Promise<unknown> => api('POST', `${await chatOf(sender)}/channels/chat/messages`, { sender, text });
  const blocks = async (): Promise<string> => JSON.stringify(await api('GET', `../users/${name}/blocks`));
  const showsNoInternalName = async (screen: string): Promise<void> => {
    const html = await ann.page.evaluate(() => document.documentElement.outerHTML);
    assert.doesNotMatch(html.replace(/href="[^"]*"/g, ''), /~direct~|[#>"]chat\b/);
    await ann.shoot(screen);
  };

  await context.test('a refusal to start one is explained', async () => {
    await api('PUT', `../users/${cy}/blocks/${name}`);
    await ann.showList();
    await choose(ann, 'Add a group or chat', 'New direct message');
    for (const [typed, sentence] of Object.entries({ [name]: 'with yourself', [unique('nobody')]: 'Nobody named', [cy]: 'they have blocked you' })) {
      await submit(ann, 'name', typed);
      await ann.sees('.form-error', sentence);
    }
    await api('DELETE', `../users/${cy}/blocks/${name}`);
  });

  await context.test('they are named after the other user, and listed newest first', async () => {
    await submit(ann, 'name', bob);
    await has(ann, `textarea[placeholder="Message ${bob}"]`);
    await ann.showList();
    await ann.sees('.row', bob);
    await write(cy, 'Lunch at noon?');
    await ann.sees('.row', 'Lunch at noon?');
    assert.deepEqual((await textsOf(ann, '.section, .row .title')).slice(0, 3), ['Direct messages', cy, bob]);
    await ann.click(`.row[aria-label^="${bob}"]`);
    await write(bob, 'Do you have a minute?');
    await ann.sees('.message', 'Do you have a minute?');
    await showsNoInternalName('direct-chat');
  });

  await context.test('a user is blocked in the chat, and unblocked in the account menu', async () => {
    await ann.press('Channel actions');
    await has(ann, '[role=menuitem]');
    assert.doesNotMatch((await textsOf(ann, '[role=menuitem], .bar button')).join(), /Leave|topic|link|Members/);
    await ann.shoot('direct-menu');
    await choose(ann, 'Block', 'Block');
    await ann.sees('.heading', 'blocked');
    assert.ok((await blocks()).includes(bob));
    await ann.page.reload();
    await ann.sees('.heading', 'blocked');
    await openAccount(ann, 'Blocked users');
    await ann.sees('dialog', bob);
    await showsNoInternalName('direct-blocks');
    await ann.press(`Unblock ${bob}`);
    await ann.sees('dialog', 'You have blocked nobody.');
    assert.ok(!(await blocks()).includes(bob));
    await dismiss(ann);
    await ann.press('Dismiss');
  });

  await context.test('a blocked sender sees why, and can write again afterwards', async () => {
    const refocus = (): Promise<unknown> => ann.page.evaluate(() => dispatchEvent(new Event('focus')));
    await api('PUT', `../users/${cy}/blocks/${name}`);
    await ann.click(`.row[aria-label^="${cy}"]`);
    await ann.sees('.restriction', 'This user has blocked you');
    await showsNoInternalName('direct-blocked');
    await api('DELETE', `../users/${cy}/blocks/${name}`);
    await refocus();
    await has(ann, '.restriction:empty');
    await ann.send('Yes!');
    await ann.sees('.message:not(.waiting)', 'Yes!');
  });

  await context.test('a closed chat returns with a message, or when it is started again', async () => {
    const row = `.row[aria-label^="${cy}"]`;
    const close = async (): Promise<void> => {
      await choose(ann, 'Channel actions', 'Close chat');
      await has(ann, '.at-home');
      await lacks(ann, row);
    };
    await ann.sees(row, 'Yes!');
    await close();
    await write(cy, 'Still there?');
    await ann.click(row);
    await close();
    await choose(ann, 'Add a group or chat', 'New direct message');
    await submit(ann, 'name', cy.toUpperCase());
    await ann.sees('.message', 'Still there?');
    await has(ann, row);
  });

  await context.test('a link to the chat of two others offers nothing', async () => {
    await go(ann, group.url('chat').replace(group.name, await chatOf(bob, cy)));
    await ann.sees('.closed', 'not available');
    await lacks(ann, '.closed button');
    await showsNoInternalName('direct-foreign');
  });
});
