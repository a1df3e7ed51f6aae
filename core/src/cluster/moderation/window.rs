//! The congestion window of one hook: an adaptive limit on its concurrent calls, and the rules that separate overload from failure.
//!
//! A failure lets a message past a hook that fails open, so this node's own load must not cause one. The window keeps the latency below
//! the timeout, and a call that is queued at the receiver does not time out while the calls before it get verdicts.
//!
//! A member may be able to provoke failures, so those of one sender neither make the hook count as down nor keep its window full.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use throng_protocol::cluster::moderation::FailureKind;
use throng_protocol::ids::{GroupId, UserId};
use throng_transport::RetryPacer;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The limit for a hook of unknown capacity. One group's half of it is too small to open a circuit breaker.
const LIMIT_INITIAL: usize = 32;

/// The smallest limit: two calls of one group, which keep a serial receiver busy.
const LIMIT_MIN: usize = 4;

/// The cost of a lost call, as a decrease or as withheld growth. A verdict adds one, so a few such calls have no effect.
const LOSS_PENALTY: usize = 8;

/// The most growth that is withheld, so that the window soon recovers from many losses.
const WITHHELD_MAX: usize = 256;

/// A hook is down when all its calls have failed for this long, even without any one sender's. It outlasts a receiver's limit of
/// requests per second.
const DOWN_AFTER: Duration = Duration::from_secs(2);

/// How long after its last verdict a hook that answers 429 still counts as alive. It outlasts a quota per minute.
const QUOTA_PERIOD: Duration = Duration::from_secs(75);

/// How long the signs of a peak are remembered: the longest delay of a retry.
const PEAK_TTL: Duration = Duration::from_secs(10);

/// The maximum number of remembered lost calls, and of their senders. Beyond it all are forgotten, which only causes more calls.
const LOST_MAX: usize = 4_096;

/// The identity of a waiting or running call, in the order of arrival.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

#[derive(Debug)]
struct Call {
    group: GroupId,
    sender: UserId,
    started: Instant,
    deadline: Instant,
    /// The load that admitted it.
    load: usize,
    /// Whether a later call has its verdict, so that this one is not waiting in the receiver's queue.
    is_overtaken: bool,
}

/// The failures since the last verdict.
#[derive(Debug)]
struct FailureRun {
    last_sender: UserId,
    last: Instant,
    /// The first failure of the second sender, and the last failure of a sender other than `last_sender`.
    confirmed: Option<(Instant, Instant)>,
}

/// The node's slots bound its waiting and running calls.
#[derive(Debug)]
pub(super) struct Window {
    timeout: Duration,
    limit: usize,
    /// The increases of the limit that are yet to be skipped.
    withheld: usize,
    tickets: u64,
    waiting: BTreeMap<Ticket, (GroupId, UserId, CancellationToken)>,
    /// In the order of their start.
    running: Vec<(Ticket, Call)>,
    /// The running calls of each group. No count is 0.
    groups: BTreeMap<GroupId, usize>,
    /// The smoothed latency of calls without load.
    baseline: Option<Duration>,
    /// The smoothed time between verdicts under load.
    spacing: Duration,
    pub retries: RetryPacer,
    last_verdict: Option<Instant>,
    last_overlap: Option<Instant>,
    last_full: Option<Instant>,
    failing: Option<FailureRun>,
    /// The reviews that have had their second chance.
    lost: BTreeSet<u128>,
    /// The last timeout of each sender. After a recent one, a sender has one call at a time.
    timeouts: BTreeMap<UserId, Instant>,
}

impl Window {
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            limit: LIMIT_INITIAL,
            withheld: 0,
            tickets: 0,
            waiting: BTreeMap::new(),
            running: Vec::new(),
            groups: BTreeMap::new(),
            baseline: None,
            spacing: timeout / (4 * LIMIT_INITIAL as u32),
            retries: RetryPacer::default(),
            last_verdict: None,
            last_overlap: None,
            last_full: None,
            failing: None,
            lost: BTreeSet::new(),
            timeouts: BTreeMap::new(),
        }
    }

    /// Queues a call. The token is cancelled when it may start.
    pub fn enqueue(&mut self, group: &GroupId, sender: &UserId, now: Instant) -> (Ticket, CancellationToken) {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        let permit = CancellationToken::new();
        self.waiting
            .insert(ticket, (group.clone(), sender.clone(), permit.clone()));
        self.start_calls(now);
        (ticket, permit)
    }

    /// Removes a call that is still waiting. Returns `false` if it has its turn.
    pub fn withdraw(&mut self, ticket: Ticket) -> bool {
        self.waiting.remove(&ticket).is_some()
    }

    /// The time at which a running call times out, unless an earlier call gets its verdict first.
    pub fn deadline(&self, ticket: Ticket) -> Option<Instant> {
        let found = self.running.iter().find(|(running, _)| *running == ticket);
        found.map(|(_, call)| call.deadline)
    }

    /// The delay for the retry of a refused message.
    pub fn retry_after(&mut self, now: Instant) -> Duration {
        let spacing = self.spacing.max(Duration::from_micros(1));
        self.retries.refuse(1, spacing.as_secs_f64().recip(), now)
    }

    /// Ends a call that has a verdict.
    pub fn succeed(&mut self, ticket: Ticket, now: Instant) {
        let Some((position, call)) = self.remove(ticket) else {
            return;
        };
        for (at, (_, other)) in self.running.iter_mut().enumerate() {
            match at < position {
                true => other.is_overtaken = true,
                false => other.deadline = now + self.timeout,
            }
        }
        let latency = now - call.started;
        let baseline = self.baseline.get_or_insert(latency.min(self.timeout));
        if call.load < LIMIT_MIN {
            *baseline = smooth(*baseline, latency.min(self.timeout));
        }
        let margin = (self.timeout - *baseline) / 4;
        if latency > self.timeout - margin {
            self.limit = (self.limit - 1).max(LIMIT_MIN);
        } else if latency <= *baseline + margin && 2 * call.load >= self.limit {
            self.limit += usize::from(self.withheld == 0);
            self.withheld = self.withheld.saturating_sub(1);
        }
        // Little's law.
        self.spacing = smooth(self.spacing, latency / (self.running.len() as u32 + 1));
        (self.last_verdict, self.failing) = (Some(now), None);
        self.start_calls(now);
    }

    /// Ends a call without a verdict. Returns whether load is the likely cause, so that the sender should retry.
    pub fn fail(&mut self, ticket: Ticket, review: u128, kind: FailureKind, now: Instant) -> bool {
        let Some((_, call)) = self.remove(ticket) else {
            return false;
        };
        let is_in_period = |event: Option<Instant>| event.is_some_and(|at| now - at < QUOTA_PERIOD);
        let is_over_quota = kind == FailureKind::Throttled
            && is_in_period(self.last_verdict)
            && is_in_period(self.last_overlap);
        self.failing = (!is_over_quota).then(|| self.extend_failures(&call.sender, now));
        if kind == FailureKind::Timeout {
            if self.timeouts.len() >= LOST_MAX {
                self.timeouts.clear();
            }
            self.timeouts.insert(call.sender, now);
        }
        let is_recent = |event: Option<Instant>| event.is_some_and(|at| now - at < PEAK_TTL);
        let is_overload = match kind {
            FailureKind::BadStatus | FailureKind::BadResponse | FailureKind::BadVerdict => false,
            FailureKind::Busy | FailureKind::Throttled => {
                self.limit = (self.limit - 1).max(LIMIT_MIN);
                is_over_quota || (is_recent(self.last_overlap) && !self.is_down(now))
            }
            FailureKind::Timeout | FailureKind::Unreachable => {
                if call.is_overtaken {
                    // Only its own place goes, or the other lost calls would fill the window. A hook that hangs for some groups keeps one.
                    self.limit = (self.limit - 2).max(self.limit.min(LIMIT_INITIAL / 2));
                    self.withheld = (self.withheld + LOSS_PENALTY).min(WITHHELD_MAX);
                } else {
                    self.limit = self.limit.saturating_sub(LOSS_PENALTY).max(LIMIT_MIN);
                }
                if self.lost.len() >= LOST_MAX {
                    self.lost.clear();
                }
                let is_responsive =
                    call.is_overtaken || self.last_verdict.is_some_and(|at| now - at < self.timeout);
                // Only once, or the messages on which a hook always hangs would fill its window.
                is_responsive && is_recent(self.last_full) && self.lost.insert(review)
            }
        };
        self.start_calls(now);
        is_overload
    }

    /// Starts waiting calls, those of the least busy group first. A hook that is down has no limit, which would delay `on_failure`.
    fn start_calls(&mut self, now: Instant) {
        let is_down = self.is_down(now);
        loop {
            let group_calls = |group: &GroupId| self.groups.get(group).copied().unwrap_or(0);
            let waiting = self
                .waiting
                .iter()
                .filter(|(_, (_, sender, _))| is_down || !self.is_held_back(sender, now));
            let Some((group_calls, ticket)) = waiting
                .map(|(ticket, (group, ..))| (group_calls(group), *ticket))
                .min()
            else {
                return;
            };
            // A group's own calls count twice, so that it leaves half of the window to the others.
            let queued = self.running.iter().filter(|(_, call)| !call.is_overtaken);
            let load = group_calls + queued.count().max(group_calls);
            if load >= self.limit && !is_down {
                self.last_full = Some(now);
                return;
            }
            if !self.running.is_empty() {
                self.last_overlap = Some(now);
            }
            let (group, sender, permit) = self.waiting.remove(&ticket).expect("the ticket is waiting");
            self.groups.insert(group.clone(), group_calls + 1);
            let call = Call {
                group,
                sender,
                started: now,
                deadline: now + self.timeout,
                load,
                is_overtaken: false,
            };
            self.running.push((ticket, call));
            permit.cancel();
        }
    }

    fn is_held_back(&self, sender: &UserId, now: Instant) -> bool {
        let has_timed_out = self.timeouts.get(sender).is_some_and(|at| now - *at < PEAK_TTL);
        has_timed_out && self.running.iter().any(|(_, call)| call.sender == *sender)
    }

    fn remove(&mut self, ticket: Ticket) -> Option<(usize, Call)> {
        let position = self.running.iter().position(|(running, _)| *running == ticket)?;
        let (_, call) = self.running.remove(position);
        if let Some((group, count @ 2..)) = self.groups.remove_entry(&call.group) {
            self.groups.insert(group, count - 1);
        }
        Some((position, call))
    }

    /// The current run of failures. A pause ends it, because the hook may have recovered. One sender's failures do not bridge a pause.
    fn failures(&self, now: Instant) -> Option<&FailureRun> {
        self.failing.as_ref().filter(|run| {
            let last = run.confirmed.map_or(run.last, |(_, last)| last);
            now - last < 2 * self.timeout + DOWN_AFTER
        })
    }

    /// The current run with a further failure.
    fn extend_failures(&self, sender: &UserId, now: Instant) -> FailureRun {
        let confirmed = self
            .failures(now)
            .and_then(|run| match run.last_sender == *sender {
                true => run.confirmed,
                false => Some((run.confirmed.map_or(now, |(first, _)| first), run.last)),
            });
        FailureRun {
            last_sender: sender.clone(),
            last: now,
            confirmed,
        }
    }

    fn is_down(&self, now: Instant) -> bool {
        let confirmed = self.failures(now).and_then(|run| run.confirmed);
        confirmed.is_some_and(|(first, last)| last >= first + DOWN_AFTER)
    }
}

/// An exponentially weighted moving average.
fn smooth(average: Duration, sample: Duration) -> Duration {
    (3 * average + sample) / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exhausted_quota_is_an_overload_for_over_a_minute_and_then_a_failure() {
        let mut window = Window::new(Duration::from_secs(1));
        let started = Instant::now();
        let (group, bob) = (GroupId::new("town").unwrap(), UserId::new("bob").unwrap());
        for ticket in [(); 2].map(|()| window.enqueue(&group, &bob, started).0) {
            window.succeed(ticket, started);
        }
        let failed_after_s = (0..200).find(|second| {
            let now = started + Duration::from_secs(*second);
            let (ticket, _) = window.enqueue(&group, &bob, now);
            !window.fail(ticket, 1, FailureKind::Throttled, now)
        });
        assert_eq!(failed_after_s, Some(75));
    }

    #[test]
    fn a_hook_is_down_only_if_several_senders_keep_failing() {
        let mut window = Window::new(Duration::from_secs(1));
        let (group, mut now) = (GroupId::new("town").unwrap(), Instant::now());
        let mut is_down_after = |sender: &str| {
            now += Duration::from_millis(500);
            let (ticket, _) = window.enqueue(&group, &UserId::new(sender).unwrap(), now);
            window.fail(ticket, 1, FailureKind::Busy, now);
            window.is_down(now)
        };
        let alone = ["eve"; 10].into_iter().chain(["bob"]).chain(["eve"; 20]);
        assert!(!alone.into_iter().any(&mut is_down_after));
        assert!(["bob", "eve"].repeat(4).into_iter().any(&mut is_down_after));
        assert!(!["eve"; 20].into_iter().all(is_down_after));
    }
}
