//! Formats placements and plans as text and JSON.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use throng_admin::names;
use throng_admin::shard_change::replication_factor;
use throng_core::safety::Model;
use throng_output::collect::CollectTree as _;
use throng_output::output;
use throng_protocol::cluster::ShardsReport;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::ShardInfo;

use crate::roles::RoleFields;

/// A placement, with the steps of `plan`.
pub fn json(report: &ShardsReport, plan: &ShardsReport) -> String {
    let ids = |nodes: &[NodeId]| -> Vec<u64> { nodes.iter().map(|node| node.0).collect() };
    let placement = &report.placement;
    let shard = |shard: &ShardInfo| {
        let voters = ids(report.voters.get(&shard.id).map_or(&[], Vec::as_slice));
        json!({
            "shard": shard.id.0,
            "plane": names::plane(shard.plane),
            "pool": placement.pools.get(&shard.id),
            "nodes": ids(&shard.voters),
            "voters": voters,
            "leader": voters.first(),
            "closed": placement.closed.contains(&shard.id),
            "bytes": report.sizes.bytes.get(&shard.id),
            "full": report.sizes.full.contains(&shard.id),
        })
    };
    let shards: Vec<Value> = report.map.shards.iter().map(shard).collect();
    let step =
        |step: Step<'_>| json!({"shard": step.shard.0, "before": ids(step.before), "after": ids(step.after)});
    let steps: Vec<Value> = steps(plan).map(step).collect();
    let zones: BTreeMap<String, &str> = placement
        .zones
        .iter()
        .map(|(node, zone)| (node.to_string(), zone.as_str()))
        .collect_tree();
    let nodes = report.map.nodes.iter();
    let roles: BTreeMap<String, RoleFields> = nodes
        .map(|node| (node.id.to_string(), RoleFields::new(placement, node.id)))
        .collect_tree();
    let object = json!({
        "version": report.map.version,
        "replicas": placement.replicas,
        "changing": placement.is_changing(),
        "shards": shards,
        "zones": zones,
        "roles": roles,
        "plan": steps,
        "warnings": warnings(report),
    });
    object.to_string()
}

/// One row per shard, followed by the roles and the changes in progress.
pub fn table(report: &ShardsReport) -> String {
    let mut lines = vec![format!("{:<6} {:<11} {:<8} nodes", "shard", "plane", "leader")];
    for shard in &report.map.shards {
        let leader = report.voters.get(&shard.id).and_then(|voters| voters.first());
        let leader = leader.map_or_else(|| "none".to_owned(), |node| format!("core-{node}"));
        let closed = if report.placement.closed.contains(&shard.id) {
            " (closed to new channels)"
        } else {
            ""
        };
        let pool = report.placement.pools.get(&shard.id);
        let pool = pool.map(|pool| format!(" (pool {pool})")).unwrap_or_default();
        lines.push(format!(
            "{:<6} {:<11} {leader:<8} {}{pool}{closed} (size {}){}",
            shard.id.0,
            names::plane(shard.plane),
            names::nodes(&shard.voters),
            size(report.sizes.bytes.get(&shard.id).copied()),
            full_suffix(report, shard.id)
        ));
    }
    let mut roles: BTreeMap<String, Vec<NodeId>> = BTreeMap::new();
    for node in report
        .map
        .nodes
        .iter()
        .filter(|_| !report.placement.roles.is_empty())
    {
        let role = report.placement.roles.get(&node.id);
        let role = role.map_or_else(|| "all planes".to_owned(), ToString::to_string);
        roles.entry(role).or_default().push(node.id);
    }
    lines.extend(
        roles
            .iter()
            .map(|(role, nodes)| format!("nodes for {role}: {}", names::nodes(nodes))),
    );
    lines.push(format!(
        "map version {}: {}",
        report.map.version,
        replication_factor(report)
    ));
    lines.extend(plan(report).iter().map(|step| format!("in progress: {step}")));
    lines.join("\n")
}

/// A size, such as `1.5 GiB`.
pub fn size(bytes: Option<u64>) -> String {
    let Some(bytes) = bytes else {
        return "unknown".to_owned();
    };
    let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    match units.into_iter().find(|(_, shift)| bytes >> shift > 0) {
        Some((unit, shift)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << shift) as f64),
        None => format!("{bytes} B"),
    }
}

pub fn full_suffix(report: &ShardsReport, shard: ShardId) -> &'static str {
    if report.sizes.full.contains(&shard) {
        " (full)"
    } else {
        ""
    }
}

/// One line for each shard that changes.
pub fn plan(report: &ShardsReport) -> Vec<String> {
    steps(report).map(|step| step.text()).collect()
}

/// The warnings about zones, roles and unavailable pools.
pub fn warnings(report: &ShardsReport) -> Vec<String> {
    let warnings = Model::of_plan(report).warnings();
    warnings
        .iter()
        .map(ToString::to_string)
        .chain(stranded_warning(report))
        .collect()
}

/// Prints the [`warnings`] on stderr.
pub fn warn(report: &ShardsReport) {
    for warning in warnings(report) {
        output::note(format_args!("warning: {warning}"));
    }
}

/// A change of one shard's voters, each list with the leader first. A new shard has none before.
struct Step<'a> {
    shard: ShardId,
    before: &'a [NodeId],
    after: &'a [NodeId],
}

impl Step<'_> {
    fn text(&self) -> String {
        let Self { shard, before, after } = self;
        let add = if before.is_empty() { "create on" } else { "add" };
        let mut parts = Vec::new();
        for (verb, nodes, others) in [(add, after, before), ("remove", before, after)] {
            let differing: Vec<NodeId> = nodes
                .iter()
                .copied()
                .filter(|node| !others.contains(node))
                .collect();
            if !differing.is_empty() {
                parts.push(format!("{verb} {}", names::nodes(&differing)));
            }
        }
        let leader = after
            .first()
            .filter(|leader| parts.is_empty() || before.first() != Some(leader));
        parts.extend(leader.map(|leader| format!("leader core-{leader}")));
        format!("shard {shard}: {}", parts.join("; "))
    }
}

fn steps(report: &ShardsReport) -> impl Iterator<Item = Step<'_>> {
    let moving = report.placement.moving.iter().filter_map(|(&shard, before)| {
        let after = &report.map.shard(shard)?.voters;
        Some(Step { shard, before, after })
    });
    let forming = report.placement.forming.iter();
    moving.chain(forming.map(|(&shard, after)| Step {
        shard,
        before: &[],
        after,
    }))
}

fn stranded_warning(report: &ShardsReport) -> Option<String> {
    let shards = report.map.shards.iter().map(|shard| shard.id);
    let shards: Vec<ShardId> = shards.filter(|shard| report.has_lost_quorum(*shard)).collect();
    (!shards.is_empty()).then(|| {
        format!(
            "no leader for pool {}, which cannot be used or moved meanwhile: see `throng ctl status`",
            names::shards(&shards)
        )
    })
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::Region;

    use super::*;
    use crate::fixtures::{moving, pooled};

    #[test]
    fn a_plan_names_only_the_differences() {
        let mut report = moving();
        report
            .placement
            .moving
            .insert(ShardId(1), [2, 1, 3].map(NodeId).to_vec());
        report
            .placement
            .forming
            .insert(ShardId(102), [6, 2, 3].map(NodeId).to_vec());
        assert_eq!(
            plan(&report),
            [
                "shard 1: leader core-1",
                "shard 101: add core-1; remove core-6",
                "shard 102: create on core-2, core-3, core-6; leader core-6"
            ]
        );
    }

    #[test]
    fn a_pool_needs_a_leader_and_enough_zones_of_its_own() {
        let mut report = pooled();
        report.placement.zones = [4, 5].map(|id| (NodeId(id), Region::new("a").unwrap())).into();
        assert!(warnings(&report)[1].contains("fewer zones (2) than replicas (3) in pool gold"));
        report.voters.remove(&ShardId(101));
        assert!(warnings(&report)[2].starts_with("no leader for pool shard 101"));
    }
}
