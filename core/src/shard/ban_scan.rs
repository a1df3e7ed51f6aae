//! Drives the scans that remove the writes of banned and suspended users, on the leader of a message shard.
//!
//! The scans are replicated state, so any later leader resumes them. Groups and apps take turns, one bounded step each.

use std::sync::Arc;

use throng_state::command::{BanOutcome, Command, MessageCommand};
use throng_state::{Reply as StateReply, query};
use tokio::time::{sleep, timeout};

use super::ShardContext;
use super::leader_task::while_leading;
use crate::limits::{BAN_SCAN_DELAY, PURGE_STEP_INTERVAL};
use crate::shard::replica::Replica;

/// Runs the scans whenever this node leads the shard. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        run_as_leader(&context, &replica)
    })
    .await;
}

/// Returns only if the replica has failed.
async fn run_as_leader(context: &ShardContext, replica: &Replica) {
    let (mut group, mut app) = (None, None);
    loop {
        let next = replica
            .read(|view| {
                Ok((
                    query::next_message_scan(view, group.as_ref())?,
                    query::next_app_scan(view, app.as_ref())?,
                ))
            })
            .await;
        let Ok(next) = next else { return };
        (group, app) = next;
        let proposed_ms = context.clock.now_ms();
        let of_group = group.clone().map(|(app, group)| MessageCommand::ScanMessages {
            app,
            group,
            proposed_ms,
        });
        let of_app = app
            .clone()
            .map(|app| MessageCommand::ScanApp { app, proposed_ms });
        for command in of_group.into_iter().chain(of_app) {
            // A recovered shard appends no entry before its logs have their new epochs.
            let is_committed = !replica.is_closed() && step(context, replica, command).await;
            sleep(if is_committed {
                PURGE_STEP_INTERVAL
            } else {
                BAN_SCAN_DELAY
            })
            .await;
        }
        if group.is_some() || app.is_some() {
            continue;
        }
        // The timeout finds a scan that an earlier leader has queued, and that was applied here only after the read.
        let queued = timeout(context.retention_interval, replica.scan_queued().notified()).await;
        if queued.is_ok() {
            sleep(BAN_SCAN_DELAY).await;
        }
    }
}

/// Commits one step of a scan. Returns false on failure.
async fn step(context: &ShardContext, replica: &Replica, command: MessageCommand) -> bool {
    match replica.propose(Command::Message(command)).await {
        Ok(StateReply::Bans(BanOutcome::Scanned { deleted })) => {
            context.counters.ban_scan_steps.inc();
            context.counters.ban_deleted_messages.inc_by(deleted.into());
            true
        }
        other => {
            tracing::debug!(shard = %replica.shard(), ?other, "a step of a ban's scan was not committed");
            false
        }
    }
}
