// Hooks that load data for a screen, and reload it after every write.
import { createContext, useContext, useEffect, useState } from 'react';
import { Store, useStore } from '../store.ts';
import { call, type Params } from './call.ts';
import { type ApiError, asApiError } from './errors.ts';
import type { Operation, ResponseOf } from './operations.ts';

/** The operation ids that the token's role allows. */
export const Permissions = createContext<string[]>(['get_caller']);

export const useCan = (operation: Operation): boolean => useContext(Permissions).includes(operation);

const revision = new Store(0);

/** Reloads every mounted query. */
export const refresh = (): void => revision.set(revision.get() + 1);

/** Both fields are absent during the first load. After a failed reload both are set, unless the resource is gone. */
export interface Query<T> {
  data?: T | undefined;
  error?: ApiError;
}

/** Runs `load` whenever `key` changes, unless it is null. Only the latest run's result is used, and never for another key. */
export function useLoad<T>(key: string | null, load: () => Promise<T>): Query<T> {
  const [state, setState] = useState<Query<T> & { key?: string }>({});
  const currentRevision = useStore(revision);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `key` identifies `load`, and a new revision forces a reload.
  useEffect(() => {
    if (key === null) return;
    let isLatest = true;
    load().then(
      (data) => isLatest && setState({ key, data }),
      (cause) => {
        const error = asApiError(cause);
        if (isLatest) setState((old) => ({ key, error, data: old.key === key && error.status !== 404 ? old.data : undefined }));
      },
    );
    return () => {
      isLatest = false;
    };
  }, [key, currentRevision]);
  return state.key === key ? state : {};
}

/** Loads the response of an operation. Nothing is loaded if `params` is null. */
export function useQuery<Name extends Operation>(name: Name, params: Params | null = {}, body?: object): Query<ResponseOf<Name>> {
  return useLoad(params && JSON.stringify([name, params, body]), () => call(name, params ?? {}, body));
}

/** Refreshes the screen `delayMs` after each result of `query`. It pauses while the tab is hidden. */
export function usePolling(query: Query<unknown>, delayMs: number | null): void {
  useEffect(() => {
    if (delayMs === null || !(query.data || query.error)) return;
    const timer = setInterval(() => {
      if (document.hidden) return;
      clearInterval(timer);
      refresh();
    }, delayMs);
    return () => clearInterval(timer);
  }, [query, delayMs]);
}
