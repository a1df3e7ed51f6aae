//! Serves the history caches of edges: revalidates cached pages (their position, their readers' access, their changes), and fills
//! cache misses.

use std::cell::RefCell;
use std::collections::HashMap;

use bytes::Bytes;
use throng_planted::injected_bug;
use throng_protocol::cluster::{
    Grant, PAGE_BLOCKS_MAX, PAGE_READERS_MAX, RANGE_BYTES_MAX, Refusal, Reply, ReplyResult,
    RevalidationQuery, RevalidationReply,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{Epoch, Seq, ShardId};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::model::GrantClaims;
use throng_protocol::placement::Plane;
use throng_state::query::{self, PageQuery};
use throng_state::{ApplyError, View, ViewError};

use super::Context;
use super::authorization::{claims, read_refusal};
use super::message::{self, ShardChannel, channel_unknown, wrong_epoch};
use crate::refusal::refused;

/// Larger records are not memoized: they are messages, which are rarely read twice.
const MEMOIZED_BYTES_MAX: usize = 4 * 1024;

/// A view that reads each record once, however many readers are checked against it.
struct MemoizedView<'a> {
    view: &'a dyn View,
    cache: RefCell<HashMap<Vec<u8>, Option<Bytes>>>,
}

impl<'a> MemoizedView<'a> {
    fn new(view: &'a dyn View) -> Self {
        Self {
            view,
            cache: RefCell::default(),
        }
    }
}

impl View for MemoizedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        if let Some(value) = self.cache.borrow().get(key) {
            return Ok(value.clone());
        }
        let value = self.view.get(key)?;
        if value
            .as_ref()
            .is_none_or(|value| value.len() <= MEMOIZED_BYTES_MAX)
        {
            self.cache.borrow_mut().insert(key.to_vec(), value.clone());
        }
        Ok(value)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.view.scan(from, to, limit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.view.scan_back(from, to, limit)
    }
}

/// Answers all questions from one snapshot of the state, taken after they arrived.
pub(super) async fn revalidate(
    ctx: &Context,
    shard: ShardId,
    queries: Vec<RevalidationQuery>,
) -> ReplyResult {
    let readers: usize = queries.iter().map(|query| query.readers.len().max(1)).sum();
    if readers > PAGE_READERS_MAX || queries.iter().any(|query| query.beside.len() > PAGE_BLOCKS_MAX) {
        let text = format!(
            "a request may name at most {PAGE_READERS_MAX} readers, with {PAGE_BLOCKS_MAX} blocks each"
        );
        return Err(refused(Code::InvalidField, text));
    }
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    if !injected_bug!("stale_read") {
        replica.linearize().await?;
    }
    let now_ms = ctx.cluster.now_ms();
    // Verify the grants before the read, which blocks the shard's `apply`.
    let verify = |grant: &Option<Grant>| grant.as_ref().map(|grant| claims(ctx, grant, now_ms));
    let readers_of = |query: &RevalidationQuery| query.readers.iter().map(verify).collect();
    let verified: Vec<Vec<Reader>> = queries.iter().map(readers_of).collect();
    let replies = replica
        .read(|view| {
            let view = MemoizedView::new(view);
            let replies = queries.iter().zip(&verified);
            replies
                .map(|(query, readers)| revalidate_page(&view, query, readers))
                .collect::<Result<_, _>>()
        })
        .await?;
    ctx.cluster.counters().pages_confirmed.inc_by(readers as u64);
    Ok(Reply::Pages(replies))
}

/// The result of verifying a reader's grant; `None` for a reader that the edge authorizes itself.
type Reader = Option<Result<GrantClaims, Refusal>>;

fn revalidate_page(
    view: &dyn View,
    query: &RevalidationQuery,
    readers: &[Reader],
) -> Result<Result<RevalidationReply, Refusal>, ApplyError> {
    let request = PageQuery {
        anchor: query.anchor,
        direction: query.direction,
        limit: query.limit.clamp(1, PAGE_ENTRIES_MAX),
        bytes_target: 0,
        fences: false,
        reader: None,
    };
    let Some(state) = query::page_range(view, query.channel, &request, &query.beside)? else {
        return Ok(Err(channel_unknown(query.channel)));
    };
    let authorize = |reader: &Reader| match reader {
        Some(Ok(claims)) if !injected_bug!("kept_page_for_all") => read_refusal(view, query.channel, claims),
        Some(Err(refusal)) => Ok(Some(refusal.clone())),
        _ => Ok(None),
    };
    let refusals = readers.iter().map(authorize).collect::<Result<_, _>>()?;
    Ok(Ok(RevalidationReply {
        place: state,
        refusals,
    }))
}

/// Reads a range of entries to fill an edge's history cache. It takes no grant; readers are checked at revalidation.
pub(super) async fn read_range(
    ctx: &Context,
    log: ShardChannel,
    epoch: Epoch,
    range: (Seq, Seq),
) -> ReplyResult {
    let result = message::read(ctx, log, None, |view, _| {
        query::read_range(view, log.channel, epoch, range, RANGE_BYTES_MAX)
    });
    let entries = result.await?.ok_or_else(wrong_epoch)?;
    ctx.cluster.counters().count_page_read(&entries.page);
    Ok(Reply::Stretch(entries))
}
