// Pictures that wait in the composer, with their previews.
import { ImagePlus, X } from 'lucide-react';
import { type DOMAttributes, type DragEvent, type ReactElement, useRef } from 'react';
import { Thumbnail } from '../content/Picture.tsx';
import { PICTURE_TYPES, type PictureData, prepare } from '../content/pictures.ts';
import { AppError, type Place } from '../site.ts';
import { keyOf } from '../state/session.ts';
import { Store, useStore } from '../state/store.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { showError, showNotice } from '../ui/Toasts.tsx';

const ATTACHMENTS_MAX = 10;

interface Attachment {
  id: number;
  placeKey: string;
  name: string;
  /** `undefined` while it is being scaled. */
  picture?: PictureData;
  /** Resolves when it is scaled, with `undefined` if that has failed. */
  ready: Promise<PictureData | undefined>;
}

/** Those of all channels, so that they survive a look into another one. */
const attachments = new Store<Attachment[]>([]);
let lastId = 0;
/** One picture is scaled at a time: a decoded photo takes hundreds of megabytes. */
let scaling: Attachment['ready'] = Promise.resolve(undefined);

export const detach = (id: number): void => attachments.set(attachments.get().filter((other) => other.id !== id));

export const useAttachments = (place: Place): Attachment[] => useStore(attachments).filter(({ placeKey }) => placeKey === keyOf(place));

export function attach(place: Place, files: File[]): void {
  const placeKey = keyOf(place);
  const room = ATTACHMENTS_MAX - attachments.get().filter((other) => other.placeKey === placeKey).length;
  if (files.length > room) showError(new AppError(`You can attach up to ${ATTACHMENTS_MAX} pictures at a time.`));
  for (const file of files.slice(0, room)) {
    const id = ++lastId;
    scaling = scaling.then(() => scale(id, file));
    attachments.set([...attachments.get(), { id, placeKey, name: file.name, ready: scaling }]);
  }
}

/** The handlers of an element that attaches the pictures that are dropped on it. */
export function dropOn(place: Place): DOMAttributes<HTMLElement> {
  const onDrag = (event: DragEvent): void => {
    if (!event.dataTransfer.types.includes('Files')) return;
    event.preventDefault();
    if (event.type === 'drop') attach(place, [...event.dataTransfer.files]);
  };
  return { onDragOver: onDrag, onDrop: onDrag };
}

async function scale(id: number, file: File): Promise<PictureData | undefined> {
  try {
    const picture = await prepare(file);
    if (picture.isFlattened) showNotice(`“${file.name}” is too large to stay animated. It will be sent as a still picture.`);
    attachments.set(attachments.get().map((other) => (other.id === id ? { ...other, picture } : other)));
    return picture;
  } catch (error) {
    detach(id);
    showError(error);
    return undefined;
  }
}

export function Attachments({ all }: { all: Attachment[] }): ReactElement {
  return (
    <ul className="attachments" aria-label="Attached pictures">
      {all.map(({ id, name, picture }) => (
        <li key={id}>
          {picture ? <Thumbnail body={picture.body} /> : <span className="spinner" />}
          <IconButton icon={X} label={`Remove ${name}`} onClick={() => detach(id)} />
        </li>
      ))}
    </ul>
  );
}

export function AttachButton({ place, disabled, onPicked }: { place: Place; disabled: boolean; onPicked: () => void }): ReactElement {
  const picker = useRef<HTMLInputElement>(null);
  return (
    <>
      <IconButton icon={ImagePlus} label="Add a picture" disabled={disabled} onClick={() => picker.current?.click()} />
      <input
        ref={picker}
        type="file"
        accept={PICTURE_TYPES.join()}
        multiple
        hidden
        onChange={({ currentTarget: input }) => {
          attach(place, [...(input.files ?? [])]);
          input.value = '';
          onPicked();
        }}
      />
    </>
  );
}
