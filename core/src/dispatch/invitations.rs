//! Requests about a group's invitations.

use throng_protocol::cluster::invitations::{InvitationReply, InvitationRequest};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Refusal, ReplyResult};
use throng_protocol::ids::GroupRef;
use throng_state::command::{Command, JoinChange, JoinCommand, ManagementCommand};
use throng_state::query;

use super::erasure::propose_unless_noop;
use super::{Context, management, suspensions, upgrade};
use crate::refusal::denied;
use crate::reply::extract;
use crate::shard::replica::Replica;

/// No invitation has this code.
const UNKNOWN_CODE: &str = "none";

pub(super) async fn execute(ctx: &Context, group: GroupRef<'_>, request: InvitationRequest) -> ReplyResult {
    let replica = ctx.cluster.group_replica(group.app, group.group)?;
    replica.linearize().await?;
    upgrade::require(ctx, &replica, Feature::INVITATIONS)?;
    let now_ms = ctx.cluster.now_ms();
    let commit = |change| propose_unless_noop(&replica, Command::Management(command(group, now_ms, change)));
    let reply = match request {
        InvitationRequest::Create { by, terms } => {
            // The generator of `rand` is cryptographically secure.
            let code = format!("{:032x}", rand::random::<u128>());
            extract(commit(JoinChange::Invite { code, terms, by }).await?)?
        }
        InvitationRequest::Revoke { by, code } => extract(commit(JoinChange::Revoke { code, by }).await?)?,
        InvitationRequest::List { by } => {
            let listed = replica
                .read(|view| query::invitations(view, group, by, now_ms))
                .await?;
            InvitationReply::List(listed.map_err(denied)?)
        }
        InvitationRequest::Preview { holder, code } => {
            let code = unless_suspended(ctx, &replica, group, code).await?;
            let preview = replica
                .read(|view| query::preview_invitation(view, group, &code, holder, now_ms))
                .await?;
            InvitationReply::Preview(preview.map_err(denied)?)
        }
        InvitationRequest::Policy { by } => {
            let read = replica.read(|view| query::join_policy(view, group, by)).await?;
            let (policy, is_creator) = read.map_err(denied)?;
            InvitationReply::Policy { policy, is_creator }
        }
        InvitationRequest::Accept { user, number, code } => {
            let code = unless_suspended(ctx, &replica, group, code).await?;
            return management::join(ctx, group, user, number, Some(code)).await;
        }
    };
    Ok(reply.into())
}

/// Replaces the code of a suspended inviter with an unknown one. Suspensions are not part of the group's shard.
async fn unless_suspended(
    ctx: &Context,
    replica: &Replica,
    group: GroupRef<'_>,
    code: String,
) -> Result<String, Refusal> {
    let inviter = replica.read(|view| query::inviter(view, group, &code)).await?;
    let now_ms = ctx.cluster.now_ms();
    let is_suspended = inviter.is_some_and(|number| suspensions::refuse_user(ctx, number, now_ms).is_err());
    Ok(if is_suspended {
        UNKNOWN_CODE.to_owned()
    } else {
        code
    })
}

pub(super) fn command(
    GroupRef { app, group }: GroupRef<'_>,
    proposed_ms: u64,
    change: JoinChange,
) -> ManagementCommand {
    ManagementCommand::Joins(Box::new(JoinCommand {
        app: app.clone(),
        group: group.clone(),
        proposed_ms,
        change,
    }))
}
