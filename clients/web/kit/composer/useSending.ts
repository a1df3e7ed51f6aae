// Sends the content of the composer, or saves its edit.
import { useClient } from '@throng/client/react';
import { useState } from 'react';
import type { Access } from '../conversation/access.ts';
import { deleteMessage } from '../conversation/actions.ts';
import { errorTextFor } from '../errors.ts';
import { byteLength } from '../format.ts';
import { useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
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
  const kit = useKit();
  const client = useClient();
  const hasFiles = useUploads(conversation).some(({ message }) => !message);
  const [isSaving, setSaving] = useState(false);
  const { editing, replyTo, alsoInChannel } = draftOf(kit, conversation);
  // The indentation of the first line belongs to the text.
  const text = input.trimEnd().replace(/^\s*\n/, '');
  const mayMentionAll = access.permissions.includes('mention_all');
  const problem = access.restriction ?? (byteLength(text) > BODY_BYTES_MAX ? errorTextFor(kit, 'message_too_large') : undefined);
  const canSubmit = !problem && (editing ? !isSaving : text !== '' || hasFiles);

  const send = (): void => {
    (hasFiles ? sendWithFiles : sendText)(kit, conversation, { text, quote: replyTo, mayMentionAll, alsoInChannel });
    updateDraft(kit, conversation, { replyTo: undefined, alsoInChannel: false });
    setText(kit, conversation, '');
    onSent();
  };
  // The text stays in the box until the cluster has it.
  const save = async (target: NonNullable<Draft['editing']>): Promise<void> => {
    const isCaption = client.channel(conversation.group, conversation.channel).timeline.get(target.seq)?.annotations?.attachments;
    if (!text && !isCaption) return deleteMessage(kit, conversation, target, 'recall');
    setSaving(true);
    try {
      await saveEdit(kit, conversation, target, text, mayMentionAll);
      if (draftOf(kit, conversation).edits[target.seq] === input) endEdit(kit, conversation, target.seq);
    } catch (error) {
      kit.showError(error);
      access.refresh();
    }
    setSaving(false);
  };
  const submit = (): void => {
    if (canSubmit) void (editing ? save(editing) : send());
  };
  return { submit, canSubmit, problem };
}
