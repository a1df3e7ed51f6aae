// Dialogs and popovers, one at a time. They are native modal dialogs, which trap the focus, close on Escape and restore the focus.
import { X } from 'lucide-react';
import { Fragment, type ReactElement, type ReactNode, useLayoutEffect, useRef } from 'react';
import { flushSync } from 'react-dom';
import { closeOnBack, route } from '../../page/src/state/route.ts';
import { Store, useStore } from '../state/store.ts';
import { IconButton } from './IconButton.tsx';

const MARGIN_PX = 8;

/** Outside the tree of its opener, which a virtual list may unmount. */
const overlay = new Store<{ id: number; content: ReactNode } | undefined>(undefined);
let lastId = 0;

route.subscribe(() => overlay.set(undefined));

export function openOverlay(content: ReactNode): void {
  closeOverlay();
  lastId += 1;
  overlay.set({ id: lastId, content });
}

/** Synchronous, so that the caller can move the focus afterwards. */
export const closeOverlay = (): void => flushSync(() => overlay.set(undefined));

export function Overlay(): ReactNode {
  const current = useStore(overlay);
  return current && <Fragment key={current.id}>{current.content}</Fragment>;
}

interface ModalProps {
  label: string;
  className: string;
  /** The control that a popover is placed next to. */
  anchor?: DOMRect;
  children: ReactNode;
}

export function Modal({ label, className, anchor, children }: ModalProps): ReactElement {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current as HTMLDialogElement;
    dialog.showModal();
    dialog.querySelector<HTMLElement>('[data-initial-focus], input, textarea')?.focus();
    const observer = new ResizeObserver(() => anchor && positionPopover(dialog, anchor));
    observer.observe(dialog);
    return () => {
      observer.disconnect();
      dialog.close();
    };
  }, [anchor]);
  useLayoutEffect(() => closeOnBack(closeOverlay), []);
  return (
    <dialog
      ref={ref}
      className={className}
      aria-label={label}
      onCancel={closeOverlay}
      // The content fills the dialog, so only a press on the backdrop targets the dialog itself.
      onMouseDown={(event) => {
        if (event.target !== ref.current) return;
        event.preventDefault();
        closeOverlay();
      }}
    >
      <div>{children}</div>
    </dialog>
  );
}

/** Places a popover below its anchor, or above it if there is no room, and within the window. */
function positionPopover(dialog: HTMLElement, anchor: DOMRect): void {
  const { offsetWidth: width, offsetHeight: height } = dialog;
  const left = anchor.left > innerWidth / 2 ? anchor.right - width : anchor.left;
  const top = anchor.bottom + height + MARGIN_PX > innerHeight ? anchor.top - height - 4 : anchor.bottom + 4;
  dialog.style.left = `${Math.max(MARGIN_PX, Math.min(left, innerWidth - width - MARGIN_PX))}px`;
  dialog.style.top = `${Math.max(MARGIN_PX, top)}px`;
}

export function Dialog({ title, children }: { title: string; children: ReactNode }): ReactElement {
  return (
    <Modal label={title} className="dialog">
      <header>
        <h2 dir="auto">{title}</h2>
        <IconButton icon={X} label="Close" onClick={closeOverlay} />
      </header>
      {children}
    </Modal>
  );
}
