// Removes the metadata of a photo, which may have its location, without decoding it. Only the orientation and what a decoder needs stay.

type Bytes = Uint8Array<ArrayBuffer>;

const ORIENTATION_TAG = 0x112;
const PNG_CHUNKS = /^(IHDR|PLTE|IDAT|IEND|tRNS|gAMA|cHRM|sRGB|iCCP|cICP|sBIT|pHYs|acTL|fcTL|fdAT)$/;
const WEBP_CHUNKS = /^(VP8[ LX]|ALPH|ANIM|ANMF|ICCP)$/;

const latin1 = new TextDecoder('latin1');
const textAt = (data: Bytes, offset: number, length: number): string => latin1.decode(data.subarray(offset, offset + length));
const viewOf = (data: Bytes): DataView => new DataView(data.buffer, data.byteOffset, data.length);
const bytesOf = (text: string): number[] => Array.from(text, (letter) => letter.charCodeAt(0));

/** Returns an Exif block with only the orientation of another. */
function orientationOnly(exif: Bytes): number[] {
  let orientation = 1;
  try {
    const view = viewOf(exif.subarray(textAt(exif, 0, 4) === 'Exif' ? 6 : 0));
    const isLittle = view.getUint8(0) === 0x49;
    const directory = view.getUint32(4, isLittle);
    for (let offset = directory + 2; offset < directory + 12 * view.getUint16(directory, isLittle); offset += 12)
      if (view.getUint16(offset, isLittle) === ORIENTATION_TAG) orientation = view.getUint16(offset + 8, isLittle);
  } catch {
    // Decoders ignore a damaged block too.
  }
  return [...bytesOf('MM\0*'), 0, 0, 0, 8, 0, 1, 1, 0x12, 0, 3, 0, 0, 0, 1, 0, orientation, 0, 0, 0, 0, 0, 0];
}

/** It ends with the first image: phones append further images and videos, which have metadata of their own. */
function cleanJpeg(data: Bytes): Bytes[] {
  const parts = [data.subarray(0, 2)];
  for (let offset = 2; ;) {
    while (data[offset] === 0xff && data[offset + 1] === 0xff) offset += 1;
    const marker = viewOf(data).getUint16(offset);
    if (marker === 0xffd9) return [...parts, data.subarray(offset, offset + 2)];
    if (marker < 0xffc0) throw new RangeError('not a marker');
    let end = offset + 2 + viewOf(data).getUint16(offset + 2);
    // The data of a scan ends at the first marker that is neither an escaped byte nor a restart.
    if (marker === 0xffda) while (end < data.length && !(data[end] === 0xff && data[end + 1] !== 0 && (Number(data[end + 1]) & 0xf8) !== 0xd0)) end += 1;
    const name = textAt(data, offset + 4, 5);
    if (marker < 0xffe0 || /^(JFIF\0|ICC_P|Adobe)$/.test(name)) parts.push(data.subarray(offset, end));
    else if (name === 'Exif\0') parts.push(Uint8Array.of(0xff, 0xe1, 0, 34, ...bytesOf('Exif\0\0'), ...orientationOnly(data.subarray(offset + 4, end))));
    offset = end;
  }
}

function cleanPng(data: Bytes): Bytes[] {
  const parts = [data.subarray(0, 8)];
  for (let offset = 8, name = ''; name !== 'IEND';) {
    const end = offset + 12 + viewOf(data).getUint32(offset);
    name = textAt(data, offset + 4, 4);
    if (PNG_CHUNKS.test(name)) parts.push(data.subarray(offset, end));
    else if (name === 'eXIf') {
      const chunk = [...bytesOf(name), ...orientationOnly(data.subarray(offset + 8, end))];
      let crc = -1;
      for (const byte of chunk) for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ ((crc ^ (byte >> bit)) & 1 ? 0xedb88320 : 0);
      parts.push(Uint8Array.of(0, 0, 0, chunk.length - 4, ...chunk, ~crc >> 24, ~crc >> 16, ~crc >> 8, ~crc));
    }
    offset = end;
  }
  return parts;
}

/** Chunks are blanked in place, so the container's length and flags stay valid. */
function cleanWebp(data: Bytes): Bytes[] {
  const total = 8 + viewOf(data).getUint32(4, true);
  for (let offset = 12; offset < total;) {
    const [name, length] = [textAt(data, offset, 4), viewOf(data).getUint32(offset + 4, true)];
    const content = data.subarray(offset + 8, offset + 8 + length);
    const retained = name === 'EXIF' ? orientationOnly(content) : [];
    if (!WEBP_CHUNKS.test(name)) content.fill(name === 'XMP ' ? 0x20 : 0).set(retained.slice(0, length));
    offset += 8 + length + (length % 2);
  }
  return [data.subarray(0, total)];
}

/** A GIF has no Exif, and rarely XMP. */
const cleanGif = (data: Bytes): Bytes[] | undefined => (textAt(data, 0, data.length).includes('GPSLat') ? undefined : [data]);
const CLEANERS: Record<string, typeof cleanGif> = { jpeg: cleanJpeg, png: cleanPng, webp: cleanWebp, gif: cleanGif };

/** The photo without its metadata; `undefined` for another format and for a damaged file. It may overwrite `data`. */
export function withoutLocation(data: Bytes, format: string): Blob | undefined {
  try {
    const parts = CLEANERS[format]?.(data);
    return parts && new Blob(parts, { type: `image/${format}` });
  } catch {
    // A read beyond the end.
    return undefined;
  }
}
