//! Admin requests for the placement of shards.

use futures_util::future::join_all;
use throng_protocol::cluster::{
    Hindrance, NodeRequest, NodesReply, NodesRequest, Reply, Request, ShardsChange, ShardsReport,
};

use super::{Admin, STATUS_TIMEOUT, surprise};
use crate::cli::failure::Failure;

impl Admin {
    /// The wanted and the actual voters of all shards, from the leader of the meta shard.
    pub async fn shards(&self) -> Result<ShardsReport, Failure> {
        let request = NodesRequest::Shards {
            change: None,
            dry_run: false,
        };
        match self.ask_of_nodes(request).await? {
            NodesReply::Shards(report) => Ok(*report),
            other => Err(surprise(&Reply::Nodes(other))),
        }
    }

    /// Commits a change, or only plans it. Does not wait for the replicas to move.
    pub async fn change_shards(
        &self,
        change: &ShardsChange,
        dry_run: bool,
    ) -> Result<Result<ShardsReport, Hindrance>, Failure> {
        let change = Some(change.clone());
        match self
            .ask_of_nodes(NodesRequest::Shards { change, dry_run })
            .await?
        {
            NodesReply::Shards(report) => Ok(Ok(*report)),
            NodesReply::Hindered(hindrance) => Ok(Err(hindrance)),
            other => Err(surprise(&Reply::Nodes(other))),
        }
    }

    /// The newest map of any reachable node, if it has a replication factor. Needs no quorum, and has no actual voters.
    pub async fn placed(&self) -> Option<ShardsReport> {
        let request = Request::Node(NodeRequest::Nodes(NodesRequest::Placement));
        let members = self.nodes.iter().filter(|(id, _)| !self.is_former(id.0));
        let answers =
            join_all(members.map(|(id, addr)| self.ask_node(*id, addr, &request, STATUS_TIMEOUT))).await;
        let reports = answers.into_iter().filter_map(|answer| match answer {
            Ok(Ok(Reply::Nodes(NodesReply::Shards(report)))) => Some(*report),
            _ => None,
        });
        let newest = reports.max_by_key(|report| report.map.version);
        newest.filter(|report| report.placement.replicas.is_some())
    }
}
