// The user's own name and avatar, with the settings of this window.
import type { Client } from '@throng/client';
import { useClient } from '@throng/client/react';
import { AppWindow, Ban, Bell, CheckCheck, Keyboard, LogOut, Monitor, MonitorSmartphone, Moon, Pencil, Settings, Sun } from 'lucide-react';
import type { MouseEvent, ReactElement } from 'react';
import { signOut } from '../../page/src/notifications/device.ts';
import { signedIn } from '../../page/src/state/session.ts';
import { theme } from '../../page/src/state/theme.ts';
import { openSecondWindow } from '../../page/src/Welcome.tsx';
import { DevicesDialog } from '../notifications/DevicesDialog.tsx';
import { GlobalDialog } from '../notifications/GlobalDialog.tsx';
import { BlockedDialog } from '../people/BlockedDialog.tsx';
import { Avatar, Name } from '../people/Name.tsx';
import { ProfileDialog } from '../people/ProfileDialog.tsx';
import { ReceiptsDialog } from '../people/ReceiptsDialog.tsx';
import { anchorOf, openMenu } from '../ui/Menu.tsx';
import { Dialog, openOverlay } from '../ui/Overlay.tsx';

const SHORTCUTS = [
  ['Ctrl + K', 'Find a channel'],
  ['Alt + ↑ or ↓', 'Previous or next channel; with Shift, an unread one'],
  ['Enter', 'Send; with Shift, a new line'],
  ['↑ in an empty box', 'Edit your last message'],
  ['↑ or ↓ in the log', 'Select a message; Tab then reaches its actions'],
  ['Esc', 'Cancel, close, or return to the box'],
  ['**bold** *italics* `code`', 'Markdown, also with ``` blocks, > quotes and lists'],
  ['__粗体__', 'Bold in Chinese, Japanese, Korean or Thai'],
  [':smile:', 'Becomes an emoji when you send it'],
];

function openSettings(client: Client, event: MouseEvent): void {
  openMenu(anchorOf(event), 'Account', [
    { label: 'Edit profile', icon: Pencil, run: () => openOverlay(<ProfileDialog />) },
    { label: 'Notifications', icon: Bell, run: () => openOverlay(<GlobalDialog />) },
    { label: 'Devices', icon: MonitorSmartphone, run: () => openOverlay(<DevicesDialog />) },
    { label: 'Blocked users', icon: Ban, run: () => openOverlay(<BlockedDialog />) },
    client.supports('ShareReceipts') && { label: 'Read receipts', icon: CheckCheck, run: () => openOverlay(<ReceiptsDialog />) },
    theme.get() !== 'Light' && { label: 'Light theme', icon: Sun, run: () => theme.set('Light') },
    theme.get() !== 'Dark' && { label: 'Dark theme', icon: Moon, run: () => theme.set('Dark') },
    theme.get() !== 'System' && { label: 'System theme', icon: Monitor, run: () => theme.set('System') },
    { label: 'Keyboard shortcuts', icon: Keyboard, run: () => openOverlay(<Shortcuts />) },
    { label: 'Open a second window', icon: AppWindow, run: openSecondWindow },
    { label: 'Sign out', icon: LogOut, run: () => signOut(client) },
  ]);
}

export function Account(): ReactElement {
  const client = useClient();
  const user = signedIn.get();
  return (
    <button type="button" className="account" aria-haspopup="menu" title="Account and settings" onClick={(event) => openSettings(client, event)}>
      <Avatar user={user} />
      <Name user={user} />
      <small>
        @<bdi>{user}</bdi>
      </small>
      <Settings size={18} />
    </button>
  );
}

function Shortcuts(): ReactElement {
  return (
    <Dialog title="Keyboard shortcuts">
      <dl className="shortcuts">
        {SHORTCUTS.map(([keys, effect]) => (
          <div key={keys}>
            <dt>
              <kbd>{keys}</kbd>
            </dt>
            <dd>{effect}</dd>
          </div>
        ))}
      </dl>
    </Dialog>
  );
}
