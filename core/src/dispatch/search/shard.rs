//! The search of one message shard. The index only proposes positions: each is read like history, and matched again.

use throng_protocol::cluster::search::{Criteria, Cursor, Hit, HitPage};
use throng_protocol::cluster::{ChannelInfo, Grant, GrantClaims, Refusal};
use throng_protocol::fair::Flow;
use throng_protocol::ids::{ChannelNumber, ShardId, Ts, UserNumber};
use throng_protocol::limits::{SEARCH_CHANNELS_MAX, SEARCH_HITS_MAX};
use throng_protocol::placement::Plane;
use throng_search::{Candidate, Document, Lookup, Scope};
use throng_state::{ApplyError, View, query};
use tokio::task::yield_now;
use tokio::time::Instant;

use super::gather::count_fitting;
use super::{Context, deadline, parse};
use crate::dispatch::authorization::{claims, read_refusal};
use crate::limits::{SEARCH_RETRY_CANDIDATES, SEARCH_VERIFY_BATCH};
use crate::shard::indexer;
use crate::shard::replica::Replica;

/// If the index fails or time runs out, the page is `missing`. A retryable error would be retried until the deadline, in vain.
pub(super) async fn search(
    ctx: &Context,
    shard: ShardId,
    channels: &[ChannelNumber],
    grant: Option<&Grant>,
    sender: Option<UserNumber>,
    criteria: &Criteria,
) -> Result<HitPage, Refusal> {
    let deadline = deadline(ctx);
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.linearize().await?;
    let claims = grant
        .map(|grant| claims(ctx, grant, ctx.cluster.now_ms()))
        .transpose()?;
    // Before the lookup, so that not even its duration depends on matches in other channels.
    let mut readable = Vec::new();
    let mut group = None;
    for &channel in channels.iter().take(SEARCH_CHANNELS_MAX) {
        if let Some(info) = replica
            .read(|view| accessible(view, channel, claims.as_ref()))
            .await??
        {
            group.get_or_insert_with(|| (Flow::group(&info.app, &info.group), Scope::of(&info)));
            readable.push(channel);
        }
    }
    let Some((flow, scope)) = group else {
        return Ok(HitPage::default());
    };
    let missing = HitPage {
        missing: 1,
        ..HitPage::default()
    };
    let Some(_permit) = ctx.searches.shard_permit(flow, deadline).await else {
        return Ok(missing);
    };
    // The coordinator asks for one hit more than a page has.
    let limit = (criteria.limit as usize).clamp(1, SEARCH_HITS_MAX + 1);
    let until = Cursor {
        ts: match criteria.until_ms {
            0 => Ts(u64::MAX),
            until_ms => Ts::from_millis(until_ms),
        },
        channel: ChannelNumber(0),
    };
    let lookup = Lookup {
        query: parse(criteria)?,
        channels: readable.clone(),
        sender,
        has_attachment: criteria.has_attachment,
        since: Ts::from_millis(criteria.since_ms),
        before: criteria.before.map_or(until, |before| before.min(until)),
        limit: limit + 1,
        timeout: deadline.saturating_duration_since(Instant::now()),
    };
    let (hits, unindexed) = tokio::join!(
        verified_hits(ctx, &replica, claims.as_ref(), lookup, &scope, limit, deadline),
        indexer::unindexed(&ctx.cluster.shards, &replica, &readable),
    );
    let Some(mut hits) = hits? else {
        return Ok(missing);
    };
    let count = count_fitting(&hits, limit);
    let more = count < hits.len();
    hits.truncate(count);
    Ok(HitPage {
        hits,
        more,
        missing: 0,
        unindexed,
    })
}

/// The first hits: all of them, or one more than fit into a page. `None` if the index fails or time runs out.
async fn verified_hits(
    ctx: &Context,
    replica: &Replica,
    claims: Option<&GrantClaims>,
    mut lookup: Lookup,
    scope: &Scope,
    limit: usize,
    deadline: Instant,
) -> Result<Option<Vec<Hit>>, Refusal> {
    let mut hits = Vec::new();
    while !lookup.timeout.is_zero() {
        let Ok(candidates) = indexer::find(&ctx.cluster.shards, replica, lookup.clone(), scope.clone()).await
        else {
            break;
        };
        for chunk in candidates.chunks(SEARCH_VERIFY_BATCH) {
            for &candidate in chunk {
                let hit = replica.read(|view| reread(view, candidate, claims)).await??;
                match hit.filter(|hit| hit.cursor() == candidate.cursor && matches(&lookup, hit)) {
                    Some(hit) => hits.push(hit),
                    None => _ = ctx.cluster.counters().search.stale_candidates.inc(),
                }
                if count_fitting(&hits, limit) < hits.len() {
                    return Ok(Some(hits));
                }
                lookup.before = lookup.before.min(candidate.cursor);
            }
            yield_now().await;
        }
        if candidates.len() < lookup.limit {
            return Ok(Some(hits));
        }
        lookup.limit = SEARCH_RETRY_CANDIDATES;
        lookup.timeout = deadline.saturating_duration_since(Instant::now());
    }
    Ok(None)
}

/// A channel, unless it is closed to the reader, or its log has not arrived yet or is deleted.
fn accessible(
    view: &dyn View,
    channel: ChannelNumber,
    claims: Option<&GrantClaims>,
) -> Result<Result<Option<ChannelInfo>, Refusal>, ApplyError> {
    let refusal = claims.map(|claims| read_refusal(view, channel, claims));
    Ok(match refusal.transpose()?.flatten() {
        None => Ok(query::channel(view, channel)?),
        Some(Refusal::NoAccess) => Ok(None),
        Some(refusal) => Err(refusal),
    })
}

/// The message at a candidate's position, as history shows it to the reader.
fn reread(
    view: &dyn View,
    candidate: Candidate,
    claims: Option<&GrantClaims>,
) -> Result<Result<Option<Hit>, Refusal>, ApplyError> {
    let number = candidate.cursor.channel;
    let (info, epoch) = match (
        accessible(view, number, claims)?,
        query::channel_head(view, number)?,
    ) {
        (Ok(Some(info)), Some(head)) => (info, head.epoch),
        (other, _) => return Ok(other.map(|_| None)),
    };
    let reader = claims.map(|claims| claims.number);
    let page = query::messages(view, number, epoch, &[candidate.seq], reader)?;
    let entry = page.and_then(|mut page| page.entries.pop());
    Ok(Ok(entry.map(|entry| Hit {
        channel: info.channel,
        number,
        epoch,
        entry,
    })))
}

/// Whether a message meets all conditions in its current state.
fn matches(lookup: &Lookup, hit: &Hit) -> bool {
    Document::of(&hit.entry).is_some_and(|document| {
        lookup.channels.contains(&hit.number)
            && document.ts >= lookup.since
            && hit.cursor() < lookup.before
            && lookup.sender.is_none_or(|sender| sender == document.sender)
            && (document.has_attachment || !lookup.has_attachment)
            && (lookup.query.is_empty() || lookup.query.matches(&document.texts))
    })
}
