// The composer's text area, with its keys and the completion of names.
import type { Entry } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type KeyboardEvent, type ReactElement, type RefObject, type SyntheticEvent, useEffect, useLayoutEffect, useState } from 'react';
import { directionOf, isInFence } from '../content/markdown.ts';
import type { Access } from '../conversation/access.ts';
import { isEditable } from '../conversation/actions.ts';
import { type Kit, useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { isComposing } from '../ui/keys.ts';
import { beginEdit, draftOf, setText } from './drafts.ts';
import { Suggestions, useCompletion } from './Suggestions.tsx';
import { attach } from './uploads.ts';

/** The part of the log's height that Page Up and Page Down scroll. */
const PAGE_SCROLL_FRACTION = 0.85;

interface Props {
  conversation: ConversationId;
  access: Access;
  /** The channel's name, for the placeholder. */
  label: string;
  textareaRef: RefObject<HTMLTextAreaElement | null>;
  messages: readonly Entry[];
  text: string;
  onSubmit: () => void;
  onCancel: () => void;
}

/** Replaces the selection, or the text from an index up to the caret, as if the user had typed. */
export function insert(input: HTMLTextAreaElement | null, text: string, from?: number): void {
  input?.focus();
  input?.setRangeText(text, from ?? input.selectionStart, input.selectionEnd, 'end');
  input?.dispatchEvent(new Event('input', { bubbles: true }));
}

export function TextBox({ conversation, access, label, textareaRef, messages, text, onSubmit, onCancel }: Props): ReactElement {
  const kit = useKit();
  const client = useClient();
  const channel = client.channel(conversation.group, conversation.channel);
  const { editing, replyTo } = draftOf(kit, conversation);
  /** 0 without the focus, which closes the suggestions. */
  const [caret, setCaret] = useState(0);
  const trackCaret = (event: SyntheticEvent<HTMLTextAreaElement>): void => setCaret(event.currentTarget.selectionEnd);
  const completion = useCompletion({
    conversation,
    messages,
    before: text.slice(0, caret),
    mayMentionAll: access.permissions.includes('mention_all'),
    replace: (from, name) => insert(textareaRef.current, name, from),
  });
  const isCompleting = completion.users.length > 0;

  const onKeyDown = (event: KeyboardEvent<HTMLTextAreaElement>): void => {
    if (isComposing(event)) return;
    const last = event.key === 'ArrowUp' && !event.altKey && !text && !editing && messages.findLast((entry) => isEditable(entry, client));
    const { selectionStart, scrollHeight, clientHeight } = event.currentTarget;
    const addsLine = event.shiftKey || matchMedia('(pointer: coarse)').matches || isInFence(text.slice(0, selectionStart));
    const pages = { PageUp: -1, PageDown: 1 }[event.key];
    // Otherwise the same key would also close a thread's panel.
    if (event.key === 'Escape' && (editing || replyTo)) event.stopPropagation();
    if (completion.handleKey(event)) event.stopPropagation();
    else if (event.key === 'Enter' && !addsLine) onSubmit();
    else if (pages && scrollHeight <= clientHeight) scrollLog(kit, conversation.root ? '.replies' : '.log', pages);
    else if (event.key === 'Escape') onCancel();
    else if (last) beginEdit(kit, conversation, last);
    else return;
    event.preventDefault();
  };
  useAutoHeight(textareaRef, text);
  useTypeToFocus(textareaRef, conversation.root !== undefined);
  return (
    <>
      {isCompleting && <Suggestions {...completion} />}
      <textarea
        ref={textareaRef}
        rows={1}
        dir={directionOf(text)}
        value={text}
        aria-label={conversation.root ? kit.t('Write a reply') : kit.t('Write a message')}
        data-initial-focus={(conversation.root && !matchMedia('(pointer: coarse)').matches) || undefined}
        placeholder={
          access.restriction ? kit.t('You cannot write here') : conversation.root ? kit.t('Reply in thread') : kit.t('Message {name}', { name: label })
        }
        aria-autocomplete="list"
        aria-controls={isCompleting ? completion.id : undefined}
        aria-activedescendant={isCompleting ? `${completion.id}-${completion.selected}` : undefined}
        onKeyDown={onKeyDown}
        onKeyUp={trackCaret}
        onClick={trackCaret}
        onBlur={() => setCaret(0)}
        onChange={(event) => {
          const { value } = event.currentTarget;
          setText(kit, conversation, value);
          trackCaret(event);
          access.revalidate();
          if (value && !editing && !access.restriction && !conversation.root) channel.typing();
        }}
        onPaste={({ clipboardData }) => attach(kit, conversation, clipboardData.getData('text/plain') ? [] : [...clipboardData.files])}
      />
    </>
  );
}

function scrollLog(kit: Kit, selector: string, pages: number): void {
  const log = kit.find(selector);
  log?.scrollBy(0, pages * log.clientHeight * PAGE_SCROLL_FRACTION);
}

/** A character typed in the chat, outside any field or dialog, goes to the text box of the channel or thread. A space is left to buttons and to scrolling. */
function useTypeToFocus(textareaRef: RefObject<HTMLTextAreaElement | null>, isInThread: boolean): void {
  const kit = useKit();
  useEffect(() => {
    const redirect = ({ key, ctrlKey, metaKey, target }: globalThis.KeyboardEvent): void => {
      if (!kit.options.fillsPage && !kit.box.current?.contains(target as Element)) return;
      if (isInThread !== Boolean((target as Element).closest('.thread'))) return;
      if (/^\S$/u.test(key) && !ctrlKey && !metaKey && !(target as Element).closest('input, textarea, select, dialog, .throng-slot'))
        textareaRef.current?.focus();
    };
    document.body.addEventListener('keydown', redirect);
    return () => document.body.removeEventListener('keydown', redirect);
  }, [kit, textareaRef, isInThread]);
}

function useAutoHeight(textareaRef: RefObject<HTMLTextAreaElement | null>, text: string): void {
  useLayoutEffect(() => {
    const input = textareaRef.current as HTMLTextAreaElement;
    const parent = input.parentElement as HTMLElement;
    // The parent holds its height meanwhile. Otherwise the log above would grow for a moment, and lose its scroll position.
    parent.style.minHeight = `${parent.offsetHeight}px`;
    input.style.height = '';
    if (text) input.style.height = `${input.scrollHeight}px`;
    parent.style.minHeight = '';
  }, [textareaRef, text]);
}
