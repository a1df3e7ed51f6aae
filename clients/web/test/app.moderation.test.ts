// Moderation in the web app. app.access.test.ts audits its screens at both widths.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DESKTOP, Group, User, unique } from './app.ts';
import { launch } from './browser.ts';
import { api } from './cluster.ts';
import { act, at, boxHas } from './compose.ts';
import { choose, dismiss, has, lacks, rowOf, textsOf } from './shell.ts';

test('moderation', async (context) => {
  const browser = await launch();
  const [creator, member, eve, words] = [unique('ann'), unique('bob'), unique('eve'), unique('words')];
  const group = await Group.create([creator, member, eve]);
  await api('PUT', `../moderation/word-lists/${words}`, { action: 'reject', words: ['pills'] });
  await group.api('PUT', 'moderation', { word_lists: [words], hook: null });
  const signIn = (name: string): Promise<User> => User.signIn(context, browser, DESKTOP, name, group.url('general'));
  const [ann, bob] = await Promise.all([signIn(creator), signIn(member)]).finally(() => context.after(() => browser.close()));
  // The count appears once the user's permissions are known.
  await Promise.all([has(ann, '.bar .count'), has(bob, '.bar .count')]);
  const save = async (value: string): Promise<void> => {
    await ann.click(`dialog input[value="${value}"]`);
    await ann.press('Save');
    await lacks(ann, 'dialog');
  };

  await context.test('a sender sees why a message was rejected, and can edit it', async () => {
    await bob.send('cheap pills');
    await bob.sees('.refusal', 'blocked word');
    await bob.press('Edit', '.refusal');
    await boxHas(bob, 'cheap pills');
  });

  await context.test('a member reports a message, and has no tools of a moderator', async () => {
    await act(bob, await group.say('general', eve, '<b>Buy</b> now'), 'More');
    await choose(bob, 'Report', 'Report');
    await bob.sees('.toast', 'is reported');
    await bob.press('Channel actions');
    await has(bob, '[role=menuitem]');
    assert.doesNotMatch((await textsOf(bob, '[role=menuitem]')).join(), /Reports|Bans|Slow mode|join|Delete/);
    await dismiss(bob);
  });

  await context.test('a moderator deletes, dismisses and bans from the queue', async () => {
    const [harmless, rude] = [await group.say('general', member, 'harmless'), await group.say('general', member, 'rude')];
    for (const id of [harmless, rude]) await group.api('POST', `channels/general/messages/${id}/report`, { by: eve, reason: 'harassment' });
    await choose(ann, 'Channel actions', 'Reports');
    await ann.sees('.report:first-child', '<b>Buy</b> nowSpam (1)');
    await ann.press('Delete', '.report');
    await ann.press('Delete');
    await ann.sees('.report:first-child', 'harmless');
    await ann.click('.report .excerpt');
    await has(ann, `${at(harmless)}.target`);
    await ann.press('Dismiss', '.report');
    await ann.sees('.report:first-child', 'rude');
    await ann.press('Ban', '.report');
    await has(ann, 'select[name=deletion]');
    for (const name of ['duration', 'deletion']) await ann.page.select(`select[name=${name}]`, '3600');
    await ann.page.type('dialog input[name=reason]', 'insults');
    await ann.press('Ban');
    await Promise.all([ann.sees(at(rude), 'were deleted'), lacks(ann, 'dialog')]);
    await lacks(ann, at(harmless));
    assert.deepEqual(await textsOf(ann, at(rude)), ['Several messages were deleted.']);
  });

  await context.test('the queue shows what was reported after a recall, and has filters', async () => {
    const [threat, advert] = [await group.say('general', eve, 'a **threat**'), await group.say('general', eve, 'an advert')];
    await group.api('POST', `channels/general/messages/${threat}/report`, { by: creator, reason: 'violence' });
    await group.api('POST', `channels/general/messages/${advert}/report`, { by: creator, reason: 'spam' });
    await group.api('POST', `channels/general/messages/${threat}/recall`, { by: eve });
    await ann.page.select('.panel select', 'spam');
    await ann.sees('.report:only-of-type', 'an advert');
    await ann.page.select('.panel select', 'violence');
    await Promise.all([ann.sees('.report:only-of-type section', 'a **threat**'), ann.sees('.report', 'was deleted')]);
    await ann.page.type('.panel input', member);
    await lacks(ann, '.report');
    await ann.press('Close', '.panel');
  });

  await context.test('a join explains a ban and a closed group, until both are lifted', async () => {
    const join = (): Promise<void> => bob.press(`Join ${group.name}`);
    await join();
    await bob.sees('.toast', 'You are banned from this group until');
    await choose(ann, 'Channel actions', 'Bans');
    await ann.sees('dialog .details', `By ${creator}: insults`);
    await ann.press(`Unban ${member}`);
    await ann.sees('dialog', 'No bans');
    await dismiss(ann);
    await choose(ann, 'Channel actions', 'Who can join');
    await save('closed');
    await join();
    await bob.sees('.toast', 'This group is private');
    await choose(ann, 'Channel actions', 'Who can join');
    await save('open');
    await join();
    await has(bob, rowOf('other', group.name));
  });

  await context.test('the creator appoints a moderator, who renames and creates nothing while muted', async () => {
    await act(ann, await group.say('general', member, 'I am back'), 'More');
    await choose(ann, 'View sender', 'Change role');
    await save('moderator');
    await group.api('PUT', `members/${member}/mute`, { seconds: 3_600 });
    await bob.open(group, 'other');
    await Promise.all([bob.sees('.restriction', 'muted you'), lacks(bob, `[aria-label="Create a channel in ${group.name}"]`)]);
    await bob.press('Channel actions');
    await bob.sees('[role=menuitem]', 'Reports');
    assert.doesNotMatch((await textsOf(bob, '[role=menuitem]')).join(), /Edit topic|Slow mode/);
  });

  await context.test('a moderator sets slow mode, and deletes a channel', async () => {
    await choose(ann, 'Channel actions', 'Slow mode');
    await save('30');
    assert.equal((await group.api<{ slow_mode: { seconds: number } }>('GET', 'channels/general/rate-limits')).slow_mode.seconds, 30);
    await choose(ann, 'Channel actions', 'Delete channel', 'Delete');
    await Promise.all([has(ann, '.at-home'), lacks(ann, rowOf('general', group.name))]);
  });

  await context.test('a suspended user is told so', async () => {
    await api('PUT', `../users/${member}/suspension`, { seconds: 3_600 });
    await bob.sees('.connection', 'Your account is suspended until');
  });
});
