// Downscales images until they fit into a message.

const BYTES_MAX = 100_000;
const SIDE_MAX = 1_280;

/** A picture that is small enough to be sent. */
export async function scaled(file: Blob): Promise<Uint8Array> {
  const picture = await createImageBitmap(file);
  for (let side = SIDE_MAX, quality = 0.85; side > 100; side *= 0.75, quality -= 0.05) {
    const scale = Math.min(1, side / Math.max(picture.width, picture.height));
    const canvas = new OffscreenCanvas(Math.max(1, picture.width * scale), Math.max(1, picture.height * scale));
    canvas.getContext('2d')?.drawImage(picture, 0, 0, canvas.width, canvas.height);
    const blob = await canvas.convertToBlob({ type: 'image/jpeg', quality: Math.max(0.5, quality) });
    if (blob.size <= BYTES_MAX) return new Uint8Array(await blob.arrayBuffer());
  }
  throw new Error('this picture is too large to send, even when scaled down');
}
