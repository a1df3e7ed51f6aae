//! Frames for listing a group's channels.

use super::RequestId;
use super::codec::{Ascending, NameOrEmpty};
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

const CHANNELS: Ascending<ListedChannel> = Ascending(CHANNELS_LISTED_MAX, |listed| listed.channel.as_str());

tables! {
    /// See [`Message::ReadChannels`](super::Message::ReadChannels).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadChannels: Request<ReadChannelsArgs> {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
        /// Those with a name after this one; `None` for the first.
        pub after: Option<ChannelId> as (after_name) = NameOrEmpty,
    }

    /// A channel that the user is in.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ListedChannel: Element<ListedChannelArgs> {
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
    pub struct Channels: Response<ChannelsArgs> {
        /// The request it answers.
        pub request: RequestId,
        /// The channels, ascending by name; at most `CHANNELS_LISTED_MAX`.
        pub channels: Vec<ListedChannel> = CHANNELS,
        /// The one that clients open first.
        pub default_channel: Option<ChannelId> = NameOrEmpty,
        /// Whether there are more after the last.
        pub more: bool,
    }
}
