// The user's mutes by moderators, as last read in each group that this window has opened.

import { type Kit, useKit } from '../kit.ts';
import { perClient } from './session.ts';
import { Store, useStore } from './store.ts';

const mutes = perClient(() => new Store<ReadonlyMap<string, Date | undefined>>(new Map()));

export function recordMute(kit: Kit, group: string, until: Date | undefined): void {
  if (mutes(kit).get().get(group)?.getTime() !== until?.getTime()) mutes(kit).set(new Map(mutes(kit).get()).set(group, until));
}

export const useIsMuted = (group: string): boolean => {
  const kit = useKit();
  return Number(useStore(mutes(kit)).get(group)) > Date.now();
};
