//! The meta leader's part in changes of shards: it commits an operator's plan, and records when each shard has followed it.

use std::collections::BTreeMap;
use std::sync::Arc;

use throng_protocol::cluster::{NodesReply, Refusal, ShardsChange, ShardsReport};
use throng_protocol::ids::{AppId, NodeId, ShardId};
use throng_protocol::placement::{META_SHARD, Plane, ShardInfo};
use throng_protocol::sort;
use throng_state::command::{Command, MetaCommand};
use throng_state::query;
use tokio::time::{Instant, sleep};

use super::plan::{ClusterView, concurrent_change, failure};
use super::shard_plan::same_nodes;
use super::{commit, confirmed_state, gather_view};
use crate::cluster::Cluster;
use crate::limits::{FORMING_TIMEOUT, PLANNED_LEADER_TIMEOUT, RECONCILE_INTERVAL};
use crate::reply::{self, extract};
use crate::shard::replica::Replica;
use crate::shard::while_leading;

/// How often a change is planned. The completion of any other move is a new map too.
const PLAN_ATTEMPTS: usize = 3;

/// Reports the placement, after committing a change if its preconditions hold.
pub(super) async fn change(
    cluster: &Cluster,
    change: Option<ShardsChange>,
    dry_run: bool,
) -> Result<NodesReply, Refusal> {
    for _ in 0..PLAN_ATTEMPTS {
        if let Some(reply) = attempt(cluster, change.as_ref(), dry_run).await? {
            return Ok(reply);
        }
    }
    Ok(NodesReply::Hindered(concurrent_change()))
}

/// `None` if another map was committed during the survey.
async fn attempt(
    cluster: &Cluster,
    change: Option<&ShardsChange>,
    dry_run: bool,
) -> Result<Option<NodesReply>, Refusal> {
    let state = confirmed_state(cluster).await?;
    let view = gather_view(cluster, &state).await;
    let plan = match change {
        None => Ok(view.declared_report()),
        Some(_) if !state.level.places_shards() => Err(view.upgrade_required("placing shards")),
        Some(ShardsChange::Assign {
            tenant,
            pool: Some(_),
        }) if !has_app(cluster, &tenant.app)? => Err(failure(
            format!("the cluster has no app {}", tenant.app),
            "`throng ctl app list` shows the apps",
        )),
        Some(change) => view.plan_shards(change),
    };
    let plan = match plan {
        Ok(plan) => plan,
        Err(precondition_failure) => return Ok(Some(NodesReply::Hindered(precondition_failure))),
    };
    let version = plan.map.version;
    if !dry_run && version != view.map.version {
        if !commit(cluster, command(&plan)).await? {
            return Ok(None);
        }
        tracing::info!(
            ?change,
            version,
            "an operator has changed the placement of shards"
        );
    }
    Ok(Some(NodesReply::Shards(Box::new(plan))))
}

fn has_app(cluster: &Cluster, app: &AppId) -> Result<bool, Refusal> {
    Ok(cluster
        .replica(META_SHARD)?
        .read_blocking(|view| query::app_keys(view, app))?
        .is_some())
}

/// The command that puts a plan into effect.
pub(super) fn command(plan: &ShardsReport) -> MetaCommand {
    MetaCommand::PutPlacement {
        map: plan.map.clone(),
        placement: Box::new(plan.placement.clone()),
    }
}

/// Issues the generation of a new replica's member id.
pub(super) async fn next_generation(cluster: &Cluster, shard: ShardId, node: NodeId) -> Result<u64, Refusal> {
    // Confirmed first, so that retries without a quorum use up no generations.
    let state = confirmed_state(cluster).await?;
    if !state.level.places_shards() {
        return Ok(state.map.version);
    }
    let command = Command::Meta(MetaCommand::NextGeneration { shard, node });
    let reply::Generation(generation) = extract(cluster.replica(META_SHARD)?.propose(command).await?)?;
    Ok(generation)
}

/// Records the progress of changes whenever this node leads the meta shard.
pub(crate) async fn complete_changes(cluster: Arc<Cluster>, meta: Arc<Replica>) {
    while_leading(meta.handle().watch_leadership(), || run_as_leader(&cluster)).await;
}

async fn run_as_leader(cluster: &Cluster) {
    let mut metadata = cluster.metadata.subscribe();
    let mut waiting = BTreeMap::new();
    loop {
        let changing =
            metadata.wait_for(|state| state.as_ref().is_some_and(|state| state.placement.is_changing()));
        if changing.await.is_err() {
            return;
        }
        sleep(RECONCILE_INTERVAL).await;
        let Ok(state) = confirmed_state(cluster).await else {
            continue;
        };
        let view = gather_view(cluster, &state).await;
        let plan = progress(&view, &mut waiting, cluster.leaders.prefer.is_empty());
        if plan.placement != view.placement
            && let Err(refusal) = commit(cluster, command(&plan)).await
        {
            tracing::debug!(
                ?refusal,
                "the progress of shard changes was not recorded; retrying"
            );
        }
    }
}

/// The next map: without the moves that are complete, and with the shards that are formed. `waiting` has the time since which a
/// shard has been forming, or has lacked only its planned leader.
fn progress(
    view: &ClusterView,
    waiting: &mut BTreeMap<ShardId, Instant>,
    awaits_leaders: bool,
) -> ShardsReport {
    let before = std::mem::take(waiting);
    let mut should_wait = |shard: ShardId, limit| {
        let since = before.get(&shard).copied().unwrap_or_else(Instant::now);
        let is_in_time = since.elapsed() < limit;
        waiting.extend(is_in_time.then_some((shard, since)));
        is_in_time
    };
    let mut plan = view.shards_report();
    let groups = view.groups();
    plan.map.version += 1;
    for target in &view.map.shards {
        let shard = target.id;
        if plan.placement.moving.contains_key(&shard)
            && groups.get(&shard).is_some_and(|group| !group.is_changing)
            && let Some(actual) = plan.voters.get(&shard)
            && same_nodes(actual, &target.voters)
            && !(awaits_leaders
                && actual.first() != target.voters.first()
                && should_wait(shard, PLANNED_LEADER_TIMEOUT))
        {
            plan.placement.moving.remove(&shard);
        }
    }
    for (id, voters) in std::mem::take(&mut plan.placement.forming) {
        if view
            .nodes
            .values()
            .flatten()
            .any(|node| node.formed.contains(&id))
        {
            plan.map.shards.push(ShardInfo {
                id,
                plane: Plane::Message,
                voters,
            });
        } else if should_wait(id, FORMING_TIMEOUT) {
            plan.placement.forming.insert(id, voters);
        } else {
            plan.placement.pools.remove(&id);
            tracing::warn!(shard = %id, "a new shard did not form in time and is abandoned: check its nodes, and add it again");
        }
    }
    super::pool_plan::forget_former_roles(&mut plan);
    sort::sort_by_key(&mut plan.map.shards, |shard| shard.id);
    plan
}

#[cfg(test)]
mod tests {
    use throng_protocol::placement::{ClusterMap, NodeInfo, Placement};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_shard_whose_founder_is_dead_is_abandoned_and_keeps_its_id() {
        let id = NodeId(1);
        let address = String::new();
        let shard = ShardId(102);
        let mut view = ClusterView {
            map: ClusterMap::initial(vec![NodeInfo { id, address }], (1, 1, 1), 1),
            placement: Placement::default(),
            nodes: BTreeMap::from([(id, None)]),
            leaving: Vec::new(),
            former: None,
            drained: Default::default(),
        };
        view.placement.forming.insert(shard, vec![id]);
        view.placement.last_added = Some(shard);
        let mut waiting = BTreeMap::new();
        assert_eq!(progress(&view, &mut waiting, true).placement, view.placement);
        tokio::time::advance(FORMING_TIMEOUT).await;
        let plan = progress(&view, &mut waiting, true);
        assert!(!plan.placement.is_changing() && plan.map.shard(shard).is_none());
        assert_eq!(plan.placement.last_added, Some(shard));
    }
}
