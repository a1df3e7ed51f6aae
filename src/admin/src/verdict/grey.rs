//! Grey failures of core nodes that answer: stalled and slow disks, and cut paths.

use std::collections::BTreeMap;

use throng_core::safety::{DISK_STALLED, Model};
use throng_protocol::ids::NodeId;

use super::{Edge, Seen};
use crate::about::Symptom;

/// A disk whose commits take this long is reported. A healthy one takes milliseconds, and an election waits for five commits in a row.
const SLOW_DISK_MS: u64 = 300;

impl Seen {
    /// The nodes with a slow disk, each with its latency in milliseconds.
    pub(super) fn slow_disks(&self) -> BTreeMap<NodeId, u64> {
        let latencies = self
            .directories
            .iter()
            .filter_map(|(node, directory)| Some((*node, directory.overview.as_ref()?.disk_latency_ms)));
        latencies.filter(|(_, ms)| *ms >= SLOW_DISK_MS).collect()
    }

    pub(super) fn has_stalled_disk(&self) -> bool {
        self.replicas()
            .any(|(_, replica)| replica.waits() == Some(DISK_STALLED))
    }

    pub(super) fn slow_disk_problem(&self, node: NodeId) -> Option<String> {
        let ms = *self.slow_disks().get(&node)?;
        Some(format!(
            "core-{node}: its disk is slow: an fsync takes {ms} ms. Every ack and election that needs this node waits for it, so stop \
             only a node that may fail, and repair or replace the disk"
        ))
    }

    pub(super) fn grey_problems(&self, model: &Model) -> Vec<String> {
        let disks = self
            .directories
            .keys()
            .filter_map(|node| self.slow_disk_problem(*node));
        let cuts = model.cuts().into_iter().map(|(one, other)| {
            format!(
                "core-{one} and core-{other} cannot reach each other, although both run: fix the network or firewall between them, \
                 and until then stop only a node that may fail"
            )
        });
        disks.chain(cuts).collect()
    }

    /// An edge that reaches all other running core nodes only through `node`, and so would lose the whole core with it.
    pub fn edge_relying_on(&self, model: &Model, node: NodeId) -> Option<&Edge> {
        let mut others = model.members();
        others.retain(|other| *other != node && model.runs(*other));
        let is_relayed = |edge: &Edge, other: &NodeId| {
            let (core, via) = (format!("core-{other}"), format!("core-{node}"));
            edge.about.symptoms.contains(&Symptom::Relayed { core, via })
        };
        let relies = |edge: &&Edge| !others.is_empty() && others.iter().all(|other| is_relayed(edge, other));
        self.edges.iter().find(relies)
    }
}
