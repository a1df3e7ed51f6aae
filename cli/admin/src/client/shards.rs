//! Admin requests for the placement of shards.

use std::collections::BTreeMap;

use futures_util::future::{BoxFuture, join_all};
use throng_output::collect::CollectTree as _;
use throng_output::failure::Failure;
use throng_protocol::cluster::{
    NodeDirectory, NodesRequest, PreconditionFailure, Rpc, ShardsChange, ShardsReport,
};
use throng_protocol::ids::NodeId;
use throng_protocol::placement::NodeRole;
use throng_protocol::rpc;

use super::{Admin, STATUS_TIMEOUT};

impl Admin {
    /// The wanted and the actual voters of all shards, from the leader of the meta shard.
    pub async fn shards(&self) -> Result<ShardsReport, Failure> {
        let request = rpc!(NodesRequest::Shards {
            change: None,
            dry_run: false,
        });
        let report = self.call(request).await?;
        report.map_err(|PreconditionFailure { what, next }| Failure::new(what, "the cluster", next))
    }

    /// Commits a change, or only plans it. Does not wait for the replicas to move.
    pub async fn change_shards(
        &self,
        change: &ShardsChange,
        dry_run: bool,
    ) -> Result<Result<ShardsReport, PreconditionFailure>, Failure> {
        let change = Some(change.clone());
        self.call(rpc!(NodesRequest::Shards { change, dry_run })).await
    }

    /// The newest map of any reachable node, if it has a replication factor. Needs no quorum, and has no actual voters.
    pub async fn placement(&self) -> Option<ShardsReport> {
        self.newest_placement()
            .await
            .filter(|report| report.placement.replicas.is_some())
    }

    /// The newest map of any reachable node, with the roles and zones that the reachable nodes declare now, their sizes, and the voters
    /// that healthy leaders report. Needs no quorum.
    pub async fn declared_placement(&self) -> Option<ShardsReport> {
        let (newest, replies) = tokio::join!(
            self.newest_placement(),
            self.query_members(rpc!(NodesRequest::Look))
        );
        let mut report = newest?;
        let mut terms = BTreeMap::new();
        for (node, reported) in replies {
            report.sizes.merge(&reported.sizes);
            report.placement.roles.insert(node, reported.role);
            report.placement.zones.remove(&node);
            report
                .placement
                .zones
                .extend(reported.zone.map(|zone| (node, zone)));
            for group in reported.groups {
                // A deposed leader may still claim the shard, so the highest term wins.
                if reported.takes_part
                    && group.leads
                    && !group.is_changing
                    && terms.get(&group.shard) < Some(&group.term)
                {
                    terms.insert(group.shard, group.term);
                    report.voters.insert(group.shard, group.voters);
                }
            }
        }
        report
            .placement
            .roles
            .retain(|_, role| *role != NodeRole::default());
        Some(report)
    }

    /// The current directories, with the states, of those of these nodes that answer.
    pub async fn directories_of(&self, nodes: &[NodeId]) -> BTreeMap<NodeId, NodeDirectory> {
        let directories = self
            .query_each(rpc!(NodesRequest::Directory), nodes.to_vec())
            .await;
        directories.into_iter().collect_tree()
    }

    /// Each reachable node's local copy of the map.
    pub async fn placements(&self) -> BTreeMap<NodeId, ShardsReport> {
        let reports = self.query_members(rpc!(NodesRequest::Placement)).await;
        reports.into_iter().collect_tree()
    }

    async fn newest_placement(&self) -> Option<ShardsReport> {
        let reports = self.placements().await.into_values();
        reports.max_by_key(|report| report.map.version)
    }

    /// Queries all members concurrently, and returns the replies that arrive in time.
    fn query_members<T: Send + 'static>(&self, request: Rpc<T>) -> BoxFuture<'_, Vec<(NodeId, T)>> {
        let members = self
            .nodes
            .iter()
            .map(|(id, _)| *id)
            .filter(|id| !self.is_removed(id.0));
        self.query_each(request, members.collect())
    }

    fn query_each<T: Send + 'static>(
        &self,
        request: Rpc<T>,
        nodes: Vec<NodeId>,
    ) -> BoxFuture<'_, Vec<(NodeId, T)>> {
        Box::pin(async move {
            let request = &request;
            let members = self.nodes.iter().filter(|(id, _)| nodes.contains(id));
            let queries = members.map(|(id, addr)| async move {
                let response = self.call_node(*id, addr, request, STATUS_TIMEOUT).await;
                Some((*id, response.ok()?.ok()?))
            });
            join_all(queries).await.into_iter().flatten().collect()
        })
    }
}
