// Notices that float above the page. Errors stay until they are dismissed.
import { X } from 'lucide-react';
import type { ReactElement } from 'react';
import { describe } from '../errors.ts';
import { AppError } from '../site.ts';
import { Store, useStore } from '../state/store.ts';
import { IconButton } from './IconButton.tsx';

interface Toast {
  text: string;
  isError: boolean;
}

const TOASTS_MAX = 3;
const NOTICE_MS = 4_000;

const toasts = new Store<Toast[]>([]);

const dismiss = (toast: Toast): void => toasts.set(toasts.get().filter((other) => other !== toast));

function show(toast: Toast): void {
  toasts.set([...toasts.get().filter(({ text }) => text !== toast.text), toast].slice(-TOASTS_MAX));
  if (!toast.isError) setTimeout(() => dismiss(toast), NOTICE_MS);
}

export const showNotice = (text: string): void => show({ text, isError: false });

export const showError = (error: unknown): void => show({ text: describe(error), isError: true });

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
        <div key={toast.text} className={toast.isError ? 'toast error' : 'toast'}>
          <span>{toast.text}</span>
          <IconButton icon={X} label="Dismiss" onClick={() => dismiss(toast)} />
        </div>
      ))}
    </section>
  );
}
