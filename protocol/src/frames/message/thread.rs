//! Frames for threads and pinned messages.

use super::codec::{Codec, Decoded, NameOrEmpty, Plain, optional_list};
use super::fields::Fields;
use super::table::Builder;
use super::{ChannelName, RequestId};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, GroupId, Position, Seq};
use crate::model::limits::{LIST_NAMED_MAX, THREADS_PER_PAGE_MAX};
use crate::model::{Direction, MessageIndex};

macro_rules! thread {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: pins or unpins a message for all readers of its channel.
            PinMessage = 116 request Done in channel,
            /// Client: a page of a thread, of a channel's threads or of its pinned messages.
            ReadIndexed = 117 request Page in channel,
            /// Client: follows or unfollows a thread, or advances the user's read position in it.
            UpdateThread = 135 request Done in channel,
            /// Client: a page of the user's threads.
            ReadThreads = 136 request Threads in nothing,
            /// Server: the threads.
            Threads = 137 response request,
            /// Server: the user's threads may have changed.
            ThreadsChanged = 138,
        }
    };
}

tables! {
    /// See [`Message::PinMessage`](super::Message::PinMessage).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct PinMessage: Request<PinMessageArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The channel's name.
        pub channel: ChannelId,
        /// The message.
        pub position: Position as (epoch, seq),
        /// Whether the message is pinned afterwards.
        pub pinned: bool,
    }

    /// See [`Message::ReadIndexed`](super::Message::ReadIndexed). The `prev` of its page is the next `anchor`, or 0 after the last page.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadIndexed: Request<ReadIndexedArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The channel's name.
        pub channel: ChannelId,
        /// The messages to list.
        pub index: MessageIndex as (index, root_epoch, root_seq),
        /// The exclusive starting key; 0 for the first page in either direction.
        pub anchor: Seq,
        /// On which side of the anchor the page lies.
        pub direction: Direction,
        /// The page size; 0 for the server's default.
        pub limit: u32 where check_limit,
    }

    /// See [`Message::UpdateThread`](super::Message::UpdateThread).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct UpdateThread: Request<UpdateThreadArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The channel's name.
        pub channel: ChannelId,
        /// The thread's root.
        pub root: Position as (root_epoch, root_seq),
        /// Whether the user follows the thread afterwards; `None` for no change.
        pub follow: Option<bool> as (follow_) = Follow,
        /// The user has read the replies up to this seq; 0 for no change.
        pub read: Seq,
    }

    /// See [`Message::ReadThreads`](super::Message::ReadThreads).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadThreads: Request<ReadThreadsArgs> {
        /// The request id.
        pub request: RequestId,
        /// The `next` of the previous page; `None` for the first.
        pub after: Option<GroupId> as (after_name) = NameOrEmpty,
        /// The channels; empty for all that the user is in.
        pub only: Vec<ChannelName> = optional_list(LIST_NAMED_MAX),
        /// Whether the connection gets [`ThreadsChanged`] from now on. It also needs a live channel list.
        pub live: bool,
    }

    /// A thread that the user follows, or that has an unread mention of the user.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct UserThread: Element<UserThreadArgs> {
        /// The group's name.
        pub group: GroupId,
        /// The channel's name.
        pub channel: ChannelId,
        /// The thread's root, which may have been removed.
        pub root: Position as (root_epoch, root_seq),
        /// Whether the user follows it.
        pub following: bool,
        /// The seq of the last reply.
        pub last_reply: Seq,
        /// The time of the last reply, in Unix milliseconds.
        pub last_reply_ms: u64,
        /// The oldest of the unread replies; 0 for none.
        pub first_unread: Seq,
        /// The number of unread replies.
        pub unread: u32,
        /// The number of unread thread-only replies that mention the user.
        pub mentions: u32,
        /// The thread's share of the badge count.
        pub badge: u32,
    }

    /// See [`Message::Threads`](super::Message::Threads).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Threads: Response<ThreadsArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// The threads, in any order.
        pub threads: Vec<UserThread> = optional_list(THREADS_PER_PAGE_MAX),
        /// The last group that this page covers; `None` if it is the last page.
        pub next: Option<GroupId> = NameOrEmpty,
    }

    /// See [`Message::ThreadsChanged`](super::Message::ThreadsChanged).
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct ThreadsChanged: Notice<ThreadsChangedArgs> {
        /// The channels in which threads may have changed; empty for any.
        pub channels: Vec<ChannelName> = optional_list(LIST_NAMED_MAX),
    }
}

/// The codec of [`UpdateThread::follow`].
struct Follow;

impl Codec<Option<bool>> for Follow {
    type Input<'a> = u8;
    type Output<'b> = u8;

    fn read(self, fields: &Fields<'_>, _: &'static str, number: u8) -> Decoded<Option<bool>> {
        match number {
            0 => Ok(None),
            1 | 2 => Ok(Some(number == 1)),
            _ => Err(fields.error("follow", format!("{number} is unknown"))),
        }
    }

    fn write<'b>(self, _: &mut Builder<'b>, follow: &Option<bool>) -> u8 {
        follow.map_or(0, |follows| if follows { 1 } else { 2 })
    }
}

fn check_limit(fields: &Fields<'_>, t: &v1::ReadIndexed<'_>) -> Decoded<()> {
    fields.limit(t.limit()).map(drop)
}

/// Decodes the root of a thread; `None` if both fields are 0.
pub(super) fn root(
    fields: &Fields<'_>,
    field: &'static str,
    epoch: u32,
    seq: u64,
) -> Decoded<Option<Position>> {
    match (epoch, seq) {
        (0, 0) => Ok(None),
        (0, _) | (_, 0) => Err(fields.error(field, "the root of a thread needs both an epoch and a seq")),
        _ => Ok(Some(super::fields::position(epoch, seq))),
    }
}

impl Codec<MessageIndex> for Plain {
    type Input<'a> = (u8, u32, u64);
    type Output<'b> = (u8, u32, u64);

    fn read(self, fields: &Fields<'_>, field: &'static str, input: (u8, u32, u64)) -> Decoded<MessageIndex> {
        let (number, epoch, seq) = input;
        match (number, root(fields, field, epoch, seq)?) {
            (1, Some(root)) => Ok(MessageIndex::Replies(root)),
            (2, None) => Ok(MessageIndex::Threads),
            (3, None) => Ok(MessageIndex::Pins),
            (1..=3, _) => Err(fields.error(field, "index 1 needs a root, and the others take none")),
            _ => Err(fields.error(field, format!("{number} is unknown"))),
        }
    }

    fn write<'b>(self, _: &mut Builder<'b>, index: &MessageIndex) -> Self::Output<'b> {
        match index {
            MessageIndex::Replies(root) => (1, root.epoch.0, root.seq.0),
            MessageIndex::Threads => (2, 0, 0),
            MessageIndex::Pins => (3, 0, 0),
        }
    }
}

impl Codec<Direction> for Plain {
    type Input<'a> = v1::Direction;
    type Output<'b> = v1::Direction;

    fn read(self, fields: &Fields<'_>, field: &'static str, direction: v1::Direction) -> Decoded<Direction> {
        match direction {
            v1::Direction::After => Ok(Direction::After),
            v1::Direction::Before => Ok(Direction::Before),
            v1::Direction(other) => Err(fields.error(field, format!("{other} is unknown"))),
        }
    }

    fn write<'b>(self, _: &mut Builder<'b>, direction: &Direction) -> Self::Output<'b> {
        match direction {
            Direction::After => v1::Direction::After,
            Direction::Before => v1::Direction::Before,
        }
    }
}
