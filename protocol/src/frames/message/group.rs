//! Frames for creating groups and channels, joining and leaving.

use super::RequestId;
use crate::model::ids::{ChannelId, GroupId};

macro_rules! group {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: create a group.
            CreateGroup = 5 asks Done of nothing,
            /// Client: create a channel.
            CreateChannel = 6 asks Done of group,
            /// Client: become a member.
            Join = 7 asks Done of group,
            /// Client: cease to be a member.
            Leave = 8 asks Done of group,
        }
    };
}

tables! {
    /// See [`Message::CreateGroup`](super::Message::CreateGroup).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct CreateGroup: Request<CreateGroupArgs> {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
    }

    /// See [`Message::CreateChannel`](super::Message::CreateChannel).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct CreateChannel: Request<CreateChannelArgs> {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
        /// The channel.
        pub channel: ChannelId,
    }

    /// See [`Message::Join`](super::Message::Join).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Join: Request<JoinArgs> {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
    }

    /// See [`Message::Leave`](super::Message::Leave).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Leave: Request<LeaveArgs> {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
    }
}
