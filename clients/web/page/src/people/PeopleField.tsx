// A field for user names, which suggests members of the given groups.
import { useClient, useProfiles } from '@throng/client/react';
import { type MouseEvent, type ReactElement, useCallback, useState } from 'react';
import { Field, namesIn } from '../ui/Form.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { directoryOf } from './directory.ts';
import { Name } from './Name.tsx';

/** Each group costs a request. */
const GROUPS_MAX = 10;
/** The users who are also found by their display names. */
const PROFILES_MAX = 200;
const SUGGESTIONS_MAX = 6;

interface Props {
  label: string;
  name: string;
  hint: string;
  required?: boolean;
  groups: string[];
}

export function PeopleField({ groups, ...field }: Props): ReactElement {
  const client = useClient();
  const [directories] = useState(() => [...new Set(groups)].slice(0, GROUPS_MAX).map((group) => directoryOf(client, group)));
  useLoad(useCallback(() => Promise.all(directories.map((directory) => directory.sample())), [directories]));
  const [typed, setTyped] = useState('');
  const start = typed.lastIndexOf(',') + 1;
  const wanted = namesIn(typed.slice(start))[0]?.toLowerCase();
  const excluded = [client.user, ...namesIn(typed)];
  const known = wanted ? [...new Set(directories.flatMap((directory) => directory.names.get()))] : [];
  const profiles = useProfiles(known.slice(0, PROFILES_MAX)).data;
  const matches = (user: string): boolean => `${user}\n${profiles?.get(user)?.displayName ?? ''}`.toLowerCase().includes(wanted ?? '');
  const suggested = known.filter((user) => matches(user) && !excluded.includes(user)).slice(0, SUGGESTIONS_MAX);
  const complete = (event: MouseEvent<HTMLButtonElement>, user: string): void => {
    setTyped([...namesIn(typed.slice(0, start)), user].join(', '));
    event.currentTarget.form?.querySelector<HTMLElement>(`[name=${field.name}]`)?.focus();
  };
  return (
    <>
      <Field {...field} value={typed} onChange={(event) => setTyped(event.currentTarget.value)} />
      <div className="suggested" aria-live="polite">
        {suggested.map((user) => (
          <button key={user} type="button" className="chip" title={`@${user}`} onClick={(event) => complete(event, user)}>
            <Name user={user} />
          </button>
        ))}
      </div>
    </>
  );
}
