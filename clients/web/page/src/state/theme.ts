// The colour scheme. The styles use `light-dark()`, so choosing one is all it takes.
import { useLayoutEffect } from 'react';
import { persisted, type Store, useStore } from './store.ts';

export type Theme = 'System' | 'Light' | 'Dark';

export const theme: Store<Theme> = persisted<Theme>(localStorage, 'throng theme', (stored) => (stored === 'Light' || stored === 'Dark' ? stored : 'System'));

export function useTheme(): void {
  const chosen = useStore(theme);
  useLayoutEffect(() => {
    document.documentElement.style.colorScheme = chosen === 'System' ? '' : chosen.toLowerCase();
  }, [chosen]);
}
