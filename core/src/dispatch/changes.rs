//! Changes to existing messages, such as edits and deletions.

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{AppendChange, Change, PeerId, Reply, ReplyResult, response};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use throng_state::command::{ChangeMessage, MessageCommand};
use tokio::time::Instant;

use super::authorization::writer;
use super::blocks::submit;
use super::message::{inboxes, prefetch_target, redact_refusal};
use super::{Context, slow_log, upgrade};
use crate::refusal::refused;
use crate::reply::extract;

/// Appends a change to the channel's log. The change's size limits, the grant's seal and age, the rate limits and the moderation policy
/// are checked before the proposal; `apply` checks the rest.
pub(super) async fn append(ctx: &Context, peer: PeerId, shard: ShardId, append: AppendChange) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.require_leader()?;
    append
        .change
        .said
        .check()
        .map_err(|error| refused(error.code(), error.to_string()))?;
    if !append.note.is_empty() || append.lock.is_some() {
        let feature = append.lock.map_or(Feature::ATTRIBUTION, |_| Feature::KEY_LOCKS);
        upgrade::require(ctx, &replica, feature)?;
    }
    if append.notify {
        upgrade::require(ctx, &replica, Feature::EDIT_PUSH)?;
    }
    let received = Instant::now();
    prefetch_target(&replica, append.channel, append.target.seq).await?;
    let now = ctx.cluster.now_ms();
    let claims = writer(ctx, append.by, now)?;
    let mut change = append.change;
    if let Change::Modify {
        mentions: Some(mentions),
        ..
    } = &change.said
    {
        change.found.inboxes = inboxes(ctx, &claims.app, mentions);
    }
    let channel = append.channel;
    let target = append.target.seq;
    let sender = claims.number;
    let command = MessageCommand::Change(ChangeMessage {
        channel: append.channel,
        claims,
        client_message_id: append.client_message_id,
        first_attempt_ms: append.first_attempt_ms,
        proposed_ms: now,
        target: append.target,
        change,
        note: (!append.note.is_empty()).then(|| Box::new(append.note)),
        lock: append.lock,
        notify: append.notify,
    });
    let submission = submit(ctx, peer, &replica, command)?;
    let changed = slow_log::commit(ctx, &replica, submission, channel, received, now).await;
    let changed = changed.map_err(|refusal| redact_refusal(&replica, refusal, channel, target, sender))?;
    let response::Changed {
        epoch,
        seq,
        ts,
        repeat,
        before,
    } = extract(changed)?;
    if !repeat {
        ctx.cluster.counters().changed.inc();
    }
    Ok(Reply::Changed {
        epoch,
        seq,
        ts,
        repeat,
        before,
    })
}
