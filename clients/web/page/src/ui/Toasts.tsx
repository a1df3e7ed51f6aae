// Notices that float above the page. A notice expires, an error stays until the user goes elsewhere, and a warning until it is dismissed.
import { X } from 'lucide-react';
import type { ReactElement } from 'react';
import { describe } from '../errors.ts';
import { AppError } from '../site.ts';
import { route } from '../state/route.ts';
import { Store, useStore } from '../state/store.ts';
import { IconButton } from './IconButton.tsx';

interface Toast {
  text: string;
  kind: 'notice' | 'error' | 'warning';
}

const TOASTS_MAX = 3;
const NOTICE_MS = 4_000;

const toasts = new Store<Toast[]>([]);

route.subscribe(() => toasts.set(toasts.get().filter(({ kind }) => kind !== 'error')));

const dismiss = (toast: Toast): void => toasts.set(toasts.get().filter((other) => other !== toast));

function show(toast: Toast): void {
  toasts.set([...toasts.get().filter(({ text }) => text !== toast.text), toast].slice(-TOASTS_MAX));
  if (toast.kind === 'notice') setTimeout(() => dismiss(toast), NOTICE_MS);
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
        <div key={toast.text} className={toast.kind === 'notice' ? 'toast' : 'toast error'}>
          <span>{toast.text}</span>
          <IconButton icon={X} label="Dismiss" onClick={() => dismiss(toast)} />
        </div>
      ))}
    </section>
  );
}
