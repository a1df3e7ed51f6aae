// Fetches edge addresses and tokens from `throng up`, authorized by the key in the page's link.
import type { Addresses } from '../../src/index.ts';

const KEY = 'throng key';

// The key stands after the # of the link, so that it is in no request and in no history of a proxy.
const given = location.hash.slice(1);
if (given) sessionStorage.setItem(KEY, given);
const key = given || (sessionStorage.getItem(KEY) ?? '');

/** A name for this system, so that nothing is kept for another one. */
export const system = key.slice(0, 8);

async function ask(path: string, body?: object): Promise<Response> {
  const request: RequestInit = { headers: { authorization: `Bearer ${key}` } };
  if (body) Object.assign(request, { method: 'POST', body: JSON.stringify(body) });
  let answer: Response;
  try {
    answer = await fetch(path, request);
  } catch {
    throw new Error('throng is not running here any more: start it again with `cargo run --release -- up`');
  }
  if (!answer.ok) throw new Error(await answer.text());
  return answer;
}

export async function addresses(): Promise<Addresses> {
  const { edges, certificate, webSockets } = await (await ask('/connect')).json();
  return { edges: edges.map((edge: string) => ({ url: `https://${edge}/`, certificate })), webSockets };
}

export const token = async (user: string): Promise<string> => (await ask('/token', { user })).text();

/** The channel of two people. */
export const direct = async (user: string, other: string): Promise<{ group: string; channel: string }> => (await ask('/direct', { user, with: other })).json();

/** The other one of a group of two; `undefined` for any other group. */
export function partner(group: string, user: string): string | undefined {
  if (group.startsWith(`${user} & `)) return group.slice(user.length + 3);
  return group.endsWith(` & ${user}`) ? group.slice(0, -user.length - 3) : undefined;
}
