//! Frames for creating groups and channels, joining and leaving.

use super::table::{Builder, Payload, Table};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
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

/// Reads and writes requests that name a group and nothing else.
macro_rules! names_a_group {
    ($($name:ident $args:ident,)*) => {
        $(impl Table for $name {
            fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
                let t = payload.table::<v1::$name<'_>>()?;
                let fields = payload.request(t.request())?;
                Ok(Self {
                    request: t.request(),
                    group: fields.name("group", t.group(), GroupId::new)?,
                })
            }

            fn build(&self, b: &mut Builder<'_>) {
                let group = Some(b.create_string(self.group.as_str()));
                let request = self.request;
                let table = v1::$name::create(b, &v1::$args { request, group });
                b.finish_minimal(table);
            }
        })*
    };
}

names_a_group! {
    CreateGroup CreateGroupArgs,
    Join JoinArgs,
    Leave LeaveArgs,
}

/// See [`Message::CreateGroup`](super::Message::CreateGroup).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateGroup {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
}

/// See [`Message::CreateChannel`](super::Message::CreateChannel).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateChannel {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
}

/// See [`Message::Join`](super::Message::Join).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Join {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
}

/// See [`Message::Leave`](super::Message::Leave).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leave {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
}

impl Table for CreateChannel {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::CreateChannel<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let args = v1::CreateChannelArgs {
            request: self.request,
            group,
            channel,
        };
        let table = v1::CreateChannel::create(b, &args);
        b.finish_minimal(table);
    }
}
