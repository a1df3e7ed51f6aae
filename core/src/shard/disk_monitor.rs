//! Disk health: detects an fsync that hangs, and a disk that is slow.
//!
//! The thread that waits for the disk cannot report anything, so the node samples the store's counters with every node heartbeat.

use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use throng_raft_store::StoreMetrics;

/// A disk is stalled once a group commit has taken this long. A leader commits on its followers' disks meanwhile, until its
/// unflushed state reaches its bound; this time then decides its ack gap.
pub(crate) const STALL_AFTER: Duration = Duration::from_millis(2_500);

/// The same for a checkpoint, which writes many scattered pages, and which no ack waits for.
const CHECKPOINT_STALL_AFTER: Duration = Duration::from_secs(5);

/// The latency is the lowest of this many samples, so that one slow fsync or a pause of the process does not count.
const LATENCY_SAMPLES: usize = 3;

/// How far a node's disk lags.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct DiskDelay {
    /// The age of the oldest unfinished commit or checkpoint.
    pub running: Duration,
    /// The latency of recent commits.
    pub recent: Duration,
    /// Whether the disk counts as failed.
    pub is_stalled: bool,
}

impl DiskDelay {
    /// How long a write is likely to wait.
    pub fn worst(self) -> Duration {
        self.running.max(self.recent)
    }
}

/// The health of a node's store.
#[derive(Debug, Default)]
pub(crate) struct DiskMonitor(Mutex<Samples>);

#[derive(Debug, Default)]
struct Samples {
    write: Age,
    checkpoint: Age,
    /// The store's counters at the last sample.
    commits: u64,
    commit_micros: u64,
    /// The mean latencies of the last samples that had a commit, newest first.
    latencies: [Duration; LATENCY_SAMPLES],
    /// The time since the last commit.
    idle: Duration,
}

/// How long the same operation has been running.
#[derive(Debug, Default)]
struct Age {
    operation: Option<u64>,
    age: Duration,
}

impl Age {
    fn sample(&mut self, operation: Option<u64>, elapsed: Duration) {
        let continues = operation.is_some() && operation == self.operation;
        self.age = if continues {
            self.age + elapsed
        } else {
            Duration::ZERO
        };
        self.operation = operation;
    }
}

impl DiskMonitor {
    /// Takes a sample, `elapsed` after the previous one.
    pub fn sample(&self, metrics: &StoreMetrics, elapsed: Duration) {
        let mut samples = self.0.lock();
        let writing = metrics.writes.running();
        samples.write.sample(writing, elapsed);
        samples.checkpoint.sample(metrics.checkpoints.running(), elapsed);
        samples.idle = if writing.is_some() {
            Duration::ZERO
        } else {
            samples.idle + elapsed
        };
        let [commits, micros] =
            [&metrics.commits, &metrics.commit_micros].map(|count| count.load(Ordering::Relaxed));
        if let Some(mean) = (micros - samples.commit_micros).checked_div(commits - samples.commits) {
            (samples.commits, samples.commit_micros, samples.idle) = (commits, micros, Duration::ZERO);
            samples.latencies.rotate_right(1);
            samples.latencies[0] = Duration::from_micros(mean);
        }
    }

    pub fn delay(&self) -> DiskDelay {
        let samples = self.0.lock();
        let recent = samples.latencies.into_iter().min().unwrap_or_default();
        let (write, checkpoint) = (samples.write.age, samples.checkpoint.age);
        DiskDelay {
            running: write.max(checkpoint),
            recent,
            is_stalled: write.max(recent) >= STALL_AFTER || checkpoint >= CHECKPOINT_STALL_AFTER,
        }
    }

    /// The mean latency of the commits in the last sample that had any.
    pub fn last_latency(&self) -> Duration {
        self.0.lock().latencies[0]
    }

    /// The time since the store has last written.
    pub fn idle(&self) -> Duration {
        self.0.lock().idle
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_slow_after_several_slow_commits_in_a_row_and_recovers_with_the_first_fast_one() {
        let (monitor, metrics) = (DiskMonitor::default(), StoreMetrics::default());
        let commit = |ms: u64| {
            metrics.commits.fetch_add(1, Ordering::Relaxed);
            metrics.commit_micros.fetch_add(1_000 * ms, Ordering::Relaxed);
            monitor.sample(&metrics, Duration::from_millis(ms));
            (monitor.delay().recent.as_millis(), monitor.delay().is_stalled)
        };
        assert_eq!(
            [60_000, 400, 3_000, 3_000, 3_000, 2].map(commit),
            [
                (0, false),
                (0, false),
                (400, false),
                (400, false),
                (3_000, true),
                (2, false)
            ]
        );
    }
}
