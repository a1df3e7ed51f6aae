// The parts of the Server API's responses that the console reads. core/api/openapi.json defines them.

/** An optional field, which the API may omit or set to null. */
export type Maybe<T> = T | null | undefined;

export type Paged<Key extends string, Item> = Record<Key, Item[]> & { next: Maybe<string> };

export interface Caller {
  app: string;
  role: Maybe<string>;
  staff: Maybe<string>;
  expires_s: Maybe<number>;
  operations: string[];
}

export interface Attachment {
  id: string;
  name: string;
  media_type: string;
  size: number;
}

export interface Report {
  group: string;
  channel: string;
  place: string;
  sender: Maybe<string>;
  reported_ms: number;
  reporters: { user: Maybe<string>; reason: string }[];
  evidence: Maybe<{ content_type: string; attachments: Attachment[]; versions: { text: Maybe<string>; reported_ms: number; truncated: boolean }[] }>;
}

export interface Message {
  kind: string;
  place: string;
  at_ms: number;
  sender: Maybe<string>;
  text: Maybe<string>;
  hole: Maybe<string>;
  annotations: Maybe<{ attachments?: Attachment[]; edited_ms: Maybe<number> }>;
}

/** The actor and reason of a ban, mute or suspension. */
export interface Attribution {
  by?: Maybe<string>;
  staff: Maybe<string>;
  reason: Maybe<string>;
}

export interface Sanction extends Attribution {
  user: string;
  until_ms: Maybe<number>;
  locked?: boolean;
}

export interface Member {
  user: string;
  roles: string[];
  since: number;
  joined_at_ms: Maybe<number>;
  muted_until_ms: Maybe<number>;
  mute: Maybe<Attribution>;
}

export interface Profile {
  user: string;
  user_number: number;
  display_name: string;
  avatar_url: string;
  data: string;
}

export interface Channel {
  channel: string;
  archived: boolean;
  private: boolean;
}

export interface WordList {
  name: string;
  action: 'reject' | 'mask';
  wildcards: boolean;
  count: number;
  exception_count: number;
  words?: string[];
  exceptions?: string[];
  warnings?: string[];
}

export type Failure = Maybe<{ at_ms: number; text: string }>;

export interface Webhook {
  name: string;
  url: string;
  state: string;
  delivered: number;
  failures: number;
  lag_ms: number;
  missing: number;
  last_error: Failure;
}

export interface Hook {
  name: string;
  url: string;
  on_failure: string;
  calls: number;
  failures: number;
  open_breakers: number;
  last_error: Failure;
}

export interface PushStatus {
  healthy: boolean;
  paused: { all: boolean; providers: string[] };
  providers: { name: string; sent: number; waiting: number; oldest_ms: number; quota: string; failures: { error: string }[] }[];
  workers: { shard: number; state: string; error: Maybe<string> }[];
}

export interface AuditEntry {
  at_ms: number;
  staff: Maybe<string>;
  key: string;
  role: Maybe<string>;
  operation: string;
  target: Record<string, string>;
  users: { user: Maybe<string>; user_number: number }[];
  status: Maybe<number>;
}
