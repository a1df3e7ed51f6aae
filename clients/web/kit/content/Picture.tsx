// A picture in the body of a message, as earlier versions of this app sent it: with its thumbnail and its large view.
import { Download, ImageOff, X } from 'lucide-react';
import { type CSSProperties, type ReactElement, useEffect, useMemo, useState } from 'react';
import { IconButton } from '../ui/IconButton.tsx';
import { closeOverlay, Modal } from '../ui/Overlay.tsx';
import { fit, inspect, type Size } from './pictures.ts';

const WIDTH_MAX = 400;
const HEIGHT_MAX = 300;

/** The box of a picture or a video in the log. */
export function boxOf(size: Size): CSSProperties {
  const { width, height } = fit(size, WIDTH_MAX, HEIGHT_MAX);
  return { width, maxHeight: HEIGHT_MAX, aspectRatio: `${width} / ${height}` };
}

export const BrokenPicture = (): ReactElement => (
  <span className="broken">
    <ImageOff size={16} /> This picture cannot be shown.
  </span>
);

/** The blob's type comes from the header, never from the sender: a blob URL has this page's origin, and SVG can hold scripts. */
function usePicture(body: Uint8Array): (Size & { url: string }) | undefined {
  const picture = useMemo(() => {
    const header = inspect(body);
    return header && { ...header, url: URL.createObjectURL(new Blob([body as Uint8Array<ArrayBuffer>], { type: `image/${header.type}` })) };
  }, [body]);
  useEffect(() => () => picture && URL.revokeObjectURL(picture.url), [picture]);
  return picture;
}

export function Picture({ body, onOpen }: { body: Uint8Array; onOpen: (largeView: ReactElement) => void }): ReactElement {
  const picture = usePicture(body);
  const [isBroken, setBroken] = useState(false);
  if (!picture) return <BrokenPicture />;
  return (
    <button type="button" className="picture" style={boxOf(picture)} disabled={isBroken} onClick={() => onOpen(<LargeView body={body} />)}>
      {isBroken ? <BrokenPicture /> : <img src={picture.url} alt="Attachment; open the large view" decoding="async" onError={() => setBroken(true)} />}
    </button>
  );
}

export function Thumbnail({ body }: { body: Uint8Array }): ReactElement {
  const picture = usePicture(body);
  return picture ? <img className="thumbnail" src={picture.url} alt="" /> : <ImageOff size={16} />;
}

function LargeView({ body }: { body: Uint8Array }): ReactElement {
  const url = usePicture(body)?.url;
  return (
    <Modal label="Picture" className="large-view">
      <header>
        <a className="icon-button" href={url} download="picture" aria-label="Download" title="Download">
          <Download size={18} />
        </a>
        <IconButton icon={X} label="Close" onClick={closeOverlay} data-initial-focus />
      </header>
      <img src={url} alt="Attachment" />
    </Modal>
  );
}
