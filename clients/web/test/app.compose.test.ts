// Writing in the web app: drafts, edits, refusals and mentions. Nothing that the user has typed may be lost.
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { DESKTOP, Group, User, unique, WIDTHS } from './app.ts';
import { launch, serveBuilt } from './browser.ts';
import { api } from './cluster.ts';
import { act, at, boxHas, delivered, fill, gone, stored } from './compose.ts';

const browser = await launch();
after(() => browser.close());

/** An ordinary member in `general`. */
async function member(context: TestContext, width: number, others: string[] = []): Promise<{ ann: User; group: Group; owner: string }> {
  const [owner, name] = [unique('owner'), unique('ann')];
  const group = await Group.create([owner, name, ...others]);
  return { ann: await User.signIn(context, browser, width, name, group.url('general')), group, owner };
}

async function reload(user: User): Promise<void> {
  await user.page.reload();
  await user.placed();
}

for (const width of WIDTHS) {
  test(`a draft survives reloads, other devices and a kick at ${width} px`, async (context) => {
    const { ann, group } = await member(context, width);
    const long = 'é'.repeat(3_000);
    await fill(ann, long);
    await reload(ann);
    await boxHas(ann, long);

    // The cluster keeps 4 KiB, which must not replace the whole text.
    const phone = await User.signIn(context, browser, width, ann.name, group.url('general'));
    await boxHas(phone, long.slice(0, 2_048));
    await reload(ann);
    await group.say('general', ann.name, 'first marker');
    await ann.sees('.message', 'first marker');
    await boxHas(ann, long);

    await group.api('DELETE', `members/${ann.name}`);
    await ann.sees('.closed', 'You are no longer a member');
    assert.equal(await ann.page.$eval('.restriction', (line) => line.textContent), '');
    await ann.press(`Join ${group.name}`);
    await ann.placed();
    await reload(ann);
    await boxHas(ann, long);

    // Text that a focused device has never seen is not overwritten. It takes two periodic saves, so one width is enough.
    const text = width === DESKTOP ? `from the phone\n${long.slice(100)}` : long;
    if (width === DESKTOP) {
      await fill(phone, 'from the phone');
      await phone.until('a saved draft', () => Object.values(localStorage).some((table) => table.includes('"from the phone","isDirty":false')));
      await ann.page.$eval('textarea', (box) => box.select());
      await ann.type(long.slice(100));
      await boxHas(ann, text);
    }
    await ann.page.focus('textarea');
    await ann.page.keyboard.press('Enter');
    assert.equal((await delivered(ann, group, text)).text, text);
    await boxHas(phone, '');
    await reload(ann);
    await boxHas(ann, '');
  });

  test(`a text is stored once across reloads, windows and lost connections at ${width} px`, async (context) => {
    const { ann, group } = await member(context, width);
    await fill(ann, 'hello @stranger');
    await Promise.all([
      ann.page.waitForNavigation(),
      ann.page.$eval('textarea', (box) => {
        box.dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter', bubbles: true }));
        location.reload();
      }),
    ]);
    await delivered(ann, group, 'hello @stranger');
    await boxHas(ann, '');

    // Without a token the page cannot connect.
    const network = await ann.page.createCDPSession();
    await network.send('Network.enable');
    await network.send('Network.setBlockedURLs', { urls: ['*/token'] });
    await ann.page.reload();
    await ann.page.waitForSelector('textarea');
    await ann.send('sent offline');
    await ann.sees('.waiting', 'sent offline');
    await ann.sees('.waiting .unsent', 'Sending…');
    await ann.shoot('unsent');
    await fill(ann, 'typed offline');
    await ann.page.goto(group.url('other'));
    await boxHas(ann, '');
    await ann.page.goto(group.url('general'));
    await boxHas(ann, 'typed offline');
    await network.send('Network.setBlockedURLs', { urls: [] });
    await reload(ann);
    ann.errors.splice(0, Number.POSITIVE_INFINITY, ...ann.errors.filter((error) => !error.includes('ERR_BLOCKED')));

    const second = await ann.page.browserContext().newPage();
    await serveBuilt(second);
    await second.goto(group.url('general'));
    await second.locator('form.choose input').fill(ann.name);
    await second.keyboard.press('Enter');
    await second.waitForFunction(() => document.querySelector('textarea')?.value === 'typed offline');
    // A window that saves the draft in the cluster also writes it to the shared storage.
    await second.waitForFunction(() => Object.values(localStorage).some((table) => table.includes('"typed offline","isDirty":false')));
    await second.focus('textarea');
    await second.keyboard.press('Enter');
    await ann.page.bringToFront();
    await delivered(ann, group, 'typed offline');
    await boxHas(ann, '');
    assert.deepEqual(
      (await stored(group)).map(({ text }) => text),
      ['hello @stranger', 'sent offline', 'typed offline'],
    );

    // The cluster may have forgotten the idempotency key of an old text.
    await second.close();
    const journal = { [`${group.name}\ngeneral`]: [{ id: '1', text: 'stale', at: Date.now() - 25 * 3_600_000 }] };
    await ann.page.evaluate((journal) => {
      const drafts = String(Object.keys(localStorage).find((key) => key.endsWith('\ndrafts')));
      localStorage.setItem(drafts.replace(/drafts$/, 'journal'), journal);
    }, JSON.stringify(journal));
    await reload(ann);
    await ann.sees('.toast', 'It is a draft again.');
    await boxHas(ann, 'stale');

    await context.test('malformed values in Web Storage are ignored', async () => {
      await ann.page.evaluate((place) => {
        const drafts = String(Object.keys(localStorage).find((key) => key.endsWith('\ndrafts')));
        const table = JSON.stringify({ ...JSON.parse(localStorage[drafts]), [place]: { text: 7 } });
        for (const name of ['drafts', 'journal', 'mutes', 'collapsed']) localStorage.setItem(drafts.replace(/drafts$/, name), table);
        localStorage.setItem('throng theme', '7');
      }, `${group.name}\nother`);
      await reload(ann);
      await boxHas(ann, 'stale');
      await ann.open(group, 'other');
      await boxHas(ann, '');
    });
  });

  test(`edits and refusals keep the text at ${width} px`, async (context) => {
    const { ann, group } = await member(context, width);
    const mute = `members/${ann.name}/mute`;
    await ann.send('  indented');
    const { place, text } = await delivered(ann, group, 'indented');
    assert.equal(text, '  indented');
    await fill(ann, 'my draft');
    await act(ann, place, 'Edit');
    await boxHas(ann, text);
    await ann.page.keyboard.press('Escape');
    await boxHas(ann, 'my draft');

    await act(ann, place, 'Edit');
    await fill(ann, 'better');
    await group.api('PUT', mute, { seconds: 3_600 });
    await ann.page.keyboard.press('Enter');
    await ann.sees('.restriction', 'A moderator has muted you until');
    await boxHas(ann, 'better');
    await group.api('DELETE', mute);
    await reload(ann);
    await ann.press('Save');
    await ann.sees(at(place), 'better(edited)');
    await boxHas(ann, 'my draft');

    // The page learns of an archived channel or a mute from the refusal, which is shown at the message.
    for (const choice of ['Edit', 'Retry', 'Delete']) {
      // A round trip, so that the page has no older request for its rights in flight.
      await ann.frames();
      await fill(ann, '');
      await ann.send(`before ${choice}`);
      await delivered(ann, group, `before ${choice}`);
      await fill(ann, `refused, then ${choice}`);
      const isMuted = choice === 'Delete';
      await (isMuted ? group.api('PUT', mute, { seconds: 3_600 }) : group.api('PUT', 'channels/general/archive'));
      await ann.page.keyboard.press('Enter');
      await ann.sees('.refusal', isMuted ? 'Not sent. You were muted' : 'Not sent. This channel was archived');
      await ann.page.waitForSelector('textarea[placeholder="You cannot write here"] ~ [aria-label=Emoji]:disabled');
      await group.api('DELETE', isMuted ? mute : 'channels/general/archive');
      await ann.press(choice, '.refusal');
      await gone(ann, '.waiting');
      await boxHas(ann, choice === 'Edit' ? 'refused, then Edit' : '');
      await ann.page.evaluate(() => dispatchEvent(new Event('focus')));
      await ann.page.waitForSelector('.restriction:empty');
    }
    assert.deepEqual(
      (await stored(group)).map(({ text }) => text),
      ['better', 'before Edit', 'before Retry', 'refused, then Retry', 'before Delete'],
    );
  });

  test(`the box handles input methods, the size limit and mentions at ${width} px`, async (context) => {
    const [bob, zoe, far] = [`Bob ${unique('Miller')}`, unique('zoe'), `Far ${unique('Away')}`];
    const { ann, group } = await member(context, width, [bob, zoe, 'all', ...Array.from({ length: 9 }, () => unique('abe'))]);
    const { keyboard } = ann.page;
    await api('PATCH', `../users/${zoe}/profile`, { display_name: 'Comet' });

    await context.test('Enter that ends a composition does not send', async () => {
      await fill(ann, '日本');
      await ann.page.$eval('textarea', (box) => box.dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter', isComposing: true, bubbles: true })));
      await ann.send('語');
      assert.equal((await delivered(ann, group, '語')).text, '日本語');
    });
    await context.test('128 KiB are sent, and more get an explanation', async () => {
      const line = 'limit '.repeat(21_846).slice(0, 128 * 1_024);
      await fill(ann, `${line}x`);
      await keyboard.press('Enter');
      await ann.sees('.restriction', 'This message is too long.');
      await keyboard.press('Backspace');
      await keyboard.press('Enter');
      assert.equal((await delivered(ann, group, 'Show more')).text, line);
    });
    await context.test('Page Up in the box scrolls the log', async () => {
      await ann.press('Show more');
      await ann.frames();
      await ann.page.$eval('.log', (log) => log.scrollTo(0, 2_000));
      await ann.page.focus('textarea');
      await keyboard.press('PageUp');
      await ann.until('a page up', () => Number(document.querySelector('.log')?.scrollTop) < 1_800);
    });
    await context.test('Enter adds a line in a code block, and typing in the log goes to the box', async () => {
      await fill(ann, '```');
      await keyboard.press('Enter');
      await ann.page.focus('.log');
      await keyboard.type('x');
      await boxHas(ann, '```\nx');
      await ann.send('\n```');
      await ann.sees('.message[data-seq] pre', 'x');
    });
    await context.test('a member who has never written is found by the full name', async () => {
      await group.api('POST', 'members', { users: [far] });
      await ann.send(`@${far}, not @bob or @all or \`@${zoe}\`.`);
      const { place, qualities } = await delivered(ann, group, 'not @bob');
      assert.deepEqual([qualities?.mentions?.users, Boolean(qualities?.mentions?.all)], [[far], false]);
      assert.deepEqual(await ann.page.$$eval(`${at(place)} .mention`, (all) => all.map((one) => one.textContent)), [`@${far}`]);
    });
    await context.test('names are completed by keyboard and mouse, and writers come first', async () => {
      await group.say('general', zoe, 'I write');
      await ann.sees('.message', 'I write');
      await fill(ann, '@');
      await ann.sees('.suggestions', '@abe');
      assert.equal(await ann.page.$eval('.suggestions [aria-selected=true] > small', (one) => one.textContent), `@${zoe}`);
      await ann.shoot('suggestions');
      await ann.page.focus('.log');
      await gone(ann, '.suggestions');
      await fill(ann, '@a');
      await ann.sees('.suggestions', '@abe');
      await ann.type('l');
      await gone(ann, '.suggestions');
      await fill(ann, '@bob');
      await ann.sees('.suggestions', bob);
      await keyboard.press('Enter');
      await ann.type('and @zo');
      await ann.sees('.suggestions', zoe);
      await ann.click('.suggestions [role=option]');
      await boxHas(ann, `@${bob} and @${zoe} `);
      await keyboard.press('Enter');
      assert.deepEqual((await delivered(ann, group, ' and @Comet')).qualities?.mentions?.users?.sort(), [bob, zoe]);
    });
    await context.test('a display name notifies its user, a mention shows it, and a short code becomes its emoji', async () => {
      await ann.send('@comet, hello :wave:');
      const { text, qualities } = await delivered(ann, group, '@Comet, hello');
      assert.deepEqual([text, qualities?.mentions?.users], [`@${zoe}, hello 👋`, [zoe]]);
    });
    await context.test('a member whom the page has never seen is found by the lower-case name', async () => {
      const late = unique('late');
      await group.api('POST', 'members', { users: [late] });
      await ann.send(`你好@${late.toUpperCase()}请看`);
      assert.deepEqual((await delivered(ann, group, '请看')).qualities?.mentions?.users, [late]);
    });
    await context.test('a reply mentions the author of the quoted message, unless that is the user', async () => {
      for (const [author, mentioned] of [
        [bob, [bob]],
        [ann.name, []],
      ] as const) {
        await act(ann, await group.say('general', author, 'A question'), 'Reply');
        await ann.send(`An answer to ${author}`);
        assert.deepEqual((await delivered(ann, group, `An answer to ${author}`)).qualities?.mentions?.users ?? [], mentioned);
      }
    });
    await context.test('an edit keeps the mentions that another client has set', async () => {
      await group.api('PUT', 'roles/cooks', { permissions: ['mention_all'] });
      await group.api('PUT', `members/${ann.name}/roles`, { roles: ['cooks'] });
      await group.say('general', ann.name, 'dinner', { mentions: { roles: ['cooks'], users: [zoe] } });
      await ann.sees('.message', 'dinner');
      await keyboard.press('ArrowUp');
      await boxHas(ann, 'dinner');
      await ann.send(' is ready');
      const mentions = (await delivered(ann, group, 'dinner is ready')).qualities?.mentions;
      assert.deepEqual([mentions?.roles, mentions?.users], [['cooks'], [zoe]]);
    });
    await context.test('a private channel offers to add people, shows its topic, and mentions no outsider', async () => {
      const topic = 'A topic that is longer than the header of a phone. '.repeat(3).trim();
      await group.api('PUT', 'channels/secret?private=true');
      await group.api('POST', 'channels/secret/access/members', { users: [ann.name, bob] });
      await group.api('PATCH', 'channels/secret/profile', { topic });
      await ann.open(group, 'secret');
      await ann.sees('.bar', topic);
      await ann.send(`@${bob} and @${zoe}`);
      await ann.sees('.message[data-seq]', zoe);
      assert.deepEqual(await ann.page.$$eval('.message .mention', (all) => all.map((one) => one.textContent)), [`@${bob}`]);
      await ann.sees('.toast', `not notified: @${zoe}`);
      await ann.sees('.intro button', 'Add people');
      await ann.shoot('private');
      await ann.press('Channel actions');
      await ann.press('Show topic');
      await ann.sees('dialog p', topic);
      await ann.shoot('topic');
      await ann.press('Close');
    });
    await context.test('joining again does not restore a private channel, and says so', async () => {
      await group.api('DELETE', `members/${ann.name}`);
      await ann.press(`Join ${group.name}`);
      await ann.sees('.closed', 'You no longer have access to this channel.');
    });
    await context.test('an invitation has the focus on Join, and then in the box', async () => {
      const inviting = await Group.create([zoe]);
      await ann.page.goto(inviting.url('general'));
      await ann.page.waitForSelector('.closed button:focus');
      await keyboard.press('Enter');
      await ann.placed();
      await ann.page.waitForSelector('textarea:focus');
    });
  });
}

test('a message counts slow mode down, can be cancelled, and goes out by itself', async (context) => {
  const { ann, group } = await member(context, DESKTOP);
  const setSlowMode = (seconds: number): Promise<unknown> => group.api('PATCH', 'channels/general/rate-limits', { slow_mode: { seconds } });
  await setSlowMode(7_200);
  // The limit takes a moment to reach the leader, and the first message under it is admitted.
  let text = '';
  for (let count = 1; !(await ann.page.$('.delay button')); count += 1) {
    text = `message ${count}.`;
    await ann.send(text);
    await ann.sees('.message[data-seq] .content, .message:has(.delay button) .content', text);
  }
  await ann.sees('.delay [role=status]', 'Slow mode is on.');
  await ann.sees('.delay [role=timer]', 'Sending in 1:59:');
  const shown = await ann.page.$eval('[role=timer]', (timer) => timer.textContent);
  await ann.until('a tick', (shown) => document.querySelector('[role=timer]')?.textContent !== shown, shown);
  await ann.shoot('slow-mode');

  await ann.press('Cancel', '.delay');
  await boxHas(ann, text);
  await gone(ann, '.message.waiting');
  await fill(ann, 'reworded');
  await ann.page.keyboard.press('Enter');
  await ann.sees('.delay [role=status]', 'Slow mode is on.');
  await setSlowMode(0);
  await delivered(ann, group, 'reworded');
  assert.ok((await stored(group)).every((message) => message.text !== text));
});
