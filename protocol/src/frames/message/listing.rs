//! Frames for the channel list and the user's per-channel settings.

use bytes::Bytes;

use super::fields::{Fields, position};
use super::table::{Builder, Payload, Table, optional_string, strings};
use super::{DecodeError, RequestId};
use crate::frames::listing::{
    ChannelLevels, ChannelTitles, ListRow, NewsRow, pack, pack_update, unpack, unpack_update,
};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, GroupId, Position, ShardId, UserId};
use crate::model::limits::{
    DRAFT_BYTES_MAX, LIST_GROUPS_MAX, LIST_NAMED_MAX, LIST_NEWS_SHARDS_MAX, LIST_ROWS_MAX,
    LIST_VERSION_BYTES_MAX,
};
use crate::model::notify::EffectiveLevel;
use crate::model::profile::Field;
use crate::model::{KeepChange, ReadUpTo};

macro_rules! listing {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: the user's channels, or what has changed of them.
            ReadList = 58 asks List of nothing,
            /// Server: that.
            List = 59 answers request,
            /// Client: changes what the user keeps of a channel in the list.
            KeepChannel = 60 asks Done of channel,
            /// Client: what the user has begun to write in a channel.
            ReadDraft = 61 asks KeptDraft of channel,
            /// Server: that.
            KeptDraft = 62 answers request,
            /// Client: the user has read everything that a list knows of.
            MarkAllRead = 63 asks Done of nothing,
            /// Server: something in the list has changed.
            ListChanged = 64,
            /// Server: new entries in the channels of a group.
            ListNews = 65,
            /// Server: a read position that a device of the user has reported.
            ListRead = 66,
        }
    };
}

/// See [`Message::ReadList`](super::Message::ReadList).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadList {
    /// Answered with it.
    pub request: RequestId,
    /// The version of the last answer; empty for the whole list.
    pub version: Bytes,
    /// Whether the client wants to hear from now on when something changes.
    pub live: bool,
    /// Whether the client wants the titles of groups and channels.
    pub titles: bool,
    /// Whether the client wants their notification levels.
    pub levels: bool,
    /// With `live`: whether the client takes personal updates.
    pub personal: bool,
    /// Unless empty, this is a row request: only for these channels, and without a version.
    pub only: Vec<ChannelName>,
    /// Whether the client accepts a partial list while shards are down.
    pub partial: bool,
    /// Whether the client takes capped groups from the inbox: newest first, and without a limit.
    pub inbox: bool,
}

/// A channel and its group.
pub type ChannelName = (GroupId, ChannelId);

/// Rows of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListGroup {
    /// The group.
    pub group: GroupId,
    /// Whether these are all channels of the group that the user is in; else those that have changed.
    pub whole: bool,
    /// The channels, ascending by the bytes of their names.
    pub rows: Vec<ListRow>,
    /// The group's current title; empty if it has none, or titles were not requested.
    pub title: String,
    /// The titles of the rows that have one. Must be empty unless titles were requested: other clients cannot skip them.
    pub channel_titles: ChannelTitles,
    /// The level of the channels that have no entry in `channel_levels`, including future ones; the default unless levels were requested.
    pub level: EffectiveLevel,
    /// The levels of the other rows. Must be empty unless levels were requested.
    pub channel_levels: ChannelLevels,
    /// With `inbox`: whether it is a capped group, which `others` does not remove.
    pub capped: bool,
    /// With `inbox`: the other user of a direct chat.
    pub peer: Option<UserId>,
}

impl ListGroup {
    /// Rows without titles or levels.
    pub fn new(group: GroupId, whole: bool, rows: Vec<ListRow>) -> Self {
        Self {
            group,
            whole,
            rows,
            title: String::new(),
            channel_titles: ChannelTitles::new(),
            level: EffectiveLevel::default(),
            channel_levels: ChannelLevels::new(),
            capped: false,
            peer: None,
        }
    }
}

/// See [`Message::List`](super::Message::List).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct List {
    /// The request it answers.
    pub request: RequestId,
    /// What the next question names; opaque.
    pub version: Bytes,
    /// When it was made, Unix seconds.
    pub now_s: u64,
    /// Whether the user is in other groups than those that the version knew.
    pub others: bool,
    /// All groups that the user is in, with `others`; the current ones, with `partial`; otherwise none.
    pub all: Vec<GroupId>,
    /// Groups with something new, in the order in which people want to see them.
    pub groups: Vec<ListGroup>,
    /// Whether not everything had room: ask again at once.
    pub more: bool,
    /// Whether the list is cut at a limit, so that some of the user's channels are missing.
    pub truncated: bool,
    /// Whether shards are down: rows may be placeholders, and groups that `all` does not name are stale.
    pub partial: bool,
    /// Groups to remove before `groups` are applied, if the client holds them as capped.
    pub removed: Vec<GroupId>,
    /// Whether to remove all groups held as capped before `groups` are applied.
    pub reset: bool,
}

/// See [`Message::KeepChannel`](super::Message::KeepChannel).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeepChannel {
    /// Answered with `Done`.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The change.
    pub change: KeepChange,
}

/// See [`Message::ReadDraft`](super::Message::ReadDraft).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadDraft {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
}

/// See [`Message::KeptDraft`](super::Message::KeptDraft).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptDraft {
    /// The request it answers.
    pub request: RequestId,
    /// What the user has begun to write; opaque, and empty if nothing.
    pub draft: Bytes,
}

/// See [`Message::MarkAllRead`](super::Message::MarkAllRead).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkAllRead {
    /// Answered with `Done`.
    pub request: RequestId,
    /// The version of the list that the user saw.
    pub version: Bytes,
    /// The last news of each shard that the list has taken in since.
    pub news: Vec<(ShardId, u64)>,
}

/// See [`Message::ListChanged`](super::Message::ListChanged).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListChanged {
    /// With personal updates: the rows that have changed. If there are none, anything may have.
    pub channels: Vec<ChannelName>,
}

/// See [`Message::ListNews`](super::Message::ListNews).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListNews {
    /// The group.
    pub group: GroupId,
    /// When they were made, Unix seconds.
    pub now_s: u64,
    /// The shard of the channels.
    pub shard: ShardId,
    /// How far the shard had come.
    pub index: u64,
    /// The channels, ascending by the bytes of their names.
    pub rows: Vec<NewsRow>,
    /// Whether the rows list only the entries that count for this user.
    pub personal: bool,
}

/// See [`Message::ListRead`](super::Message::ListRead).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListRead {
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// Up to where, and the generation that the device has heard of last.
    pub read: ReadUpTo,
    /// With personal updates: whether this is the stored position.
    pub stored: bool,
}

type Names<'a> = flatbuffers::Vector<'a, flatbuffers::ForwardsUOffset<v1::ChannelName<'a>>>;

fn read_names(
    fields: &Fields<'_>,
    field: &'static str,
    given: Option<Names<'_>>,
) -> Result<Vec<ChannelName>, DecodeError> {
    fields.at_most(field, given.map_or(0, |names| names.len()), LIST_NAMED_MAX)?;
    let mut names = Vec::new();
    for name in given.iter().flatten() {
        names.push((
            fields.name(field, name.group(), GroupId::new)?,
            fields.name(field, name.channel(), ChannelId::new)?,
        ));
    }
    Ok(names)
}

fn build_names<'a>(b: &mut Builder<'a>, names: &[ChannelName]) -> Option<flatbuffers::WIPOffset<Names<'a>>> {
    let mut tables = Vec::new();
    for (group, channel) in names {
        let args = v1::ChannelNameArgs {
            group: Some(b.create_string(group.as_str())),
            channel: Some(b.create_string(channel.as_str())),
        };
        tables.push(v1::ChannelName::create(b, &args));
    }
    (!tables.is_empty()).then(|| b.create_vector(&tables))
}

fn version(fields: &Fields<'_>, given: Option<flatbuffers::Vector<'_, u8>>) -> Result<Bytes, DecodeError> {
    let length = given.map_or(0, |version| version.len());
    if length > LIST_VERSION_BYTES_MAX {
        let reason = format!("{length} bytes are over the limit of {LIST_VERSION_BYTES_MAX}");
        return Err(fields.error("version", reason));
    }
    Ok(given.map_or_else(Bytes::new, |version| fields.payload.slice_ref(version.bytes())))
}

impl Table for ReadList {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadList<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            version: version(&fields, t.version())?,
            live: t.live(),
            titles: t.titles(),
            levels: t.levels(),
            personal: t.personal(),
            only: read_names(&fields, "only", t.only())?,
            inbox: t.inbox(),
            partial: t.partial(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ReadListArgs {
            request: self.request,
            version: Some(b.create_vector(&self.version[..])),
            live: self.live,
            titles: self.titles,
            levels: self.levels,
            personal: self.personal,
            only: build_names(b, &self.only),
            inbox: self.inbox,
            partial: self.partial,
        };
        let table = v1::ReadList::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for List {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::List<'_>>()?;
        let fields = payload.fields(t.request());
        let named = t.all().map_or(0, |all| all.len());
        let count = t.groups().map_or(0, |groups| groups.len()).max(named);
        if count > LIST_GROUPS_MAX {
            let reason = format!("{count} groups are over the limit of {LIST_GROUPS_MAX}");
            return Err(fields.error("groups", reason));
        }
        let (mut all, mut removed) = (Vec::new(), Vec::new());
        for (field, given, names) in [("all", t.all(), &mut all), ("removed", t.removed(), &mut removed)] {
            fields.at_most(field, given.map_or(0, |given| given.len()), LIST_GROUPS_MAX)?;
            for name in given.iter().flatten() {
                names.push(fields.name(field, Some(name), GroupId::new)?);
            }
        }
        let mut groups = Vec::with_capacity(t.groups().map_or(0, |groups| groups.len()));
        let mut rows_in_all = 0;
        for told in t.groups().iter().flatten() {
            let packed = told
                .rows()
                .map_or_else(Bytes::new, |rows| fields.payload.slice_ref(rows.bytes()));
            let (rows, channel_titles, channel_levels) =
                unpack(&packed, t.now_s()).map_err(|error| fields.error("rows", error.to_string()))?;
            rows_in_all += rows.len();
            if rows_in_all > LIST_ROWS_MAX {
                return Err(fields.error("rows", format!("more than {LIST_ROWS_MAX} rows")));
            }
            groups.push(ListGroup {
                group: fields.name("group", told.group(), GroupId::new)?,
                whole: told.whole(),
                rows,
                title: fields.profile_field(Field::Title, told.title())?,
                channel_titles,
                level: fields.effective_level(told.level(), told.rule(), told.until_ms())?,
                channel_levels,
                capped: told.capped(),
                peer: match told.peer() {
                    None | Some("") => None,
                    peer => Some(fields.name("peer", peer, UserId::new)?),
                },
            });
        }
        Ok(Self {
            request: t.request(),
            version: version(&fields, t.version())?,
            now_s: t.now_s(),
            others: t.others(),
            all,
            groups,
            more: t.more(),
            truncated: t.truncated(),
            removed,
            reset: t.reset(),
            partial: t.partial(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = |told: &ListGroup| {
            let rows = pack(&told.rows, &told.channel_titles, &told.channel_levels, self.now_s);
            let is_default = told.level == EffectiveLevel::default();
            let args = v1::ListGroupArgs {
                group: Some(b.create_string(told.group.as_str())),
                whole: told.whole,
                rows: Some(b.create_vector(&rows)),
                title: optional_string(b, &told.title),
                level: if is_default { 0 } else { told.level.level.number() },
                rule: told.level.rule.number(),
                until_ms: told.level.until_ms,
                capped: told.capped,
                peer: optional_string(b, told.peer.as_ref().map_or("", UserId::as_str)),
            };
            v1::ListGroup::create(b, &args)
        };
        let groups: Vec<_> = self.groups.iter().map(group).collect();
        let all = strings(b, self.all.iter().map(GroupId::as_str));
        let args = v1::ListArgs {
            request: self.request,
            version: Some(b.create_vector(&self.version[..])),
            now_s: self.now_s,
            others: self.others,
            all,
            groups: Some(b.create_vector(&groups)),
            more: self.more,
            truncated: self.truncated,
            removed: strings(b, self.removed.iter().map(GroupId::as_str)),
            reset: self.reset,
            partial: self.partial,
        };
        let table = v1::List::create(b, &args);
        b.finish_minimal(table);
    }
}

const PIN: u8 = 1;
const UNPIN: u8 = 2;
const HIDE: u8 = 3;
const DRAFT: u8 = 4;

impl Table for KeepChannel {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::KeepChannel<'_>>()?;
        let fields = payload.request(t.request())?;
        let change = match t.change() {
            PIN => KeepChange::Pin(true),
            UNPIN => KeepChange::Pin(false),
            HIDE => KeepChange::Hide(position(t.epoch(), t.seq())),
            DRAFT => KeepChange::Draft(fields.body_within(t.draft(), DRAFT_BYTES_MAX)?),
            other => return Err(fields.error("change", format!("{other} is not a valid kind of change"))),
        };
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            change,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let (change, at, draft) = match &self.change {
            KeepChange::Pin(true) => (PIN, Position::default(), None),
            KeepChange::Pin(false) => (UNPIN, Position::default(), None),
            KeepChange::Hide(at) => (HIDE, *at, None),
            KeepChange::Draft(draft) => (DRAFT, Position::default(), Some(draft)),
        };
        let args = v1::KeepChannelArgs {
            request: self.request,
            group: Some(b.create_string(self.group.as_str())),
            channel: Some(b.create_string(self.channel.as_str())),
            change,
            epoch: at.epoch.0,
            seq: at.seq.0,
            draft: draft.map(|draft| b.create_vector(&draft[..])),
        };
        let table = v1::KeepChannel::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadDraft {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadDraft<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ReadDraftArgs {
            request: self.request,
            group: Some(b.create_string(self.group.as_str())),
            channel: Some(b.create_string(self.channel.as_str())),
        };
        let table = v1::ReadDraft::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for KeptDraft {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::KeptDraft<'_>>()?;
        let fields = payload.fields(t.request());
        Ok(Self {
            request: t.request(),
            draft: fields.body_within(t.draft(), DRAFT_BYTES_MAX)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::KeptDraftArgs {
            request: self.request,
            draft: Some(b.create_vector(&self.draft[..])),
        };
        let table = v1::KeptDraft::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for MarkAllRead {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::MarkAllRead<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            version: version(&fields, t.version())?,
            news: news(&fields, t.news())?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let news = self.news.iter().map(|(shard, index)| {
            let (shard, index) = (shard.0, *index);
            v1::NewsIndex::create(b, &v1::NewsIndexArgs { shard, index })
        });
        let news: Vec<_> = news.collect();
        let args = v1::MarkAllReadArgs {
            request: self.request,
            version: Some(b.create_vector(&self.version[..])),
            news: (!news.is_empty()).then(|| b.create_vector(&news)),
        };
        let table = v1::MarkAllRead::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ListChanged {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ListChanged<'_>>()?;
        let channels = read_names(&payload.fields(0), "channels", t.channels())?;
        Ok(Self { channels })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let channels = build_names(b, &self.channels);
        let table = v1::ListChanged::create(b, &v1::ListChangedArgs { channels });
        b.finish_minimal(table);
    }
}

fn news(
    fields: &Fields<'_>,
    given: Option<flatbuffers::Vector<'_, flatbuffers::ForwardsUOffset<v1::NewsIndex<'_>>>>,
) -> Result<Vec<(ShardId, u64)>, DecodeError> {
    let count = given.map_or(0, |news| news.len());
    if count > LIST_NEWS_SHARDS_MAX {
        let reason = format!("{count} shards are over the limit of {LIST_NEWS_SHARDS_MAX}");
        return Err(fields.error("news", reason));
    }
    let of_shard = |news: v1::NewsIndex<'_>| (ShardId(news.shard()), news.index());
    Ok(given.iter().flatten().map(of_shard).collect())
}

impl Table for ListNews {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ListNews<'_>>()?;
        let fields = payload.fields(0);
        let packed = t
            .rows()
            .map_or_else(Bytes::new, |rows| fields.payload.slice_ref(rows.bytes()));
        Ok(Self {
            group: fields.name("group", t.group(), GroupId::new)?,
            now_s: t.now_s(),
            shard: ShardId(t.shard()),
            index: t.index(),
            rows: unpack_update(&packed, t.now_s(), t.personal())
                .map_err(|error| fields.error("rows", error.to_string()))?,
            personal: t.personal(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let rows = pack_update(&self.rows, self.now_s, self.personal);
        let args = v1::ListNewsArgs {
            group: Some(b.create_string(self.group.as_str())),
            now_s: self.now_s,
            shard: self.shard.0,
            index: self.index,
            rows: Some(b.create_vector(&rows)),
            personal: self.personal,
        };
        let table = v1::ListNews::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ListRead {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ListRead<'_>>()?;
        let fields = payload.fields(0);
        if t.epoch() == 0 {
            return Err(fields.error("epoch", "the epoch must not be 0"));
        }
        Ok(Self {
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            read: ReadUpTo {
                position: position(t.epoch(), t.seq()),
                generation: t.generation(),
            },
            stored: t.stored(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ListReadArgs {
            group: Some(b.create_string(self.group.as_str())),
            channel: Some(b.create_string(self.channel.as_str())),
            epoch: self.read.position.epoch.0,
            seq: self.read.position.seq.0,
            generation: self.read.generation,
            stored: self.stored,
        };
        let table = v1::ListRead::create(b, &args);
        b.finish_minimal(table);
    }
}
