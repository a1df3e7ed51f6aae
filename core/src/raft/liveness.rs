//! Whether a shard is led, as one replica sees it, and when it heard of its leader.
//!
//! openraft names a leader until there is another one, however long that one has been dead or without its
//! quorum. So a replica notes when it last knew better: a leader by the answers of its quorum, a follower by
//! what it hears of its leader. A leader without a quorum is heard all the same by the few that follow it;
//! its node stops saying that it leads, and they believe that.

use std::time::Duration;

use parking_lot::Mutex;
use throng_raft_store::ShardTiming;
use tokio::time::Instant;

use crate::limits::LEASES_WITHOUT_LEADER;

/// When a replica last heard its leader, and last knew of one that a quorum follows.
#[derive(Debug)]
pub(super) struct Service {
    timing: ShardTiming,
    seen: Mutex<Seen>,
}

#[derive(Debug, Default)]
struct Seen {
    /// When the leader was heard last, by anything that says it leads.
    heard: Option<Instant>,
    /// The same by what its group said to this one.
    heard_group: Option<Instant>,
    /// When a leader that a quorum follows was known last.
    led: Option<Instant>,
    /// The term whose leader has a quorum no more, as its node says.
    given_up: Option<u64>,
}

impl Service {
    pub fn new(timing: ShardTiming) -> Self {
        Self {
            timing,
            seen: Mutex::default(),
        }
    }

    /// A quorum has answered this replica as its leader.
    pub fn confirmed(&self, at: Instant) {
        let mut seen = self.seen.lock();
        if Some(at) > seen.led {
            (seen.led, seen.given_up) = (Some(at), None);
        }
    }

    /// The leader's node says that it leads in a term.
    pub fn heard_node(&self) {
        let (now, mut seen) = (Some(Instant::now()), self.seen.lock());
        (seen.heard, seen.led, seen.given_up) = (now, now, None);
    }

    /// The leader's node says no more that it leads in a term. It has waited for its quorum before, so that half as long is
    /// enough here; not at once, since a node that was started again says the same until there is another leader.
    pub fn given_up(&self, term: u64) {
        let mut seen = self.seen.lock();
        if seen.given_up != Some(term) {
            let half = Instant::now().checked_sub(patience(self.timing) / 2);
            (seen.led, seen.given_up) = (seen.led.min(half), Some(term));
        }
    }

    /// The leader of a term has said something to the group.
    pub fn heard_group(&self, term: u64) {
        let (now, mut seen) = (Some(Instant::now()), self.seen.lock());
        (seen.heard, seen.heard_group) = (now, now);
        if seen.given_up != Some(term) {
            (seen.led, seen.given_up) = (now, None);
        }
    }

    /// Whether somebody leads, or did a moment ago: an election changes nothing.
    pub fn is_led(&self) -> bool {
        let led = self.seen.lock().led;
        led.is_some_and(|at| at.elapsed() <= patience(self.timing))
    }

    /// Whether the leader's node is silent, or its group there for as long as a lease.
    pub fn is_silent(&self) -> bool {
        let seen = self.seen.lock();
        let over = |last: Option<Instant>, limit| last.is_none_or(|last| last.elapsed() > limit);
        over(seen.heard, self.timing.patience()) || over(seen.heard_group, self.timing.election_max)
    }
}

/// How long nobody may be heard before that counts.
pub(crate) fn patience(timing: ShardTiming) -> Duration {
    timing.election_max * LEASES_WITHOUT_LEADER
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service() -> (Service, Duration) {
        let timing = ShardTiming::default();
        (Service::new(timing), patience(timing))
    }

    #[tokio::test(start_paused = true)]
    async fn a_shard_is_led_until_nothing_is_heard_for_longer_than_an_election_takes() {
        let (service, patience) = service();
        assert!(!service.is_led(), "nobody has been heard yet");
        service.heard_group(1);
        tokio::time::advance(patience).await;
        assert!(service.is_led(), "an election may be under way");
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(!service.is_led());
        service.confirmed(Instant::now());
        assert!(service.is_led(), "this replica was elected");
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_answer_of_a_quorum_takes_nothing_back() {
        let (service, patience) = service();
        let before = Instant::now();
        tokio::time::advance(patience * 2).await;
        service.heard_node();
        service.confirmed(before);
        assert!(service.is_led());
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_has_lost_its_quorum_is_believed_until_it_says_otherwise_or_another_leads() {
        let (service, patience) = service();
        service.heard_node();
        service.given_up(4);
        assert!(service.is_led(), "its node may have been started again");
        tokio::time::advance(patience / 2 + Duration::from_millis(1)).await;
        service.given_up(4);
        service.heard_group(4);
        assert!(!service.is_led(), "it goes on sending heartbeats");
        service.heard_node();
        assert!(service.is_led(), "it has its quorum again");
        service.given_up(4);
        service.heard_group(5);
        tokio::time::advance(patience).await;
        assert!(service.is_led(), "another leads");
    }
}
