// The sizes of pictures. They are read from the file's header, so they are known before it is decoded.
import { imageDimensionsFromData } from 'image-dimensions';

/** A small file can decode to gigabytes. No photo of a camera exceeds the first limit, and no picture in a message's body the second. */
export const PHOTO_PIXELS_MAX = 110_000_000;
const SHOWN_PIXELS_MAX = 17_000_000;

export interface Size {
  width: number;
  height: number;
}

export const isPicture = (contentType: string): boolean => contentType.startsWith('image/');

export function headerOf(body: Uint8Array): (Size & { type: string }) | undefined {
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
