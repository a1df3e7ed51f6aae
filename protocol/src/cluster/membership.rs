//! Responses of management shards that list a user's groups.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::notify::stored::GroupDefaults;
use super::{Grant, GroupKind};
use crate::cluster::encoding::Since;
use crate::model::ids::{ChannelId, ChannelNumber, GroupId, ShardId, UserId};

/// Most channels that one answer names with the groups of a user; a group more is not begun then.
pub const MEMBERSHIP_CHANNELS_MAX: usize = 10_000;

/// Bytes of titles after which a reply begins no further group. The last one may add 2.5 MB, which still fits a cluster frame.
pub const MEMBERSHIP_TITLE_BYTES_MAX: usize = 1024 * 1024;

/// The channels of a row request, by group.
pub type NamedChannels = BTreeMap<GroupId, BTreeSet<ChannelId>>;

/// Most groups in [`Selection::Named`]: those of one inbox page.
pub const SELECTED_GROUPS_MAX: usize = super::inbox::INBOX_PAGE_MAX;

/// The groups that a read of memberships selects. Each kind has its own index, so the other kinds cost nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// All kinds.
    #[default]
    All,
    /// Super groups.
    Super,
    /// All but direct chats.
    NoDirect,
    /// At most [`SELECTED_GROUPS_MAX`] groups of any kind, by point lookups.
    Named(BTreeSet<GroupId>),
}

/// A group that a user is in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The group.
    pub group: GroupId,
    /// When the user became a member, Unix milliseconds; 0 where nobody wrote it down.
    pub since_ms: u64,
    /// What the user may read there, if that was asked for.
    pub open: Option<OpenGroup>,
}

impl Membership {
    /// The membership with only the named channels; `None` if it has none of them.
    pub fn restricted_to(mut self, named: &NamedChannels) -> Option<Self> {
        let (named, open) = (named.get(&self.group)?, self.open.as_mut()?);
        open.channels.retain(|place| named.contains(&place.channel));
        (!open.channels.is_empty()).then_some(self)
    }
}

/// What a member may read of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenGroup {
    /// By what right.
    pub grant: Grant,
    /// The channels that let the member in.
    pub channels: Vec<ChannelPlace>,
    /// The group's title; empty unless it has one and titles were requested.
    #[serde(with = "Since::<3>")]
    pub title: String,
    /// The group's notification defaults.
    #[serde(with = "Since::<3>")]
    pub defaults: GroupDefaults,
    /// The interval between list updates of the group, in seconds; 0 for the default. A change raises the group's version.
    #[serde(with = "Since::<3>")]
    pub list_interval_s: u8,
    /// The group's kind. A change raises the group's version.
    #[serde(with = "Since::<3>")]
    pub kind: GroupKind,
    /// The other user of a direct chat, or [`erased_user`](super::erased_user).
    #[serde(with = "Since::<3>")]
    pub peer: Option<UserId>,
}

/// A channel that lets a member in, and where its log is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelPlace {
    /// The channel.
    pub channel: ChannelId,
    /// Its number.
    pub number: ChannelNumber,
    /// The message shard that holds its log.
    pub shard: ShardId,
    /// Whether only members on its access list get in.
    pub private: bool,
    /// When the member's uninterrupted access began, Unix milliseconds; 0 for a channel that was never private, and where it is unknown.
    pub since_ms: u64,
    /// Its title; empty unless it has one and titles were requested.
    #[serde(with = "Since::<3>")]
    pub title: String,
}

/// Groups of a user, in the order of their names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memberships {
    /// The groups.
    pub groups: Vec<Membership>,
    /// Whether there are more after the last.
    pub more: bool,
}

impl Memberships {
    /// The first groups of all shards, at most `limit`. A shard that has more may have one right after its last.
    pub fn join(shards: Vec<Self>, limit: usize) -> Self {
        let ends = shards.iter().filter(|shard| shard.more);
        let ends = ends.filter_map(|shard| shard.groups.last().map(|last| last.group.clone()));
        let (end, mut more) = (ends.min(), shards.iter().any(|shard| shard.more));
        let mut groups: Vec<Membership> = shards.into_iter().flat_map(|shard| shard.groups).collect();
        groups.sort_unstable_by(|one, other| one.group.cmp(&other.group));
        if let Some(end) = end {
            groups.retain(|found| found.group <= end);
        }
        more |= groups.len() > limit;
        groups.truncate(limit);
        Self { groups, more }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(names: &[&str], more: bool) -> Memberships {
        let membership = |name: &&str| Membership {
            group: GroupId::new(name).unwrap(),
            since_ms: 0,
            open: None,
        };
        let groups = names.iter().map(membership).collect();
        Memberships { groups, more }
    }

    #[test]
    fn the_answers_of_shards_are_one_list_without_a_gap() {
        let joined = |shards, limit| {
            let joined = Memberships::join(shards, limit);
            let names: Vec<String> = joined
                .groups
                .iter()
                .map(|found| found.group.to_string())
                .collect();
            (names.concat(), joined.more)
        };
        let both = |more| vec![shard(&["a", "d"], more), shard(&["b", "c", "e"], false)];
        assert_eq!(joined(both(false), 9), ("abcde".to_owned(), false));
        assert_eq!(joined(both(false), 5), ("abcde".to_owned(), false));
        assert_eq!(joined(both(false), 3), ("abc".to_owned(), true));
        // The first shard may have one between d and e.
        assert_eq!(joined(both(true), 9), ("abcd".to_owned(), true));
        assert_eq!(joined(Vec::new(), 9), (String::new(), false));
    }
}
