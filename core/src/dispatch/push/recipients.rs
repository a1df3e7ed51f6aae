//! Push requests to session shards: a group's followers, and the state of a page of users.

use std::collections::BTreeMap;

use throng_protocol::cluster::push::{PushReply, RecipientsRequest};
use throng_protocol::cluster::{Refusal, UNREAD_CHANNELS_MAX};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, GroupRef, ShardId, UserNumber};
use throng_protocol::placement::Plane;
use throng_protocol::push::PAGE_USERS_MAX;
use throng_state::query::{self, PushRecipients};

use super::check_max;
use crate::dispatch::Context;
use crate::dispatch::notifications::zones;
use crate::refusal::refused;

pub(super) async fn followers(
    ctx: &Context,
    shard: ShardId,
    app: &AppId,
    group: &GroupId,
    after: UserNumber,
) -> Result<PushReply, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Session)?;
    replica.linearize().await?;
    let page = replica
        .read(|view| query::followers(view, GroupRef { app, group }, after, PAGE_USERS_MAX))
        .await?;
    Ok(PushReply::Followers(
        page.into_iter().map(|(number, _)| number).collect(),
    ))
}

/// Refuses with `MessageTooLarge` if the reply would be too large, so that the caller splits the users.
pub(super) async fn read(ctx: &Context, request: &RecipientsRequest) -> Result<PushReply, Refusal> {
    let users = request.users.len();
    check_max("users", users, PAGE_USERS_MAX)?;
    check_max("channels", request.channels.len(), UNREAD_CHANNELS_MAX)?;
    let replica = ctx.cluster.replica_of(request.shard, Plane::Session)?;
    replica.linearize().await?;
    let query = replica.read_steps(|| PushRecipients::new(request), |query, view| query.step(view));
    let Some(mut recipients) = query.await?.finish() else {
        let text = format!("the state of {users} recipients does not fit in one reply; request fewer");
        return Err(refused(Code::MessageTooLarge, text));
    };
    let now_ms = ctx.cluster.now_ms();
    let mut times = BTreeMap::new();
    for recipient in &mut recipients {
        recipient.active = ctx.presence.is_active(request.shard, recipient.number);
        if ctx
            .cluster
            .moderation
            .suspensions
            .refusal(recipient.number, now_ms)
            .is_some()
        {
            recipient.devices.clear();
        }
        if let Some(hours) = &recipient.settings.quiet_hours {
            // A zone that this build lacks disables one user's quiet hours, instead of failing the page for all.
            let local = || zones::local_time(&hours.zone, request.at_ms).ok();
            recipient.local = *times.entry(hours.zone.clone()).or_insert_with(local);
        }
    }
    Ok(PushReply::Recipients(recipients))
}
