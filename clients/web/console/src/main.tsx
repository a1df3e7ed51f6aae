import { createRoot } from 'react-dom/client';
import { App } from './App.tsx';
import { followAddress } from './route.ts';

followAddress();
createRoot(document.getElementById('root') as HTMLElement).render(<App />);
