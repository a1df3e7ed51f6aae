//! The cluster version (`level` in commands and metrics), and the features that it gates.

use std::fmt;

/// The cluster version: the newest behaviour that every node supports.
///
/// A build stores and decides exactly as older releases do until the level is raised. Code tests a named gate such as
/// [`counts_unread`](Self::counts_unread). It never compares with [`NEWEST`](Self::NEWEST) to detect a feature, because that constant
/// changes with every release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterVersion(u16);

impl ClusterVersion {
    /// Release `f3a9132`.
    pub const V1: Self = Self(1);
    /// Release `524a827`.
    pub const V2: Self = Self(2);
    /// Release `c1c21dc`.
    pub const V3: Self = Self(3);
    /// Release `23fac94`.
    pub const V4: Self = Self(4);
    /// Not released yet.
    pub const V5: Self = Self(5);
    /// The highest level that this build supports.
    pub const NEWEST: Self = Self::V5;

    /// The level with this number, or `None` if this build does not support it.
    pub fn new(number: u16) -> Option<Self> {
        let supported = Self::V1.0..=Self::NEWEST.0;
        supported.contains(&number).then_some(Self(number))
    }

    /// Every level that this build supports, ascending.
    pub fn all() -> impl DoubleEndedIterator<Item = Self> {
        (Self::V1.0..=Self::NEWEST.0).map(Self)
    }

    /// Its number, which is also the format of a data directory that may contain its data.
    pub const fn number(self) -> u16 {
        self.0
    }
}

/// Declares each named gate as a method that is true from its level on.
macro_rules! gates {
    ($($(#[$doc:meta])+ $name:ident: $since:ident;)*) => {
        impl ClusterVersion {$(
            $(#[$doc])+
            #[inline]
            pub fn $name(self) -> bool {
                self.0 >= Self::$since.0
            }
        )*}
    };
}

gates! {
    /// Whether message shards maintain unread counts.
    counts_unread: V2;
    /// Whether replicas compute digests of their state on request.
    computes_digests: V3;
    /// Whether the meta shard records the time of the last backup.
    records_backups: V3;
    /// Whether shards can be placed on a subset of the nodes, moved and added.
    places_shards: V3;
    /// Whether clients can list a group's members.
    lists_members: V3;
    /// Whether shards track changes to users' channel lists.
    tracks_lists: V2;
    /// Whether all edges poll the management shards for changes of channel lists.
    edges_poll_management: V3;
    /// Whether management shards store the list update interval of a group.
    stores_list_intervals: V3;
    /// Whether one command can register many users.
    registers_in_batches: V3;
    /// Whether management shards store delivery policies and the visibility of presence.
    stores_delivery_policies: V3;
    /// Whether management shards remove many members in one command.
    removes_in_bulk: V3;
    /// Whether there are capped groups, direct chats and blocks.
    caps_groups: V3;
    /// Whether management shards limit a group's share of each outbox.
    limits_outbox_shares: V3;
    /// Whether all core nodes accept several outbox records in one request.
    batches_outboxes: V3;
    /// Whether management shards index memberships by user.
    indexes_memberships: V2;
    /// Whether the drafts and pins of a deleted channel are removed, and its log is purged in larger steps.
    scrubs_channels: V3;
    /// Whether management shards record ended access, so that unread counts survive a change of the way into a channel.
    keeps_access_history: V3;
    /// Whether users can be erased, so that a name may get a new number.
    erases_users: V3;
    /// Whether shards store profiles, titles, topics and app settings.
    stores_profiles: V3;
    /// Whether session shards store devices, the owners of push tokens and sign-outs.
    stores_devices: V3;
    /// Whether shards store notification settings and defaults.
    stores_notification_settings: V3;
    /// Whether shards answer push requests, and store push policies and progress.
    supports_push: V3;
    /// Whether message shards store a message's push text and `silent`.
    stores_push_options: V3;
    /// Whether message shards keep the mentions of a removed message, which personal list updates need.
    keeps_removed_mentions: V3;
    /// Whether shards record events and store webhooks.
    records_events: V3;
    /// Whether the meta shard stores rate limits.
    stores_rate_limits: V3;
    /// Whether a group's creator loses the creator's permissions for good when the app kicks them.
    demotes_kicked_creators: V3;
    /// Whether idempotency keys expire by a monotonic shard clock instead of entry timestamps.
    has_shard_clock: V2;
    /// Whether stores record their lineage and nodes compare them, to detect a store that went back in time.
    tracks_lineage: V3;
    /// Whether the meta shard records the ids of former core nodes.
    records_past_nodes: V3;
    /// Whether apps can be deleted, and their token keys added and removed individually.
    manages_apps: V3;
    /// Whether Raft membership can change: core nodes are added, replaced or removed, and a node with an emptied disk rejoins.
    allows_reconfiguration: V2;
    /// Whether direct messages notify like mentions by name, regardless of the settings for groups.
    notifies_direct_chats: V4;
    /// Whether a bulk removal can end a group's status as large.
    resets_large_groups: V4;
    /// Whether an erasure records an event for each message of another user that it changes.
    records_scrubbed_messages: V4;
    /// Whether an erasure also removes the extension keys with which the user sent a message.
    erases_initial_extensions: V4;
    /// Whether a mention that an edit restores does not notify again.
    notifies_mentions_once: V4;
    /// Whether a shard that has lost its quorum can be recovered while the others serve.
    recovers_shards: V4;
    /// Whether management shards store bans, and message shards delete the messages of banned users.
    stores_bans: V4;
    /// Whether message shards store reports.
    stores_reports: V4;
    /// Whether the meta shard stores word lists, pre-send hooks and moderation policies.
    stores_moderation_policies: V4;
    /// Whether `apply` refuses a muted member's new channels, titles, topics and other changes of a group.
    restricts_muted_members: V4;
    /// Whether a block also holds in groups, for presence and for pushes.
    enforces_blocks_everywhere: V4;
    /// Whether message shards store annotations and reactions, and management shards the reactions that a group allows.
    stores_annotations: V4;
    /// Whether message shards index threads and pinned messages.
    indexes_threads: V4;
    /// Whether apps can turn read receipts on, and users can opt out of them.
    shares_receipts: V4;
    /// Whether message shards store uploads and attachments, and the meta shard limits on uploads.
    stores_files: V4;
    /// Whether apps can turn search on.
    supports_search: V4;
    /// Whether message shards import messages with their original times.
    imports_history: V4;
    /// Whether the channels of a retention pass get equal shares of its budget.
    shares_sweep_budget: V4;
    /// Whether management shards store the app of a blocking user, so that a shard recovery can restore the blocked users.
    stores_blocker_apps: V5;
    /// Whether a pre-send hook can opt in to the review of names, titles and topics.
    reviews_names: V5;
    /// Whether word lists can have exceptions and wildcards.
    stores_word_patterns: V5;
    /// Whether a report keeps a copy of its message, and survives the sender's recall and retention.
    keeps_report_evidence: V5;
    /// Whether sanctions store their actor and reason, and the app can lock a ban.
    attributes_sanctions: V5;
    /// Whether the meta shard stores suspensions of users.
    suspends_users: V5;
    /// Whether a ban's cleanup also covers edited messages, extension keys, reactions and reports.
    cleans_up_raids: V5;
    /// Whether retention by count ignores changes, which have a bound per message instead.
    exempts_changes_from_retention: V5;
    /// Whether there is the permission `react`, and the app's extension keys can be protected from members.
    protects_extensions: V5;
    /// Whether users follow threads, mentions in threads count, and a removed root keeps its summary.
    follows_threads: V5;
    /// Whether an edit can make a silent message notify.
    announces_edits: V5;
    /// Whether shards index their records by user, for erasures.
    indexes_users: V5;
    /// Whether channels are queued by the time of their next retention pass.
    schedules_retention: V5;
    /// Whether messages share log entries, and carry their idempotency hashes.
    batches_messages: V5;
    /// Whether groups can be closed from their creation or by a manager, have invitations, and can be handed over.
    stores_invitations: V5;
    /// Whether management shards index the names of their users, and record changes of profiles as events.
    indexes_names: V5;
    /// Whether imports can update messages, name reactors and keep records, and whether the app's changes leave an import's time alone.
    reconciles_imports: V5;
    /// Whether API keys can have a role, and apps an audit log.
    audits_staff: V5;
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_level_is_none() {
        let supported: Vec<ClusterVersion> = (0..=9).filter_map(ClusterVersion::new).collect();
        assert_eq!(
            supported,
            [
                ClusterVersion::V1,
                ClusterVersion::V2,
                ClusterVersion::V3,
                ClusterVersion::V4,
                ClusterVersion::V5
            ]
        );
        assert!(ClusterVersion::all().eq(supported));
    }
}
