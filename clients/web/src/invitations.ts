// Closed groups and their invitations.
import type { CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import type * as Wire from './wire/schema.ts';
import { randomId } from './writes.ts';

/** The options of {@link Client.createGroup}. */
export interface GroupOptions extends CallOptions {
  /**
   * Whether users need an invitation to join, from the group's first moment. By default the app's setting `private_groups` decides.
   * With `true`, an existing open group is `already_exists`. An older edge or cluster refuses either value with `not_supported`.
   */
  closed?: boolean | undefined;
}

/** Who may join a group. */
export interface JoinPolicy {
  /** Whether {@link Client.join} is refused. */
  closed: boolean;
  /** Whether only the app adds members: the group accepts no invitations, and no member can open it. */
  locked: boolean;
  /** Whether the user has the creator's rights, and so can hand the group over. */
  isCreator: boolean;
}

/** The options of {@link Client.createInvitation}. */
export interface InvitationOptions extends CallOptions {
  /** At most 365 days, rounded up to seconds; by default a week. */
  lifetimeMs?: number | undefined;
  /** The number of joins that it allows, at least 1; by default any number. */
  usesMax?: number | undefined;
}

/** A valid invitation. */
export interface Invitation {
  /** The secret that admits its holder. Pass it on together with the group's name. */
  code: string;
  /** The member who created it; `undefined` for the app. */
  inviter: string | undefined;
  /** Its end, by the cluster's clock. */
  expiresAt: Date;
  /** The number of joins so far. */
  uses: number;
  /** The number of joins that it allows; `undefined` for no limit. */
  usesMax: number | undefined;
}

/** The group to which a code invites. */
export interface InvitationPreview {
  /** Empty if the group has none. */
  title: string;
  /** The number of its members. */
  members: number;
  /** Whether the user is one of them. */
  isMember: boolean;
}

export const invitationOf = ({ code, inviter, expires_ms, uses, uses_max }: Wire.Invitation): Invitation => ({
  code,
  inviter: inviter || undefined,
  expiresAt: new Date(Number(expires_ms)),
  uses,
  usesMax: uses_max || undefined,
});

export async function createInvitation(client: Client, group: string, { lifetimeMs = 0, usesMax, signal }: InvitationOptions): Promise<Invitation> {
  const fields = { group, key: randomId(), lifetime_s: Math.ceil(lifetimeMs / 1_000), uses_max: usesMax };
  return invitationOf((await client.request('CreateInvitation', fields, { signal })).invitations[0] as Wire.Invitation);
}
