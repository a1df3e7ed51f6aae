//! The pre-send hook for reactions, which may be any text.

use bytes::Bytes;
use throng_protocol::cluster::moderation::ReviewKind;
use throng_protocol::cluster::{PeerId, Refusal, Requester};
use throng_state::command::ReactCommand;

use super::writes::blank_review;
use super::{require_allowed, review_id};
use crate::cluster::moderation::is_single_emoji;
use crate::dispatch::{Context, allowed_reactions};
use crate::shard::replica::Replica;

/// Reviews a reaction that a client adds, unless it is an emoji or the app has listed it for the group.
pub(in crate::dispatch) async fn review(
    ctx: &Context,
    peer: PeerId,
    replica: &Replica,
    actor: &Requester,
    command: &ReactCommand,
) -> Result<(), Refusal> {
    let (claims, name) = (&command.claims, command.reaction.as_str());
    let rules = ctx
        .cluster
        .moderation
        .policies
        .rules(&claims.app, Some(&claims.group));
    let Some(hook) = rules.and_then(|rules| rules.hook) else {
        return Ok(());
    };
    if !matches!(peer, PeerId::Edge(_))
        || is_single_emoji(name)
        || allowed_reactions::is_listed(actor, &command.reaction)
    {
        return Ok(());
    }
    let mut review = blank_review(
        ctx,
        replica,
        claims,
        command.channel,
        ReviewKind::Reaction(command.position),
    )?;
    review.id = review_id(&[
        b"react",
        &command.channel.0.to_be_bytes(),
        &claims.number.0.to_be_bytes(),
        &command.position.seq.0.to_be_bytes(),
        name.as_bytes(),
    ]);
    review.content.body = Bytes::copy_from_slice(name.as_bytes());
    require_allowed(ctx, &hook, review).await
}
