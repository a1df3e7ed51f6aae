// Completion of user names after an @, and hints about mentions that would fail.
import type { Entry } from '@throng/client';
import { useClient, useProfiles } from '@throng/client/react';
import { Users } from 'lucide-react';
import { type KeyboardEvent, type ReactElement, useCallback, useEffect, useId, useMemo, useState } from 'react';
import { isEveryone, matchNames, mentionsIn, normalizeAtSigns, WORD } from '../content/mentions.ts';
import { isSameName } from '../format.ts';
import { useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { directoryOf, PROFILES_MAX, recentSenders } from '../people/directory.ts';
import { SEARCH_DEBOUNCE_MS, useMemberSearch } from '../people/members.ts';
import { Avatar, Handle, Name } from '../people/Name.tsx';
import { useStore } from '../state/store.ts';
import { useLoad } from '../ui/useLoad.ts';
import { pickName, picksIn } from './picks.ts';

const SUGGESTIONS_MAX = 8;
const SENDERS_MAX = 100;

export interface Completion {
  /** The id of the list's element. */
  id: string;
  users: string[];
  selected: number;
  accept: (user: string) => void;
  /** Returns whether the key belongs to the list. */
  handleKey: (event: KeyboardEvent) => boolean;
}

interface Options {
  conversation: ConversationId;
  messages: readonly Entry[];
  /** The text before the caret. */
  before: string;
  mayMentionAll: boolean;
  /** Replaces the text between an index and the caret. */
  replace: (from: number, text: string) => void;
}

export function useCompletion({ conversation: { group, channel }, messages, before, mayMentionAll, replace }: Options): Completion {
  const kit = useKit();
  const client = useClient();
  const id = useId();
  const directory = directoryOf(kit, group);
  const names = useStore(directory.names);
  const match = /@([^@\s][^@\n]{0,63})?$/.exec(normalizeAtSigns(before.slice(-66)));
  const start = before.length - (match?.[0].length ?? 0);
  const query = match && !WORD.test(before[start - 1] ?? '') ? (match[1] ?? '') : undefined;
  const isActive = query !== undefined;
  const [choice, setChoice] = useState({ query, selected: 0 });
  const [dismissedAt, setDismissedAt] = useState(-1);

  const senders = useMemo(() => recentSenders(messages, SENDERS_MAX), [messages]);
  useEffect(() => directory.add(senders), [directory, senders]);
  useEffect(() => {
    if (isActive) void directory.sample();
    else setDismissedAt(-1);
  }, [directory, isActive]);
  useEffect(() => {
    const timer = query ? setTimeout(() => directory.lookUp(`@${query}`), SEARCH_DEBOUNCE_MS) : undefined;
    return () => clearTimeout(timer);
  }, [directory, query]);

  const privateChannel = client.list.get(group, channel)?.private ? channel : undefined;
  // One more than is shown, because the user may be among them.
  const search = useMemberSearch(group, privateChannel, dismissedAt === start ? '' : (query ?? ''), SUGGESTIONS_MAX + 1);
  useEffect(() => directory.add(search.users), [directory, search.users]);
  const readInsiders = useCallback(
    async () => (isActive && privateChannel ? (await client.members(group, { channel: privateChannel })).members.map(({ user }) => user) : undefined),
    [client, group, privateChannel, isActive],
  );
  const insiders = useLoad(readInsiders).data;
  useEffect(() => directory.add(insiders ?? []), [directory, insiders]);
  // The cluster ignores a final space, but after a whole name Enter must send the message.
  const found = search.status === 'done' && query === query?.trimEnd() ? search.users : [];

  const profiles = useProfiles(isActive ? names.slice(0, PROFILES_MAX) : []).data;
  const needle = query?.toLowerCase() ?? '';
  const matches = (user: string): boolean =>
    found.includes(user) || [user, profiles?.get(user)?.displayName ?? ''].some((name) => ` ${name.toLowerCase()}`.includes(` ${needle}`));
  const known = privateChannel ? [...(insiders ?? []), ...senders] : names;
  const people = (): string[] => [...new Set([...known, ...search.users])].filter((user) => user !== client.user && !isEveryone(user));
  const candidates = isActive && dismissedAt !== start ? [...people(), ...(mayMentionAll ? ['everyone'] : [])] : [];
  const textOf = (user: string): string => (!kit.options.showUserNames && profiles?.get(user)?.displayName.trim()) || user;
  // A name that is typed in full comes first, then those who have written. Alphabetical otherwise, so that the list holds still while others write.
  const rank = (user: string): number => (textOf(user) === query ? 0 : senders.includes(user) ? 1 : 2);
  const all = candidates.filter(matches).sort((a, b) => rank(a) - rank(b) || textOf(a).localeCompare(textOf(b)) || a.localeCompare(b));
  const users = all.length === 1 && textOf(all[0] as string) === query ? [] : all.slice(0, SUGGESTIONS_MAX);

  const selected = choice.query === query ? Math.min(choice.selected, users.length - 1) : 0;
  const accept = (user: string): void => {
    setDismissedAt(start);
    replace(start, `@${user === 'everyone' ? user : pickName(kit, group, user)} `);
  };
  const handleKey = ({ key, shiftKey }: KeyboardEvent): boolean => {
    const user = users[selected];
    const step = { ArrowDown: 1, ArrowUp: users.length - 1 }[key];
    if (user === undefined || shiftKey) return false;
    if (step !== undefined) setChoice({ query, selected: (selected + step) % users.length });
    else if (key === 'Enter' || key === 'Tab') accept(user);
    else if (key === 'Escape') setDismissedAt(start);
    else return false;
    return true;
  };
  return { id, users, selected, accept, handleKey };
}

/** A sentence, if a text seems to mention somebody who will not be notified. */
export function useMentionHint(group: string, text: string, mayMentionAll: boolean): string | undefined {
  const kit = useKit();
  const names = useStore(directoryOf(kit, group).names);
  const known = text.includes('@') ? names.slice(0, PROFILES_MAX) : [];
  const profiles = useProfiles(known).data;
  const displayNameOf = (user: string): string => profiles?.get(user)?.displayName.trim() || user;
  const { users, all } = mentionsIn(text, [...names, ...known.map(displayNameOf)]);
  if (all && !mayMentionAll) return kit.t('Only moderators can notify everyone. Your message will notify nobody by this name.');
  const usersNamed = (name: string): string[] => known.filter((user) => isSameName(displayNameOf(user), name));
  const isResolved = (name: string): boolean => matchNames(`@${name}`, [...names, ...picksIn(kit, group).keys()]).length > 0;
  const ambiguous = users.find((name) => !isResolved(name) && usersNamed(name).length > 1);
  if (ambiguous && !kit.options.showUserNames) return kit.t('Several people are named {name}. Choose a suggestion.', { name: ambiguous });
  return (
    ambiguous && kit.t('Several people are named {name}. Write @{users} instead.', { name: ambiguous, users: usersNamed(ambiguous).join(`${kit.t(' or ')}@`) })
  );
}

export function Suggestions({ id, users, selected, accept }: Completion): ReactElement {
  const kit = useKit();
  return (
    <div id={id} className="suggestions" role="listbox" aria-label={kit.t('People')}>
      {users.map((user, index) => (
        <div
          key={user}
          id={`${id}-${index}`}
          role="option"
          tabIndex={-1}
          aria-selected={index === selected}
          onMouseDown={(event) => {
            // The focus stays in the text box.
            event.preventDefault();
            accept(user);
          }}
        >
          {user === 'everyone' ? <Users size={24} /> : <Avatar user={user} />}
          {user === 'everyone' ? <span className="name">{kit.t('Notify all members')}</span> : <Name user={user} />}
          <Handle user={user} isAlwaysShown={user === 'everyone'} />
        </div>
      ))}
    </div>
  );
}
