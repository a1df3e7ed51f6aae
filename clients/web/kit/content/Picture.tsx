// A picture in the body of a message, as earlier versions of this app sent it: with its thumbnail and its large view.
import { Download, ImageOff, X } from 'lucide-react';
import { type CSSProperties, type ReactElement, useLayoutEffect, useMemo, useState } from 'react';
import { useKit } from '../kit.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { Modal } from '../ui/Overlay.tsx';
import { fit, inspect, type Size } from './pictures.ts';

const WIDTH_MAX = 400;
const HEIGHT_MAX = 300;

/** The box of a picture or a video in the log. */
export function boxOf(size: Size): CSSProperties {
  const { width, height } = fit(size, WIDTH_MAX, HEIGHT_MAX);
  return { width, maxHeight: HEIGHT_MAX, aspectRatio: `${width} / ${height}` };
}

export const BrokenPicture = (): ReactElement => {
  const kit = useKit();
  return (
    <span className="broken">
      <ImageOff size={16} /> {kit.t('This picture cannot be shown.')}
    </span>
  );
};

/** The blob's type comes from the header, never from the sender: a blob URL has this page's origin, and SVG can hold scripts. */
function usePicture(body: Uint8Array): (Size & { url: string | undefined }) | undefined {
  const header = useMemo(() => inspect(body), [body]);
  const [url, setUrl] = useState<string>();
  useLayoutEffect(() => {
    const created = header && URL.createObjectURL(new Blob([body as Uint8Array<ArrayBuffer>], { type: `image/${header.type}` }));
    setUrl(created);
    return () => void (created && URL.revokeObjectURL(created));
  }, [body, header]);
  return header && { ...header, url };
}

export function Picture({ body, onOpen }: { body: Uint8Array; onOpen: (largeView: ReactElement) => void }): ReactElement {
  const kit = useKit();
  const picture = usePicture(body);
  const [isBroken, setBroken] = useState(false);
  if (!picture) return <BrokenPicture />;
  return (
    <button type="button" className="picture" style={boxOf(picture)} disabled={isBroken} onClick={() => onOpen(<LargeView body={body} />)}>
      {isBroken ? <BrokenPicture /> : <img src={picture.url} alt={kit.t('Attachment; open the large view')} decoding="async" onError={() => setBroken(true)} />}
    </button>
  );
}

export function Thumbnail({ body }: { body: Uint8Array }): ReactElement {
  const picture = usePicture(body);
  return picture ? <img className="thumbnail" src={picture.url} alt="" /> : <ImageOff size={16} />;
}

function LargeView({ body }: { body: Uint8Array }): ReactElement {
  const kit = useKit();
  const url = usePicture(body)?.url;
  return (
    <Modal label={kit.t('Picture')} className="large-view">
      <header>
        <a className="icon-button" href={url} download="picture" aria-label={kit.t('Download')} title={kit.t('Download')}>
          <Download size={18} />
        </a>
        <IconButton icon={X} label={kit.t('Close')} onClick={kit.closeOverlay} data-initial-focus />
      </header>
      <img src={url} alt={kit.t('Attachment')} />
    </Modal>
  );
}
