// The provider: it holds the route, the dialogs and the notices, and runs the work that continues in every view.
import type { Client, State } from '@throng/client';
import { ThrongProvider } from '@throng/client/react';
import { type ReactElement, useCallback, useEffect, useLayoutEffect, useMemo, useSyncExternalStore } from 'react';
import { syncDrafts } from './composer/drafts.ts';
import { resumeSending } from './composer/sending.ts';
import { watchUnload } from './composer/uploads.ts';
import { isTokenRefused, TOKEN_REFUSED } from './errors.ts';
import { Kit, KitContext, ProviderState, useKit } from './kit.ts';
import { useDesktopNotifications, useReplyNotifications } from './notifications/alerts.ts';
import { useLocalMutes } from './notifications/mutes.ts';
import type { ChatProviderProps } from './options.ts';
import { useBlockSync } from './people/direct.ts';
import { startPictureRevalidation } from './state/pictureCache.ts';
import { copyOf, isSameRoute } from './state/route.ts';
import { isStorageFull, storeName } from './state/session.ts';
import { useStore } from './state/store.ts';
import { type TextKey, translate } from './strings.ts';

const SUSPENDED = 'Your account is suspended.';
const UNAVAILABLE = 'The chat is not available.';
const UNREACHABLE = 'The server cannot be reached. Check your connection and try again.';

/** Makes a client available to the kit's components and to the SDK's hooks. It renders no element of its own. */
export function ChatProvider(props: ChatProviderProps): ReactElement {
  const { client, route, children, ...options } = props;
  const user = useClientText(client, () => client?.user || options.user);
  const why = useClientText(client, () => client && failureOf(client));
  useEffect(() => void (why && console.warn(`throng: ${why}`)), [why]);
  const failure = client && why && !user ? translate(failureTextOf(client.state), {}, options.strings).join('') : '';
  // biome-ignore lint/correctness/useExhaustiveDependencies: other properties must not replace the state
  const kit = useMemo(() => (client && user ? new Kit(new ProviderState(client, user, props)) : undefined), [client, user]);
  if (kit) kit.provider.options = props;
  const { theme, locale, strings, showUserNames, avatarUrl, renderAvatar, renderers, backend, hrefOf, brand, startAction, notificationSettings } = options;
  // biome-ignore lint/correctness/useExhaustiveDependencies: components read these through `kit.options`
  const context = useMemo(
    () => ({ kit, theme, failure }),
    [kit, theme, failure, locale, strings, showUserNames, avatarUrl, renderAvatar, renderers, backend, hrefOf, brand, startAction, notificationSettings],
  );
  useLayoutEffect(() => {
    if (kit && route && !isSameRoute(route, kit.route.get())) kit.route.set(copyOf(route));
  }, [kit, route]);
  return (
    // The tree keeps its shape while there is no client, so that the host's children stay mounted.
    <ThrongProvider client={client as Client}>
      <KitContext.Provider value={context}>
        {kit && <Background key={kit.provider.key} />}
        {children}
      </KitContext.Provider>
    </ThrongProvider>
  );
}

/** The reason for the developer, if the first connection fails or a token is refused. */
function failureOf({ state, user }: Client): string {
  return state.is !== 'open' && state.code !== 'closed' && (!user || isTokenRefused(state)) ? (state.why ?? '') : '';
}

/** What the user reads if the first connection fails. */
function failureTextOf(state: State): TextKey {
  if (state.is === 'closed') return state.code === 'suspended' ? SUSPENDED : UNAVAILABLE;
  return isTokenRefused(state) ? TOKEN_REFUSED : UNREACHABLE;
}

/** Follows a text in the client's state. It is empty on a server and during hydration. */
function useClientText(client: Client | undefined, read: () => string | undefined): string {
  const subscribe = useCallback(
    (changed: () => void) => {
      const stops = [client?.on('state', changed), client?.on('list', changed)];
      return () => {
        for (const stop of stops) stop?.();
      };
    },
    [client],
  );
  return useSyncExternalStore(
    subscribe,
    () => read() ?? '',
    () => '',
  );
}

/** A component of its own, so that its updates render nothing else. */
function Background(): null {
  const kit = useKit();
  const isFull = useStore(isStorageFull(kit));
  useDesktopNotifications();
  useReplyNotifications();
  useLocalMutes();
  useBlockSync();
  useEffect(() => syncDrafts(kit), [kit]);
  useEffect(() => watchUnload(kit), [kit]);
  useEffect(() => startPictureRevalidation(kit, storeName(kit)), [kit]);
  useEffect(() => void resumeSending(kit), [kit]);
  useEffect(() => {
    if (isFull) kit.showWarning(kit.t('This browser cannot save data. Drafts and unsent messages are lost if you close the page.'));
  }, [kit, isFull]);
  useEffect(() => {
    const { provider } = kit;
    const abort = new AbortController();
    const track = (event: Event): void => {
      provider.isActive = provider.boxes.get().some(({ current }) => current && event.composedPath().includes(current));
    };
    for (const type of ['pointerdown', 'focusin']) addEventListener(type, track, { capture: true, signal: abort.signal });
    return () => abort.abort();
  }, [kit]);
  return null;
}
