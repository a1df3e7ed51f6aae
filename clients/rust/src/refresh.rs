//! Revalidating the messages of a timeline against block versions.

use throng_protocol::block::BlockVersions;
use throng_protocol::ids::{ChannelId, GroupId, Position, Seq};
use throng_protocol::limits::CHANGES_RANGE_MAX;
use throng_protocol::message::{ReadVersions, UNSENT};
use throng_protocol::timeline::{Stale, Timeline};

use crate::client::{Client, Page};
use crate::error::RequestError;
use crate::held::Held;

impl Client {
    /// Returns the blocks of 300 entries in `from..=to` that have changed after the entry `since`. The range may have
    /// any length; the response covers it up to `through`, so continue after that for the rest.
    pub async fn versions(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: Position,
        to: Seq,
        since: Seq,
    ) -> Result<BlockVersions, RequestError> {
        let read = ReadVersions {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            from,
            to,
            since,
        };
        Ok(self.ask(read).await?.found)
    }

    /// Revalidates a timeline's messages up to the entry `head`, typically after time offline. For a large stale range
    /// it first reads the block versions, and then fetches only the changed blocks. After an error, the next call
    /// continues with the ranges that are still stale.
    pub async fn refresh(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut Timeline,
        head: Seq,
    ) -> Result<(), RequestError> {
        self.refresh_held(group, channel, timeline, head).await
    }

    pub(crate) async fn refresh_held(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut impl Held,
        head: Seq,
    ) -> Result<(), RequestError> {
        let epoch = timeline.with(|timeline| timeline.epoch());
        let mut after = Seq(0);
        while let Some(wanted) = timeline.with(|timeline| timeline.versions_wanted(head, after)) {
            let seq = wanted.from;
            let from = Position { epoch, seq };
            let found = self
                .versions(group, channel, from, wanted.to, wanted.since)
                .await?;
            timeline.with(|timeline| timeline.versions(wanted, &found));
            if found.through < wanted.from {
                // An answer that says nothing leaves everything to be asked for.
                break;
            }
            after = found.through;
        }
        for stale in timeline.with(|timeline| timeline.stale(head)) {
            let mut from = stale.from;
            while from <= stale.to {
                let to = stale.to.min(Seq(from.0.saturating_add(CHANGES_RANGE_MAX - 1)));
                let part = Stale { from, to, ..stale };
                self.refresh_part(group, channel, timeline, part).await?;
                from = to.next();
            }
        }
        Ok(())
    }

    /// Asks for the changes of a part that one request may name.
    async fn refresh_part(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut impl Held,
        part: Stale,
    ) -> Result<(), RequestError> {
        let epoch = timeline.with(|timeline| timeline.epoch());
        let (mut seq, mut entries) = (part.from, Vec::new());
        // A page ends early; the head of the first one is what is known when all were read.
        let mut known = None;
        while seq <= part.to {
            let from = Position { epoch, seq };
            let page = self.changes(group, channel, from, part.to, part.since).await?;
            known.get_or_insert((page.channel, page.head, page.oldest));
            let Some(last) = page.entries.last() else { break };
            seq = last.seq.max(seq).next();
            entries.extend(page.entries);
        }
        if let Some((channel_number, head, oldest)) = known {
            timeline.with(|timeline| {
                timeline.changes(epoch, part, head, &entries);
                timeline.kept_from(epoch, oldest);
            });
            let page = Page {
                channel: channel_number,
                epoch,
                prev: Seq(part.from.0.saturating_sub(1)),
                head,
                entries,
                oldest,
            };
            self.keep_changes(group, channel, part, page);
        }
        Ok(())
    }
}
