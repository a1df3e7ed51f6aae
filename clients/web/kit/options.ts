// The types of the kit's public API.
import type { Client, Entry, Position, Profile } from '@throng/client';
import type { ComponentType, ReactNode } from 'react';
import type { Strings } from './strings.ts';

/** A channel's address. With `root`, that of a thread in it, which has its own draft and attachments. */
export interface ConversationId {
  group: string;
  channel: string;
  root?: Position | undefined;
}

/** The content of an invitation link. */
export interface InvitationRoute {
  group: string;
  code: string;
  /** Joins without asking, because the user has already agreed, as on a sign-in screen. */
  isAccepted?: boolean | undefined;
}

/** The open view. With a `thread`, `message` is one of its replies. */
export type Route =
  'home' | 'mentions' | 'threads' | InvitationRoute | { group: string; channel: string; thread?: Position | undefined; message?: Position | undefined };

/** How a navigation affects a history: `replace` is a redirect, and `back` returns from a thread to its channel or from a view to the list. */
export type Navigation = 'push' | 'replace' | 'back';

/** A group that anybody may join. */
export interface OpenGroup {
  group: string;
  title: string;
  topic: string;
  members: number;
}

/**
 * The operations that only the Server API offers. Your back end checks the user's rights. A missing function hides its controls.
 * If a rejection is an `Error` with a `userMessage`, the user sees that text.
 */
export interface Backend {
  openGroups?: () => Promise<{ groups: OpenGroup[]; more: boolean }>;
  /** Grants `list_members` to all members of a group. */
  allowMemberList?: (group: string) => Promise<unknown>;
  createPrivateChannel?: (channel: ConversationId, members: string[]) => Promise<unknown>;
  /** Changes the access list of a private channel. */
  changeAccess?: (channel: ConversationId, add: string[], remove: string[]) => Promise<unknown>;
  deleteChannel?: (channel: ConversationId) => Promise<unknown>;
  /** Reads a channel's slow mode, or with `seconds` sets it. 0 is off. */
  slowMode?: (channel: ConversationId, seconds?: number) => Promise<{ seconds: number }>;
  /** Assigns or removes the role `moderator`. */
  setModerator?: (group: string, member: string, isModerator: boolean) => Promise<unknown>;
}

/** An item of a menu. */
export interface Action {
  label: string;
  icon?: ComponentType<{ size?: number }> | undefined;
  /** A rejection is shown as an error. */
  run: () => unknown;
  isDangerous?: boolean;
}

/** A message for a renderer. `entry` is `undefined` until the cluster has stored it. */
export type RendererProps = Pick<Entry, 'body' | 'text' | 'contentType'> & ConversationId & { entry: Entry | undefined };

export interface ChatProviderProps {
  /** While it is `undefined`, as on a server, the components are empty boxes. The provider does not close it. */
  client: Client | undefined;
  children?: ReactNode;
  /** The token's user. With it, the chat appears before the first connection. This user's messages wait until the client confirms the name. */
  user?: string | undefined;
  /** The prefix of the keys in Web Storage, which also contain the user. By default `throng`. */
  storageName?: string | undefined;
  backend?: Backend | undefined;

  /** The open view, if the host keeps it. Otherwise it is in memory, and starts at `defaultRoute`. */
  route?: Route | undefined;
  defaultRoute?: Route | undefined;
  onNavigate?: ((to: Route, how: Navigation) => void) | undefined;
  /** The URL of a view. It enables "Copy link" and invitation links. */
  hrefOf?: ((to: Route) => string) | undefined;
  /** Called when a dialog or a panel covers the view, so that Back can `close` it. The returned function is called when it has closed. */
  onOverlayOpen?: ((close: () => void) => () => void) | undefined;

  /** The language of dates, numbers and plural rules. By default the browser's. */
  locale?: string | undefined;
  /** Replacements for the English texts. */
  strings?: Strings | undefined;
  /** By default `light`. */
  theme?: 'light' | 'dark' | 'system' | undefined;
  /** Shows `@user` beside display names, and completes mentions to it. For apps whose user names are readable handles. */
  showUserNames?: boolean | undefined;
  /** The URL of a profile's picture, or `undefined` for none. By default its `avatarUrl`. */
  avatarUrl?: ((profile: Profile) => string | undefined) | undefined;
  /** The content of an avatar, which is clipped to its square. `undefined` selects the default. */
  renderAvatar?: ((person: { user: string; displayName: string; avatarUrl: string | undefined }) => ReactNode) | undefined;
  /** Further items for the menu of a message. */
  messageActions?: ((message: Entry, conversation: ConversationId) => Action[]) | undefined;
  /** Components that show messages, by content type. */
  renderers?: Record<string, ComponentType<RendererProps>> | undefined;

  /** The chat is the whole page: it takes the focus, stray typing and shortcuts, and its dialogs are modal. */
  fillsPage?: boolean | undefined;
  /** Announces messages while the window is in the background, if the user has granted the permission. */
  desktopNotifications?: { icon?: string } | undefined;
  /** Replaces the heading of the channel list. */
  brand?: ReactNode;
  /** A first step, which the home view and the start of a public channel suggest. */
  startAction?: (Action & { hint: string }) | undefined;
  /** Further items for the account menu. */
  accountActions?: Action[] | undefined;
  /** Shown at the top of the notification settings. */
  notificationSettings?: ReactNode;
  /** Adds "Sign out" to the account menu and the list of devices. */
  onSignOut?: (() => unknown) | undefined;
}
