// The reactions below a message, and the list of the users who have reacted.
import { type Entry, type Reaction, reactions } from '@throng/client';
import { useClient } from '@throng/client/react';
import { Users } from 'lucide-react';
import { type ReactElement, useEffect } from 'react';
import { plural } from '../format.ts';
import { Avatar, Name } from '../people/Name.tsx';
import { IconButton } from '../ui/IconButton.tsx';
import { Dialog, openOverlay } from '../ui/Overlay.tsx';
import { showError } from '../ui/Toasts.tsx';
import type { MessageScope } from './actions.ts';

/** The dialog has the rest. */
const CHIPS_MAX = 20;
const TOOLTIP_NAMES_MAX = 5;

/** A name that is too long for an extension key is stored as `~` and a hash. */
const namesOf = ({ users }: Reaction): string[] => users.filter((user) => !user.startsWith('~'));

function tooltipOf(reaction: Reaction): string {
  const names = namesOf(reaction).slice(0, TOOLTIP_NAMES_MAX);
  const others = reaction.count - names.length;
  const parts = others > 0 ? [...names, plural(others, names.length > 0 ? 'other' : 'member')] : names;
  return `${new Intl.ListFormat('en').format(parts)} reacted with ${reaction.reaction}`;
}

export function Reactions({ entry, scope }: { entry: Entry; scope: MessageScope }): ReactElement {
  const client = useClient();
  const { group, channel } = scope.place;
  const own = new Set(reactions(entry.expansion, client.user).flatMap(({ reaction, isOwn }) => (isOwn ? reaction : [])));
  const { expansionElsewhere, seq } = entry;
  useEffect(() => {
    if (expansionElsewhere) client.channel(group, channel).loadExpansion(seq).catch(console.warn);
  }, [client, group, channel, expansionElsewhere, seq]);
  const toggle = (reaction: string): Promise<unknown> =>
    client[own.has(reaction) ? 'unreact' : 'react'](group, channel, entry.position, reaction).catch(showError);
  return (
    <div className="reactions">
      {entry.reactions.slice(0, CHIPS_MAX).map((one) => (
        <button
          key={one.reaction}
          type="button"
          className="chip"
          aria-pressed={own.has(one.reaction)}
          title={tooltipOf(one)}
          onClick={() => toggle(one.reaction)}
        >
          {one.reaction} {one.count}
        </button>
      ))}
      <IconButton icon={Users} label="See who reacted" onClick={() => openOverlay(<Reactors all={entry.reactions} />)} />
    </div>
  );
}

function Reactors({ all }: { all: Reaction[] }): ReactElement {
  return (
    <Dialog title="Reactions">
      <dl className="reactors">
        {all.map((one) => (
          <div key={one.reaction}>
            <dt>{one.reaction}</dt>
            {namesOf(one).map((user) => (
              <dd key={user}>
                <Avatar user={user} />
                <Name user={user} />
              </dd>
            ))}
            {namesOf(one).length < one.count && <dd>{plural(one.count - namesOf(one).length, 'member')} with a long name</dd>}
          </div>
        ))}
      </dl>
    </Dialog>
  );
}
