// The box in which the user writes, replies and edits. Its text lives in the draft store, so it survives whatever happens to the component.
import { type Entry, isDirect } from '@throng/client';
import { useChannelList, useClient } from '@throng/client/react';
import { Check, SendHorizontal, Smile, X } from 'lucide-react';
import { type ReactElement, type RefObject, useCallback, useEffect } from 'react';
import { pickEmoji } from '../content/EmojiPicker.tsx';
import { Quoted } from '../content/Excerpt.tsx';
import type { Access } from '../conversation/access.ts';
import type { Place } from '../site.ts';
import { useAttention } from '../state/attention.ts';
import { useChannel } from '../state/chat.ts';
import { useEntry } from '../state/session.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { AttachButton, Attachments, dropOn } from './Attachments.tsx';
import { type Draft, draftOf, drafts, endEdit, fetchDraft, NO_DRAFT, updateDraft } from './drafts.ts';
import { useMentionHint } from './Suggestions.tsx';
import { insert, TextBox } from './TextBox.tsx';
import { useSending } from './useSending.ts';

interface Props {
  place: Place;
  access: Access;
  /** The channel's name, for the placeholder. */
  label: string;
  box: RefObject<HTMLTextAreaElement | null>;
  /** The messages above it, if they are not the channel's. */
  messages?: readonly Entry[];
  onSent: () => void;
}

export function Composer({ place, access, label, box, messages, onSent }: Props): ReactElement {
  const { channel, error, messages: inChannel } = useChannel(place);
  const client = useClient();
  const draft = useDraft(place);
  const { editing, replyTo } = draft;
  const text = (editing ? draft.edits[editing.seq] : draft.text) ?? '';
  const { submit, canSubmit, problem } = useSending(place, access, text, onSent);
  const focus = (): void => box.current?.focus();
  const cancel = (): void => {
    if (editing) endEdit(place, editing.seq);
    else updateDraft(place, { replyTo: undefined });
    focus();
  };

  const target = editing ?? replyTo;
  const hint = useMentionHint(place.group, text, access.permissions.includes('mention_all'));
  return (
    <div className="composer" {...dropOn(client, place)}>
      <p className="restriction" role="status">
        {/* The channel's error is shown in place of the log. */}
        {!error && (problem ?? hint)}
      </p>
      <div className="box">
        {target && (
          <div className="about">
            <strong>{editing ? 'Editing' : 'Replying to'}</strong>
            <Quoted entry={channel.timeline.get(target.seq)} />
            <IconButton icon={X} label="Cancel" onClick={cancel} />
          </div>
        )}
        <Attachments place={place} isEditing={Boolean(editing)} onAction={focus} />
        <AttachButton place={place} disabled={Boolean(editing || access.restriction)} onPicked={focus} />
        <TextBox place={place} access={access} label={label} box={box} messages={messages ?? inChannel} text={text} onSubmit={submit} onCancel={cancel} />
        <IconButton
          icon={Smile}
          label="Emoji"
          disabled={Boolean(access.restriction)}
          onClick={(event) => pickEmoji(event, (emoji) => insert(box.current, emoji))}
        />
        <IconButton
          icon={editing ? Check : SendHorizontal}
          label={editing ? 'Save' : 'Send'}
          className="send"
          aria-disabled={!canSubmit}
          onClick={() => {
            focus();
            submit();
          }}
        />
      </div>
      {place.root && (
        <label className="check">
          <input
            type="checkbox"
            checked={draft.alsoInChannel ?? false}
            disabled={Boolean(access.restriction)}
            onChange={(event) => updateDraft(place, { alsoInChannel: event.currentTarget.checked })}
          />
          Also send to the {isDirect(place.group) ? 'chat' : 'channel'}
        </label>
      )}
    </div>
  );
}

/** The channel's draft, updated from the user's other devices when the channel is opened and when the window gets the focus. */
function useDraft(place: Place): Draft {
  const client = useClient();
  useChannelList();
  const isRemote = client.list.get(place.group, place.channel)?.draft ?? false;
  const refresh = useCallback(() => {
    if (isRemote || draftOf(place).text) void fetchDraft(client, place);
  }, [client, place, isRemote]);
  useEffect(refresh, [refresh]);
  useAttention(refresh);
  return useEntry(drafts, place) ?? NO_DRAFT;
}
