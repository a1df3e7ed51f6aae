//! Threads and pinned messages, which are indexes over a channel's log.

use std::cmp::Reverse;

use throng_protocol::ids::{ChannelId, GroupId, Position, Seq};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::message::{Annotated, Direction, Page, PinMessage, ReadIndexed, UNSENT, UpdateThread};
use throng_protocol::model::MessageIndex;
use throng_protocol::sort::sort_by_key;
use throng_protocol::timeline::AnnotatedEntry;

use crate::client::{Ack, Client};
use crate::error::{RequestError, SendError};
use crate::outgoing::OutgoingMessage;
use crate::pages::AnnotatedPage;

/// A page of a thread, or of a channel's threads.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct IndexedPage {
    /// The messages in their current state.
    pub messages: Vec<AnnotatedEntry>,
    /// The anchor of the next page; `None` after the last.
    pub next: Option<Seq>,
}

impl IndexedPage {
    fn new(read: Annotated<Page>) -> Self {
        let next = (read.frame.prev != Seq(0)).then_some(read.frame.prev);
        let messages = AnnotatedPage::new(read.frame.into(), read.annotations)
            .into_entries()
            .collect();
        Self { messages, next }
    }
}

/// Sorts by a key, highest first, and among equal keys by seq.
fn sort_descending(messages: &mut [AnnotatedEntry], key: fn(&AnnotatedEntry) -> u64) {
    sort_by_key(messages, |message| Reverse((key(message), message.entry.seq)));
}

fn pin(group: &GroupId, channel: &ChannelId, position: Position, pinned: bool) -> PinMessage {
    PinMessage {
        request: UNSENT,
        group: group.clone(),
        channel: channel.clone(),
        position,
        pinned,
    }
}

impl Client {
    /// Replies in the thread of `root`. Shorthand for [`Self::send_message`] with [`OutgoingMessage::in_thread`].
    pub async fn reply(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        root: Position,
        message: OutgoingMessage,
    ) -> Result<Ack, SendError> {
        self.send_message(group, channel, message.in_thread(root)).await
    }

    /// Follows the thread of `root`: its later replies count as unread and notify the user. Writing the root, replying and being
    /// mentioned by name follow it too. Idempotent; calls for one thread take effect in call order.
    pub async fn follow_thread(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        root: Position,
    ) -> Result<(), RequestError> {
        self.update_thread(group, channel, root, Some(true), Seq(0)).await
    }

    /// Unfollows a thread, until the user replies or is mentioned by name; in a direct chat, until the next reply. Idempotent.
    pub async fn unfollow_thread(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        root: Position,
    ) -> Result<(), RequestError> {
        self.update_thread(group, channel, root, Some(false), Seq(0))
            .await
    }

    /// Marks a thread's replies up to `up_to` as read, on all devices. The position only advances, and reading the channel does
    /// not move it.
    pub async fn mark_thread_read(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        root: Position,
        up_to: Seq,
    ) -> Result<(), RequestError> {
        self.update_thread(group, channel, root, None, up_to).await
    }

    /// The three calls above in one, for the bindings of other languages.
    #[doc(hidden)]
    pub async fn update_thread(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        root: Position,
        follow: Option<bool>,
        read: Seq,
    ) -> Result<(), RequestError> {
        let update = UpdateThread {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            root,
            follow,
            read,
        };
        self.call(update).await.map(drop)
    }

    /// Pins a message for all readers. Requires the permission `manage`, except in a direct chat. Idempotent; calls for one message
    /// take effect in call order.
    pub async fn pin_message(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
    ) -> Result<(), RequestError> {
        self.call(pin(group, channel, target, true)).await.map(drop)
    }

    /// Reverts [`Self::pin_message`]. Idempotent.
    pub async fn unpin_message(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
    ) -> Result<(), RequestError> {
        self.call(pin(group, channel, target, false)).await.map(drop)
    }

    /// Reads the replies to `root` before or after `anchor` (exclusive), oldest first. An `anchor` of 0 selects the first page in
    /// that direction, and a `limit` of 0 the server's default.
    pub async fn thread(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        root: Position,
        anchor: Seq,
        direction: Direction,
        limit: u32,
    ) -> Result<IndexedPage, RequestError> {
        let index = MessageIndex::Replies(root);
        let read = self.read_indexed(group, channel, index, anchor, direction, limit);
        Ok(IndexedPage::new(read.await?))
    }

    /// Reads the roots of a channel's threads, latest reply first. Pass 0 for the first page, then [`IndexedPage::next`].
    pub async fn threads(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        before: Seq,
        limit: u32,
    ) -> Result<IndexedPage, RequestError> {
        let index = MessageIndex::Threads;
        let read = self.read_indexed(group, channel, index, before, Direction::Before, limit);
        let mut page = IndexedPage::new(read.await?);
        sort_descending(&mut page.messages, |root| root.annotations.replies.last.0);
        Ok(page)
    }

    /// Reads all pinned messages of a channel, latest pin first.
    pub async fn pins(
        &self,
        group: &GroupId,
        channel: &ChannelId,
    ) -> Result<Vec<AnnotatedEntry>, RequestError> {
        let (mut all, mut next, index) = (Vec::new(), Some(Seq(0)), MessageIndex::Pins);
        while let Some(anchor) = next {
            let read = self.read_indexed(group, channel, index, anchor, Direction::Before, PAGE_ENTRIES_MAX);
            let mut page = IndexedPage::new(read.await?);
            all.append(&mut page.messages);
            next = page.next;
        }
        sort_descending(&mut all, |message| message.annotations.pinned_ms);
        Ok(all)
    }

    /// The page is not a range of the log, so it must not be cached.
    pub(crate) async fn read_indexed(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        index: MessageIndex,
        anchor: Seq,
        direction: Direction,
        limit: u32,
    ) -> Result<Annotated<Page>, RequestError> {
        let read = ReadIndexed {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            index,
            anchor,
            direction,
            limit,
        };
        let mut read = self.read_frame(read.into()).await?;
        // A page without progress is the last, so that a faulty edge cannot cause an endless loop.
        if direction == Direction::Before && anchor != Seq(0) && read.frame.prev >= anchor {
            read.frame.prev = Seq(0);
        }
        Ok(read)
    }
}
