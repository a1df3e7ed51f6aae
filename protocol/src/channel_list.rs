//! The client-side channel list (conversation list): built from a full response and then updated
//! incrementally.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize};

use crate::cluster::ReadUpTo;
use crate::ids::{ChannelId, Epoch, GroupId, Seq, ShardId, UserNumber};
use crate::listing::{ChannelTitles, ListRow, NewsRow};
use crate::message::{List, ListGroup, ListNews, ListRead, MarkAllRead, ReadList, UNSENT};

/// Tombstones kept per list. They only have to outlast updates that are in flight: the `ListChanged` that follows corrects any others.
const TOMBSTONES_MAX: usize = 256;

/// [`Known::counted`] of a row that no `List` has confirmed. A sentinel instead of a field, so that stored lists keep their encoding.
const UNCONFIRMED: Seq = Seq(u64::MAX);

/// A user's channel list (conversation list) across all groups, with unread counts and last messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelList {
    version: Bytes,
    /// Of another client, or of an earlier run, they say nothing.
    #[serde(skip)]
    heard: u64,
    groups: BTreeMap<GroupId, BTreeMap<ChannelId, Known>>,
    /// Up to where news of message shards were taken in since the last answer.
    news: BTreeMap<ShardId, u64>,
    #[serde(skip)]
    removed: Tombstones,
    /// `None` until a response has been applied, and in a list that was stored before titles existed. Must stay the last field.
    #[serde(default, deserialize_with = "missing_at_end")]
    titles: Option<BTreeMap<GroupId, Titles>>,
}

/// The titles of one group and its channels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Titles {
    group: String,
    channels: ChannelTitles,
}

impl Titles {
    fn apply(&mut self, changed: &mut ListGroup) {
        self.group = std::mem::take(&mut changed.title);
        for row in &changed.rows {
            self.channels.remove(&row.channel);
        }
        self.channels.extend(std::mem::take(&mut changed.channel_titles));
    }
}

/// Positional formats such as postcard report a missing last field as an error, not as an absent field.
fn missing_at_end<'a, D: Deserializer<'a>, T: Deserialize<'a>>(from: D) -> Result<Option<T>, D::Error> {
    Ok(Option::deserialize(from).unwrap_or_default())
}

/// The channels that left the list most recently, oldest first. A late `ListNews` must not create their rows again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Tombstones(VecDeque<(GroupId, ChannelId, Epoch)>);

impl Tombstones {
    fn add(&mut self, group: &GroupId, channel: &ChannelId, epoch: Epoch) {
        if self.0.len() == TOMBSTONES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((group.clone(), channel.clone(), epoch));
    }

    fn covers(&self, group: &GroupId, news: &NewsRow) -> bool {
        let mut all = self.0.iter();
        all.any(|(of, channel, epoch)| of == group && *channel == news.channel && *epoch >= news.epoch)
    }
}

/// What is known of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Known {
    row: ListRow,
    /// The last entry that the cluster has counted for the user: news tell what came after it. [`UNCONFIRMED`] if the row is
    /// known from news alone.
    counted: Seq,
}

/// What news have made of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Taken {
    /// It is current.
    Current,
    /// Retention has removed messages that the user may not have read: the counts are right after the next question, for which there is a
    /// minute's time.
    StaleSoon,
    /// Something has changed that they do not tell: ask.
    Stale,
}

impl ChannelList {
    /// The next request to send: for the full list at first, then for the changes since the last response.
    pub fn question(&self) -> ReadList {
        ReadList {
            request: UNSENT,
            // A version from before titles would leave the unchanged rows without theirs.
            version: match self.titles {
                Some(_) => self.version.clone(),
                None => Bytes::new(),
            },
            live: false,
            titles: true,
            levels: true,
        }
    }

    /// Like [`Self::question`], but also subscribes to live updates.
    pub fn live_question(&self) -> ReadList {
        ReadList {
            live: true,
            ..self.question()
        }
    }

    /// The sequence number of the last client-side update applied to this list; 0 if none.
    pub fn heard(&self) -> u64 {
        self.heard
    }

    /// Records the sequence number of the last update applied.
    pub fn has_heard(&mut self, last: u64) {
        self.heard = last;
    }

    /// The request that marks everything in this list as read.
    pub fn mark_all_read(&self) -> MarkAllRead {
        MarkAllRead {
            request: UNSENT,
            version: self.version.clone(),
            news: self.news.iter().map(|(shard, index)| (*shard, *index)).collect(),
        }
    }

    /// The opaque sync token of the last response; empty before the first one.
    pub fn version(&self) -> &Bytes {
        &self.version
    }

    /// Applies the response to the last [`Self::question`]. Returns whether to send another request at once.
    pub fn apply(&mut self, list: List) -> bool {
        let mut titles = self.titles.take().unwrap_or_else(|| {
            // The response to an empty version does not name the groups that the user has left.
            self.groups.clear();
            BTreeMap::new()
        });
        if list.others {
            self.remove(|group, _| !list.all.contains(group));
            self.groups.retain(|group, _| list.all.contains(group));
        }
        for mut told in list.groups {
            titles.entry(told.group.clone()).or_default().apply(&mut told);
            let rows = self.groups.entry(told.group.clone()).or_default();
            let before = match told.whole {
                true => std::mem::take(rows),
                false => BTreeMap::new(),
            };
            let known = |row: ListRow| {
                let counted = row.head;
                (row.channel.clone(), Known { row, counted })
            };
            rows.extend(told.rows.into_iter().map(known));
            for (channel, known) in before.iter().filter(|(channel, _)| !rows.contains_key(*channel)) {
                self.removed.add(&told.group, channel, known.row.epoch);
            }
        }
        if !list.more {
            // The version did not cover these channels, so the answer would name them if the user were still in them.
            self.remove(|_, known| known.counted == UNCONFIRMED);
        }
        titles.retain(|group, titles| {
            let Some(rows) = self.groups.get(group) else {
                return false;
            };
            titles.channels.retain(|channel, _| rows.contains_key(channel));
            true
        });
        self.titles = Some(titles);
        self.version = list.version;
        // It knows more than they did, or is of another cluster.
        self.news.clear();
        list.more
    }

    /// Replaces the matching rows with tombstones.
    fn remove(&mut self, matches: impl Fn(&GroupId, &Known) -> bool) {
        for (group, rows) in &mut self.groups {
            for (channel, known) in rows.extract_if(.., |_, known| matches(group, known)) {
                self.removed.add(group, &channel, known.row.epoch);
            }
        }
    }

    /// Applies a group's list update for the user with this number.
    pub fn take(&mut self, news: &ListNews, user: UserNumber) -> Taken {
        let Some(rows) = self.groups.get_mut(&news.group) else {
            return Taken::Stale;
        };
        let mut taken = Taken::Current;
        let mut titles = self.titles.as_mut().and_then(|all| all.get_mut(&news.group));
        for come in &news.rows {
            let epoch =
                |rows: &BTreeMap<ChannelId, Known>| rows.get(&come.channel).map(|known| known.row.epoch);
            let before = epoch(rows);
            taken = taken.max(take(rows, &mut self.removed, &news.group, come, user));
            if let Some(titles) = &mut titles
                && epoch(rows) != before
            {
                // The title belonged to a deleted channel.
                titles.channels.remove(&come.channel);
            }
        }
        if taken < Taken::Stale {
            let known = self.news.entry(news.shard).or_default();
            *known = news.index.max(*known);
        }
        taken
    }

    /// Applies a read position from another device of the user. Unless the channel is now fully read, the
    /// counts change only with the next response.
    pub fn has_read(&mut self, told: &ListRead) {
        let rows = self.groups.get_mut(&told.group);
        let row = rows.and_then(|rows| Some(&mut rows.get_mut(&told.channel)?.row));
        let order = |read: &ReadUpTo| (read.generation, read.position);
        let is_all = |row: &&mut ListRow| {
            let position = told.read.position;
            position.epoch == row.epoch && position.seq >= row.head && order(&told.read) > order(&row.read)
        };
        if let Some(row) = row.filter(is_all) {
            (row.read, row.unread, row.mentions) = (told.read, 0, 0);
        }
    }

    /// Looks up a channel's row.
    pub fn get(&self, group: &GroupId, channel: &ChannelId) -> Option<&ListRow> {
        self.groups.get(group)?.get(channel).map(|known| &known.row)
    }

    /// The title of a group in the list; `None` if it has none.
    pub fn group_title(&self, group: &GroupId) -> Option<&str> {
        let title = self.titles.as_ref()?.get(group)?.group.as_str();
        (!title.is_empty()).then_some(title)
    }

    /// The title of a channel in the list; `None` if it has none.
    pub fn title(&self, group: &GroupId, channel: &ChannelId) -> Option<&str> {
        let titles = self.titles.as_ref()?.get(group)?;
        titles.channels.get(channel).map(String::as_str)
    }

    /// All rows, including hidden channels, ordered by name.
    pub fn rows(&self) -> impl Iterator<Item = (&GroupId, &ListRow)> {
        let of_group = |(group, rows)| -> Box<dyn Iterator<Item = (&GroupId, &ListRow)>> {
            let rows: &BTreeMap<ChannelId, Known> = rows;
            Box::new(rows.values().map(move |known| (group, &known.row)))
        };
        self.groups.iter().flat_map(of_group)
    }

    /// The visible rows in display order: pinned channels first, then by last message, newest first.
    pub fn shown(&self) -> Vec<(&GroupId, &ListRow)> {
        let mut shown: Vec<_> = self.rows().filter(|(_, row)| !row.hidden).collect();
        let rank = |row: &ListRow| Reverse((row.pinned, row.last.as_ref().map_or(0, |last| last.at_s)));
        crate::sort::sort_by(&mut shown, |one, other| rank(one.1).cmp(&rank(other.1)));
        shown
    }

    /// The total number of unread messages, and how many of them mention the user.
    pub fn unread(&self) -> (u64, u64) {
        let sum =
            |(unread, mentions), (_, row): (_, &ListRow)| (unread + row.unread, mentions + row.mentions);
        self.rows().fold((0, 0), sum)
    }
}

/// Takes in what has come to one channel of a group.
fn take(
    rows: &mut BTreeMap<ChannelId, Known>,
    removed: &mut Tombstones,
    group: &GroupId,
    come: &NewsRow,
    user: UserNumber,
) -> Taken {
    let held = rows.get(&come.channel).map(|known| known.row.epoch);
    if held.is_some_and(|held| held > come.epoch) {
        // A channel that had the name before.
        return Taken::Current;
    }
    if come.gone {
        rows.remove(&come.channel);
        removed.add(group, &come.channel, come.epoch);
        return Taken::Current;
    }
    if held == Some(come.epoch) {
        let known = rows.get_mut(&come.channel);
        return known.map_or(Taken::Stale, |known| known.take(come, user));
    }
    if come.from > Seq(0) || removed.covers(group, come) {
        return Taken::Stale;
    }
    // A new channel, with all that has come to it.
    let mut known = Known::begin(come);
    let taken = known.take(come, user);
    rows.insert(come.channel.clone(), known);
    taken
}

impl Known {
    /// A public channel in which nothing was written yet.
    fn begin(come: &NewsRow) -> Self {
        let row = ListRow {
            channel: come.channel.clone(),
            private: false,
            pinned: false,
            hidden: false,
            draft: false,
            epoch: come.epoch,
            head: Seq(0),
            oldest: come.oldest,
            unread: 0,
            mentions: 0,
            read: ReadUpTo::default(),
            last: None,
        };
        let counted = UNCONFIRMED;
        Self { row, counted }
    }

    fn take(&mut self, come: &NewsRow, user: UserNumber) -> Taken {
        let mut row = self.row.clone();
        if come.from > row.head {
            return Taken::Stale;
        }
        for item in come.items.iter().filter(|item| item.seq > self.row.head) {
            let counts = !item.uncounted && item.sender != user;
            if item.removes == Seq(0) {
                // Another device may have read it before this one has heard of it.
                let counts = counts && item.seq > row.read.position.seq;
                row.unread += u64::from(counts);
                row.mentions += u64::from(counts && item.mentions_all);
                continue;
            }
            if let Some(last) = row.last.as_mut().filter(|last| last.seq == item.removes) {
                (last.gone, last.content) = (true, None);
            }
            if counts && item.removes > row.read.position.seq && row.unread > 0 {
                // Whether it counted is certain of what has come since the last count; whom it mentioned, of none.
                let was_counted = self.counted != UNCONFIRMED && item.removes <= self.counted;
                if was_counted || row.mentions > 0 {
                    return Taken::Stale;
                }
                row.unread -= 1;
            }
        }
        // News that are older than the row would undo a later edit or recall.
        if let Some(last) = come.last.as_ref().filter(|_| come.head >= self.row.head) {
            let is_new = last.seq > self.row.head;
            if is_new || row.last.as_ref().is_some_and(|held| held.seq == last.seq) {
                row.hidden &= !is_new;
                row.last = Some(last.clone());
            }
        }
        let unread_from = row.read.position.seq.next();
        let loses = row.unread > 0 && come.oldest > row.oldest && come.oldest > unread_from;
        (row.head, row.oldest) = (row.head.max(come.head), row.oldest.max(come.oldest));
        row.last = row.last.filter(|last| last.seq >= row.oldest);
        self.row = row;
        match loses {
            true => Taken::StaleSoon,
            false => Taken::Current,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::LastMessage;

    fn row(name: &str, unread: u64, at_s: u64) -> ListRow {
        ListRow {
            channel: ChannelId::new(name).unwrap(),
            private: false,
            pinned: name == "pinned",
            hidden: name == "hidden",
            draft: false,
            epoch: Epoch(1),
            head: Seq(9),
            oldest: Seq(1),
            unread,
            mentions: unread.min(1),
            read: ReadUpTo::default(),
            last: Some(LastMessage {
                seq: Seq(9),
                at_s,
                gone: false,
                content: None,
            }),
        }
    }

    fn answer(groups: &[(&str, bool, Vec<ListRow>)], all: Option<&[&str]>) -> List {
        let group = |name: &str| GroupId::new(name).unwrap();
        List {
            request: 1,
            version: Bytes::from_static(b"v"),
            now_s: 99,
            others: all.is_some(),
            all: all.into_iter().flatten().map(|name| group(name)).collect(),
            groups: groups
                .iter()
                .map(|(name, whole, rows)| ListGroup::new(group(name), *whole, rows.clone()))
                .collect(),
            more: false,
        }
    }

    fn shown(list: &ChannelList) -> String {
        let name = |(group, row): &(&GroupId, &ListRow)| format!("{group}/{} ", row.channel);
        list.shown().iter().map(name).collect()
    }

    #[test]
    fn answers_make_one_list_that_stays_current() {
        let mut list = ChannelList::default();
        assert!(list.question().version.is_empty());
        let town = vec![row("a", 1, 5), row("hidden", 2, 8), row("pinned", 0, 1)];
        list.apply(answer(
            &[("town", true, town), ("city", true, vec![row("a", 4, 7)])],
            None,
        ));
        assert_eq!(shown(&list), "town/pinned city/a town/a ");
        assert_eq!((list.unread(), &list.question().version[..]), ((7, 3), &b"v"[..]));
        let news = ListNews {
            group: GroupId::new("town").unwrap(),
            now_s: 99,
            shard: ShardId(1),
            index: 7,
            rows: Vec::new(),
        };
        assert_eq!(list.take(&news, UserNumber(1)), Taken::Current);
        assert_eq!(list.mark_all_read().news, [(ShardId(1), 7)]);
        // One channel has a new message.
        list.apply(answer(&[("town", false, vec![row("a", 2, 9)])], None));
        assert!(list.mark_all_read().news.is_empty(), "the answer covers them");
        assert_eq!(shown(&list), "town/pinned town/a city/a ");
        // A channel was closed to the user, and the user has left a group.
        list.apply(answer(&[("town", true, vec![row("a", 2, 9)])], Some(&["town"])));
        assert_eq!((shown(&list), list.unread()), ("town/a ".to_owned(), (2, 1)));
        list.apply(answer(&[], Some(&[])));
        assert_eq!(list.rows().count(), 0);
    }

    fn town() -> GroupId {
        GroupId::new("town").unwrap()
    }

    /// A response with rows of the group `town`, each given as its name and title.
    fn titled(title: &str, whole: bool, rows: &[(&str, &str)]) -> List {
        let plain = rows.iter().map(|(name, _)| row(name, 0, 1)).collect();
        let mut list = answer(&[("town", whole, plain)], None);
        let titles = rows.iter().filter(|(_, title)| !title.is_empty());
        let titles = titles.map(|(name, title)| (ChannelId::new(name).unwrap(), (*title).to_owned()));
        (list.groups[0].title, list.groups[0].channel_titles) = (title.to_owned(), titles.collect());
        list
    }

    /// The titles of `town` and of its channels `a` and `b`.
    fn titles(list: &ChannelList) -> [Option<&str>; 3] {
        let of = |name| list.title(&town(), &ChannelId::new(name).unwrap());
        [list.group_title(&town()), of("a"), of("b")]
    }

    #[test]
    fn titles_follow_their_rows() {
        let mut list = ChannelList::default();
        list.apply(titled("Town", true, &[("a", "A"), ("b", "B")]));
        assert_eq!(titles(&list), [Some("Town"), Some("A"), Some("B")]);
        list.apply(titled("", false, &[("a", "")]));
        assert_eq!(titles(&list), [None, None, Some("B")]);
        list.apply(titled("Town", true, &[("a", "A")]));
        assert_eq!(titles(&list), [Some("Town"), Some("A"), None]);
        list.apply(answer(&[], Some(&[])));
        assert_eq!(titles(&list), [None; 3]);
    }

    #[test]
    fn an_update_keeps_a_title_unless_the_channel_is_replaced() {
        let mut list = ChannelList::default();
        list.apply(titled("Town", true, &[("a", "A"), ("b", "B")]));
        let update = |name, epoch| NewsRow {
            gone: false,
            ..NewsRow::gone(ChannelId::new(name).unwrap(), Epoch(epoch))
        };
        let news = ListNews {
            group: town(),
            now_s: 99,
            shard: ShardId(1),
            index: 7,
            rows: vec![update("a", 1), update("b", 2)],
        };
        assert_eq!(list.take(&news, UserNumber(1)), Taken::Current);
        assert_eq!(titles(&list), [Some("Town"), Some("A"), None]);
    }

    #[test]
    fn titles_are_stored_and_a_list_stored_without_them_is_loaded_again() {
        let mut list = ChannelList::default();
        list.apply(titled("Town", true, &[("a", "A")]));
        let stored = postcard::to_allocvec(&list).unwrap();
        assert_eq!(postcard::from_bytes(&stored).as_ref(), Ok(&list));
        // The fields that released builds store.
        let packed = postcard::to_allocvec(&(&list.version, &list.groups, &list.news)).unwrap();
        let json = serde_json::json!({"version": list.version, "groups": list.groups, "news": list.news});
        let older: [ChannelList; 2] = [
            postcard::from_bytes(&packed).unwrap(),
            serde_json::from_value(json).unwrap(),
        ];
        for mut older in older {
            assert_eq!(shown(&older), "town/a ");
            assert!(older.question().version.is_empty());
            // The user has changed groups in the meantime.
            older.apply(answer(&[("city", true, vec![row("a", 0, 1)])], None));
            assert_eq!(
                (shown(&older).as_str(), &older.question().version[..]),
                ("city/a ", &b"v"[..])
            );
        }
    }
}
