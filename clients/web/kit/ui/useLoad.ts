import { useEffect, useState } from 'react';
import { useKit } from '../kit.ts';

export interface LoadState<T> {
  /** The last result, which stays while the next one loads. */
  data?: T | undefined;
  /** A sentence, if the last load failed. */
  error?: string;
}

/** Runs `load` on mount and whenever its identity changes, and ignores outdated results. */
export function useLoad<T>(load: () => Promise<T>): LoadState<T> {
  const kit = useKit();
  const [state, setState] = useState<LoadState<T>>({});
  useEffect(() => {
    let isCurrent = true;
    load().then(
      (data) => isCurrent && setState({ data }),
      (error) => isCurrent && setState(({ data }) => ({ data, error: kit.describe(error) })),
    );
    return () => {
      isCurrent = false;
    };
  }, [kit, load]);
  return state;
}
