// Signs in as the user of `?user=NAME`, and shows the app.
import { Client } from '@throng/client';
import { ThrongProvider, useNewClient } from '@throng/client/react';
import { type ReactNode, StrictMode, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { Room } from './Room.tsx';
import { type Place, Sidebar } from './Sidebar.tsx';

function connect(user: string): Client {
  return new Client({
    addresses: async () => (await fetch('/chat/edges')).json(),
    token: async () => (await fetch(`/chat/token?user=${encodeURIComponent(user)}`)).text(),
    worker: new Worker(new URL('@throng/client/worker.js', import.meta.url), { type: 'module' }),
  });
}

function App({ user }: { user: string }): ReactNode {
  const client = useNewClient(() => connect(user), user);
  const [place, setPlace] = useState<Place>({ group: 'cafe', channel: 'general' });
  if (!client) return null;
  return (
    <ThrongProvider client={client}>
      <Sidebar place={place} onOpen={setPlace} />
      <Room key={`${place.group}\n${place.channel}`} {...place} />
    </ThrongProvider>
  );
}

function SignIn(): ReactNode {
  return (
    <form>
      <input name="user" aria-label="User name" placeholder="User name" required />
    </form>
  );
}

const user = new URLSearchParams(location.search).get('user');
createRoot(document.querySelector('#root') as Element).render(<StrictMode>{user ? <App user={user} /> : <SignIn />}</StrictMode>);
