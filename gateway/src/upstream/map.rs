//! The cached cluster map, refreshed periodically and whenever it may be stale.

use std::sync::Arc;

use throng_protocol::cluster::{MetaRequest, NodeRequest, Reply, Request, UpgradeReply, UpgradeRequest};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::model::Level;
use throng_protocol::placement::{ClusterMap, PlacementKey, Plane};
use tokio::time::{sleep, timeout, timeout_at};

use super::{Deadline, Upstream};
use crate::limits::{MAP_INTERVAL, MAP_INTERVAL_MIN};
use crate::refused::Refused;

impl Upstream {
    /// The map as far as it is known.
    pub fn current_map(&self) -> Option<Arc<ClusterMap>> {
        self.map.borrow().clone()
    }

    /// The nodes that hold a shard; empty while the map is not known.
    pub fn voters(&self, shard: ShardId) -> Vec<NodeId> {
        let map = self.current_map();
        map.and_then(|map| map.shard(shard).map(|info| info.voters.clone()))
            .unwrap_or_default()
    }

    /// All shards of a plane.
    pub async fn shards_of(&self, plane: Plane, by: Deadline) -> Result<Vec<ShardId>, Refused> {
        let map = self.map_by(by).await?;
        let shards = map.shards.iter().filter(|shard| shard.plane == plane);
        Ok(shards.map(|shard| shard.id).collect())
    }

    /// Whether there is a shard for a key: clusters from before there were session shards have none of these.
    pub async fn places(&self, key: PlacementKey<'_>, by: Deadline) -> Result<bool, Refused> {
        Ok(self.map_by(by).await?.shard_of(key).is_some())
    }

    /// The map, waited for if nobody has told it yet.
    pub async fn map_by(&self, by: Deadline) -> Result<Arc<ClusterMap>, Refused> {
        if let Some(map) = self.current_map() {
            return Ok(map);
        }
        let mut maps = self.map.subscribe();
        let known = timeout_at(by.at(), maps.wait_for(Option::is_some)).await;
        match known {
            Ok(Ok(map)) => map.clone().ok_or_else(unknown),
            _ => Err(unknown()),
        }
    }

    /// Keeps the map fresh, for ever.
    pub async fn keep_map(&self) {
        loop {
            match self.ask_for_map().await {
                Ok(Reply::Map(map)) => {
                    self.take_map(map);
                    // Where no node has answered, another question would only hold up the next one for the map.
                    self.read_level().await;
                }
                Ok(other) => drop(Refused::unexpected(&other)),
                Err(error) => tracing::warn!(%error, "cannot read the cluster map"),
            }
            sleep(MAP_INTERVAL_MIN).await;
            if self.current_map().is_some() {
                // Either way it is time.
                let _ = timeout(MAP_INTERVAL, self.doubt.notified()).await;
            }
        }
    }

    /// The map as a core node tells it. If none of the nodes in the known map answers, others of the configuration are asked: they
    /// may have joined since, and the known ones be gone.
    async fn ask_for_map(&self) -> Result<Reply, Refused> {
        let question = Request::Meta(MetaRequest::Map);
        let asked = self.call_any(&question, Deadline::start()).await;
        let known = self.all_nodes();
        let mut others = self.places.configured();
        others.retain(|node| !known.contains(node));
        match asked {
            Err(_) if !others.is_empty() => self.call(None, &others, &question, Deadline::start()).await,
            asked => asked,
        }
    }

    /// Reads the level of the cluster, which operators see. Core nodes that do not know the question are on the first.
    async fn read_level(&self) {
        let question = Request::Node(NodeRequest::Upgrade(UpgradeRequest::Level));
        let level = match self.call_any(&question, Deadline::start()).await {
            Ok(Reply::Upgrade(UpgradeReply::Level(level))) => level,
            Err(refused) if refused.older => Level::FIRST.number(),
            _ => return,
        };
        self.metrics.level.set(level.into());
    }

    pub(super) fn take_map(&self, map: ClusterMap) {
        if map.shards.is_empty() {
            return;
        }
        self.map.send_if_modified(|known| {
            let newer = known.as_ref().is_none_or(|known| map.version > known.version);
            // Nodes tell where they have moved to in the same version; and each tells the addresses that its own configuration
            // has, which may be spelled in other ways and are no news.
            let placed = |known: &Arc<ClusterMap>| map.version == known.version && map.nodes != known.nodes;
            let changed = newer || known.as_ref().is_some_and(placed);
            if newer {
                tracing::info!(
                    version = map.version,
                    nodes = map.nodes.len(),
                    "cluster map updated"
                );
            }
            if changed {
                *known = Some(Arc::new(map));
            }
            changed
        });
    }
}

fn unknown() -> Refused {
    Refused::unavailable("no core node has sent the cluster map yet")
}
