//! Incremental purge of deleted data that is too large for one command, run by the shard's leader. The same steps backfill the
//! by-user index of memberships that predate level 2. On a session shard, they remove the expired tombstones of inboxes; on the others, also
//! expired events and bans. When none of that is left, they backfill the indexes of cluster version 5.
//!
//! The remaining work is replicated state, so any later leader resumes where this one stopped. A step that is proposed twice
//! removes the next records.

use std::sync::Arc;

use throng_protocol::placement::Plane;
use throng_state::command::{
    BanCommand, Command, InboxCommand, ManagementCommand, MessageCommand, SessionCommand,
};
use throng_state::{ApplyError, Reply as StateReply, View, query};
use tokio::time::sleep;

use super::leader_task::while_leading;
use super::{ShardContext, events, name_index};
use crate::limits::PURGE_STEP_INTERVAL;
use crate::shard::replica::Replica;

/// Runs the purge whenever this node leads the shard. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        run_as_leader(&context, &replica)
    })
    .await;
}

/// Purges in steps, and polls for more work when none is left. Returns only if the replica has failed.
async fn run_as_leader(context: &ShardContext, replica: &Replica) {
    loop {
        let next = replica.read(|view| match next_step(context, view, replica.plane())? {
            None if query::has_pending_backfill(view)? => Ok(Some(Command::Backfill)),
            None if replica.plane() == Plane::Management => name_index::next_step(view),
            next => Ok(next),
        });
        let Ok(next) = next.await else {
            return;
        };
        if let Some(command) = next
            && step(replica, command).await
        {
            context.counters.purges.inc();
            sleep(PURGE_STEP_INTERVAL).await;
        } else {
            sleep(context.retention_interval).await;
        }
    }
}

/// The command of the next step, if there is work.
fn next_step(context: &ShardContext, view: &dyn View, plane: Plane) -> Result<Option<Command>, ApplyError> {
    let now_ms = context.clock.now_ms();
    Ok(match plane {
        Plane::Session => {
            let is_due = query::inbox_expiry_ms(view)?.is_some_and(|due_ms| due_ms <= now_ms);
            let expire = InboxCommand::Expire { proposed_ms: now_ms };
            is_due.then_some(Command::Session(SessionCommand::Inbox(expire)))
        }
        Plane::Management if query::has_expired_bans(view, now_ms)? => {
            let expire = BanCommand::Expire { proposed_ms: now_ms };
            Some(Command::Management(ManagementCommand::Bans(expire)))
        }
        _ if !query::has_pending_purge(view, plane)? => events::next_trim(context, view)?,
        Plane::Message => Some(Command::Message(MessageCommand::Purge)),
        _ => Some(Command::Management(ManagementCommand::Purge)),
    })
}

/// Commits one purge step. Returns whether more work may be left; false on failure.
async fn step(replica: &Replica, command: Command) -> bool {
    let is_backfill = command == Command::Backfill;
    let expires_bans = matches!(command, Command::Management(ManagementCommand::Bans(_)));
    match replica.propose(command).await {
        Ok(StateReply::Purged { more: false }) if is_backfill => {
            tracing::info!(shard = %replica.shard(), "older data is indexed for erasures and retention");
            true
        }
        // Bans that expire at every poll must not starve the other work.
        Ok(StateReply::Purged { more }) => more || expires_bans,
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
