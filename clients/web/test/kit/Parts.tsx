// A host that uses the kit's components one by one, with all kinds of customization. Its query has the user, the group and a thread's root.
import { Client } from '@throng/client';
import { ChannelList, ChatProvider, type ChatProviderProps, Conversation, type Route, Thread, useChatControls, useUnread } from '@throng/client/kit';
import zhCN from '@throng/client/kit/zh-CN';
import { useNewClient } from '@throng/client/react';
import { type ReactNode, useState } from 'react';

const { user = '', group = '', root = '', theme = 'light', known } = Object.fromEntries(new URLSearchParams(location.search));
const [epoch = 0, seq = 0] = root.split('-').map(Number);

const custom: Partial<ChatProviderProps> = {
  theme: theme as 'light' | 'dark',
  ...(known && { user: known }),
  locale: 'zh-CN',
  strings: { ...zhCN, '{count} replies': { other: '共 {count} 条' } },
  avatarUrl: ({ avatarUrl }) => avatarUrl && new URL(avatarUrl).pathname,
  renderAvatar: (person) => (person.user === user ? <b data-own-avatar>我</b> : undefined),
  renderers: { 'application/x-order': ({ text }) => <p data-order>Order {JSON.parse(text).id}</p> },
};

const Badge = (): ReactNode => <output id="badge">{useUnread().badge}</output>;

function SignOut({ onDone }: { onDone: () => void }): ReactNode {
  const controls = useChatControls();
  return (
    <button type="button" id="sign-out" onClick={() => controls?.endSession().then(onDone)}>
      Sign out
    </button>
  );
}

export function App(): ReactNode {
  const client = useNewClient(
    () => new Client({ addresses: async () => (await fetch('/chat/edges')).json(), token: async () => (await fetch(`/chat/token?user=${user}`)).text() }),
  );
  const [route, setRoute] = useState<Route>({ group, channel: 'general' });
  const [saved, setSaved] = useState('');
  const [isSignedIn, setSignedIn] = useState(true);
  return (
    <ChatProvider
      {...custom}
      client={isSignedIn ? client : undefined}
      route={route}
      onNavigate={setRoute}
      messageActions={(message) => [{ label: 'Bookmark', run: () => setSaved(message.text) }]}
    >
      <ChannelList className="part list" />
      <Conversation className="part open" />
      <Thread className="part replies-box" group={group} channel="general" root={{ epoch, seq }} />
      <output id="route">{JSON.stringify(route)}</output>
      <output id="saved">{saved}</output>
      <Badge />
      <SignOut onDone={() => setSignedIn(false)} />
    </ChatProvider>
  );
}
