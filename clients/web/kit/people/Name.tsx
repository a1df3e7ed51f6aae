// A user's name and avatar.
import { type CSSProperties, type ReactElement, type ReactNode, useState } from 'react';
import { useKit } from '../kit.ts';
import { Slot } from '../ui/Box.tsx';
import { firstGrapheme, usePerson, useTag } from './person.ts';

export function Name({ user }: { user: string }): ReactElement {
  const kit = useKit();
  const person = usePerson(user);
  const tag = useTag(person);
  return (
    <span className="name">
      <bdi>{person.label}</bdi>
      {tag && (
        <small
          className="tag"
          title={
            kit.options.showUserNames ? kit.t('This name resembles another one. The user is “{user}”.', { user }) : kit.t('This name resembles another one.')
          }
        >
          {tag}
        </small>
      )}
      {person.isBot && <small className="label">{kit.t('Bot')}</small>}
    </span>
  );
}

/** The user name, if the host shows those. */
export function Handle({ user, isAlwaysShown }: { user: string; isAlwaysShown?: boolean }): ReactNode {
  const kit = useKit();
  return (
    (kit.options.showUserNames || isAlwaysShown) && (
      <small>
        @<bdi>{user}</bdi>
      </small>
    )
  );
}

export function Avatar({ user }: { user: string }): ReactElement {
  const kit = useKit();
  const { label, emoji, hue, profile } = usePerson(user);
  const { renderAvatar, avatarUrl: urlFor = (own) => own.avatarUrl } = kit.options;
  const [brokenUrl, setBrokenUrl] = useState<string>();
  const avatarUrl = (profile && urlFor(profile)) || undefined;
  const custom = renderAvatar?.({ user, displayName: label, avatarUrl });
  if (custom === undefined && (!avatarUrl || avatarUrl === brokenUrl)) return <Tile text={emoji || label} hue={hue} />;
  return (
    <span className="avatar pictured" aria-hidden>
      {custom === undefined ? <img src={avatarUrl} alt="" referrerPolicy="no-referrer" onError={() => setBrokenUrl(avatarUrl)} /> : <Slot>{custom}</Slot>}
    </span>
  );
}

/** A coloured square with the first character of a text. */
export function Tile({ text, hue }: { text: string; hue: number }): ReactElement {
  return <span className="avatar" style={{ '--throng-_hue': hue } as CSSProperties} data-initial={firstGrapheme(text).toUpperCase()} aria-hidden />;
}
