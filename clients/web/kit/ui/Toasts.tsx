// Notices that float above a box. Notices and errors expire with their animation in `controls.css`; a warning stays until it is dismissed.
import { X } from 'lucide-react';
import type { ReactElement } from 'react';
import { AppError } from '../errors.ts';
import { type Kit, type Toast, useKit } from '../kit.ts';
import { useStore } from '../state/store.ts';
import { IconButton } from './IconButton.tsx';

/** The clipboard is missing in an insecure context. */
export async function copy(kit: Kit, text: string, notice: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
    kit.showNotice(notice);
  } catch {
    kit.showError(new AppError(kit.t('The browser did not allow copying.')));
  }
}

export function Toasts(): ReactElement {
  const kit = useKit();
  const { toasts } = kit.provider;
  const boxes = useStore(kit.provider.boxes);
  const own = useStore(toasts).filter(({ box }) => (boxes.includes(box) ? box : boxes[0]) === kit.box);
  const dismiss = (toast: Toast): void => toasts.set(toasts.get().filter((other) => other !== toast));
  return (
    <div className="toasts" aria-live="polite">
      {own.map((toast) => (
        <div key={toast.id} className={`toast ${toast.kind}`} onAnimationEnd={(event) => event.animationName === 'throng-expire' && dismiss(toast)}>
          <span>{toast.text}</span>
          <IconButton icon={X} label={kit.t('Dismiss')} onClick={() => dismiss(toast)} />
        </div>
      ))}
    </div>
  );
}
