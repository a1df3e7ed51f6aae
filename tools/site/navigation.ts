// The manual's index is the site's navigation: each `##` heading is a section, and each list item an entry.
import { readFileSync } from 'node:fs';
import type { SidebarGroup, SidebarItem } from '@rspress/core';
import type { ListItem } from 'mdast';
import { fromMarkdown } from 'mdast-util-from-markdown';
import { toString as textOf } from 'mdast-util-to-string';

export const INDEX = 'docs/README.md';

/** The sidebar. `route` turns a link of the index into an address of the site. */
export function sidebar(route: (url: string) => string): SidebarGroup[] {
  /** An item is named by the link with which it begins. Without one, it is only a heading for its nested list. */
  function entry({ children: [label, nested] }: ListItem): SidebarGroup | SidebarItem {
    const first = label?.type === 'paragraph' ? label.children[0] : undefined;
    const item = first?.type === 'link' ? { text: textOf(first), link: route(first.url) } : undefined;
    if (nested?.type === 'list') return { text: textOf(label), ...item, collapsed: true, items: nested.children.map(entry) };
    if (!item) throw new Error(`${INDEX}: "${textOf(label)}" must begin with a link, or have a nested list`);
    return item;
  }

  const sections: SidebarGroup[] = [];
  for (const node of fromMarkdown(readFileSync(INDEX, 'utf8')).children) {
    if (node.type === 'heading' && node.depth === 2) sections.push({ text: textOf(node), collapsed: sections.length > 0, items: [] });
    if (node.type === 'list') sections.at(-1)?.items.push(...node.children.map(entry));
  }
  return sections;
}
