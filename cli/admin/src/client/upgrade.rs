//! Admin requests for upgrades and backups.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use serde::de::DeserializeOwned;
use throng_output::failure::Failure;
use throng_protocol::cluster::{
    self, BACKUP_LANE, BACKUP_SINCE, BackupEvent, ClusterVersions, LogEnd, NodeRequest, NodesRequest, PeerId,
    Refusal, Request, SHARD_BACKUP_LANE, ShardBackupRequest, ShardsReport, UpgradeBlocker, UpgradeRequest,
};
use throng_protocol::ids::{EdgeId, NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::rpc;
use throng_transport::cluster::{LaneReader, LaneWriter};

use super::{ATTEMPT_TIMEOUT, Admin, NoResponse, REQUEST_TIMEOUT, STATUS_TIMEOUT};

/// A node's shard map, and the log end of each of its replicas.
type StoredReplicas = (ShardsReport, BTreeMap<ShardId, LogEnd>);

/// The receiving end of a backup stream from a core node.
#[derive(Debug)]
pub struct BackupLane {
    reader: LaneReader,
    /// Keeps the lane open. If the request on this lane has paused user erasures, dropping the writer lets them resume.
    writer: LaneWriter,
    /// The wire version of the connection.
    version: u16,
    location: String,
}

impl BackupLane {
    /// Receives the next event. Fails if the stream ends or stalls.
    pub fn next(&mut self) -> BoxFuture<'_, Result<BackupEvent, Failure>> {
        Box::pin(async move { self.receive().await })
    }

    /// Sends a frame that the request announces.
    #[doc(hidden)]
    pub fn send(&mut self, frame: Bytes) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async move {
            let reason = match tokio::time::timeout(REQUEST_TIMEOUT, self.writer.write_one(frame)).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => error.to_string(),
                Err(_) => format!("no data accepted for {} s", REQUEST_TIMEOUT.as_secs()),
            };
            Err(
                Failure::new("the backup request was not delivered", &self.location, "retry")
                    .with_cause(reason),
            )
        })
    }

    async fn receive<T: DeserializeOwned>(&mut self) -> Result<T, Failure> {
        let lost = |reason: String| {
            let next = "retry; the incomplete backup in the directory will be overwritten";
            Failure::new("the backup is incomplete", &self.location, next).with_cause(reason)
        };
        let frame = match tokio::time::timeout(REQUEST_TIMEOUT, self.reader.next()).await {
            Ok(Ok(Some(frame))) => frame,
            Ok(Ok(None)) => return Err(lost("the node closed the stream".to_owned())),
            Ok(Err(error)) => return Err(lost(error.to_string())),
            Err(_) => {
                return Err(lost(format!(
                    "no data received for {} s",
                    REQUEST_TIMEOUT.as_secs()
                )));
            }
        };
        cluster::decode_at(&frame, self.version).map_err(|error| lost(error.to_string()))
    }
}

/// Corrects the version report of a cluster in which no reachable core node runs this release: all core nodes block the upgrade.
fn from_older_release(mut versions: ClusterVersions) -> ClusterVersions {
    versions.newest = ClusterVersion::NEWEST.number();
    for node in &mut versions.nodes {
        if matches!(node.peer, PeerId::Core(_)) {
            node.holds_back.get_or_insert(UpgradeBlocker::Older);
        }
    }
    versions
}

impl Admin {
    /// Reports each node's release, and which nodes block raising the cluster version.
    pub async fn versions(&self) -> Result<ClusterVersions, Failure> {
        self.versions_without(&[]).await
    }

    /// Like [`Self::versions`], but unreachable edges among `edges` do not block the upgrade. Queries all core nodes concurrently, as some
    /// may be older or down.
    pub async fn versions_without(&self, edges: &[EdgeId]) -> Result<ClusterVersions, Failure> {
        let request = rpc!(UpgradeRequest::Survey {
            without: edges.to_vec(),
        });
        let nodes = self.nodes.iter();
        let mut queries: FuturesUnordered<_> = nodes
            .map(|(id, addr)| self.call_node(*id, addr, &request, ATTEMPT_TIMEOUT))
            .collect();
        let mut older = 0;
        let mut last_error = "no node responded".to_owned();
        let mut responses = Vec::new();
        while let Some(response) = queries.next().await {
            match response {
                Ok(Ok(versions)) => {
                    if versions.newest >= ClusterVersion::NEWEST.number() {
                        return Ok(versions);
                    }
                    // A node of an earlier release considers the upgrade finished at its own newest level.
                    responses.push(versions);
                }
                Ok(Err(Refusal::Code { text, .. } | Refusal::Overloaded { text, .. }))
                | Err(NoResponse::Untrusted(text)) => last_error = text,
                Ok(Err(_)) | Err(NoResponse::NoAnswer) => {}
                Err(NoResponse::Older) => older += 1,
                Err(NoResponse::Stranger(reason)) => last_error = format!("a core node {reason}"),
            }
        }
        if let Some(versions) = responses.into_iter().max_by_key(|versions| versions.newest) {
            return Ok(from_older_release(versions));
        }
        match older {
            0 => Err(self.failure(
                &last_error,
                "check that its core nodes run (`throng ctl status --cluster DIR`)",
            )),
            _ => Err(Failure::new(
                "all reachable core nodes run an older release that does not support this command",
                self.addresses(),
                "restart the core nodes with the newer release, one at a time",
            )),
        }
    }

    /// Raises the cluster version, unless a node blocks that. Unreachable nodes among `edges` and `cores` do not block it.
    pub async fn finish_upgrade(
        &self,
        edges: Vec<EdgeId>,
        cores: Vec<NodeId>,
    ) -> Result<ClusterVersions, Failure> {
        let request = if cores.is_empty() {
            rpc!(UpgradeRequest::Finish { without: edges })
        } else {
            rpc!(UpgradeRequest::FinishWithout { edges, cores })
        };
        self.call(request).await
    }

    /// The highest applied index of each shard among the core nodes that respond.
    pub async fn applied_indices(&self) -> BTreeMap<u32, u64> {
        let queries = self.nodes.iter().map(|(node, _)| self.status(*node));
        let mut indices = BTreeMap::new();
        for status in join_all(queries).await.into_iter().flatten() {
            for shard in status.shards {
                let end: &mut u64 = indices.entry(shard.shard.0).or_default();
                *end = shard.applied.max(*end);
            }
        }
        indices
    }

    /// Records a completed backup in the cluster, for its metrics. Does not wait long: a backup is valid without a quorum too.
    pub async fn record_backup(&self) -> Result<(), String> {
        let recorded = self.call_with_retries(Request::Node(NodeRequest::RecordBackup));
        match tokio::time::timeout(ATTEMPT_TIMEOUT, recorded).await {
            Ok(Ok(_)) => Ok(()),
            // Older releases have no such metric.
            Ok(Err(failure)) if failure == Failure::outdated_node(&*failure.place) => Ok(()),
            Ok(Err(failure)) => Err(failure.what),
            Err(_) => Err("the leader of the meta shard did not respond".to_owned()),
        }
    }

    /// Queries a node's own shard map and the ends of its replicas' logs. This needs no quorum.
    pub fn stored_replicas(&self, node: NodeId) -> BoxFuture<'_, Result<StoredReplicas, NoResponse>> {
        Box::pin(async move {
            let (_, addr) = self
                .nodes
                .iter()
                .find(|(id, _)| *id == node)
                .ok_or(NoResponse::NoAnswer)?;
            let request = rpc!(NodesRequest::Placement);
            // The node has no shard map yet, if it refuses.
            let report = self
                .call_node(node, addr, &request, STATUS_TIMEOUT)
                .await?
                .unwrap_or_default();
            let ends = async {
                self.backup(node, Some(ShardBackupRequest::Ends))
                    .await?
                    .receive()
                    .await
            };
            match tokio::time::timeout(ATTEMPT_TIMEOUT, ends).await {
                Ok(Ok(ends)) => Ok((report, ends)),
                _ => Err(NoResponse::NoAnswer),
            }
        })
    }

    /// Opens a backup lane. Without a request, the node sends its whole store.
    pub fn backup(
        &self,
        node: NodeId,
        request: Option<ShardBackupRequest>,
    ) -> BoxFuture<'_, Result<BackupLane, Failure>> {
        Box::pin(async move {
            let location = format!("core-{node}");
            let Some((_, addr)) = self.nodes.iter().find(|(id, _)| *id == node) else {
                return Err(Failure::usage(
                    "the cluster has no such core node",
                    location,
                    "`throng ctl status --cluster DIR` lists the core nodes",
                ));
            };
            let unreachable = |reason: String| {
                Failure::new(
                    "the core node is unreachable",
                    &location,
                    "start it, or choose another node",
                )
                .with_cause(reason)
            };
            let addr = addr
                .resolve()
                .await
                .map_err(|error| unreachable(error.to_string()))?;
            if let Err(NoResponse::Stranger(reason)) = self.check_identity(node, addr).await {
                return Err(Failure::new(
                    format!("{location} {reason}"),
                    &location,
                    "back up another node",
                ));
            }
            let connection = self.pool.connection(PeerId::Core(node), addr).await;
            let connection = connection.map_err(|error| unreachable(error.to_string()))?;
            let is_incremental = matches!(request, Some(ShardBackupRequest::CopyExcept(_)));
            if connection.version() < BACKUP_SINCE
                || (is_incremental && cluster::max_level_for_wire(connection.version()) < ClusterVersion::V5)
            {
                return Err(Failure::outdated_node(location));
            }
            let lane = connection
                .open_lane(request.map_or(BACKUP_LANE, |_| SHARD_BACKUP_LANE))
                .await;
            let (mut writer, reader) = lane.map_err(|error| unreachable(error.to_string()))?;
            if let Some(request) = request {
                let sent = writer
                    .write_one(cluster::encode_at(&request, connection.version()))
                    .await;
                sent.map_err(|error| unreachable(error.to_string()))?;
            }
            Ok(BackupLane {
                reader,
                writer,
                version: connection.version(),
                location,
            })
        })
    }
}
