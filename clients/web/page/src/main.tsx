// The entry point of the web app. README.md in this directory is a map of the code.
import type { ReactElement } from 'react';
import { createRoot } from 'react-dom/client';
import { useStore } from '../../kit/state/store.ts';
import { ErrorBoundary } from '../../kit/ui/ErrorBoundary.tsx';
import { Workspace } from '../../kit/Workspace.tsx';
import { dropOwnerlessPush } from './push/registration.ts';
import { signedIn } from './state/session.ts';
import { useTheme } from './state/theme.ts';
import { SignIn } from './Welcome.tsx';

function App(): ReactElement {
  const user = useStore(signedIn);
  useTheme();
  const failure = (
    <p className="empty" role="alert">
      Something went wrong. Reload the page to continue; your drafts are saved.
    </p>
  );
  return <ErrorBoundary fallback={failure}>{user ? <Workspace user={user} /> : <SignIn />}</ErrorBoundary>;
}

void dropOwnerlessPush();
createRoot(document.getElementById('root') as HTMLElement).render(<App />);
