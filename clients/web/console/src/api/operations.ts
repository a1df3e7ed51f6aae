// The operations of the Server API that the console calls, by operation id. Paths are relative to `/v1/`.
import type { AuditEntry, Caller, Channel, Hook, Maybe, Member, Message, Paged, Profile, PushStatus, Report, Sanction, Webhook, WordList } from './types.ts';

/** `response` exists only as a type. */
const define = <Response>(method: string, path: string): { method: string; path: string; response?: Response } => ({ method, path });
const get = <Response>(path: string) => define<Response>('GET', path);

const USER = 'users/{user}';
const GROUP = 'groups/{group}';
const CHANNEL = `${GROUP}/channels/{channel}`;
const MESSAGE = `${CHANNEL}/messages/{message}`;

export const OPERATIONS = {
  get_caller: get<Caller>('caller'),
  list_audit_log: get<Paged<'entries', AuditEntry>>('audit-log'),

  list_reports: get<Paged<'reports', Report>>('reports'),
  get_report: get<Report>(`${MESSAGE}/report`),
  get_report_context: get<{ messages: Message[] }>(`${MESSAGE}/report/context`),
  get_report_file_urls: get<{ files: { id: string; url: string }[] }>(`${MESSAGE}/report/files`),
  close_report: define('DELETE', `${MESSAGE}/report`),
  delete_message: define('DELETE', MESSAGE),

  list_users: get<Paged<'users', { user: string }>>('users'),
  search_users: get<{ users: { user: string }[]; incomplete: boolean }>('user-search'),
  query_profiles: define<{ profiles: Profile[] }>('POST', 'profiles/query'),
  list_memberships: get<Paged<'groups', string>>(`${USER}/groups`),
  list_devices: get<{ devices: { name: string; provider: string; language: string; seen_ms: number }[] }>(`${USER}/devices`),
  remove_device: define('DELETE', `${USER}/devices/{device}`),
  sign_out: define('POST', `${USER}/sign-out`),
  list_suspensions: get<Paged<'suspensions', Sanction>>('suspensions'),
  get_suspension: get<Sanction>(`${USER}/suspension`),
  suspend_user: define('PUT', `${USER}/suspension`),
  lift_suspension: define('DELETE', `${USER}/suspension`),
  erase_user: define('DELETE', USER),
  get_erasure: get<{ done: boolean; state: string; messages: boolean; requested_ms: number }>(`${USER}/erasure`),

  list_groups: get<Paged<'groups', string>>('groups'),
  get_group: get<{ members: number; channels: number; creator: Maybe<string>; policy: { join: string } }>(GROUP),
  get_group_profile: get<{ title: string; topic: string }>(`${GROUP}/profile`),
  list_members: get<Paged<'members', Member>>(`${GROUP}/members`),
  search_members: get<{ members: { user: string }[]; incomplete: boolean }>(`${GROUP}/member-search`),
  get_member: get<Member>(`${GROUP}/members/{user}`),
  remove_member: define('DELETE', `${GROUP}/members/{user}`),
  mute_member: define('PUT', `${GROUP}/members/{user}/mute`),
  unmute_member: define('DELETE', `${GROUP}/members/{user}/mute`),
  list_bans: get<Paged<'bans', Sanction>>(`${GROUP}/bans`),
  get_ban: get<Sanction>(`${GROUP}/bans/{user}`),
  ban_user: define('PUT', `${GROUP}/bans/{user}`),
  unban_user: define('DELETE', `${GROUP}/bans/{user}`),
  list_channels: get<Paged<'channels', Channel>>(`${GROUP}/channels`),
  archive_channel: define('PUT', `${CHANNEL}/archive`),
  reopen_channel: define('DELETE', `${CHANNEL}/archive`),
  get_channel_rate_limits: get<{ slow_mode?: { seconds: number; count_only: boolean; source: string } }>(`${CHANNEL}/rate-limits`),
  update_channel_rate_limits: define('PATCH', `${CHANNEL}/rate-limits`),

  list_word_lists: get<{ word_lists: WordList[] }>('moderation/word-lists'),
  get_word_list: get<WordList>('moderation/word-lists/{name}'),
  put_word_list: define<WordList>('PUT', 'moderation/word-lists/{name}'),
  delete_word_list: define('DELETE', 'moderation/word-lists/{name}'),
  get_moderation_policy: get<{ word_lists: string[]; hook: Maybe<string> }>('moderation/policy'),
  set_moderation_policy: define('PUT', 'moderation/policy'),
  check_text: define<{ action: string; text: string }>('POST', 'moderation/check'),

  list_hooks: get<{ hooks: Hook[] }>('moderation/hooks'),
  list_webhooks: get<{ webhooks: Webhook[] }>('webhooks'),
  pause_webhook: define('PUT', 'webhooks/{name}/pause'),
  resume_webhook: define('DELETE', 'webhooks/{name}/pause'),
  get_push_status: get<PushStatus>('push/status'),
  pause_push: define('POST', 'push/pause'),
  resume_push: define('POST', 'push/resume'),
};

export type Operation = keyof typeof OPERATIONS;
export type ResponseOf<Name extends Operation> = Required<(typeof OPERATIONS)[Name]>['response'];
