//! Extracts parts from keys. A parser returns `None` for a key of another table.

use super::*;

/// Declares parsers. `fn name(TABLES after SKIPPED) -> PARTS` skips some parts of a key, and returns the next ones.
macro_rules! parsers {
    ($($(#[$doc:meta])* $vis:vis fn $name:ident($($table:ident)|+ $(after $($skipped:ty),+)?) -> $parts:ty;)*) => {$(
        $(#[$doc])*
        $vis fn $name(key: &[u8]) -> Option<$parts> {
            let rest = &mut key.get(1..).filter(|_| matches!(table(key), $($table)|+))?;
            $($(<$skipped>::parse(rest)?;)+)?
            Parse::parse(rest)
        }
    )*};
}

parsers! {
    /// The app of a key of [`app`].
    pub fn app_of(APP) -> AppId;
    /// The name of a key of [`user`].
    pub fn user_name(USER after &str) -> &str;
    /// The name of a key of [`group`].
    pub fn group_name(GROUP after &str) -> &str;
    /// The number of a key of [`member`].
    pub fn member_number(MEMBER after &str, &str) -> UserNumber;
    /// The shard of a key of [`group_shard`].
    pub fn group_shard_of(GROUP_SHARD after &str, &str) -> ShardId;
    /// The name of a key of [`role`].
    pub fn role_name(ROLE after &str, &str) -> &str;
    /// The name of a key of [`user_group`].
    pub fn user_group_name(USER_GROUP after &str, &str) -> &str;
    /// The user of a key of [`acl_entry`] or [`user_group_member`].
    pub fn acl_user_number(ACL_ENTRY | USER_GROUP_MEMBER after &str, &str, u64) -> UserNumber;
    /// The group name in a key of [`membership`].
    pub fn membership_group(MEMBERSHIP | CAPPED_MEMBERSHIP | DIRECT_MEMBERSHIP after u64, &str) -> &str;
    /// The app in a key of [`apps_of_user`].
    pub(crate) fn app_of_user(BLOCKER_APP | MEMBERSHIP | CAPPED_MEMBERSHIP | DIRECT_MEMBERSHIP after u64) -> AppId;
    /// The channel of a key of [`tail`].
    pub fn tail_channel(TAIL) -> ChannelNumber;
    /// The channel and seq of a key of [`entry`].
    pub(crate) fn entry_position(ENTRY) -> (ChannelNumber, Seq);
    /// The seq in a key of [`entry`] or [`change_state`].
    pub fn entry_seq(ENTRY | CHANGE_STATE after u64) -> Seq;
    /// The version of a key of [`fence`].
    pub fn fence_version(FENCE after &str, &str) -> u64;
    /// The message of a key of [`extension`].
    pub(crate) fn extension_position(EXTENSION) -> (ChannelNumber, Seq);
    /// The extension's name in a key of [`extension`].
    pub fn extension_key(EXTENSION after u64, u64) -> &str;
    /// The quoting channel, the original's channel and the original's position in a key of [`quotes`].
    pub(crate) fn parse_quote(QUOTES) -> (ChannelNumber, ChannelNumber, Position);
    /// The quoting channel of a key of [`quoted_by_channel`].
    pub fn quoting_channel(QUOTED_BY after u64, u64) -> ChannelNumber;
    /// The channel of a key of [`retained`].
    pub fn retained_channel(RETAINED) -> ChannelNumber;
    /// The block of a key of [`block`].
    pub fn block_number(BLOCK after u64) -> Block;
    /// The seq in a key of [`exception`].
    pub fn exception_seq(EXCEPTION after u64, u64) -> Seq;
    /// The seq in a key of [`unread_mention`].
    pub fn mentioning_seq(UNREAD_MENTION after u64, &str) -> Seq;
    /// The parts of a key of [`user_thread`].
    pub(crate) fn user_thread_of(USER_THREAD) -> (ChannelNumber, UserId, Seq);
    /// The root in a key of [`thread_user`] or [`reply`].
    pub(crate) fn root_of(THREAD_USER | REPLY after u64) -> Seq;
    /// The name in a key of [`thread_user`].
    pub(crate) fn thread_user_name(THREAD_USER after u64, u64, [u8; 1], u64) -> UserId;
    /// The position of a key of [`journal`].
    pub(crate) fn journal_position(JOURNAL) -> JournalPosition;
    /// The log index of a key of [`deleted_channels`].
    pub(crate) fn deleted_channels_index(DELETED_CHANNELS) -> u64;
    /// The target of a key of [`outgoing`].
    pub(crate) fn outgoing_target(OUTGOING) -> ShardId;
    /// The number of a key of [`outgoing`].
    pub fn outgoing_number(OUTGOING after u32) -> u64;
    /// The target of an outbox key.
    pub fn outbox_target(OUTBOX) -> ShardId;
    /// The source of a key of [`inbox`].
    pub(crate) fn inbox_source(INBOX) -> ShardId;
    /// The epoch in a key of [`hidden`].
    pub fn hidden_epoch(HIDDEN after &str, &str, u64) -> Epoch;
    /// The block of a key of [`hidden`].
    pub fn hidden_block(HIDDEN after &str, &str, u64, u32) -> u64;
    /// The user and group of a key of [`group_settings`].
    pub(crate) fn group_settings_of(GROUP_SETTINGS) -> (UserNumber, AppId, GroupId);
    /// The channel of an index entry.
    pub(crate) fn settings_index_channel(LIST_SETTINGS_INDEX) -> ChannelNumber;
    /// The channel of a key of [`channel_tombstone`].
    pub(crate) fn tombstoned_channel(CHANNEL_TOMBSTONE) -> ChannelNumber;
    /// The user and the name of a key of [`device`].
    pub fn device_of(DEVICE) -> (UserNumber, DeviceId);
    /// The digest of a key of [`token_owner`].
    pub fn token_of(TOKEN_OWNER) -> TokenDigest;
    /// The parts of a key of [`event`].
    pub(crate) fn event_of(EVENT) -> (Stream, u64);
    /// The user of a key of [`ban`].
    pub(crate) fn banned_number(BAN after &str, &str) -> UserNumber;
    /// The code of a key of [`invitation`].
    pub(crate) fn invitation_code(INVITATION after &str, &str) -> &str;
    /// The term and the user of a key of [`name_term`].
    pub(crate) fn name_term_of(NAME_TERM after &str) -> (&str, UserNumber);
    /// The key and the user in a key of [`import_record`].
    pub(crate) fn import_record_of(IMPORT_RECORD after &str) -> (&str, UserNumber);
    /// The channel and seq of a key of [`report`].
    pub(crate) fn report_position(REPORT) -> (ChannelNumber, Seq);
    /// The message of a key of [`annotations`].
    pub(crate) fn annotations_position(ANNOTATIONS) -> (ChannelNumber, Seq);
    /// The inverse of [`file()`].
    pub(crate) fn file_of(FILE) -> FileKey;
    /// The time and the file of a key of [`queued_file`].
    pub(crate) fn queued_file_of(QUEUED_FILE after u64) -> (u64, FileKey);
}

/// The side tables: those with per-message records whose keys, like an entry's, begin with the channel number and the seq.
pub(crate) const SIDE_TABLES: [u8; 3] = [CHANGE_STATE, EXTENSION, QUOTED_BY];

/// The log index of a key of [`mention`] or [`user_mention`]; `None` for any other key.
pub fn mention_index(key: &[u8]) -> Option<u64> {
    match key {
        [MENTION | USER_MENTION, parts @ ..] => Some(u64::from_be_bytes(*parts.last_chunk()?)),
        _ => None,
    }
}

/// The app and group at the start of a key; `None` if it does not start with two valid names.
pub(crate) fn group_of(key: &[u8]) -> Option<(AppId, GroupId)> {
    Parse::parse(&mut key.get(1..)?)
}

/// The message of a key of [`unpublished`]; `None` for any other key.
pub(crate) fn parse_unpublished(key: &[u8]) -> Option<(ChannelNumber, Seq)> {
    let (channel, _, seq): (_, u64, _) = Parse::parse(&mut key.strip_prefix(&[UNPUBLISHED])?)?;
    Some((channel, seq))
}

/// The app and user at the start of a key; `None` if it does not start with two valid names.
pub(crate) fn user_of(key: &[u8]) -> Option<(AppId, UserId)> {
    Parse::parse(&mut key.get(1..)?)
}

/// The number that a key ends with.
pub(crate) fn last_number(key: &[u8]) -> Option<u64> {
    key.last_chunk().copied().map(u64::from_be_bytes)
}

/// The app of a key that begins with one.
pub(crate) fn first_app(key: &[u8]) -> Option<AppId> {
    Parse::parse(&mut key.get(1..)?)
}

/// The seq in a key of a side table; `None` for any other key.
pub(crate) fn side_table_seq(key: &[u8]) -> Option<Seq> {
    let is_side_table = SIDE_TABLES.contains(key.first()?);
    let seq = key.get(9..17).filter(|_| is_side_table)?;
    Some(Seq(u64::from_be_bytes(seq.try_into().ok()?)))
}

/// The parts of a key of [`push_rounds`]; `None` for any other key.
pub(crate) fn push_rounds_of(key: &[u8]) -> Option<(RoundKey, String)> {
    let (app, group) = group_of(key)?;
    let mut parts = key.strip_prefix(&[PUSH_ROUNDS])?.split(|byte| *byte == 0);
    let (kind, provider) = parts.nth(2)?.split_first()?;
    let kind = *RoundKind::ALL.get(usize::from(*kind).checked_sub(1)?)?;
    let provider = std::str::from_utf8(provider).ok()?.to_owned();
    Some((RoundKey { app, group, kind }, provider))
}

/// The channel and the user of a key of [`acl_entry`] or [`log_acl_entry`].
pub(crate) fn parse_acl_entry(key: &[u8]) -> Option<(ChannelNumber, UserNumber)> {
    Parse::parse(&mut &key.last_chunk::<16>()?[..])
}

/// The position that a key of [`queued_report`] ends with.
pub(crate) fn queue_position(key: &[u8]) -> Option<QueuePosition> {
    let (ts, channel, seq) = Parse::parse(&mut &key.last_chunk::<24>()?[..])?;
    Some(QueuePosition { ts, channel, seq })
}

/// The channel and block of a key of [`user_block`]; `None` for any other key.
pub(crate) fn user_block_position(key: &[u8]) -> Option<(ChannelNumber, Block)> {
    Parse::parse(&mut &key.strip_prefix(&[USER_BLOCK])?.last_chunk::<16>()?[..])
}
