// The screens that greet a user: sign-in, and the pane that shows while no channel is open.
import { AppWindow, Compass, Plus } from 'lucide-react';
import { type ReactElement, useCallback, useEffect, useRef } from 'react';
import { INVALID_INVITATION } from '../../kit/errors.ts';
import { checkName, isSameName } from '../../kit/format.ts';
import { acceptedCode, InvitationHeading } from '../../kit/people/Invitations.tsx';
import { Name } from '../../kit/people/Name.tsx';
import { BrowseGroups, CreateGroup } from '../../kit/sidebar/GroupDialogs.tsx';
import { useStore } from '../../kit/state/store.ts';
import { Field, useSubmit } from '../../kit/ui/Form.tsx';
import { openOverlay } from '../../kit/ui/Overlay.tsx';
import { useLoad } from '../../kit/ui/useLoad.ts';
import { AppError, enter, isDemo, previewInvitation } from './site.ts';
import { navigate, route, urlOf } from './state/route.ts';
import { recentUsers, signIn, wasSignedOut } from './state/session.ts';

export function SignIn(): ReactElement {
  const form = useRef<HTMLFormElement>(null);
  const input = (): HTMLInputElement => form.current?.querySelector('input') as HTMLInputElement;
  const demo = useLoad(isDemo);
  const recent = useStore(recentUsers);
  const view = useStore(route);
  const invitation = typeof view === 'object' && 'code' in view ? view : undefined;
  const preview = useLoad(useCallback(async () => invitation && previewInvitation(invitation), [invitation])).data;
  const { onSubmit, isBusy, error } = useSubmit(async (fields) => {
    const rawText = checkName(fields('name'));
    // User names are case-sensitive, and phones capitalize the first letter.
    const user = recent.includes(rawText) ? rawText : (recent.find((name) => isSameName(name, rawText)) ?? rawText);
    if (/^(all|everyone)$|[@,]/i.test(user)) throw new AppError('A name cannot be “all” or “everyone”, or contain “@” or a comma.');
    const first = await enter(user);
    if (route.get() === 'home') navigate(first);
    if (preview) acceptedCode.set(invitation?.code);
    signIn(user);
  });
  const continueAs = (user: string): void => {
    input().value = user;
    form.current?.requestSubmit();
  };
  useEffect(() => form.current?.querySelector('input')?.focus(), []);
  return (
    <main className="sign-in">
      <form ref={form} className="choose" onSubmit={onSubmit}>
        <img src="/icon.svg" alt="" width={56} height={56} />
        {invitation && preview ? (
          <InvitationHeading group={invitation.group} preview={preview} />
        ) : (
          <>
            <h1>Welcome to throng</h1>
            <p>Group chat without a member limit, running on this machine.</p>
          </>
        )}
        {preview === null && (
          <p className="note" role="alert">
            {INVALID_INVITATION}
          </p>
        )}
        {wasSignedOut.get() && (
          <p className="note" role="alert">
            You were signed out on all devices. Your drafts and unsent messages are kept.
          </p>
        )}
        <Field label="Your name" name="name" autoComplete="nickname" hint="Any name will do. There are no passwords here." required />
        <p className="form-error" role="alert">
          {error || demo.error}
        </p>
        <button type="submit" className="button primary" aria-busy={isBusy}>
          {preview ? 'Join' : 'Start chatting'}
        </button>
        {recent.length > 0 && (
          <div className="recent">
            Continue as
            {recent.map((user) => (
              <button key={user} type="button" className="chip" onClick={() => continueAs(user)}>
                <bdi>{user}</bdi>
              </button>
            ))}
          </div>
        )}
        <p className="hint">
          {demo.data
            ? 'You will join a demo group with 100,000 members. Its bots keep talking, and one of them shows you around.'
            : 'To have somebody to talk to, open a second window with this link and choose another name.'}
        </p>
      </form>
    </main>
  );
}

/** `noopener` gives the new window its own session, and so its own user. */
export const openSecondWindow = (): void => void open(urlOf('home'), '_blank', 'noopener,width=900,height=700');

export function Home({ user }: { user: string }): ReactElement {
  return (
    <main className="home">
      <img src="/icon.svg" alt="" width={64} height={64} />
      <h1>
        Welcome, <Name user={user} />
      </h1>
      <p>Pick a channel on the left, or start with one of these.</p>
      <div className="cards">
        <button type="button" onClick={openSecondWindow}>
          <AppWindow />
          <strong>Open a second window</strong>
          Each window is another user.
        </button>
        <button type="button" onClick={() => openOverlay(<BrowseGroups />)}>
          <Compass />
          <strong>Browse groups</strong>
          Join any open group.
        </button>
        <button type="button" onClick={() => openOverlay(<CreateGroup />)}>
          <Plus />
          <strong>Create a group</strong>
          You will be its moderator.
        </button>
      </div>
    </main>
  );
}
