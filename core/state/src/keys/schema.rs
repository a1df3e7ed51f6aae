//! The clauses of a table's declaration, and the lists of tables that follow from them.
//!
//! Every list ascends by tag. The purge queue stores ranges in that order, and scans resume from a key, so replicas of different
//! releases agree as long as a new table begins at an unreleased cluster version.

use super::references::Reader;
use super::*;

/// The declaration of a table.
#[derive(Debug)]
pub struct Table {
    pub name: &'static str,
    pub tag: u8,
    /// The planes whose shards store it.
    pub planes: &'static [Plane],
    /// The cluster versions that introduced the encodings of its record type.
    pub encodings: &'static [ClusterVersion],
    /// The first cluster version at which it has records.
    pub since: ClusterVersion,
    pub owner: Owner,
    pub users: Users,
}

/// The entity whose deletion or erasure removes a table's records. A group's deletion includes its channels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// No deletion removes them: counters, queues and cluster metadata.
    Shard,
    /// Nothing scans an app's tables, so the cleanup is not [`Cleanup::Scan`].
    App(Cleanup),
    /// For [`Cleanup::Scan`], the table is on management shards and its keys begin with the app and the group.
    Group(Cleanup),
    /// For [`Cleanup::Scan`], the table is on message shards and its keys begin with the channel number.
    Channel(Cleanup),
    /// A user's own state, whose keys begin with the app and the name. For [`Cleanup::Scan`], it is on session shards.
    UserName(Cleanup),
    /// The same, with keys that begin with the user number.
    UserNumber(Cleanup),
    /// The users that a record refers to. [`Table::users`] has the cleanup.
    User,
}

/// How a deletion or an erasure reaches the records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cleanup {
    /// The declaration suffices: it adds the table to the owner's purge, or to the erasure's scrub and the user index.
    Scan,
    /// Code for this table removes them: in the deleting command, with the record that they index, or in a background task.
    Explicit,
    /// They survive on purpose, for this reason.
    Retained(&'static str),
}

/// A table's references to users. An erasure removes the record or anonymizes the name; a number may stay in a value.
#[derive(Debug, Clone, Copy)]
pub enum Users {
    Nobody,
    /// Only the user who owns the record.
    OwnerOnly,
    /// References that recoveries do not read, because another table has them too or nothing depends on them.
    Secondary(Cleanup),
    /// Numbers, which an offline recovery checks against the directory. Any name lacks its app, and so identifies no user.
    Numbers(Cleanup, Reader),
    /// Names, from which both recoveries restore lost directory entries and repeat lost erasures.
    Names(Cleanup, Reader),
}

impl Users {
    /// How an erasure reaches the references; `None` if the table has none besides its owner.
    pub const fn cleanup(self) -> Option<Cleanup> {
        match self {
            Self::Nobody | Self::OwnerOnly => None,
            Self::Secondary(cleanup) | Self::Numbers(cleanup, _) | Self::Names(cleanup, _) => Some(cleanup),
        }
    }
}

impl Table {
    /// Rejects inconsistent declarations at compile time.
    pub(super) const fn checked(tables: &'static [Self]) -> &'static [Self] {
        let mut index = 0;
        while index < tables.len() {
            let table = &tables[index];
            assert!(
                index == 0 || tables[index - 1].tag < table.tag,
                "tags must be unique and ascend"
            );
            assert!(
                table.since.number() >= table.encodings[0].number(),
                "a table is older than its record"
            );
            assert!(
                !matches!(table.users, Users::Secondary(Cleanup::Scan)),
                "a scrub needs a reader"
            );
            assert!(
                table.is_scannable(),
                "the owner's scan does not run on the table's planes"
            );
            index += 1;
        }
        tables
    }

    /// Whether an owner with [`Cleanup::Scan`] is purged on exactly the table's plane.
    const fn is_scannable(&self) -> bool {
        match self.owner {
            Owner::App(Cleanup::Scan) => false,
            Owner::Group(Cleanup::Scan) => matches!(self.planes, [Plane::Management]),
            Owner::Channel(Cleanup::Scan) => matches!(self.planes, [Plane::Message]),
            Owner::UserName(Cleanup::Scan) | Owner::UserNumber(Cleanup::Scan) => {
                matches!(self.planes, [Plane::Session])
            }
            _ => true,
        }
    }

    /// The table of a key.
    pub fn of(key: &[u8]) -> Option<&'static Self> {
        let index = TABLES.binary_search_by_key(&table(key), |table| table.tag);
        TABLES.get(index.ok()?)
    }
}

fn tags(selects: &dyn Fn(&Table) -> bool) -> Vec<u8> {
    let selected = TABLES.iter().filter(|table| selects(table));
    selected.map(|table| table.tag).collect()
}

/// The ranges that the purge of a channel clears at a cluster version.
pub fn of_channel(channel: ChannelNumber, level: ClusterVersion) -> Vec<Range> {
    let tags = tags(&|table| table.owner == Owner::Channel(Cleanup::Scan) && table.since <= level);
    Vec::from_iter(
        tags.into_iter()
            .map(|tag| number_prefix_range(key!(tag), channel.0)),
    )
}

/// The ranges that the purge of a group clears at cluster version 1. Its [`group_shards`] are not among them.
pub fn of_group(app: &AppId, group: &GroupId) -> Vec<Range> {
    let tags = tags(&|table| table.owner == Owner::Group(Cleanup::Scan) && table.since == ClusterVersion::V1);
    Vec::from_iter(tags.into_iter().map(|tag| within_group(tag, app, group)))
}

/// The ranges that the later cluster versions up to `level` add to [`of_group`].
pub(crate) fn of_group_since_v2(app: &AppId, group: &GroupId, level: ClusterVersion) -> Vec<Range> {
    let later = ClusterVersion::V2..=level;
    let tags = tags(&|table| table.owner == Owner::Group(Cleanup::Scan) && later.contains(&table.since));
    Vec::from_iter(tags.into_iter().map(|tag| within_group(tag, app, group)))
}

/// The ranges of a user's own state that an erasure clears on a session shard.
pub(crate) fn of_session_user(app: &AppId, user: &UserId, number: UserNumber) -> Vec<Range> {
    let range = |table: &Table| match table.owner {
        Owner::UserName(Cleanup::Scan) => Some(name_prefix_range(&key!(table.tag, app, user))),
        Owner::UserNumber(Cleanup::Scan) => Some(number_prefix_range(key!(table.tag), number.0)),
        _ => None,
    };
    TABLES.iter().filter_map(range).collect()
}

/// The tables that an erasure scrubs on a plane. Entries precede mentions, because an edit copies the sender's name into a new mention.
pub(crate) fn scrubbed_tables(plane: Plane) -> Vec<u8> {
    tags(&|table| table.planes.contains(&plane) && table.users.cleanup() == Some(Cleanup::Scan))
}

/// Whether the user index covers a table: those that an erasure scrubs, and the files, which it may delete. Every write checks this.
pub(crate) fn is_indexed_by_user(tag: u8) -> bool {
    static INDEXED: [bool; 256] = {
        let mut indexed = [false; 256];
        let mut index = 0;
        while index < TABLES.len() {
            let table = &TABLES[index];
            indexed[table.tag as usize] =
                table.tag == FILE || matches!(table.users.cleanup(), Some(Cleanup::Scan));
            index += 1;
        }
        indexed
    };
    INDEXED[usize::from(tag)]
}

/// The tables of all planes from which a shard recovery takes the names of users.
pub(crate) fn tables_with_user_names() -> Vec<u8> {
    tags(&|table| matches!(table.users, Users::Names(..)) || matches!(table.owner, Owner::UserName(_)))
}

/// The owner of a session shard's record that is keyed by a user's name; `None` for any other key.
pub(crate) fn owner_name(key: &[u8]) -> Option<(AppId, UserId)> {
    let table = Table::of(key)?;
    (matches!(table.owner, Owner::UserName(_)) && table.planes == [Plane::Session]).then(|| user_of(key))?
}

/// The owner of a record that is keyed by a user's number; `None` for any other key.
pub(crate) fn owner_number(key: &[u8]) -> Option<UserNumber> {
    matches!(Table::of(key)?.owner, Owner::UserNumber(_)).then(|| Parse::parse(&mut &key[1..]))?
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replicas of older releases have these lists built in.
    #[test]
    fn released_tables_keep_their_order_in_purges_and_erasures() {
        let released = |tag: &u8| Table::of(&[*tag]).unwrap().since <= ClusterVersion::V4;
        let tags =
            |ranges: Vec<Range>| Vec::from_iter(ranges.iter().map(|(from, _)| from[0]).filter(released));
        let app = &AppId::new("a").unwrap();
        let group = &GroupId::new("g").unwrap();
        let channel = b"\x42\x43\x47\x48\x49\x4a\x4c\x4f\x51\x52\x53\x54\xd0\xd3\xd4\xd6\xd7\xd8\xd9";
        for (level, (of_log, later)) in ClusterVersion::all().zip([(8, 0), (12, 0), (12, 1), (19, 3)]) {
            assert_eq!(tags(of_channel(ChannelNumber(1), level)), channel[..of_log]);
            assert_eq!(
                tags(of_group_since_v2(app, group, level)),
                b"\x36\xc8\xc9"[..later]
            );
        }
        assert_eq!(
            tags(of_group(app, group)),
            b"\x23\x24\x26\x28\x29\x2b\x2c\x2d\x2e"
        );
        let own = of_session_user(app, &UserId::new("u").unwrap(), UserNumber(1));
        assert_eq!(tags(own), b"\x80\x81\x82\x83\x84\x85\x86\x87\x88\x89\xa0\xa1\xa2");
        let scrubbed = |plane| Vec::from_iter(scrubbed_tables(plane).into_iter().filter(released));
        assert_eq!(scrubbed(Plane::Management), b"\x26\x2b\x2e\x35\xb0\xc8");
        assert_eq!(scrubbed(Plane::Message), b"\x42\x45\x4c\x4e\xb0\xd0");
        assert_eq!(scrubbed(Plane::Session), b"\x81");
    }

    #[test]
    fn the_cursors_of_a_full_scan_precede_those_of_the_user_index() {
        assert!(!(USER_BLOCK..=u8::MAX).any(is_indexed_by_user));
    }
}
