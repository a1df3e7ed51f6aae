// The channel list as a virtual list: only visible rows are DOM elements, so thousands of channels cost no more than one screen.
import { type Client, type Listed, text } from '../../src/index.ts';
import { h, hue, show, timeOf } from './dom.ts';
import { isQuiet } from './quiet.ts';
import { partner } from './site.ts';

const ROW = 60;
const BEYOND = 5;

/** How a channel is called. */
export function titleOf(client: Client, { group, channel }: { group: string; channel: string }): string {
  return partner(group, client.user) ?? `${channel} · ${group}`;
}

/** What the last message of a channel says, in a line. */
function lastOf(row: Listed): string {
  const { last } = row;
  if (!last) return 'no messages yet';
  if (last.gone) return 'deleted';
  if (!last.content) return '…';
  const { sender, contentType, body } = last.content;
  return `${sender}: ${contentType.startsWith('image/') ? 'a picture' : text(body)}`;
}

export class Sidebar {
  readonly element: HTMLElement;
  private readonly rows = h('div', { className: 'rows', role: 'listbox', ariaLabel: 'Channels', tabIndex: 0 });
  private readonly search = h('input', { type: 'search', placeholder: 'Find a channel', ariaLabel: 'Find a channel' });
  private all: Listed[] = [];
  private chosen = '';

  constructor(
    private readonly client: Client,
    private readonly open: (row: Listed) => void,
    more: HTMLElement,
  ) {
    const scroller = h('div', { className: 'scroller' }, this.rows);
    this.element = h('nav', { className: 'sidebar' }, h('header', {}, this.search, more), scroller);
    scroller.onscroll = () => this.draw();
    this.search.oninput = () => this.update();
    this.rows.onkeydown = (event) => this.key(event);
    new ResizeObserver(() => this.draw()).observe(scroller);
  }

  choose(row: { group: string; channel: string }): void {
    this.chosen = `${row.group}\n${row.channel}`;
    this.draw();
  }

  /** Takes the list over as it is now. */
  update(): void {
    const wanted = this.search.value.trim().toLowerCase();
    this.all = this.client.list.shown.filter((row) => titleOf(this.client, row).toLowerCase().includes(wanted));
    this.draw();
  }

  private key(event: KeyboardEvent): void {
    const at = this.all.findIndex((row) => `${row.group}\n${row.channel}` === this.chosen);
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    const next = step && this.all[at + step];
    if (!next) return;
    event.preventDefault();
    this.open(next);
  }

  private draw(): void {
    const scroller = this.rows.parentElement as HTMLElement;
    this.rows.style.height = `${this.all.length * ROW}px`;
    const first = Math.max(0, Math.floor(scroller.scrollTop / ROW) - BEYOND);
    const last = Math.min(this.all.length, Math.ceil((scroller.scrollTop + scroller.clientHeight) / ROW) + BEYOND);
    const items = this.all.slice(first, last).map((row, place) => {
      const key = `${row.group}\n${row.channel}`;
      const [title, line, quiet] = [titleOf(this.client, row), lastOf(row), isQuiet(row)];
      const state = [first + place, title, line, row.unread, row.mentions, quiet, key === this.chosen, row.last?.atS].join('\n');
      return { key, state, make: () => this.row(row, first + place, { title, line, quiet, isChosen: key === this.chosen }) };
    });
    show(this.rows, items);
  }

  private row(row: Listed, place: number, shown: { title: string; line: string; quiet: boolean; isChosen: boolean }): HTMLElement {
    const { title, line, quiet, isChosen } = shown;
    const counts = row.unread > 0 ? `, ${row.unread} unread${row.mentions > 0 ? `, ${row.mentions} of them mention you` : ''}` : '';
    const badge = row.unread > 0 && h('b', { className: quiet ? 'quiet' : row.mentions > 0 ? 'mentions' : '' }, `${row.mentions > 0 ? '@' : ''}${row.unread}`);
    const props = {
      className: 'row',
      role: 'option',
      ariaLabel: `${title}${counts}`,
      ariaSelected: String(isChosen),
      style: `top: ${place * ROW}px; ${hue(title)}`,
    };
    return h(
      'div',
      { ...props, onclick: () => this.open(row) },
      h('i', { ariaHidden: 'true' }, title[0]?.toUpperCase() ?? ''),
      h('span', { className: 'title' }, title),
      h('time', {}, row.last ? timeOf(row.last.atS * 1_000) : ''),
      h('span', { className: 'line' }, line),
      badge,
    );
  }
}
