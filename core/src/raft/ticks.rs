//! Quiescence: a Raft group ticks only while its leader is silent.
//!
//! A tick only checks whether an election is due, and none is while the replica leads or receives messages from its leader. The
//! ticks of all shards would be a large part of an idle node's CPU time. A group therefore ticks only while the leader's node
//! sends nothing, or the node sends heartbeats but its Raft group does not. The election timeouts remain openraft's and are not
//! affected.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::liveness::Liveness;

/// Whether a group's ticks are enabled, and how often they were re-enabled.
#[derive(Debug)]
pub(super) struct Ticks {
    on: AtomicBool,
    silences: AtomicU64,
}

impl Ticks {
    /// Ticks start out enabled, as in openraft.
    pub fn new() -> Self {
        Self {
            on: AtomicBool::new(true),
            silences: AtomicU64::new(0),
        }
    }

    /// Re-evaluates whether the group must tick. Returns the new state if it has changed.
    pub fn change(&self, leads: bool, liveness: &Liveness) -> Option<bool> {
        let on = !leads && liveness.is_silent();
        let changed = self.on.swap(on, Ordering::Relaxed) != on;
        if changed && on {
            self.silences.fetch_add(1, Ordering::Relaxed);
        }
        changed.then_some(on)
    }

    /// How often ticks were re-enabled.
    pub fn silences(&self) -> u64 {
        self.silences.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use throng_raft_store::ShardTiming;
    use tokio::time::Instant;

    use super::*;

    fn ticks() -> (Ticks, Liveness, Duration) {
        let timing = ShardTiming::default();
        (Ticks::new(), Liveness::new(timing), timing.patience())
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_ticks_only_while_its_leader_is_silent() {
        let (ticks, liveness, time_limit) = ticks();
        assert_eq!(ticks.change(false, &liveness), None, "it ticks from the start");
        liveness.on_group_message(1);
        assert_eq!(ticks.change(false, &liveness), Some(false));
        tokio::time::advance(time_limit).await;
        assert_eq!(ticks.change(false, &liveness), None);
        tokio::time::advance(Duration::from_millis(1)).await;
        assert_eq!(ticks.change(false, &liveness), Some(true));
        liveness.on_group_message(1);
        assert_eq!(ticks.change(false, &liveness), Some(false));
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_ticks_only_after_losing_its_leadership() {
        let (ticks, liveness, time_limit) = ticks();
        assert_eq!(ticks.change(true, &liveness), Some(false));
        tokio::time::advance(10 * time_limit).await;
        assert_eq!(ticks.change(true, &liveness), None);
        assert_eq!(ticks.change(false, &liveness), Some(true));
    }

    #[tokio::test(start_paused = true)]
    async fn node_heartbeats_alone_suppress_ticks_for_at_most_one_lease() {
        let (ticks, liveness, time_limit) = ticks();
        liveness.on_node_heartbeat();
        assert_eq!(
            ticks.change(false, &liveness),
            None,
            "no Raft message has arrived yet"
        );
        liveness.on_group_message(1);
        assert_eq!(ticks.change(false, &liveness), Some(false));
        let end = Instant::now() + ShardTiming::default().election_max;
        while Instant::now() + time_limit <= end {
            tokio::time::advance(time_limit).await;
            liveness.on_node_heartbeat();
            assert_eq!(ticks.change(false, &liveness), None);
        }
        tokio::time::advance(time_limit).await;
        liveness.on_node_heartbeat();
        assert_eq!(
            ticks.change(false, &liveness),
            Some(true),
            "the node is alive, its group is not"
        );
    }
}
