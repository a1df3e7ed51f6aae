// The actions on a message, for its toolbar and its menu.
import type { Client, Entry, Position } from '@throng/client';
import { Copy, EyeOff, Flag, Link2, MailWarning, MessagesSquare, Pencil, Pin, PinOff, Reply, Trash2, UserRound } from 'lucide-react';
import type { ConversationId } from '../../page/src/site.ts';
import { navigate, routeTo, urlOf } from '../../page/src/state/route.ts';
import { beginEdit, draftOf, endEdit, updateDraft } from '../composer/drafts.ts';
import { isText } from '../content/Excerpt.tsx';
import { explain } from '../errors.ts';
import { openReport } from '../moderation/Reports.tsx';
import { openPerson, type Scope } from '../people/PersonCard.tsx';
import { confirm } from '../ui/Form.tsx';
import type { MenuItems } from '../ui/Menu.tsx';
import { copy, showError } from '../ui/Toasts.tsx';

/** Everything that a message needs to know about its channel. Its identity is stable, so that messages can be memoized. */
export interface MessageScope extends Scope {
  canWrite: boolean;
  /** Whether the edge has threads and pins. */
  hasThreads: boolean;
  canPin: boolean;
  /** `undefined` if the group allows all. */
  allowedReactions: readonly string[] | undefined;
  focusComposer: () => void;
}

const isOwn = (entry: Entry, client: Client): boolean => entry.senderNumber === client.userNumber && entry.senderNumber !== 0n;

export const isEditable = (entry: Entry, client: Client): boolean => isOwn(entry, client) && entry.hole === 'none' && isText(entry.contentType);

/** Members recall their own messages, and moderators delete those of others. Both are "Delete" to the user. */
export function deleteMessage(client: Client, conversation: ConversationId, target: Position, method: 'recall' | 'delete', onDeleted?: () => void): void {
  confirm('Delete this message?', 'It is deleted for everyone. This cannot be undone.', 'Delete', async () => {
    await client[method](conversation.group, conversation.channel, target);
    endEdit(conversation, target.seq);
    if (draftOf(conversation).replyTo?.seq === target.seq) updateDraft(conversation, { replyTo: undefined });
    onDeleted?.();
  });
}

export function setPinned(client: Client, { group, channel }: ConversationId, { position }: Entry, isPinned: boolean): void {
  client[isPinned ? 'pinMessage' : 'unpinMessage'](group, channel, position)
    .catch(explain('group_limit', 'A channel can have 100 pinned messages. Unpin one first.'))
    .catch(showError);
}

/** The actions that the toolbar shows as well. */
export function mainActions(client: Client, entry: Entry, { conversation, permissions, canWrite, hasThreads, focusComposer }: MessageScope): MenuItems {
  const { position } = entry;
  const reply = (): void => {
    updateDraft(conversation, { replyTo: position, editing: undefined });
    focusComposer();
  };
  const edit = (): void => {
    beginEdit(conversation, position, entry.text);
    focusComposer();
  };
  const thread = { epoch: position.epoch, seq: entry.annotations?.threadRoot ?? position.seq };
  const mayThread = canWrite && hasThreads && !conversation.root && entry.targets.length === 0;
  const method = isOwn(entry, client) || permissions.includes('recall_others') ? 'recall' : permissions.includes('delete_messages') && 'delete';
  return [
    canWrite && { label: 'Reply', icon: Reply, run: reply },
    mayThread && { label: 'Reply in thread', icon: MessagesSquare, run: () => navigate({ ...conversation, thread }) },
    canWrite && isEditable(entry, client) && { label: 'Edit', icon: Pencil, run: edit },
    method && { label: 'Delete', icon: Trash2, isDangerous: true, run: () => deleteMessage(client, conversation, position, method) },
  ];
}

export function allActions(client: Client, entry: Entry, scope: MessageScope, anchor: DOMRect): MenuItems {
  const { group, channel } = scope.conversation;
  const { epoch, seq } = entry.position;
  const [reply = false, inThread = false, edit = false, remove = false] = mainActions(client, entry, scope);
  const isPinned = Boolean(entry.annotations?.pinnedMs);
  const pin = {
    label: isPinned ? 'Unpin message' : 'Pin message',
    icon: isPinned ? PinOff : Pin,
    run: () => setPinned(client, scope.conversation, entry, !isPinned),
  };
  const hide = (): void =>
    confirm('Hide this message?', 'It disappears on all of your devices, permanently. Others still see it.', 'Hide', () =>
      client.hide(group, channel, epoch, [seq]),
    );
  return [
    reply,
    inThread,
    edit,
    scope.canPin && entry.targets.length === 0 && pin,
    !isOwn(entry, client) &&
      !scope.conversation.root && { label: 'Mark unread', icon: MailWarning, run: () => client.markUnread(group, channel, { epoch, seq: seq - 1 }) },
    isText(entry.contentType) && entry.text !== '' && { label: 'Copy text', icon: Copy, run: () => copy(entry.text, 'Text copied.') },
    { label: 'Copy link', icon: Link2, run: () => copy(urlOf(routeTo(scope.conversation, entry)), 'Link copied.') },
    entry.senderNumber !== 0n && { label: 'View sender', icon: UserRound, run: () => openPerson(anchor, entry.sender, scope) },
    { label: 'Hide for me', icon: EyeOff, run: hide },
    entry.senderNumber !== 0n && !isOwn(entry, client) && { label: 'Report', icon: Flag, run: () => openReport(client, scope.conversation, entry.position) },
    remove,
  ];
}
