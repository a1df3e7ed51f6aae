//! The key ranges that queries and purges scan. The purge queue stores ranges, so the bounds of a purged range are part of the format.

use throng_protocol::cluster::audit::AuditPosition;

use super::*;
use crate::record::UserThreadRecord;

/// A half-open range of keys.
pub type Range = (Bytes, Bytes);

fn range(from: &[u8], to: &[u8]) -> Range {
    (Bytes::copy_from_slice(from), Bytes::copy_from_slice(to))
}

/// The smallest key above one.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    Bytes::from([key, &[0]].concat())
}

/// The keys above `after`, up to and including `last`.
pub(super) fn range_after(after: &[u8], last: &[u8]) -> Range {
    (successor(after), successor(last))
}

/// All keys of a table.
fn table_range(table: u8) -> Range {
    range(&[table], &[table + 1])
}

/// The keys of a table after one; all of them after the empty key.
fn table_after(table: u8, key: &[u8]) -> Range {
    match key {
        [] => table_range(table),
        key => (successor(key), table_range(table).1),
    }
}

/// The keys with a prefix. The next byte must never be 0xff, which holds for UTF-8, enum tags and counters.
pub(super) fn prefixed(prefix: &[u8]) -> Range {
    (Bytes::copy_from_slice(prefix), [prefix, &[0xff]].concat().into())
}

/// The keys that end a prefix with a name above `after`, or with any name.
fn names_after(prefix: &[u8], after: Option<&str>) -> Range {
    let (first, end) = prefixed(prefix);
    let from = after.map(|name| successor(&[prefix, name.as_bytes(), &[0]].concat()));
    (from.unwrap_or(first), end)
}

/// The keys that continue a prefix with a number.
pub(super) fn number_prefix_range(prefix: Key, number: u64) -> Range {
    let bound = |number: u64| Bytes::from([&prefix[..], &number.to_be_bytes()].concat());
    (bound(number), bound(number.saturating_add(1)))
}

/// The keys with a prefix that ends in a name. Replacing its terminator by 1 gives the upper bound.
pub(super) fn name_prefix_range(prefix: &[u8]) -> Range {
    let unterminated = prefix.strip_suffix(&[0]).unwrap_or(prefix);
    (
        Bytes::copy_from_slice(prefix),
        [unterminated, &[1]].concat().into(),
    )
}

/// All records of a group in a table.
pub(super) fn within_group(table: u8, app: &AppId, group: &GroupId) -> Range {
    name_prefix_range(&key!(table, app, group))
}

/// The two key ranges of the purge queue: the records keyed by group, and those keyed by channel.
pub fn purge_queue() -> [Range; 2] {
    [PENDING_PURGE, PENDING_LOG_PURGE].map(table_range)
}

/// The unacknowledged records of all outboxes.
pub fn all_outgoing() -> Range {
    table_range(OUTGOING)
}

/// All outboxes of this shard.
pub fn outboxes() -> Range {
    table_range(OUTBOX)
}

/// A user's entries in the index of reactions.
pub(crate) fn user_reactions(user: UserNumber) -> Range {
    number_prefix_range(key!(USER_REACTION), user.0)
}

/// The marks of the channels with a greater number.
pub(crate) fn unpublished_after(channel: ChannelNumber) -> Range {
    let last = |channel| unpublished(channel, u64::MAX, Seq(u64::MAX));
    range_after(&last(channel), &last(ChannelNumber(u64::MAX)))
}

/// The files that follow one.
pub(crate) fn files_after(after: FileKey) -> Range {
    table_after(FILE, &file(after))
}

/// The files of a channel. They are not in [`of_channel`], because their records outlive its purge.
pub(crate) fn files_of(channel: ChannelNumber) -> Range {
    number_prefix_range(key!(FILE), channel.0)
}

/// The files of a queue that follow one and entered it up to a time.
pub(crate) fn queued_files(queue: Queue, after: Option<(u64, FileKey)>, through_ms: u64) -> Range {
    let (since_ms, first) = after.unwrap_or((0, FileKey::from_numbers([0; 3])));
    let last = queued_file(queue, through_ms, FileKey::from_numbers([u64::MAX; 3]));
    range_after(&queued_file(queue, since_ms, first), &last)
}

/// The keys of [`erased_file`] of one user.
pub(crate) fn erased_files_of(user: UserNumber) -> Range {
    number_prefix_range(key!(ERASED_FILE), user.0)
}

/// The invitations of a group.
pub(crate) fn invitations(group: GroupRef<'_>) -> Range {
    within_group(INVITATION, group.app, group.group)
}

/// The users of all apps whose key is above one.
pub(crate) fn all_users_after(key: &[u8]) -> Range {
    table_after(USER, key)
}

/// The users whose name has a prefix, from a name on.
pub(crate) fn users_with_prefix(app: &AppId, prefix: &str, from: &str) -> Range {
    let (_, to) = prefixed(&key!(USER, app, prefix.as_bytes()));
    (
        Bytes::copy_from_slice(&key!(USER, app, from.max(prefix).as_bytes())),
        to,
    )
}

/// The index entries whose term has a prefix, after a position.
pub(crate) fn name_terms(app: &AppId, prefix: &str, after: Option<(&str, UserNumber)>) -> Range {
    let (first, to) = prefixed(&key!(NAME_TERM, app, prefix.as_bytes()));
    let from = after.map(|(term, number)| successor(&name_term(app, term, number)));
    (from.unwrap_or_default().max(first), to)
}

/// An app's import records whose key has a prefix, after a position.
pub(crate) fn import_records(app: &AppId, prefix: &str, after: Option<&(String, UserNumber)>) -> Range {
    let (first, to) = prefixed(&key!(IMPORT_RECORD, app, prefix.as_bytes()));
    let from = after.map(|(key, user)| successor(&import_record(app, key, *user)));
    (from.unwrap_or_default().max(first), to)
}

/// The entries of an app's audit log that are older than a position.
pub(crate) fn audit_entries(app: &AppId, after: Option<AuditPosition>) -> Range {
    let from = after.map(|after| successor(&audit_entry(app, !after.at_ms, !after.id)));
    let first = || Bytes::copy_from_slice(&audit_entry(app, 0, 0));
    (
        from.unwrap_or_else(first),
        successor(&audit_entry(app, u64::MAX, u64::MAX)),
    )
}

/// A group's bans of users with a greater number.
pub(crate) fn bans_after(group: GroupRef<'_>, after: UserNumber) -> Range {
    range_after(&ban(group, after), &ban(group, UserNumber(u64::MAX)))
}

/// The index entries of the bans that have expired by `now_ms`.
pub(crate) fn expired_bans(now_ms: u64) -> Range {
    range(
        &key!(BAN_EXPIRY, 0_u64),
        &key!(BAN_EXPIRY, now_ms.saturating_add(1)),
    )
}

/// A group's scans.
pub(crate) fn message_scans(group: GroupRef<'_>) -> Range {
    within_group(MESSAGE_SCAN, group.app, group.group)
}

/// The scans of the groups after one, or of all groups.
pub(crate) fn message_scans_after(after: Option<GroupRef<'_>>) -> Range {
    let (first, end) = table_range(MESSAGE_SCAN);
    (after.map_or(first, |group| message_scans(group).1), end)
}

/// All targets of a scan.
pub(crate) fn scan_targets(scan: u64) -> Range {
    number_prefix_range(key!(SCAN_TARGET), scan)
}

/// The lists of deleted channels after a log index.
pub fn deleted_channels_after(index: u64) -> Range {
    range_after(&deleted_channels(index), &deleted_channels(u64::MAX))
}

/// All keys of [`list_settings`] after one; all of them after the empty key.
pub(crate) fn list_settings_after(key: &[u8]) -> Range {
    table_after(LIST_SETTINGS, key)
}

/// The index entries of a channel.
pub(crate) fn settings_index(channel: ChannelNumber) -> Range {
    prefixed(&key!(LIST_SETTINGS_INDEX, channel))
}

/// The index entries of channels with a greater number.
pub(crate) fn settings_index_after(channel: ChannelNumber) -> Range {
    (settings_index(channel).1, table_range(LIST_SETTINGS_INDEX).1)
}

/// The devices of a user.
pub fn devices(user: UserNumber) -> Range {
    prefixed(&key!(DEVICE, user))
}

/// The devices of all users.
pub fn all_devices() -> Range {
    table_range(DEVICE)
}

/// The owners of all push tokens.
pub fn token_owners() -> Range {
    table_range(TOKEN_OWNER)
}

/// The journal after a position.
pub fn journal_after(position: JournalPosition) -> Range {
    table_after(JOURNAL, &journal(position))
}

/// The last erasures of all names and the replaced ones.
pub fn last_erasures() -> Range {
    table_range(ERASURE)
}

/// All unfinished jobs.
pub fn erasure_jobs() -> Range {
    table_range(ERASURE_JOB)
}

/// The references of a stream from a log index on.
pub(crate) fn events_from(stream: Stream, index: u64) -> Range {
    range(&event(stream, index), &event(stream, u64::MAX))
}

/// The references of the streams after one, or of all streams.
pub(crate) fn events_after(stream: Option<Stream>) -> Range {
    let (first, end) = table_range(EVENT);
    (stream.map_or(first, |stream| events_from(stream, 0).1), end)
}

/// The webhooks of an app, or of all apps.
pub(crate) fn webhooks(app: Option<&AppId>) -> Range {
    prefixed(&app.map_or_else(|| key!(WEBHOOK), |app| key!(WEBHOOK, app)))
}

/// The users of an app with a greater name.
pub fn users_after(app: &AppId, after: Option<&UserId>) -> Range {
    names_after(&key!(USER, app), after.map(UserId::as_str))
}

/// Groups of an app with a greater name.
pub fn groups_after(app: &AppId, after: Option<&GroupId>) -> Range {
    names_after(&key!(GROUP, app), after.map(GroupId::as_str))
}

/// Members of a group with a greater number.
pub fn members_after(app: &AppId, group: &GroupId, after: UserNumber) -> Range {
    range_after(
        &member(app, group, after),
        &member(app, group, UserNumber(u64::MAX)),
    )
}

/// All channels of a group.
pub fn channels(app: &AppId, group: &GroupId) -> Range {
    prefixed(&key!(CHANNEL, app, group))
}

/// Channels of a group with a greater name.
pub fn channels_after(app: &AppId, group: &GroupId, after: &ChannelId) -> Range {
    names_after(&key!(CHANNEL, app, group), Some(after.as_str()))
}

/// All message shards that hold channels of a group.
pub fn group_shards(app: &AppId, group: &GroupId) -> Range {
    let last = successor(&group_shard(app, group, ShardId(u32::MAX)));
    range(&group_shard(app, group, ShardId(0)), &last)
}

/// All roles of a group.
pub fn roles(app: &AppId, group: &GroupId) -> Range {
    prefixed(&key!(ROLE, app, group))
}

/// The roles of members with a greater number.
pub fn member_roles_after(app: &AppId, group: &GroupId, after: UserNumber) -> Range {
    let key = |number| member_roles(app, group, number);
    range_after(&key(after), &key(UserNumber(u64::MAX)))
}

/// All access histories of a group.
pub fn access_histories(app: &AppId, group: &GroupId) -> Range {
    within_group(ACCESS_HISTORY, app, group)
}

/// Members on the access list of a channel with a greater number.
pub fn acl_entries_after(app: &AppId, group: &GroupId, channel: ChannelNumber, after: UserNumber) -> Range {
    let key = |number| acl_entry(app, group, channel, number);
    range_after(&key(after), &key(UserNumber(u64::MAX)))
}

/// All user groups of a group.
pub fn user_groups(app: &AppId, group: &GroupId) -> Range {
    prefixed(&key!(USER_GROUP, app, group))
}

/// Members of a user group with a greater number.
pub fn user_group_members_after(
    app: &AppId,
    group: &GroupId,
    principal: PrincipalId,
    after: UserNumber,
) -> Range {
    let key = |number| user_group_member(app, group, principal, number);
    range_after(&key(after), &key(UserNumber(u64::MAX)))
}

/// All purge queue records that are keyed by a group.
pub fn pending_purges(app: &AppId, group: &GroupId) -> Range {
    within_group(PENDING_PURGE, app, group)
}

/// A user's groups in an app with names after `after`.
pub fn memberships_after(
    index: MembershipIndex,
    app: &AppId,
    number: UserNumber,
    after: Option<&GroupId>,
) -> Range {
    names_after(&key!(index as u8, number, app), after.map(GroupId::as_str))
}

/// All members of all groups with a greater key.
pub fn all_members_after(key: &[u8]) -> Range {
    table_after(MEMBER, key)
}

/// The first user's blocks of users after the second.
pub fn blocked_users_after([blocker, after]: [UserNumber; 2]) -> Range {
    range_after(
        &blocked_user([blocker, after]),
        &blocked_user([blocker, UserNumber(u64::MAX)]),
    )
}

/// The tails of all channels with a greater number.
pub fn tails_after(channel: ChannelNumber) -> Range {
    table_after(TAIL, &tail(channel))
}

/// A message's extensions with keys after `after` in byte order; all of them if `after` is empty.
pub fn extensions_after(channel: ChannelNumber, seq: Seq, after: &str) -> Range {
    names_after(
        &key!(EXTENSION, channel, seq),
        Some(after).filter(|after| !after.is_empty()),
    )
}

/// All other channels that quote a message.
pub fn quoted_by(channel: ChannelNumber, seq: Seq) -> Range {
    number_prefix_range(key!(QUOTED_BY, channel), seq.0)
}

/// The [`retained`] keys of the channels with a number above `channel`.
pub fn retained_after(channel: ChannelNumber) -> Range {
    table_after(RETAINED, &retained(channel))
}

/// The records of the messages `from..to` in one side table.
pub(crate) fn side_table(table: u8, channel: ChannelNumber, from: Seq, to: Seq) -> Range {
    range(&key!(table, channel, from), &key!(table, channel, to))
}

/// The fences of a group up to a version.
pub fn fences_through(app: &AppId, group: &GroupId, version: u64) -> Range {
    range(
        &fence(app, group, 0),
        &fence(app, group, version.saturating_add(1)),
    )
}

/// A user's exceptions after a seq.
pub fn exceptions_after(channel: ChannelNumber, user: UserNumber, after: Seq) -> Range {
    range_after(
        &exception(channel, user, after),
        &exception(channel, user, Seq(u64::MAX)),
    )
}

/// The index entries under a name after the seq `after`, up to and including `last`.
pub fn unread_mentions_after(channel: ChannelNumber, name: &str, after: Seq, last: Seq) -> Range {
    range_after(
        &unread_mention(channel, name, after),
        &unread_mention(channel, name, last),
    )
}

/// The key of a user's state in the index of a thread.
pub(crate) fn thread_user_of(
    channel: ChannelNumber,
    root: Seq,
    user: &UserId,
    state: &UserThreadRecord,
) -> Key {
    let rank = match state.follows {
        Some(true) => 1 + u8::from(state.is_participant),
        _ => 0,
    };
    thread_user(channel, root, rank, state.index, user)
}

/// A thread's followers, or its other users.
pub(crate) fn thread_users(channel: ChannelNumber, root: Seq, follows: bool) -> Range {
    let ranks: [u8; 2] = if follows { [1, 3] } else { [0, 1] };
    let [from, to] = ranks.map(|rank| key!(THREAD_USER, channel, root, rank));
    range(&from, &to)
}

/// The users of the threads whose roots precede a seq.
pub(crate) fn thread_users_before(channel: ChannelNumber, root: Seq) -> Range {
    range(&key!(THREAD_USER, channel), &key!(THREAD_USER, channel, root))
}

/// The replies of a thread after a seq.
pub(crate) fn replies_after(channel: ChannelNumber, root: Seq, after: Seq) -> Range {
    range_after(&reply(channel, root, after), &reply(channel, root, Seq(u64::MAX)))
}

/// All keys that seal grants.
pub fn cluster_keys() -> Range {
    table_range(CLUSTER_KEY)
}

/// The apps after one, or all of them.
pub fn apps_after(after: Option<&AppId>) -> Range {
    table_after(APP, &after.map(app).unwrap_or_default())
}

/// The keys of [`app_moderation`] after one app, or all of them.
pub(crate) fn app_moderations_after(after: Option<&AppId>) -> Range {
    names_after(&key!(APP_MODERATION), after.map(AppId::as_str))
}

/// An app's keys of [`group_moderation`] after one group, or all of them.
pub(crate) fn group_moderations_after(app: &AppId, after: Option<&GroupId>) -> Range {
    names_after(&key!(GROUP_MODERATION, app), after.map(GroupId::as_str))
}

/// A group's index entries after a user.
pub(crate) fn followers_after(app: &AppId, group: &GroupId, after: UserNumber) -> Range {
    range_after(
        &follower(app, group, after),
        &follower(app, group, UserNumber(u64::MAX)),
    )
}

/// The settings of all apps.
pub(crate) fn all_app_settings() -> Range {
    table_range(APP_SETTINGS)
}

/// The headings of a group and of all its channels.
pub(crate) fn display_infos(app: &AppId, group: &GroupId) -> Range {
    within_group(DISPLAY_INFO, app, group)
}

/// The profile changes after a position.
pub(crate) fn profile_changes_after(position: u64) -> Range {
    range_after(&profile_change(position), &profile_change(u64::MAX))
}

/// The rounds after those of a key and provider, or all of them.
pub(crate) fn push_rounds_after(after: Option<&(RoundKey, String)>) -> Range {
    let after = after.map(|(key, provider)| push_rounds(key, provider));
    table_after(PUSH_ROUNDS, &after.unwrap_or_default())
}

/// All keys of [`app_rate_limits`].
pub(crate) fn all_app_rate_limits() -> Range {
    prefixed(&[APP_RATE_LIMITS])
}

/// The rules of an app after one, or all of them.
pub(crate) fn rules_after(app: &AppId, after: Option<&(Target, Kind)>) -> Range {
    let all = prefixed(&key!(RULE, app));
    match after {
        Some((target, kind)) => range_after(&rule(app, target, *kind), &all.1),
        None => all,
    }
}

/// The rules of one target.
pub(crate) fn target_rules(app: &AppId, target: &Target) -> Range {
    prefixed(&key!(RULE, app, target))
}

/// The rules of an app that edges enforce.
pub(crate) fn edge_rules(app: &AppId) -> Range {
    prefixed(&key!(EDGE_RULE, app))
}

/// The rules of all channels that have had a name, or of all channels of a group.
pub(crate) fn channel_rules(app: &AppId, group: &GroupId, channel: Option<&ChannelId>) -> Range {
    match channel {
        Some(channel) => prefixed(&key!(CHANNEL_RULE, app, group, channel)),
        None => prefixed(&key!(CHANNEL_RULE, app, group)),
    }
}

/// The last generations of a shard's replicas on all nodes.
pub(crate) fn generations(shard: ShardId) -> Range {
    range(&key!(GENERATION, shard), &key!(GENERATION, shard, u64::MAX))
}

/// The entries of a queue of reports after a position.
pub(crate) fn queued_reports(app: &AppId, group: Option<&GroupId>, after: QueuePosition) -> Range {
    let last = QueuePosition {
        ts: Ts(u64::MAX),
        channel: ChannelNumber(u64::MAX),
        seq: Seq(u64::MAX),
    };
    range_after(
        &queued_report(app, group, after),
        &queued_report(app, group, last),
    )
}

/// All of a user's blocks of hidden messages in a channel, ordered by epoch and block.
pub fn hidden_of(app: &AppId, user: &UserId, channel: ChannelNumber) -> Range {
    range(
        &hidden(app, user, channel, Epoch(0), 0),
        &hidden(app, user, channel, Epoch(u32::MAX), u64::MAX),
    )
}

/// A user's keys in the management tables that have the app after the number.
pub(crate) fn apps_of_user(number: UserNumber) -> [Range; 4] {
    [BLOCKER_APP, MEMBERSHIP, CAPPED_MEMBERSHIP, DIRECT_MEMBERSHIP]
        .map(|table| prefixed(&key!(table, number)))
}

/// The queue of an app's scans for suspended users.
pub(crate) fn app_scans(app: &AppId) -> Range {
    name_prefix_range(&key!(APP_SCAN, app))
}

/// The scans of all apps after one.
pub(crate) fn app_scans_after(after: Option<&AppId>) -> Range {
    let (first, end) = table_range(APP_SCAN);
    (after.map_or(first, |app| app_scans(app).1), end)
}

/// The evidence of an app's reports, oldest first.
pub(crate) fn evidence_of(app: &AppId) -> Range {
    name_prefix_range(&key!(EVIDENCE, app))
}

/// The evidence of all apps after one.
pub(crate) fn evidence_after(after: Option<&AppId>) -> Range {
    let (first, end) = table_range(EVIDENCE);
    (after.map_or(first, |app| evidence_of(app).1), end)
}

/// The history of a user's suspensions.
pub(crate) fn suspensions_of(app: &AppId, number: UserNumber) -> Range {
    number_prefix_range(key!(SUSPENSION, app), number.0)
}

/// The histories of an app's users with a greater number.
pub(crate) fn suspensions_after(app: &AppId, after: UserNumber) -> Range {
    (
        suspensions_of(app, after).1,
        name_prefix_range(&key!(SUSPENSION, app)).1,
    )
}

/// The change log of suspensions after a position.
pub(crate) fn suspension_changes_after(position: Ts) -> Range {
    table_after(SUSPENSION_CHANGE, &suspension_change(position))
}

/// A user's keys in both user indexes. Each range begins with the prefix of its keys.
pub(crate) fn indexed_under(user: &UserRef) -> [Range; 2] {
    [USER_BLOCK, USER_RECORD].map(|table| prefixed(&key!(table, user)))
}

/// The former users of a channel's blocks before one.
pub(crate) fn former_users_before(channel: ChannelNumber, block: Block) -> Range {
    range(&key!(FORMER_USER, channel), &key!(FORMER_USER, channel, block))
}

/// The [`retention_timers`] that have expired, given the times of both clocks.
pub(crate) fn expired_retention_timers(now_ms: [u64; 2]) -> [Range; 2] {
    [0_u8, 1].map(|clock| {
        let end = now_ms[usize::from(clock)].saturating_add(1);
        range(&key!(RETENTION_TIMER, clock), &key!(RETENTION_TIMER, clock, end))
    })
}
