//! `throng ctl status`: cluster health and suggested fixes.

mod overload;
mod safety;
mod sizes;
mod storage;
mod symptoms;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use throng_admin::Admin;
use throng_admin::health::Health;
use throng_admin::probe::query_all;
use throng_admin::process_info::ProcessInfo;
use throng_admin::verdict::{ClusterView, Core, Edge, Outage, Verdict};
use throng_core::safety::Model;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::cluster::ClusterIdentity;
use throng_protocol::ids::NodeId;
use throng_protocol::model::ClusterVersion;

use self::overload::Overload;
use self::safety::{NodeSafety, Safety};
use self::sizes::ShardSize;
use crate::roles::{self, RoleFields};
use crate::shards::show;

/// The status must not wait for an election of the meta shard, which stores the claim.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(2);

/// The arguments of `throng ctl status`.
#[derive(Debug, Clone, clap::Args)]
pub struct StatusArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// Also list every replica: leader, term, last log index, applied index, size and any failure
    #[arg(long)]
    shards: bool,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Serialize)]
struct ShardLine {
    node: u64,
    shard: u32,
    leader: Option<u64>,
    term: u64,
    last_log: u64,
    applied: u64,
    /// `None` if the node does not report it.
    bytes: Option<u64>,
    /// The progress in percent, while the replica seals a backlog of old history.
    sealing_percent: Option<u8>,
    failed: Option<String>,
    /// Whether `failed` describes a waiting replica rather than a stopped one.
    #[serde(skip)]
    waits: bool,
}

#[derive(Debug, Serialize)]
struct NodeLine {
    id: String,
    address: String,
    /// `None` if the node has no region, or its metrics are unavailable.
    region: Option<String>,
    /// The release; `None` if the node's metrics are unavailable or lack it.
    version: Option<String>,
    commit: Option<String>,
    wire: Option<u16>,
    answers: bool,
    /// Cause and remedy, if it has the data of another cluster or incarnation.
    wrong_data: Option<String>,
    leads: usize,
    /// Absent if no node reports a map.
    #[serde(flatten)]
    role: Option<RoleFields>,
    #[serde(flatten)]
    safety: NodeSafety,
}

#[derive(Debug, Serialize)]
struct EdgeLine {
    id: String,
    address: String,
    /// `None` if the edge has no region, or its metrics are unavailable.
    region: Option<String>,
    version: Option<String>,
    commit: Option<String>,
    wire: Option<u16>,
    /// `None` if `cluster.json` has no `observe` address for the edge.
    ready: Option<bool>,
    missing: Option<String>,
    clients: Option<u64>,
}

#[derive(Debug, Serialize)]
struct Status {
    unreachable: Vec<String>,
    shards: Vec<ShardLine>,
    shard_sizes: Vec<ShardSize>,
    /// Whether all shards are available to clients; `None` if the reachable processes cannot determine that.
    serves: Option<bool>,
    verdict: String,
    problems: Vec<String>,
    /// The queues that shed work, worst first. They are also among the problems, but do not affect the exit code.
    overloads: Vec<Overload>,
    /// The shards without a leader, including those of which no replica is reachable.
    unavailable_shards: Vec<u32>,
    /// The unavailable shards by plane and pool, once the cluster has a replication factor.
    outages: Vec<serde_json::Value>,
    /// Drains, full pools, late channels, unclaimed files, storage risks, and placements that defeat zones, planes or pools. They do not
    /// affect the exit code.
    warnings: Vec<String>,
    #[serde(flatten)]
    safety: Safety,
    /// The highest cluster version that a core node reports.
    level: Option<u16>,
    /// Like `incarnation`, this is `None` if no reachable node reports it.
    cluster_id: Option<String>,
    incarnation: Option<u32>,
    nodes: Vec<NodeLine>,
    edges: Vec<EdgeLine>,
    /// Core nodes of `cluster.json` that were removed from the cluster or left out of a recovery.
    not_members: Vec<String>,
}

/// Queries all processes, and prints the diagnosis.
pub async fn run(args: StatusArgs) -> Result<Exit, Failure> {
    let admin = Admin::open(&args.cluster).await?;
    let late = crate::edge::late_channels(admin.file());
    let (mut view, late) = tokio::join!(query_all(admin.file(), &admin), late);
    // A node that has left the cluster is expected to be down, and counts for no quorum.
    let runs = |core: &Core| core.status.is_some() || core.untrusted.is_some() || core.stranger.is_some();
    view.cores.retain(|core| !admin.is_removed(core.id) || runs(core));
    let model = view.model();
    let mut status = status(&view, &model, admin.identity(), late);
    let claim = pending_claim(&admin, &status).await;
    status.warnings.extend(claim);
    let removed = admin.file().cores().filter(|(id, _)| admin.is_removed(*id));
    status.not_members = removed.map(|(_, node)| node.id.clone()).collect();
    if args.json {
        output::print(serde_json::to_string(&status).unwrap_or_default());
    } else {
        let is_recovered = admin.identity().is_some_and(ClusterIdentity::is_recovered);
        output::print(text(&view, &model, &status, is_recovered, args.shards));
    }
    // The exit code reflects only the core nodes, because edges come and go.
    let is_complete = status.unreachable.is_empty()
        && status.unavailable_shards.is_empty()
        && view
            .stable_replicas()
            .replicas()
            .all(|(_, replica)| replica.leader.is_some() && replica.failed.is_none());
    Ok(if is_complete { Exit::Holds } else { Exit::Broken })
}

/// A warning if the cluster was restored, and has not claimed its files since.
async fn pending_claim(admin: &Admin, status: &Status) -> Option<String> {
    let is_older = status
        .level
        .is_some_and(|level| level < ClusterVersion::V4.number());
    if is_older || !status.unavailable_shards.is_empty() {
        return None;
    }
    let is_claimed = tokio::time::timeout(CLAIM_TIMEOUT, admin.file_ownership(false)).await;
    let warning = "this restored cluster deletes no attachments: run `throng ctl files claim`, unless it is a copy that shares the \
                   original's file store";
    matches!(is_claimed, Ok(Ok(false))).then(|| warning.to_owned())
}

fn status(
    view: &ClusterView,
    model: &Model,
    identity: Option<ClusterIdentity>,
    late_channels: Vec<String>,
) -> Status {
    let is_recovered = view.declared.is_some() && identity.is_some_and(ClusterIdentity::is_recovered);
    let warnings = model
        .after_recovery()
        .filter(|_| is_recovered)
        .into_iter()
        .chain(model.warnings());
    let overloads = overloads(view);
    let verdict = verdict(view, !overloads.is_empty(), !late_channels.is_empty());
    let outages = view.outages();
    let unreachable = view.cores.iter().filter(|core| core.status.is_none());
    let shards = view.cores.iter().flat_map(|core| {
        let shards = core.status.iter().flat_map(|status| &status.shards);
        let directory = view.directories.get(&NodeId(core.id));
        let overview = directory.and_then(|directory| directory.overview.as_ref());
        shards.map(move |shard| ShardLine {
            node: core.id,
            shard: shard.shard.0,
            leader: shard.leader.map(|leader| leader.0),
            term: shard.term,
            last_log: shard.last_log,
            applied: shard.applied,
            bytes: overview.and_then(|overview| overview.shard_bytes.get(&shard.shard).copied()),
            sealing_percent: overview.and_then(|overview| overview.sealing.get(&shard.shard).copied()),
            failed: shard.failed.clone(),
            waits: shard.waiting_for().is_some(),
        })
    });
    Status {
        unreachable: unreachable
            .map(|core| format!("{} ({})", core.name, core.address))
            .collect(),
        shards: shards.collect(),
        shard_sizes: sizes::json(&model.report),
        serves: verdict.serves,
        verdict: verdict.text,
        problems: outages
            .iter()
            .map(ToString::to_string)
            .chain(overload::problems(&overloads))
            .chain(verdict.problems)
            .collect(),
        overloads,
        unavailable_shards: view.unavailable().iter().map(|shard| shard.0).collect(),
        outages: outages.iter().map(Outage::json).collect(),
        warnings: warnings
            .map(|warning| warning.to_string())
            .chain(late_channels)
            .chain(
                view.cores
                    .iter()
                    .flat_map(|core| storage::warnings(&core.name, &core.about)),
            )
            .collect(),
        safety: Safety::new(view, model),
        level: view.cores.iter().filter_map(|core| core.about.level).max(),
        cluster_id: identity.map(|identity| identity.id().to_string()),
        incarnation: identity.map(ClusterIdentity::incarnation),
        nodes: view
            .cores
            .iter()
            .map(|core| node_line(core, view, model))
            .collect(),
        edges: view.edges.iter().map(edge_line).collect(),
        not_members: Vec::new(),
    }
}

/// Adds the processes' symptoms to the diagnosis, and corrects a summary that would hide them, an overload or a late channel.
fn verdict(view: &ClusterView, is_overloaded: bool, is_late: bool) -> Verdict {
    let mut verdict = view.verdict();
    let symptoms = symptoms::problems(processes(view));
    let is_served = verdict.serves.unwrap_or(verdict.problems.is_empty());
    if is_served && is_overloaded {
        "the cluster is overloaded, and refuses some requests:".clone_into(&mut verdict.text);
    } else if is_served && (is_late || !symptoms.is_empty()) {
        let subject = verdict
            .serves
            .map_or("the core is available", |_| "clients are served");
        verdict.text = format!("{subject}, but there are problems:");
    }
    verdict.problems.extend(symptoms);
    verdict
}

fn processes(view: &ClusterView) -> impl Iterator<Item = (&String, &ProcessInfo)> + Clone {
    let cores = view.cores.iter().map(|core| (&core.name, &core.about));
    cores.chain(view.edges.iter().map(|edge| (&edge.name, &edge.about)))
}

/// A core node reports its refusals with its status too, so it needs no reachable `observe` address.
fn overloads(view: &ClusterView) -> Vec<Overload> {
    let cores = view.cores.iter().map(|core| match &core.status {
        Some(status) => (&core.name, &status.recently_shed),
        None => (&core.name, &core.about.recently_shed),
    });
    let edges = view
        .edges
        .iter()
        .map(|edge| (&edge.name, &edge.about.recently_shed));
    overload::find(cores.chain(edges))
}

fn node_line(core: &Core, view: &ClusterView, model: &Model) -> NodeLine {
    NodeLine {
        id: core.name.clone(),
        address: core.address.clone(),
        region: core.about.region.clone(),
        version: core.about.version.clone(),
        commit: core.about.commit.clone(),
        wire: core.about.wire,
        answers: core.status.is_some(),
        wrong_data: core.stranger.clone(),
        leads: core.leader_count(),
        role: view
            .declared
            .as_ref()
            .map(|report| RoleFields::new(&report.placement, NodeId(core.id))),
        safety: NodeSafety::new(view, model, NodeId(core.id)),
    }
}

fn edge_line(edge: &Edge) -> EdgeLine {
    let (ready, missing, clients) = match &edge.health {
        Health::Unasked => (None, None, None),
        Health::Silent => (Some(false), Some("it does not answer".to_owned()), None),
        Health::Told { missing, clients, .. } => (Some(missing.is_none()), missing.clone(), *clients),
    };
    EdgeLine {
        id: edge.name.clone(),
        address: edge.address.clone(),
        region: edge.about.region.clone(),
        version: edge.about.version.clone(),
        commit: edge.about.commit.clone(),
        wire: edge.about.wire,
        ready,
        missing,
        clients,
    }
}

/// Renders the verdict, the problems with their fixes, and a line for each process.
fn text(view: &ClusterView, model: &Model, status: &Status, is_recovered: bool, shards: bool) -> String {
    let mut lines = vec![status.verdict.clone()];
    lines.extend(status.problems.iter().map(|problem| format!("  {problem}")));
    lines.extend(
        status
            .warnings
            .iter()
            .map(|warning| format!("  warning: {warning}")),
    );
    if !status.not_members.is_empty() {
        lines.push(format!(
            "  not in the cluster: {}. To bring a node back, start it on an empty data directory and run `throng ctl node add`; to \
             forget it, run `throng ctl node refresh`",
            status.not_members.join(", ")
        ));
    }
    lines.push(String::new());
    let row = |name: &str, address: &str, info: &ProcessInfo, summary: String| {
        let region = info.region.as_ref();
        let region = region.map_or_else(String::new, |region| format!(", in {region:?}"));
        format!("{name:<8} {address:<22} {summary}{region}")
    };
    for (core, line) in view.cores.iter().zip(&status.nodes) {
        let state = format!(
            "{core}{}",
            roles::suffix(&model.report.placement, NodeId(core.id))
        );
        lines.push(row(&core.name, &core.address, &core.about, state) + line.safety.suffix());
    }
    for edge in &view.edges {
        lines.push(row(&edge.name, &edge.address, &edge.about, edge.to_string()));
    }
    lines.extend(sizes::lines(&model.report));
    let progress = |line: &ShardLine| Some((line.node, line.shard, line.sealing_percent?));
    let sealing: Vec<_> = status.shards.iter().filter_map(progress).collect();
    lines.extend(storage::sealing_lines(&sealing));
    lines.extend(status.safety.lines(model, is_recovered));
    let identity = status.cluster_id.as_ref().zip(status.incarnation);
    lines.extend(identity.map(|(id, incarnation)| format!("cluster {id}, incarnation {incarnation}")));
    lines.extend(releases(view, status.level));
    if shards {
        lines.push(String::new());
        lines.extend(status.shards.iter().map(shard_line));
    }
    lines.join("\n")
}

/// The build of the nodes, or the nodes of each build, if any of them reports one.
fn releases(view: &ClusterView, level: Option<u16>) -> Option<String> {
    let all = processes(view);
    let is_complete = all.clone().all(|(_, info)| info.heard);
    let mut builds: BTreeMap<Option<String>, Vec<&str>> = BTreeMap::new();
    for (name, info) in all.filter(|(_, info)| info.heard) {
        builds.entry(build(info)).or_default().push(name.as_str());
    }
    let release = builds.keys().flatten().next()?;
    if builds.len() > 1 {
        let mut text = "the nodes may run different releases: see `throng ctl upgrade`".to_owned();
        for (release, names) in &builds {
            let release = release.as_deref().unwrap_or("an unknown release");
            text += &format!("\n  {release}: {}", names.join(", "));
        }
        return Some(text);
    }
    let level = level.map_or_else(String::new, |level| format!(", at level {level}"));
    Some(if is_complete {
        format!("all run {release}{level}")
    } else {
        format!("all nodes whose metrics are reachable run {release}{level}")
    })
}

/// `None` for a node of the first release, which reports no wire version.
fn build(info: &ProcessInfo) -> Option<String> {
    let release = format!("throng {} (wire {})", info.version.as_ref()?, info.wire?);
    Some(match &info.commit {
        Some(commit) => format!("{release} commit {commit}"),
        None => release,
    })
}

fn shard_line(line: &ShardLine) -> String {
    let leader = line
        .leader
        .map_or_else(|| "none".to_owned(), |leader| leader.to_string());
    let failed = match (&line.failed, line.waits) {
        (None, _) => String::new(),
        (Some(reason), true) => format!(" {reason}"),
        (Some(reason), false) => format!(" STOPPED: {reason}"),
    };
    format!(
        "core-{} shard {:<4} leader {leader:<5} term {:<5} log {:<9} applied {:<9} size {}{failed}",
        line.node,
        line.shard,
        line.term,
        line.last_log,
        line.applied,
        show::size(line.bytes)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_is_attributed_to_all_nodes_only_if_each_reports_it() {
        let known = ProcessInfo {
            heard: true,
            version: Some("0.1.0".to_owned()),
            wire: Some(11),
            ..ProcessInfo::default()
        };
        let with_core = |info| {
            let core = Core {
                id: 1,
                name: "core-1".to_owned(),
                address: String::new(),
                status: None,
                untrusted: None,
                stranger: None,
                about: info,
                too_far: None,
            };
            let edge = Edge {
                name: "edge-1".to_owned(),
                address: String::new(),
                health: Health::Unasked,
                about: known.clone(),
            };
            releases(
                &ClusterView {
                    cores: vec![core],
                    edges: vec![edge],
                    ..ClusterView::default()
                },
                Some(3),
            )
            .expect("a line")
        };
        assert_eq!(
            with_core(known.clone()),
            "all run throng 0.1.0 (wire 11), at level 3"
        );
        assert_eq!(
            with_core(ProcessInfo::default()),
            "all nodes whose metrics are reachable run throng 0.1.0 (wire 11), at level 3"
        );
        let rebuilt =
            ProcessInfo::read("throng_build_info{version=\"0.1.0\",wire=\"11\",commit=\"abc\"} 1\n");
        assert_eq!(
            with_core(rebuilt).lines().skip(1).collect::<Vec<_>>(),
            [
                "  throng 0.1.0 (wire 11): edge-1",
                "  throng 0.1.0 (wire 11) commit abc: core-1"
            ]
        );
    }
}
