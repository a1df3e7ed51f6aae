// A field for user names, which suggests members of the given groups.
import { useClient, useProfiles } from '@throng/client/react';
import { type MouseEvent, type ReactElement, useCallback, useState } from 'react';
import { pickName, picksIn } from '../composer/picks.ts';
import { AppError } from '../errors.ts';
import { isName, isSameName } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import { hasWords, wordsOf } from '../search.ts';
import { Field, namesIn } from '../ui/Form.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { type Directory, directoryOf, PROFILES_MAX } from './directory.ts';
import { Name } from './Name.tsx';
import { handleOf, nameOf, shownUsers } from './person.ts';

/** Each group costs a request. */
const GROUPS_MAX = 10;
const SUGGESTIONS_MAX = 6;

const directoriesOf = (kit: Kit, groups: string[]): Directory[] => [...new Set(groups)].slice(0, GROUPS_MAX).map((group) => directoryOf(kit, group));

const usersIn = (directories: Directory[]): string[] => [...new Set(directories.flatMap((directory) => directory.names.get()))];

/** The users whom typed names stand for. An exact user name comes first, so that nobody can capture it with a display name. */
export async function resolveNames(kit: Kit, groups: string[], names: string[]): Promise<string[]> {
  const directories = directoriesOf(kit, groups);
  const spellings = [...names, ...names.map((name) => name.toLowerCase())];
  await Promise.all(directories.flatMap((directory) => [directory.sample(), directory.lookUp(`@${names.join('\n@')}`)]));
  const known = usersIn(directories);
  const profiles = await kit.client.profiles([...spellings, ...known.slice(0, PROFILES_MAX)].filter(isName));
  const users = [...new Set([...known, ...profiles.keys()])];
  return names.map((name) => {
    const picked = picksIn(kit, '').get(name);
    if (picked || users.includes(name)) return picked ?? name;
    const members = users.filter((user) => isSameName(user, name) || isSameName(profiles.get(user)?.displayName.trim() ?? '', name));
    // A group may not list its members.
    const results = members.length > 0 ? members : shownUsers(kit, (other) => isSameName(other, name));
    if (results.length > 1)
      throw new AppError(
        kit.t(
          kit.options.showUserNames
            ? 'Several people are named {name}. Choose a suggestion, or type the exact user name.'
            : 'Several people are named {name}. Choose a suggestion.',
          { name },
        ),
      );
    return results[0] ?? name;
  });
}

interface Props {
  label: string;
  name: string;
  hint: string;
  required?: boolean;
  groups: string[];
}

export function PeopleField({ groups, ...field }: Props): ReactElement {
  const kit = useKit();
  const client = useClient();
  const [directories] = useState(() => directoriesOf(kit, groups));
  useLoad(useCallback(() => Promise.all(directories.map((directory) => directory.sample())), [directories]));
  const [input, setTyped] = useState('');
  const start = input.lastIndexOf(',') + 1;
  const words = wordsOf(namesIn(input.slice(start))[0] ?? '');
  const excluded = [client.user, ...namesIn(input).map((name) => picksIn(kit, '').get(name) ?? name)];
  const known = words.length > 0 ? usersIn(directories) : [];
  const profiles = useProfiles(known.slice(0, PROFILES_MAX)).data;
  const matches = (user: string): boolean => hasWords(`${user} ${profiles?.get(user)?.displayName ?? ''}`, words);
  const suggested = known.filter((user) => matches(user) && !excluded.includes(user)).slice(0, SUGGESTIONS_MAX);
  const complete = (event: MouseEvent<HTMLButtonElement>, user: string): void => {
    setTyped([...namesIn(input.slice(0, start)), pickName(kit, '', user, namesIn(nameOf(kit, user)).join(' '))].join(', '));
    event.currentTarget.form?.querySelector<HTMLElement>(`[name=${field.name}]`)?.focus();
  };
  return (
    <>
      <Field {...field} value={input} onChange={(event) => setTyped(event.currentTarget.value)} />
      <div className="suggested" aria-live="polite">
        {suggested.map((user) => (
          <button key={user} type="button" className="chip" title={`@${handleOf(kit, user)}`} onClick={(event) => complete(event, user)}>
            <Name user={user} />
          </button>
        ))}
      </div>
    </>
  );
}
