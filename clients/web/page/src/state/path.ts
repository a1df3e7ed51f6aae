// The part of an address that follows the key. It uses no DOM, so that the service worker can import it.
import type { Route } from '@throng/client/kit';

export function pathOf(to: Route): string {
  if (typeof to === 'string') return to === 'home' ? '' : `/${to}`;
  if ('code' in to) return `/${encodeURIComponent(to.group)}/invitation=${encodeURIComponent(to.code)}`;
  const thread = to.thread ? `/thread/${to.thread.epoch}-${to.thread.seq}` : '';
  const message = to.message ? `/${to.message.epoch}-${to.message.seq}` : '';
  return `/${encodeURIComponent(to.group)}/${encodeURIComponent(to.channel)}${thread}${message}`;
}
