//! The audit log of an app, on the management shard of its webhooks.

use throng_protocol::cluster::audit::AuditRequest;
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Reply, ReplyResult};
use throng_state::command::{Command, ManagementCommand};
use throng_state::query;

use super::{Context, forward, upgrade};
use crate::reply::done;

pub(super) async fn execute(ctx: &Context, request: AuditRequest) -> ReplyResult {
    let replica = ctx.cluster.replica(forward::shard_for(ctx, request.spec())?)?;
    replica.require_leader()?;
    upgrade::require(ctx, &replica, Feature::STAFF)?;
    let now_ms = ctx.cluster.now_ms();
    match request {
        AuditRequest::Write { app, entry } => {
            let entry = Box::new(entry);
            let command = ManagementCommand::WriteAudit { app, entry, now_ms };
            done(replica.propose(Command::Management(command)).await?).map(|()| Reply::Done)
        }
        AuditRequest::Read { app, after, limit } => {
            replica.linearize().await?;
            let page = replica.read(|view| query::audit_log(view, &app, after, limit, now_ms));
            Ok(Reply::Audit(page.await?))
        }
    }
}
