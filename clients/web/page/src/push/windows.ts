// The contract between the service worker and the app's windows.
import type { Route } from '@throng/client/kit';

/** The Web Lock that marks a window as one of the user who gets the pushes. Chromium's own client ids of locks differ from those of windows. */
export const lockOf = (windowId: string): string => `throng push window ${windowId}`;

/** A message from the service worker to such a window. It answers any message from a window with `id`. */
export type WorkerMessage = { kind: 'id'; id: string } | { kind: 'open'; route: Route } | { kind: 'shown' } | { kind: 'subscription-changed' };
