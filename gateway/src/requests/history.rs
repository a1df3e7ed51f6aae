//! Handlers that read pages of a channel's log.

use throng_protocol::cluster::{Anchor, ChannelInfo, ChannelRequest, Direction, Entry, Hole, Page};
use throng_protocol::ids::{ChannelId, ChannelNumber, GroupId, Position, Seq, Ts};
use throng_protocol::limits::PAGE_ENTRIES_DEFAULT;
use throng_protocol::message::{History, Sync};
use throng_protocol::model::EntryKind;
use throng_protocol::rpc;

use super::{Requests, Response, handlers};
use crate::limits::CACHED_EDIT_BYTES_MAX;
use crate::live::page::fits_frame;
use crate::rejection::Rejection;
use crate::upstream::{Deadline, PageQuery};

handlers! {
    Sync by sync,
    History by history,
}

impl Requests {
    async fn sync(&self, sync: Sync) -> Result<Response, Rejection> {
        let anchor = match sync.ts {
            Ts(0) => Anchor::Seq(sync.position.seq),
            ts => Anchor::Ts(ts),
        };
        let group = &sync.group;
        let name = &sync.channel;
        let read = self.read(group, name, anchor, Direction::After, sync.limit, None);
        let (channel, page) = read.await?;
        Ok(self.page_response(sync.request, channel, page, Direction::After))
    }

    async fn history(&self, history: History) -> Result<Response, Rejection> {
        let direction = history.direction;
        let anchor = match (direction, history.anchor, history.ts) {
            (Direction::Before, Seq(0), Ts(0)) => Anchor::Seq(Seq(u64::MAX)),
            (_, anchor, Ts(0)) => Anchor::Seq(anchor),
            (_, _, ts) => Anchor::Ts(ts),
        };
        let group = &history.group;
        let name = &history.channel;
        let read = self.read(group, name, anchor, direction, history.limit, Some(&history));
        let (channel, page) = read.await?;
        Ok(self.page_response(history.request, channel, page, direction))
    }

    /// Reads a page of a channel with the user's grant. It skips the entries that the request `skip` leaves out.
    async fn read(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        anchor: Anchor,
        direction: Direction,
        limit: u32,
        skip: Option<&History>,
    ) -> Result<(ChannelNumber, Page), Rejection> {
        let deadline = Deadline::start();
        let (mut granted, info) = self.grant_and_channel(group, channel, deadline).await?;
        let limit = if limit == 0 { PAGE_ENTRIES_DEFAULT } else { limit };
        let mut query = PageQuery {
            anchor,
            direction,
            limit,
            grant: None,
        };
        let mut page = self.page(&info, query.clone(), &mut granted, deadline).await?;
        let Some(skip) = skip else {
            return Ok((info.number, page));
        };
        if let Some(start) = self.anchor_after_skip(&info, skip, &page, deadline).await? {
            let anchor = Anchor::Seq(start.seq);
            let beyond = PageQuery {
                anchor,
                ..query.clone()
            };
            let earlier = self.page(&info, beyond.clone(), &mut granted, deadline).await?;
            if earlier.epoch == start.epoch {
                (query, page) = (beyond, earlier);
            }
        }
        let edits = page
            .entries
            .iter()
            .filter(|entry| entry.kind == EntryKind::Modify);
        if skip.skip_superseded && edits.map(|edit| edit.body.len()).sum::<usize>() > CACHED_EDIT_BYTES_MAX {
            page = Box::pin(self.compact_page(skip, &query, page)).await?;
        }
        Ok((info.number, page))
    }

    /// Reads a page again, from the shard and without the bodies of superseded edits. An older core leaves it as it is.
    async fn compact_page(
        &self,
        history: &History,
        query: &PageQuery,
        full: Page,
    ) -> Result<Page, Rejection> {
        let call = self.call(&history.group, &history.channel, |info, grant| {
            let request = rpc!(ChannelRequest::CompactPage {
                anchor: query.anchor,
                direction: query.direction,
                limit: query.limit,
                grant: Some(grant),
            });
            request.of(info.shard, info.number)
        });
        match call.await {
            // A frame that dropped an entry could drop the only copy of a body.
            Ok((_, page)) if page.epoch == full.epoch && fits_frame(&page, self.member.identity.number) => {
                Ok(page)
            }
            Err(error) if !error.unsupported => Err(error),
            _ => Ok(full),
        }
    }

    /// The anchor beyond the entries that a request skips, given its page without a skip; `None` if there are none.
    async fn anchor_after_skip(
        &self,
        info: &ChannelInfo,
        skip: &History,
        page: &Page,
        deadline: Deadline,
    ) -> Result<Option<Position>, Rejection> {
        // A withheld entry does not show its kind, and a recalled reply has lost its root.
        let may_be_reply = |entry: &Entry| {
            skip.skip_replies
                && entry
                    .qualities
                    .as_ref()
                    .is_some_and(|stored| stored.said.uncounted)
        };
        let is_empty = |entry: &Entry| {
            // A removed root keeps the summary of its replies.
            let is_removed = entry.hole != Hole::None && entry.annotations.is_none();
            entry.kind != EntryKind::Message || is_removed || may_be_reply(entry)
        };
        let has_more = match skip.direction {
            Direction::Before => page.prev >= page.oldest,
            Direction::After => page.entries.last().is_some_and(|last| last.seq < page.head),
        };
        if skip.skip_removed && skip.anchor != Seq(0) && has_more && page.entries.iter().all(is_empty) {
            // The page's own edge, because the request's anchor may lie beyond the log.
            let anchor = match skip.direction {
                Direction::Before => page.entries.last().map_or(page.prev, |last| last.seq).next(),
                Direction::After => page.prev,
            };
            let (direction, skip_replies) = (skip.direction, skip.skip_replies);
            let request = rpc!(ChannelRequest::SkipRemoved {
                anchor,
                direction,
                skip_replies
            })
            .of(info.shard, info.number);
            match self
                .context
                .upstream
                .call_shard(info.shard, &request, deadline)
                .await
            {
                Ok(beyond) => return Ok((beyond.seq != anchor).then_some(beyond)),
                Err(error) if error.unsupported => {}
                Err(error) => return Err(error),
            }
        }
        let may_skip =
            |last: &Entry| last.is_publication() || last.hole == Hole::Targeted || may_be_reply(last);
        let ends_in_run = page
            .entries
            .last()
            .is_some_and(|last| last.seq.next() == skip.anchor && may_skip(last));
        if skip.skip_publications && skip.direction == Direction::Before && ends_in_run {
            return self.start_of_run(info, skip, deadline).await;
        }
        Ok(None)
    }

    /// The first of the publications and replies that a request skips; `None` if there are none, or the core is too old to have any.
    /// Only the position is read, so that the page itself is authorized and cached like any other.
    async fn start_of_run(
        &self,
        info: &ChannelInfo,
        skip: &History,
        deadline: Deadline,
    ) -> Result<Option<Position>, Rejection> {
        let request = rpc!(ChannelRequest::PageBeforePublications {
            anchor: skip.anchor,
            limit: 1,
            skip_replies: skip.skip_replies,
        });
        let request = request.of(info.shard, info.number);
        match self
            .context
            .upstream
            .call_shard(info.shard, &request, deadline)
            .await
        {
            Ok(page) => {
                let seq = page.entries.last().map_or(page.prev, |last| last.seq).next();
                Ok((seq < skip.anchor).then_some(Position {
                    epoch: page.epoch,
                    seq,
                }))
            }
            Err(error) if error.unsupported => Ok(None),
            Err(error) => Err(error),
        }
    }
}
