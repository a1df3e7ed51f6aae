// Dialogs and popovers, one at a time. They are native dialogs, which restore the focus. They block only their own box, unless that is the whole page.
import { X } from 'lucide-react';
import { Fragment, type KeyboardEvent, type MouseEvent, type ReactElement, type ReactNode, useLayoutEffect, useRef } from 'react';
import { useKit } from '../kit.ts';
import { useStore } from '../state/store.ts';
import { IconButton } from './IconButton.tsx';
import { isComposing } from './keys.ts';

const MARGIN_PX = 8;

export function Overlay(): ReactNode {
  const kit = useKit();
  const current = useStore(kit.provider.overlay);
  return current?.box === kit.box && <Fragment key={current.id}>{current.content}</Fragment>;
}

interface ModalProps {
  label: string;
  className: string;
  /** The control that a popover is placed next to. */
  anchor?: DOMRect;
  children: ReactNode;
}

export function Modal({ label, className, anchor, children }: ModalProps): ReactElement {
  const kit = useKit();
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current as HTMLDialogElement;
    const box = dialog.closest('.throng') as HTMLElement;
    const panes = box.querySelector('.box-area > *') as HTMLElement;
    const abort = new AbortController();
    if (kit.options.fillsPage) dialog.showModal();
    else {
      dialog.show();
      panes.inert = true;
      // A menu also closes on a press in the host's page, which still receives it.
      if (anchor) addEventListener('pointerdown', (event) => event.composedPath().includes(box) || kit.closeOverlay(), { signal: abort.signal });
    }
    dialog.querySelector<HTMLElement>('[data-initial-focus], input, textarea')?.focus({ preventScroll: true });
    const observer = new ResizeObserver(() => anchor && positionPopover(dialog, anchor, box.getBoundingClientRect()));
    observer.observe(dialog);
    return () => {
      abort.abort();
      observer.disconnect();
      panes.inert = false;
      dialog.close();
    };
  }, [kit, anchor]);
  useLayoutEffect(() => kit.options.onOverlayOpen?.(kit.closeOverlay), [kit]);
  // The content fills the dialog, so only a press on a backdrop targets the element itself.
  const onMouseDown = (event: MouseEvent): void => {
    if (event.target !== event.currentTarget) return;
    event.preventDefault();
    kit.closeOverlay();
  };
  // Only a modal dialog closes on Escape by itself.
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key !== 'Escape' || kit.options.fillsPage || isComposing(event)) return;
    event.stopPropagation();
    kit.closeOverlay();
  };
  return (
    <>
      <div className="backdrop" aria-hidden onMouseDown={onMouseDown} />
      <dialog ref={ref} className={className} aria-label={label} tabIndex={-1} onCancel={kit.closeOverlay} onMouseDown={onMouseDown} onKeyDown={onKeyDown}>
        <div>{children}</div>
      </dialog>
    </>
  );
}

/** Places a popover below its anchor, or above it if there is no room, and within the box. */
function positionPopover(dialog: HTMLElement, anchor: DOMRect, box: DOMRect): void {
  const { offsetWidth: width, offsetHeight: height } = dialog;
  const left = anchor.left - box.left > box.width / 2 ? anchor.right - width : anchor.left;
  const top = anchor.bottom + height + MARGIN_PX > box.bottom ? anchor.top - height - 4 : anchor.bottom + 4;
  dialog.style.left = `${Math.max(MARGIN_PX, Math.min(left - box.left, box.width - width - MARGIN_PX))}px`;
  dialog.style.top = `${Math.max(MARGIN_PX, top - box.top)}px`;
}

export function Dialog({ title, children }: { title: string; children: ReactNode }): ReactElement {
  const kit = useKit();
  return (
    <Modal label={title} className="dialog">
      <header>
        <h2 dir="auto">{title}</h2>
        <IconButton icon={X} label={kit.t('Close')} onClick={kit.closeOverlay} />
      </header>
      {children}
    </Modal>
  );
}
