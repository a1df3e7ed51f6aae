//! Retention passes: the leader of a message shard proposes the removal of expired entries, and advances the clock of an idle
//! shard.
//!
//! `apply` decides which entries expire; the leader only detects that there is work. It reads only the expired timers of
//! channels. Until the shard has timers, as below cluster version 5, it examines every channel that has a retention policy.

use std::sync::Arc;

use bytes::Bytes;
use throng_state::Reply;
use throng_state::command::{Command, MessageCommand};
use throng_state::limits::RETENTION_CHANNELS_MAX;
use throng_state::query;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::ShardContext;
use super::leader_task::while_leading;
use crate::limits::{CLOCK_STEP_MS, RETENTION_PASS_MAX, RETENTION_SCAN_MAX};
use crate::shard::replica::Replica;

/// Runs retention passes whenever this node leads the shard. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        run_as_leader(&context, &replica)
    })
    .await;
}

/// Runs one pass per interval, with the timestamp from the start of that interval.
async fn run_as_leader(context: &ShardContext, replica: &Replica) {
    loop {
        let start = PassStart {
            unix_ms: context.clock.now_ms(),
            at: Instant::now(),
        };
        sleep(context.retention_interval).await;
        // One timestamp for the whole pass, so that it terminates: entries that expire meanwhile wait for the next.
        let now_ms = start.unix_ms;
        // Each sweep visits all due channels and removes a bounded number of entries, so repeat it until none is left.
        // A recovered shard may have an outdated, shorter retention until it opens.
        while !replica.is_closed() && start.is_recent(context) && run_pass(context, replica, now_ms).await {}
    }
}

/// The time at which a retention pass began to wait.
struct PassStart {
    unix_ms: u64,
    at: Instant,
}

impl PassStart {
    /// Whether the timestamp is still usable: it is recent, and the clock has not been stepped since.
    fn is_recent(&self, context: &ShardContext) -> bool {
        let elapsed = self.at.elapsed();
        let elapsed_ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        let was_stepped = context
            .clock
            .now_ms()
            .abs_diff(self.unix_ms.saturating_add(elapsed_ms))
            > CLOCK_STEP_MS;
        elapsed < context.retention_interval + RETENTION_PASS_MAX && !was_stepped
    }
}

/// Proposes the removal of a bounded number of expired entries from the channels that have any. If none has, advances the shard clock
/// when that is due. Returns whether more may be left; false on failure.
async fn run_pass(context: &ShardContext, replica: &Replica, proposed_ms: u64) -> bool {
    let mut after = Bytes::new();
    let mut more = false;
    loop {
        let found = replica
            .read(|view| query::due_channels(view, &after, proposed_ms, RETENTION_SCAN_MAX))
            .await;
        let (due, last) = match found {
            Ok(found) => found,
            Err(refusal) => {
                tracing::debug!(shard = %replica.shard(), ?refusal, "the channels due for retention cannot be read");
                return false;
            }
        };
        for channels in due.chunks(RETENTION_CHANNELS_MAX) {
            let command = MessageCommand::Sweep {
                channels: channels.to_vec(),
                proposed_ms,
            };
            match replica.propose(Command::Message(command)).await {
                Ok(Reply::Done) => {
                    context.counters.sweeps.inc();
                }
                other => {
                    tracing::debug!(shard = %replica.shard(), ?other, "a retention pass was not committed");
                    return false;
                }
            }
            more = true;
        }
        match last {
            Some(last) => after = last,
            None => break,
        }
        yield_now().await;
    }
    if !more
        && let Ok(true) = replica
            .read(|view| query::needs_clock_update(view, proposed_ms))
            .await
    {
        let advance_clock = MessageCommand::Sweep {
            channels: Vec::new(),
            proposed_ms,
        };
        let proposed = replica.propose(Command::Message(advance_clock)).await;
        tracing::debug!(shard = %replica.shard(), ?proposed, "proposed the current time to an idle shard");
    }
    more
}
