// A user's name and avatar.
import type { CSSProperties, ReactElement } from 'react';
import { firstGrapheme, usePerson, useTag } from './person.ts';

export function Name({ user }: { user: string }): ReactElement {
  const person = usePerson(user);
  const tag = useTag(person);
  return (
    <span className="name">
      <bdi>{person.label}</bdi>
      {tag && (
        <small className="tag" title={`This name resembles another one. The user is “${user}”.`}>
          {tag}
        </small>
      )}
      {person.isBot && <small className="label">Bot</small>}
    </span>
  );
}

export function Avatar({ user }: { user: string }): ReactElement {
  const { label, emoji, hue } = usePerson(user);
  return <Tile text={emoji || label} hue={hue} />;
}

/** A coloured square with the first character of a text. */
export function Tile({ text, hue }: { text: string; hue: number }): ReactElement {
  return <span className="avatar" style={{ '--hue': hue } as CSSProperties} data-initial={firstGrapheme(text).toUpperCase()} aria-hidden />;
}
