import { useEffect, useState } from 'react';
import { describe } from './site.ts';

export type LoadState<T> = { data?: T; error?: string };

/** Calls the back end on mount and whenever the identity of `load` changes, and ignores outdated results. */
export function useLoad<T>(load: () => Promise<T>): LoadState<T> {
  const [state, setState] = useState<LoadState<T>>({});
  useEffect(() => {
    let isCurrent = true;
    load().then(
      (data) => isCurrent && setState({ data }),
      (error) => isCurrent && setState({ error: describe(error) }),
    );
    return () => {
      isCurrent = false;
    };
  }, [load]);
  return state;
}
