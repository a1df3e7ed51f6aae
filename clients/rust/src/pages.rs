//! Pages of a channel's log with their annotations.

use throng_protocol::ids::{ChannelId, Epoch, GroupId, Position, Seq};
use throng_protocol::message::{
    self, Anchor, Annotated, AnnotationMap, AnyOperation, Changes, Direction, History, Message, ReadMessages,
    UNSENT,
};
use throng_protocol::session::client::{CommandOutput, SyncFrom};
use throng_protocol::timeline::{AnnotatedEntry, complete_edits};

use crate::client::{Client, Page, downcast};
use crate::error::RequestError;

/// A page of entries with their annotations.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AnnotatedPage {
    /// The entries and their range.
    pub page: Page,
    /// The annotations, by the seq of the entry that carries them.
    pub annotations: AnnotationMap,
}

impl AnnotatedPage {
    /// Combines a page with the annotations of its entries.
    pub fn new(page: Page, annotations: AnnotationMap) -> Self {
        Self { page, annotations }
    }

    /// The entries, oldest first, each with its annotations.
    pub fn into_entries(self) -> impl Iterator<Item = AnnotatedEntry> {
        let (epoch, mut all) = (self.page.epoch, self.annotations);
        self.page.entries.into_iter().map(move |entry| {
            let annotations = all.remove(entry.seq).unwrap_or_default();
            AnnotatedEntry::new(epoch, entry, annotations)
        })
    }
}

impl Client {
    /// Like [`Self::history`], with annotations.
    pub async fn history_annotated(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        anchor: impl Into<Anchor>,
        direction: Direction,
        limit: u32,
    ) -> Result<AnnotatedPage, RequestError> {
        let read = History::at(group.clone(), channel.clone(), anchor, direction, limit);
        self.read_history(read).await
    }

    /// Like [`Self::history_annotated`] before a seq, but the page ends before the publications that directly precede
    /// `before`. An older edge returns them all the same.
    pub async fn history_skipping_publications(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        before: Seq,
        limit: u32,
    ) -> Result<AnnotatedPage, RequestError> {
        let mut read = History::at(group.clone(), channel.clone(), before, Direction::Before, limit);
        read.skip_publications = true;
        self.read_history(read).await
    }

    /// Like [`Self::history_skipping_publications`]. If the page would have only changes and removed messages, it ends before that run.
    pub async fn history_skipping_removed(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        before: Seq,
        limit: u32,
    ) -> Result<AnnotatedPage, RequestError> {
        let mut read = History::at(group.clone(), channel.clone(), before, Direction::Before, limit);
        (read.skip_publications, read.skip_removed) = (true, before != Seq(0));
        self.read_history(read).await
    }

    /// Like [`Self::history_skipping_removed`], for a reader that shows the messages and not their edits. An edit that a later one has
    /// superseded may come as a publication, so that an often edited message costs its size once.
    pub async fn history_skipping_superseded(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        before: Seq,
        limit: u32,
    ) -> Result<AnnotatedPage, RequestError> {
        let mut read = History::at(group.clone(), channel.clone(), before, Direction::Before, limit);
        (read.skip_publications, read.skip_removed) = (true, before != Seq(0));
        read.skip_superseded = true;
        self.read_history(read).await
    }

    /// Like [`Self::sync`], with annotations.
    pub async fn sync_annotated(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: impl Into<SyncFrom>,
        limit: u32,
    ) -> Result<AnnotatedPage, RequestError> {
        let read = message::Sync::after(group.clone(), channel.clone(), from, limit);
        let page = self.read_page(read.into()).await?;
        self.cache_page(group, channel, &page);
        Ok(page)
    }

    /// Like [`Self::changes`], with annotations.
    pub async fn changes_annotated(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: Position,
        to: Seq,
        since: Seq,
    ) -> Result<AnnotatedPage, RequestError> {
        let read = Changes {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            from,
            to,
            since,
        };
        self.read_page(read.into()).await
    }

    /// Like [`Self::messages`], with annotations.
    pub async fn messages_annotated(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        epoch: Epoch,
        seqs: Vec<Seq>,
    ) -> Result<AnnotatedPage, RequestError> {
        let read = ReadMessages {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            epoch,
            seqs,
        };
        self.read_page(read.into()).await
    }

    /// Reads a page of history, completes the edits that lack their body, and caches it.
    pub(crate) async fn read_history(&self, read: History) -> Result<AnnotatedPage, RequestError> {
        let (group, channel, is_compact) = (read.group.clone(), read.channel.clone(), read.skip_superseded);
        let mut read = self.read_page(read.into()).await?;
        if is_compact {
            complete_edits(&mut read.page.entries, &read.annotations);
        }
        self.cache_page(&group, &channel, &read);
        Ok(read)
    }

    async fn read_page(&self, operation: AnyOperation) -> Result<AnnotatedPage, RequestError> {
        let read = self.read_frame(operation).await?;
        Ok(AnnotatedPage::new(read.frame.into(), read.annotations))
    }

    pub(crate) async fn read_frame(
        &self,
        operation: AnyOperation,
    ) -> Result<Annotated<message::Page>, RequestError> {
        Ok(match self.call_any(operation).await? {
            CommandOutput::Other(Message::AnnotatedPage(page)) => page,
            plain => Annotated::new(downcast(plain)?, AnnotationMap::default()),
        })
    }
}
