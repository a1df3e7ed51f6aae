//! Keys that no declaration generates: prefixes, index entries of other keys, and keys whose table depends on an argument.

use throng_protocol::cluster::{GroupKind, NamedRule};
use throng_protocol::rate_limit::Rule;

use super::*;

/// The index of users' groups of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum MembershipIndex {
    /// Super groups.
    Super = MEMBERSHIP,
    /// Capped groups other than direct chats.
    Capped = CAPPED_MEMBERSHIP,
    /// Direct chats.
    Direct = DIRECT_MEMBERSHIP,
}

impl MembershipIndex {
    pub(crate) const ALL: [Self; 3] = [Self::Super, Self::Capped, Self::Direct];
}

impl From<GroupKind> for MembershipIndex {
    fn from(kind: GroupKind) -> Self {
        match kind {
            GroupKind::Super => Self::Super,
            GroupKind::Capped(_) => Self::Capped,
            GroupKind::Direct => Self::Direct,
        }
    }
}

/// One user's reaction to a message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reactor {
    pub channel: ChannelNumber,
    pub seq: Seq,
    /// The [generation](crate::record::ReactionCountEntry::generation) that identifies the reaction.
    pub generation: u64,
    pub user: UserNumber,
}

impl Reactor {
    pub(crate) fn new(channel: ChannelNumber, seq: Seq, generation: u64, user: UserNumber) -> Self {
        Self {
            channel,
            seq,
            generation,
            user,
        }
    }

    /// The inverse of [`Self::key`] and of [`Self::index_key`]; `None` for any other key.
    pub(crate) fn from_key(key: &[u8]) -> Option<Self> {
        let parts = &mut key.get(1..)?;
        let ((channel, seq, generation), user) = match table(key) {
            REACTOR => Parse::parse(parts)?,
            USER_REACTION => Parse::parse(parts).map(|(user, reaction)| (reaction, user))?,
            _ => return None,
        };
        Some(Self::new(channel, seq, generation, user))
    }

    pub(crate) fn key(self) -> Key {
        reactor(self.channel, self.seq, self.generation, self.user)
    }

    /// The entry in the index by user.
    pub(crate) fn index_key(self) -> Key {
        user_reaction(self.user, self.channel, self.seq, self.generation)
    }

    /// The later reactors of the same reaction.
    pub(crate) fn successors(self) -> Range {
        let user = UserNumber(u64::MAX);
        range_after(&self.key(), &Self { user, ..self }.key())
    }

    /// The record of the purge queue for a range that starts at this reaction.
    pub(crate) fn purge_key(self) -> Key {
        key!(PENDING_LOG_PURGE, self.channel, self.seq, self.generation)
    }
}

/// A file whose first deletion the erasure of its uploader awaits.
pub(crate) fn erased_file(file: FileKey) -> Key {
    key!(ERASED_FILE, file.user, file.channel, file.id)
}

/// The index entry of the key of a [`ban`] that ends at `until_ms`; `None` for a permanent ban.
pub(crate) fn ban_expiry(ban: &[u8], until_ms: u64) -> Option<Key> {
    let parts = ban.strip_prefix(&[BAN]).filter(|_| until_ms != 0)?;
    Some(Key::from_vec([&key!(BAN_EXPIRY, until_ms)[..], parts].concat()))
}

/// The inverse of [`ban_expiry`].
pub(crate) fn ban_of_expiry(key: &[u8]) -> Option<Key> {
    let parts = key.strip_prefix(&[BAN_EXPIRY])?.get(8..)?;
    Some(Key::from_vec([&[BAN][..], parts].concat()))
}

/// The index entry of a key of [`list_settings`]; `None` for any other key.
pub fn to_settings_index(key: &[u8]) -> Option<Key> {
    let (names, channel) = key.strip_prefix(&[LIST_SETTINGS])?.split_last_chunk::<8>()?;
    Some(Key::from_vec(
        [&[LIST_SETTINGS_INDEX][..], &channel[..], names].concat(),
    ))
}

/// The inverse of [`to_settings_index`].
pub(crate) fn from_settings_index(key: &[u8]) -> Option<Key> {
    let (channel, names) = key
        .strip_prefix(&[LIST_SETTINGS_INDEX])?
        .split_first_chunk::<8>()?;
    Some(Key::from_vec(
        [&[LIST_SETTINGS][..], names, &channel[..]].concat(),
    ))
}

/// An erasure with messages that a later one under the same name has replaced. Its number stands in for the digest.
pub(crate) fn replaced_erasure(number: UserNumber) -> Key {
    erasure(NameDigest(u128::from(number.0).to_be_bytes()))
}

/// The prefix of a stream's references.
pub(crate) fn events_of(stream: Stream) -> Key {
    key!(EVENT, stream)
}

/// Like [`role`], for a name that is known to be valid.
pub(crate) fn role_named(app: &AppId, group: &GroupId, role: &str) -> Key {
    key!(ROLE, app, group, role)
}

/// An entry of the index from users to their groups.
pub fn membership(index: MembershipIndex, app: &AppId, group: &GroupId, number: UserNumber) -> Key {
    key!(index as u8, number, app, group)
}

/// The [`membership`] key for a [`member`] key, assuming a super group; `None` for any other key.
pub fn membership_of(member: &[u8]) -> Option<Key> {
    let (group, number) = member.strip_prefix(&[MEMBER])?.split_last_chunk::<8>()?;
    Some(Key::from([&[MEMBERSHIP], &number[..], group].concat()))
}

/// The key prefix of a user's exceptions in a channel; only the seq follows it.
pub fn exceptions(channel: ChannelNumber, user: UserNumber) -> Key {
    key!(EXCEPTION, channel, user)
}

/// The floor of all generations of replicas.
pub fn generation_floor() -> Key {
    key!(GENERATION)
}

/// The index entry that belongs to a key of [`group_settings`]; `None` for any other key.
pub(crate) fn follower_of(key: &[u8]) -> Option<Key> {
    group_settings_of(key).map(|(number, app, group)| follower(&app, &group, number))
}

/// The key of a rule, and those of its copies in the indexes.
pub fn rule_copies(app: &AppId, named_rule: &NamedRule) -> impl Iterator<Item = Key> + use<> {
    let Rule { ref target, kind, .. } = named_rule.rule;
    let for_edges = kind.is_per_edge().then(|| edge_rule(app, target, kind));
    let by_name = named_rule
        .names
        .as_ref()
        .map(|names| channel_rule(app, &names.group, &names.channel, target, kind));
    [Some(rule(app, target, kind)), for_edges, by_name]
        .into_iter()
        .flatten()
}

/// The entry of a report in the queue of its group or, without one, of its app.
#[doc(hidden)]
pub fn queued_report(app: &AppId, group: Option<&GroupId>, position: QueuePosition) -> Key {
    match group {
        Some(group) => group_report(app, group, position),
        None => app_report(app, position),
    }
}

/// The key of [`user_block`] that a key of [`former_user`] leads to; `None` for any other key.
pub(crate) fn user_block_of_former(key: &[u8]) -> Option<Key> {
    let (position, user) = key.strip_prefix(&[FORMER_USER])?.split_at_checked(16)?;
    Some(key!(USER_BLOCK, user, position))
}

/// The keys of a channel's timers. Clock 0 is the leader's, and 1 the shard clock.
pub(crate) fn retention_timers(
    channel: ChannelNumber,
    timers: &crate::record::RetainedRecord,
) -> impl Iterator<Item = Key> + use<> {
    let clocks = [(0, timers.due_ms), (1, timers.tombstones_due_ms)].into_iter();
    clocks.filter_map(move |(clock, due_ms)| Some(retention_timer(clock, due_ms?, channel)))
}
