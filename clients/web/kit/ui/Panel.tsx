// The panel beside a conversation. In a narrow box it covers the conversation.
import { X } from 'lucide-react';
import { type MouseEvent, type ReactElement, type ReactNode, useLayoutEffect, useRef } from 'react';
import { type Kit, useKit } from '../kit.ts';
import { IconButton } from './IconButton.tsx';
import { isComposing } from './keys.ts';

/** Whether the box is so narrow that a panel covers the conversation, as in `layout.css`. */
export const isPanelCovering = (kit: Kit): boolean => (kit.box.current?.clientWidth ?? 0) <= 1_000;

/** A click handler for a list of links to messages. In a narrow box the panel would cover the message. */
export const closeAfterLink = (kit: Kit, onClose: () => void) => (event: MouseEvent) =>
  (event.target as Element).closest('a') && isPanelCovering(kit) && setTimeout(onClose);

interface Props {
  title: string;
  className?: string;
  /** Whether it is part of the address, so that Back closes it by itself. */
  hasAddress?: boolean;
  /** Shown beside the title. */
  tools?: ReactNode;
  /** Without it, the panel has no close button. */
  onClose: (() => void) | undefined;
  children: ReactNode;
}

export function Panel({ title, className = '', hasAddress, tools, onClose, children }: Props): ReactElement {
  const kit = useKit();
  const ref = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    if (!kit.mayFocus) return;
    const opener = document.activeElement as HTMLElement | null;
    (ref.current?.querySelector<HTMLElement>('[data-initial-focus]') ?? ref.current)?.focus();
    // A frame later, when the opener is visible again.
    return () => void requestAnimationFrame(() => document.activeElement === document.body && opener?.focus());
  }, [kit]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: registering again would put the panel above an open dialog
  useLayoutEffect(() => (isPanelCovering(kit) && !hasAddress && onClose ? kit.options.onOverlayOpen?.(onClose) : undefined), [kit]);
  return (
    <aside
      ref={ref}
      className={`panel ${className}`}
      aria-label={title}
      tabIndex={-1}
      onKeyDown={(event) => event.key === 'Escape' && !isComposing(event) && onClose?.()}
    >
      <header className="bar">
        <h2>{title}</h2>
        {tools}
        {onClose && <IconButton icon={X} label={kit.t('Close')} onClick={onClose} />}
      </header>
      {children}
    </aside>
  );
}
