//! Node replacement: an operator removes a core node that has lost its disk, and adds an empty one with the same id. The cluster must not
//! rely on the old node's votes or acks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use throng_protocol::cluster::{
    ClusterNodes, NewNode, NodeRequest, NodesChange, NodesReply, NodesRequest, Reply, Request,
};
use tokio::time::sleep;

use crate::clients::BackEnd;
use crate::net::{HostId, Network};

/// The interval of retries and polls. A request fails while a node is down or the leader changes.
const PAUSE: Duration = Duration::from_millis(300);

/// The progress of a replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Step {
    /// The node is down and is being removed from the cluster.
    Removing,
    /// It has been removed, and may start on its empty disk.
    Out,
    /// It is running and is being added.
    Adding,
    /// It has all its data and is a voter again.
    Done,
}

/// A replacement in progress, shared by the operator's task and the simulation.
#[derive(Debug, Clone)]
pub struct Exchange {
    /// The node's index in `Simulation::cores`.
    pub place: usize,
    step: Arc<AtomicU8>,
}

impl Exchange {
    /// Creates the progress record for the replacement of a node that is down. [`operate`] does the work.
    pub fn new(place: usize) -> Self {
        Self {
            place,
            step: Arc::new(AtomicU8::new(Step::Removing as u8)),
        }
    }

    pub fn step(&self) -> Step {
        let all = [Step::Removing, Step::Out, Step::Adding, Step::Done];
        all[usize::from(self.step.load(Ordering::Relaxed))]
    }

    pub fn reach(&self, step: Step) {
        self.step.store(step as u8, Ordering::Relaxed);
    }
}

/// The operator's task: removes the node, waits for its restart, and adds it again.
pub async fn operate(net: Network, host: HostId, node: NewNode, exchange: Exchange) {
    let Ok(operator) = BackEnd::new(&net, host) else {
        return;
    };
    change(&operator, NodesChange::Remove(node.node)).await;
    exchange.reach(Step::Out);
    while exchange.step() == Step::Out {
        sleep(PAUSE).await;
    }
    change(&operator, NodesChange::Add(node)).await;
    exchange.reach(Step::Done);
}

/// Requests a membership change, and polls until it is complete.
async fn change(operator: &BackEnd, change: NodesChange) {
    let mut request = NodesRequest::Change {
        change,
        dry_run: false,
        // The removal leaves only two of three nodes, so it must be forced.
        force: true,
    };
    loop {
        match operator
            .ask(&Request::Node(NodeRequest::Nodes(request.clone())))
            .await
        {
            Ok(Reply::Nodes(NodesReply::Cluster(nodes))) if is_done(&nodes) => return,
            Ok(Reply::Nodes(NodesReply::Cluster(_))) => request = NodesRequest::Survey,
            _ => {}
        }
        sleep(PAUSE).await;
    }
}

fn is_done(nodes: &ClusterNodes) -> bool {
    nodes.changing().next().is_none()
}
