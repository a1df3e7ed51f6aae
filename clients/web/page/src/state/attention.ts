// Whether the user can be looking at this window.
import { useEffect } from 'react';

export const hasAttention = (): boolean => document.visibilityState === 'visible' && document.hasFocus();

/** Whether the user can be looking at an element: neither a dialog nor, at phone width, a panel covers it. */
export const isWatched = (element: Element): boolean =>
  hasAttention() && !document.querySelector('dialog:not(.popover)') && getComputedStyle(element).visibility === 'visible';

/** Calls `regained` whenever the window gets the user's attention back. */
export function useAttention(regained: () => void): void {
  useEffect(() => {
    const check = (): void => {
      if (hasAttention()) regained();
    };
    addEventListener('focus', check);
    document.addEventListener('visibilitychange', check);
    return () => {
      removeEventListener('focus', check);
      document.removeEventListener('visibilitychange', check);
    };
  }, [regained]);
}
