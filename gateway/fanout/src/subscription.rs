//! Request and result types of the interface between sessions and a channel.

use bytes::Bytes;
use smallvec::SmallVec;
use throng_protocol::ids::{Epoch, Position, Seq, Ts};
use throng_protocol::message::{RequestId, Start};

use crate::fences::Rights;
use crate::partition::SessionKey;

/// Where a new subscription's deliveries begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subscription {
    /// Deliveries begin after this position.
    pub position: Position,
    /// The last entry of the log, as far as the edge knows.
    pub head: Seq,
    /// Whether it resumes at the requested position, or the reason why not.
    pub start: Start,
    /// The timestamp of the entry at `position`, if it is in the ring.
    pub ts: Option<Ts>,
}

/// A subscription request, with the grant that authorizes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SubscribeRequest {
    pub seat: SessionKey,
    /// The client's request id, which the `Ended` frame names.
    pub request: RequestId,
    pub rights: Rights,
    /// Deliveries begin after this position. The default position means the head.
    pub position: Position,
    /// `position` was looked up in the log. If its epoch is not the current one, it must be looked up again.
    pub located: bool,
    /// The log's head from a quorum read. Needed only after [`SubscribeError::HeadNeeded`].
    pub log: Option<Position>,
    /// For a private channel: the last fence version that its shard knew when it confirmed the user's access.
    pub judged: Option<u64>,
}

/// Why a subscription cannot begin yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubscribeError {
    /// The feed is not open; try again when it is.
    NotOpen,
    /// The position is ahead of the feed, which may be lagging: retry with the log's head from a quorum read. Also returned if the
    /// position was looked up in another epoch ([`SubscribeRequest::located`]): then repeat the lookup.
    HeadNeeded,
    /// The grant predates the user's last kick or leave, or the floor of the fences. Retry with a fresh grant.
    Stale,
    /// The grant names a fence that the feed has not delivered yet. Retry when it has.
    NotTold,
    /// The channel is private. Have its shard check the user's access, and retry with [`SubscribeRequest::judged`] set.
    AccessNeeded,
}

/// Frames in delivery order. A session that keeps up takes one at a time, which needs no allocation.
pub type Frames = SmallVec<Bytes, 1>;

/// Frames for one session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chunk {
    /// Buffers of whole `Deliver` and `Skipped` frames, at least one, to be written in this order.
    pub frames: Frames,
    /// Whether there is more to take.
    pub more: bool,
}

/// The result of [`crate::ChannelFanout::next_frames`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FramesResult {
    /// Frames; the cursor has moved past them.
    Chunk(Chunk),
    /// The cursor is older than the ring: read the log after `from`, then [`crate::ChannelFanout::advance`].
    Behind {
        epoch: Epoch,
        /// The subscription's cursor.
        from: Seq,
    },
    /// Nothing to take yet. An effect will wake the session or its worker.
    Nothing,
    /// The `Ended` frame of a subscription that has reached its cap. Returned on every call until
    /// [`crate::ChannelFanout::unsubscribe`].
    Ended(Bytes),
}

/// Whether a catch-up page may be written to a session: the result of [`crate::ChannelFanout::advance`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Advance {
    /// The cursor has moved: write the page's entries up to here.
    To(Seq),
    /// The subscription has moved or ended meanwhile: the page must not be written.
    Gone,
    /// The page's shard knew fences that the feed has not delivered yet. Read again when it has.
    NotTold,
}
