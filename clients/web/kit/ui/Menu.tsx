import type { KeyboardEvent, MouseEvent, ReactElement } from 'react';
import { type Kit, useKit } from '../kit.ts';
import type { Action } from '../options.ts';
import { Modal } from './Overlay.tsx';

/** `false` and `undefined` stand for an item that does not apply. */
export type MenuItems = (Action | false | undefined)[];

export const anchorOf = (event: MouseEvent): DOMRect => event.currentTarget.getBoundingClientRect();

export function openMenu(kit: Kit, anchor: DOMRect, label: string, items: MenuItems): void {
  kit.openOverlay(
    <Modal label={label} className="popover" anchor={anchor}>
      <Menu label={label} items={items} />
    </Modal>,
  );
}

export function Menu({ label, items }: { label: string; items: MenuItems }): ReactElement {
  const kit = useKit();
  const choose = async (item: Action): Promise<void> => {
    kit.closeOverlay();
    await item.run();
  };
  return (
    <div className="menu" role="menu" aria-label={label} onKeyDown={(event) => moveFocus(event, '[role=menuitem]')}>
      {items.map(
        (item) =>
          item && (
            <button
              key={item.label}
              type="button"
              role="menuitem"
              className={item.isDangerous ? 'danger' : ''}
              onClick={() => choose(item).catch(kit.showError)}
            >
              {item.icon ? <item.icon size={16} /> : <span className="no-icon" />}
              {item.label}
            </button>
          ),
      )}
    </div>
  );
}

/** Moves the focus among the items of a list or a grid with the arrow keys, Home and End. */
export function moveFocus(event: KeyboardEvent, selector: string, columns = 1): void {
  const items = [...event.currentTarget.querySelectorAll<HTMLElement>(selector)];
  const index = items.indexOf(event.target as HTMLElement);
  const to = { ArrowDown: index + columns, ArrowUp: index - columns, ArrowRight: index + 1, ArrowLeft: index - 1, Home: 0, End: -1 }[event.key];
  if (index < 0 || to === undefined) return;
  event.preventDefault();
  items.at(to % items.length)?.focus();
}
