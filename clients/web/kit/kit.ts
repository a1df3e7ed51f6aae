// The context of the kit's components: the state of their provider, as seen from one box.
import type { Client } from '@throng/client';
import { createContext, createElement, Fragment, type ReactNode, type RefObject, useContext } from 'react';
import { flushSync } from 'react-dom';
import { describeError } from './errors.ts';
import type { Backend, ChatProviderProps, Navigation, Route } from './options.ts';
import { copyOf, isSameRoute } from './state/route.ts';
import { Store } from './state/store.ts';
import { type TextKey, translate } from './strings.ts';

const TOASTS_MAX = 3;

export type BoxRef = RefObject<HTMLElement | null>;

export interface Toast {
  /** A repeated text gets a new element, and so its full time. */
  id: number;
  text: string;
  kind: 'notice' | 'error' | 'warning';
  box: BoxRef;
}

/** The state that the boxes of a provider share. */
export class ProviderState {
  /** Each navigation yields a new object, so following a link to the same message twice jumps to it twice. */
  readonly route: Store<Route>;
  /** The open dialog or menu. It is outside the tree of its opener, which a virtual list may unmount. */
  readonly overlay = new Store<{ id: number; content: ReactNode; box: BoxRef } | undefined>(undefined);
  readonly toasts = new Store<Toast[]>([]);
  /** The mounted boxes. The first one also shows the notices that belong to none. */
  readonly boxes = new Store<BoxRef[]>([]);
  /** Whether the user's last click or move of the focus was inside a box. */
  isActive = false;
  lastId = 0;
  /** A React key, which remounts the components when the client is replaced. */
  readonly key = Math.random();

  constructor(
    readonly client: Client,
    readonly user: string,
    /** The latest properties. A `Kit` keeps its identity when they change, so that no request is repeated. */
    public options: ChatProviderProps,
  ) {
    this.route = new Store(copyOf(options.route ?? options.defaultRoute ?? 'home'));
    this.route.subscribe(() => {
      this.overlay.set(undefined);
      this.toasts.set(this.toasts.get().filter(({ kind }) => kind !== 'error'));
    });
  }
}

export class Kit {
  readonly client: Client;
  readonly user: string;
  readonly route: Store<Route>;

  constructor(
    readonly provider: ProviderState,
    readonly box: BoxRef = { current: null },
  ) {
    ({ client: this.client, user: this.user, route: this.route } = provider);
  }

  get options(): ChatProviderProps {
    return this.provider.options;
  }

  get backend(): Backend {
    return this.options.backend ?? {};
  }

  /** Whether the kit may move the focus without a direct request. It never takes it from the host page. */
  get mayFocus(): boolean {
    return Boolean(this.options.fillsPage) || this.provider.isActive;
  }

  t = (key: TextKey, values: Record<string, string | number> = {}): string => translate(key, values, this.options.strings, this.options.locale).join('');

  /** Like `t`, with elements as values. */
  rich = (key: TextKey, values: Record<string, ReactNode>): ReactNode =>
    createElement(Fragment, null, ...translate<ReactNode>(key, values, this.options.strings, this.options.locale));

  /** Translates the values of a table. */
  labels = (table: Record<string, TextKey>): Record<string, string> => Object.fromEntries(Object.entries(table).map(([value, key]) => [value, this.t(key)]));

  describe = (error: unknown): string => describeError(this, error);

  /** The first match in this box. */
  find = (selector: string): HTMLElement | undefined => this.box.current?.querySelector<HTMLElement>(selector) ?? undefined;

  navigate = (target: Route, how: Navigation = 'push'): void => {
    const [to, { route, onNavigate }] = [copyOf(target), this.options];
    // A host that keeps the route passes a changed one back.
    if (route === undefined || isSameRoute(route, to)) this.route.set(to);
    onNavigate?.(to, how);
  };

  goHome = (): void => this.navigate('home', 'back');

  /** The absolute URL of a view. Call it only if the host has given `hrefOf`. */
  urlOf = (to: Route): string => new URL(this.options.hrefOf?.(copyOf(to)) ?? '', location.href).href;

  openOverlay = (content: ReactNode): void => {
    this.closeOverlay();
    this.provider.overlay.set({ id: ++this.provider.lastId, content, box: this.box });
  };

  /** Synchronous, so that the caller can move the focus afterwards. */
  closeOverlay = (): void => flushSync(() => this.provider.overlay.set(undefined));

  showNotice = (text: string): void => this.show(text, 'notice');

  showError = (error: unknown): void => this.show(this.describe(error), 'error');

  showWarning = (text: string): void => this.show(text, 'warning');

  private show(text: string, kind: Toast['kind']): void {
    const { toasts } = this.provider;
    toasts.set([...toasts.get().filter((other) => other.text !== text), { id: ++this.provider.lastId, text, kind, box: this.box }].slice(-TOASTS_MAX));
  }
}

interface Context {
  /** `undefined` until the user is known. */
  kit: Kit | undefined;
  theme: ChatProviderProps['theme'];
  /** A sentence, if the user is unknown because the first connection fails. */
  failure: string;
}

/** Its value is replaced when a property of the provider that affects rendering changes. */
export const KitContext = createContext<Context | undefined>(undefined);

/** For the components inside a box, which renders them only once there is a kit. */
export const useKit = (): Kit => useContext(KitContext)?.kit as Kit;
