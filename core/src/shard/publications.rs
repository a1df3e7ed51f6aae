//! Throttled publication of reaction counts and thread summaries, by the leader of a message shard.
//!
//! The unpublished marks and the time of each message's last publication are replicated state, so any later leader resumes. Only the
//! rate per channel is kept in memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use throng_protocol::cluster::Refusal;
use throng_protocol::ids::ChannelNumber;
use throng_state::command::{Command, MessageCommand};
use throng_state::limits::PUBLICATIONS_PER_SECOND_MAX;
use throng_state::{Reply as StateReply, query};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::ShardContext;
use super::leader_task::while_leading;
use crate::limits::PUBLICATION_SCAN_INTERVAL;
use crate::shard::replica::Replica;

/// Publishes whenever this node leads the shard. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        run_as_leader(&context, &replica)
    })
    .await;
}

/// Runs rounds while there are marks, and otherwise waits for one. Returns only if the replica has failed.
async fn run_as_leader(context: &ShardContext, replica: &Replica) {
    let mut window = Window::default();
    loop {
        window.expire(Instant::now());
        let Ok(has_pending) = round(context, replica, &mut window).await else {
            return;
        };
        sleep(PUBLICATION_SCAN_INTERVAL).await;
        if !has_pending {
            replica.unpublished().await;
        }
    }
}

/// Publishes the due messages of all channels, in batches. Returns whether marks may remain.
async fn round(context: &ShardContext, replica: &Replica, window: &mut Window) -> Result<bool, Refusal> {
    // A recovered shard appends no entry before its logs have their new epochs.
    if replica.is_closed() {
        return Ok(true);
    }
    let mut next = Some(ChannelNumber(0));
    let mut has_pending = false;
    while let Some(after) = next {
        let proposed_ms = context.clock.now_ms();
        let due = replica
            .read(|view| {
                query::publications_due(view, after, proposed_ms, &|channel| window.allowance(channel))
            })
            .await?;
        next = due.next;
        has_pending = has_pending || due.has_marks;
        if due.messages.is_empty() {
            yield_now().await;
            continue;
        }
        let command = MessageCommand::Publish {
            messages: due.messages.clone(),
            proposed_ms,
        };
        match replica.propose(Command::Message(command)).await {
            Ok(StateReply::Published { count }) => {
                context.counters.publications.inc_by(count.into());
            }
            other => tracing::debug!(shard = %replica.shard(), ?other, "a publication was not committed"),
        }
        // Also after a failure, because the command may still commit.
        for (channel, _) in due.messages {
            window.record(channel, Instant::now());
        }
    }
    Ok(has_pending)
}

/// A sliding window log of each channel's publications in the last second.
#[derive(Debug, Default)]
struct Window(BTreeMap<ChannelNumber, Vec<Instant>>);

impl Window {
    /// How many more messages a channel may publish now.
    fn allowance(&self, channel: ChannelNumber) -> usize {
        PUBLICATIONS_PER_SECOND_MAX.saturating_sub(self.0.get(&channel).map_or(0, Vec::len))
    }

    fn record(&mut self, channel: ChannelNumber, now: Instant) {
        self.0.entry(channel).or_default().push(now);
    }

    fn expire(&mut self, now: Instant) {
        self.0.retain(|_, times| {
            times.retain(|at| now.duration_since(*at) < Duration::from_secs(1));
            !times.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_publication_uses_its_channels_allowance_for_a_second() {
        let (mut window, start) = (Window::default(), Instant::now());
        let at = |ms: u64| start + Duration::from_millis(ms);
        for ms in 0..20 {
            window.record(ChannelNumber(1), at(ms));
        }
        for (ms, allowance) in [(999, 0), (1_004, 5), (1_019, 20)] {
            window.expire(at(ms));
            let allowances = [1, 2].map(|number| window.allowance(ChannelNumber(number)));
            assert_eq!(allowances, [allowance, 20]);
        }
        assert!(window.0.is_empty());
    }
}
