//! Frames for opening direct chats and blocking users.

use super::table::{Builder, Payload, Table, strings};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, GroupId, UserId};
use crate::model::limits::BLOCKS_LISTED_MAX;

macro_rules! direct {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: creates or finds the direct chat with a user.
            OpenDirect = 95 asks Direct of nothing,
            /// Server: its group and channel.
            Direct = 96 answers request,
            /// Client: blocks or unblocks a user.
            SetBlock = 97 asks Done of nothing,
            /// Client: a page of the blocked users.
            ReadBlocks = 98 asks Blocks of nothing,
            /// Server: that page.
            Blocks = 99 answers request,
        }
    };
}

/// See [`Message::OpenDirect`](super::Message::OpenDirect).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenDirect {
    /// The request id.
    pub request: RequestId,
    /// The other user.
    pub user: UserId,
}

/// See [`Message::Direct`](super::Message::Direct).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Direct {
    /// The request that it answers.
    pub request: RequestId,
    /// The chat's group.
    pub group: GroupId,
    /// Its only channel.
    pub channel: ChannelId,
}

/// See [`Message::SetBlock`](super::Message::SetBlock).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetBlock {
    /// The request id.
    pub request: RequestId,
    /// The other user.
    pub user: UserId,
    /// `false` lifts the block.
    pub blocked: bool,
}

/// See [`Message::ReadBlocks`](super::Message::ReadBlocks).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadBlocks {
    /// The request id.
    pub request: RequestId,
    /// The `next` of the previous page; 0 for the first.
    pub after: u64,
}

/// See [`Message::Blocks`](super::Message::Blocks).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocks {
    /// The request that it answers.
    pub request: RequestId,
    /// At most `BLOCKS_LISTED_MAX`. A page may be short, even empty, without being the last.
    pub users: Vec<UserId>,
    /// The position of the next page, which is above the request's; 0 after the last.
    pub next: u64,
}

impl Table for OpenDirect {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::OpenDirect<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            user: fields.name("user", t.user(), UserId::new)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::OpenDirectArgs {
            request: self.request,
            user: Some(b.create_string(self.user.as_str())),
        };
        let table = v1::OpenDirect::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Direct {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Direct<'_>>()?;
        let fields = payload.fields(t.request());
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::DirectArgs {
            request: self.request,
            group: Some(b.create_string(self.group.as_str())),
            channel: Some(b.create_string(self.channel.as_str())),
        };
        let table = v1::Direct::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for SetBlock {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::SetBlock<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            user: fields.name("user", t.user(), UserId::new)?,
            blocked: t.blocked(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::SetBlockArgs {
            request: self.request,
            user: Some(b.create_string(self.user.as_str())),
            blocked: self.blocked,
        };
        let table = v1::SetBlock::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadBlocks {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadBlocks<'_>>()?;
        payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            after: t.after(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ReadBlocksArgs {
            request: self.request,
            after: self.after,
        };
        let table = v1::ReadBlocks::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Blocks {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Blocks<'_>>()?;
        let fields = payload.fields(t.request());
        Ok(Self {
            request: t.request(),
            users: fields.names("users", t.users(), BLOCKS_LISTED_MAX, UserId::new)?,
            next: t.next(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::BlocksArgs {
            request: self.request,
            users: strings(b, self.users.iter().map(UserId::as_str)),
            next: self.next,
        };
        let table = v1::Blocks::create(b, &args);
        b.finish_minimal(table);
    }
}
