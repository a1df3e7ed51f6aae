// Pictures travel in the body of a message. Their size is read from the file's header, so the layout is known before they are decoded.
import { imageDimensionsFromData } from 'image-dimensions';
import { AppError } from '../site.ts';

/** Below the protocol's 128 KiB for a message. */
const BODY_BYTES_MAX = 120_000;
const SIDE_MAX = 1_600;
const FILE_BYTES_MAX = 40_000_000;
/** A small file can decode to gigabytes. The sender scales large photos down; a reader refuses what no sender of this app produces. */
const SOURCE_PIXELS_MAX = 110_000_000;
const SHOWN_PIXELS_MAX = 17_000_000;

export const PICTURE_TYPES: readonly string[] = ['image/png', 'image/jpeg', 'image/gif', 'image/webp', 'image/avif'];

export interface PictureData {
  body: Uint8Array;
  contentType: string;
  /** Whether it was a GIF that had to be scaled, which keeps only the first frame. */
  isFlattened?: boolean;
}

export interface Size {
  width: number;
  height: number;
}

export const isPicture = (contentType: string): boolean => contentType.startsWith('image/');

function headerOf(body: Uint8Array): (Size & { type: string }) | undefined {
  try {
    const header = imageDimensionsFromData(body);
    return header && header.width > 0 && header.height > 0 ? header : undefined;
  } catch {
    return undefined;
  }
}

/** The size and the real type of a received picture; `undefined` if it is broken or too large to show. */
export function inspect(body: Uint8Array): (Size & { type: string }) | undefined {
  const header = headerOf(body);
  return header && header.width * header.height <= SHOWN_PIXELS_MAX ? header : undefined;
}

/** Scales a size down to fit a box. */
export function fit({ width, height }: Size, widthMax: number, heightMax: number): Size {
  const scale = Math.min(1, widthMax / width, heightMax / height);
  return { width: Math.max(1, Math.round(width * scale)), height: Math.max(1, Math.round(height * scale)) };
}

/** Makes a file small enough to send. Transparency is kept, and a GIF that already fits keeps its animation. */
export async function prepare(file: File): Promise<PictureData> {
  const tooLarge = new AppError(`“${file.name}” is too large to send.`);
  const damaged = new AppError(`“${file.name}” is damaged and cannot be sent.`);
  if (file.size > FILE_BYTES_MAX) throw tooLarge;
  const body = new Uint8Array(await file.arrayBuffer());
  const header = headerOf(body);
  if (!header) throw PICTURE_TYPES.includes(file.type) ? damaged : new AppError(`“${file.name}” cannot be read as a picture. Use PNG, JPEG, GIF or WebP.`);
  if (header.width * header.height > SOURCE_PIXELS_MAX) throw tooLarge;
  const bitmap = await createImageBitmap(file).catch(() => Promise.reject(damaged));
  try {
    // A photo is always encoded again, which applies its orientation and drops metadata such as its location.
    const isUsable = ['png', 'gif', 'webp'].includes(header.type) && body.length <= BODY_BYTES_MAX && inspect(body);
    if (isUsable) return { body, contentType: `image/${header.type}` };
    const scaled = await shrink(bitmap, header.type === 'jpeg' ? 'image/jpeg' : 'image/webp');
    if (!scaled) throw tooLarge;
    return { ...scaled, isFlattened: header.type === 'gif' };
  } finally {
    bitmap.close();
  }
}

async function shrink(bitmap: ImageBitmap, type: string): Promise<PictureData | undefined> {
  for (let side = SIDE_MAX; side > 100; side *= 0.75) {
    const { width, height } = fit(bitmap, side, side);
    const canvas = new OffscreenCanvas(width, height);
    const context = canvas.getContext('2d') as OffscreenCanvasRenderingContext2D;
    context.imageSmoothingQuality = 'high';
    context.drawImage(bitmap, 0, 0, width, height);
    // A browser that cannot encode the type returns PNG.
    const blob = await canvas.convertToBlob({ type, quality: 0.8 });
    if (blob.size <= BODY_BYTES_MAX) return { body: new Uint8Array(await blob.arrayBuffer()), contentType: blob.type };
  }
  return undefined;
}
