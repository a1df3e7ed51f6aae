// A list with cursor pagination.
import { type ReactNode, useState } from 'react';
import { call, type Params } from '../api/call.ts';
import type { Operation, ResponseOf } from '../api/operations.ts';
import { useLoad } from '../api/query.ts';
import type { Maybe } from '../api/types.ts';
import { Loaded, Rows } from './layout.tsx';

export const PAGE_SIZE = 25;
/** The API may return an empty page before the last one. At most this many are requested to fill a screen. */
const REQUESTS_MAX = 20;

interface Props<Name extends Operation, Item> {
  operation: Name;
  params?: Params;
  items: (response: ResponseOf<Name>) => Item[];
  empty: string;
  children: (item: Item, index: number) => ReactNode;
}

/** Returns to the first page when the operation or its parameters change. */
export function PagedList<Name extends Operation, Item>(props: Props<Name, Item>) {
  return <Pages key={JSON.stringify([props.operation, props.params])} {...props} />;
}

function Pages<Name extends Operation, Item>({ operation, params, items, empty, children }: Props<Name, Item>) {
  // The cursors that led to the current page.
  const [cursors, setCursors] = useState<string[]>([]);
  const query = useLoad(JSON.stringify(cursors), async () => {
    let after = cursors.at(-1);
    for (let requests = 1; ; requests += 1) {
      const response = await call(operation, { ...params, after, limit: PAGE_SIZE });
      const page = { items: items(response), next: (response as { next: Maybe<string> }).next };
      if (page.items.length > 0 || !page.next || requests === REQUESTS_MAX) return page;
      after = page.next;
    }
  });
  const next = query.data?.next;
  return (
    <>
      <Loaded query={query}>
        {(page) => (
          <Rows items={page.items} empty={next || cursors.length > 0 ? 'This page is empty.' : empty}>
            {children}
          </Rows>
        )}
      </Loaded>
      {(next || cursors.length > 0) && (
        <nav className="pager" aria-label="Pages">
          <button type="button" disabled={cursors.length === 0} onClick={() => setCursors(cursors.slice(0, -1))}>
            Previous
          </button>
          <span>Page {cursors.length + 1}</span>
          <button type="button" disabled={!next} onClick={() => next && setCursors([...cursors, next])}>
            Next
          </button>
        </nav>
      )}
    </>
  );
}
