//! Messages that users hide for themselves, stored on their session shards.

use std::sync::Arc;

use throng_protocol::cluster::{Grant, GrantClaims, Refusal, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq};
use throng_protocol::limits::HIDDEN_SEQS_MAX;
use throng_protocol::placement::PlacementKey;
use throng_state::command::{Command, SessionCommand};
use throng_state::query;

use super::Context;
use super::authorization::claims;
use crate::refusal::refused;
use crate::reply::done;
use crate::shard::replica::Replica;

/// Hides messages of a channel for the grant's holder only.
pub(super) async fn hide(
    ctx: &Context,
    grant: &Grant,
    channel: ChannelNumber,
    epoch: Epoch,
    seqs: Vec<Seq>,
) -> ReplyResult {
    if seqs.len() > HIDDEN_SEQS_MAX {
        let text = format!("{} messages exceed the limit of {HIDDEN_SEQS_MAX}", seqs.len());
        return Err(refused(Code::InvalidField, text));
    }
    let (replica, claims) = session_replica(ctx, grant)?;
    let GrantClaims {
        app, user, number, ..
    } = claims;
    let command = SessionCommand::Hide {
        app,
        user,
        channel,
        epoch,
        seqs,
        inbox: Some((number, claims.group)),
    };
    done(replica.propose(Command::Session(command)).await?)?;
    ctx.presence.notify_list_changed(replica.shard(), &[number]);
    Ok(Reply::Done)
}

/// A page of the `seq`s after `after` that the grant's holder has hidden in a channel.
pub(super) async fn read(
    ctx: &Context,
    grant: &Grant,
    channel: ChannelNumber,
    epoch: Epoch,
    after: Seq,
) -> ReplyResult {
    let (replica, GrantClaims { app, user, .. }) = session_replica(ctx, grant)?;
    replica.linearize().await?;
    let (seqs, more) = replica
        .read(|view| query::hidden(view, &app, &user, channel, epoch, after, HIDDEN_SEQS_MAX))
        .await?;
    Ok(Reply::Hidden { seqs, more })
}

/// Whether the grant's holder has hidden each of some messages.
pub(super) async fn are_hidden(
    ctx: &Context,
    grant: &Grant,
    messages: &[(ChannelNumber, Position)],
) -> Result<Vec<bool>, Refusal> {
    let (replica, GrantClaims { app, user, .. }) = session_replica(ctx, grant)?;
    replica.linearize().await?;
    replica
        .read(|view| {
            let mut hidden = Vec::new();
            for &(channel, Position { epoch, seq }) in messages.iter().take(HIDDEN_SEQS_MAX) {
                let after = Seq(seq.0.saturating_sub(1));
                let (next, _) = query::hidden(view, &app, &user, channel, epoch, after, 1)?;
                hidden.push(next.first() == Some(&seq));
            }
            Ok(hidden)
        })
        .await
}

/// This node's replica of the session shard of the grant's holder, and the verified claims. Refuses an erased user. A session shard
/// has no fences and cannot detect a revoked grant, so the channel's message shard must already have authorized the user.
pub(super) fn session_replica(ctx: &Context, grant: &Grant) -> Result<(Arc<Replica>, GrantClaims), Refusal> {
    let claims = claims(ctx, grant, ctx.cluster.now_ms())?;
    let shard = ctx
        .cluster
        .shard_of(PlacementKey::Session(&claims.app, &claims.user))?;
    let replica = ctx.cluster.replica(shard)?;
    super::erasure::refuse_erased(&replica, claims.number)?;
    Ok((replica, claims))
}
