//! The cluster version (`level` in commands and metrics), and the features that it gates.

use std::fmt;

/// The cluster version: the newest behaviour that every node supports.
///
/// A build stores and decides exactly as older releases do until the level is raised. Code tests a named gate such as
/// [`counts_unread`](Self::counts_unread). It never compares with [`NEWEST`](Self::NEWEST) to detect a feature, because that constant
/// changes with every release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(u16);

impl Level {
    /// Release `f3a9132`.
    pub const FIRST: Self = Self(1);
    /// Release `524a827`.
    pub const SECOND: Self = Self(2);
    /// Release `c1c21dc`.
    pub const THIRD: Self = Self(3);
    /// Not released yet.
    pub const FOURTH: Self = Self(4);
    /// The highest level that this build supports.
    pub const NEWEST: Self = Self::FOURTH;

    /// The level with this number, or `None` if this build does not support it.
    pub fn new(number: u16) -> Option<Self> {
        let known = Self::FIRST.0..=Self::NEWEST.0;
        known.contains(&number).then_some(Self(number))
    }

    /// Every level that this build supports, ascending.
    pub fn all() -> impl DoubleEndedIterator<Item = Self> {
        (Self::FIRST.0..=Self::NEWEST.0).map(Self)
    }

    /// Its number, which is also the format of a data directory that may contain its data.
    pub const fn number(self) -> u16 {
        self.0
    }

    /// Whether message shards maintain unread counts.
    #[inline]
    pub fn counts_unread(self) -> bool {
        self.0 >= Self::SECOND.0
    }

    /// Whether replicas compute digests of their state on request.
    #[inline]
    pub fn computes_digests(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether the meta shard records the time of the last backup.
    #[inline]
    pub fn records_backups(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether shards can be placed on a subset of the nodes, moved and added.
    #[inline]
    pub fn places_shards(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether clients can list a group's members.
    #[inline]
    pub fn lists_members(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether shards track changes to users' channel lists.
    #[inline]
    pub fn tracks_lists(self) -> bool {
        self.0 >= Self::SECOND.0
    }

    /// Whether all edges poll the management shards for changes of channel lists.
    #[inline]
    pub fn edges_poll_management(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether management shards store the list update interval of a group.
    #[inline]
    pub fn stores_list_intervals(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether one command can register many users.
    #[inline]
    pub fn registers_in_batches(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether management shards store delivery policies and the visibility of presence.
    #[inline]
    pub fn stores_delivery_policies(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether management shards remove many members in one command.
    #[inline]
    pub fn removes_in_bulk(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether there are capped groups, direct chats and blocks.
    #[inline]
    pub fn caps_groups(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether management shards limit a group's share of each outbox.
    #[inline]
    pub fn limits_outbox_shares(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether all core nodes accept several outbox records in one request.
    #[inline]
    pub fn batches_outboxes(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether management shards index memberships by user.
    #[inline]
    pub fn indexes_memberships(self) -> bool {
        self.0 >= Self::SECOND.0
    }

    /// Whether the drafts and pins of a deleted channel are removed, and its log is purged in larger steps.
    #[inline]
    pub fn scrubs_channels(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether management shards record ended access, so that unread counts survive a change of the way into a channel.
    #[inline]
    pub fn keeps_access_history(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether users can be erased, so that a name may get a new number.
    #[inline]
    pub fn erases_users(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether shards store profiles, titles, topics and app settings.
    #[inline]
    pub fn stores_profiles(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether session shards store devices, the owners of push tokens and sign-outs.
    #[inline]
    pub fn stores_devices(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether shards store notification settings and defaults.
    #[inline]
    pub fn stores_notification_settings(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether shards answer push requests, and store push policies and progress.
    #[inline]
    pub fn supports_push(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether message shards store a message's push text and `silent`.
    #[inline]
    pub fn stores_push_options(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether message shards keep the mentions of a removed message, which personal list updates need.
    #[inline]
    pub fn keeps_removed_mentions(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether shards record events and store webhooks.
    #[inline]
    pub fn records_events(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether the meta shard stores rate limits.
    #[inline]
    pub fn stores_rate_limits(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether a group's creator loses the creator's permissions for good when the app kicks them.
    #[inline]
    pub fn demotes_kicked_creators(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether idempotency keys expire by a monotonic shard clock instead of entry timestamps.
    #[inline]
    pub fn has_shard_clock(self) -> bool {
        self.0 >= Self::SECOND.0
    }

    /// Whether stores record their lineage and nodes compare them, to detect a store that went back in time.
    #[inline]
    pub fn tracks_lineage(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether the meta shard records the ids of former core nodes.
    #[inline]
    pub fn records_past_nodes(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether apps can be deleted, and their token keys added and removed individually.
    #[inline]
    pub fn manages_apps(self) -> bool {
        self.0 >= Self::THIRD.0
    }

    /// Whether Raft membership can change: core nodes are added, replaced or removed, and a node with an emptied disk rejoins.
    #[inline]
    pub fn allows_reconfiguration(self) -> bool {
        self.0 >= Self::SECOND.0
    }

    /// Whether direct messages notify like mentions by name, regardless of the settings for groups.
    #[inline]
    pub fn notifies_direct_chats(self) -> bool {
        self.0 >= Self::FOURTH.0
    }

    /// Whether a bulk removal can end a group's status as large.
    #[inline]
    pub fn resets_large_groups(self) -> bool {
        self.0 >= Self::FOURTH.0
    }

    /// Whether an erasure records an event for each message of another user that it changes.
    #[inline]
    pub fn records_scrubbed_messages(self) -> bool {
        self.0 >= Self::FOURTH.0
    }

    /// Whether an erasure also removes the extension keys with which the user sent a message.
    #[inline]
    pub fn erases_initial_extensions(self) -> bool {
        self.0 >= Self::FOURTH.0
    }

    /// Whether a mention that an edit restores does not notify again.
    #[inline]
    pub fn notifies_mentions_once(self) -> bool {
        self.0 >= Self::FOURTH.0
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_level_is_none() {
        let known: Vec<Level> = (0..=9).filter_map(Level::new).collect();
        assert_eq!(known, [Level::FIRST, Level::SECOND, Level::THIRD, Level::FOURTH]);
        assert!(Level::all().eq(known));
    }
}
