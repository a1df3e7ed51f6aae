//! A user's channel list (conversation list), in full or as an incremental sync from the client's version.
//! The number of upstream requests does not depend on how much was missed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::{
    ChannelPlace, ChannelRead, ChannelUnread, Counted, KeepChange, ListVersion, Membership, Reply, Request,
    Set, UserReads, UserRequest, group_asks, group_mark,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupId, Seq, ShardId};
use throng_protocol::limits::{LIST_GROUPS_MAX, LIST_ROWS_MAX, LIST_VERSION_BYTES_MAX};
use throng_protocol::listing::{ListRow, pack};
use throng_protocol::message::{
    KeepChannel, KeptDraft, List, ListGroup, MarkAllRead, Message, ReadDraft, ReadList,
};
use throng_protocol::notify::EffectiveLevel;
use throng_protocol::placement::PlacementKey;
use tokio::time::Duration;

use super::counting::{Counts, open_channels};
use super::levels::GroupLevels;
use super::memberships::Detail;
use super::requests::{Answer, Requests, carry_out, done};
use super::unread::read_up_to;
use crate::limits::{LIST_BYTES_MAX, LIST_CONTENTS_MAX};
use crate::refused::Refused;
use crate::upstream::Deadline;

carry_out! {
    ReadList by read_list,
    KeepChannel by keep_channel,
    ReadDraft by read_draft,
    MarkAllRead by mark_all_read,
}

impl Requests {
    pub(super) async fn read_list(&self, read: ReadList) -> Result<Answer, Refused> {
        let by = Deadline::start();
        let watch = &self.member.watch;
        if read.live {
            // Before anything is read: what changes meanwhile is told.
            watch.begin();
        }
        let is_live = watch.is_wanted();
        if is_live && (read.titles || read.levels) {
            self.shared.lists.follow_details(watch);
        }
        let _held = match is_live {
            true => Some(watch.hold().await),
            false => None,
        };
        loop {
            match self.list(&read, is_live, by).await {
                Ok(list) => return Ok(Message::from(list).into()),
                Err(refused) => self.after(refused, by).await?,
            }
        }
    }

    async fn list(&self, read: &ReadList, is_live: bool, by: Deadline) -> Result<List, Refused> {
        // Of a version that is none the client gets everything, as of one from elsewhere.
        let incarnation = self.shared.upstream.incarnation();
        let decoded = ListVersion::decode_in(&read.version, incarnation);
        let is_foreign = decoded.is_none() && !read.version.is_empty();
        let known = decoded.unwrap_or_default();
        let (member, lists) = (&self.member, &self.shared.lists);
        let polls = lists.polls();
        let (groups, reads, levels) = self.list_state(read, is_live, by).await?;
        if is_live {
            // Before the shards count: they refuse whoever has left a group by then, and tell afterwards who leaves.
            let (app, session) = (&member.who.app, member.seat.session);
            lists.follow(app, &groups, &reads, polls, session, &member.watch);
        }
        let salts = self.salts(&groups, &reads, &levels);
        let same: BTreeSet<&GroupId> = groups
            .iter()
            .zip(&salts)
            .filter(|(found, salt)| known.salted_set(found, salt) == Set::Same)
            .map(|(found, _)| &found.group)
            .collect();
        // One that had come further than the shard is of another cluster.
        let knows = |read: &ChannelRead| read.changed <= known.session && known.session <= reads.index;
        let known_of = |found: &Membership, place: &ChannelPlace, read: &ChannelRead| {
            let known = known.shards.get(&place.shard).copied();
            known
                .filter(|_| same.contains(&found.group) && knows(read))
                .unwrap_or(0)
        };
        let asks = group_asks(&groups, &reads, Some(&known_of));
        let counts = self.counts(asks, by).await?;
        let mut told = Told::new(&groups, &reads, &levels, &counts, &same);
        told.shorten();
        let now_s = self.core_now_ms() / 1_000;
        let others = is_foreign || !read.version.is_empty() && !known.has_all(&groups);
        let all: Vec<GroupId> = match others {
            true => groups.iter().map(|found| found.group.clone()).collect(),
            false => Vec::new(),
        };
        let names: usize = all.iter().map(|group| group.as_str().len() + 12).sum();
        let (told, left) = told.within(now_s, LIST_BYTES_MAX - names - LIST_VERSION_BYTES_MAX);
        let mut version = ListVersion {
            session: reads.index,
            shards: counts.shards.clone(),
            groups: BTreeMap::new(),
        };
        for (found, salt) in groups.iter().zip(&salts) {
            let is_told = !left.contains(&found.group) && is_whole(found, &counts);
            version.note_salted(&found.group, is_told.then_some(found), salt);
        }
        if !groups.iter().all(|found| is_whole(found, &counts)) {
            // The log of a new channel is about to be there.
            member.watch.note();
        }
        Ok(List {
            request: read.request,
            version: version.encode_in(incarnation).into(),
            now_s,
            others,
            all,
            groups: told,
            more: !left.is_empty(),
        })
    }

    /// The user's groups, the read positions in their channels, and the levels of each group.
    async fn list_state(
        &self,
        read: &ReadList,
        is_live: bool,
        by: Deadline,
    ) -> Result<(Vec<Membership>, UserReads, Vec<GroupLevels>), Refused> {
        let member = &self.member;
        let stored = async {
            let groups = self.all_memberships(read.titles, by).await?;
            let reads = self.reads_with(&groups, read.levels, by).await?;
            Ok::<_, Refused>((groups, reads))
        };
        let app_default = async {
            if !read.levels {
                return Ok(None);
            }
            let follower = is_live.then_some((member.seat.session, &member.watch));
            Ok(self
                .shared
                .lists
                .app_defaults
                .level(&member.who.app, follower)
                .await)
        };
        let ((groups, reads), app_default) = tokio::try_join!(stored, app_default)?;
        let now_ms = self.core_now_ms();
        if is_live && let Some(expiry_ms) = reads.settings.next_expiry(now_ms) {
            member.watch.expires_in(Duration::from_millis(expiry_ms - now_ms));
        }
        let levels = groups.iter().map(|found| match read.levels {
            true => GroupLevels::new(found, &reads.settings, app_default, now_ms),
            false => GroupLevels::default(),
        });
        let levels = levels.collect();
        Ok((groups, reads, levels))
    }

    /// For each group, the state besides its channels on which the client's rows depend. When it changes, the group is sent whole.
    fn salts(&self, groups: &[Membership], reads: &UserReads, levels: &[GroupLevels]) -> Vec<Vec<u64>> {
        // A `MarkAllRead` that is older on one shard and newer on another moves read positions without flagging their channels as changed.
        // The indexes only grow, so their sum changes with each of them.
        let all_read = reads
            .all
            .iter()
            .fold(0_u64, |sum, (_, index)| sum.wrapping_add(*index));
        let salt = |(found, levels): (&Membership, &GroupLevels)| {
            let followed = self
                .member
                .watch
                .salt(group_mark(&self.member.who.app, &found.group));
            let version = || Some(found.open.as_ref()?.grant.read().ok()?.version);
            let salt = [followed.or_else(version).unwrap_or(0), all_read];
            salt.into_iter().chain(levels.salt()).collect()
        };
        groups.iter().zip(levels).map(salt).collect()
    }

    /// All groups of the user with their channels, as many as a list has.
    async fn all_memberships(&self, titles: bool, by: Deadline) -> Result<Vec<Membership>, Refused> {
        let detail = if titles { Detail::Titles } else { Detail::Channels };
        let mut groups: Vec<Membership> = Vec::new();
        loop {
            let after = groups.last().map(|last| last.group.clone());
            let found = self.memberships(after, detail, LIST_GROUPS_MAX, by).await?;
            groups.extend(found.groups);
            let is_full = groups.len() >= LIST_GROUPS_MAX || open_channels(&groups).count() >= LIST_ROWS_MAX;
            if !found.more || is_full {
                groups.truncate(LIST_GROUPS_MAX);
                return Ok(groups);
            }
        }
    }

    pub(super) async fn keep_channel(&self, keep: KeepChannel) -> Result<Answer, Refused> {
        let by = Deadline::start();
        let (mut granted, info) = self.readable(&keep.group, &keep.channel, by).await?;
        match &keep.change {
            KeepChange::Hide(up_to) if up_to.seq > Seq(0) => {
                self.is_place(&info, *up_to, &mut granted, by).await?;
            }
            // A channel that is closed to the user cannot be kept.
            _ => drop(self.let_in(&info, &mut granted, by).await?),
        }
        let request = UserRequest::Keep {
            grant: granted.grant,
            channel: info.number,
            change: keep.change,
        };
        match self.ask_session(request, by).await? {
            Reply::Done => Ok(done(keep.request)),
            other => Err(Refused::unexpected(&other)),
        }
    }

    pub(super) async fn read_draft(&self, read: ReadDraft) -> Result<Answer, Refused> {
        let by = Deadline::start();
        let (mut granted, info) = self.readable(&read.group, &read.channel, by).await?;
        self.let_in(&info, &mut granted, by).await?;
        let request = UserRequest::Draft {
            grant: granted.grant,
            channel: info.number,
        };
        match self.ask_session(request, by).await? {
            Reply::Draft(draft) => {
                let request = read.request;
                Ok(Message::from(KeptDraft { request, draft }).into())
            }
            other => Err(Refused::unexpected(&other)),
        }
    }

    pub(super) async fn mark_all_read(&self, mark: MarkAllRead) -> Result<Answer, Refused> {
        let by = Deadline::start();
        let Some(version) = ListVersion::decode_in(&mark.version, self.shared.upstream.incarnation()) else {
            let text = "invalid list version: use one returned by `List`";
            return Err(Refused::new(Code::InvalidField, text));
        };
        // A version from elsewhere may name places that are yet to come: what comes there is unread.
        let mut seen = version.shards;
        for (shard, index) in mark.news {
            let known = seen.entry(shard).or_default();
            *known = index.max(*known);
        }
        let ask = |shard: &ShardId| (*shard, Vec::new());
        let map = self.shared.upstream.map_by(by).await?;
        let known = seen.keys().filter(|shard| map.shard(**shard).is_some());
        let now = self.counts(known.map(ask).collect(), by).await?;
        let shards = now.shards.into_iter().map(|(shard, index)| {
            let seen = seen.get(&shard).copied().unwrap_or(0);
            (shard, seen.min(index))
        });
        let who = &self.member.who;
        let request = UserRequest::ReadAll {
            app: who.app.clone(),
            user: who.user.clone(),
            number: who.number,
            shards: shards.collect(),
        };
        match self.ask_session(request, by).await? {
            Reply::Done => Ok(done(mark.request)),
            other => Err(Refused::unexpected(&other)),
        }
    }

    /// Asks the user's session shard.
    async fn ask_session(&self, request: UserRequest, by: Deadline) -> Result<Reply, Refused> {
        let who = &self.member.who;
        let placed = PlacementKey::Session(&who.app, &who.user);
        if !self.shared.upstream.places(placed, by).await? {
            let text = "the cluster has no session shards, which store list settings";
            return Err(Refused::new(Code::Forbidden, text));
        }
        let request = Request::User(request);
        self.shared.upstream.call_key(placed, &request, by).await
    }
}

/// Whether all channels of a group were there when they were counted: the log of a new one may come later.
fn is_whole(found: &Membership, counts: &Counts) -> bool {
    let mut places = found.open.iter().flat_map(|open| &open.channels);
    places.all(|place| !matches!(counts.channels.get(&place.number), None | Some(Counted::Closed)))
}

/// What a row stands by: pinned ones first, then those with mentions, then the newest.
type Rank = Reverse<(bool, bool, u64)>;

fn rank(row: &ListRow) -> Rank {
    let last_s = row.last.as_ref().map_or(0, |last| last.at_s);
    Reverse((row.pinned, row.mentions > 0, last_s))
}

/// What a client is told.
struct Told {
    groups: Vec<ListGroup>,
}

impl Told {
    fn new(
        groups: &[Membership],
        reads: &UserReads,
        levels: &[GroupLevels],
        counts: &Counts,
        same: &BTreeSet<&GroupId>,
    ) -> Self {
        let (mut told, mut number) = (Vec::new(), 0);
        for (found, levels) in groups.iter().zip(levels) {
            let mut group = ListGroup::new(found.group.clone(), !same.contains(&found.group), Vec::new());
            group.level = levels.group;
            for place in found.open.iter().flat_map(|open| &open.channels) {
                if let Some(Counted::Unread(unread)) = counts.channels.get(&place.number) {
                    group.rows.push(row(place, reads, number, unread));
                    if let Some(level) = levels.row(place.number, unread.named) {
                        group.channel_levels.insert(place.channel.clone(), level);
                    }
                    if !place.title.is_empty() {
                        group
                            .channel_titles
                            .insert(place.channel.clone(), place.title.clone());
                    }
                }
                number += 1;
            }
            if group.whole || !group.rows.is_empty() {
                group.title = found
                    .open
                    .as_ref()
                    .map(|open| open.title.clone())
                    .unwrap_or_default();
                told.push(group);
            }
        }
        told.sort_by_cached_key(|group| group.rows.iter().map(rank).min());
        Self { groups: told }
    }

    /// Leaves what last messages say to the rows that stand first.
    fn shorten(&mut self) {
        let rows = self.groups.iter().flat_map(|group| &group.rows);
        let mut ranks: Vec<Rank> = rows.map(rank).collect();
        if ranks.len() <= LIST_CONTENTS_MAX {
            return;
        }
        let (_, last, _) = ranks.select_nth_unstable(LIST_CONTENTS_MAX - 1);
        let last = *last;
        let mut left = LIST_CONTENTS_MAX;
        for row in self.groups.iter_mut().flat_map(|group| &mut group.rows) {
            if rank(row) <= last && left > 0 {
                left -= 1;
            } else if let Some(message) = &mut row.last {
                message.content = None;
            }
        }
    }

    /// As many groups as one answer has room for, and those that it has not.
    fn within(self, now_s: u64, room: usize) -> (Vec<ListGroup>, BTreeSet<GroupId>) {
        let (mut told, mut left, mut bytes, mut rows) = (Vec::new(), BTreeSet::new(), 0, 0);
        for mut group in self.groups {
            let size = size(&group, now_s);
            if bytes + size <= room && rows + group.rows.len() <= LIST_ROWS_MAX {
                bytes += size;
                rows += group.rows.len();
                told.push(group);
            } else if told.is_empty() {
                shrink(&mut group, now_s, room);
                told.push(group);
                bytes = room;
            } else {
                left.insert(group.group);
            }
        }
        (told, left)
    }
}

/// The bytes of a group in a `List`.
fn size(group: &ListGroup, now_s: u64) -> usize {
    let title = match group.title.len() {
        0 => 0,
        // With its offset, length and padding.
        bytes => bytes + 16,
    };
    // Three fields, with their offsets and padding.
    let level = if group.level == EffectiveLevel::default() {
        0
    } else {
        24
    };
    pack(&group.rows, &group.channel_titles, &group.channel_levels, now_s).len()
        + group.group.as_str().len()
        + title
        + level
        + 32
}

/// Reduces a group that fits in no response to its top-ranked rows, which keep their levels. Titles never displace rows: they fill the
/// remaining room, by rank.
fn shrink(group: &mut ListGroup, now_s: u64, room: usize) {
    let mut titles = std::mem::take(&mut group.channel_titles);
    let untitled = size(group, now_s);
    if untitled > room || group.rows.len() > LIST_ROWS_MAX {
        let most = (group.rows.len() * room / untitled / 2).min(LIST_ROWS_MAX);
        group.rows.sort_by_cached_key(rank);
        group.rows.truncate(most);
        group.rows.sort_by(|one, other| one.channel.cmp(&other.channel));
    }
    let mut left = room.saturating_sub(size(group, now_s));
    let mut ranked: Vec<&ListRow> = group.rows.iter().collect();
    ranked.sort_by_key(|row| rank(row));
    for (channel, title) in ranked.iter().filter_map(|row| titles.remove_entry(&row.channel)) {
        // Its length takes up to two bytes, and its flag one.
        let Some(rest) = left.checked_sub(title.len() + 3) else {
            break;
        };
        left = rest;
        group.channel_titles.insert(channel, title);
    }
}

fn row(place: &ChannelPlace, reads: &UserReads, number: usize, unread: &ChannelUnread) -> ListRow {
    let kept = reads
        .channels
        .get(number)
        .map(|read| read.kept)
        .unwrap_or_default();
    unread.list_row(place, kept, read_up_to(reads, number, unread))
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::ReadUpTo;
    use throng_protocol::ids::{ChannelId, Epoch};
    use throng_protocol::limits::TITLE_BYTES_MAX;

    use super::*;

    #[test]
    fn a_group_whose_titles_exceed_a_response_keeps_all_rows_and_the_top_titles() {
        let row = |number: usize| ListRow {
            channel: ChannelId::new(&format!("c{number:04}")).unwrap(),
            private: false,
            pinned: number == 1_999,
            hidden: false,
            draft: false,
            epoch: Epoch(1),
            head: Seq(0),
            oldest: Seq(1),
            unread: 0,
            mentions: 0,
            read: ReadUpTo::default(),
            last: None,
        };
        let mut group = ListGroup::new(GroupId::new("town").unwrap(), true, (0..2_000).map(row).collect());
        let titled = |row: &ListRow| (row.channel.clone(), "t".repeat(TITLE_BYTES_MAX));
        group.channel_titles = group.rows.iter().map(titled).collect();
        let (groups, left) = Told { groups: vec![group] }.within(0, LIST_BYTES_MAX);
        assert!(left.is_empty());
        assert_eq!(groups[0].rows.len(), 2_000);
        assert!(groups[0].channel_titles.contains_key(&row(1_999).channel));
        let unused = LIST_BYTES_MAX.checked_sub(size(&groups[0], 0));
        assert!(
            unused.is_some_and(|unused| unused < TITLE_BYTES_MAX + 3),
            "{unused:?}"
        );
    }
}
