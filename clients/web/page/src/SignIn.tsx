// The sign-in screen, which also shows the group of an invitation link.
import { type ReactElement, type SyntheticEvent, useCallback, useEffect, useRef, useState } from 'react';
import { t } from './language.ts';
import { checkUserName } from './names.ts';
import { describe, enter, isDemo, previewInvitation } from './site.ts';
import { navigate, route } from './state/route.ts';
import { recentUsers, signIn, wasSignedOut } from './state/session.ts';
import { useStore } from './state/store.ts';
import { useLoad } from './useLoad.ts';

export function SignIn(): ReactElement {
  const input = useRef<HTMLInputElement>(null);
  const demo = useLoad(isDemo);
  const recent = useStore(recentUsers);
  const view = useStore(route);
  const invitation = typeof view === 'object' && 'code' in view ? view : undefined;
  const preview = useLoad(useCallback(async () => invitation && previewInvitation(invitation), [invitation])).data;
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState('');
  const enterAs = async (typed: string): Promise<void> => {
    const name = checkUserName(typed);
    // User names are case-sensitive, and phones capitalize the first letter.
    const user = recent.includes(name) ? name : (recent.find((other) => other.toLowerCase() === name.toLowerCase()) ?? name);
    const first = await enter(user);
    if (route.get() === 'home') navigate(first);
    if (invitation && preview) route.set({ ...invitation, isAccepted: true });
    signIn(user);
  };
  const submit = (event: SyntheticEvent, name: string): void => {
    event.preventDefault();
    if (isBusy) return;
    setBusy(true);
    setError('');
    enterAs(name)
      .catch((failure) => setError(describe(failure)))
      .finally(() => setBusy(false));
  };
  useEffect(() => input.current?.focus(), []);
  const members = preview?.members === 1 ? t('1 member') : t('{count} members', { count: preview?.members.toLocaleString() ?? '' });
  return (
    <main className="sign-in">
      <form className="choose" onSubmit={(event) => submit(event, input.current?.value ?? '')}>
        <img src="/icon.svg" alt="" width={56} height={56} />
        <h1 dir="auto">{preview ? preview.title || invitation?.group : t('Welcome to throng')}</h1>
        <p>{preview ? t('You are invited to this group of {members}.', { members }) : t('Group chat without a member limit, running on this machine.')}</p>
        {preview === null && (
          <p className="note" role="alert">
            {t('This invitation link is not valid. It may have expired, or have been used up or revoked. Ask for a new one.')}
          </p>
        )}
        {wasSignedOut.get() && (
          <p className="note" role="alert">
            {t('You were signed out on all devices. Your drafts and unsent messages are kept.')}
          </p>
        )}
        <label>
          <span>{t('Your name')}</span>
          <input ref={input} dir="auto" name="name" autoComplete="nickname" required />
          <small>{t('Any name will do. There are no passwords here.')}</small>
        </label>
        <p className="form-error" role="alert">
          {error || demo.error}
        </p>
        <button type="submit" className="primary" aria-busy={isBusy}>
          {t(preview ? 'Join' : 'Start chatting')}
        </button>
        {recent.length > 0 && (
          <div className="recent">
            {t('Continue as')}
            {recent.map((user) => (
              <button key={user} type="button" className="chip" onClick={(event) => submit(event, user)}>
                <bdi>{user}</bdi>
              </button>
            ))}
          </div>
        )}
        <p className="hint">
          {demo.data
            ? t('You will join a demo group with 100,000 members. Its bots keep talking, and one of them shows you around.')
            : t('To have somebody to talk to, open a second window with this link and choose another name.')}
        </p>
      </form>
    </main>
  );
}
