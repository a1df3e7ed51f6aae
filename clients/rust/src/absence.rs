//! Coming back to a channel after an absence, and reading what was left out.

use futures_util::future::join;
use throng_protocol::ids::{ChannelId, GroupId, Position, Seq};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::message::{Direction, History};
use throng_protocol::timeline::Timeline;

use crate::client::Client;
use crate::error::RequestError;
use crate::held::Held;
use crate::subscription::{From, Reader, Subscription};

impl Client {
    /// Opens a channel for a screen, whether its timeline holds something from earlier or nothing yet. Entries are delivered
    /// after the last one that the timeline holds then.
    ///
    /// If at most 300 entries are missing, all of them are delivered. If more are, the newest page is loaded into the timeline,
    /// and deliveries begin after it: what lies between is [`NotLoaded`](crate::NotLoaded), and [`Self::load`] fills it when
    /// the user scrolls there. After a long time without a connection, deliveries begin at the head as well. An
    /// [`Event::Reset`](crate::Event::Reset) says so, and the application loads the newest page: the entries before
    /// `to.seq.next()`.
    ///
    /// Entries that retention has removed meanwhile leave the timeline.
    /// Messages from before the absence may have changed meanwhile: [`Self::refresh`] brings them up to date.
    pub async fn resume(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut Timeline,
    ) -> Result<Subscription, RequestError> {
        self.resume_held(group, channel, timeline, Reader::Screen).await
    }

    pub(crate) async fn resume_held(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut impl Held,
        reader: Reader,
    ) -> Result<Subscription, RequestError> {
        let held = timeline.with(|timeline| timeline.last());
        let from = held.map_or(From::Head, From::Position);
        // `Subscribed` does not name the oldest entry. Every page does, also the empty one before the first entry.
        let oldest = async {
            held?;
            let empty = History::at(group.clone(), channel.clone(), Seq(1), Direction::Before, 1);
            let page = self.ask(empty).await.ok()?;
            Some(Position {
                epoch: page.epoch,
                seq: page.oldest,
            })
        };
        let (subscription, oldest) = join(self.begin(group, channel, from, reader), oldest).await;
        let subscription = subscription?;
        if let Some(oldest) = oldest {
            self.keep_oldest(group, channel, oldest);
            timeline.with(|timeline| timeline.kept_from(oldest.epoch, oldest.seq));
        }
        let start = subscription.start();
        if held != Some(start) {
            let after = start.seq.next();
            self.load_held(group, channel, timeline, after, Direction::Before)
                .await?;
        }
        Ok(subscription)
    }

    /// Loads up to 300 entries before or after an entry, which is not among them, into a timeline. For a
    /// [`NotLoaded`](crate::NotLoaded) these are those before its `before` or after its `after`, depending on the end from which
    /// the user comes. A page may hold fewer entries: look again at [`Timeline::not_loaded`].
    pub async fn load(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut Timeline,
        anchor: Seq,
        direction: Direction,
    ) -> Result<(), RequestError> {
        self.load_held(group, channel, timeline, anchor, direction).await
    }

    pub(crate) async fn load_held(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut impl Held,
        anchor: Seq,
        direction: Direction,
    ) -> Result<(), RequestError> {
        let page = self
            .history(group, channel, anchor, direction, PAGE_ENTRIES_MAX)
            .await?;
        timeline.with(|timeline| {
            timeline.page(page.epoch, page.prev, page.head, &page.entries);
            timeline.kept_from(page.epoch, page.oldest);
        });
        Ok(())
    }
}
