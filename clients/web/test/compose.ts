// Steps that the tests of writing and of message content share.
import type { Group, User } from './app.ts';

interface Stored {
  place: string;
  kind: string;
  text: string;
  body: string;
  qualities: { content_type?: string; mentions?: { all?: boolean; users?: string[]; roles?: string[] } } | null;
}

/** The messages that the cluster has in `general`. A page of history is limited in bytes. */
export async function stored(group: Group, query = ''): Promise<Stored[]> {
  const { messages, next } = await group.api<{ messages: Stored[]; next: string | null }>('GET', `channels/general/messages${query}`);
  return [...(next ? await stored(group, `?before=${next}`) : []), ...messages.filter(({ kind }) => kind === 'message')];
}

/** The selector of the message with an id such as `1-7`. */
export const at = (id: string): string => `.message[data-seq="${id.split('-')[1]}"]`;

/** Waits until a text is shown as stored, and returns its message. */
export async function delivered(user: User, group: Group, text: string): Promise<Stored> {
  await user.sees('.message[data-seq] .content', text);
  return (await stored(group)).at(-1) as Stored;
}

export const boxHas = (user: User, text: string): Promise<void> =>
  user.until(`“${text.slice(0, 50)}” in the box`, (text) => document.querySelector('textarea')?.value === text, text);

export const gone = (user: User, selector: string): Promise<void> =>
  user.until(`rid of ${selector}`, (selector) => !document.querySelector(selector), selector);

/** Replaces the text in the box. */
export async function fill(user: User, text: string): Promise<void> {
  await user.page.$eval('textarea', (box) => {
    box.focus();
    box.select();
  });
  await (text ? user.type(text) : user.page.keyboard.press('Backspace'));
  await boxHas(user, text);
}

/** Presses a button in the toolbar of a message. */
export async function act(user: User, id: string, name: string): Promise<void> {
  await (await user.page.waitForSelector(at(id)))?.focus();
  await user.frames();
  await user.press(name, at(id));
}
