import { Client } from '@throng/client';
import { ChatProvider, Workspace } from '@throng/client/kit';
import { useNewClient } from '@throng/client/react';
import '@throng/client/kit.css';

function connect(user: string) {
  return new Client({
    addresses: async () => (await fetch('/chat/edges')).json(),
    token: async () => (await fetch(`/chat/token?user=${user}`)).text(),
  });
}

function Chat({ user }: { user: string }) {
  const client = useNewClient(() => connect(user), user);
  return (
    <ChatProvider client={client}>
      <Workspace style={{ width: 400, height: 500, float: 'left', margin: 8, outline: '1px solid #ccc' }} />
    </ChatProvider>
  );
}

export const App = () => ['ann', 'bob'].map((user) => <Chat key={user} user={user} />);
