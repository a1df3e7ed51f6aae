// A short confirmation of the last action.
import { useEffect } from 'react';
import { Store, useStore } from '../store.ts';

const VISIBLE_MS = 5_000;

const toast = new Store<{ text: string } | null>(null);

export const showToast = (text: string): void => toast.set({ text });

export function Toast() {
  const current = useStore(toast);
  useEffect(() => {
    if (!current) return;
    const timer = setTimeout(() => toast.set(null), VISIBLE_MS);
    return () => clearTimeout(timer);
  }, [current]);
  return <div role="status">{current && <p className="toast">{current.text}</p>}</div>;
}
