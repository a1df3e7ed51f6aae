// The signed-in app: it owns the client, and lays out the sidebar and the current view.
import { Client, indexedStore } from '@throng/client';
import { ThrongProvider, useClient, useConnectionState, useNewClient, useRateLimits } from '@throng/client/react';
import { type ReactElement, type ReactNode, useEffect } from 'react';
import { deviceName, useDevice } from '../page/src/notifications/device.ts';
import { usePush } from '../page/src/push/usePush.ts';
import { addresses, token } from '../page/src/site.ts';
import { route } from '../page/src/state/route.ts';
import { signedIn, storeName } from '../page/src/state/session.ts';
import { Home } from '../page/src/Welcome.tsx';
import { syncDrafts } from './composer/drafts.ts';
import { resumeSending } from './composer/sending.ts';
import { Conversation } from './conversation/Conversation.tsx';
import { delaysSends } from './conversation/Delay.tsx';
import { endOf, rateLimitTextOf } from './errors.ts';
import { Mentions } from './Mentions.tsx';
import { useBadgeTitle, useDesktopNotifications, useReplyNotifications } from './notifications/alerts.ts';
import { useLocalMutes } from './notifications/mutes.ts';
import { useBlockSync } from './people/direct.ts';
import { InvitationView } from './people/Invitations.tsx';
import { ensureProfile } from './people/person.ts';
import { Sidebar } from './sidebar/Sidebar.tsx';
import { startPictureRevalidation } from './state/pictureCache.ts';
import { isStorageFull, useStore } from './state/store.ts';
import { Threads } from './Threads.tsx';
import { Overlay } from './ui/Overlay.tsx';
import { showWarning, Toasts } from './ui/Toasts.tsx';

function createClient(user: string): Client {
  const client = new Client({
    addresses,
    device: deviceName(),
    token: () => token(user),
    store: indexedStore(storeName(), () => isStorageFull.set(true)),
    storeName: storeName(),
    worker: new Worker('/worker.js', { type: 'module' }),
  });
  client.on('dropped', ({ message }) => showWarning(`An unsent message to “${message.channel}” was invalid, and has been discarded.`));
  return client;
}

export function Workspace({ user }: { user: string }): ReactNode {
  const client = useNewClient(() => createClient(user), user);
  const view = useStore(route);
  if (!client) return null;
  return (
    <ThrongProvider client={client}>
      <div className={view === 'home' ? 'app at-home' : 'app'}>
        <Sidebar />
        {view === 'home' && <Home user={user} />}
        {view === 'mentions' && <Mentions />}
        {view === 'threads' && <Threads />}
        {typeof view === 'object' && 'code' in view && <InvitationView key={view.code} invitation={view} />}
        {typeof view === 'object' && 'channel' in view && (
          <Conversation key={view.group} group={view.group} channel={view.channel} thread={view.thread} message={view.message} />
        )}
      </div>
      <Background />
      <ConnectionStatus />
      <Toasts />
      <Overlay />
    </ThrongProvider>
  );
}

/** The work that continues in every view. It is a component of its own, so that its updates render nothing else. */
function Background(): null {
  const client = useClient();
  const isFull = useStore(isStorageFull);
  useBadgeTitle();
  useDesktopNotifications();
  useReplyNotifications();
  useLocalMutes();
  useDevice();
  usePush();
  useBlockSync();
  useEffect(() => syncDrafts(client), [client]);
  useEffect(() => startPictureRevalidation(client, storeName()), [client]);
  useEffect(() => void ensureProfile(client, signedIn.get()), [client]);
  useEffect(() => void resumeSending(client), [client]);
  useEffect(() => {
    if (isFull) showWarning('This browser cannot save data. Drafts and unsent messages are lost if you close the page.');
  }, [isFull]);
  return null;
}

function ConnectionStatus(): ReactElement {
  const state = useConnectionState();
  // A pending message and a search explain their own waits.
  const limit = useRateLimits().find((rateLimit) => !delaysSends(rateLimit) && rateLimit.kind !== 'search');
  useEffect(() => {
    Object.assign(document.body.dataset, { state: state.is, by: state.is === 'open' ? state.by : '' });
    if (state.why) console.info(`throng: ${state.why}`);
  }, [state]);
  return (
    <div className="connection" role="status">
      {state.is === 'closed' && state.code !== 'closed' && (
        <p>
          {state.code === 'suspended' ? `Your account is suspended${endOf(state.why)}.` : 'You are disconnected.'}
          <button type="button" className="link" onClick={() => location.reload()}>
            Reload
          </button>
        </p>
      )}
      {state.is !== 'closed' && state.why && (
        <p>
          <span className="spinner" />
          {state.is === 'connecting' && state.code === 'rate_limited'
            ? 'You are connected in too many windows or on too many devices. Close one to continue here.'
            : 'Reconnecting… Messages are sent when the connection is back.'}
        </p>
      )}
      {state.is === 'open' && !state.why && limit && (
        <p>
          <span className="spinner" />
          {rateLimitTextOf(limit)} Waiting…
        </p>
      )}
    </div>
  );
}
