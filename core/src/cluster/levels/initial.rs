//! The cluster version of a new cluster.
//!
//! All shards are raised before the first map is committed. No request can be routed without a map, so no user data is written at a lower
//! version. A cluster without a map is new by definition: a leader that takes over after a crash repeats these steps, and an existing
//! cluster never runs them.

use throng_protocol::ids::NodeId;
use throng_protocol::model::Level;
use throng_protocol::placement::ClusterMap;

use super::raise;
use super::survey::{SurveyAnswer, query_all, raise_formats};
use crate::cluster::Cluster;
use crate::shard::replica::Replica;

/// Raises a cluster that has no map yet, and waits for all its shards. Runs on the leader of the meta shard.
pub(crate) async fn raise_new_cluster(
    cluster: &Cluster,
    meta: &Replica,
    map: &ClusterMap,
) -> Result<(), String> {
    let text = |refusal| format!("{refusal:?}");
    let wanted = cluster.settings().borrow().initial_level;
    let wanted = wanted.and_then(Level::new).unwrap_or(Level::NEWEST);
    if wanted > Level::FIRST && meta.level().map_err(text)? == Level::FIRST {
        let founders: Vec<NodeId> = map.nodes.iter().map(|node| node.id).collect();
        if let Some(node) = older_founder(&query_all(cluster, &founders).await)? {
            tracing::warn!(
                "the new cluster starts at level 1, because core node {node} runs an older release: upgrade it, then run `throng ctl \
                 upgrade finish`"
            );
            return Ok(());
        }
        raise_formats(cluster, &founders, wanted).await?;
        raise(meta, wanted).await.map_err(text)?;
    }
    let level = meta.level().map_err(text)?;
    for replica in cluster.replicas() {
        let mut applied = replica.watch_applied();
        while replica.level().is_ok_and(|own| own < level) && applied.changed().await.is_ok() {}
    }
    Ok(())
}

/// A founding node of an older release, if there is one. Fails while the release of a node is unknown.
fn older_founder(replies: &[(NodeId, SurveyAnswer)]) -> Result<Option<NodeId>, String> {
    let mut verdict = Ok(None);
    for (node, reply) in replies {
        match reply {
            SurveyAnswer::Versions(versions) if versions.newest >= Level::NEWEST.number() => {}
            SurveyAnswer::Versions(_) | SurveyAnswer::Older => return Ok(Some(*node)),
            SurveyAnswer::Unreachable => verdict = Err(format!("core node {node} does not answer: start it")),
        }
    }
    verdict
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::NodeVersions;

    use super::*;

    #[test]
    fn a_new_cluster_is_raised_only_if_every_founder_runs_this_release() {
        let runs = |newest: Level| {
            SurveyAnswer::Versions(NodeVersions {
                node: NodeId(1),
                build: String::new(),
                wire: 0,
                newest: newest.number(),
                format: 1,
                level: 1,
                edges: Vec::new(),
            })
        };
        let with = |other| older_founder(&[(NodeId(1), runs(Level::NEWEST)), (NodeId(2), other)]);
        assert_eq!(with(runs(Level::NEWEST)), Ok(None));
        assert_eq!(with(runs(Level::SECOND)), Ok(Some(NodeId(2))));
        assert_eq!(with(SurveyAnswer::Older), Ok(Some(NodeId(2))));
        assert!(with(SurveyAnswer::Unreachable).is_err());
    }
}
