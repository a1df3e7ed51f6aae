// The attachments of a message: a gallery with its large view, players and downloads. Every box has its final size before anything loads.
import { type Attachment, attachmentKind } from '@throng/client';
import { useClient } from '@throng/client/react';
import { ChevronLeft, ChevronRight, Download, File, X } from 'lucide-react';
import { type ReactElement, type ReactNode, useEffect, useLayoutEffect, useRef, useState } from 'react';
import { AppError, errorTextFor } from '../errors.ts';
import { countdownOf, fileSizeOf } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { Modal } from '../ui/Overlay.tsx';
import { BrokenPicture, boxOf } from './Picture.tsx';
import { PHOTO_PIXELS_MAX, type Size } from './pictures.ts';
import { type FileDisplay, type Source, usePictureUrl, useUrl } from './urls.ts';

const UNKNOWN_SIZE: Size = { width: 320, height: 180 };
/** The browser needs the URL of a download only until it starts to save. */
const OBJECT_URL_TTL_MS = 60_000;

type Props = FileDisplay & { file: Attachment };

const sizeOf = ({ width, height }: Attachment): Size => (width && height ? { width, height } : UNKNOWN_SIZE);
const isPhoto = (file: Attachment): boolean => attachmentKind(file) === 'photo' && sizeOf(file).width * sizeOf(file).height <= PHOTO_PIXELS_MAX;

interface FilesProps {
  attachments: Attachment[];
  source: Source | undefined;
  onOpen: (largeView: ReactElement) => void;
  /** The caption. */
  children?: ReactNode;
}

export function Files({ attachments, source, onOpen, children }: FilesProps): ReactElement {
  const kit = useKit();
  const ref = useRef<HTMLDivElement>(null);
  const [isVisible, setVisible] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver((changes) => setVisible(changes.at(-1)?.isIntersecting ?? false));
    if (ref.current) observer.observe(ref.current);
    return () => observer.disconnect();
  }, []);
  const photos = attachments.filter(isPhoto);
  return (
    <div ref={ref} className="files">
      <div className="gallery">
        {photos.map((file, index) => (
          <button
            key={String(file.id)}
            type="button"
            className="picture"
            style={photos.length === 1 ? boxOf(sizeOf(file)) : undefined}
            aria-label={kit.t('Open {name}', { name: file.name })}
            disabled={!source}
            onClick={() => onOpen(<LargeView photos={photos} first={index} source={source} />)}
          >
            <Photo file={file} source={source} isVisible={isVisible} id={file.thumbnail ?? file.id} alt="" />
          </button>
        ))}
      </div>
      {attachments.map((file) => !isPhoto(file) && <FileCard key={String(file.id)} file={file} source={source} isVisible={isVisible} />)}
      {children}
    </div>
  );
}

function Photo({ file, id, alt, ...display }: Props & { id: bigint; alt: string }): ReactNode {
  const { url, isBroken, onError } = usePictureUrl(display, id);
  // The chequerboard for transparency would show while it loads.
  const style = file.mediaType === 'image/jpeg' ? { background: 'none' } : undefined;
  return isBroken ? <BrokenPicture /> : url && <img src={url} alt={alt} style={style} decoding="async" onError={onError} />;
}

function LargeView({ photos, first, source }: { photos: Attachment[]; first: number; source: Source | undefined }): ReactElement {
  const kit = useKit();
  const [index, setIndex] = useState(first);
  const file = photos[index] as Attachment;
  const move = (by = 0): void => setIndex((index + by + photos.length) % photos.length);
  useLayoutEffect(() => {
    const onKey = ({ key, altKey }: KeyboardEvent): void => move(altKey ? 0 : { ArrowLeft: -1, ArrowRight: 1 }[key]);
    const box = kit.box.current;
    box?.addEventListener('keydown', onKey);
    return () => box?.removeEventListener('keydown', onKey);
  });
  return (
    <Modal label={kit.t('Photos')} className="large-view">
      <header>
        <p aria-live="polite">
          {photos.length > 1 && `${kit.t('{index} of {count}', { index: index + 1, count: photos.length })} · `}
          <bdi>{file.name}</bdi>
        </p>
        {photos.length > 1 && <IconButton icon={ChevronLeft} label={kit.t('Previous')} onClick={() => move(-1)} />}
        {photos.length > 1 && <IconButton icon={ChevronRight} label={kit.t('Next')} onClick={() => move(1)} />}
        <SaveButton file={file} source={source} />
        <IconButton icon={X} label={kit.t('Close')} onClick={kit.closeOverlay} data-initial-focus />
      </header>
      <div className="stage">
        <Photo key={index} file={file} source={source} isVisible id={file.id} alt={file.name} />
      </div>
    </Modal>
  );
}

/** A file, below its player if it is audio or video. */
function FileCard({ file, ...display }: Props): ReactElement {
  const kit = useKit();
  const kind = attachmentKind(file);
  const Player = (kind === 'audio' || kind === 'video') && (kind as 'video');
  const { url, isBroken, onError } = useUrl(display, Player ? file.id : undefined);
  const poster = usePictureUrl(display, kind === 'video' ? file.thumbnail : undefined).url;
  const player = useRef<HTMLVideoElement>(null);
  /** A new URL resets the player, which then continues from here. */
  const playback = useRef({ time: 0, isPlaying: false }).current;
  // biome-ignore lint/correctness/useExhaustiveDependencies: only a new URL resets the player
  useLayoutEffect(() => {
    if (url && player.current && playback.time) player.current.currentTime = playback.time;
    if (url && playback.isPlaying) player.current?.play().catch(() => {});
  }, [url]);
  // A long name is cut off before its extension.
  const details = [
    /\.(\w{1,8})$/.exec(file.name)?.[1]?.toUpperCase(),
    fileSizeOf(file.size, kit.options.locale),
    file.durationMs && countdownOf(file.durationMs),
  ];
  return (
    <div className="attachment">
      {Player && (
        <Player
          ref={player}
          src={url}
          poster={poster}
          style={kind === 'video' ? { ...boxOf(sizeOf(file)), width: undefined } : undefined}
          aria-label={file.name}
          controls
          playsInline
          preload="metadata"
          onPlay={() => Object.assign(playback, { isPlaying: true })}
          onPause={({ currentTarget }) => currentTarget.error || Object.assign(playback, { isPlaying: false })}
          onError={({ currentTarget }) => {
            playback.time = currentTarget.currentTime;
            onError();
          }}
        />
      )}
      <div className="file">
        <File size={24} />
        <div>
          <bdi title={file.name}>{file.name}</bdi>
          <small>{[...details, isBroken && kit.t('Cannot be played')].filter(Boolean).join(' · ')}</small>
        </div>
        <SaveButton file={file} source={display.source} />
      </div>
    </div>
  );
}

async function readEvidence(kit: Kit, { group, channel, position }: Source, id: bigint, signal: AbortSignal): Promise<Response['body']> {
  const url = (await kit.client.reportedFileUrls(group, channel, position, { signal })).urls.get(id);
  // A response that an `img` has put into the cache lacks the CORS headers.
  const response = url ? await fetch(url, { signal, cache: 'no-store' }) : undefined;
  if (!response?.ok) throw new AppError(kit.t('This file is no longer available.'));
  return response.body;
}

/** A link would open a photo instead of saving it, and leave the app if the store refused it. */
function SaveButton({ file, source }: Omit<Props, 'isVisible'>): ReactElement {
  const kit = useKit();
  const client = useClient();
  const [running, setRunning] = useState<{ abort: AbortController; progress: number }>();
  const save = async ({ group, channel, position, isEvidence }: Source): Promise<void> => {
    const abort = new AbortController();
    const onProgress = (done: number): void => setRunning({ abort, progress: done / file.size });
    onProgress(0);
    try {
      const { signal } = abort;
      const stream = await (isEvidence
        ? readEvidence(kit, { group, channel, position }, file.id, signal)
        : client.download(group, channel, position, file.id, { onProgress, signal }));
      // Never the sender's type: a blob URL has this page's origin, and SVG and HTML can hold scripts.
      const href = URL.createObjectURL(await new Response(stream, { headers: { 'content-type': 'application/octet-stream' } }).blob());
      Object.assign(document.createElement('a'), { href, download: file.name }).click();
      setTimeout(() => URL.revokeObjectURL(href), OBJECT_URL_TTL_MS);
    } catch (error) {
      // A response replaces the error of its stream with a TypeError.
      if (!abort.signal.aborted) kit.showError(error instanceof TypeError ? new AppError(errorTextFor(kit, 'transfer_failed')) : error);
    }
    setRunning(undefined);
  };
  return (
    <>
      {running && <progress value={running.progress} aria-label={kit.t('Downloading')} />}
      <IconButton
        icon={running ? X : Download}
        label={running ? kit.t('Cancel the download') : kit.t('Download {name}', { name: file.name })}
        disabled={!source}
        onClick={() => (running ? running.abort.abort() : source && save(source))}
      />
    </>
  );
}
