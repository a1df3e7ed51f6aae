// The frame of the console: the session, the navigation and the choice of screen.
import { Activity, Flag, LogOut, MessagesSquare, ScrollText, SpellCheck, Users as UsersIcon } from 'lucide-react';
import { useEffect, useRef } from 'react';
import { AuditLog } from './AuditLog.tsx';
import { Permissions, useQuery } from './api/query.ts';
import type { Caller } from './api/types.ts';
import { formatTime, humanize } from './format.ts';
import { Groups } from './groups/Groups.tsx';
import { Reports } from './reports/Reports.tsx';
import { href, route } from './route.ts';
import { SignedOut } from './SignedOut.tsx';
import { Status } from './Status.tsx';
import { session, signOut } from './session.ts';
import { useStore } from './store.ts';
import { Loaded, Screen } from './ui/layout.tsx';
import { Toast } from './ui/Toast.tsx';
import { Users } from './users/Users.tsx';
import { WordLists } from './word-lists/WordLists.tsx';

const SECTIONS = [
  { id: 'reports', label: 'Reports', Icon: Flag, needs: 'list_reports', Content: Reports },
  { id: 'users', label: 'Users', Icon: UsersIcon, needs: 'list_users', Content: Users },
  { id: 'groups', label: 'Groups', Icon: MessagesSquare, needs: 'list_groups', Content: Groups },
  { id: 'word-lists', label: 'Word lists', Icon: SpellCheck, needs: 'list_word_lists', Content: WordLists },
  { id: 'status', label: 'Status', Icon: Activity, needs: 'list_webhooks', Content: Status },
  { id: 'audit-log', label: 'Audit log', Icon: ScrollText, needs: 'list_audit_log', Content: AuditLog },
];

export function App() {
  const current = useStore(session);
  // The key discards everything that was loaded with a previous token.
  return current.token === null ? <SignedOut reason={current.reason} /> : <SignedIn key={current.token} />;
}

function SignedIn() {
  const query = useQuery('get_caller');
  if (query.data) return <Frame caller={query.data} />;
  return (
    <main className="gate">
      <Loaded query={query}>{() => null}</Loaded>
    </main>
  );
}

function Frame({ caller }: { caller: Caller }) {
  const { path, query } = useStore(route);
  const [id = 'reports', ...rest] = path;
  const sections = SECTIONS.filter(({ needs }) => caller.operations.includes(needs));
  const section = sections.find((section) => section.id === id);
  const main = useRef<HTMLElement>(null);
  const address = href(path);

  // biome-ignore lint/correctness/useExhaustiveDependencies: every navigation resets the focus and the scroll position, as a page load does.
  useEffect(() => {
    document.title = `${section?.label ?? 'Not available'} · throng console`;
    if (!main.current?.contains(document.activeElement)) main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [address]);

  return (
    <Permissions.Provider value={caller.operations}>
      <div className="frame">
        <header className="sidebar">
          <div className="brand">
            <img src="icon.svg" alt="" width={32} height={32} />
            <p>
              <strong>throng console</strong>
              <small>
                App: <bdi>{caller.app}</bdi>
              </small>
            </p>
          </div>
          <nav aria-label="Console">
            {sections.map(({ id, label, Icon }) => (
              <a key={id} href={href([id])} aria-current={id === section?.id ? 'page' : undefined}>
                <Icon size={18} /> {label}
              </a>
            ))}
          </nav>
          <div className="account">
            <p>
              <bdi>{caller.staff}</bdi>
              <small>{humanize(caller.role ?? '')}</small>
              {caller.expires_s && <small className="expiry">Until {formatTime(caller.expires_s * 1_000)}</small>}
            </p>
            <button type="button" aria-label="Sign out" title="Sign out" onClick={() => signOut('left')}>
              <LogOut size={18} />
            </button>
          </div>
        </header>
        <main ref={main} tabIndex={-1}>
          {section ? (
            <section.Content path={rest} query={query} />
          ) : (
            <Screen title="Not available" detail="This page does not exist, or your role cannot open it." />
          )}
        </main>
        <Toast />
      </div>
    </Permissions.Provider>
  );
}
