// Whether the user can be looking at this window.
import { useCallback, useEffect, useLayoutEffect, useRef } from 'react';

/** After one of these events, a dialog or a panel may have stopped covering an element, or the page may have scrolled to it. */
const REVEAL_EVENTS = ['focusin', 'click', 'keyup', 'scroll'];

export const isPageFocused = (): boolean => document.visibilityState === 'visible' && document.hasFocus();

/** Whether the user can be looking at an element: it is on screen, and neither a dialog nor, in a narrow box, a panel covers it. */
export function isInView(element: Element): boolean {
  const { top, bottom, height } = element.getBoundingClientRect();
  const isCovered = element.closest('.throng')?.querySelector('dialog:not(.popover)') || getComputedStyle(element).visibility !== 'visible';
  return isPageFocused() && height > 0 && bottom > 0 && top < innerHeight && !isCovered;
}

/** Calls `onFocus` whenever the page regains focus. */
export function usePageFocus(onFocus: () => void): void {
  useEffect(() => {
    const check = (): void => {
      if (isPageFocused()) onFocus();
    };
    addEventListener('focus', check);
    document.addEventListener('visibilitychange', check);
    return () => {
      removeEventListener('focus', check);
      document.removeEventListener('visibilitychange', check);
    };
  }, [onFocus]);
}

/** Runs the latest `sample` in the frame after each render, and whenever the user may have come to see more. Returns a stable function that requests a run. */
export function useSampling(sample: () => void): () => void {
  const latest = useRef(sample);
  const frame = useRef(0);
  latest.current = sample;
  const request = useCallback(() => {
    frame.current ||= requestAnimationFrame(() => {
      frame.current = 0;
      latest.current();
    });
  }, []);
  useLayoutEffect(() => void request());
  usePageFocus(request);
  useEffect(() => {
    const abort = new AbortController();
    for (const type of REVEAL_EVENTS) addEventListener(type, request, { signal: abort.signal });
    return () => abort.abort();
  }, [request]);
  return request;
}
