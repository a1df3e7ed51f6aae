import { useProfile } from '@throng/client/react';
import type { ReactNode } from 'react';

/** A user's display name, or else the user name. `bdi` keeps a right-to-left name from reordering its surroundings. */
export function Name({ user }: { user: string }): ReactNode {
  const { data } = useProfile(user);
  return <bdi title={user}>{data?.displayName || user}</bdi>;
}
