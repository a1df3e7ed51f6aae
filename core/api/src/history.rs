//! The endpoint that lists a channel's history, with or without the changes.

use std::mem;

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use throng_protocol::cluster::{Anchor, ChannelInfo, ChannelRequest, Direction, Page};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId, Seq};
use throng_protocol::limits::{PAGE_BYTES_TARGET, PAGE_ENTRIES_MAX};
use throng_protocol::model::EntryKind;
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::channel_lookup::{self, find_channel};
use crate::error::ApiError;
use crate::input::{Names, Parameters};
use crate::limits::HISTORY_SCAN_PAGES_MAX;
use crate::messages::{HistoryQuery, Messages};
#[cfg(test)]
use crate::openapi::responses::NoChannel;
use crate::staff::privacy;

/// The parameters of [`HistoryQuery`], and a filter. serde cannot flatten numbers in a query.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FilteredQuery {
    after: Option<u64>,
    before: Option<u64>,
    limit: Option<u32>,
    changes: Option<bool>,
}

/// List the message history of a channel
///
/// Below the role `admin`, the channel must be public, and changes and targeted messages are left out.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages",
    params(
        HistoryQuery,
        ("changes" = Option<bool>, Query, description = "`false` lists only messages, in their current state. Such a page may be empty before the last."),
    ),
    responses((status = OK, description = "A page of messages", body = Messages), NoChannel),
))]
pub async fn list_messages(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Parameters(query): Parameters<FilteredQuery>,
) -> Result<Json<Messages>, ApiError> {
    let paging = HistoryQuery {
        after: query.after,
        before: query.before,
        limit: query.limit,
    };
    let (anchor, direction, limit) = paging.parse()?;
    privacy::check_channel(&api, &caller, &group, &channel).await?;
    let sees_all = caller.identity.reads_private_messages();
    let log = LogReader {
        info: find_channel(&api, caller.app, group, channel).await?,
        api,
        direction,
    };
    // A change does not show whether its message is targeted.
    let (mut page, last) = if sees_all && query.changes.unwrap_or(true) {
        let page = log.page(anchor, limit).await?;
        let last = match direction {
            Direction::After => page.entries.last(),
            Direction::Before => page.entries.first(),
        };
        let last = last.map(|entry| entry.seq);
        (page, last)
    } else {
        log.messages(anchor, limit).await?
    };
    page.entries
        .retain(|entry| sees_all || !privacy::is_targeted(entry));
    let next = last.filter(|last| log.continues_after(&page, *last));
    Ok(Json(Messages::new(page, next.map(|seq| seq.to_string()))))
}

/// A message with up to `count` messages on each side.
pub async fn around(api: Api, info: ChannelInfo, seq: Seq, count: u32) -> Result<Page, ApiError> {
    let direction = Direction::Before;
    let mut log = LogReader { api, info, direction };
    let (mut page, _) = log.messages(Seq(seq.0 + 1), count + 1).await?;
    log.direction = Direction::After;
    let (later, _) = log.messages(seq, count).await?;
    page.entries.extend(later.entries);
    // Once retention has removed the message, the log's oldest ones would take the place of its neighbours.
    if later.oldest > seq {
        page.entries.clear();
    }
    Ok(page)
}

/// Reads a channel's log in one direction, as the app.
struct LogReader {
    api: Api,
    info: ChannelInfo,
    direction: Direction,
}

impl LogReader {
    /// Pages may be short, so only the ends of the log mark the last one.
    fn continues_after(&self, page: &Page, last: Seq) -> bool {
        match self.direction {
            Direction::After => last < page.head,
            Direction::Before => last > page.oldest,
        }
    }

    async fn page(&self, anchor: Seq, limit: u32) -> Result<Page, ApiError> {
        let request = rpc!(ChannelRequest::Page {
            anchor: Anchor::Seq(anchor),
            direction: self.direction,
            limit,
            grant: None,
            fences: false,
        });
        let request = request.of(self.info.shard, self.info.number);
        channel_lookup::call(&self.api, &self.info, request).await
    }

    /// A page without the bodies of superseded edits, or an ordinary one if the shard's leader runs an older release.
    async fn compact_page(&self, anchor: Seq, limit: u32) -> Result<Page, ApiError> {
        let request = rpc!(ChannelRequest::CompactPage {
            anchor: Anchor::Seq(anchor),
            direction: self.direction,
            limit,
            grant: None,
        });
        let request = request.of(self.info.shard, self.info.number);
        match channel_lookup::call(&self.api, &self.info, request).await {
            Err(error) if error.code() == Code::NotSupported => self.page(anchor, limit).await,
            result => result,
        }
    }

    /// Collects a page of messages from a bounded number of the log's pages. Also returns the last entry that it covers.
    ///
    /// The result has the epoch and head of the first read and nothing newer, so a caller that continues after `head` misses nothing.
    async fn messages(&self, anchor: Seq, limit: u32) -> Result<(Page, Option<Seq>), ApiError> {
        let mut page = self.compact_page(anchor, limit).await?;
        let mut entries = mem::take(&mut page.entries);
        let (mut last, mut bytes) = (None, 0);
        let is_full = |page: &Page, bytes| page.entries.len() >= limit as usize || bytes >= PAGE_BYTES_TARGET;
        'scan: for pages_read in 1..=HISTORY_SCAN_PAGES_MAX {
            if self.direction == Direction::Before {
                entries.reverse();
            }
            for entry in entries {
                let (seq, is_message) = (entry.seq, entry.kind == EntryKind::Message);
                if seq > page.head || (is_message && is_full(&page, bytes)) {
                    break 'scan;
                }
                last = Some(seq);
                if is_message {
                    bytes += entry.body.len();
                    page.entries.push(entry);
                }
            }
            let has_budget = pages_read < HISTORY_SCAN_PAGES_MAX && !is_full(&page, bytes);
            let Some(anchor) = last.filter(|last| has_budget && self.continues_after(&page, *last)) else {
                break;
            };
            let further = self.compact_page(anchor, PAGE_ENTRIES_MAX).await?;
            // A recovery or retention has intervened, which the caller's next page reports.
            if further.epoch != page.epoch || further.oldest != page.oldest {
                break;
            }
            entries = further.entries;
        }
        if self.direction == Direction::Before {
            page.entries.reverse();
        }
        Ok((page, last))
    }
}
