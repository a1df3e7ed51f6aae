// The box in which the user writes, replies and edits. Its text lives in the draft store, so it survives whatever happens to the component.
import { useChannelList, useChat, useClient } from '@throng/client/react';
import { Check, ImagePlus, SendHorizontal, Smile, X } from 'lucide-react';
import { type KeyboardEvent, type ReactElement, type RefObject, useCallback, useEffect, useLayoutEffect, useRef, useState } from 'react';
import { pickEmoji } from '../content/EmojiPicker.tsx';
import { Quoted } from '../content/Excerpt.tsx';
import { mentionsIn } from '../content/mentions.ts';
import type { Access } from '../conversation/access.ts';
import { deleteMessage, isEditable } from '../conversation/actions.ts';
import { sentenceFor } from '../errors.ts';
import { byteLength } from '../format.ts';
import type { Place } from '../site.ts';
import { useAttention } from '../state/attention.ts';
import { useEntry } from '../state/session.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { showError } from '../ui/Toasts.tsx';
import { Attachments, attach, detach, useAttachments } from './Attachments.tsx';
import { beginEdit, type Draft, draftOf, drafts, endEdit, fetchDraft, NO_DRAFT, setText, updateDraft } from './drafts.ts';
import { LIST_ID, Suggestions, useCompletion } from './Suggestions.tsx';
import { saveEdit, sendPicture, sendText } from './sending.ts';

const BODY_BYTES_MAX = 128 * 1_024;

interface Props {
  place: Place;
  access: Access;
  /** The channel's name, for the placeholder. */
  label: string;
  box: RefObject<HTMLTextAreaElement | null>;
  onSent: () => void;
}

export function Composer({ place, access, label, box, onSent }: Props): ReactElement {
  const client = useClient();
  const { channel, messages } = useChat(place.group, place.channel);
  const draft = useDraft(place);
  const { editing, replyTo } = draft;
  const text = (editing ? draft.edits[editing.seq] : draft.text) ?? '';
  const pictures = useAttachments(place);
  const picker = useRef<HTMLInputElement>(null);
  const [caret, setCaret] = useState(0);
  const mayMentionAll = access.permissions.includes('mention_all');
  const { submit, canSubmit, problem } = useSubmit(place, access, text, onSent);

  const replace = (from: number, to: number, inserted: string): void => {
    const input = box.current as HTMLTextAreaElement;
    input.focus();
    input.setRangeText(inserted, from, to, 'end');
    setText(place, input.value);
    setCaret(input.selectionEnd);
  };
  const completion = useCompletion({
    group: place.group,
    messages,
    before: text.slice(0, caret),
    mayMentionAll,
    replace: (from, name) => replace(from, caret, name),
  });
  const isCompleting = completion.users.length > 0;

  const cancel = (): void => {
    if (editing) endEdit(place, editing.seq);
    else updateDraft(place, { replyTo: undefined });
    box.current?.focus();
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    // Enter also ends a word in a Chinese or Japanese input method. Safari reports that only by the key code.
    if (event.nativeEvent.isComposing || event.keyCode === 229) return;
    const last = event.key === 'ArrowUp' && !event.altKey && !text && !editing && messages.findLast((entry) => isEditable(entry, client));
    if (completion.handleKey(event)) event.stopPropagation();
    else if (event.key === 'Enter' && !event.shiftKey && !matchMedia('(pointer: coarse)').matches) submit();
    else if (event.key === 'Escape') cancel();
    else if (last) beginEdit(place, last.position, last.text);
    else return;
    event.preventDefault();
  };
  useAutoHeight(box, text);

  const target = editing ?? replyTo;
  const hint = problem ?? (!mayMentionAll && mentionsIn(text, []).all && 'Only moderators can notify everyone. Your message will notify nobody by this name.');
  return (
    <div className="composer">
      <p className="restriction" role="status">
        {hint}
      </p>
      {isCompleting && <Suggestions {...completion} />}
      <div className="box">
        {target && (
          <div className="about">
            <strong>{editing ? 'Editing' : 'Replying to'}</strong>
            <Quoted entry={channel.timeline.get(target.seq)} />
            <IconButton icon={X} label="Cancel" onClick={cancel} />
          </div>
        )}
        {pictures.length > 0 && !editing && <Attachments all={pictures} />}
        <IconButton icon={ImagePlus} label="Add a picture" disabled={editing !== undefined} onClick={() => picker.current?.click()} />
        <textarea
          ref={box}
          rows={1}
          dir="auto"
          value={text}
          aria-label="Write a message"
          placeholder={access.restriction ? 'You cannot write here' : `Message ${label}`}
          aria-autocomplete="list"
          aria-controls={isCompleting ? LIST_ID : undefined}
          aria-activedescendant={isCompleting ? `${LIST_ID}-${completion.selected}` : undefined}
          onKeyDown={onKeyDown}
          onKeyUp={(event) => setCaret(event.currentTarget.selectionEnd)}
          onClick={(event) => setCaret(event.currentTarget.selectionEnd)}
          onChange={({ currentTarget: { value, selectionEnd } }) => {
            setText(place, value);
            setCaret(selectionEnd);
            access.revalidate();
            if (value && !editing && !access.restriction) channel.typing();
          }}
          onPaste={({ clipboardData }) => void attach(place, clipboardData.getData('text/plain') ? [] : [...clipboardData.files])}
        />
        <IconButton
          icon={Smile}
          label="Emoji"
          onClick={(event) => pickEmoji(event, (emoji) => replace(box.current?.selectionStart ?? 0, box.current?.selectionEnd ?? 0, emoji))}
        />
        <IconButton
          icon={editing ? Check : SendHorizontal}
          label={editing ? 'Save' : 'Send'}
          className="send"
          aria-disabled={!canSubmit}
          onClick={() => {
            box.current?.focus();
            submit();
          }}
        />
        <input
          ref={picker}
          type="file"
          accept="image/png,image/jpeg,image/gif,image/webp,image/avif"
          multiple
          hidden
          onChange={({ currentTarget: input }) => {
            void attach(place, [...(input.files ?? [])]);
            input.value = '';
            box.current?.focus();
          }}
        />
      </div>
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

function useSubmit(place: Place, access: Access, typed: string, onSent: () => void): { submit: () => void; canSubmit: boolean; problem: string | undefined } {
  const client = useClient();
  const pictures = useAttachments(place);
  const [isSaving, setSaving] = useState(false);
  const { editing, replyTo } = draftOf(place);
  const text = typed.trim();
  const mayMentionAll = access.permissions.includes('mention_all');
  const problem = access.restriction ?? (byteLength(text) > BODY_BYTES_MAX ? sentenceFor('message_too_large') : undefined);
  const canSubmit = !problem && (editing ? !isSaving : (text !== '' || pictures.length > 0) && pictures.every(({ picture }) => picture));

  const send = (): void => {
    pictures.forEach(({ id, picture }, index) => {
      if (picture) sendPicture(client, place, picture, index === 0 ? replyTo : undefined);
      detach(id);
    });
    if (text) sendText(client, place, { text, quote: pictures.length === 0 ? replyTo : undefined, mayMentionAll });
    updateDraft(place, { replyTo: undefined });
    setText(place, '');
    onSent();
  };
  // The text stays in the box until the cluster has it.
  const save = async (target: NonNullable<Draft['editing']>): Promise<void> => {
    if (!text) return deleteMessage(client, place, target, 'recall');
    setSaving(true);
    try {
      await saveEdit(client, place, target, text, mayMentionAll);
      if (draftOf(place).edits[target.seq] === typed) endEdit(place, target.seq);
    } catch (error) {
      showError(error);
      access.refresh();
    }
    setSaving(false);
  };
  const submit = (): void => {
    if (canSubmit) void (editing ? save(editing) : send());
  };
  return { submit, canSubmit, problem };
}

function useAutoHeight(box: RefObject<HTMLTextAreaElement | null>, text: string): void {
  useLayoutEffect(() => {
    const input = box.current as HTMLTextAreaElement;
    const parent = input.parentElement as HTMLElement;
    // The parent holds its height meanwhile. Otherwise the log above would grow for a moment, and lose its scroll position.
    parent.style.minHeight = `${parent.offsetHeight}px`;
    input.style.height = '';
    if (text) input.style.height = `${input.scrollHeight}px`;
    parent.style.minHeight = '';
  }, [box, text]);
}
