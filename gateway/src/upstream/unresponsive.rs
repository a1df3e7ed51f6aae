//! A circuit breaker for unresponsive core nodes.
//!
//! The followers of a killed leader keep redirecting to it until they detect the failure, so every call would
//! waste a full attempt timeout until the election ends. An unresponsive node is therefore skipped until it
//! responds again. Separate probes (`probes.rs`) detect that, so no client request is spent on it.

use std::collections::HashMap;

use throng_protocol::ids::NodeId;
use tokio::time::Instant;

/// The unresponsive (silent) nodes. Bounded by the number of core nodes.
#[derive(Debug, Default)]
pub(super) struct Silences {
    /// When each node last answered any request.
    last_reply: HashMap<NodeId, Instant>,
    /// The silent nodes, each with the time of its last missed reply.
    silent: HashMap<NodeId, Instant>,
}

impl Silences {
    /// Records a reply. Returns whether the node was silent.
    pub fn record_reply(&mut self, node: NodeId, now: Instant) -> bool {
        self.last_reply.insert(node, now);
        self.silent.remove(&node).is_some()
    }

    /// Records a missing reply that became late at `late`. Returns whether the node is silent: it is not if it has answered
    /// another request since.
    pub fn missed(&mut self, node: NodeId, late: Instant) -> bool {
        let silent = self
            .last_reply
            .get(&node)
            .is_none_or(|last_reply| *last_reply < late);
        if silent {
            self.silent.insert(node, Instant::now());
        }
        silent
    }

    pub fn last_reply(&self, node: NodeId) -> Option<Instant> {
        self.last_reply.get(&node).copied()
    }

    pub fn is_silent(&self, node: NodeId) -> bool {
        self.silent.contains_key(&node)
    }

    /// Whether a silent node has missed a reply after `moment`.
    pub fn is_silent_since(&self, node: NodeId, moment: Instant) -> bool {
        self.silent.get(&node).is_some_and(|seen| *seen > moment)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_node_is_silent_from_a_miss_until_it_answers_anything() {
        let (mut silences, start) = (Silences::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let node = NodeId(1);
        assert!(!silences.is_silent(node));
        assert!(silences.missed(node, at(0)) && silences.is_silent(node));
        assert!(!silences.is_silent(NodeId(2)));
        assert!(silences.record_reply(node, at(10)) && !silences.is_silent(node));
        assert!(
            !silences.missed(node, at(5)),
            "it has answered something else since"
        );
        assert!(!silences.record_reply(node, at(20)));
        assert!(silences.missed(node, at(21)) && silences.is_silent(node));
    }
}
