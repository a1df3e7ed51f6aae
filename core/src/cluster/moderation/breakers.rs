//! The circuit breakers of one hook. Each group has its own, so that no group can switch off the hook of another.
//!
//! A member may be able to provoke failures, so one sender can neither open a breaker nor keep it open.

use std::collections::BTreeMap;
use std::time::Duration;

use throng_protocol::ids::{GroupId, UserId};
use tokio::time::Instant;

/// The consecutive failures that open a breaker.
const FAILURES_TO_OPEN: usize = 20;

/// The most failures of one sender that count.
const SENDER_FAILURES_MAX: usize = FAILURES_TO_OPEN / 2;

/// A sender's failures count for this long after the last one: several of the longest timeouts.
const FAILURE_TTL: Duration = Duration::from_secs(15);

/// An open breaker admits two calls per interval, of different senders. One sender could otherwise take and fail every probe.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of failing groups. Beyond it all breakers close, which only causes more calls.
const BREAKERS_MAX: usize = 4_096;

#[derive(Debug)]
struct SenderFailures {
    sender: UserId,
    count: usize,
    last: Instant,
}

#[derive(Debug)]
struct Breaker {
    /// At most [`FAILURES_TO_OPEN`] senders, ordered by their last failure.
    failures: Vec<SenderFailures>,
    has_opened: bool,
    next_interval: Instant,
    /// The sender of this interval's first probe, until the second one is taken.
    first_prober: Option<UserId>,
}

impl Breaker {
    fn is_open(&self, now: Instant) -> bool {
        let second_last = self.failures.iter().rev().nth(1);
        self.has_opened && second_last.is_some_and(|failures| now - failures.last < FAILURE_TTL)
    }
}

/// The breakers of the groups whose last call has failed.
#[derive(Debug, Default)]
pub(super) struct Breakers(BTreeMap<GroupId, Breaker>);

impl Breakers {
    /// Whether the hook may be called. For an open breaker, that call is a probe.
    pub fn admit(&mut self, group: &GroupId, sender: &UserId, now: Instant) -> bool {
        let Some(open) = self.0.get_mut(group).filter(|breaker| breaker.is_open(now)) else {
            return true;
        };
        if now < open.next_interval {
            return open.first_prober.take_if(|first| first != sender).is_some();
        }
        open.next_interval = now + PROBE_INTERVAL;
        open.first_prober = Some(sender.clone());
        true
    }

    pub fn succeed(&mut self, group: &GroupId) {
        self.0.remove(group);
    }

    /// Counts a failure. Returns whether it has opened the breaker.
    pub fn fail(&mut self, group: &GroupId, sender: &UserId, now: Instant) -> bool {
        if self.0.len() >= BREAKERS_MAX && !self.0.contains_key(group) {
            self.0.clear();
        }
        let breaker = self.0.entry(group.clone()).or_insert(Breaker {
            failures: Vec::new(),
            has_opened: false,
            next_interval: now,
            first_prober: None,
        });
        breaker.has_opened = breaker.is_open(now);
        let failures = &mut breaker.failures;
        failures.retain(|failures| now - failures.last < FAILURE_TTL);
        let position = failures.iter().position(|failures| failures.sender == *sender);
        let earlier = position.map_or(0, |position| failures.remove(position).count);
        if failures.len() >= FAILURES_TO_OPEN {
            failures.remove(0);
        }
        failures.push(SenderFailures {
            sender: sender.clone(),
            count: (earlier + 1).min(SENDER_FAILURES_MAX),
            last: now,
        });
        let total: usize = failures.iter().map(|failures| failures.count).sum();
        let opens = !breaker.has_opened && total >= FAILURES_TO_OPEN;
        if opens {
            breaker.has_opened = true;
            breaker.next_interval = now + PROBE_INTERVAL;
            breaker.first_prober = None;
        }
        opens
    }

    /// The number of open breakers.
    pub fn open_count(&self, now: Instant) -> usize {
        self.0.values().filter(|breaker| breaker.is_open(now)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(number: usize) -> UserId {
        UserId::new(&number.to_string()).unwrap()
    }

    #[test]
    fn consecutive_failures_open_only_their_groups_breaker_until_a_probe_succeeds() {
        let (mut breakers, now) = (Breakers::default(), Instant::now());
        let [town, village] = ["town", "village"].map(|name| GroupId::new(name).unwrap());
        breakers.fail(&town, &user(0), now);
        breakers.succeed(&town);
        for failures in 1..=FAILURES_TO_OPEN {
            assert!(breakers.admit(&town, &user(failures), now));
            assert_eq!(
                breakers.fail(&town, &user(failures), now),
                failures == FAILURES_TO_OPEN
            );
        }
        assert!(!breakers.admit(&town, &user(0), now) && breakers.admit(&village, &user(0), now));
        let later = now + PROBE_INTERVAL;
        let probes = [0, 0, 1, 2].map(|sender| breakers.admit(&town, &user(sender), later));
        assert_eq!(probes, [true, false, true, false]);
        assert_eq!(breakers.open_count(later), 1);
        breakers.succeed(&town);
        assert!(breakers.admit(&town, &user(2), later));

        for number in 0..=BREAKERS_MAX {
            breakers.fail(&GroupId::new(&number.to_string()).unwrap(), &user(0), now);
        }
        assert!(breakers.0.len() <= BREAKERS_MAX);
    }

    #[test]
    fn one_sender_neither_opens_a_breaker_nor_keeps_it_open() {
        let (mut breakers, now) = (Breakers::default(), Instant::now());
        let town = GroupId::new("town").unwrap();
        assert!((0..100).all(|_| !breakers.fail(&town, &user(0), now)));
        let opened_at = (1..100).find(|_| breakers.fail(&town, &user(1), now));
        assert_eq!(opened_at, Some(SENDER_FAILURES_MAX));
        for elapsed in [FAILURE_TTL / 2, FAILURE_TTL] {
            breakers.fail(&town, &user(0), now + elapsed);
            assert_eq!(
                breakers.open_count(now + elapsed),
                usize::from(elapsed < FAILURE_TTL)
            );
        }
    }
}
