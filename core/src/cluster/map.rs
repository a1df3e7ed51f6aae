//! This node's copy of the cluster metadata: the map, the keys that seal grants, and the cluster version.
//!
//! It is read from the local replica of the meta shard, again after every apply. It may lag the leader briefly, so no
//! linearizable decision depends on it.

use std::sync::Arc;

use throng_protocol::cluster::ClusterIdentity;
use throng_protocol::ids::NodeId;
use throng_protocol::model::Level;
use throng_protocol::placement::{ClusterMap, Placement};
use throng_state::command::ClusterKey;
use throng_state::query;
use throng_state::{ApplyError, View};
use tokio::sync::watch;

/// The map, the keys and the level.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClusterState {
    /// The map.
    pub map: ClusterMap,
    /// The placement record of the map.
    pub placement: Placement,
    /// The keys that seal grants, the newest last.
    pub keys: Vec<ClusterKey>,
    /// What all nodes can do: that of the meta shard, which the other shards take over.
    pub level: Level,
}

impl ClusterState {
    /// What a replica of the meta shard holds; `None` before the cluster was bootstrapped.
    pub fn read(view: &dyn View) -> Result<Option<Self>, ApplyError> {
        let Some(map) = query::cluster_map(view)? else {
            return Ok(None);
        };
        Ok(Some(Self {
            map,
            placement: query::placement(view)?,
            keys: query::cluster_keys(view)?,
            level: query::level(view)?,
        }))
    }

    /// The cluster id and the incarnation that the keys give.
    pub fn identity(&self) -> Option<ClusterIdentity> {
        let (first, last) = (self.keys.first()?, self.keys.last()?);
        Some(ClusterIdentity::derive(&first.secret, last.id, &last.secret))
    }

    /// The key that seals new grants.
    pub fn sealing_key(&self) -> Option<&ClusterKey> {
        self.keys.last()
    }
}

/// The state, as it changes.
#[derive(Debug)]
pub(crate) struct ClusterWatch {
    sender: watch::Sender<Option<Arc<ClusterState>>>,
}

impl ClusterWatch {
    pub fn new(state: Option<ClusterState>) -> Self {
        Self {
            sender: watch::Sender::new(state.map(Arc::new)),
        }
    }

    /// The state now; `None` before the cluster was bootstrapped.
    pub fn current(&self) -> Option<Arc<ClusterState>> {
        self.sender.borrow().clone()
    }

    /// Follows the state.
    pub fn subscribe(&self) -> watch::Receiver<Option<Arc<ClusterState>>> {
        self.sender.subscribe()
    }

    /// Takes over what was read; tells whether it is new.
    pub fn set(&self, state: ClusterState) -> bool {
        self.sender.send_if_modified(|current| {
            let changed = current.as_deref() != Some(&state);
            if changed {
                *current = Some(Arc::new(state));
            }
            changed
        })
    }

    /// The voters of a shard in the map.
    pub fn voters(&self, shard: throng_protocol::ids::ShardId) -> Vec<NodeId> {
        let state = self.current();
        let info = state.as_ref().and_then(|state| state.map.shard(shard));
        info.map(|info| info.voters.clone()).unwrap_or_default()
    }
}
