//! Raft timing (heartbeats, election timeouts, snapshot intervals) and the openraft configuration, with the reason for each value.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, ConfigError, SnapshotPolicy};

/// The timing of a shard's Raft group: failure detection and log compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardTiming {
    /// The interval of node heartbeats (beats). Every [nth](Self::heartbeat_ratio) beat carries the shards' Raft heartbeats.
    pub heartbeat: Duration,
    /// The shortest election timeout.
    pub election_min: Duration,
    /// The longest election timeout, and also the leader's lease. When a leader fails, a follower waits for the lease and then for a
    /// random election timeout before it starts an election.
    pub election_max: Duration,
    /// Entries between snapshots.
    pub snapshot_every: u64,
    /// Entries kept after a snapshot, for followers that lag slightly.
    pub log_keep: u64,
}

/// The maximum number of beats per Raft heartbeat. Missing Raft heartbeats reveal a stuck group on a node that still sends beats.
const NODE_HEARTBEATS_PER_RAFT_MAX: u32 = 3;

impl Default for ShardTiming {
    fn default() -> Self {
        Self {
            // At least two beats fit into the shortest election timeout, so one lost packet starts no election. A shorter interval would
            // cost CPU time: every beat wakes every node.
            heartbeat: Duration::from_millis(150),
            election_min: Duration::from_millis(400),
            election_max: Duration::from_millis(800),
            // A snapshot only records that the state is durable; its cost is the purge after it.
            // 20,000 entries of 300 bytes are 6 MB of log per shard.
            snapshot_every: 20_000,
            // A follower that was away for a few seconds catches up from the log, not by snapshot.
            log_keep: 2_000,
        }
    }
}

/// The safety margin for disk and queuing delays, as a divisor: a round trip must leave a fifth of the heartbeat timeout unused.
const SAFETY_MARGIN_DIVISOR: u32 = 5;

impl ShardTiming {
    /// openraft's `heartbeat_interval`, from which it derives RPC timeouts. The node sends the heartbeats itself, for all its
    /// shards at once; only a group that runs without a node sends them at this interval.
    fn interval_ms(self) -> u64 {
        let interval = (2 * self.heartbeat)
            .min(self.election_min * 3 / 4)
            .max(self.heartbeat);
        millis(interval)
    }

    /// How long a leader waits for the response to a heartbeat.
    pub fn heartbeat_timeout(self) -> Duration {
        Duration::from_millis(self.interval_ms())
    }

    /// The longest round trip between two voters that this timing tolerates. A heartbeat must be answered before its timeout. The
    /// response must also arrive within three quarters of the lease, less the interval between heartbeats. And an election, which takes
    /// two round trips (pre-vote and vote), must end before the next candidate starts one.
    pub fn round_trip_max(self) -> Duration {
        let response_time = self.heartbeat_timeout() * (SAFETY_MARGIN_DIVISOR - 1) / SAFETY_MARGIN_DIVISOR;
        let lease_bound = (self.election_max * 3 / 4).saturating_sub(self.heartbeat * self.heartbeat_ratio());
        let election_bound = self.election_min / 2;
        response_time.min(lease_bound).min(election_bound)
    }

    /// The number of beats per Raft heartbeat. Two heartbeats must fit into a lease, so that one late heartbeat neither costs the leader
    /// its lease nor makes followers grant votes.
    pub fn heartbeat_ratio(self) -> u32 {
        let ratio = millis(self.election_max) / (2 * millis(self.heartbeat).max(1));
        u32::try_from(ratio)
            .unwrap_or(u32::MAX)
            .clamp(1, NODE_HEARTBEATS_PER_RAFT_MAX)
    }

    /// How long a follower waits for a message before its leader counts as silent. It should exceed the beat interval.
    pub fn leader_timeout(self) -> Duration {
        self.election_min.saturating_sub(self.heartbeat + self.tick())
    }

    /// The time within which two pre-votes count as simultaneous: 13/64 of the heartbeat timeout.
    pub fn tick(self) -> Duration {
        Duration::from_millis((self.interval_ms() * 13 / 64).max(1))
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The configuration of one shard's Raft.
pub fn raft_config(timing: ShardTiming) -> Result<Arc<Config>, ConfigError> {
    let config = Config {
        cluster_name: "throng".to_owned(),
        heartbeat_interval: timing.interval_ms(),
        election_timeout_min: millis(timing.election_min),
        election_timeout_max: millis(timing.election_max),
        // A partitioned node polls its peers before it raises the term, and so disrupts no leader.
        enable_pre_vote: Some(true),
        // With the default, a restarted leader campaigns at once and without a pre-vote, even if it may not stand for election.
        enable_leader_restore: Some(false),
        // A follower's log that went backwards means a broken disk, and must not be accepted.
        allow_log_reversion: Some(false),
        // For lone messages. The log reader bounds the bytes of larger entries.
        max_payload_entries: 512,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(timing.snapshot_every),
        max_in_snapshot_log_to_keep: timing.log_keep,
        // One range delete per few hundred entries is cheaper than one per entry. The batch must not exceed the snapshot interval, or
        // purges would wait for a later snapshot.
        purge_batch_size: timing.snapshot_every.clamp(1, 256),
        // `install_snapshot_timeout` is only a hint to the network, which detects stalls instead.
        ..Config::default()
    };
    config.validate().map(Arc::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_timing_is_accepted_and_never_restores_a_leader() {
        let config = raft_config(ShardTiming::default()).unwrap();
        assert_eq!(config.enable_leader_restore, Some(false));
        assert_eq!(config.enable_pre_vote, Some(true));
    }

    #[test]
    fn an_election_timeout_below_the_heartbeat_is_refused() {
        let timing = ShardTiming {
            heartbeat: Duration::from_millis(500),
            ..ShardTiming::default()
        };
        assert!(raft_config(timing).is_err());
    }
}
