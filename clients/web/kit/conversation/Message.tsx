// One message in the log, stored or pending.

import { type Attachment, type Entry, isDirect, type Outgoing, type ShownReaction, text } from '@throng/client';
import { useClient } from '@throng/client/react';
import { Check, CheckCheck, Clock, CornerUpRight, Ellipsis, MessagesSquare, SmilePlus } from 'lucide-react';
import { type MouseEvent, memo, type ReactElement, useId } from 'react';
import { restoreText } from '../composer/drafts.ts';
import { withDisplayNames } from '../composer/picks.ts';
import { reattach } from '../composer/uploads.ts';
import { pickEmoji } from '../content/EmojiPicker.tsx';
import { isMarkdown, isText, QuotedMessage, Sender } from '../content/Excerpt.tsx';
import { Files } from '../content/Files.tsx';
import { Picture } from '../content/Picture.tsx';
import { isPicture } from '../content/pictures.ts';
import { RichText } from '../content/RichText.tsx';
import { errorTextFor, rejectionOf, SEND_ERROR_TEXTS } from '../errors.ts';
import { briefTimeOf, fullTimeOf, repliesOf, timeOf } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { Avatar, Name, Tile } from '../people/Name.tsx';
import { openPerson } from '../people/PersonCard.tsx';
import { hueOf, usePerson } from '../people/person.ts';
import { useUserThread } from '../state/chat.ts';
import { routeTo, routeToThread } from '../state/route.ts';
import { Slot } from '../ui/Box.tsx';
import { ErrorBoundary } from '../ui/ErrorBoundary.tsx';
import { IconButton } from '../ui/IconButton.tsx';
import { Link } from '../ui/Link.tsx';
import { anchorOf, openMenu } from '../ui/Menu.tsx';
import { allActions, type MessageScope, mainActions } from './actions.ts';
import { Delay } from './Delay.tsx';
import { explainReaction, Reactions } from './Reactions.tsx';
import { WhileShown } from './WhileShown.tsx';

/** The extension key with which earlier versions of this app marked an edit. */
const EDITED = 'changed';

interface Props {
  entry: Entry;
  reactions: readonly ShownReaction[];
  /** The quoted message, if it is loaded. */
  original: Entry | undefined;
  /** Whether it continues the previous message of its sender, and so has no byline. */
  isContinued: boolean;
  /** For a deleted message: whether it also stands for deleted ones before it. */
  isRun: boolean;
  /** Whether the address names it. */
  isTarget: boolean;
  /** For the user's own message in a direct chat. */
  tick?: 'Sent' | 'Read' | undefined;
  scope: MessageScope;
}

export const Message = memo(function Message({ entry, reactions, original, isContinued, isRun, isTarget, tick, scope }: Props): ReactElement {
  const kit = useKit();
  const { user } = useClient();
  const { quote, mentions, time, annotations } = entry;
  const [isApp, isGone] = [entry.senderNumber === 0n, entry.hole !== 'none'];
  const { root } = scope.conversation;
  // The cluster adds a root's author to the mentions of every reply, which would highlight the whole thread.
  const isMentioned = mentions.users.includes(user) && (!root || entry.text.includes(`@${user}`));
  const classes = { message: true, continued: isContinued && !isGone, target: isTarget, highlighted: mentions.all || isMentioned };
  const contentId = useId();
  const { label } = usePerson(isApp ? '' : entry.sender);
  const sender = isApp ? kit.t('{name} (app)', { name: entry.sender }) : label;
  const quoted = { group: scope.conversation.group, channel: quote?.channel ?? scope.conversation.channel };
  const Tick = tick === 'Read' ? CheckCheck : Check;
  const clock = (
    <time dateTime={time.toISOString()} title={fullTimeOf(kit, time)}>
      {/* A thread has no lines between its days. */}
      {root ? briefTimeOf(kit, time) : timeOf(kit, time)}
    </time>
  );
  const openSender = (event: MouseEvent): void => openPerson(kit, anchorOf(event), entry.sender, scope);
  return (
    <article
      className={Object.entries(classes)
        .flatMap(([name, isSet]) => (isSet ? name : []))
        .join(' ')}
      data-seq={entry.seq}
      tabIndex={-1}
      aria-label={`${isGone ? kit.t('Deleted') : sender}, ${timeOf(kit, time)}`}
      aria-describedby={contentId}
    >
      {quote && !isGone && (quote.channel || quote.seq !== root?.seq) && (
        <Link className="quote" to={root && original ? routeTo(quoted, original) : { ...quoted, message: quote }}>
          <CornerUpRight size={14} />
          <QuotedMessage entry={original} />
        </Link>
      )}
      <div className="gutter">
        {isGone ? null : isContinued ? clock : isApp ? <Tile text={entry.sender} hue={hueOf(entry.sender)} /> : <Avatar user={entry.sender} />}
      </div>
      {!isContinued && !isGone && (
        <header className="byline">
          <button type="button" tabIndex={-1} disabled={isApp} onClick={openSender}>
            <Sender entry={entry} />
          </button>
          {clock}
          {entry.targets.length > 0 && <small className="label">{kit.t('Only visible to some members')}</small>}
          {entry.annotations?.pinnedMs && <small className="label">{kit.t('Pinned')}</small>}
        </header>
      )}
      <div className="content" id={contentId}>
        {isGone ? (
          <em className="gone">{isRun ? kit.t('Several messages were deleted.') : kit.t('This message was deleted.')}</em>
        ) : (
          <Content
            body={entry.body}
            text={entry.text}
            contentType={entry.contentType}
            mentions={mentions}
            entry={entry}
            attachments={entry.annotations?.attachments}
            scope={scope}
          />
        )}
        {!isGone && (entry.annotations?.editedMs || entry.expansion.has(EDITED)) && <small className="edited">{kit.t('(edited)')}</small>}
        {tick && !isGone && (
          <span className={tick === 'Read' ? 'tick read' : 'tick'} role="img" aria-label={kit.t(tick)} title={kit.t(tick)}>
            <Tick size={14} />
          </span>
        )}
      </div>
      {reactions.length > 0 && <Reactions entry={entry} counted={reactions} scope={scope} />}
      {scope.hasThreads && !root && (annotations?.replies || annotations?.threadRoot) && <ThreadLink entry={entry} conversation={scope.conversation} />}
      {!isGone && <Toolbar entry={entry} scope={scope} />}
    </article>
  );
});

/** Leads from a root to its replies, or from a reply that is also in the channel to its thread. */
function ThreadLink({ entry, conversation }: { entry: Entry; conversation: ConversationId }): ReactElement {
  const kit = useKit();
  const replies = repliesOf(kit, entry);
  const id = { ...conversation, root: entry.position };
  const thread = useUserThread(id);
  return (
    <Link className="thread-link link" to={replies ? routeToThread(thread ?? id) : routeTo(conversation, entry)}>
      <MessagesSquare size={14} />
      {replies ?? kit.t('View thread')}
      {thread?.firstUnread && <b className="pill">{kit.t('{count} unread', { count: thread.unread })}</b>}
    </Link>
  );
}

type ContentProps = Pick<Entry, 'body' | 'text' | 'contentType'> & {
  mentions: { users: string[]; all: boolean };
  scope: MessageScope;
  /** `undefined` for a pending message. */
  entry?: Entry;
  attachments: Attachment[] | undefined;
};

function Content(props: ContentProps): ReactElement {
  const kit = useKit();
  const { body, text, contentType, mentions, scope, entry, attachments } = props;
  const position = entry?.position;
  const open = (view: ReactElement): void =>
    kit.openOverlay(
      position ? (
        <WhileShown conversation={scope.conversation} seq={position.seq}>
          {view}
        </WhileShown>
      ) : (
        view
      ),
    );
  const { renderers = {} } = kit.options;
  const Renderer = Object.hasOwn(renderers, contentType) && renderers[contentType];
  if (Renderer) {
    return (
      <ErrorBoundary fallback={<em className="gone">{kit.t('This message cannot be shown.')}</em>}>
        <Slot>
          <Renderer {...scope.conversation} body={body} text={text} contentType={contentType} entry={entry} />
        </Slot>
      </ErrorBoundary>
    );
  }
  if (attachments) {
    return (
      <Files attachments={attachments} source={position && { ...scope.conversation, position }} onOpen={open}>
        {body.length > 0 && <Content {...props} attachments={undefined} />}
      </Files>
    );
  }
  if (isPicture(contentType)) return <Picture body={body} onOpen={open} />;
  if (!isText(contentType)) return <em className="gone">{kit.t('This app cannot show messages of the type {type}.', { type: contentType })}</em>;
  return (
    <RichText text={text} isPlain={!isMarkdown(contentType)} mentions={mentions} onMention={(event, user) => openPerson(kit, anchorOf(event), user, scope)} />
  );
}

function Toolbar({ entry, scope }: { entry: Entry; scope: MessageScope }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const react = (emoji: string): void => {
    client.addReaction(scope.conversation.group, scope.conversation.channel, entry.position, emoji).catch((error) => explainReaction(kit, error, scope));
    // The toolbar is hidden by now, so the picker cannot return the focus to it.
    if (!matchMedia('(pointer: coarse)').matches) scope.focusComposer();
  };
  const canReact = scope.canWrite && scope.permissions.some((name) => name === 'react' || name === 'expand') && scope.allowedReactions?.length !== 0;
  const more = (anchor: DOMRect): void => openMenu(kit, anchor, kit.t('Message actions'), allActions(kit, entry, scope, anchor));
  return (
    <div className="tools-track">
      <div className="tools">
        {canReact && <IconButton icon={SmilePlus} label={kit.t('Add reaction')} onClick={(event) => pickEmoji(kit, event, react, scope.allowedReactions)} />}
        {mainActions(kit, entry, scope).map(
          (action) => action && <IconButton key={action.label} icon={action.icon ?? Ellipsis} label={action.label} onClick={action.run} />,
        )}
        <IconButton icon={Ellipsis} label={kit.t('More')} aria-haspopup="menu" onClick={(event) => more(anchorOf(event))} />
      </div>
    </div>
  );
}

interface PendingProps {
  message: Outgoing;
  isContinued: boolean;
  /** Whether it is the first that has not been refused. */
  isNext: boolean;
  scope: MessageScope;
}

function reasonOf(kit: Kit, { group, code, refused = '', attachments }: Outgoing): string {
  if (attachments && code === 'target_unknown') return kit.t('Its files have expired, or it replies to a message that is gone.');
  if (code === 'rejected') return rejectionOf(kit, refused);
  if (code === 'forbidden' && isDirect(group)) return kit.t('You were blocked.');
  const specific = SEND_ERROR_TEXTS[code ?? ''];
  return specific ? kit.t(specific) : errorTextFor(kit, code);
}

/** A message that the cluster has not stored yet, or has refused. */
export function PendingMessage({ message, isContinued, isNext, scope }: PendingProps): ReactElement {
  const kit = useKit();
  const { outbox } = useClient();
  const { key, body, contentType, refused, code, quote, attachments } = message;
  // A reply that also goes to the channel waits in both places, but its text belongs to the thread.
  const origin = { ...scope.conversation, root: message.thread };
  const mentions = { users: message.mentions, all: message.groupMentions?.all ?? false };
  const restore = (): void => {
    restoreText(kit, origin, withDisplayNames(kit, origin.group, text(body), message.mentions), quote);
    reattach(kit, origin, attachments ?? []);
  };
  const edit = (): void => {
    restore();
    void outbox.discard(key);
    scope.focusComposer();
  };
  const cancel = async (): Promise<void> => {
    scope.focusComposer();
    if ((await outbox.cancel(key)) && isText(contentType)) restore();
  };
  return (
    <article
      className={`message waiting${isContinued ? ' continued' : ''}${refused ? ' refused' : ''}`}
      tabIndex={-1}
      aria-label={refused ? kit.t('Not sent') : kit.t('Sending')}
    >
      <div className="gutter">{!isContinued && <Avatar user={kit.user} />}</div>
      {!isContinued && (
        <header className="byline">
          <Name user={kit.user} />
        </header>
      )}
      <div className="content">
        <Content
          body={body}
          text={isPicture(contentType) ? '' : text(body)}
          contentType={contentType}
          mentions={mentions}
          attachments={attachments}
          scope={scope}
        />
      </div>
      {!refused && (
        <small className="unsent">
          <Clock size={12} /> {kit.t('Sending…')}
        </small>
      )}
      {!refused && <Delay conversation={scope.conversation} isNext={isNext} onCancel={() => cancel().catch(kit.showError)} />}
      {refused && (
        <div className="refusal" role="alert">
          {kit.t('Not sent. {reason}', { reason: reasonOf(kit, message) })}
          {code !== 'message_too_large' && (
            <button type="button" className="link" onClick={() => outbox.again(key).catch(kit.showError)}>
              {kit.t('Retry')}
            </button>
          )}
          {isText(contentType) && (
            <button type="button" className="link" onClick={edit}>
              {kit.t('Edit')}
            </button>
          )}
          <button type="button" className="link" onClick={() => outbox.discard(key)}>
            {kit.t('Delete')}
          </button>
        </div>
      )}
    </article>
  );
}
