// The browser SDK of throng.
export type { AddressOptions } from './addresses.ts';
export type { Addresses, Edge } from './carriers.ts';
export { Channel } from './channel.ts';
export { Client, type Options, type State } from './client.ts';
export { ThrongError } from './errors.ts';
export { ChannelList, type Listed } from './list.ts';
export { type Entry, type Hole, type Kind, type Position, text } from './model.ts';
export { type Original, Originals, type Wanted } from './originals.ts';
export type { Draft, Fate } from './outbox.ts';
export { reactionKey, reactions } from './reactions.ts';
export type { Told } from './receiving.ts';
export { indexedStore, memoryStore, type Outgoing, type Store } from './store.ts';
export type { Range } from './timeline.ts';
export type { LastMessage } from './wire/rows.ts';
