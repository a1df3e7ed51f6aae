//! Resuming a channel's timeline after time offline, and loading the ranges that were skipped.

use futures_util::future::join;
use throng_protocol::ids::{ChannelId, GroupId, Position, Seq};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::message::{Direction, History};
use throng_protocol::timeline::{Timeline, starts_at_head};

use crate::client::Client;
use crate::error::RequestError;
use crate::pages::AnnotatedPage;
use crate::subscription::{From, Reader, SubscribeOptions, Subscription};
use crate::timeline_access::TimelineAccess;

/// The runs of entries that a page may leave out. Each kind includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SkippedRuns {
    Publications,
    /// No further entries, but the bodies of superseded edits.
    Superseded,
    /// Changes, and recalled or deleted messages. Only for a chat, which refreshes the messages that they have changed.
    Removed,
    /// Replies that are only in their thread.
    Replies,
}

impl Client {
    /// Subscribes to a channel for display, continuing after the last entry of `timeline`, which may be empty.
    ///
    /// If at most 300 entries are missing, all of them are delivered. Otherwise the newest page is loaded into the
    /// timeline and deliveries start after it; the range in between is a [`Gap`](crate::Gap), and
    /// [`Self::load`] fills it when the user scrolls there. After a long disconnect, deliveries also restart at the
    /// head. The subscription then yields an [`Event::Reset`](crate::Event::Reset), and the application loads the
    /// newest page: the entries before `to.seq.next()`.
    ///
    /// Entries that retention has removed are dropped from the timeline. Older messages may have changed in the
    /// meantime: [`Self::refresh`] revalidates them.
    pub async fn resume(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut Timeline,
    ) -> Result<Subscription, RequestError> {
        self.resume_with(group, channel, timeline, SubscribeOptions::default())
            .await
    }

    /// Like [`Self::resume`], with options. Pass each [`Update::Skipped`](crate::Update::Skipped) to
    /// [`Timeline::skip`], and then call [`Self::refresh`] with [`Timeline::head`], at most once a second.
    pub async fn resume_with(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut Timeline,
        options: SubscribeOptions,
    ) -> Result<Subscription, RequestError> {
        self.resume_into(group, channel, timeline, Reader::Display, options)
            .await
    }

    pub(crate) async fn resume_into(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut impl TimelineAccess,
        reader: Reader,
        options: SubscribeOptions,
    ) -> Result<Subscription, RequestError> {
        let last = timeline.with(|timeline| timeline.last());
        let is_chat = reader == Reader::Chat;
        let from = last.filter(|_| !is_chat).map_or(From::Head, From::Position);
        // `Subscribed` does not name the oldest entry. Every page does, also the empty one before the first entry.
        let oldest = async {
            last?;
            let empty = History::at(group.clone(), channel.clone(), Seq(1), Direction::Before, 1);
            let page = self.call(empty).await.ok()?;
            Some(Position {
                epoch: page.epoch,
                seq: page.oldest,
            })
        };
        let (subscription, oldest) =
            join(self.subscribe_as(group, channel, from, reader, options), oldest).await;
        let subscription = subscription?;
        if let Some(oldest) = oldest {
            self.apply_retention(group, channel, oldest);
            timeline.with(|timeline| timeline.trim_before(oldest.epoch, oldest.seq));
        }
        let start = subscription.start();
        if last != Some(start) {
            let last = last.filter(|last| is_chat && last.epoch == start.epoch);
            let runs = if is_chat {
                SkippedRuns::Removed
            } else {
                SkippedRuns::Publications
            };
            self.load_backlog(
                group,
                channel,
                timeline,
                last.map(|last| last.seq),
                start.seq,
                runs,
            )
            .await?;
        }
        Ok(subscription)
    }

    /// Loads the entries after `last` up to `head`; if there are too many, or without `last`, only the page that ends at `head`.
    pub(crate) async fn load_backlog(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut impl TimelineAccess,
        last: Option<Seq>,
        head: Seq,
        runs: SkippedRuns,
    ) -> Result<(), RequestError> {
        let (mut anchor, direction, runs) = match last {
            // A skipped run would be a gap in the store.
            Some(last) if !starts_at_head(last, head) => (last, Direction::After, SkippedRuns::Superseded),
            _ => (head.next(), Direction::Before, runs),
        };
        loop {
            let loaded = self.load_into(group, channel, timeline, anchor, direction, runs);
            match loaded.await? {
                Some(end) if anchor < end && end < head => anchor = end,
                _ => return Ok(()),
            }
        }
    }

    /// Loads up to 300 entries before or after `anchor` (exclusive) into a timeline.
    ///
    /// To fill a [`Gap`](crate::Gap), load before its `before` or after its `after`, depending on the
    /// scroll direction. A page may be short, so check [`Timeline::unloaded_gaps`] again. A page before `anchor` skips
    /// the publications that directly precede it: see [`Timeline::skip_publications`].
    pub async fn load(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut Timeline,
        anchor: Seq,
        direction: Direction,
    ) -> Result<(), RequestError> {
        self.load_into(
            group,
            channel,
            timeline,
            anchor,
            direction,
            SkippedRuns::Publications,
        )
        .await
        .map(drop)
    }

    /// Returns the last entry of the page.
    pub(crate) async fn load_into(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut impl TimelineAccess,
        anchor: Seq,
        direction: Direction,
        runs: SkippedRuns,
    ) -> Result<Option<Seq>, RequestError> {
        let is_before = direction == Direction::Before;
        let mut read = History::at(
            group.clone(),
            channel.clone(),
            anchor,
            direction,
            PAGE_ENTRIES_MAX,
        );
        read.skip_publications = is_before;
        let hides_replies = runs == SkippedRuns::Replies;
        let skips_removed = runs == SkippedRuns::Removed || hides_replies;
        read.skip_removed = skips_removed && anchor != Seq(0);
        read.skip_replies = hides_replies;
        read.skip_superseded = runs != SkippedRuns::Publications;
        let AnnotatedPage { page, annotations } = self.read_history(read).await?;
        let last = page.entries.last().map(|entry| entry.seq);
        timeline.with(|timeline| {
            timeline.page_annotated(
                page.epoch,
                page.prev,
                page.head,
                &page.entries,
                Some(&annotations),
            );
            timeline.trim_before(page.epoch, page.oldest);
            if is_before {
                timeline.skip_run(hides_replies, page.epoch, last, anchor, page.head);
            } else if skips_removed {
                timeline.skip_run(
                    hides_replies,
                    page.epoch,
                    Some(anchor),
                    page.prev.next(),
                    page.head,
                );
            }
        });
        Ok(last)
    }
}
