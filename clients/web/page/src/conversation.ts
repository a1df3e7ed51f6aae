// The view of one channel: its messages and the composer.
import { type Channel, type Client, type Entry, type Outgoing, type Range, reactions, type ThrongError, text } from '../../src/index.ts';
import { dayOf, gathered, h, hue, type Item, show, timeOf } from './dom.ts';
import { scaled } from './picture.ts';
import { titleOf } from './sidebar.ts';

const NEAR = 80;
const LOAD_WITHIN = 600;
const NAME_BYTES_MAX = 64;
const MENTIONS_MAX = 100;
const DRAFT_EVERY_MS = 2_000;
const TYPING_FOR_MS = 6_000;
const REACTIONS = ['👍', '❤️', '😂', '🎉', '😮'];

const GONE: Record<string, string> = {
  recalled: 'This message was deleted.',
  deleted: 'This message was deleted.',
  targeted: 'This message is for others.',
};

/** The key of a message whose text was changed: others cannot see it from the message alone. */
const CHANGED = 'changed';

/** Pictures by their messages: an address of one is made once. */
const pictures = new WeakMap<Uint8Array, string>();

function picture(body: Uint8Array, type: string): HTMLElement {
  const known = pictures.get(body) ?? URL.createObjectURL(new Blob([body as Uint8Array<ArrayBuffer>], { type }));
  pictures.set(body, known);
  return h('img', { src: known, alt: 'a picture' });
}

/** What a message holds. */
function shown(body: Uint8Array, type: string): HTMLElement {
  if (type.startsWith('image/')) return picture(body, type);
  if (type === '' || type.startsWith('text/')) return h('p', {}, text(body));
  return h('em', {}, `This page cannot show ${type}.`);
}

export class Conversation {
  readonly element: HTMLElement;
  private readonly log = h('div', { className: 'log', role: 'log', ariaLive: 'polite', ariaRelevant: 'additions', tabIndex: 0 });
  private readonly box = h('textarea', { rows: 1, placeholder: 'Write a message', ariaLabel: 'Write a message' });
  private readonly about = h('div', { className: 'about', hidden: true });
  private readonly typing = h('div', { className: 'typing' });
  private readonly jump = h('button', { className: 'jump', hidden: true });
  private readonly ends: (() => void)[] = [];
  /** The user had read so far when the conversation was opened; `undefined` until the list says it. */
  private line: number | undefined;
  private isAtEnd = true;
  private isPlaced = false;
  private isClosed = false;
  private quote: Entry | undefined;
  private edited: Entry | undefined;
  /** The draft that the cluster has; `undefined` after a save that failed, so that it is retried. */
  private kept: string | undefined = '';
  private typists = new Map<string, number>();

  constructor(
    private readonly client: Client,
    readonly channel: Channel,
    header: HTMLElement,
    private readonly write: (user: string) => void,
  ) {
    const send = h('button', { className: 'send', ariaLabel: 'Send' }, '➤');
    const form = h('footer', {}, this.about, this.box, send);
    this.element = h('main', { className: 'conversation' }, header, this.log, this.jump, this.typing, form);
    send.onclick = () => this.send();
    this.box.onkeydown = (event) => this.key(event);
    this.box.oninput = () => {
      this.fit();
      if (this.box.value) channel.typing();
    };
    this.box.onpaste = (event) => this.pasted(event.clipboardData);
    this.element.ondragover = (event) => event.preventDefault();
    this.element.ondrop = (event) => {
      event.preventDefault();
      this.pasted(event.dataTransfer);
    };
    this.log.onscroll = () => this.scrolled();
    this.jump.onclick = () => this.toEnd();
    const look = (): void => this.seen();
    const update = gathered(() => this.update());
    for (const name of ['focus', 'blur'] as const) addEventListener(name, look);
    const drafts = setInterval(() => void this.keepDraft(), DRAFT_EVERY_MS);
    this.ends.push(
      channel.on(update),
      client.on('list', update),
      client.on('outgoing', update),
      client.on('signal', (signal) => {
        if (signal.group === channel.group && signal.channel === channel.name && signal.content_type === 'typing') this.typed(signal.sender);
      }),
      () => removeEventListener('focus', look),
      () => removeEventListener('blur', look),
      () => clearInterval(drafts),
    );
    channel.open();
    this.update();
  }

  close(): void {
    this.isClosed = true;
    for (const end of this.ends) end();
    void this.keepDraft();
    this.channel.close();
  }

  focus(): void {
    this.box.focus();
  }

  private key(event: KeyboardEvent): void {
    // Enter that ends a word of Japanese or Chinese sends nothing; Safari says so by its code alone.
    if (event.isComposing || event.keyCode === 229) return;
    if (event.key === 'Enter' && !event.shiftKey) {
      event.preventDefault();
      this.send();
    } else if (event.key === 'Escape') this.drop();
    else if (event.key === 'ArrowUp' && this.box.value === '') {
      const own = this.channel.timeline.messages.findLast(
        (one) => one.senderNumber === this.client.userNumber && one.hole === 'none' && !one.qualities?.content_type,
      );
      if (!own) return;
      // The key itself would put the caret at the beginning.
      event.preventDefault();
      this.edit(own);
    }
  }

  private fit(): void {
    this.box.style.height = 'auto';
    this.box.style.height = `${this.box.scrollHeight}px`;
  }

  private send(): void {
    const said = this.box.value.trim();
    if (!said) return;
    // Whoever writes wants to hear of answers.
    if (globalThis.Notification?.permission === 'default') void Notification.requestPermission();
    if (this.edited) {
      const { seq } = this.edited;
      this.done(this.channel.modify(seq, said).then(() => this.channel.expand(seq, { [CHANGED]: '' })));
    } else {
      const draft = { mentions: this.mentioned(said) };
      const quote = this.quote && { quote: { epoch: this.channel.timeline.epoch, seq: this.quote.seq } };
      void this.channel.send(said, { ...draft, ...quote });
    }
    this.box.value = '';
    this.fit();
    this.drop();
    void this.keepDraft();
    this.isAtEnd = true;
    this.update();
  }

  /** Users whom a text names after an @: who has written here, or whatever stands before the next space. */
  private mentioned(said: string): string[] {
    const known = [...new Set(this.channel.timeline.messages.map((one) => one.sender))].sort((one, other) => other.length - one.length);
    const names = [...said.matchAll(/@([^@]+)/g)].map(
      ([, rest = '']) => known.find((name) => name && rest.startsWith(name)) ?? rest.split(/[\s.,!?:;、。！？]/)[0] ?? '',
    );
    return [...new Set(names)].filter((name) => name && new TextEncoder().encode(name).length <= NAME_BYTES_MAX).slice(0, MENTIONS_MAX);
  }

  /** Tells why something was refused. */
  private done(change: Promise<unknown>): void {
    change.catch((error: Error) => this.say(error.message));
  }

  private say(what: string): void {
    this.typing.textContent = what;
    setTimeout(() => this.showTyping(), TYPING_FOR_MS);
  }

  private pasted(data: DataTransfer | null): void {
    for (const file of data?.files ?? []) {
      if (!file.type.startsWith('image/')) {
        this.say('Only pictures can be sent here.');
        continue;
      }
      this.done(scaled(file).then((body) => void this.channel.send(body, { contentType: 'image/jpeg' })));
    }
  }

  private async keepDraft(): Promise<void> {
    if (this.edited || this.box.value === this.kept) return;
    this.kept = this.box.value;
    await this.channel.keepDraft(this.kept).catch((error: ThrongError) => {
      if (error.isTemporary) this.kept = undefined;
    });
  }

  private drop(): void {
    if (this.edited) this.box.value = '';
    this.quote = this.edited = undefined;
    this.about.hidden = true;
    this.fit();
  }

  private refer(one: Entry, what: string): void {
    this.about.replaceChildren(
      h('span', {}, `${what} ${one.sender}: ${text(one.body).slice(0, 80)}`),
      h('button', { ariaLabel: 'Cancel', onclick: () => this.drop() }, '✕'),
    );
    this.about.hidden = false;
    this.focus();
  }

  private edit(one: Entry): void {
    this.edited = one;
    this.box.value = text(one.body);
    this.refer(one, 'Editing');
    this.box.setSelectionRange(this.box.value.length, this.box.value.length);
    this.fit();
  }

  private typed(user: string): void {
    this.typists.set(user, Date.now());
    this.showTyping();
    setTimeout(() => this.showTyping(), TYPING_FOR_MS);
  }

  private showTyping(): void {
    // Whose message has come writes no more.
    const hasSaid = (user: string, at: number): boolean => this.channel.timeline.messages.slice(-20).some((one) => one.sender === user && one.at >= at - 500);
    const now = [...this.typists].filter(([user, at]) => Date.now() - at < TYPING_FOR_MS && !hasSaid(user, at)).map(([user]) => user);
    this.typing.textContent = now.length > 0 ? `${now.slice(0, 3).join(', ')} ${now.length > 1 ? 'are typing' : 'is typing'} …` : '';
  }

  // ---- what is shown ------------------------------------------------------------------------

  /** Takes from the list how far the user had read, and whether a text was begun. */
  private begin(): void {
    const { client, channel } = this;
    if (!client.list.isCurrent) return;
    const row = client.list.get(channel.group, channel.name);
    this.line = row && row.unread > 0 ? row.read : Number.POSITIVE_INFINITY;
    if (!row?.draft) return;
    const taken = channel.draft().then((draft) => {
      if (this.box.value === '') this.box.value = this.kept = draft;
      this.fit();
    });
    this.done(taken);
  }

  private update(): void {
    if (this.isClosed) return;
    if (this.line === undefined) this.begin();
    const anchor = this.anchor();
    show(this.log, this.items());
    if (this.isAtEnd) this.log.scrollTop = this.log.scrollHeight;
    else if (anchor) this.log.scrollTop += anchor.element.getBoundingClientRect().top - anchor.top;
    this.place();
    this.showTyping();
    this.seen();
  }

  /** The first element in sight: it stays where it is, whatever comes before it. */
  private anchor(): { element: Element; top: number } | undefined {
    const edge = this.log.getBoundingClientRect().top;
    const element = [...this.log.children].find((child) => child.getBoundingClientRect().bottom > edge && child.classList.contains('message'));
    return element && { element, top: element.getBoundingClientRect().top };
  }

  /** Once the first messages are there, the first unread one is in sight. */
  private place(): void {
    const { timeline } = this.channel;
    const row = this.client.list.get(this.channel.group, this.channel.name);
    // Of a channel that was kept the newest messages come in a moment.
    const isBehind = row !== undefined && this.channel.head < row.head && this.channel.closed === undefined;
    if (this.isPlaced || this.line === undefined || timeline.messages.length === 0 || isBehind) return;
    const first = this.line + 1;
    if (first <= this.channel.head && first >= timeline.oldest && !timeline.isLoaded(first)) {
      // What is unread begins further up.
      void this.channel.newer(this.line);
      return;
    }
    const line = this.log.querySelector('.unread');
    if (line) {
      line.scrollIntoView({ block: 'center' });
      this.isAtEnd = this.left() < NEAR;
    }
    this.isPlaced = true;
  }

  private items(): Item[] {
    const { timeline, closed } = this.channel;
    const line = this.line ?? Number.POSITIVE_INFINITY;
    const items: Item[] = [];
    let before: Entry | undefined;
    let isMarked = false;
    const gaps = this.channel.gaps;
    for (const one of timeline.messages) {
      while (gaps[0] && gaps[0].from < one.seq) items.push(this.gap(gaps.shift() as Range, before !== undefined));
      if (!before || dayOf(before.at) !== dayOf(one.at)) {
        items.push({ key: `day ${dayOf(one.at)}`, state: '', make: () => h('div', { className: 'day' }, dayOf(one.at)) });
      }
      if (!isMarked && one.seq > line && one.senderNumber !== this.client.userNumber) {
        isMarked = true;
        items.push({ key: 'unread', state: '', make: () => h('div', { className: 'unread' }, 'new') });
      }
      const follows = before?.sender === one.sender && one.at - before.at < 300_000 && !(isMarked && before.seq <= line);
      items.push(this.message(one, follows));
      before = one;
    }
    // What comes after all messages comes by itself, unless there are none.
    if (!before) items.push(...gaps.slice(-1).map((gap) => this.gap(gap, false)));
    for (const one of this.channel.outgoing) items.push(this.waiting(one));
    if (closed) items.push({ key: 'closed', state: closed, make: () => h('div', { className: 'closed' }, closed) });
    return items;
  }

  private gap({ from, to }: Range, hasBefore: boolean): Item {
    const make = (): HTMLElement => h('div', { className: 'gap', 'data-after': hasBefore ? from - 1 : '', 'data-before': to + 1 }, 'loading …');
    return { key: `gap ${to}`, state: `${from} ${hasBefore}`, make };
  }

  private message(one: Entry, follows: boolean): Item {
    const set = reactions(one.expansion, this.client.user);
    const quote = one.qualities?.quote;
    const original = this.channel.original(one);
    const state = [one.version, one.hole, follows, original?.version, original?.hole, set.map((each) => `${each.reaction}${each.count}${each.isOwn}`)].join(
      ' ',
    );
    const make = (): HTMLElement => {
      const isOwn = one.senderNumber === this.client.userNumber;
      const type = one.qualities?.content_type ?? '';
      const body = one.hole === 'none' ? shown(one.body, type) : h('em', {}, GONE[one.hole] ?? 'This message is gone.');
      const name = h('button', { className: 'name', onclick: () => this.write(one.sender), disabled: isOwn }, one.sender);
      return h(
        'article',
        { className: `message${isOwn ? ' own' : ''}${follows ? ' follows' : ''}`, style: hue(one.sender), 'data-seq': one.seq },
        !follows && h('header', {}, name, h('time', {}, timeOf(one.at))),
        quote !== undefined &&
          quote !== null &&
          h(
            'blockquote',
            {},
            original
              ? `${original.sender}: ${original.hole === 'none' ? text(original.body).slice(0, 200) : (GONE[original.hole] ?? '')}`
              : 'an earlier message',
          ),
        body,
        one.expansion.has(CHANGED) && h('small', {}, 'changed'),
        set.length > 0 && this.reacted(one, set),
        one.hole === 'none' && this.tools(one, isOwn, type === ''),
      );
    };
    return { key: `message ${one.seq}`, state, make };
  }

  private reacted(one: Entry, set: ReturnType<typeof reactions>): HTMLElement {
    const buttons = set.map(({ reaction, count, isOwn }) => {
      const onclick = (): void => this.done(this.channel.react(one.seq, reaction, !isOwn));
      return h('button', { className: isOwn ? 'own' : '', ariaPressed: String(isOwn), onclick }, `${reaction} ${count}`);
    });
    return h('div', { className: 'reactions' }, ...buttons);
  }

  private tools(one: Entry, isOwn: boolean, isText: boolean): HTMLElement {
    const tool = (label: string, sign: string, onclick: () => void): HTMLElement => h('button', { ariaLabel: label, title: label, onclick }, sign);
    const quote = (): void => {
      this.quote = one;
      this.refer(one, 'Replying to');
    };
    return h(
      'div',
      { className: 'tools' },
      ...REACTIONS.map((reaction) => tool(`React with ${reaction}`, reaction, () => this.done(this.channel.react(one.seq, reaction, true)))),
      tool('Reply', '↩', quote),
      isOwn && isText && tool('Edit', '✎', () => this.edit(one)),
      isOwn && tool('Delete', '✕', () => this.done(this.channel.recall(one.seq))),
    );
  }

  private waiting(one: Outgoing): Item {
    const make = (): HTMLElement => {
      const body = shown(one.body, one.contentType);
      const refused = one.refused && [
        h('span', {}, `Not sent: ${one.refused} `),
        h('button', { onclick: () => void this.client.outbox.again(one.key) }, 'Try again'),
        h('button', { onclick: () => void this.client.outbox.discard(one.key) }, 'Discard'),
      ];
      return h(
        'article',
        { className: `message own waiting${refused ? ' refused' : ''}`, style: hue(this.client.user) },
        body,
        h('small', {}, ...(refused || ['sending …'])),
      );
    };
    return { key: `waiting ${one.key}`, state: one.refused ?? '', make };
  }

  // ---- scrolling ----------------------------------------------------------------------------

  private left(): number {
    return this.log.scrollHeight - this.log.scrollTop - this.log.clientHeight;
  }

  private toEnd(): void {
    this.isAtEnd = true;
    this.log.scrollTop = this.log.scrollHeight;
  }

  private scrolled(): void {
    this.isAtEnd = this.left() < NEAR;
    this.seen();
  }

  /** Loads what comes into sight, and reports what the user has seen in a window in front. */
  private seen(): void {
    const edge = this.log.getBoundingClientRect();
    for (const gap of this.log.querySelectorAll<HTMLElement>('.gap')) {
      const at = gap.getBoundingClientRect();
      if (at.bottom < edge.top - LOAD_WITHIN || at.top > edge.bottom + LOAD_WITHIN) continue;
      const { after, before } = gap.dataset;
      // From the end at which the user arrives.
      const isFromAbove = after !== '' && at.top > edge.top + edge.height / 2;
      void (isFromAbove ? this.channel.newer(Number(after)) : this.channel.older(Number(before)));
    }
    const row = this.client.list.get(this.channel.group, this.channel.name);
    const last = [...this.log.querySelectorAll<HTMLElement>('.message[data-seq]')].findLast((one) => one.getBoundingClientRect().bottom <= edge.bottom + 4);
    const isLast = this.isAtEnd && this.log.lastElementChild !== null;
    if (this.isPlaced && document.hasFocus() && document.visibilityState === 'visible') {
      const seq = isLast ? this.channel.head : Number(last?.dataset['seq'] ?? 0);
      if (seq > 0) this.channel.read(seq);
    }
    this.jump.hidden = this.isAtEnd;
    this.jump.textContent = row && row.unread > 0 ? `↓ ${row.unread} new` : '↓';
  }

  /** What the conversation is called. */
  get title(): string {
    return titleOf(this.client, { group: this.channel.group, channel: this.channel.name });
  }
}
