// The emoji picker. Its data is loaded on first use.
import { type KeyboardEvent, type MouseEvent, type ReactElement, useCallback, useRef, useState } from 'react';
import { AppError } from '../errors.ts';
import { type Kit, useKit } from '../kit.ts';
import { isComposing } from '../ui/keys.ts';
import { anchorOf, moveFocus } from '../ui/Menu.tsx';
import { Modal } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { type Emoji, searchEmoji } from './emoji.ts';
import { loadEmoji } from './tables.ts';

const COLUMNS = 8;
const COMMON = ['👍', '❤️', '😂', '🎉', '😮', '😢', '🙏', '👀', '🔥', '✅', '👋', '🤔', '💯', '🚀', '👏', '🙂'];

/** With `only`, it offers nothing else. */
export function pickEmoji(kit: Kit, event: MouseEvent, onPick: (emoji: string) => void, only?: readonly string[]): void {
  kit.openOverlay(<EmojiPicker anchor={anchorOf(event)} onPick={onPick} only={only} />);
}

function EmojiPicker({ anchor, onPick, only }: { anchor: DOMRect; onPick: (emoji: string) => void; only: readonly string[] | undefined }): ReactElement {
  const kit = useKit();
  const { data = [], error } = useLoad(
    useCallback(() => loadEmoji().catch(() => Promise.reject(new AppError(kit.t('More emoji cannot be loaded now.')))), [kit]),
  );
  const [tab, setTab] = useState(0);
  const [query, setQuery] = useState('');
  const grid = useRef<HTMLDivElement>(null);
  const all = data.flatMap((category) => category.emoji);
  const common = (only ?? COMMON).map((emoji): Emoji => all.find(([other]) => other === emoji) ?? [emoji, emoji]);
  const categories = [{ name: kit.t('Common'), emoji: common }, ...(only ? [] : data).map(({ name, emoji }) => ({ name: kit.t(name), emoji }))];
  const needle = query.trim().toLowerCase().replaceAll(':', '');
  const shown = needle ? searchEmoji(only ? common : all, needle) : (categories[tab]?.emoji ?? []);
  const pick = (emoji: string): void => {
    kit.closeOverlay();
    onPick(emoji);
  };
  const onSearchKey = (event: KeyboardEvent): void => {
    if (isComposing(event) || (event.key !== 'Enter' && event.key !== 'ArrowDown')) return;
    event.preventDefault();
    grid.current?.querySelector('button')?.[event.key === 'Enter' ? 'click' : 'focus']();
  };
  return (
    <Modal label={kit.t('Emoji')} className="popover emoji-picker" anchor={anchor}>
      <input
        type="search"
        aria-label={kit.t('Search emoji')}
        placeholder={kit.t('Search emoji')}
        value={query}
        onChange={(event) => setQuery(event.currentTarget.value)}
        onKeyDown={onSearchKey}
      />
      <div className="categories" role="toolbar" aria-label={kit.t('Categories')} onKeyDown={(event) => moveFocus(event, 'button')}>
        {categories.map(({ name, emoji }, index) => {
          const choose = (): void => {
            setTab(index);
            setQuery('');
          };
          return (
            <button
              key={name}
              type="button"
              aria-label={name}
              title={name}
              aria-pressed={!needle && index === tab}
              tabIndex={index === tab ? 0 : -1}
              onClick={choose}
            >
              {index === 0 ? '⭐' : emoji[0]?.[0]}
            </button>
          );
        })}
      </div>
      <div
        key={`${tab} ${needle}`}
        ref={grid}
        className="grid"
        role="toolbar"
        aria-label={kit.t('Emoji')}
        onKeyDown={(event) => moveFocus(event, 'button', COLUMNS)}
      >
        {shown.map(([emoji, name], index) => (
          <button key={emoji} type="button" aria-label={name} title={name} tabIndex={index === 0 ? 0 : -1} onClick={() => pick(emoji)}>
            {emoji}
          </button>
        ))}
        {(error || (shown.length === 0 && data.length > 0)) && <p className="empty">{error ?? kit.t('No emoji has this name.')}</p>}
      </div>
    </Modal>
  );
}
