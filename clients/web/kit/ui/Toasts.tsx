// Notices that float above the page. Notices and errors expire with their animation in `controls.css`; a warning stays until it is dismissed.
import { X } from 'lucide-react';
import type { ReactElement } from 'react';
import { AppError } from '../../page/src/site.ts';
import { route } from '../../page/src/state/route.ts';
import { describe } from '../errors.ts';
import { Store, useStore } from '../state/store.ts';
import { IconButton } from './IconButton.tsx';

interface Toast {
  /** A repeated text gets a new element, and so its full time. */
  id: number;
  text: string;
  kind: 'notice' | 'error' | 'warning';
}

const TOASTS_MAX = 3;

const toasts = new Store<Toast[]>([]);
let lastId = 0;

route.subscribe(() => toasts.set(toasts.get().filter(({ kind }) => kind !== 'error')));

const dismiss = (toast: Toast): void => toasts.set(toasts.get().filter((other) => other !== toast));

function show(toast: Omit<Toast, 'id'>): void {
  lastId += 1;
  toasts.set([...toasts.get().filter(({ text }) => text !== toast.text), { ...toast, id: lastId }].slice(-TOASTS_MAX));
}

export const showNotice = (text: string): void => show({ text, kind: 'notice' });

export const showError = (error: unknown): void => show({ text: describe(error), kind: 'error' });

export const showWarning = (text: string): void => show({ text, kind: 'warning' });

export function copy(text: string, notice: string): void {
  navigator.clipboard.writeText(text).then(
    () => showNotice(notice),
    () => showError(new AppError('The browser did not allow copying.')),
  );
}

export function Toasts(): ReactElement {
  return (
    <section className="toasts" aria-label="Notices" aria-live="polite">
      {useStore(toasts).map((toast) => (
        <div key={toast.id} className={`toast ${toast.kind}`} onAnimationEnd={(event) => event.animationName === 'expire' && dismiss(toast)}>
          <span>{toast.text}</span>
          <IconButton icon={X} label="Dismiss" onClick={() => dismiss(toast)} />
        </div>
      ))}
    </section>
  );
}
