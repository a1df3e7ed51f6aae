//! Resuming a channel's timeline after time offline, and loading the ranges that were skipped.

use futures_util::future::join;
use throng_protocol::ids::{ChannelId, GroupId, Position, Seq};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::message::{Direction, History};
use throng_protocol::timeline::Timeline;

use crate::client::Client;
use crate::error::RequestError;
use crate::pages::AnnotatedPage;
use crate::subscription::{From, Reader, SubscribeOptions, Subscription};
use crate::timeline_access::TimelineAccess;

/// The runs of entries that a page may leave out. Each kind includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SkippedRuns {
    Publications,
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
        let from = last.map_or(From::Head, From::Position);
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
            let after = start.seq.next();
            let runs = match reader {
                Reader::Chat => SkippedRuns::Removed,
                _ => SkippedRuns::Publications,
            };
            self.load_into(group, channel, timeline, after, Direction::Before, runs)
                .await?;
        }
        Ok(subscription)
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
    }

    pub(crate) async fn load_into(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut impl TimelineAccess,
        anchor: Seq,
        direction: Direction,
        runs: SkippedRuns,
    ) -> Result<(), RequestError> {
        let is_before = direction == Direction::Before;
        let mut read = History::at(
            group.clone(),
            channel.clone(),
            anchor,
            direction,
            PAGE_ENTRIES_MAX,
        );
        read.skip_publications = is_before;
        let (skips_removed, hides_replies) =
            (runs != SkippedRuns::Publications, runs == SkippedRuns::Replies);
        read.skip_removed = skips_removed && anchor != Seq(0);
        read.skip_replies = hides_replies;
        let AnnotatedPage { page, annotations } = self.read_range(group, channel, read.into()).await?;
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
                let last = page.entries.last().map(|entry| entry.seq);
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
        Ok(())
    }
}
