//! A circuit breaker for unresponsive core nodes.
//!
//! The followers of a killed leader keep redirecting to it until they detect the failure, so every call would
//! waste a full attempt timeout until the election ends. An unresponsive node is therefore skipped until it
//! responds again. Separate probes (`pulse.rs`) detect that, so no client request is spent on it.

use std::collections::HashMap;

use throng_protocol::ids::NodeId;
use tokio::time::Instant;

/// Who is silent. As many entries as there are core nodes.
#[derive(Debug, Default)]
pub(super) struct Silences {
    /// When nodes answered last, whatever they were asked.
    heard: HashMap<NodeId, Instant>,
    /// Who is silent, and when it was seen last that they are.
    silent: HashMap<NodeId, Instant>,
}

impl Silences {
    /// A node has answered; whether it was silent before.
    pub fn heard(&mut self, node: NodeId, now: Instant) -> bool {
        self.heard.insert(node, now);
        self.silent.remove(&node).is_some()
    }

    /// A node gave no answer, which was late at some time. Whether it is silent: one that has answered something else since is
    /// there.
    pub fn missed(&mut self, node: NodeId, late: Instant) -> bool {
        let silent = self.heard.get(&node).is_none_or(|heard| *heard < late);
        if silent {
            self.silent.insert(node, Instant::now());
        }
        silent
    }

    pub fn is_silent(&self, node: NodeId) -> bool {
        self.silent.contains_key(&node)
    }

    /// Whether a node was seen to be silent after a moment.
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
        assert!(silences.heard(node, at(10)) && !silences.is_silent(node));
        assert!(
            !silences.missed(node, at(5)),
            "it has answered something else since"
        );
        assert!(!silences.heard(node, at(20)));
        assert!(silences.missed(node, at(21)) && silences.is_silent(node));
    }
}
