// `@throng/client/react`: hooks for React 18 and later, and for preact/compat.
export { type Chat, useChat, useTyping } from './chat.ts';
export { ThrongProvider, type ThrongProviderProps, useChannelList, useClient, useConnectionState, useNewClient, useUser } from './client.ts';
