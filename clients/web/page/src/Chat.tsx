// The signed-in app: it owns the client, and connects the kit to the address, the title, the back end and push.
import { Client, indexedStore } from '@throng/client';
import { type Action, ChatProvider, useChatControls, useUnread, Workspace } from '@throng/client/kit';
import { useClient, useConnectionState, useNewClient } from '@throng/client/react';
import { AppWindow, Monitor, Moon, Sun } from 'lucide-react';
import { type ReactNode, useEffect, useMemo } from 'react';
import { strings, t } from './language.ts';
import { BrowserFields } from './notifications/BrowserFields.tsx';
import { deviceName, signOut, useDevice } from './notifications/device.ts';
import { isPushOn } from './push/registration.ts';
import { usePush } from './push/usePush.ts';
import { addresses, backendOf, token } from './site.ts';
import { pushOwner } from './state/pushOwner.ts';
import { closeOnBack, hrefOf, navigate, route } from './state/route.ts';
import { controls, SYSTEM } from './state/session.ts';
import { isStorageFull, Store, useStore } from './state/store.ts';
import { type Theme, theme } from './state/theme.ts';

const THEME_ICONS = { Light: Sun, Dark: Moon, System: Monitor };
/** The client may report a dropped message before the kit can show it. */
const warning = new Store('');

function createClient(user: string): Client {
  const storeName = `${SYSTEM} ${user}`;
  const client = new Client({
    addresses,
    device: deviceName(),
    token: () => token(user),
    store: indexedStore(storeName, () => isStorageFull.set(true)),
    storeName,
    worker: new Worker('/worker.js', { type: 'module' }),
  });
  client.on('dropped', ({ message }) => warning.set(t('An unsent message to “{name}” was invalid, and has been discarded.', { name: message.channel })));
  return client;
}

/** The properties that never change, so that the messages are not rendered again with each navigation. */
const fixedProps = (user: string) => ({
  backend: backendOf(user),
  brand: (
    <>
      <img src="/icon.svg" alt="" width={26} height={26} />
      throng
    </>
  ),
  startAction: {
    label: t('Open a second window'),
    hint: t('Each window of this app can be another user.'),
    icon: AppWindow,
    // `noopener` gives the new window its own session, and so its own user.
    run: () => open(new URL(hrefOf('home'), location.href), '_blank', 'noopener,width=900,height=700'),
  },
  notificationSettings: <BrowserFields />,
  // The Content-Security-Policy allows no pictures from other hosts.
  avatarUrl: () => undefined,
});

export function Chat({ user }: { user: string }): ReactNode {
  const client = useNewClient(() => createClient(user), user);
  const fixed = useMemo(() => fixedProps(user), [user]);
  const [view, currentTheme] = [useStore(route), useStore(theme)];
  useStore(pushOwner);
  if (!client) return null;
  const themeActions = (['Light', 'Dark', 'System'] as const)
    .filter((name) => name !== currentTheme)
    .map((name): Action => ({ label: t(`${name} theme`), icon: THEME_ICONS[name], run: () => theme.set(name) }));
  return (
    <ChatProvider
      {...fixed}
      client={client}
      user={user}
      storageName={SYSTEM}
      route={view}
      onNavigate={navigate}
      hrefOf={hrefOf}
      onOverlayOpen={closeOnBack}
      strings={strings}
      locale={strings && 'zh-CN'}
      theme={currentTheme.toLowerCase() as Lowercase<Theme>}
      fillsPage
      showUserNames
      // With push on, the service worker announces the same messages.
      desktopNotifications={isPushOn() ? undefined : { icon: '/icon.svg' }}
      accountActions={[...themeActions, fixed.startAction]}
      onSignOut={() => signOut(client)}
    >
      <Workspace />
      <Background user={user} />
    </ChatProvider>
  );
}

/** A component of its own, so that its updates render nothing else. */
function Background({ user }: { user: string }): null {
  const [client, chat, state] = [useClient(), useChatControls(), useConnectionState()];
  const { badge, personal } = useUnread();
  const [isFull, lastWarning] = [useStore(isStorageFull), useStore(warning)];
  useEffect(() => controls.set(chat), [chat]);
  useDevice();
  usePush(client, chat, badge);
  useEffect(() => {
    document.title = [badge > 0 && `(${badge})`, personal > 0 && `@${personal}`, 'throng'].filter(Boolean).join(' ');
  }, [badge, personal]);
  useEffect(() => {
    Object.assign(document.body.dataset, { state: state.is, by: state.is === 'open' ? state.by : '' });
    if (state.why) console.info(`throng: ${state.why}`);
  }, [state]);
  useEffect(() => void (lastWarning && chat?.warn(lastWarning)), [chat, lastWarning]);
  useEffect(() => void (isFull && chat?.warn(t('This browser cannot save data. Drafts and unsent messages are lost if you close the page.'))), [chat, isFull]);
  useEffect(() => {
    // Other clients can tell that a user name is in use only by its profile. After a failure, the next page load retries.
    client
      .profile(user)
      .then((profile) => (profile ? undefined : client.setProfile({ data: '{}' })))
      .catch(() => {});
  }, [client, user]);
  return null;
}
