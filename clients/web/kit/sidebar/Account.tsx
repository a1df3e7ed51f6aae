// The user's own name and avatar, with the settings of this window.
import { Ban, Bell, CheckCheck, Keyboard, LogOut, MonitorSmartphone, Pencil, Settings } from 'lucide-react';
import type { MouseEvent, ReactElement } from 'react';
import { type Kit, useKit } from '../kit.ts';
import { DevicesDialog } from '../notifications/DevicesDialog.tsx';
import { GlobalDialog } from '../notifications/GlobalDialog.tsx';
import { BlockedDialog } from '../people/BlockedDialog.tsx';
import { Avatar, Handle, Name } from '../people/Name.tsx';
import { ProfileDialog } from '../people/ProfileDialog.tsx';
import { ReceiptsDialog } from '../people/ReceiptsDialog.tsx';
import type { TextKey } from '../strings.ts';
import { anchorOf, openMenu } from '../ui/Menu.tsx';
import { Dialog } from '../ui/Overlay.tsx';

const SHORTCUTS: [keys: TextKey, effect: TextKey][] = [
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

function openSettings(kit: Kit, event: MouseEvent): void {
  openMenu(kit, anchorOf(event), kit.t('Account'), [
    { label: kit.t('Edit profile'), icon: Pencil, run: () => kit.openOverlay(<ProfileDialog />) },
    { label: kit.t('Notifications'), icon: Bell, run: () => kit.openOverlay(<GlobalDialog />) },
    { label: kit.t('Devices'), icon: MonitorSmartphone, run: () => kit.openOverlay(<DevicesDialog />) },
    { label: kit.t('Blocked users'), icon: Ban, run: () => kit.openOverlay(<BlockedDialog />) },
    kit.client.supports('ShareReceipts') && { label: kit.t('Read receipts'), icon: CheckCheck, run: () => kit.openOverlay(<ReceiptsDialog />) },
    { label: kit.t('Keyboard shortcuts'), icon: Keyboard, run: () => kit.openOverlay(<Shortcuts />) },
    ...(kit.options.accountActions ?? []),
    kit.options.onSignOut && { label: kit.t('Sign out'), icon: LogOut, run: kit.options.onSignOut },
  ]);
}

export function Account(): ReactElement {
  const kit = useKit();
  const user = kit.user;
  return (
    <button type="button" className="account" aria-haspopup="menu" title={kit.t('Account and settings')} onClick={(event) => openSettings(kit, event)}>
      <Avatar user={user} />
      <Name user={user} />
      <Handle user={user} />
      <Settings size={18} />
    </button>
  );
}

function Shortcuts(): ReactElement {
  const kit = useKit();
  return (
    <Dialog title={kit.t('Keyboard shortcuts')}>
      <dl className="shortcuts">
        {SHORTCUTS.map(([keys, effect]) => (
          <div key={keys}>
            <dt>
              <kbd>{kit.t(keys)}</kbd>
            </dt>
            <dd>{kit.t(effect)}</dd>
          </div>
        ))}
      </dl>
    </Dialog>
  );
}
