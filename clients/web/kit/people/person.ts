// How a user appears: name, avatar, and a tag that distinguishes names that look alike.
import type { Profile } from '@throng/client';
import { useProfile, useProfiles } from '@throng/client/react';
import { useEffect, useMemo, useSyncExternalStore } from 'react';
import { isName } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import { perClient } from '../state/session.ts';
import { Store } from '../state/store.ts';
import { ERASED_USER } from './direct.ts';

const LABELS_MAX = 2_000;

export interface Person {
  user: string;
  /** The display name, or else the user name. */
  label: string;
  emoji: string;
  hue: number;
  isBot: boolean;
  profile: Profile | undefined;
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

export function usePerson(user: string): Person {
  const kit = useKit();
  const profile = useProfile(user).data;
  const erased = kit.t('(erased user)');
  return useMemo(() => {
    const { emoji, hue, bot } = dataOf(profile);
    return {
      user,
      label: profile?.displayName.trim() || (user === ERASED_USER ? erased : user),
      emoji: typeof emoji === 'string' ? firstGrapheme(emoji) : '',
      hue: typeof hue === 'number' ? hue : hueOf(user),
      isBot: bot === true,
      profile,
    };
  }, [user, profile, erased]);
}

/** Loads the display names of some users, for plain text. Returns a function that gives one, or else the user name. */
export function useNames(users: readonly string[]): (user: string) => string {
  const profiles = useProfiles(users).data;
  return (user) => profiles?.get(user)?.displayName.trim() || user;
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
const labels = perClient(() => new Map<string, string>());

export const shownLabel = (kit: Kit, user: string): string | undefined => labels(kit).get(user);

/** The display name of a user who has been shown, for plain text. */
export const nameOf = (kit: Kit, user: string): string => labels(kit).get(user) ?? user;

/** The name that follows an `@`. */
export const handleOf = (kit: Kit, user: string): string => (kit.options.showUserNames ? user : nameOf(kit, user));

export const tagOf = (user: string): string => `#${hash(user).toString(16).padStart(8, '0').slice(0, 4)}`;

/** The users whom this window has shown, if their user name or display name passes a test. */
export const shownUsers = (kit: Kit, test: (name: string) => boolean): string[] =>
  [...labels(kit)].flatMap(([user, label]) => (test(user) || test(label) ? user : []));

/** The skeleton of each user who has been shown, and the users whose skeleton is shared. */
const skeletons = perClient(() => new Map<string, string>());
const ambiguous = perClient(() => new Store<ReadonlySet<string>>(new Set()));

function register(kit: Kit, user: string, label: string): void {
  const skeleton = skeletonOf(label);
  labels(kit).set(user, label);
  if (skeletons(kit).get(user) === skeleton) return;
  if (skeletons(kit).size >= LABELS_MAX) for (const all of [labels(kit), skeletons(kit)]) all.delete(skeletons(kit).keys().next().value as string);
  skeletons(kit).set(user, skeleton);
  const counts = new Map<string, number>();
  for (const value of skeletons(kit).values()) counts.set(value, (counts.get(value) ?? 0) + 1);
  ambiguous(kit).set(new Set([...skeletons(kit)].filter(([, value]) => counts.get(value) !== 1).map(([name]) => name)));
}

/** A tag such as `#3f2a` if the name could be mistaken for another user's; otherwise empty. */
export function useTag({ user, label }: Person): string {
  const kit = useKit();
  useEffect(() => register(kit, user, label), [kit, user, label]);
  const isAmbiguous = useSyncExternalStore(ambiguous(kit).subscribe, () => ambiguous(kit).get().has(user));
  // A display name may be the name of a user who has not been shown.
  const sameNamed = useProfiles(label === user ? [] : [label, label.toLowerCase()].filter((name) => name !== user && isName(name))).data;
  return isAmbiguous || sameNamed?.size || isMixed(label) ? tagOf(user) : '';
}
