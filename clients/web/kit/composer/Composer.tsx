// The box in which the user writes, replies and edits. Its text lives in the draft store, so it survives whatever happens to the component.
import { type Entry, isDirect } from '@throng/client';
import { useChannelList, useClient } from '@throng/client/react';
import { Check, SendHorizontal, Smile, X } from 'lucide-react';
import { type ReactElement, type RefObject, useCallback, useEffect } from 'react';
import { pickEmoji } from '../content/EmojiPicker.tsx';
import { QuotedMessage } from '../content/Excerpt.tsx';
import type { Access } from '../conversation/access.ts';
import { useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { useChannel } from '../state/chat.ts';
import { usePageFocus } from '../state/focus.ts';
import { useEntry } from '../state/session.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { AttachButton, Attachments, dropHandlers } from './Attachments.tsx';
import { type Draft, draftOf, drafts, endEdit, fetchDraft, NO_DRAFT, updateDraft } from './drafts.ts';
import { useMentionHint } from './Suggestions.tsx';
import { insert, TextBox } from './TextBox.tsx';
import { useSending } from './useSending.ts';

interface Props {
  conversation: ConversationId;
  access: Access;
  /** The channel's name, for the placeholder. A thread has none. */
  label?: string;
  textareaRef: RefObject<HTMLTextAreaElement | null>;
  /** The messages above it, if they are not the channel's. */
  messages?: readonly Entry[];
  onSent: () => void;
}

export function Composer({ conversation, access, label = '', textareaRef, messages, onSent }: Props): ReactElement {
  const kit = useKit();
  const { channel, error, messages: inChannel } = useChannel(conversation);
  const draft = useDraft(conversation);
  const { editing, replyTo } = draft;
  const text = (editing ? draft.edits[editing.seq] : draft.text) ?? '';
  const { submit, canSubmit, problem } = useSending(conversation, access, text, onSent);
  const focus = (): void => textareaRef.current?.focus();
  const cancel = (): void => {
    if (editing) endEdit(kit, conversation, editing.seq);
    else updateDraft(kit, conversation, { replyTo: undefined });
    focus();
  };

  const target = editing ?? replyTo;
  const hint = useMentionHint(conversation.group, text, access.permissions.includes('mention_all'));
  return (
    <div className="composer" {...dropHandlers(kit, conversation)}>
      <p className="restriction" role="status">
        {/* The channel's error is shown in place of the log. */}
        {!error && (problem ?? hint)}
      </p>
      <div className="box">
        {target && (
          <div className="about">
            <strong>{editing ? kit.t('Editing') : kit.t('Replying to')}</strong>
            <QuotedMessage entry={channel.timeline.get(target.seq)} />
            <IconButton icon={X} label={kit.t('Cancel')} onClick={cancel} />
          </div>
        )}
        <Attachments conversation={conversation} isEditing={Boolean(editing)} onAction={focus} />
        <AttachButton conversation={conversation} disabled={Boolean(editing || access.restriction)} onPicked={focus} />
        <TextBox
          conversation={conversation}
          access={access}
          label={label}
          textareaRef={textareaRef}
          messages={messages ?? inChannel}
          text={text}
          onSubmit={submit}
          onCancel={cancel}
        />
        <IconButton
          icon={Smile}
          label={kit.t('Emoji')}
          disabled={Boolean(access.restriction)}
          onClick={(event) => pickEmoji(kit, event, (emoji) => insert(textareaRef.current, emoji))}
        />
        <IconButton
          icon={editing ? Check : SendHorizontal}
          label={editing ? kit.t('Save') : kit.t('Send')}
          className="send"
          aria-disabled={!canSubmit}
          onClick={() => {
            focus();
            submit();
          }}
        />
      </div>
      {conversation.root && (
        <label className="check">
          <input
            type="checkbox"
            checked={draft.alsoInChannel ?? false}
            disabled={Boolean(access.restriction)}
            onChange={(event) => updateDraft(kit, conversation, { alsoInChannel: event.currentTarget.checked })}
          />
          {isDirect(conversation.group) ? kit.t('Also send to the chat') : kit.t('Also send to the channel')}
        </label>
      )}
    </div>
  );
}

/** The channel's draft, updated from the user's other devices when the channel is opened and when the window gets the focus. */
function useDraft(conversation: ConversationId): Draft {
  const kit = useKit();
  const client = useClient();
  useChannelList();
  // A row that arrives late, as after a new join, also causes a refresh: the draft may have been sent since it was read.
  const isRemote = client.list.get(conversation.group, conversation.channel)?.draft;
  const refresh = useCallback(() => {
    if (isRemote || draftOf(kit, conversation).text) void fetchDraft(kit, conversation);
  }, [kit, conversation, isRemote]);
  useEffect(refresh, [refresh]);
  usePageFocus(refresh);
  return useEntry(drafts(kit), conversation) ?? NO_DRAFT;
}
