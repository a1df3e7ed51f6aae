// The user's mutes by moderators, as last read in each group that this window has opened.
import { Store, useStore } from './store.ts';

const mutes = new Store<ReadonlyMap<string, Date | undefined>>(new Map());

export function recordMute(group: string, until: Date | undefined): void {
  if (mutes.get().get(group)?.getTime() !== until?.getTime()) mutes.set(new Map(mutes.get()).set(group, until));
}

export const useIsMuted = (group: string): boolean => Number(useStore(mutes).get(group)) > Date.now();
