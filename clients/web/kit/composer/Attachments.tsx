// The files that wait in the composer, with their progress, and the ways to add them.
import { File, Paperclip, X } from 'lucide-react';
import { type DOMAttributes, type DragEvent, type ReactElement, useRef } from 'react';
import { Thumbnail } from '../content/Picture.tsx';
import { type Kit, useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { attach, detach, useUploads } from './uploads.ts';

/** The handlers of an element that attaches the files that are dropped on it. */
export function dropHandlers(kit: Kit, conversation: ConversationId): DOMAttributes<HTMLElement> {
  const onDrag = (event: DragEvent): void => {
    if (event.defaultPrevented || !event.dataTransfer.types.includes('Files')) return;
    event.preventDefault();
    if (event.type === 'drop') attach(kit, conversation, [...event.dataTransfer.files]);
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
  const kit = useKit();
  const all = useUploads(conversation).filter(({ message }) => message || !isEditing);
  const act = (action: () => void) => (): void => {
    onAction();
    action();
  };
  return (
    all.length > 0 && (
      <ul className="attachments" aria-label={kit.t('Attached files')}>
        {all.map(({ id, name, preview, progress, problem, stored, message }) => (
          <li key={id} className="file">
            {preview ? <Thumbnail body={preview} /> : <File size={24} />}
            <div>
              <bdi title={name}>{name}</bdi>
              {message && (
                <small>
                  {kit.t('Waiting to send')}
                  {message.text && <bdi>: {message.text}</bdi>}
                </small>
              )}
              {problem && <p role="alert">{problem.text}</p>}
              {!problem && !stored && <progress value={progress ?? 0} aria-label={kit.t('Uploading {name}', { name })} />}
            </div>
            {problem?.resume && (
              <button type="button" className="link" onClick={act(problem.resume)}>
                {problem.label}
              </button>
            )}
            <IconButton icon={X} label={kit.t('Remove {name}', { name })} onClick={act(() => detach(kit, id))} />
          </li>
        ))}
      </ul>
    )
  );
}

export function AttachButton({ conversation, disabled, onPicked }: { conversation: ConversationId; disabled: boolean; onPicked: () => void }): ReactElement {
  const kit = useKit();
  const picker = useRef<HTMLInputElement>(null);
  return (
    <>
      <IconButton icon={Paperclip} label={kit.t('Attach files')} disabled={disabled} onClick={() => picker.current?.click()} />
      <input
        ref={picker}
        type="file"
        multiple
        hidden
        onChange={({ currentTarget: input }) => {
          attach(kit, conversation, [...(input.files ?? [])]);
          input.value = '';
          onPicked();
        }}
      />
    </>
  );
}
