//! Frames for read positions and unread counts.

use super::fields::position;
use super::table::{Builder, Payload, Table};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::ReadUpTo as Read;
use crate::model::ids::{ChannelId, ChannelNumber, Epoch, GroupId, Position, Seq};
use crate::model::limits::{CHANNELS_LISTED_MAX, GROUPS_LISTED_MAX};

macro_rules! unread {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: up to where the user has read a channel.
            MarkRead = 52 asks ReadUpTo of channel,
            /// Server: up to where the user has read it, on all devices.
            ReadUpTo = 53 answers request,
            /// Client: what the user has not read of a group.
            ReadUnread = 54 asks Unread of group,
            /// Server: that, by channel.
            Unread = 55 answers request,
            /// Client: what the user has not read, by group.
            ReadTotals = 56 asks Totals of nothing,
            /// Server: that.
            Totals = 57 answers request,
        }
    };
}

/// See [`Message::MarkRead`](super::Message::MarkRead).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkRead {
    /// Answered with what holds.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The last entry that was read, with the last generation that the client has heard of.
    pub read: Read,
    /// Whether the user marks what comes after it as unread again.
    pub back: bool,
}

/// See [`Message::ReadUpTo`](super::Message::ReadUpTo).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadUpTo {
    /// The request it answers.
    pub request: RequestId,
    /// Up to where.
    pub read: Read,
}

/// See [`Message::ReadUnread`](super::Message::ReadUnread).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadUnread {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// Channels with a name after this one; `None` for the first.
    pub after: Option<ChannelId>,
}

/// A channel's unread counts for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadChannel {
    /// The channel's name.
    pub channel: ChannelId,
    /// The channel's numeric id.
    pub number: ChannelNumber,
    /// The log's epoch.
    pub epoch: Epoch,
    /// The last entry included in the counts.
    pub head: Seq,
    /// The oldest retained entry.
    pub oldest: Seq,
    /// The number of unread messages.
    pub unread: u64,
    /// The number of unread messages that mention the user.
    pub mentions: u64,
    /// The user's read position; epoch 0 if the channel was never read.
    pub read: Read,
}

/// See [`Message::Unread`](super::Message::Unread).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unread {
    /// The request it answers.
    pub request: RequestId,
    /// Channels that the user is in, ascending by name; at most `CHANNELS_LISTED_MAX`.
    pub channels: Vec<UnreadChannel>,
    /// Whether there are more after the last.
    pub more: bool,
}

/// See [`Message::ReadTotals`](super::Message::ReadTotals).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadTotals {
    /// Answered with it.
    pub request: RequestId,
    /// Groups with a name after this one; `None` for the first.
    pub after: Option<GroupId>,
}

/// A group's unread counts for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupTotal {
    /// The group's name.
    pub group: GroupId,
    /// The number of unread messages in all its channels.
    pub unread: u64,
    /// The number of unread messages that mention the user.
    pub mentions: u64,
}

/// See [`Message::Totals`](super::Message::Totals).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Totals {
    /// The request it answers.
    pub request: RequestId,
    /// Groups that the user is in, ascending by name; at most `GROUPS_LISTED_MAX`.
    pub groups: Vec<GroupTotal>,
    /// Whether there are more after the last.
    pub more: bool,
}

fn read(epoch: u32, seq: u64, generation: u32) -> Read {
    let position: Position = position(epoch, seq);
    Read { position, generation }
}

impl Table for MarkRead {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::MarkRead<'_>>()?;
        let fields = payload.request(t.request())?;
        if t.epoch() == 0 {
            return Err(fields.error("epoch", "the epoch must not be 0"));
        }
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            read: read(t.epoch(), t.seq(), t.generation()),
            back: t.back(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let args = v1::MarkReadArgs {
            request: self.request,
            group,
            channel,
            epoch: self.read.position.epoch.0,
            seq: self.read.position.seq.0,
            generation: self.read.generation,
            back: self.back,
        };
        let table = v1::MarkRead::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadUpTo {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadUpTo<'_>>()?;
        Ok(Self {
            request: t.request(),
            read: read(t.epoch(), t.seq(), t.generation()),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ReadUpToArgs {
            request: self.request,
            epoch: self.read.position.epoch.0,
            seq: self.read.position.seq.0,
            generation: self.read.generation,
        };
        let table = v1::ReadUpTo::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadUnread {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadUnread<'_>>()?;
        let fields = payload.request(t.request())?;
        let after = match t.after_name() {
            None | Some("") => None,
            given => Some(fields.name("after_name", given, ChannelId::new)?),
        };
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            after,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let after_name = self.after.as_ref().map_or("", ChannelId::as_str);
        let args = v1::ReadUnreadArgs {
            request: self.request,
            group,
            after_name: Some(b.create_string(after_name)),
        };
        let table = v1::ReadUnread::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Unread {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Unread<'_>>()?;
        let fields = payload.fields(t.request());
        let count = t.channels().map_or(0, |channels| channels.len());
        if count > CHANNELS_LISTED_MAX {
            let reason = format!("{count} channels are over the limit of {CHANNELS_LISTED_MAX}");
            return Err(fields.error("channels", reason));
        }
        let mut channels: Vec<UnreadChannel> = Vec::with_capacity(count);
        for told in t.channels().iter().flatten() {
            let channel = fields.name("channel", told.channel(), ChannelId::new)?;
            if channels.last().is_some_and(|last| last.channel >= channel) {
                return Err(fields.error("channels", "names must be in ascending order"));
            }
            channels.push(UnreadChannel {
                channel,
                number: ChannelNumber(told.number()),
                epoch: Epoch(told.epoch()),
                head: Seq(told.head()),
                oldest: Seq(told.oldest()),
                unread: told.unread(),
                mentions: told.mentions(),
                read: read(told.read_epoch(), told.read_seq(), told.generation()),
            });
        }
        Ok(Self {
            request: t.request(),
            channels,
            more: t.more(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let channels: Vec<_> = self.channels.iter().map(|told| build(b, told)).collect();
        let args = v1::UnreadArgs {
            request: self.request,
            channels: Some(b.create_vector(&channels)),
            more: self.more,
        };
        let table = v1::Unread::create(b, &args);
        b.finish_minimal(table);
    }
}

fn build<'a>(b: &mut Builder<'a>, m: &UnreadChannel) -> flatbuffers::WIPOffset<v1::UnreadChannel<'a>> {
    let channel = Some(b.create_string(m.channel.as_str()));
    let args = v1::UnreadChannelArgs {
        channel,
        number: m.number.0,
        epoch: m.epoch.0,
        head: m.head.0,
        oldest: m.oldest.0,
        unread: m.unread,
        mentions: m.mentions,
        read_epoch: m.read.position.epoch.0,
        read_seq: m.read.position.seq.0,
        generation: m.read.generation,
    };
    v1::UnreadChannel::create(b, &args)
}

impl Table for ReadTotals {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadTotals<'_>>()?;
        let fields = payload.request(t.request())?;
        let after = match t.after_name() {
            None | Some("") => None,
            given => Some(fields.name("after_name", given, GroupId::new)?),
        };
        let request = t.request();
        Ok(Self { request, after })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let after_name = self.after.as_ref().map_or("", GroupId::as_str);
        let args = v1::ReadTotalsArgs {
            request: self.request,
            after_name: Some(b.create_string(after_name)),
        };
        let table = v1::ReadTotals::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Totals {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Totals<'_>>()?;
        let fields = payload.fields(t.request());
        let count = t.groups().map_or(0, |groups| groups.len());
        if count > GROUPS_LISTED_MAX {
            let reason = format!("{count} groups are over the limit of {GROUPS_LISTED_MAX}");
            return Err(fields.error("groups", reason));
        }
        let mut groups: Vec<GroupTotal> = Vec::with_capacity(count);
        for told in t.groups().iter().flatten() {
            let group = fields.name("group", told.group(), GroupId::new)?;
            if groups.last().is_some_and(|last| last.group >= group) {
                return Err(fields.error("groups", "names must be in ascending order"));
            }
            groups.push(GroupTotal {
                group,
                unread: told.unread(),
                mentions: told.mentions(),
            });
        }
        Ok(Self {
            request: t.request(),
            groups,
            more: t.more(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let total = |told: &GroupTotal| {
            let group = Some(b.create_string(told.group.as_str()));
            let (unread, mentions) = (told.unread, told.mentions);
            let args = v1::GroupTotalArgs {
                group,
                unread,
                mentions,
            };
            v1::GroupTotal::create(b, &args)
        };
        let groups: Vec<_> = self.groups.iter().map(total).collect();
        let args = v1::TotalsArgs {
            request: self.request,
            groups: Some(b.create_vector(&groups)),
            more: self.more,
        };
        let table = v1::Totals::create(b, &args);
        b.finish_minimal(table);
    }
}
