//! Admin requests for cluster membership and draining.

use throng_output::failure::Failure;
use throng_protocol::cluster::{
    ClusterNodes, MetaRequest, NodesChange, NodesRequest, PreconditionFailure, Rpc,
};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::rpc;

use super::{ATTEMPT_TIMEOUT, Admin, NoResponse, NodeAddresses, REQUEST_TIMEOUT};

impl Admin {
    /// Lists the core nodes, with the progress of any membership change.
    pub async fn core_nodes(&self) -> Result<ClusterNodes, Failure> {
        self.call(rpc!(NodesRequest::Survey)).await
    }

    /// Requests a membership change, or with `dry_run` only checks it. The inner error is the reason why the cluster refuses it.
    pub async fn change_nodes(
        &self,
        change: NodesChange,
        dry_run: bool,
        force: bool,
    ) -> Result<Result<ClusterNodes, PreconditionFailure>, Failure> {
        let request = rpc!(NodesRequest::Change {
            change,
            dry_run,
            force,
        });
        self.call(request).await
    }

    /// Whether a core node runs, and has no data.
    pub async fn is_empty(&self, node: NodeId) -> bool {
        let Some((_, addr)) = self.nodes.iter().find(|(id, _)| *id == node) else {
            return false;
        };
        let request = rpc!(NodesRequest::Look);
        let response = self.call_node(node, addr, &request, ATTEMPT_TIMEOUT).await;
        matches!(response, Ok(Ok(groups)) if !groups.holds)
    }

    /// Makes a node give up all leadership until its next start, unless a shard needs it. Returns the shards that it could not hand over.
    pub async fn drain(&self, node: NodeId) -> Result<Vec<ShardId>, Failure> {
        self.request_drain(node, rpc!(NodesRequest::Drain)).await
    }

    /// [`Self::drain`] without the node's own safety check, which fails if it cannot reach its peers.
    #[doc(hidden)]
    pub async fn drain_unchecked(&self, node: NodeId) -> Result<Vec<ShardId>, Failure> {
        self.request_drain(node, rpc!(NodesRequest::DrainUnchecked)).await
    }

    async fn request_drain(
        &self,
        node: NodeId,
        request: Rpc<Result<Vec<ShardId>, PreconditionFailure>>,
    ) -> Result<Vec<ShardId>, Failure> {
        let location = format!("core-{node}");
        let no_response = || {
            Failure::new(
                "the core node does not answer, and may still lead shards",
                &location,
                "retry, or check with `throng ctl leaders`",
            )
        };
        let (_, addr) = self
            .nodes
            .iter()
            .find(|(id, _)| *id == node)
            .ok_or_else(no_response)?;
        match self.call_node(node, addr, &request, REQUEST_TIMEOUT).await {
            Ok(Ok(drained)) => {
                drained.map_err(|PreconditionFailure { what, next }| Failure::usage(what, location, next))
            }
            Err(NoResponse::Older) => Err(Failure::outdated_node(location)),
            _ => Err(no_response()),
        }
    }

    /// Adds the nodes of `from`'s cluster map that are missing from the list: a node that is not in `cluster.json` may be the leader.
    pub(super) async fn discover_addresses(&self, from: NodeId, addresses: &mut NodeAddresses) {
        let Some((_, addr)) = addresses.iter().find(|(id, _)| *id == from).cloned() else {
            return;
        };
        let request = rpc!(MetaRequest::Map);
        if let Ok(Ok(map)) = self.call_node(from, &addr, &request, ATTEMPT_TIMEOUT).await {
            for node in map.nodes {
                if let Ok(addr) = node.address.parse()
                    && addresses.iter().all(|(id, _)| *id != node.id)
                {
                    addresses.push((node.id, addr));
                }
            }
        }
    }
}
