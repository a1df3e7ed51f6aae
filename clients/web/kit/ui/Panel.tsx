// The panel beside a conversation. At phone width it covers the conversation.
import { X } from 'lucide-react';
import { type MouseEvent, type ReactElement, type ReactNode, useLayoutEffect, useRef } from 'react';
import { closeOnBack } from '../../page/src/state/route.ts';
import { IconButton } from './IconButton.tsx';
import { isComposing } from './keys.ts';

/** Whether the window is so narrow that a panel covers the conversation, as in `layout.css`. */
export const isPanelCovering = (): boolean => matchMedia('(max-width: 1000px)').matches;

/** A click handler for a list of links to messages. At phone width the panel would cover the message. */
export const closeAfterLink = (onClose: () => void) => (event: MouseEvent) =>
  (event.target as Element).closest('a') && isPanelCovering() && setTimeout(onClose);

interface Props {
  title: string;
  className?: string;
  /** Whether it is part of the address, so that Back closes it by itself. */
  hasAddress?: boolean;
  /** Shown beside the title. */
  tools?: ReactNode;
  onClose: () => void;
  children: ReactNode;
}

export function Panel({ title, className = '', hasAddress, tools, onClose, children }: Props): ReactElement {
  const ref = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    (ref.current?.querySelector<HTMLElement>('[data-initial-focus]') ?? ref.current)?.focus();
    // A frame later, when the opener is visible again.
    return () => void requestAnimationFrame(() => document.activeElement === document.body && opener?.focus());
  }, []);
  // biome-ignore lint/correctness/useExhaustiveDependencies: registering again would put the panel above an open dialog
  useLayoutEffect(() => (isPanelCovering() && !hasAddress ? closeOnBack(onClose) : undefined), []);
  return (
    <aside
      ref={ref}
      className={`panel ${className}`}
      aria-label={title}
      tabIndex={-1}
      onKeyDown={(event) => event.key === 'Escape' && !isComposing(event) && onClose()}
    >
      <header className="bar">
        <h2>{title}</h2>
        {tools}
        <IconButton icon={X} label="Close" onClick={onClose} />
      </header>
      {children}
    </aside>
  );
}
