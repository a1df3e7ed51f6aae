//! The schema: the tables of all shards, and their keys. A key is a one-byte table tag, then the key's parts.
//!
//! `keys/tables.rs` declares each table once. Its key builder is generated from the declaration, and purges, erasure and both
//! recoveries take their lists of tables from it. `docs/develop/recipes.md` shows how to add one.

#[macro_use]
mod declare;
mod derived;
mod parsers;
mod parts;
mod ranges;
mod references;
#[doc(hidden)]
pub mod schema;
mod tables;

use bytes::Bytes;
use smallvec::SmallVec;
use throng_protocol::block::Block;
use throng_protocol::cluster::NameDigest;
use throng_protocol::cluster::inbox::JournalPosition;
use throng_protocol::cluster::reports::QueuePosition;
use throng_protocol::device::TokenDigest;
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, DeviceId, Epoch, FileId, GroupId, GroupRef, NodeId,
    Position, PrincipalId, RoleId, Seq, ShardId, Ts, UserGroupId, UserId, UserNumber,
};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;
use throng_protocol::push::{RoundKey, RoundKind};
use throng_protocol::rate_limit::{Kind, Target};

use self::parts::{Parse, Part};
use crate::record::{FileKey, Queue, Stream};

#[doc(hidden)]
pub use crate::compat::keys::*;
pub use derived::*;
pub use parsers::*;
pub use ranges::*;
pub(crate) use references::{AppSource, UserRef, references};
pub(crate) use schema::{
    is_indexed_by_user, of_group_since_v2, of_session_user, owner_name, owner_number, scrubbed_tables,
    tables_with_user_names,
};
pub use schema::{of_channel, of_group};
pub use tables::*;

/// The key of a record. The keys that a plain message writes fit inline, so comparing them needs no pointer chasing.
pub type Key = SmallVec<u8, 36>;

/// The kinds of records that are counted in reports for operators.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CountedKind {
    User,
    Group,
    Channel,
    /// A message, or a change to one.
    Entry,
}

/// The kind of a key's record; `None` if it is not counted.
pub fn counted_kind(key: &[u8]) -> Option<CountedKind> {
    match *key.first()? {
        USER => Some(CountedKind::User),
        GROUP => Some(CountedKind::Group),
        CHANNEL => Some(CountedKind::Channel),
        ENTRY => Some(CountedKind::Entry),
        _ => None,
    }
}

/// The table tag of a key; 0 for an empty key.
pub(crate) fn table(key: &[u8]) -> u8 {
    key.first().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Converts the bounds of a range to keys.
    fn range((from, to): (Bytes, Bytes)) -> (Key, Key) {
        (Key::from(&from[..]), Key::from(&to[..]))
    }

    #[test]
    fn ranges_contain_exactly_their_keys() {
        let (from, to) = range(cluster_keys());
        assert!(from < cluster_key(0) && cluster_key(u32::MAX) < to);
        let (from, to) = range(outboxes());
        assert!(from < outbox(ShardId(0)) && outbox(ShardId(u32::MAX)) < to);
        let (app, group) = (AppId::new("a").unwrap(), GroupId::new("g").unwrap());
        let (from, to) = range(apps_after(None));
        assert!(from <= super::app(&app) && super::app(&app) < to && to <= lease_head());
        let (from, to) = range(group_shards(&app, &group));
        assert!(from <= group_shard(&app, &group, ShardId(0)));
        assert!(group_shard(&app, &group, ShardId(u32::MAX)) < to);
        let next = GroupId::new("gg").unwrap();
        assert!(to < group_shard(&app, &next, ShardId(0)));
        let (from, to) = range(channels(&app, &group));
        let named = |name: &str| channel(&app, &group, &ChannelId::new(name).unwrap());
        assert!(from < named("!") && named("\u{10ffff}") < to);
        assert!(to < channel(&app, &next, &ChannelId::new("!").unwrap()));
        let (after, _) = range(channels_after(&app, &group, &ChannelId::new("b").unwrap()));
        assert!(named("b") < after && after <= named("b!") && after < named("c"));
        let (from, to) = range(members_after(&app, &group, UserNumber(7)));
        let numbered = |number| member(&app, &group, UserNumber(number));
        assert!(numbered(7) < from && from <= numbered(8) && numbered(u64::MAX) < to);
        assert!(to < member(&app, &next, UserNumber(0)));
        assert_eq!(member_number(&numbered(300)), Some(UserNumber(300)));
    }

    #[test]
    fn extension_keys_are_within_their_range_and_sorted_bytewise() {
        let key_of = |seq, key: &str| extension(ChannelNumber(7), Seq(seq), key);
        let (from, to) = range(extensions_after(ChannelNumber(7), Seq(3), ""));
        assert!(from < key_of(3, "!") && key_of(3, "\u{10ffff}") < to);
        assert!(key_of(2, "z") < from && to < key_of(4, "!"));
        let (from, to) = range(extensions_after(ChannelNumber(7), Seq(3), "b"));
        assert!(key_of(3, "b") < from && from < key_of(3, "b!") && key_of(3, "c") < to);
        assert_eq!(extension_key(&key_of(3, "ключ")), Some("ключ"));
        assert_eq!(extension_key(&entry(ChannelNumber(7), Seq(3))), None);
        assert_eq!(extension_key(&[EXTENSION, 0]), None);
    }

    #[test]
    fn side_table_keys_are_within_the_range_of_their_message() {
        let key_of = |seq| {
            [
                change_state(ChannelNumber(7), Seq(seq)),
                extension(ChannelNumber(7), Seq(seq), "\u{10ffff}"),
                quoted_by_channel(ChannelNumber(7), Seq(seq), ChannelNumber(u64::MAX)),
            ]
        };
        for (index, table) in SIDE_TABLES.into_iter().enumerate() {
            let (from, to) = range(side_table(table, ChannelNumber(7), Seq(3), Seq(5)));
            let in_range = |seq| (&from..&to).contains(&&key_of(seq)[index]);
            assert_eq!([2, 3, 4, 5].map(in_range), [false, true, true, false]);
            assert_eq!(side_table_seq(&key_of(3)[index]), Some(Seq(3)));
        }
        assert_eq!(side_table_seq(&entry(ChannelNumber(7), Seq(3))), None);
        assert_eq!(side_table_seq(&[CHANGE_STATE, 0]), None);
        let (from, to) = range(retained_after(ChannelNumber(7)));
        assert!(retained(ChannelNumber(7)) < from && from <= retained(ChannelNumber(8)));
        assert!(retained(ChannelNumber(u64::MAX)) < to);
        assert_eq!(
            retained_channel(&retained(ChannelNumber(7))),
            Some(ChannelNumber(7))
        );
        assert_eq!(retained_channel(&tail(ChannelNumber(7))), None);
    }

    #[test]
    fn a_channel_key_with_the_longest_names_has_196_bytes() {
        let name = "x".repeat(64);
        let key = channel(
            &AppId::new(&name).unwrap(),
            &GroupId::new(&name).unwrap(),
            &ChannelId::new(&name).unwrap(),
        );
        assert_eq!(key.len(), 1 + 3 * 65);
    }

    #[test]
    fn mention_keys_sort_by_group_and_then_by_log_index() {
        let app = AppId::new("a").unwrap();
        let user = UserId::new("u").unwrap();
        let group = GroupId::new("g").unwrap();
        let next = GroupId::new("gg").unwrap();
        assert!(mention(&app, &group, 255) < mention(&app, &group, 256));
        assert!(mention(&app, &group, u64::MAX) < mention(&app, &next, 0));
        let key_of = |group, index| user_mention(&app, &user, group, index);
        assert!(key_of(&group, 255) < key_of(&group, 256) && key_of(&group, u64::MAX) < key_of(&next, 0));
    }

    #[test]
    fn key_parsers_reject_keys_of_other_tables() {
        assert_eq!(entry_seq(&entry(ChannelNumber(7), Seq(9))), Some(Seq(9)));
        assert_eq!(entry_seq(&tail(ChannelNumber(7))), None);
        assert_eq!(entry_seq(&[ENTRY]), None);
        assert_eq!(outgoing_number(&outgoing(ShardId(3), 5)), Some(5));
        assert_eq!(outgoing_number(&outgoing(ShardId(3), 5)[..9]), None);
        assert_eq!(outbox_target(&outbox(ShardId(3))), Some(ShardId(3)));
        assert_eq!(outbox_target(&inbox(ShardId(3))), None);
        let (app, group) = (AppId::new("a").unwrap(), GroupId::new("g").unwrap());
        assert_eq!(fence_version(&fence(&app, &group, 9)), Some(9));
        assert_eq!(fence_version(&fences(&app, &group)), None);
        assert_eq!(fence_version(&[FENCE]), None);
        assert_eq!(
            group_shard_of(&group_shard(&app, &group, ShardId(3))),
            Some(ShardId(3))
        );
        assert_eq!(group_shard_of(&fences(&app, &group)), None);
        let user = UserId::new("u").unwrap();
        assert_eq!(mention_index(&user_mention(&app, &user, &group, 300)), Some(300));
        assert_eq!(mention_index(&mention(&app, &group, 300)), Some(300));
        assert_eq!(mention_index(&user_mentions(&app, &user, &group)), None);
        assert_eq!(mention_index(&[MENTION]), None);
        let channel = ChannelNumber(1);
        assert_eq!(
            hidden_block(&hidden(&app, &user, channel, Epoch(2), 300)),
            Some(300)
        );
        assert_eq!(hidden_block(&hidden_blocks(&app, &user, channel)), None);
        assert_eq!(hidden_block(&[HIDDEN]), None);
    }
}
