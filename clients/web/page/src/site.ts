// The app's back end, which here is `throng up`: tokens, edge addresses, and the operations that only the Server API offers.
import type { Addresses } from '@throng/client';
import type { Backend, ConversationId, InvitationRoute } from '@throng/client/kit';
import { t } from './language.ts';
import { openedFromPush } from './state/pushOwner.ts';

export interface GroupPreview {
  title: string;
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

/** A failure whose message is a sentence for people. The kit shows `userMessage`. */
export class AppError extends Error {
  readonly userMessage = this.message;
}

export const describe = (error: unknown): string => (error instanceof AppError ? error.message : t('Something went wrong. Try again.'));

async function request(path: string, body?: object): Promise<Response> {
  const init: RequestInit = { headers: { authorization: `Bearer ${key}` }, ...(body && { method: 'POST', body: JSON.stringify(body) }) };
  const response = await fetch(path, init).catch(() => {
    throw new AppError(t('throng is not running. Start it again with “throng up”.'));
  });
  if (response.status === 401) throw new AppError(t('This link is incomplete or out of date. Open the one that “throng up” printed.'));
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

/** The group to which a link invites, for a visitor who has no token yet; `null` if the link is not valid. */
export const previewInvitation = ({ group, code }: InvitationRoute): Promise<GroupPreview | null> => call('/invitation', { group, code });

/** These routes trust the user name in a request. A real back end takes it from its own session. */
export const backendOf = (user: string): Backend => ({
  openGroups: () => call('/groups'),
  allowMemberList: (group) => call('/member-list', { group }),
  createPrivateChannel: ({ group, channel }, members) => call('/private-channel', { user, group, channel, members }),
  changeAccess: ({ group, channel }, add, remove) => call('/access', { user, group, channel, add, remove }),
  deleteChannel: ({ group, channel }) => call('/delete-channel', { user, group, channel }),
  slowMode: ({ group, channel }, seconds) => call('/slow-mode', { user, group, channel, seconds }),
  setModerator: (group, member, moderator) => call('/moderator', { user, group, member, moderator }),
});
