// Prepares a file for its upload: removes the location of a photo or video, measures photos, audio and video, and makes a thumbnail.
import { type Attachment, attachmentKind } from '@throng/client';
import { withoutLocation } from '../content/metadata.ts';
import { fit, headerOf, PHOTO_PIXELS_MAX, type Size } from '../content/pictures.ts';
import { cleanVideo } from '../content/video.ts';

/** Twice the box in the log, for dense screens. */
const THUMBNAIL: Size = { width: 800, height: 600 };
/** A smaller photo is its own thumbnail. */
const SMALL_BYTES = 100_000;
/** A photo is read into memory. The header of any other file is looked for in its first bytes. */
const [PHOTO_BYTES_MAX, HEADER_BYTES] = [200_000_000, 1_000_000];
/** A browser may neither load nor refuse a format. */
const MEASURE_TIMEOUT_MS = 10_000;
const PHOTO_TYPE = /^image\/(?!svg|bmp|x-icon|vnd\.microsoft\.icon)/;
/** Browsers know no type for many of these. */
const PHOTO_NAME = /\.(jpe?g|hei[cf]|jxl|tiff?|dng|cr[23]|nef|arw|orf|raf|rw2)$/i;
const VIDEO_NAME = /\.(mp4|m4v|mov|3g[p2]|mkv|webm|avi|wmv|flv|mpe?g|m2?ts|mxf|insv|lrv)$/i;

export interface PreparedFile {
  blob: Blob;
  metadata?: Pick<Attachment, 'width' | 'height' | 'durationMs'>;
  thumbnail?: Blob | undefined;
  /** The bytes of a small version of a photo, for the composer. */
  preview?: Uint8Array | undefined;
  /** Whether it is a photo or video whose metadata could not be removed. */
  mayHaveLocation?: boolean;
}

/** A browser that cannot encode the type returns PNG. */
function thumbnailOf(image: CanvasImageSource, size: Size, type: string): Promise<Blob> {
  const { width, height } = fit(size, THUMBNAIL.width, THUMBNAIL.height);
  const canvas = new OffscreenCanvas(width, height);
  const context = canvas.getContext('2d') as OffscreenCanvasRenderingContext2D;
  context.imageSmoothingQuality = 'high';
  context.drawImage(image, 0, 0, width, height);
  return canvas.convertToBlob({ type, quality: 0.8 });
}

async function measurePhoto(blob: Blob, format: string): Promise<Partial<PreparedFile>> {
  // It has the orientation applied, unlike the header.
  const bitmap = await createImageBitmap(blob);
  const metadata = { width: bitmap.width, height: bitmap.height };
  // A thumbnail would stop the animation of a GIF.
  const isNeeded = format !== 'gif' && blob.size > SMALL_BYTES;
  const thumbnail = isNeeded ? thumbnailOf(bitmap, metadata, format === 'jpeg' ? 'image/jpeg' : 'image/webp') : undefined;
  bitmap.close();
  const small = (await thumbnail) ?? (blob.size <= SMALL_BYTES ? blob : undefined);
  return { metadata, thumbnail: await thumbnail, preview: small && new Uint8Array(await small.arrayBuffer()) };
}

async function measureMedia(file: File): Promise<Partial<PreparedFile>> {
  const video = Object.assign(document.createElement('video'), { muted: true, preload: 'auto', src: URL.createObjectURL(file) });
  try {
    await new Promise((resolve) => {
      video.onloadeddata = video.onerror = resolve;
      setTimeout(resolve, MEASURE_TIMEOUT_MS);
    });
    // A recording from a browser has an infinite duration.
    const metadata = {
      width: video.videoWidth,
      height: video.videoHeight,
      durationMs: Number.isFinite(video.duration) ? Math.round(video.duration * 1_000) : 0,
    };
    return {
      metadata,
      thumbnail: metadata.width && video.readyState >= video.HAVE_CURRENT_DATA ? await thumbnailOf(video, metadata, 'image/jpeg') : undefined,
    };
  } finally {
    URL.revokeObjectURL(video.src);
  }
}

/** A file that this browser cannot decode is sent without measurements. */
export async function prepare(file: File): Promise<PreparedFile> {
  const read = async (length: number): Promise<Uint8Array<ArrayBuffer>> => new Uint8Array(await file.slice(0, length).arrayBuffer());
  const start = await read(HEADER_BYTES);
  if (!(PHOTO_TYPE.test(file.type) || PHOTO_NAME.test(file.name) || headerOf(start))) {
    const kind = attachmentKind({ mediaType: file.type });
    const isVideo =
      file.type.startsWith('video/') ||
      VIDEO_NAME.test(file.name) ||
      (!file.type.startsWith('audio/') && String.fromCharCode(...start.subarray(4, 8)) === 'ftyp');
    return { blob: file, ...(isVideo && (await cleanVideo(file))), ...(kind !== 'file' && (await measureMedia(file).catch(() => ({})))) };
  }
  const data = await read(file.size > PHOTO_BYTES_MAX ? 0 : file.size);
  const header = headerOf(data);
  if (!header) return { blob: file, mayHaveLocation: true };
  const { width, height, type } = header;
  const blob = withoutLocation(data, type) ?? file;
  const measured = width * height <= PHOTO_PIXELS_MAX && (await measurePhoto(blob, type).catch(() => ({})));
  return { blob, metadata: { width, height }, ...measured, mayHaveLocation: blob === file };
}
