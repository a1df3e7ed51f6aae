// The results of a search for users, which has no pages.
import type { ReactNode } from 'react';
import { Rows } from './layout.tsx';

export function Matches({ users, incomplete, children }: { users: { user: string }[]; incomplete: boolean; children: (user: string) => ReactNode }) {
  return (
    <>
      <Rows items={users} empty="No name begins like this.">
        {({ user }) => children(user)}
      </Rows>
      {incomplete && <p className="pager">There may be more matches. Type more of the name.</p>}
    </>
  );
}
