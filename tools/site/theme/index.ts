// The default theme with Pagefind as its search, because Rspress's own finds only exact phrases.
import { NoSSR } from '@rspress/core/runtime';
import { createElement, type ReactNode } from 'react';

export * from '@rspress/core/theme-original';

export function Search(): ReactNode {
  return createElement(NoSSR, null, createElement('pagefind-modal-trigger'), createElement('pagefind-modal'));
}
