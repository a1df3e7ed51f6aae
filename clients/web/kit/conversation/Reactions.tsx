// The reactions below a message, and the list of the users who have reacted.
import type { Entry, ReactorPage, ShownReaction, ThrongError } from '@throng/client';
import { useClient } from '@throng/client/react';
import { Users } from 'lucide-react';
import { type ReactElement, useCallback, useState } from 'react';
import { AppError } from '../errors.ts';
import { type Kit, useKit } from '../kit.ts';
import { Avatar, Name } from '../people/Name.tsx';
import { useChannel } from '../state/chat.ts';
import type { TextKey } from '../strings.ts';
import { confirm, Loading } from '../ui/Form.tsx';
import { IconButton } from '../ui/IconButton.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';
import type { MessageScope } from './actions.ts';
import { WhileShown } from './WhileShown.tsx';

/** The dialog has the rest. */
const CHIPS_MAX = 20;

const ERROR_TEXTS: Record<string, TextKey> = {
  forbidden: 'You cannot react to this message.',
  group_limit: 'This group does not allow this reaction.',
  not_supported: 'Reactions are not available until the server is upgraded.',
};

export function explainReaction(kit: Kit, error: ThrongError, scope: MessageScope): void {
  const text = ERROR_TEXTS[error.code];
  if (text) scope.refreshAccess();
  kit.showError(text ? new AppError(kit.t(text)) : error);
}

function Chip({ shown: { reaction, count }, isPressed, onClick }: { shown: ShownReaction; isPressed: boolean; onClick: () => void }): ReactElement {
  const kit = useKit();
  return (
    <button
      type="button"
      className="chip"
      aria-pressed={isPressed}
      title={kit.t('{count} members reacted with {reaction}', { count, reaction })}
      onClick={onClick}
    >
      <bdi>{reaction}</bdi> {count.toLocaleString(kit.options.locale, { notation: 'compact' })}
    </button>
  );
}

interface Props {
  entry: Entry;
  scope: MessageScope;
}

export function Reactions({ entry, counted, scope }: Props & { counted: readonly ShownReaction[] }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const view = client.channel(scope.conversation.group, scope.conversation.channel);
  const toggle = ({ reaction, isOwn }: ShownReaction): void => {
    view[isOwn ? 'removeReaction' : 'addReaction'](entry.position, reaction).catch((error) => explainReaction(kit, error, scope));
  };
  const reactors = (
    <WhileShown conversation={scope.conversation} seq={entry.seq}>
      <ReactorsDialog entry={entry} scope={scope} />
    </WhileShown>
  );
  return (
    <div className="reactions">
      {counted.slice(0, CHIPS_MAX).map((shown) => (
        <Chip key={shown.reaction} shown={shown} isPressed={shown.isOwn} onClick={() => toggle(shown)} />
      ))}
      <IconButton icon={Users} label={kit.t('See who reacted')} onClick={() => kit.openOverlay(reactors)} />
    </div>
  );
}

function ReactorsDialog({ entry: opened, scope }: Props): ReactElement {
  const kit = useKit();
  const view = useChannel(scope.conversation).channel;
  const entry = view.timeline.get(opened.seq) ?? opened;
  const all = view.reactions(entry);
  const [selected, setSelected] = useState('');
  const current = all.find(({ reaction }) => reaction === selected) ?? all[0];
  const clear = ({ reaction }: ShownReaction): void =>
    confirm(kit, kit.t('Clear {reaction}?', { reaction }), kit.t('It is removed from this message for everyone.'), kit.t('Clear'), () =>
      view.clearReaction(entry.position, reaction),
    );
  return (
    <Dialog title={kit.t('Reactions')}>
      <div className="reactions">
        {all.map((shown) => (
          <Chip key={shown.reaction} shown={shown} isPressed={shown === current} onClick={() => setSelected(shown.reaction)} />
        ))}
      </div>
      {current && <Reactors key={current.reaction} entry={entry} scope={scope} reaction={current.reaction} />}
      {current && scope.permissions.includes('delete_messages') && (
        <button type="button" className="button" onClick={() => clear(current)}>
          {kit.t('Clear this reaction')}
        </button>
      )}
    </Dialog>
  );
}

function Reactors({ entry, scope, reaction }: Props & { reaction: string }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { group, channel } = scope.conversation;
  const { epoch, seq } = entry.position;
  const [earlier, setEarlier] = useState<Partial<ReactorPage>>({});
  const load = useCallback(async (): Promise<ReactorPage> => {
    const page = await client.reactors(group, channel, { epoch, seq }, reaction, { cursor: earlier.next });
    return { ...page, users: [...(earlier.users ?? []), ...page.users] };
  }, [client, group, channel, epoch, seq, reaction, earlier]);
  const { data, error } = useLoad(load);
  return (
    <>
      <ul className="reactors">
        {[...new Set(data?.users)].map((user) => (
          <li key={user}>
            <Avatar user={user} />
            <Name user={user} />
          </li>
        ))}
      </ul>
      {(!data || error) && <Loading error={error} />}
      {data?.next && (
        <button type="button" className="button" onClick={() => setEarlier({ ...data })}>
          {kit.t('Show more')}
        </button>
      )}
    </>
  );
}
