// The building blocks of a screen.
import { ChevronLeft } from 'lucide-react';
import type { ReactNode } from 'react';
import { type Query, refresh } from '../api/query.ts';

interface Titled {
  title: ReactNode;
  detail?: ReactNode;
  actions?: ReactNode;
  children?: ReactNode;
}

export function Screen({ title, detail, actions, back, children }: Titled & { back?: [label: string, href: string] }) {
  return (
    <>
      <header className="heading">
        {back && (
          <a className="back" href={back[1]}>
            <ChevronLeft size={16} /> {back[0]}
          </a>
        )}
        <div className="summary">
          <h1>{title}</h1>
          {detail && <p className="detail">{detail}</p>}
        </div>
        <div className="actions">{actions}</div>
      </header>
      {children}
    </>
  );
}

export function Card({ title, actions, children }: Partial<Titled>) {
  return (
    <section className="card">
      {title && (
        <header>
          <h2>{title}</h2>
          <div className="actions">{actions}</div>
        </header>
      )}
      {children}
    </section>
  );
}

export function Row({ icon, title, detail, actions, children }: Titled & { icon?: ReactNode }) {
  return (
    <li className="row">
      {icon}
      <div className="summary">
        <div className="title">{title}</div>
        {children}
        {detail && <p className="detail">{detail}</p>}
      </div>
      <div className="actions">{actions}</div>
    </li>
  );
}

export function Rows<Item>({ items, empty, children }: { items: Item[]; empty: string; children: (item: Item, index: number) => ReactNode }) {
  return items.length === 0 ? <p className="empty">{empty}</p> : <ul>{items.map(children)}</ul>;
}

export type Tone = 'neutral' | 'good' | 'warning' | 'danger';

export function Badge({ tone = 'neutral', children }: { tone?: Tone; children: ReactNode }) {
  return <span className={`badge ${tone}`}>{children}</span>;
}

export function Notice({ tone, children }: { tone: Tone; children: ReactNode }) {
  return (
    <div className={`notice ${tone}`} role={tone === 'danger' ? 'alert' : 'status'}>
      {children}
    </div>
  );
}

export function Tabs({ tabs, current }: { tabs: Record<string, string>; current: string }) {
  return (
    <nav className="tabs" aria-label="Sections">
      {Object.entries(tabs).map(([label, href]) => (
        <a key={label} href={href} aria-current={href === current ? 'page' : undefined}>
          {label}
        </a>
      ))}
    </nav>
  );
}

interface LoadedProps<T> {
  query: Query<T>;
  /** Shown in place of an error for status 404. With null, nothing is shown for that status or while loading. */
  missing?: string | null;
  children: (data: T) => ReactNode;
}

/** Renders a query's data, its error, or a placeholder while it loads. */
export function Loaded<T>({ query: { data, error }, missing, children }: LoadedProps<T>) {
  if (error?.status === 404 && missing !== undefined) return missing && <p className="empty">{missing}</p>;
  if (!error && data === undefined) {
    return (
      <p className="empty" aria-busy="true" hidden={missing === null}>
        Loading…
      </p>
    );
  }
  return (
    <>
      {error && (
        <Notice tone="danger">
          <p>{error.message}</p>
          <button type="button" onClick={refresh}>
            Try again
          </button>
        </Notice>
      )}
      {data !== undefined && children(data)}
    </>
  );
}
