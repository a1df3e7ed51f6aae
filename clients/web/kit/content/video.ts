// Removes the metadata of an MP4 or QuickTime video, which may have its location. Only the headers of its boxes are read.

/** The boxes whose children are examined, and those that describe or hold only media. */
const CONTAINERS = /moov|trak|mdia|minf/;
const MEDIA = /[fs]typ|mdat|wide|moof|mfra|sidx|mvex|iods|(mv|tk|md|[vsng]m)hd|edts|tref|tapt|elng|dinf|stbl/;
/** `udta` has `©xyz` and `loci`, `meta` QuickTime's keys, `uuid` XMP and `sefd` Samsung's data. Padding may have an earlier copy of any of them. */
const METADATA = /udta|meta|uuid|sefd|free|skip/;
/** The handlers of pictures, sound, time codes and data references. Any other track may record GPS positions among the media. */
const HANDLERS = /vide|soun|tmcd|alis|url /;
/** These bound the time and the memory for one file. */
const [BOXES_MAX, BLANKED_BYTES_MAX] = [20_000, 32_000_000];

/** Turns the boxes with metadata into zeroed padding of the same size, so that all offsets stay valid. */
export async function cleanVideo(file: Blob): Promise<{ blob: Blob; mayHaveLocation: boolean }> {
  const parts: BlobPart[] = [];
  let [copied, boxes, blanked] = [0, 0, 0];
  let [isMovie, mayHaveLocation] = [false, false];
  const walk = async (start: number, limit: number): Promise<void> => {
    for (let offset = start, end = 0; offset < limit; offset = end) {
      const header = new Uint8Array(20);
      header.set(new Uint8Array(await file.slice(offset, offset + header.length).arrayBuffer()));
      const [view, text] = [new DataView(header.buffer), String.fromCharCode(...header)];
      const [size, type] = [view.getUint32(0), text.slice(4, 8)];
      // The size 1 announces one of 64 bits, and 0 stands for the rest.
      const body = offset + (size === 1 ? 16 : 8);
      end = size === 0 ? limit : offset + (size === 1 ? Number(view.getBigUint64(8)) : size);
      if (end < body || end > limit || ++boxes > BOXES_MAX) {
        mayHaveLocation = true;
        return;
      }
      isMovie ||= type === 'moov';
      if (CONTAINERS.test(type)) await walk(body, end);
      else if (METADATA.test(type) && blanked + end - body <= BLANKED_BYTES_MAX) {
        parts.push(file.slice(copied, offset + 4), 'free', file.slice(offset + 8, body), new Uint8Array(end - body));
        blanked += end - body;
        copied = end;
      } else mayHaveLocation ||= !(type === 'hdlr' ? HANDLERS.test(text.slice(16)) : MEDIA.test(type));
    }
  };
  await walk(0, file.size);
  // HEIF has the same boxes, and needs its `meta`.
  return isMovie ? { blob: new Blob([...parts, file.slice(copied)], { type: file.type }), mayHaveLocation } : { blob: file, mayHaveLocation: true };
}
