//! `throng ctl node`: online membership changes and draining of core nodes.

mod file;
mod spare;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;
use throng_protocol::cluster::{ClusterNodes, NewNode, NodeStanding, NodesChange};
use throng_protocol::ids::NodeId;
use tokio::time::sleep;

use super::leaders::core_node;
use crate::cli::admin::Admin;
use crate::cli::cluster_file::{ClusterFile, NodeRecord};
use crate::cli::failure::{Exit, Failure};
use crate::cli::host_port::HostPort;
use crate::cli::tell;

/// Between two looks at how far a change is.
const PAUSE: Duration = Duration::from_millis(250);

/// The subcommands of `throng ctl node`.
#[derive(Debug, Clone, Subcommand)]
pub enum NodeCommand {
    /// List the core nodes and the progress of a membership change
    List(ListArgs),
    /// Add a started, empty core node and wait until it has replicated all data
    Add(AddArgs),
    /// Replace a core node, which may be dead, with a new one
    Replace(ReplaceArgs),
    /// Remove a core node from the cluster
    Remove(RemoveArgs),
    /// Prepare a core node to be stopped: if the cluster can spare it, transfer its leadership away until its next start
    Drain(DrainArgs),
}

/// The arguments of `throng ctl node list`.
#[derive(Debug, Clone, Args)]
pub struct ListArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

/// The arguments shared by all membership changes.
#[derive(Debug, Clone, Args)]
struct Common {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// Only check whether the operation is possible now
    #[arg(long)]
    dry_run: bool,
}

/// The addresses of a new core node.
#[derive(Debug, Clone, Args)]
struct Place {
    /// The new node's cluster address, HOST:PORT
    #[arg(long)]
    address: HostPort,
    /// The new node's health and metrics address, for `throng ctl status`
    #[arg(long)]
    observe: Option<HostPort>,
}

/// The arguments of `throng ctl node add`.
#[derive(Debug, Clone, Args)]
pub struct AddArgs {
    #[command(flatten)]
    common: Common,
    /// The new core node, as `4` or `core-4`
    #[arg(value_parser = core_node)]
    node: u64,
    #[command(flatten)]
    place: Place,
}

/// The arguments of `throng ctl node replace`.
#[derive(Debug, Clone, Args)]
pub struct ReplaceArgs {
    #[command(flatten)]
    common: Common,
    /// Core node to replace, as `3` or `core-3`
    #[arg(value_parser = core_node)]
    node: u64,
    /// The new core node, as `4` or `core-4`
    #[arg(long, value_parser = core_node)]
    with: u64,
    #[command(flatten)]
    place: Place,
}

/// The arguments of `throng ctl node remove`.
#[derive(Debug, Clone, Args)]
pub struct RemoveArgs {
    #[command(flatten)]
    common: Common,
    /// Core node to remove, as `3` or `core-3`
    #[arg(value_parser = core_node)]
    node: u64,
    /// Remove it even if the cluster then tolerates no node failure
    #[arg(long)]
    force: bool,
}

/// The arguments of `throng ctl node drain`.
#[derive(Debug, Clone, Args)]
pub struct DrainArgs {
    #[command(flatten)]
    common: Common,
    /// Core node to drain, as `2` or `core-2`
    #[arg(value_parser = core_node)]
    node: u64,
}

/// Does it.
pub async fn run(command: NodeCommand) -> Result<Exit, Failure> {
    match command {
        NodeCommand::List(args) => list(args).await,
        NodeCommand::Add(AddArgs { common, node, place }) => {
            let change = NodesChange::Add(new_node(node, &place));
            let done = format!(
                "core-{node} has all the data and is a voter; run `throng ctl leaders spread` to give it shards to lead"
            );
            Order::new(common, node, change, done)
                .carry_out(false, Some(place))
                .await
        }
        NodeCommand::Replace(ReplaceArgs {
            common,
            node,
            with,
            place,
        }) => {
            let change = NodesChange::Replace {
                old: NodeId(node),
                new: new_node(with, &place),
            };
            let done = format!(
                "core-{with} has all the data and replaces core-{node}: stop the old node if it runs; its data directory is no longer \
                 needed"
            );
            Order::new(common, with, change, done)
                .carry_out(false, Some(place))
                .await
        }
        NodeCommand::Remove(RemoveArgs { common, node, force }) => {
            let change = NodesChange::Remove(NodeId(node));
            let done = format!(
                "core-{node} is removed from the cluster: stop it, and delete it from `nodes` of the other nodes and edges; its data \
                 directory is no longer needed"
            );
            Order::new(common, node, change, done)
                .carry_out(force, None)
                .await
        }
        NodeCommand::Drain(args) => drain(args).await,
    }
}

fn new_node(node: u64, place: &Place) -> NewNode {
    NewNode {
        node: NodeId(node),
        address: place.address.to_string(),
    }
}

/// A change that an operator wants.
struct Order {
    common: Common,
    /// The node that it is about.
    node: u64,
    change: NodesChange,
    /// What is said when all shards have followed.
    done: String,
}

impl Order {
    fn new(common: Common, node: u64, change: NodesChange, done: String) -> Self {
        Self {
            common,
            node,
            change,
            done,
        }
    }

    async fn carry_out(self, force: bool, place: Option<Place>) -> Result<Exit, Failure> {
        let Common { cluster, dry_run } = self.common;
        let mut file = ClusterFile::read(&cluster)?;
        let admin = Admin::connect(&file).await?;
        let answer = admin.change_nodes(self.change, dry_run, force).await?;
        let seen = answer.map_err(|hindrance| {
            Failure::usage(hindrance.what, format!("core-{}", self.node), hindrance.next)
        })?;
        if dry_run {
            tell::say("dry run: the operation is possible; nothing was changed");
            return Ok(Exit::Holds);
        }
        let comes = place.is_some();
        if let Some(Place { address, .. }) = &place {
            // What the file knew of a former node with this number is over.
            let is_former = |node: &NodeRecord| node.core_id() == Some(self.node) && node.addr != *address;
            file.nodes.retain(|node| !is_former(node));
        }
        let observe = place
            .and_then(|place| place.observe)
            .map(|observe| (self.node, observe));
        file::take_over(&mut file, &cluster, &seen, observe)?;
        // Who comes may lead from now on.
        let admin = Admin::connect(&file).await?;
        let seen = follow(&admin, seen, comes.then_some(self.node)).await?;
        file::take_over(&mut file, &cluster, &seen, None)?;
        tell::say(self.done);
        let nodes: Vec<String> = seen
            .nodes
            .iter()
            .map(|node| format!("core-{}", node.node))
            .collect();
        tell::say(format!("the core nodes are {}", nodes.join(", ")));
        Ok(Exit::Holds)
    }
}

/// Waits until all shards have followed a change, and a node that comes takes part in them. Says how far they are.
async fn follow(admin: &Admin, mut seen: ClusterNodes, comes: Option<u64>) -> Result<ClusterNodes, Failure> {
    let mut said = String::new();
    loop {
        let changing: Vec<String> = seen.changing().map(|node| progress(node, seen.shards)).collect();
        let is_there = |node: &NodeStanding| node.takes_part || comes != Some(node.node.0);
        if changing.is_empty() && seen.nodes.iter().all(is_there) {
            return Ok(seen);
        }
        let now = changing.join("; ");
        if now != said && !now.is_empty() {
            tell::note(&now);
            said = now;
        }
        sleep(PAUSE).await;
        seen = admin.core_nodes().await?;
    }
}

fn progress(node: &NodeStanding, shards: u32) -> String {
    let NodeStanding {
        node,
        address,
        votes,
        answers,
        ..
    } = node;
    let silent = if *answers { "" } else { ", and does not answer" };
    match address {
        Some(_) => format!("core-{node} comes: it has a vote in {votes} of {shards} shards{silent}"),
        None => format!("core-{node} is leaving: it still has a vote in {votes} of {shards} shards"),
    }
}

async fn list(args: ListArgs) -> Result<Exit, Failure> {
    let mut file = ClusterFile::read(&args.cluster)?;
    let seen = Admin::connect(&file).await?.core_nodes().await?;
    file::take_over(&mut file, &args.cluster, &seen, None)?;
    match args.json {
        true => tell::say(serde_json::to_string(&Report::of(&seen)).unwrap_or_default()),
        false => seen
            .nodes
            .iter()
            .for_each(|node| tell::say(line(node, seen.shards))),
    }
    let is_whole = seen.changing().next().is_none() && seen.nodes.iter().all(|node| node.answers);
    Ok(if is_whole { Exit::Holds } else { Exit::Broken })
}

fn line(node: &NodeStanding, shards: u32) -> String {
    let address = node.address.as_deref().unwrap_or("-");
    let wanted = if node.address.is_some() { shards } else { 0 };
    let says = match (node.answers, node.votes == wanted) {
        (true, true) => format!("leads {} of {shards} shards", node.leads),
        (false, true) => "does not answer".to_owned(),
        (_, false) => {
            let text = progress(node, shards);
            text.split_once(' ')
                .map(|(_, text)| text.to_owned())
                .unwrap_or(text)
        }
    };
    format!("{:<8} {address:<24} {says}", format!("core-{}", node.node))
}

/// Has a node lead nothing, if the others can go on without it.
async fn drain(args: DrainArgs) -> Result<Exit, Failure> {
    let Common { cluster, dry_run } = args.common;
    let (name, node) = (format!("core-{}", args.node), NodeId(args.node));
    let file = ClusterFile::read(&cluster)?;
    let admin = Admin::connect(&file).await?;
    let seen = admin.core_nodes().await?;
    if let Some((what, next)) = hindrance(&seen, node) {
        return Err(Failure::usage(what, name, next));
    }
    let problems = spare::problems(&file, &admin, args.node).await;
    if !problems.is_empty() {
        return Err(Failure::usage(
            format!("the cluster cannot spare this node now: {}", problems.join("; ")),
            name,
            "fix these problems first",
        ));
    }
    if dry_run {
        tell::say("dry run: the operation is possible; nothing was changed");
        return Ok(Exit::Holds);
    }
    let kept = admin.drain(node).await?;
    if !kept.is_empty() {
        let shards: Vec<String> = kept.iter().map(ToString::to_string).collect();
        tell::say(format!(
            "leadership of {} was not transferred yet: run this again",
            shards.join(", ")
        ));
        return Ok(Exit::Broken);
    }
    tell::say(format!(
        "{name} is drained and may be stopped; it can lead again after its next start"
    ));
    Ok(Exit::Holds)
}

/// Why a node is still needed, and what to do.
fn hindrance(seen: &ClusterNodes, node: NodeId) -> Option<(String, String)> {
    if !seen.nodes.iter().any(|known| known.node == node) {
        return Some((
            "the cluster has no such core node".to_owned(),
            "`throng ctl node list` lists the core nodes".to_owned(),
        ));
    }
    if seen.nodes.len() == 1 {
        return Some((
            "it is the only core node: stopping it stops the service".to_owned(),
            "add others with `throng ctl node add`, or stop it anyway".to_owned(),
        ));
    }
    if let Some(changing) = seen.changing().next() {
        let next = "wait for the membership change to complete: `throng ctl node list` shows its progress"
            .to_owned();
        return Some((progress(changing, seen.shards), next));
    }
    let silent = seen
        .nodes
        .iter()
        .find(|known| known.node != node && !known.answers)?;
    Some((
        format!(
            "core-{} does not answer, and a second node would be down",
            silent.node
        ),
        format!("start core-{} first, or replace it", silent.node),
    ))
}

#[derive(Debug, Serialize)]
struct Report {
    shards: u32,
    nodes: Vec<NodeReport>,
}

#[derive(Debug, Serialize)]
struct NodeReport {
    id: String,
    /// None for one that leaves.
    address: Option<String>,
    answers: bool,
    /// In how many shards it has a vote.
    votes: u32,
    leads: u32,
}

impl Report {
    fn of(seen: &ClusterNodes) -> Self {
        let node = |node: &NodeStanding| NodeReport {
            id: format!("core-{}", node.node),
            address: node.address.clone(),
            answers: node.answers,
            votes: node.votes,
            leads: node.leads,
        };
        Self {
            shards: seen.shards,
            nodes: seen.nodes.iter().map(node).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u64, is_member: bool, votes: u32, answers: bool) -> NodeStanding {
        NodeStanding {
            node: NodeId(id),
            address: is_member.then(|| format!("127.0.0.1:{}", 7100 + id)),
            answers,
            takes_part: answers,
            votes,
            leads: 5,
        }
    }

    fn seen(nodes: Vec<NodeStanding>) -> ClusterNodes {
        ClusterNodes {
            version: 2,
            shards: 15,
            nodes,
        }
    }

    #[test]
    fn each_node_has_a_line_that_says_how_far_it_is() {
        let lines = [
            (
                node(1, true, 15, true),
                "core-1   127.0.0.1:7101           leads 5 of 15 shards",
            ),
            (
                node(2, true, 15, false),
                "core-2   127.0.0.1:7102           does not answer",
            ),
            (
                node(4, true, 3, true),
                "core-4   127.0.0.1:7104           comes: it has a vote in 3 of 15 shards",
            ),
            (
                node(3, false, 7, true),
                "core-3   -                        is leaving: it still has a vote in 7 of 15 shards",
            ),
        ];
        for (node, text) in lines {
            assert_eq!(line(&node, 15), text);
        }
    }

    #[test]
    fn a_node_is_drained_only_if_the_others_can_go_on() {
        let whole = || {
            vec![
                node(1, true, 15, true),
                node(2, true, 15, true),
                node(3, true, 15, true),
            ]
        };
        assert_eq!(hindrance(&seen(whole()), NodeId(2)), None);
        let word = |nodes, of| hindrance(&seen(nodes), NodeId(of)).expect("a hindrance").0;
        assert!(word(whole(), 7).contains("no such"));
        assert!(word(vec![node(1, true, 15, true)], 1).contains("only core node"));
        let mut away = whole();
        away[2].answers = false;
        assert_eq!(
            hindrance(&seen(away.clone()), NodeId(3)),
            None,
            "it is away itself"
        );
        assert!(word(away, 2).contains("core-3 does not answer"));
        let mut changing = whole();
        changing.push(node(4, true, 1, true));
        assert!(word(changing, 2).contains("core-4 comes"));
    }
}
