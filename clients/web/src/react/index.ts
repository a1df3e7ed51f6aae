/**
 * Hooks for React 18 and later, and for preact/compat.
 * @module @throng/client/react
 */
export type { ChatSnapshot } from './channel.ts';
export { useAudience, useChat, useTyping } from './chat.ts';
export {
  ThrongProvider,
  type ThrongProviderProps,
  useChannelList,
  useClient,
  useConnectionState,
  useIsListPartial,
  useIsListTruncated,
  useNewClient,
  useRateLimits,
  useUser,
} from './client.ts';
export { type MemberList, useMembers } from './members.ts';
export { useChannelProfile, useGroupProfile, useProfile, useProfiles } from './profiles.ts';
export type { Query } from './store.ts';
export { type ListSnapshot, usePins, useReceipts, useSupports, useThread, useThreadList } from './threads.ts';
