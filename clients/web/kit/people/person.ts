// How a user appears: name, avatar, and a tag that distinguishes names that look alike.
import type { Client, Profile } from '@throng/client';
import { useProfile, useProfiles } from '@throng/client/react';
import { useEffect, useMemo, useSyncExternalStore } from 'react';
import { isName } from '../format.ts';
import { Store } from '../state/store.ts';

const LABELS_MAX = 2_000;

export interface Person {
  user: string;
  /** The display name, or else the user name. */
  label: string;
  emoji: string;
  hue: number;
  isBot: boolean;
}

/** FNV-1a, 32 bits. */
const hash = (text: string): number => [...text].reduce((sum, char) => Math.imul(sum ^ (char.codePointAt(0) ?? 0), 0x01000193), 0x811c9dc5) >>> 0;

export const hueOf = (name: string): number => hash(name) % 360;

const graphemes = new Intl.Segmenter();

export const firstGrapheme = (text: string): string => graphemes.segment(text).containing(0)?.segment ?? '';

/** The fields that this app keeps as JSON in a profile's `data`, which is untrusted. */
export function dataOf(profile: Profile | undefined): Record<string, unknown> {
  try {
    return { ...JSON.parse(profile?.data || '{}') };
  } catch {
    return {};
  }
}

/** Other clients can tell that a user name is in use only by its profile. After a failure, the next page load retries. */
export async function ensureProfile(client: Client, user: string): Promise<void> {
  await client
    .profile(user)
    .then((profile) => (profile ? undefined : client.setProfile({ data: '{}' })))
    .catch(() => {});
}

export function usePerson(user: string): Person {
  const profile = useProfile(user).data;
  return useMemo(() => {
    const { emoji, hue, bot } = dataOf(profile);
    return {
      user,
      label: profile?.displayName.trim() || user,
      emoji: typeof emoji === 'string' ? firstGrapheme(emoji) : '',
      hue: typeof hue === 'number' ? hue : hueOf(user),
      isBot: bot === true,
    };
  }, [user, profile]);
}

/** Pairs of a Cyrillic or Greek letter or a digit, and the Latin letter that it resembles. */
const PAIRS = 'аa вb сc ԁd еe һh нh іl јj кk мm оo рp ѕs тt уy хx αa βb εe ηn ιl κk νv οo ρp τt υu χx ıl il 1l 0o';
const LATIN = new Map(PAIRS.split(' ').map((pair) => [pair[0], pair[1]]));

/** Names that look alike have the same skeleton, in the manner of Unicode TS 39. */
function skeletonOf(label: string): string {
  const letters =
    label
      .normalize('NFKD')
      .toLowerCase()
      .match(/[\p{L}\p{N}\p{S}]/gu) ?? [];
  const latin = letters.map((letter) => LATIN.get(letter) ?? letter).join('');
  return latin.replaceAll('rn', 'm');
}

const isMixed = (label: string): boolean => label.split(' ').some((word) => /\p{sc=Latin}/u.test(word) && /[\p{sc=Cyrillic}\p{sc=Greek}]/u.test(word));

/** The name under which each user was last shown. */
const labels = new Map<string, string>();

export const shownLabel = (user: string): string | undefined => labels.get(user);

/** The users whom this window has shown, if their user name or display name passes a test. */
export const shownUsers = (test: (name: string) => boolean): string[] => [...labels].flatMap(([user, label]) => (test(user) || test(label) ? user : []));

/** The skeleton of each user who has been shown, and the users whose skeleton is shared. */
const skeletons = new Map<string, string>();
const ambiguous = new Store<ReadonlySet<string>>(new Set());

function register(user: string, label: string): void {
  const skeleton = skeletonOf(label);
  labels.set(user, label);
  if (skeletons.get(user) === skeleton) return;
  if (skeletons.size >= LABELS_MAX) for (const all of [labels, skeletons]) all.delete(skeletons.keys().next().value as string);
  skeletons.set(user, skeleton);
  const counts = new Map<string, number>();
  for (const value of skeletons.values()) counts.set(value, (counts.get(value) ?? 0) + 1);
  ambiguous.set(new Set([...skeletons].filter(([, value]) => counts.get(value) !== 1).map(([name]) => name)));
}

/** A tag such as `#3f2a` if the name could be mistaken for another user's; otherwise empty. */
export function useTag({ user, label }: Person): string {
  useEffect(() => register(user, label), [user, label]);
  const isAmbiguous = useSyncExternalStore(ambiguous.subscribe, () => ambiguous.get().has(user));
  // A display name may be the name of a user who has not been shown.
  const sameNamed = useProfiles(label === user ? [] : [label, label.toLowerCase()].filter((name) => name !== user && isName(name))).data;
  return isAmbiguous || sameNamed?.size || isMixed(label) ? `#${hash(user).toString(16).padStart(8, '0').slice(0, 4)}` : '';
}
