// Explains why there is no session, and how to get one.
import { useEffect } from 'react';
import type { SignedOutReason } from './session.ts';

const EXPLANATIONS: Record<SignedOutReason, [title: string, text: string]> = {
  missing: ['Open the console with a link', 'The console has no passwords. You sign in with a personal link, which is valid for up to eight hours.'],
  malformed: ['This link has no staff token', 'The console did not use it. If the link contained an API key, replace that key: it must not reach a browser.'],
  expired: ['Your link has expired', 'A link is valid for up to eight hours.'],
  revoked: ['Your link is no longer valid', 'It was revoked, is incomplete, or belongs to another cluster.'],
  left: ['You are signed out', 'This tab no longer has your token. The link itself stays valid until it expires.'],
};

export function SignedOut({ reason }: { reason: SignedOutReason }) {
  const [title, text] = EXPLANATIONS[reason];
  useEffect(() => {
    document.title = 'throng console';
  }, []);
  return (
    <main className="gate">
      <img src="icon.svg" alt="" width={48} height={48} />
      <h1>{title}</h1>
      <p>{text}</p>
      <p className="detail">Get a new link from your company’s staff portal, or ask an operator to run:</p>
      <code>throng ctl console --cluster DIR --name NAME --role moderator</code>
    </main>
  );
}
