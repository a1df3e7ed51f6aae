// The demo chat page: sign-in by name, the channel list and the open channel.
import { Client, indexedStore, type Listed, type State } from '../../src/index.ts';
import { Conversation } from './conversation.ts';
import { gathered, h } from './dom.ts';
import { isQuiet, silence, spans } from './quiet.ts';
import { Sidebar, titleOf } from './sidebar.ts';
import { addresses, direct, system, token } from './site.ts';

/** Where everybody meets. */
const LOBBY = { group: 'lobby', channel: 'general' };
const NAME = 'throng name';
/** Two such names make the name of a group of two. */
const NAME_BYTES_MAX = 28;

/** Asks who it is. The answer belongs to this window: another one is another person. */
function choose(): void {
  const name = h('input', { name: 'name', autocomplete: 'nickname', maxLength: 28, required: true, ariaLabel: 'Your name', placeholder: 'Your name' });
  const wrong = h('p', { role: 'alert' });
  const form = h('form', { className: 'choose' }, h('h1', {}, 'throng'), h('label', {}, 'Who are you?', name), h('button', {}, 'Chat'), wrong);
  form.onsubmit = (event) => {
    event.preventDefault();
    const chosen = name.value.trim().normalize();
    if (!chosen || new TextEncoder().encode(chosen).length > NAME_BYTES_MAX || chosen.includes('&')) {
      wrong.textContent = 'Choose a shorter name, without &.';
      return;
    }
    wrong.textContent = '';
    token(chosen).then(
      () => {
        sessionStorage.setItem(NAME, chosen);
        new App(chosen);
      },
      (error: Error) => {
        wrong.textContent = error.message;
      },
    );
  };
  document.body.replaceChildren(form);
  name.focus();
}

class App {
  private readonly client: Client;
  private readonly sidebar: Sidebar;
  private readonly banner = h('div', { className: 'banner', role: 'status', hidden: true });
  private readonly place = h('div', { className: 'place' });
  private conversation: Conversation | undefined;
  private mentions = 0;

  constructor(private readonly user: string) {
    const storeName = `throng ${system} ${user}`;
    const store = indexedStore(storeName, (why) => this.say(why));
    const worker = new Worker('/worker.js', { type: 'module' });
    this.client = new Client({ addresses, token: () => token(user), device: 'page', store, storeName, worker });
    const add = h('button', { ariaLabel: 'New channel', title: 'New channel', onclick: () => this.add() }, '+');
    this.sidebar = new Sidebar(this.client, (row) => this.open(row), add);
    document.body.replaceChildren(h('div', { className: 'app' }, this.banner, this.sidebar.element, this.place));
    this.client.on('state', (state) => this.connected(state));
    this.client.on(
      'list',
      gathered(() => this.listed()),
    );
    this.begin();
  }

  /** Opens where everybody is. Who is not there yet joins, and makes it if this is the first one. */
  private begin(): void {
    const lobby = this.client.channel(LOBBY.group, LOBBY.channel);
    const look = (): void => {
      const isIn = this.client.list.isCurrent && this.client.list.get(LOBBY.group, LOBBY.channel) !== undefined;
      if (lobby.closed === undefined && !isIn) return;
      for (const end of ends) end();
      if (lobby.closed === undefined) return;
      this.enter().then(
        () => {
          lobby.close();
          if (this.conversation?.channel === lobby) lobby.open();
        },
        (error: Error) => this.say(error.message),
      );
    };
    const ends = [lobby.on(look), this.client.on('list', look)];
    this.open(LOBBY);
  }

  private async enter(): Promise<void> {
    const { group, channel } = LOBBY;
    await this.client.join(group).catch(async (error: { code?: string }) => {
      if (error.code !== 'group_unknown') throw error;
      await this.client.createGroup(group).catch(() => this.client.join(group));
    });
    await this.client.createChannel(group, channel);
  }

  private say(what: string): void {
    this.banner.textContent = what;
    this.banner.hidden = what === '';
  }

  private connected(state: State): void {
    document.body.dataset['state'] = state.is;
    if (state.is === 'open') {
      document.body.dataset['by'] = state.by;
      this.say(state.why ? `Messages are queued: ${state.why}` : '');
    } else if (state.is === 'closed') this.say(`${state.why} Reload the page to continue.`);
    else if (state.why) this.say(`Connecting … ${state.why}`);
  }

  private listed(): void {
    this.sidebar.update();
    const loud = this.client.list.all.filter((row) => !isQuiet(row));
    const unread = loud.reduce((sum, row) => sum + row.unread, 0);
    document.title = unread > 0 ? `(${unread}) throng` : 'throng';
    const mentions = loud.reduce((sum, row) => sum + row.mentions, 0);
    if (mentions > this.mentions && document.visibilityState === 'hidden' && globalThis.Notification?.permission === 'granted') {
      const row = loud.find((one) => one.mentions > 0) as Listed;
      new Notification(`You are mentioned in ${titleOf(this.client, row)}`, { tag: `${row.group} ${row.channel}` });
    }
    this.mentions = mentions;
  }

  private open(row: { group: string; channel: string }): void {
    this.conversation?.close();
    const back = h('button', { className: 'back', ariaLabel: 'All channels', onclick: () => document.body.classList.remove('within') }, '‹');
    const header = h('header', {}, back, h('h2', {}, titleOf(this.client, row)), this.quiet(row));
    const channel = this.client.channel(row.group, row.channel);
    this.conversation = new Conversation(this.client, channel, header, (user) => void this.write(user));
    this.place.replaceChildren(this.conversation.element);
    this.sidebar.choose(row);
    document.body.classList.add('within');
    this.conversation.focus();
  }

  private quiet(row: { group: string; channel: string }): HTMLElement {
    const choices = spans().map(([label, until]) => h('option', { value: until }, `Quiet ${label}`));
    const select = h('select', { ariaLabel: 'Notifications' }, h('option', { value: 0 }, 'Notifications'), ...choices);
    if (isQuiet(row)) select.selectedIndex = choices.length;
    select.onchange = () => {
      silence(row as Listed, Number(select.value));
      this.listed();
    };
    return select;
  }

  /** Writes to one person. */
  private async write(user: string): Promise<void> {
    try {
      this.open(await direct(this.user, user));
    } catch (error) {
      this.say((error as Error).message);
    }
  }

  private add(): void {
    const name = prompt('Name of the new channel:')?.trim();
    if (!name) return;
    this.client.createChannel(LOBBY.group, name).then(
      () => this.open({ group: LOBBY.group, channel: name }),
      (error: Error) => this.say(error.message),
    );
  }
}

const known = sessionStorage.getItem(NAME);
if (known) new App(known);
else choose();
