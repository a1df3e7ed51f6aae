//! Incremental purge of deleted data that is too large for one command, run by the shard's leader. The same steps backfill the
//! by-user index of memberships that predate level 2.
//!
//! The remaining work is replicated state, so any later leader resumes where this one stopped. A step that is proposed twice
//! removes the next records.

use std::sync::Arc;

use throng_protocol::placement::Plane;
use throng_state::Reply as StateReply;
use throng_state::command::{Command, ManagementCommand, MessageCommand};
use throng_state::query;
use tokio::time::sleep;

use super::ShardContext;
use super::leader_task::while_leading;
use crate::limits::PURGE_PAUSE;
use crate::shard::replica::Replica;

/// Purges a shard whenever this node leads it. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || lead(&context, &replica)).await;
}

/// Purges in steps, and polls for more work when none is left. Returns only if the replica has failed.
async fn lead(context: &ShardContext, replica: &Replica) {
    loop {
        let Ok(has_work) = replica.read(|view| query::is_doomed(view, replica.plane())) else {
            return;
        };
        if has_work && step(replica).await {
            context.counters.purges.inc();
            sleep(PURGE_PAUSE).await;
        } else {
            sleep(context.sweep_every).await;
        }
    }
}

/// Removes the next records; whether there may be more.
async fn step(replica: &Replica) -> bool {
    let command = match replica.plane() {
        Plane::Message => Command::Message(MessageCommand::Purge),
        _ => Command::Management(ManagementCommand::Purge),
    };
    match replica.propose(command).await {
        Ok(StateReply::Purged { more }) => more,
        Ok(other) => {
            tracing::error!(?other, "unexpected reply to a purge step");
            false
        }
        Err(refusal) => {
            tracing::debug!(?refusal, "a purge step was not committed");
            false
        }
    }
}
