//! Log holds: a leader retains the entries after a snapshot until the replica that receives it has caught up.
//!
//! If they were purged, a replica of a busy shard would need one snapshot after another. A hold is a lower bound for all purges. It ends
//! when the transfer fails, when the replica catches up, stalls or is removed, with the leadership, or at the byte bound.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use throng_planted::injected_bug;
use throng_protocol::ids::ShardId;
use throng_raft_store::{Member, StoreSpace};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::log_retention::{LogLimits, Replication};
use crate::counters::Counters;
use crate::limits::{CATCH_UP_ROUND, LOG_HOLD_COOLDOWN, SNAPSHOT_STALL_TIMEOUT};
use crate::settings::CoreSettings;

/// The holds on one replica's log.
#[derive(Debug)]
pub(crate) struct LogHolds {
    shard: ShardId,
    settings: watch::Receiver<CoreSettings>,
    counters: Counters,
    table: Mutex<Table>,
    /// The [replicated index](super::log_retention) as last computed or announced; until then 0, which retains everything.
    pub(super) replicated: AtomicU64,
    /// The last index that has reached the age limit.
    pub(super) expired: AtomicU64,
    /// Notified when a hold becomes active or ends, and when the log is too large.
    pub(super) changed: Notify,
}

#[derive(Debug, Default)]
struct Table {
    /// By a serial number. Each member has one transfer at a time.
    holds: BTreeMap<u64, HoldState>,
    serial: u64,
    /// The highest index whose purge was allowed.
    purged: u64,
    /// No hold begins before this time.
    paused_until: Option<Instant>,
}

#[derive(Debug)]
struct HoldState {
    member: u64,
    /// The entries after this index are retained.
    floor: u64,
    phase: Phase,
    exceeded: CancellationToken,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The receiver has not accepted the transfer yet.
    Requested,
    Sending,
    /// The snapshot is installed. In each round the replica fetches the log as it was at the start of the round.
    CatchingUp {
        round: Option<(u64, Instant)>,
        advanced: Instant,
    },
}

/// The hold of a transfer. Dropping it ends the hold, unless the snapshot was installed.
#[derive(Debug)]
pub(super) struct LogHold {
    holds: Arc<LogHolds>,
    serial: u64,
    /// Cancelled when the hold has exceeded its byte bound.
    pub exceeded: CancellationToken,
}

impl LogHolds {
    pub fn new(shard: ShardId, settings: watch::Receiver<CoreSettings>, counters: Counters) -> Arc<Self> {
        Arc::new(Self {
            shard,
            settings,
            counters,
            table: Mutex::default(),
            replicated: AtomicU64::default(),
            expired: AtomicU64::default(),
            changed: Notify::new(),
        })
    }

    /// The byte limits under the current settings.
    pub(super) fn limits(&self, space: Option<StoreSpace>) -> LogLimits {
        LogLimits::new(&self.settings.borrow().storage, space)
    }

    /// Retains the entries after `floor` for a member; `None` if some of them are purged already.
    pub(super) fn acquire(self: &Arc<Self>, member: u64, floor: u64) -> Option<LogHold> {
        let mut table = self.table.lock();
        if floor < table.purged {
            return None;
        }
        table.serial += 1;
        let serial = table.serial;
        let exceeded = CancellationToken::new();
        let hold = HoldState {
            member,
            floor,
            phase: Phase::Requested,
            exceeded: exceeded.clone(),
        };
        table.holds.insert(serial, hold);
        Some(LogHold {
            holds: Arc::clone(self),
            serial,
            exceeded,
        })
    }

    /// Whether a hold has just exceeded its bound, so that no transfer should begin.
    pub(super) fn is_paused(&self) -> bool {
        let until = self.table.lock().paused_until;
        until.is_some_and(|until| Instant::now() < until)
    }

    /// Whether a replica is receiving a snapshot, or catching up after one.
    pub(super) fn is_active(&self) -> bool {
        let table = self.table.lock();
        table.holds.values().any(|hold| hold.phase != Phase::Requested)
    }

    /// The index through which the log may be purged, at most `target`. No later hold begins below it.
    pub(super) fn allow_purge(&self, target: u64) -> u64 {
        if injected_bug!("log_not_held") {
            return target;
        }
        let mut table = self.table.lock();
        let through = table.holds.values().map(|hold| hold.floor).fold(target, u64::min);
        table.purged = table.purged.max(through);
        through
    }

    /// Advances the active holds and ends those that are over. `excess` maps a size in bytes to the index through which the log must
    /// be purged to fit into it.
    pub(super) fn update_holds(
        &self,
        replication: &Replication,
        space: Option<StoreSpace>,
        excess: impl Fn(u64) -> Option<u64>,
        now: Instant,
    ) {
        let bytes_max = self.limits(space).held;
        let excess = excess(bytes_max).unwrap_or(0);
        let mut table = self.table.lock();
        let Table {
            holds, paused_until, ..
        } = &mut *table;
        holds.retain(|_, hold| {
            if !hold.advance(replication, now) {
                return false;
            }
            if hold.phase == Phase::Requested || excess <= hold.floor {
                return true;
            }
            tracing::warn!(
                shard = %self.shard,
                node = %Member::from_id(hold.member).node,
                bytes_max,
                "a replica did not catch up within storage.log_hold_max_bytes, so its refill starts over: raise that setting on all \
                 core nodes, or storage.snapshot_bytes_per_second on the receiving node"
            );
            self.counters.log_holds_exceeded.inc();
            hold.exceeded.cancel();
            *paused_until = Some(now + LOG_HOLD_COOLDOWN);
            false
        });
    }
}

impl HoldState {
    /// Follows a replica that is catching up; returns whether the hold continues. Until the install, the transfer ends the hold.
    fn advance(&mut self, replication: &Replication, now: Instant) -> bool {
        let Phase::CatchingUp { round, advanced } = &mut self.phase else {
            return true;
        };
        let Some(matched) = replication.matched.get(&self.member) else {
            return false;
        };
        let matched = matched.unwrap_or(0);
        if matched > self.floor {
            self.floor = matched;
            *advanced = now;
        }
        let (end, started) = *round.get_or_insert((replication.last_log, now));
        if matched >= end {
            *round = Some((replication.last_log, now));
            return now - started > CATCH_UP_ROUND;
        }
        now - *advanced < SNAPSHOT_STALL_TIMEOUT
    }
}

impl LogHold {
    /// The receiver has accepted the transfer.
    pub fn on_accepted(&self) {
        self.enter(Phase::Sending);
    }

    /// The receiver has installed the snapshot: the hold continues until it has caught up.
    pub fn on_installed(&self) {
        self.enter(Phase::CatchingUp {
            round: None,
            advanced: Instant::now(),
        });
    }

    fn enter(&self, phase: Phase) {
        if let Some(hold) = self.holds.table.lock().holds.get_mut(&self.serial) {
            hold.phase = phase;
        }
        self.holds.changed.notify_one();
    }
}

impl Drop for LogHold {
    fn drop(&mut self) {
        let mut table = self.holds.table.lock();
        let phase = table.holds.get(&self.serial).map(|hold| hold.phase);
        if !matches!(phase, Some(Phase::CatchingUp { .. })) {
            table.holds.remove(&self.serial);
            self.holds.changed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const MEMBER: u64 = 3;

    fn holds() -> Arc<LogHolds> {
        let (_, settings) = watch::channel(CoreSettings::default());
        LogHolds::new(ShardId(101), settings, Counters::default())
    }

    /// Holds in which a member has installed a snapshot of index 100.
    fn installed() -> (Arc<LogHolds>, Instant) {
        let holds = holds();
        holds.acquire(MEMBER, 100).unwrap().on_installed();
        (holds, Instant::now())
    }

    fn at(matched: u64, last_log: u64) -> Replication {
        Replication {
            last_log,
            matched: BTreeMap::from([(MEMBER, Some(matched))]),
            ..Replication::default()
        }
    }

    #[test]
    fn a_hold_limits_purges_until_its_transfer_fails_and_none_begins_below_a_purge() {
        let holds = holds();
        let hold = holds.acquire(MEMBER, 100).unwrap();
        assert!(!holds.is_active());
        hold.on_accepted();
        assert!(holds.is_active());
        assert_eq!([holds.allow_purge(90), holds.allow_purge(500)], [90, 100]);
        drop(hold);
        assert_eq!(holds.allow_purge(500), 500);
        assert!(holds.acquire(MEMBER, 499).is_none());
    }

    #[test]
    fn a_hold_follows_the_replica_until_a_round_is_short() {
        let (holds, start) = installed();
        let review = |millis, replication| {
            holds.update_holds(
                &replication,
                None,
                |_| None,
                start + Duration::from_millis(millis),
            );
            holds.allow_purge(9_000)
        };
        assert_eq!(review(0, at(0, 5_000)), 100);
        assert_eq!(review(8_000, at(3_000, 6_000)), 3_000);
        assert_eq!(review(16_000, at(5_000, 7_000)), 5_000, "a long round");
        assert_eq!(review(16_500, at(7_000, 9_000)), 9_000);
    }

    #[test]
    fn a_hold_ends_when_the_replica_stalls_or_is_no_longer_replicated_to() {
        let (holds, start) = installed();
        holds.update_holds(&at(100, 500), None, |_| None, start);
        assert!(holds.is_active());
        holds.update_holds(&at(100, 500), None, |_| None, start + SNAPSHOT_STALL_TIMEOUT);
        assert!(!holds.is_active());

        let (holds, start) = installed();
        holds.update_holds(&Replication::default(), None, |_| None, start);
        assert!(!holds.is_active());
    }

    #[test]
    fn only_entries_after_the_floor_count_towards_the_byte_bound() {
        let holds = holds();
        let hold = holds.acquire(MEMBER, 100).unwrap();
        hold.on_accepted();
        holds.update_holds(&at(0, 500), None, |_| Some(100), Instant::now());
        assert!(!hold.exceeded.is_cancelled());
        holds.update_holds(&at(0, 500), None, |_| Some(101), Instant::now());
        assert!(hold.exceeded.is_cancelled());
        assert_eq!(holds.counters.log_holds_exceeded.get(), 1);
        assert_eq!(holds.allow_purge(400), 400);
    }
}
