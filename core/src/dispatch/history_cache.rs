//! Serves the history caches of edges: revalidates cached pages (their position, their readers' access, their changes), and fills
//! cache misses.

use std::cell::RefCell;
use std::collections::HashMap;

use bytes::Bytes;
use throng_planted::planted;
use throng_protocol::cluster::{
    Answer, Grant, PAGE_BLOCKS_MAX, PAGE_READERS_MAX, PageAnswer, PageQuestion, Refusal, Reply,
    STRETCH_BYTES_MAX,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{Epoch, Seq, ShardId};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::model::GrantClaims;
use throng_protocol::placement::Plane;
use throng_state::query::{self, PageWanted};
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
    known: RefCell<HashMap<Vec<u8>, Option<Bytes>>>,
}

impl<'a> MemoizedView<'a> {
    fn new(view: &'a dyn View) -> Self {
        Self {
            view,
            known: RefCell::default(),
        }
    }
}

impl View for MemoizedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        if let Some(value) = self.known.borrow().get(key) {
            return Ok(value.clone());
        }
        let value = self.view.get(key)?;
        if value
            .as_ref()
            .is_none_or(|value| value.len() <= MEMOIZED_BYTES_MAX)
        {
            self.known.borrow_mut().insert(key.to_vec(), value.clone());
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
pub(super) async fn revalidate(ctx: &Context, shard: ShardId, questions: Vec<PageQuestion>) -> Answer {
    let readers: usize = questions
        .iter()
        .map(|question| question.readers.len().max(1))
        .sum();
    if readers > PAGE_READERS_MAX
        || questions
            .iter()
            .any(|question| question.beside.len() > PAGE_BLOCKS_MAX)
    {
        let text = format!(
            "a request may name at most {PAGE_READERS_MAX} readers, with {PAGE_BLOCKS_MAX} blocks each"
        );
        return Err(refused(Code::InvalidField, text));
    }
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    if !planted!("stale_read") {
        replica.linearize().await?;
    }
    let now_ms = ctx.cluster.now_ms();
    // Verify the grants before the read, which blocks the shard's `apply`.
    let verify = |grant: &Option<Grant>| grant.as_ref().map(|grant| claims(ctx, grant, now_ms));
    let readers_of = |question: &PageQuestion| question.readers.iter().map(verify).collect();
    let verified: Vec<Vec<Reader>> = questions.iter().map(readers_of).collect();
    let answers = replica.read(|view| {
        let view = MemoizedView::new(view);
        let answers = questions.iter().zip(&verified);
        answers
            .map(|(question, readers)| answer(&view, question, readers))
            .collect::<Result<_, _>>()
    })?;
    ctx.cluster.counters().pages_confirmed.inc_by(readers as u64);
    Ok(Reply::Pages(answers))
}

/// The result of verifying a reader's grant; `None` for a reader that the edge authorizes itself.
type Reader = Option<Result<GrantClaims, Refusal>>;

fn answer(
    view: &dyn View,
    question: &PageQuestion,
    readers: &[Reader],
) -> Result<Result<PageAnswer, Refusal>, ApplyError> {
    let wanted = PageWanted {
        anchor: question.anchor,
        direction: question.direction,
        limit: question.limit.clamp(1, PAGE_ENTRIES_MAX),
        bytes_target: 0,
        fences: false,
        reader: None,
    };
    let Some(place) = query::page_place(view, question.channel, &wanted, &question.beside)? else {
        return Ok(Err(channel_unknown(question.channel)));
    };
    let authorize = |reader: &Reader| match reader {
        Some(Ok(claims)) if !planted!("kept_page_for_all") => read_refusal(view, question.channel, claims),
        Some(Err(refusal)) => Ok(Some(refusal.clone())),
        _ => Ok(None),
    };
    let refusals = readers.iter().map(authorize).collect::<Result<_, _>>()?;
    Ok(Ok(PageAnswer { place, refusals }))
}

/// Reads a range of entries to fill an edge's history cache. It takes no grant; readers are checked at revalidation.
pub(super) async fn stretch(ctx: &Context, of: ShardChannel, epoch: Epoch, range: (Seq, Seq)) -> Answer {
    let found = message::read(ctx, of, None, |view, _| {
        query::stretch(view, of.channel, epoch, range, STRETCH_BYTES_MAX)
    });
    let stretch = found.await?.ok_or_else(wrong_epoch)?;
    ctx.cluster.counters().count_page_read(&stretch.page);
    Ok(Reply::Stretch(stretch))
}
