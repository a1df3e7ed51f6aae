// Sends the content of the composer, or saves its edit.
import { useClient } from '@throng/client/react';
import { useState } from 'react';
import type { ConversationId } from '../../page/src/site.ts';
import type { Access } from '../conversation/access.ts';
import { deleteMessage } from '../conversation/actions.ts';
import { errorTextFor } from '../errors.ts';
import { byteLength } from '../format.ts';
import { showError } from '../ui/Toasts.tsx';
import { type Draft, draftOf, endEdit, setText, updateDraft } from './drafts.ts';
import { saveEdit, sendText } from './sending.ts';
import { sendWithFiles, useUploads } from './uploads.ts';

const BODY_BYTES_MAX = 128 * 1_024;

interface Submission {
  submit: () => void;
  canSubmit: boolean;
  /** A sentence, if the text cannot be sent. */
  problem: string | undefined;
}

export function useSending(conversation: ConversationId, access: Access, input: string, onSent: () => void): Submission {
  const client = useClient();
  const hasFiles = useUploads(conversation).some(({ message }) => !message);
  const [isSaving, setSaving] = useState(false);
  const { editing, replyTo, alsoInChannel } = draftOf(conversation);
  // The indentation of the first line belongs to the text.
  const text = input.trimEnd().replace(/^\s*\n/, '');
  const mayMentionAll = access.permissions.includes('mention_all');
  const problem = access.restriction ?? (byteLength(text) > BODY_BYTES_MAX ? errorTextFor('message_too_large') : undefined);
  const canSubmit = !problem && (editing ? !isSaving : text !== '' || hasFiles);

  const send = (): void => {
    (hasFiles ? sendWithFiles : sendText)(client, conversation, { text, quote: replyTo, mayMentionAll, alsoInChannel });
    updateDraft(conversation, { replyTo: undefined, alsoInChannel: false });
    setText(conversation, '');
    onSent();
  };
  // The text stays in the box until the cluster has it.
  const save = async (target: NonNullable<Draft['editing']>): Promise<void> => {
    const isCaption = client.channel(conversation.group, conversation.channel).timeline.get(target.seq)?.annotations?.attachments;
    if (!text && !isCaption) return deleteMessage(client, conversation, target, 'recall');
    setSaving(true);
    try {
      await saveEdit(client, conversation, target, text, mayMentionAll);
      if (draftOf(conversation).edits[target.seq] === input) endEdit(conversation, target.seq);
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
