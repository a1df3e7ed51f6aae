//! Whether a node can serve, and what is missing if not: what `/readyz` says.
//!
//! A node serves a shard when it knows a leader that a quorum follows, here or elsewhere. An election changes nothing about
//! that, see [`crate::limits::LEASES_WITHOUT_LEADER`].

use std::collections::BTreeMap;

use throng_protocol::ids::{NodeId, ShardId};

use crate::cluster::Cluster;
use crate::limits::FAR_BEHIND;
use crate::text::{NAMED_MAX, list};

/// What a node knows of itself and of the others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sight {
    pub draining: bool,
    /// Whether an operator has taken the node out of the cluster.
    pub removed: bool,
    /// Whether the cluster has begun.
    pub mapped: bool,
    /// Replicas that serve nothing any more, and why.
    pub stopped: Vec<(ShardId, String)>,
    /// What replicas wait for that do not take part in their shards yet.
    pub waiting: BTreeMap<String, Vec<ShardId>>,
    /// Shards of which this node lacks much, and how many entries at most.
    pub behind: (Vec<ShardId>, u64),
    /// Shards that the others are of, and nobody leads with a quorum.
    pub unled: Vec<ShardId>,
    /// How many shards there are.
    pub shards: usize,
    /// Other nodes that have said nothing for a while.
    pub silent: Vec<NodeId>,
    /// How many nodes there are, this one among them.
    pub nodes: usize,
    /// How far this clock is ahead of the majority's, or behind, which is negative, if that is too far.
    pub clock_wrong_ms: i64,
}

impl Sight {
    /// Looks at a node.
    pub fn of(cluster: &Cluster) -> Self {
        let (replicas, damaged) = (cluster.replicas(), cluster.shards.damaged());
        let mut sight = Self {
            draining: cluster.draining.is_cancelled(),
            removed: cluster.is_removed(),
            mapped: cluster.state().is_ok(),
            shards: replicas.len() + damaged.len(),
            clock_wrong_ms: cluster.skew.offset_ms(),
            ..Self::default()
        };
        for (shard, reason) in damaged {
            let text = format!("cannot be opened: {reason}");
            sight.stopped.push((shard, text));
        }
        for replica in replicas {
            match replica.failure() {
                Some(failure) => {
                    let text = format!("has stopped: {failure}");
                    sight.stopped.push((replica.shard(), text));
                }
                None if let Some(what) = replica.handle().waits() => {
                    sight.waiting.entry(what).or_default().push(replica.shard());
                }
                None if !replica.handle().is_led() => sight.unled.push(replica.shard()),
                None => {
                    let lacks = replica.handle().lacks();
                    if lacks > FAR_BEHIND {
                        sight.behind.0.push(replica.shard());
                        sight.behind.1 = sight.behind.1.max(lacks);
                    }
                }
            }
        }
        let others = cluster.others();
        sight.nodes = others.len() + 1;
        let silent = |node: &NodeId| !cluster.peers.heard(*node, cluster.peer_timeout);
        sight.silent = others.into_iter().filter(silent).collect();
        sight
    }

    /// Whether every shard that this node can serve is led.
    pub fn is_led(&self) -> bool {
        self.mapped && self.waiting.is_empty() && self.unled.is_empty()
    }

    /// What is missing, a line for each reason; empty if the node can serve.
    pub fn missing(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if self.removed {
            // What else is missing no longer matters.
            return vec!["this node was removed from its cluster: stop it".to_owned()];
        }
        if self.draining {
            reasons.push("the node is draining".to_owned());
        }
        if !self.mapped {
            reasons.push("the cluster has no map yet".to_owned());
        }
        let stopped = self.stopped.iter();
        reasons.extend(stopped.map(|(shard, reason)| format!("shard {shard} {reason}")));
        reasons.extend(
            self.waiting
                .iter()
                .map(|(what, shards)| match shards.len() == self.shards {
                    true => what.clone(),
                    false => format!(
                        "{} of {} shards ({}): {what}",
                        shards.len(),
                        self.shards,
                        list(shards, NAMED_MAX)
                    ),
                }),
        );
        if !self.unled.is_empty() {
            reasons.push(self.no_leader());
        }
        let (behind, lacks) = &self.behind;
        if !behind.is_empty() {
            reasons.push(format!(
                "{} of {} shards ({}) are behind the others by up to {lacks} entries: they catch up, and no other core node is to \
                 be stopped until then",
                behind.len(),
                self.shards,
                list(behind, NAMED_MAX)
            ));
        }
        reasons
    }

    fn no_leader(&self) -> String {
        let (unled, shards) = (self.unled.len(), self.shards);
        let which = if unled == shards {
            format!("none of the {shards} shards has a leader")
        } else {
            format!(
                "{unled} of {shards} shards have no leader ({})",
                list(&self.unled, NAMED_MAX)
            )
        };
        let majority = self.nodes / 2 + 1;
        if self.silent.is_empty() {
            return format!(
                "{which}, though all {} core nodes answer; if that lasts, the logs of the others say why",
                self.nodes
            );
        }
        format!(
            "{which}: core nodes that do not answer: {}. {majority} of {} must run and reach each other; start them, or \
             mend the network to them",
            list(&self.silent, NAMED_MAX),
            self.nodes
        )
    }

    /// A node serves with a wrong clock too, as others lead; but what back ends ask of it is of its time, a mute for instance,
    /// and whoever balances their requests sends them elsewhere by this.
    pub fn wrong_clock(&self) -> Option<String> {
        let ahead_ms = self.clock_wrong_ms;
        let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
        let text = format!("the clock is {} ms {side} the majority's", ahead_ms.abs());
        (ahead_ms != 0).then_some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn whole() -> Sight {
        Sight {
            mapped: true,
            shards: 15,
            nodes: 3,
            ..Sight::default()
        }
    }

    fn shards(numbers: std::ops::Range<u32>) -> Vec<ShardId> {
        numbers.map(ShardId).collect()
    }

    #[test]
    fn what_is_missing_is_named_with_what_to_do() {
        let cases: [(Sight, &[&str]); 7] = [
            (whole(), &[]),
            // One of three may be away.
            (
                Sight {
                    silent: vec![NodeId(2)],
                    ..whole()
                },
                &[],
            ),
            (
                Sight {
                    unled: shards(0..15),
                    silent: vec![NodeId(1), NodeId(2)],
                    ..whole()
                },
                &[
                    "none of the 15 shards has a leader: core nodes that do not answer: 1, 2. 2 of 3 must run and reach \
                   each other; start them, or mend the network to them",
                ],
            ),
            (
                Sight {
                    unled: shards(3..5),
                    ..whole()
                },
                &[
                    "2 of 15 shards have no leader (3, 4), though all 3 core nodes answer; if that lasts, the logs of the \
                   others say why",
                ],
            ),
            (
                Sight {
                    stopped: vec![(ShardId(7), "has stopped: no space".to_owned())],
                    ..whole()
                },
                &["shard 7 has stopped: no space"],
            ),
            (
                Sight {
                    mapped: false,
                    draining: true,
                    ..whole()
                },
                &["the node is draining", "the cluster has no map yet"],
            ),
            (
                Sight {
                    clock_wrong_ms: -7_000,
                    ..whole()
                },
                &[],
            ),
        ];
        for (sight, missing) in cases {
            assert_eq!(sight.missing(), missing, "{sight:?}");
        }
        let behind = Sight {
            clock_wrong_ms: -7_000,
            ..whole()
        };
        assert_eq!(
            behind.wrong_clock().as_deref(),
            Some("the clock is 7000 ms behind the majority's")
        );
    }

    #[test]
    fn a_node_that_lacks_data_says_what_it_waits_for() {
        let cases: [(Sight, &[&str]); 2] = [
            (
                Sight {
                    behind: (shards(3..5), 70_000),
                    ..whole()
                },
                &[
                    "2 of 15 shards (3, 4) are behind the others by up to 70000 entries: they catch up, and no other core node is \
                   to be stopped until then",
                ],
            ),
            (
                Sight {
                    waiting: BTreeMap::from([("core node 3".to_owned(), shards(3..5))]),
                    ..whole()
                },
                &["2 of 15 shards (3, 4): core node 3"],
            ),
        ];
        for (sight, missing) in cases {
            assert_eq!(sight.missing(), missing, "{sight:?}");
        }
    }
}
