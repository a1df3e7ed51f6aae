// The user names that can be mentioned in a group. A group may have millions of members, so it knows a sample and looks up the rest.
import type { Client, Entry } from '@throng/client';
import { byteLength, NAME_BYTES_MAX } from '../format.ts';
import { Store } from '../state/store.ts';

const NAMES_MAX = 1_000;
const DIRECTORIES_MAX = 20;
/** The names of one lookup, which is one request. */
const LOOKUP_MAX = 100;
const NAME_WORDS_MAX = 4;
/** The messages that are searched for senders. */
const SCAN_MAX = 500;

/** The users who have written last, most recent first. */
export function recentSenders(messages: readonly Entry[], limit: number): string[] {
  const senders = messages.slice(-SCAN_MAX).flatMap((entry) => (entry.senderNumber === 0n ? [] : entry.sender));
  return [...new Set(senders.reverse())].slice(0, limit);
}

/** Names may contain spaces, so the text after an @ may begin with several possible names. */
function candidatesIn(text: string): string[] {
  const found = new Set<string>();
  for (const [, rest = ''] of text.matchAll(/@([^@\s][^@\n]{0,64})/g)) {
    const words = rest.split(' ').slice(0, NAME_WORDS_MAX);
    for (let count = 1; count <= words.length; count += 1) {
      const name = words.slice(0, count).join(' ');
      found.add(name).add(name.replace(/['’]s$|[\p{P}~`]+$/u, ''));
    }
  }
  return [...found].filter((name) => name && byteLength(name) <= NAME_BYTES_MAX && !/\p{Cc}/u.test(name)).slice(0, LOOKUP_MAX);
}

export class Directory {
  /** Known members, most recently added first. */
  readonly names = new Store<readonly string[]>([]);

  constructor(
    private readonly client: Client,
    private readonly group: string,
  ) {}

  add(users: readonly string[]): void {
    if (users.length > 0) this.names.set([...new Set([...users, ...this.names.get()])].slice(0, NAMES_MAX));
  }

  /** Adds the first page of members, after those who are known. Without the permission `list_members`, only senders can be mentioned. */
  async sample(): Promise<void> {
    const page = await this.client.members(this.group).catch(() => undefined);
    if (page) this.add([...this.names.get(), ...page.members.map(({ user }) => user)]);
  }

  /** Adds the members that a text may mention. */
  async lookUp(text: string, signal?: AbortSignal): Promise<void> {
    const known = new Set(this.names.get());
    const unknown = candidatesIn(text).filter((name) => !known.has(name));
    if (unknown.length === 0 || this.client.state.is !== 'open') return;
    const found = await this.client.findMembers(this.group, unknown, { signal }).catch(() => []);
    this.add(found.map(({ user }) => user));
  }
}

const directories = new Map<string, Directory>();

export function directoryOf(client: Client, group: string): Directory {
  const directory = directories.get(group) ?? new Directory(client, group);
  directories.delete(group);
  directories.set(group, directory);
  if (directories.size > DIRECTORIES_MAX) directories.delete(directories.keys().next().value as string);
  return directory;
}
