// The reactions below a message, and the list of the users who have reacted.
import { type Entry, type Reaction, reactions } from '@throng/client';
import { useClient } from '@throng/client/react';
import { Users } from 'lucide-react';
import { type ReactElement, useEffect } from 'react';
import { plural } from '../format.ts';
import { directoryOf } from '../people/directory.ts';
import { Avatar, Name } from '../people/Name.tsx';
import { useStore } from '../state/store.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { Dialog, openOverlay } from '../ui/Overlay.tsx';
import { showError } from '../ui/Toasts.tsx';
import type { MessageScope } from './actions.ts';
import { WhileShown } from './WhileShown.tsx';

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
  const reactors = (
    <WhileShown place={scope.place} seq={seq}>
      <Reactors entry={entry} group={group} />
    </WhileShown>
  );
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
      <IconButton icon={Users} label="See who reacted" onClick={() => openOverlay(reactors)} />
    </div>
  );
}

function Reactors({ entry, group }: { entry: Entry; group: string }): ReactElement {
  const client = useClient();
  const directory = directoryOf(client, group);
  const known = useStore(directory.names);
  // A hashed name is recognised among the known members.
  const hashed = new Map([...entry.expansion].filter(([key]) => key.includes('/~')));
  useEffect(() => {
    if (hashed.size > 0) void directory.sample();
  }, [directory, hashed.size]);
  const found = [...new Set([client.user, ...known])].flatMap((user) =>
    reactions(hashed, user).flatMap(({ reaction, isOwn }) => (isOwn ? { reaction, user } : [])),
  );
  const all = entry.reactions.map((one) => ({
    ...one,
    users: [...namesOf(one), ...found.flatMap(({ reaction, user }) => (reaction === one.reaction ? user : []))],
  }));
  return (
    <Dialog title="Reactions">
      <dl className="reactors">
        {all.map((one) => (
          <div key={one.reaction}>
            <dt>{one.reaction}</dt>
            {one.users.map((user) => (
              <dd key={user}>
                <Avatar user={user} />
                <Name user={user} />
              </dd>
            ))}
            {one.users.length < one.count && <dd>{plural(one.count - one.users.length, 'member')} with a long name</dd>}
          </div>
        ))}
      </dl>
    </Dialog>
  );
}
