//! Released names of renamed items. They stay for programs that use them, and are hidden from the documentation.

use crate::{
    Ack, Chat, Client, MessageOptions, OutgoingMessage, PendingMessage, PendingSend, Reaction, Reactions,
    RequestError, Rights, SendError, StallReason, StoreError, Subscription, Timeline,
};
use throng_protocol::ids::{ChannelId, GroupId, Position, Seq};
use throng_protocol::message::{Entry, Operation};
use tokio::sync::watch;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{
        ChangeAck as Changed, DisplayInfo as Heading, DisplayInfoUpdate as HeadingUpdate, Gap as NotLoaded,
        LoadedRange as Held, LoadedRanges as Stretches, MentionFlags as How, MentionResults as Mentioned,
        MessageOptions as Qualities, OriginalsQuery as Wanted, PersistedState as Stored,
        ReactionView as ShownReaction, StaleRange as Stale, StallReason as Trouble, TimelineSlot as Shown,
        UnreadTotals as Totals,
    };
}

pub(crate) mod reactions {
    pub use crate::reactions::{from_entry as set_by, is_reaction as is_one};
}

#[doc(hidden)]
impl PendingSend {
    pub async fn answer(self) -> Result<Ack, SendError> {
        self.ack().await
    }
}

#[doc(hidden)]
impl Client {
    pub fn stored(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut Timeline,
        before: Seq,
    ) -> Result<(), StoreError> {
        self.load_stored(group, channel, timeline, before)
    }

    pub fn has_done(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        position: Position,
    ) -> Result<(), StoreError> {
        self.mark_processed(group, channel, position)
    }

    pub async fn ask<A: Operation>(&self, operation: A) -> Result<A::Answer, RequestError> {
        self.call(operation).await
    }

    pub fn trouble(&self) -> watch::Receiver<Option<StallReason>> {
        self.stall_reason()
    }
}

#[doc(hidden)]
impl Reactions {
    pub fn follow(&mut self, entry: &Entry) {
        self.apply(entry)
    }

    pub fn forget_before(&mut self, message: Seq) {
        self.evict_before(message)
    }

    pub fn to(&self, message: Seq) -> impl Iterator<Item = &Reaction> {
        self.for_message(message)
    }
}

#[doc(hidden)]
impl Subscription {
    pub fn confirm_by_hand(&self) {
        self.confirm_manually()
    }
}

#[doc(hidden)]
impl Chat {
    pub fn show<T>(&self, read: impl FnOnce(&Timeline) -> T) -> T {
        self.with_timeline(read)
    }
}

#[doc(hidden)]
impl PendingMessage {
    pub fn qualities(&self) -> Option<&MessageOptions> {
        self.options()
    }
}

#[doc(hidden)]
impl OutgoingMessage {
    pub fn expansion(self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.extension(key, value)
    }
}

#[doc(hidden)]
impl Rights {
    pub fn may(&self, permission: &str) -> bool {
        self.has_permission(permission)
    }
}
