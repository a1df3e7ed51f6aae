// The entry point of the web app. README.md in this directory is a map of the code.
import type { ReactElement } from 'react';
import { createRoot } from 'react-dom/client';
import { Chat } from './Chat.tsx';
import { loadLanguage } from './language.ts';
import { dropOwnerlessPush } from './push/registration.ts';
import { SignIn } from './SignIn.tsx';
import { signedIn } from './state/session.ts';
import { useStore } from './state/store.ts';
import { useTheme } from './state/theme.ts';

function App(): ReactElement {
  const user = useStore(signedIn);
  useTheme();
  return user ? <Chat user={user} /> : <SignIn />;
}

void dropOwnerlessPush();
void loadLanguage().then(() => createRoot(document.getElementById('root') as HTMLElement).render(<App />));
