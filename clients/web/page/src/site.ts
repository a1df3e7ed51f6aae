// The app's back end, which here is `throng up`: tokens, edge addresses, and the operations that only the Server API offers.
import type { Addresses } from '@throng/client';
import { openedFromPush } from './state/pushOwner.ts';

/** A channel's address. With `root`, that of a thread in it, which has its own draft and attachments. */
export interface ConversationId {
  group: string;
  channel: string;
  root?: { epoch: number; seq: number } | undefined;
}

/** The content of an invitation link. */
export interface InvitationId {
  group: string;
  code: string;
}

export interface GroupPreview {
  title: string;
  members: number;
}

/** A group that anybody may join. */
export interface OpenGroup {
  group: string;
  title: string;
  topic: string;
  members: number;
}

interface Edges {
  edges: string[];
  certificate: string;
  webSockets: string[];
  demo: boolean;
  web_push_key?: string | null;
}

const KEY = 'throng key';

/** The public manifest has no `start_url`, so an installed app starts at the link, with its key. This copy is for a browser that drops the fragment. */
const installedKey = matchMedia('(display-mode: standalone)').matches ? localStorage.getItem(KEY) : null;
addEventListener('appinstalled', () => localStorage.setItem(KEY, key));

/** The key that authorizes requests. It follows the # of the link, so it never appears in a request line. */
export const key: string = openedFromPush?.key || location.hash.slice(1).split('/')[0] || sessionStorage.getItem(KEY) || (installedKey ?? '');
sessionStorage.setItem(KEY, key);

/** A failure whose message is a sentence for people. */
export class AppError extends Error {}

async function request(path: string, body?: object): Promise<Response> {
  const init: RequestInit = { headers: { authorization: `Bearer ${key}` }, ...(body && { method: 'POST', body: JSON.stringify(body) }) };
  const response = await fetch(path, init).catch(() => {
    throw new AppError('throng is not running. Start it again with “throng up”.');
  });
  if (response.status === 401) throw new AppError('This link is incomplete or out of date. Open the one that “throng up” printed.');
  if (!response.ok) throw new AppError(await response.text());
  return response;
}

const call = async <T>(path: string, body?: object): Promise<T> => (await request(path, body)).json();

export async function addresses(): Promise<Addresses> {
  const { edges, certificate, webSockets } = await call<Edges>('/connect');
  return { edges: edges.map((edge) => ({ url: `https://${edge}/`, certificate })), webSockets };
}

export const token = async (user: string): Promise<string> => (await request('/token', { user })).text();

/** Whether `throng up` runs with `--demo`. */
export const isDemo = async (): Promise<boolean> => (await call<Edges>('/connect')).demo;

/** The VAPID public key in base64url; `null` unless `throng up` runs with `--web-push`. */
export const webPushKey = async (): Promise<string | null> => (await call<Edges>('/connect')).web_push_key ?? null;

/** Adds a user to the groups that everybody starts in, and returns the channel to open. */
export const enter = (user: string): Promise<ConversationId> => call('/enter', { user });

export const openGroups = (): Promise<{ groups: OpenGroup[]; more: boolean }> => call('/groups');

/** The group to which a link invites, for a visitor who has no token yet; `null` if the link is not valid. */
export const previewInvitation = (invitation: InvitationId): Promise<GroupPreview | null> => call('/invitation', invitation);

/** Grants `list_members` to all members of a group. */
export const allowMemberList = (group: string): Promise<unknown> => call('/member-list', { group });

export const createPrivateChannel = (user: string, conversation: ConversationId, members: string[]): Promise<unknown> =>
  call('/private-channel', { user, ...conversation, members });

/** Changes the access list of a private channel. */
export const changeAccess = (user: string, conversation: ConversationId, add: string[], remove: string[]): Promise<unknown> =>
  call('/access', { user, ...conversation, add, remove });

export const deleteChannel = (user: string, conversation: ConversationId): Promise<unknown> => call('/delete-channel', { user, ...conversation });

/** Reads a channel's slow mode, or with `seconds` sets it. 0 is off. */
export const slowMode = (user: string, conversation: ConversationId, seconds?: number): Promise<{ seconds: number }> =>
  call('/slow-mode', { user, ...conversation, seconds });

/** The role that `setModerator` assigns. */
export const MODERATOR = 'moderator';

export const setModerator = (user: string, group: string, member: string, moderator: boolean): Promise<unknown> =>
  call('/moderator', { user, group, member, moderator });
