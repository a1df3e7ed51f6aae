// The actions on a message, for its toolbar and its menu.
import type { Client, Entry, Position } from '@throng/client';
import { Copy, EyeOff, Flag, Link2, MailWarning, MessagesSquare, Pencil, Pin, PinOff, Reply, Trash2, UserRound } from 'lucide-react';
import { beginEdit, draftOf, endEdit, updateDraft } from '../composer/drafts.ts';
import { withDisplayNames } from '../composer/picks.ts';
import { isText } from '../content/Excerpt.tsx';
import { explain } from '../errors.ts';
import type { Kit } from '../kit.ts';
import { openReport } from '../moderation/Reports.tsx';
import type { ConversationId } from '../options.ts';
import { openPerson, type Scope } from '../people/PersonCard.tsx';
import { routeTo } from '../state/route.ts';
import { confirm } from '../ui/Form.tsx';
import type { MenuItems } from '../ui/Menu.tsx';
import { copy } from '../ui/Toasts.tsx';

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
export function deleteMessage(kit: Kit, conversation: ConversationId, target: Position, method: 'recall' | 'delete', onDeleted?: () => void): void {
  confirm(kit, kit.t('Delete this message?'), kit.t('It is deleted for everyone. This cannot be undone.'), kit.t('Delete'), async () => {
    await kit.client[method](conversation.group, conversation.channel, target);
    endEdit(kit, conversation, target.seq);
    if (draftOf(kit, conversation).replyTo?.seq === target.seq) updateDraft(kit, conversation, { replyTo: undefined });
    onDeleted?.();
  });
}

export function setPinned(kit: Kit, { group, channel }: ConversationId, { position }: Entry, isPinned: boolean): void {
  kit.client[isPinned ? 'pinMessage' : 'unpinMessage'](group, channel, position)
    .catch(explain('group_limit', kit.t('A channel can have 100 pinned messages. Unpin one first.')))
    .catch(kit.showError);
}

/** The actions that the toolbar shows as well. */
export function mainActions(kit: Kit, entry: Entry, { conversation, permissions, canWrite, hasThreads, focusComposer }: MessageScope): MenuItems {
  const { position } = entry;
  const reply = (): void => {
    updateDraft(kit, conversation, { replyTo: position, editing: undefined });
    focusComposer();
  };
  const edit = (): void => {
    beginEdit(kit, conversation, entry);
    focusComposer();
  };
  const thread = { epoch: position.epoch, seq: entry.annotations?.threadRoot ?? position.seq };
  const mayThread = canWrite && hasThreads && !conversation.root && entry.targets.length === 0;
  const method = isOwn(entry, kit.client) || permissions.includes('recall_others') ? 'recall' : permissions.includes('delete_messages') && 'delete';
  return [
    canWrite && { label: kit.t('Reply'), icon: Reply, run: reply },
    mayThread && { label: kit.t('Reply in thread'), icon: MessagesSquare, run: () => kit.navigate({ ...conversation, thread }) },
    canWrite && isEditable(entry, kit.client) && { label: kit.t('Edit'), icon: Pencil, run: edit },
    method && { label: kit.t('Delete'), icon: Trash2, isDangerous: true, run: () => deleteMessage(kit, conversation, position, method) },
  ];
}

export function allActions(kit: Kit, entry: Entry, scope: MessageScope, anchor: DOMRect): MenuItems {
  const { group, channel } = scope.conversation;
  const { epoch, seq } = entry.position;
  const [reply = false, inThread = false, edit = false, remove = false] = mainActions(kit, entry, scope);
  const isPinned = Boolean(entry.annotations?.pinnedMs);
  const pin = {
    label: isPinned ? kit.t('Unpin message') : kit.t('Pin message'),
    icon: isPinned ? PinOff : Pin,
    run: () => setPinned(kit, scope.conversation, entry, !isPinned),
  };
  const hide = (): void =>
    confirm(kit, kit.t('Hide this message?'), kit.t('It disappears on all of your devices, permanently. Others still see it.'), kit.t('Hide'), () =>
      kit.client.hide(group, channel, epoch, [seq]),
    );
  return [
    reply,
    inThread,
    edit,
    scope.canPin && entry.targets.length === 0 && pin,
    !isOwn(entry, kit.client) &&
      !scope.conversation.root && { label: kit.t('Mark unread'), icon: MailWarning, run: () => kit.client.markUnread(group, channel, { epoch, seq: seq - 1 }) },
    isText(entry.contentType) &&
      entry.text !== '' && {
        label: kit.t('Copy text'),
        icon: Copy,
        run: () => copy(kit, withDisplayNames(kit, group, entry.text, entry.mentions.users, false), kit.t('Text copied.')),
      },
    kit.options.hrefOf && {
      label: kit.t('Copy link'),
      icon: Link2,
      run: () => copy(kit, kit.urlOf(routeTo(scope.conversation, entry)), kit.t('Link copied.')),
    },
    entry.senderNumber !== 0n && { label: kit.t('View sender'), icon: UserRound, run: () => openPerson(kit, anchor, entry.sender, scope) },
    { label: kit.t('Hide for me'), icon: EyeOff, run: hide },
    entry.senderNumber !== 0n &&
      !isOwn(entry, kit.client) && { label: kit.t('Report'), icon: Flag, run: () => openReport(kit, scope.conversation, entry.position) },
    ...(kit.options.messageActions?.(entry, scope.conversation) ?? []),
    remove,
  ];
}
