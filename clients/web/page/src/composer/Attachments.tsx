// Pictures that wait in the composer, with their previews.
import { ImagePlus, X } from 'lucide-react';
import { type ReactElement, useRef } from 'react';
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
}

/** Those of all channels, so that they survive a look into another one. */
const attachments = new Store<Attachment[]>([]);
let lastId = 0;

export const detach = (id: number): void => attachments.set(attachments.get().filter((other) => other.id !== id));

export const useAttachments = (place: Place): Attachment[] => useStore(attachments).filter(({ placeKey }) => placeKey === keyOf(place));

export async function attach(place: Place, files: File[]): Promise<void> {
  const placeKey = keyOf(place);
  const room = ATTACHMENTS_MAX - attachments.get().filter((other) => other.placeKey === placeKey).length;
  if (files.length > room) showError(new AppError(`You can attach up to ${ATTACHMENTS_MAX} pictures at a time.`));
  const added = files.slice(0, room).map((file) => ({ file, id: ++lastId }));
  attachments.set([...attachments.get(), ...added.map(({ file, id }) => ({ id, placeKey, name: file.name }))]);
  // One at a time: a decoded photo takes hundreds of megabytes.
  for (const { file, id } of added) {
    try {
      const picture = await prepare(file);
      if (picture.isFlattened) showNotice(`“${file.name}” is too large to stay animated. It will be sent as a still picture.`);
      attachments.set(attachments.get().map((other) => (other.id === id ? { ...other, picture } : other)));
    } catch (error) {
      detach(id);
      showError(error);
    }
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
          void attach(place, [...(input.files ?? [])]);
          input.value = '';
          onPicked();
        }}
      />
    </>
  );
}
