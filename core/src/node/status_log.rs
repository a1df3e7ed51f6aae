//! Logs changes of the node's status: readiness, the shards it leads, and unreachable peers. One line per event, not per shard.

use std::collections::BTreeSet;
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use throng_protocol::ids::{NodeId, ShardId};
use tokio::time::Instant;

use crate::node::readiness::Readiness;
use crate::text::{NAMED_MAX, list};

/// How long the set of led shards must be stable before it is logged: shards change leaders together, moments apart.
const DEBOUNCE: Duration = Duration::from_secs(1);

/// How long a starting node may lack leaders before it logs the reason.
const STARTUP_GRACE: Duration = Duration::from_secs(3);

/// How often a node repeats that it is not ready.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// The status that was last logged, and any pending change.
#[derive(Debug)]
pub(crate) struct StatusLog {
    /// The readiness last logged, and when; initially `None` and the start time.
    last_logged: (Option<Discriminant<Line>>, Instant),
    unreachable: BTreeSet<NodeId>,
    leads: BTreeSet<ShardId>,
    /// The shards that the node currently leads, logged or not, and since when.
    seen: (BTreeSet<ShardId>, Instant),
}

/// An event to log.
#[derive(Debug, PartialEq, Eq)]
enum Line {
    Ready,
    Degraded(String),
    NotReady(String),
    Unreachable(NodeId),
    Reachable(NodeId),
    Leadership { more: Vec<ShardId>, fewer: Vec<ShardId> },
}

impl StatusLog {
    pub fn new(now: Instant) -> Self {
        Self {
            last_logged: (None, now),
            unreachable: BTreeSet::new(),
            leads: BTreeSet::new(),
            seen: (BTreeSet::new(), now),
        }
    }

    /// Logs the changes since the last call.
    pub fn note(&mut self, now: Instant, readiness: &Readiness, leads: BTreeSet<ShardId>) {
        let (count, shards) = (leads.len(), readiness.shards);
        for line in self.lines(now, readiness, leads) {
            match line {
                Line::Ready => tracing::info!(leads = count, shards, "ready: every shard has a leader"),
                Line::Degraded(text) => tracing::warn!("{text}"),
                Line::NotReady(missing) => tracing::warn!("not ready: {missing}"),
                Line::Unreachable(node) => tracing::warn!("core node {node} does not answer"),
                Line::Reachable(node) => tracing::info!("core node {node} answers"),
                Line::Leadership { more, fewer } => {
                    let (more, fewer) = (list(&more, NAMED_MAX), list(&fewer, NAMED_MAX));
                    tracing::info!(more, fewer, "this node leads {count} of {shards} shards");
                }
            }
        }
    }

    fn lines(&mut self, now: Instant, readiness: &Readiness, leads: BTreeSet<ShardId>) -> Vec<Line> {
        let mut lines = Vec::new();
        if readiness.draining {
            // A drain does its own logging, and would otherwise be reported as a loss of readiness and leadership.
            return lines;
        }
        lines.extend(self.nodes(now, readiness));
        lines.extend(self.readiness(now, readiness));
        if leads != self.seen.0 {
            self.seen = (leads, now);
        }
        let (seen, since) = &self.seen;
        if *seen != self.leads && now - *since >= DEBOUNCE {
            lines.push(Line::Leadership {
                more: seen.difference(&self.leads).copied().collect(),
                fewer: self.leads.difference(seen).copied().collect(),
            });
            self.leads = seen.clone();
        }
        lines
    }

    fn nodes(&mut self, now: Instant, readiness: &Readiness) -> Vec<Line> {
        let starting = self.last_logged.0.is_none() && now - self.last_logged.1 < STARTUP_GRACE;
        if starting {
            // Peers look unreachable until their first heartbeats arrive.
            return Vec::new();
        }
        let unreachable: BTreeSet<NodeId> = readiness.unreachable.iter().copied().collect();
        let gone = unreachable
            .difference(&self.unreachable)
            .copied()
            .map(Line::Unreachable);
        let back = self
            .unreachable
            .difference(&unreachable)
            .copied()
            .map(Line::Reachable);
        let lines = gone.chain(back).collect();
        self.unreachable = unreachable;
        lines
    }

    fn readiness(&mut self, now: Instant, readiness: &Readiness) -> Option<Line> {
        let missing = readiness.missing();
        let line = match missing.is_empty() {
            true => readiness.degraded().map_or(Line::Ready, Line::Degraded),
            false => Line::NotReady(missing.join("; ")),
        };
        let (last_logged, at) = self.last_logged;
        let due = match last_logged {
            None => line == Line::Ready || now - at >= STARTUP_GRACE,
            Some(last) => last != discriminant(&line) || (line != Line::Ready && now - at >= REPEAT_INTERVAL),
        };
        due.then(|| {
            self.last_logged = (Some(discriminant(&line)), now);
            line
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn readiness(leaderless: u32, unreachable: &[u64]) -> Readiness {
        Readiness {
            has_map: true,
            shards: 15,
            nodes: 3,
            leaderless: (0..leaderless).map(ShardId).collect(),
            unreachable: unreachable.iter().copied().map(NodeId).collect(),
            ..Readiness::default()
        }
    }

    fn shards(numbers: std::ops::Range<u32>) -> BTreeSet<ShardId> {
        numbers.map(ShardId).collect()
    }

    fn is_not_ready(lines: &[Line]) -> bool {
        matches!(lines, [Line::NotReady(_)])
    }

    #[test]
    fn a_starting_node_logs_its_readiness_or_the_reason_for_waiting() {
        let began = Instant::now();
        let mut log = StatusLog::new(began);
        let none = BTreeSet::new;
        assert_eq!(log.lines(began, &readiness(15, &[1, 2]), none()), []);
        assert_eq!(log.lines(began, &readiness(0, &[]), none()), [Line::Ready]);
        assert_eq!(log.lines(began, &readiness(0, &[]), none()), []);

        let mut log = StatusLog::new(began);
        let alone = readiness(15, &[1]);
        let lines = log.lines(began + STARTUP_GRACE, &alone, none());
        assert!(
            is_not_ready(&lines[1..]) && lines[0] == Line::Unreachable(NodeId(1)),
            "{lines:?}"
        );
        assert_eq!(log.lines(began + STARTUP_GRACE * 2, &alone, none()), []);
        assert!(is_not_ready(&log.lines(
            began + STARTUP_GRACE + REPEAT_INTERVAL,
            &alone,
            none()
        )));
        let back = log.lines(began + REPEAT_INTERVAL * 2, &readiness(0, &[]), none());
        assert_eq!(back, [Line::Reachable(NodeId(1)), Line::Ready]);
    }

    #[test]
    fn simultaneous_leadership_changes_are_logged_as_one_line() {
        let began = Instant::now();
        let mut log = StatusLog::new(began);
        let healthy = readiness(0, &[]);
        log.lines(began, &healthy, shards(0..2));
        let later = |ms| began + Duration::from_millis(ms);
        assert_eq!(log.lines(later(900), &healthy, shards(0..5)), []);
        assert_eq!(log.lines(later(1_800), &healthy, shards(0..5)), []);
        let logged = log.lines(later(1_900), &healthy, shards(0..5));
        let (more, fewer) = (shards(0..5).into_iter().collect(), Vec::new());
        assert_eq!(logged, [Line::Leadership { more, fewer }]);
        assert_eq!(log.lines(later(9_000), &healthy, shards(0..5)), []);
    }
}
