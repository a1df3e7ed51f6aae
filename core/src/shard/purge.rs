//! Removing what was deleted and was too much for one command: while this node leads a shard, step by step. The same steps record the
//! memberships from before the second level by user.
//!
//! What is left to remove is state, so any later leader goes on where this one stopped; a step that is proposed twice
//! removes the next records.

use std::sync::Arc;

use throng_protocol::placement::Plane;
use throng_state::Reply as StateReply;
use throng_state::command::{Command, ManagementCommand, MessageCommand};
use throng_state::query;
use tokio::time::sleep;

use crate::core::Core;
use crate::limits::PURGE_PAUSE;
use crate::shard::replica::Replica;

/// Purges a shard whenever this node leads it. Ends when the replica stops.
pub(crate) async fn run(core: Arc<Core>, replica: Arc<Replica>) {
    let mut leadership = replica.handle().watch_leadership();
    loop {
        if leadership.wait_for(|now| now.leads).await.is_err() {
            return;
        }
        let Ok(doomed) = replica.read(|view| query::is_doomed(view, replica.plane())) else {
            return;
        };
        if doomed && step(&replica).await {
            core.metrics().purges.inc();
            sleep(PURGE_PAUSE).await;
        } else {
            sleep(core.sweep_every).await;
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
            tracing::error!(?other, "a purge was answered with something else");
            false
        }
        Err(refusal) => {
            tracing::debug!(?refusal, "a purge was not committed");
            false
        }
    }
}
