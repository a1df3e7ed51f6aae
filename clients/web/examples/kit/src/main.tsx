import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './App.tsx';

const app = <App />;
createRoot(document.querySelector('#root') as Element).render(<StrictMode>{app}</StrictMode>);
