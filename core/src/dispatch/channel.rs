//! History reads from a channel's log on its message shard.

use throng_protocol::cluster::{Anchor, ChannelRequest, Direction, Grant, Page, Refusal, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Position, Seq};
use throng_protocol::limits::{PAGE_BYTES_TARGET, PAGE_ENTRIES_MAX};
use throng_state::query::{self, ChangesQuery, PageQuery, SentEntry};
use throng_state::{ApplyError, View};

use super::Context;
use super::authorization::claims;
use super::history_cache;
use super::message::{self, ShardChannel, channel_unknown, wrong_epoch};
use crate::refusal::refused;

pub(super) async fn read(ctx: &Context, log: ShardChannel, request: ChannelRequest) -> ReplyResult {
    match request {
        ChannelRequest::Page {
            anchor,
            direction,
            limit,
            grant,
            fences,
        } => {
            let mut query = page_query(anchor, direction, limit);
            query.fences = fences;
            page(ctx, log, query, grant.as_ref(), query::page).await
        }
        ChannelRequest::CompactPage {
            anchor,
            direction,
            limit,
            grant,
        } => {
            let query = page_query(anchor, direction, limit);
            page(ctx, log, query, grant.as_ref(), query::compact_page).await
        }
        ChannelRequest::Changes {
            from,
            to,
            since,
            grant,
        } => {
            let result = changes(ctx, log, from, to, since, &grant, query::changes).await;
            result.map(Reply::Page)
        }
        ChannelRequest::Versions {
            from,
            to,
            since,
            grant,
        } => {
            let result = changes(ctx, log, from, to, since, &grant, query::versions).await;
            result.map(Reply::Versions)
        }
        ChannelRequest::Expansion { target, after, grant } => {
            read_extensions(ctx, log, target, &after, grant.as_ref()).await
        }
        ChannelRequest::Sent {
            client_message_id: id,
            grant,
        } => find_sent(ctx, log, id, &grant).await,
        ChannelRequest::Messages { epoch, seqs, grant } => {
            let page = message::read(ctx, log, grant.as_ref(), |view, reader| {
                query::messages(view, log.channel, epoch, &seqs, reader)
            });
            page.await?.map(Reply::Page).ok_or_else(wrong_epoch)
        }
        ChannelRequest::Stretch { epoch, from, to } => {
            history_cache::read_range(ctx, log, epoch, (from, to)).await
        }
        ChannelRequest::PageBeforePublications {
            anchor,
            limit,
            skip_replies,
        } => read_skipping(ctx, log, anchor, limit, skip_replies).await,
        ChannelRequest::SkipRemoved {
            anchor,
            direction,
            skip_replies,
        } => super::removed_runs::skip(ctx, log, anchor, direction, skip_replies).await,
    }
}

fn page_query(anchor: Anchor, direction: Direction, limit: u32) -> PageQuery {
    PageQuery {
        anchor,
        direction,
        limit: limit.clamp(1, PAGE_ENTRIES_MAX),
        bytes_target: PAGE_BYTES_TARGET,
        fences: false,
        reader: None,
    }
}

type ReadPage = fn(&dyn View, ChannelNumber, &PageQuery) -> Result<Option<Page>, ApplyError>;

/// Reads a history page. A request for fences is refused if it has a member's grant, since fences reveal who was removed.
async fn page(
    ctx: &Context,
    log: ShardChannel,
    query: PageQuery,
    grant: Option<&Grant>,
    read_page: ReadPage,
) -> ReplyResult {
    if grant.is_some() && query.fences {
        let text = "fences cannot be requested on behalf of a user";
        return Err(refused(Code::InvalidField, text));
    }
    let page = message::read(ctx, log, grant, |view, reader| {
        read_page(view, log.channel, &PageQuery { reader, ..query })
    })
    .await?;
    let page = page.ok_or_else(|| channel_unknown(log.channel))?;
    ctx.cluster.counters().count_page_read(&page);
    Ok(Reply::Page(page))
}

/// Reads the page before `anchor` and the publications that directly precede it, optionally with the thread-only replies among them.
async fn read_skipping(
    ctx: &Context,
    log: ShardChannel,
    anchor: Seq,
    limit: u32,
    skip_replies: bool,
) -> ReplyResult {
    let page = message::read(ctx, log, None, |view, reader| {
        let start = if skip_replies {
            query::skip_replies(view, log.channel, anchor)?
        } else {
            query::skip_publications(view, log.channel, anchor)?
        };
        let query = PageQuery {
            reader,
            ..page_query(Anchor::Seq(start), Direction::Before, limit)
        };
        query::page(view, log.channel, &query)
    });
    let page = page.await?.ok_or_else(|| channel_unknown(log.channel))?;
    ctx.cluster.counters().count_page_read(&page);
    Ok(Reply::Page(page))
}

/// Looks up the ack of the entry that the grant's holder stored under an idempotency key.
async fn find_sent(ctx: &Context, log: ShardChannel, id: ClientMessageId, grant: &Grant) -> ReplyResult {
    let sender = claims(ctx, grant, ctx.cluster.now_ms())?.number;
    let sent = |view: &dyn View, _| query::find_by_idempotency_key(view, log.channel, sender, id);
    let sent = message::read(ctx, log, Some(grant), sent).await?;
    let appended = |sent: SentEntry| Reply::Changed {
        epoch: sent.epoch,
        seq: sent.seq,
        ts: sent.ts,
        repeat: true,
        before: sent.before,
    };
    let unknown = || {
        refused(
            Code::SendUnknown,
            "no message is stored under this idempotency key",
        )
    };
    sent.map(appended).ok_or_else(unknown)
}

/// A linearizable read of the changes in a range, on behalf of the grant's holder. The query selects the result: the changed
/// messages, or the versions of their blocks.
async fn changes<T: Send>(
    ctx: &Context,
    log: ShardChannel,
    from: Position,
    to: Seq,
    since: Seq,
    grant: &Grant,
    run_query: impl Fn(&dyn View, ChannelNumber, &ChangesQuery) -> Result<Option<T>, ApplyError> + Sync,
) -> Result<T, Refusal> {
    let result = message::read(ctx, log, Some(grant), |view, reader| {
        let query = ChangesQuery {
            from,
            to,
            since,
            reader,
        };
        run_query(view, log.channel, &query)
    });
    result.await?.ok_or_else(wrong_epoch)
}

/// A linearizable read of a page of a message's key-value extensions.
async fn read_extensions(
    ctx: &Context,
    log: ShardChannel,
    target: Position,
    after: &str,
    grant: Option<&Grant>,
) -> ReplyResult {
    let result = message::read(ctx, log, grant, |view, reader| {
        query::extensions(view, log.channel, target, after, reader)
    })
    .await?;
    let Some(result) = result else {
        let text = format!("the log has no message {}", target.seq);
        return Err(refused(Code::TargetUnknown, text));
    };
    Ok(Reply::Expansion {
        epoch: result.epoch,
        version: result.version,
        expansion: result.expansion,
        more: result.more,
    })
}
