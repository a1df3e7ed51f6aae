/**
 * Chat components for React. Import `@throng/client/kit.css` once.
 * @module @throng/client/kit
 */
export { ChatProvider } from './ChatProvider.tsx';
export { type ChatControls, type Unread, useChatControls, useUnread } from './hooks.ts';
export type { Action, Backend, ChatProviderProps, ConversationId, InvitationRoute, Navigation, OpenGroup, RendererProps, Route } from './options.ts';
export type { Strings } from './strings.ts';
export type { BoxProps } from './ui/Box.tsx';
export { ChannelList, type ChannelProps, Conversation, Thread, Workspace } from './Workspace.tsx';
