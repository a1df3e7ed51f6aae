//! Handlers that read pages of a channel's log.

use throng_protocol::cluster::{Anchor, Direction, Page};
use throng_protocol::ids::{ChannelId, ChannelNumber, GroupId, Seq, Ts};
use throng_protocol::limits::PAGE_ENTRIES_DEFAULT;
use throng_protocol::message::{History, Sync};

use super::{Answer, Requests, carry_out};
use crate::refused::Refused;
use crate::upstream::{Deadline, PageQuery};

carry_out! {
    Sync by sync,
    History by history,
}

impl Requests {
    async fn sync(&self, sync: Sync) -> Result<Answer, Refused> {
        let anchor = match sync.ts {
            Ts(0) => Anchor::Seq(sync.position.seq),
            ts => Anchor::Ts(ts),
        };
        let (channel, page) = self
            .read(&sync.group, &sync.channel, anchor, Direction::After, sync.limit)
            .await?;
        Ok(self.page_answer(sync.request, channel, page, Direction::After))
    }

    async fn history(&self, history: History) -> Result<Answer, Refused> {
        let direction = history.direction;
        let anchor = match (direction, history.anchor, history.ts) {
            (Direction::Before, Seq(0), Ts(0)) => Anchor::Seq(Seq(u64::MAX)),
            (_, anchor, Ts(0)) => Anchor::Seq(anchor),
            (_, _, ts) => Anchor::Ts(ts),
        };
        let (channel, page) = self
            .read(&history.group, &history.channel, anchor, direction, history.limit)
            .await?;
        Ok(self.page_answer(history.request, channel, page, direction))
    }

    /// Reads a page of a channel with the user's grant.
    async fn read(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        anchor: Anchor,
        direction: Direction,
        limit: u32,
    ) -> Result<(ChannelNumber, Page), Refused> {
        let by = Deadline::start();
        let (mut granted, info) = self.readable(group, channel, by).await?;
        let limit = if limit == 0 { PAGE_ENTRIES_DEFAULT } else { limit };
        let ask = PageQuery {
            anchor,
            direction,
            limit,
            grant: None,
        };
        let page = self.page(&info, ask, &mut granted, by).await?;
        Ok((info.number, page))
    }
}
