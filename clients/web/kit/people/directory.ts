// The user names that can be mentioned in a group. A group may have millions of members, so it knows a sample and looks up the rest.
import type { Entry } from '@throng/client';
import { candidatesIn } from '../content/mentions.ts';
import { isName } from '../format.ts';
import type { Kit } from '../kit.ts';
import { perClient } from '../state/session.ts';
import { Store } from '../state/store.ts';
import { shownUsers } from './person.ts';

const NAMES_MAX = 1_000;
const DIRECTORIES_MAX = 20;
/** The known users whose profiles are read to find them by their display names. */
export const PROFILES_MAX = 200;
/** The names of one lookup, which is up to three requests. */
const LOOKUP_MAX = 300;
/** The messages that are searched for senders. */
const SCAN_MAX = 500;

/** The users who have written last, most recent first. */
export function recentSenders(messages: readonly Entry[], limit: number): string[] {
  const senders = messages.slice(-SCAN_MAX).flatMap((entry) => (entry.senderNumber === 0n ? [] : entry.sender));
  return [...new Set(senders.reverse())].slice(0, limit);
}

export class Directory {
  /** Known members, most recently added first. */
  readonly names = new Store<readonly string[]>([]);
  isSampled = false;

  constructor(
    private readonly kit: Kit,
    private readonly group: string,
  ) {}

  add(users: readonly string[]): void {
    if (users.length > 0) this.names.set([...new Set([...users, ...this.names.get()])].slice(0, NAMES_MAX));
  }

  /** Adds the first page of members, after those who are known. Without the permission `list_members`, only senders can be mentioned. */
  async sample(signal?: AbortSignal): Promise<void> {
    const page = await this.kit.client.members(this.group, { signal }).catch(() => undefined);
    this.isSampled ||= page !== undefined;
    if (page) this.add([...this.names.get(), ...page.members.map(({ user }) => user)]);
  }

  /** Adds the members that a text may mention. The cluster compares exact user names, so other spellings are tried too. */
  async lookUp(text: string, signal?: AbortSignal): Promise<void> {
    const known = new Set(this.names.get());
    const input = candidatesIn(text).flatMap((name) => [name, name.toLowerCase()]);
    const spellings = new Set(input);
    const shown = shownUsers(this.kit, (name) => spellings.has(name.toLowerCase()));
    // At the front, their profiles are read.
    this.add(shown.filter((name) => known.has(name)));
    const unknown = [...new Set([...shown, ...input])].filter((name) => isName(name) && !known.has(name)).slice(0, LOOKUP_MAX);
    if (unknown.length === 0 || this.kit.client.state.is !== 'open') return;
    const results = await this.kit.client.findMembers(this.group, unknown, { signal }).catch(() => []);
    this.add(results.map(({ user }) => user));
  }
}

const directories = perClient(() => new Map<string, Directory>());

export function directoryOf(kit: Kit, group: string): Directory {
  const directory = directories(kit).get(group) ?? new Directory(kit, group);
  directories(kit).delete(group);
  directories(kit).set(group, directory);
  if (directories(kit).size > DIRECTORIES_MAX) directories(kit).delete(directories(kit).keys().next().value as string);
  return directory;
}
