import type { Entry } from '@throng/client';
import { useProfile } from '@throng/client/react';
import type { ReactNode } from 'react';

/** A display name or a title, or the plain name if that has no visible character. */
export const label = (text: string | undefined, name: string): string => (text && /[^\s\p{Default_Ignorable_Code_Point}]/u.test(text) ? text : name);

/** A user's display name, or else the user name. `bdi` keeps a right-to-left name from reordering its surroundings. */
export function Name({ user }: { user: string }): ReactNode {
  const { data } = useProfile(user);
  return <bdi title={user}>{label(data?.displayName, user)}</bdi>;
}

/** The sender of a message. A system message has the app's name, which a user may have too, so it gets no profile. */
export function Sender({ message }: { message: Entry }): ReactNode {
  // A message that is withheld from the user has no sender, and the number 0 as well.
  if (!message.sender) return null;
  return message.senderNumber === 0n ? <i>System</i> : <Name user={message.sender} />;
}
