//! What a node writes into its log about its place in the cluster: that it is ready, or what is missing; which shards it leads;
//! which nodes are silent. A line for each event and not for each shard.

use std::collections::BTreeSet;
use std::time::Duration;

use throng_protocol::ids::{NodeId, ShardId};
use tokio::time::Instant;

use crate::node::readiness::Sight;
use crate::text::{NAMED_MAX, list};

/// How long what a node leads must have been the same before it is told: shards change hands together, a moment apart.
const SETTLED: Duration = Duration::from_secs(1);

/// How long a node that starts may be without leaders before it says what it waits for.
const START: Duration = Duration::from_secs(3);

/// How often a node that is not ready says so again.
const REMIND: Duration = Duration::from_secs(60);

/// What has been told, and since when there is something else.
#[derive(Debug)]
pub(crate) struct Journal {
    /// Whether the node was said to be ready, and when; at first that it has begun.
    said: (Option<bool>, Instant),
    silent: BTreeSet<NodeId>,
    leads: BTreeSet<ShardId>,
    /// What it leads since when, told or not.
    seen: (BTreeSet<ShardId>, Instant),
}

/// One line.
#[derive(Debug, PartialEq, Eq)]
enum Line {
    Ready,
    NotReady(String),
    Silent(NodeId),
    Back(NodeId),
    Leads { more: Vec<ShardId>, fewer: Vec<ShardId> },
}

impl Journal {
    pub fn begin(now: Instant) -> Self {
        Self {
            said: (None, now),
            silent: BTreeSet::new(),
            leads: BTreeSet::new(),
            seen: (BTreeSet::new(), now),
        }
    }

    /// Writes down what is new.
    pub fn note(&mut self, now: Instant, sight: &Sight, leads: BTreeSet<ShardId>) {
        let (count, shards) = (leads.len(), sight.shards);
        for line in self.lines(now, sight, leads) {
            match line {
                Line::Ready => tracing::info!(leads = count, shards, "ready: every shard has a leader"),
                Line::NotReady(missing) => tracing::warn!("not ready: {missing}"),
                Line::Silent(node) => tracing::warn!("core node {node} does not answer"),
                Line::Back(node) => tracing::info!("core node {node} answers"),
                Line::Leads { more, fewer } => {
                    let (more, fewer) = (list(&more, NAMED_MAX), list(&fewer, NAMED_MAX));
                    tracing::info!(more, fewer, "this node leads {count} of {shards} shards");
                }
            }
        }
    }

    fn lines(&mut self, now: Instant, sight: &Sight, leads: BTreeSet<ShardId>) -> Vec<Line> {
        let mut lines = Vec::new();
        if sight.draining {
            // Whoever stops hands everything over, and says that itself.
            return lines;
        }
        lines.extend(self.nodes(now, sight));
        lines.extend(self.readiness(now, sight));
        if leads != self.seen.0 {
            self.seen = (leads, now);
        }
        let (seen, since) = &self.seen;
        if *seen != self.leads && now - *since >= SETTLED {
            lines.push(Line::Leads {
                more: seen.difference(&self.leads).copied().collect(),
                fewer: self.leads.difference(seen).copied().collect(),
            });
            self.leads = seen.clone();
        }
        lines
    }

    fn nodes(&mut self, now: Instant, sight: &Sight) -> Vec<Line> {
        let starting = self.said.0.is_none() && now - self.said.1 < START;
        if starting {
            // Nobody has been heard yet.
            return Vec::new();
        }
        let silent: BTreeSet<NodeId> = sight.silent.iter().copied().collect();
        let gone = silent.difference(&self.silent).copied().map(Line::Silent);
        let back = self.silent.difference(&silent).copied().map(Line::Back);
        let lines = gone.chain(back).collect();
        self.silent = silent;
        lines
    }

    fn readiness(&mut self, now: Instant, sight: &Sight) -> Option<Line> {
        let missing = sight.missing();
        let (said, at) = self.said;
        let due = match said {
            None => missing.is_empty() || now - at >= START,
            Some(ready) => ready != missing.is_empty() || (!ready && now - at >= REMIND),
        };
        due.then(|| {
            self.said = (Some(missing.is_empty()), now);
            match missing.is_empty() {
                true => Line::Ready,
                false => Line::NotReady(missing.join("; ")),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sight(unled: u32, silent: &[u64]) -> Sight {
        Sight {
            mapped: true,
            shards: 15,
            nodes: 3,
            unled: (0..unled).map(ShardId).collect(),
            silent: silent.iter().copied().map(NodeId).collect(),
            ..Sight::default()
        }
    }

    fn shards(numbers: std::ops::Range<u32>) -> BTreeSet<ShardId> {
        numbers.map(ShardId).collect()
    }

    fn is_not_ready(lines: &[Line]) -> bool {
        matches!(lines, [Line::NotReady(_)])
    }

    #[test]
    fn a_node_that_starts_says_that_it_is_ready_or_what_it_waits_for() {
        let began = Instant::now();
        let mut journal = Journal::begin(began);
        let none = BTreeSet::new;
        assert_eq!(journal.lines(began, &sight(15, &[1, 2]), none()), []);
        assert_eq!(journal.lines(began, &sight(0, &[]), none()), [Line::Ready]);
        assert_eq!(journal.lines(began, &sight(0, &[]), none()), []);

        let mut journal = Journal::begin(began);
        let alone = sight(15, &[1]);
        let lines = journal.lines(began + START, &alone, none());
        assert!(
            is_not_ready(&lines[1..]) && lines[0] == Line::Silent(NodeId(1)),
            "{lines:?}"
        );
        assert_eq!(journal.lines(began + START * 2, &alone, none()), []);
        assert!(is_not_ready(&journal.lines(
            began + START + REMIND,
            &alone,
            none()
        )));
        let back = journal.lines(began + REMIND * 2, &sight(0, &[]), none());
        assert_eq!(back, [Line::Back(NodeId(1)), Line::Ready]);
    }

    #[test]
    fn shards_that_change_hands_together_are_one_line() {
        let began = Instant::now();
        let mut journal = Journal::begin(began);
        let whole = sight(0, &[]);
        journal.lines(began, &whole, shards(0..2));
        let later = |ms| began + Duration::from_millis(ms);
        assert_eq!(journal.lines(later(900), &whole, shards(0..5)), []);
        assert_eq!(journal.lines(later(1_800), &whole, shards(0..5)), []);
        let told = journal.lines(later(1_900), &whole, shards(0..5));
        let (more, fewer) = (shards(0..5).into_iter().collect(), Vec::new());
        assert_eq!(told, [Line::Leads { more, fewer }]);
        assert_eq!(journal.lines(later(9_000), &whole, shards(0..5)), []);
    }
}
