// Mentions by display name. The composer shows `@Ann Lee`, and remembers whom the user picked, since display names are not unique.
import { editProse } from '../content/markdown.ts';
import { isEveryone, matchNames, WORD } from '../content/mentions.ts';
import { isSameName } from '../format.ts';
import type { Kit } from '../kit.ts';
import { nameOf, tagOf } from '../people/person.ts';
import { ChannelTable, perClient } from '../state/session.ts';

const [GROUPS_MAX, PICKS_MAX] = [100, 100];

type Pick = [label: string, user: string];

/** By group. They are stored, because the drafts that use them are. */
const picks = perClient((kit) => new ChannelTable<Pick[]>(kit, 'localStorage', 'picks', GROUPS_MAX, [['', '']]));

export const picksIn = (kit: Kit, group: string): Map<string, string> => new Map(picks(kit).get({ group, channel: '' }));

/** Returns the text that stands for a user in a field. A name that already stands for somebody else gets the user's tag. */
export function pickName(kit: Kit, group: string, user: string, name = nameOf(kit, user)): string {
  if (kit.options.showUserNames) return user;
  const all = [...picksIn(kit, group)];
  const isTaken = (label: string): boolean => isEveryone(label) || all.some((pick) => isSameName(pick[0], label) && pick[1] !== user);
  const label = [name, name + tagOf(user)].find((candidate) => !isTaken(candidate)) ?? user;
  picks(kit).set({ group, channel: '' }, [...all.filter(([other]) => other !== label), [label, user] as Pick].slice(-PICKS_MAX));
  return label;
}

/** Rewrites picked names to user names. `others` are the names that may be longer matches, as `Ann Lee` is for the pick `Ann`. */
export function resolvePicks(kit: Kit, group: string, text: string, others: string[]): { text: string; users: string[] } {
  const picked = picksIn(kit, group);
  const matches = matchNames(text, [...picked.keys(), ...others.filter((name) => ![...picked.keys()].some((label) => isSameName(label, name)))]);
  const edits = matches.flatMap(({ start, end, name }) => {
    const user = picked.get(name);
    return user ? { start, end, user, text: `@${user}${WORD.test(text[end] ?? '') ? ' ' : ''}` } : [];
  });
  return { text: editProse(text, edits), users: edits.map(({ user }) => user) };
}

/** Drops the picks in a text from another device, where the same names may stand for other people. */
export function forgetPicks(kit: Kit, group: string, text: string): void {
  const all = [...picksIn(kit, group)];
  const named = matchNames(text, [...picksIn(kit, group).keys()]).map(({ name }) => name);
  const others = all.filter(([label]) => !named.includes(label));
  if (named.length > 0) picks(kit).set({ group, channel: '' }, others);
}

/** The reverse of `resolvePicks`. A text that does not return to the composer records no picks. */
export function withDisplayNames(kit: Kit, group: string, text: string, users: readonly string[], recordsPicks = true): string {
  if (kit.options.showUserNames) return text;
  const edits = matchNames(text, users).map((match) => ({ ...match, text: `@${recordsPicks ? pickName(kit, group, match.name) : nameOf(kit, match.name)}` }));
  return editProse(text, edits);
}
