//! Frames for listing a group's channels.

use super::table::{Builder, Payload, Table};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, ChannelNumber, GroupId};
use crate::model::limits::CHANNELS_LISTED_MAX;

macro_rules! channel {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: which channels of a group the user is in.
            ReadChannels = 45 asks Channels of group,
            /// Server: the channels.
            Channels = 46 answers request,
        }
    };
}

/// See [`Message::ReadChannels`](super::Message::ReadChannels).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadChannels {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// Those with a name after this one; `None` for the first.
    pub after: Option<ChannelId>,
}

/// A channel that the user is in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedChannel {
    /// The channel's name.
    pub channel: ChannelId,
    /// The channel's numeric id.
    pub number: ChannelNumber,
    /// Whether only members on its access list are in it.
    pub private: bool,
    /// Whether it is read-only for members.
    pub archived: bool,
}

/// See [`Message::Channels`](super::Message::Channels).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Channels {
    /// The request it answers.
    pub request: RequestId,
    /// The channels, ascending by name; at most `CHANNELS_LISTED_MAX`.
    pub channels: Vec<ListedChannel>,
    /// The one that clients open first.
    pub default_channel: Option<ChannelId>,
    /// Whether there are more after the last.
    pub more: bool,
}

impl Table for ReadChannels {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadChannels<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            after: fields.optional_channel("after_name", t.after_name())?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let after_name = Some(b.create_string(name_or_empty(&self.after)));
        let args = v1::ReadChannelsArgs {
            request: self.request,
            group,
            after_name,
        };
        let table = v1::ReadChannels::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Channels {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Channels<'_>>()?;
        let fields = payload.fields(t.request());
        let count = t.channels().map_or(0, |channels| channels.len());
        if count > CHANNELS_LISTED_MAX {
            let reason = format!("{count} channels are over the limit of {CHANNELS_LISTED_MAX}");
            return Err(fields.error("channels", reason));
        }
        let mut channels: Vec<ListedChannel> = Vec::with_capacity(count);
        for listed in t.channels().iter().flatten() {
            let channel = fields.name("channel", listed.channel(), ChannelId::new)?;
            if channels.last().is_some_and(|last| last.channel >= channel) {
                return Err(fields.error("channels", "names must be in ascending order"));
            }
            channels.push(ListedChannel {
                channel,
                number: ChannelNumber(listed.number()),
                private: listed.private(),
                archived: listed.archived(),
            });
        }
        Ok(Self {
            request: t.request(),
            channels,
            default_channel: fields.optional_channel("default_channel", t.default_channel())?,
            more: t.more(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let channels: Vec<_> = self.channels.iter().map(|listed| build(b, listed)).collect();
        let channels = Some(b.create_vector(&channels));
        let default_channel = Some(b.create_string(name_or_empty(&self.default_channel)));
        let args = v1::ChannelsArgs {
            request: self.request,
            channels,
            default_channel,
            more: self.more,
        };
        let table = v1::Channels::create(b, &args);
        b.finish_minimal(table);
    }
}

fn build<'a>(b: &mut Builder<'a>, m: &ListedChannel) -> flatbuffers::WIPOffset<v1::ListedChannel<'a>> {
    let channel = Some(b.create_string(m.channel.as_str()));
    let args = v1::ListedChannelArgs {
        channel,
        number: m.number.0,
        private: m.private,
        archived: m.archived,
    };
    v1::ListedChannel::create(b, &args)
}

fn name_or_empty(channel: &Option<ChannelId>) -> &str {
    channel.as_ref().map_or("", ChannelId::as_str)
}
