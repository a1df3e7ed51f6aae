//! Probes an unresponsive core node to detect its recovery.
//!
//! The edge queries the node for the shards that it leads, four times a second and independently of other
//! requests, until it responds. The first probe to cross a restored link is acknowledged, which makes QUIC
//! retransmit the lost data of all lanes. The response also updates the leader cache, which saves client
//! requests the search.

use std::collections::BTreeSet;

use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use throng_protocol::cluster::{Answer, PeerId};
use throng_protocol::ids::NodeId;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};

use super::Upstream;
use crate::limits::{PULSE_INTERVAL, PULSES_MAX, REACH_ANSWER, RENEW_FROM};

/// The nodes whose answers are late.
#[derive(Debug, Default)]
pub(super) struct Pulses {
    late: Mutex<BTreeSet<NodeId>>,
    grown: Notify,
}

impl Pulses {
    /// The nodes whose answers are late now.
    pub(super) fn late(&self) -> BTreeSet<NodeId> {
        self.late.lock().clone()
    }
}

impl Upstream {
    /// A node's answer is late: it is asked until it answers.
    pub(super) fn note_late(&self, node: NodeId) {
        if self.pulses.late.lock().insert(node) {
            self.pulses.grown.notify_one();
        }
    }

    /// Asks nodes whose answers are late, for ever.
    pub async fn keep_pulse(&self) {
        let (mut asking, mut asked) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            for node in self.pulses.late.lock().iter() {
                if asked.insert(*node) {
                    asking.push(self.ask_until_heard(*node));
                }
            }
            tokio::select! {
                () = self.pulses.grown.notified() => {}
                Some(node) = asking.next() => {
                    asked.remove(&node);
                    self.pulses.late.lock().remove(&node);
                }
            }
        }
    }

    /// Asks a node what it leads until it says so, or is no node of the cluster any more.
    async fn ask_until_heard(&self, node: NodeId) -> NodeId {
        let mut asked = FuturesUnordered::new();
        let (mut next, mut count) = (Instant::now(), 0u32);
        loop {
            tokio::select! {
                biased;
                Some(answer) = asked.next() => {
                    let answer: Option<Answer> = answer;
                    if answer.is_some() {
                        tracing::debug!(%node, "an unresponsive core node has recovered");
                        return node;
                    }
                }
                () = sleep_until(next), if asked.len() < PULSES_MAX => {
                    if !self.all_nodes().contains(&node) {
                        return node;
                    }
                    count += 1;
                    // Every other question goes over the old connection all the same.
                    let renew = count >= RENEW_FROM && count.is_multiple_of(2);
                    asked.push(self.ask_pulse(node, renew));
                    next = Instant::now() + PULSE_INTERVAL;
                }
            }
        }
    }

    async fn ask_pulse(&self, node: NodeId, renew: bool) -> Option<Answer> {
        if renew {
            let (addr, _) = self.address(node).await.ok()?;
            let renewed = timeout(REACH_ANSWER, self.pool.renew(PeerId::Core(node), addr)).await;
            renewed.ok()?.ok()?;
            // It has shown its certificate: whoever waits for it need not wait for its answer.
            self.heard(node);
        }
        self.leads_of(node).await
    }
}
