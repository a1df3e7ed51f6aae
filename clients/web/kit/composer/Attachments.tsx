// The files that wait in the composer, with their progress, and the ways to add them.
import type { Client } from '@throng/client';
import { useClient } from '@throng/client/react';
import { File, Paperclip, X } from 'lucide-react';
import { type DOMAttributes, type DragEvent, type ReactElement, useRef } from 'react';
import type { ConversationId } from '../../page/src/site.ts';
import { Thumbnail } from '../content/Picture.tsx';
import { IconButton } from '../ui/IconButton.tsx';
import { attach, detach, useUploads } from './uploads.ts';

/** The handlers of an element that attaches the files that are dropped on it. */
export function dropHandlers(client: Client, conversation: ConversationId): DOMAttributes<HTMLElement> {
  const onDrag = (event: DragEvent): void => {
    if (event.defaultPrevented || !event.dataTransfer.types.includes('Files')) return;
    event.preventDefault();
    if (event.type === 'drop') attach(client, conversation, [...event.dataTransfer.files]);
  };
  return { onDragOver: onDrag, onDrop: onDrag };
}

/** `onAction` moves the focus from a button that is about to disappear. */
export function Attachments({
  conversation,
  isEditing,
  onAction,
}: {
  conversation: ConversationId;
  isEditing: boolean;
  onAction: () => void;
}): ReactElement | false {
  const client = useClient();
  const all = useUploads(conversation).filter(({ message }) => message || !isEditing);
  const act = (action: () => void) => (): void => {
    onAction();
    action();
  };
  return (
    all.length > 0 && (
      <ul className="attachments" aria-label="Attached files">
        {all.map(({ id, name, preview, progress, problem, stored, message }) => (
          <li key={id} className="file">
            {preview ? <Thumbnail body={preview} /> : <File size={24} />}
            <div>
              <bdi title={name}>{name}</bdi>
              {message && <small>Waiting to send{message.text && <bdi>: {message.text}</bdi>}</small>}
              {problem && <p role="alert">{problem.text}</p>}
              {!problem && !stored && <progress value={progress ?? 0} aria-label={`Uploading ${name}`} />}
            </div>
            {problem?.resume && (
              <button type="button" className="link" onClick={act(problem.resume)}>
                {problem.label}
              </button>
            )}
            <IconButton icon={X} label={`Remove ${name}`} onClick={act(() => detach(client, id))} />
          </li>
        ))}
      </ul>
    )
  );
}

export function AttachButton({ conversation, disabled, onPicked }: { conversation: ConversationId; disabled: boolean; onPicked: () => void }): ReactElement {
  const client = useClient();
  const picker = useRef<HTMLInputElement>(null);
  return (
    <>
      <IconButton icon={Paperclip} label="Attach files" disabled={disabled} onClick={() => picker.current?.click()} />
      <input
        ref={picker}
        type="file"
        multiple
        hidden
        onChange={({ currentTarget: input }) => {
          attach(client, conversation, [...(input.files ?? [])]);
          input.value = '';
          onPicked();
        }}
      />
    </>
  );
}
