// DOM helpers. User content always becomes text nodes, never markup.

type Props = Record<string, unknown>;
type Child = Node | string | undefined | false;

/** Frames stop in a hidden page, but its title goes on. */
const UNSEEN_MS = 200;

/** An element with properties, listeners (`onclick`) and children. */
export function h<Name extends keyof HTMLElementTagNameMap>(name: Name, props: Props = {}, ...children: Child[]): HTMLElementTagNameMap[Name] {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(props)) {
    if (value === undefined || value === false) continue;
    if (key.startsWith('on') || key in element) Object.assign(element, { [key]: value });
    else element.setAttribute(key, value === true ? '' : String(value));
  }
  element.append(...children.filter((child): child is Node | string => child !== undefined && child !== false));
  return element;
}

/** Something that is shown by a key, and made anew when its state has changed. */
export interface Item {
  key: string;
  state: string;
  make(): HTMLElement;
}

/** Makes an element like another one. What is pressed or has the focus stays there. */
function like(element: HTMLElement, made: HTMLElement): void {
  for (const { name } of [...element.attributes]) if (!made.hasAttribute(name)) element.removeAttribute(name);
  // A style that is set as an attribute would be refused, as that of a stranger.
  for (const { name, value } of made.attributes) if (name !== 'style' && element.getAttribute(name) !== value) element.setAttribute(name, value);
  if (element.style.cssText !== made.style.cssText) element.style.cssText = made.style.cssText;
  element.onclick = made.onclick;
  const before = [...element.childNodes];
  const after = [...made.childNodes];
  after.forEach((child, place) => {
    const known = before[place];
    if (!known) element.append(child);
    else if (known instanceof HTMLElement && child instanceof HTMLElement && known.tagName === child.tagName) like(known, child);
    else if (!known.isEqualNode(child)) known.replaceWith(child);
  });
  for (const left of before.slice(after.length)) left.remove();
}

/** Shows items in order. What has the same key stays the same element. */
export function show(parent: HTMLElement, items: Item[]): void {
  const before = new Map([...parent.children].map((child) => [(child as HTMLElement).dataset['key'], child as HTMLElement]));
  let at: Element | null = parent.firstElementChild;
  for (const item of items) {
    let element = before.get(item.key);
    before.delete(item.key);
    if (!element || element.dataset['state'] !== item.state) {
      const made = item.make();
      made.dataset['key'] = item.key;
      made.dataset['state'] = item.state;
      if (element) like(element, made);
      else element = made;
    }
    if (element === at) at = at.nextElementSibling;
    else parent.insertBefore(element, at);
  }
  for (const left of before.values()) left.remove();
}

/** Does something once for all that happens until the next frame, or soon where nobody looks. */
export function gathered(work: () => void): () => void {
  let isAwaited = false;
  return () => {
    if (isAwaited) return;
    isAwaited = true;
    const run = (): void => {
      if (isAwaited) work();
      isAwaited = false;
    };
    requestAnimationFrame(run);
    setTimeout(run, UNSEEN_MS);
  };
}

/** A colour for a name. */
export function hue(name: string): string {
  let hash = 7;
  for (const letter of name) hash = (hash * 31 + (letter.codePointAt(0) ?? 0)) % 360;
  return `--hue: ${hash}`;
}

const time = new Intl.DateTimeFormat(undefined, { timeStyle: 'short' });
const day = new Intl.DateTimeFormat(undefined, { dateStyle: 'full' });

export const timeOf = (ms: number): string => time.format(ms);
export const dayOf = (ms: number): string => day.format(ms);
