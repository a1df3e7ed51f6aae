//! `throng ctl shards`: lists the shards, places their replicas, and adds or closes message shards.

pub(super) mod show;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, value_parser};
use throng_protocol::cluster::{ShardsChange, ShardsReport};
use throng_protocol::ids::{NodeId, PoolId, ShardId};
use throng_protocol::placement::{Plane, SHARDS_PER_PLANE_MAX};
use tokio::time::{Instant, sleep};

use super::leaders::core_node;
use super::pools;
use crate::cli::admin::Admin;
use crate::cli::failure::{Exit, Failure};
use crate::cli::{names, tell};

/// Polling interval for the progress of a change.
pub(super) const PAUSE: Duration = Duration::from_millis(200);

/// How long a change may show no progress before its cause is looked up: longer than a restart.
const STALLED_AFTER: Duration = Duration::from_secs(10);

/// The subcommands of `throng ctl shards`.
#[derive(Debug, Clone, Subcommand)]
pub enum ShardsCommand {
    /// List each shard's nodes and leader, and the moves in progress
    List(ListArgs),
    /// Spread replicas and leaders evenly over the core nodes and their zones, and wait for completion
    Balance {
        #[command(flatten)]
        args: ChangeArgs,
        /// Number of nodes that hold each shard, at least 3; by default it stays as it is
        #[arg(long, value_name = "COUNT")]
        replicas: Option<u32>,
    },
    /// Move one replica of a shard to another core node, and wait for completion
    Move {
        #[command(flatten)]
        args: ChangeArgs,
        /// Shard id
        shard: u32,
        /// Core node that has the replica, as `2` or `core-2`
        #[arg(long, value_name = "NODE", value_parser = core_node)]
        from: u64,
        /// Core node that gets it
        #[arg(long, value_name = "NODE", value_parser = core_node)]
        to: u64,
    },
    /// Add message shards for new channels; existing channels stay, and a shard cannot be removed
    Add {
        #[command(flatten)]
        args: ChangeArgs,
        /// Number of message shards to add
        #[arg(long, value_name = "COUNT", value_parser = value_parser!(u32).range(1..=i64::from(SHARDS_PER_PLANE_MAX - 1)))]
        message: u32,
        /// Put them on the nodes of this pool, and reserve them for its apps and groups
        #[arg(long, value_name = "NAME", value_parser = PoolId::new)]
        pool: Option<PoolId>,
    },
    /// Keep new channels off a message shard; its channels continue to work
    Close {
        #[command(flatten)]
        args: ChangeArgs,
        /// Shard id
        shard: u32,
    },
    /// Let a closed message shard take new channels again
    Open {
        #[command(flatten)]
        args: ChangeArgs,
        /// Shard id
        shard: u32,
    },
}

/// The arguments of all subcommands.
#[derive(Debug, Clone, Args)]
pub struct ListArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

/// The arguments of all changes.
#[derive(Debug, Clone, Args)]
pub struct ChangeArgs {
    #[command(flatten)]
    list: ListArgs,
    /// Print the plan without changing anything
    #[arg(long)]
    dry_run: bool,
}

/// Runs a subcommand.
pub async fn run(command: ShardsCommand) -> Result<Exit, Failure> {
    let set_closed = |shard, closed| ShardsChange::SetClosed {
        shard: ShardId(shard),
        closed,
    };
    match command {
        ShardsCommand::List(args) => list(args, show::table, |report| show::json(report, report)).await,
        ShardsCommand::Balance { args, replicas } => {
            apply(args, |_| ShardsChange::Balance { replicas }).await
        }
        ShardsCommand::Move {
            args,
            shard,
            from,
            to,
        } => {
            let (shard, from, to) = (ShardId(shard), NodeId(from), NodeId(to));
            apply(args, |_| ShardsChange::Move { shard, from, to }).await
        }
        ShardsCommand::Add { args, message, pool } => {
            apply(args, |before| ShardsChange::Add {
                total: message_shards(before).saturating_add(message),
                pool,
            })
            .await
        }
        ShardsCommand::Close { args, shard } => apply(args, |_| set_closed(shard, true)).await,
        ShardsCommand::Open { args, shard } => apply(args, |_| set_closed(shard, false)).await,
    }
}

/// Waits for the end of a committed change, with progress on stderr. Each poll finds the current leader of the meta shard.
pub(in crate::cli) async fn await_shards(
    admin: &Admin,
    change: &ShardsChange,
    mut report: ShardsReport,
) -> Result<ShardsReport, Failure> {
    let (mut reported, mut advised, mut since) = (Vec::new(), String::new(), Instant::now());
    loop {
        let pending = pending(change, &report);
        if pending.is_empty() {
            return Ok(report);
        }
        if pending != reported {
            tell::note(format_args!("waiting for {}", names::shards(&pending)));
            (reported, since) = (pending, Instant::now());
        } else if since.elapsed() > STALLED_AFTER {
            let advice = stall_advice(admin, change).await;
            if advice != advised {
                tell::note(&advice);
            }
            (advised, since) = (advice, Instant::now());
        }
        sleep(PAUSE).await;
        report = admin.shards().await.map_err(|failure| Failure {
            next: format!(
                "{}; the change is committed, and continues by itself",
                failure.next
            ),
            ..failure
        })?;
    }
}

/// Prints the current placement in one of two formats.
pub(super) async fn list(
    args: ListArgs,
    table: fn(&ShardsReport) -> String,
    json: fn(&ShardsReport) -> String,
) -> Result<Exit, Failure> {
    let report = Admin::open(&args.cluster).await?.shards().await?;
    tell::say(match args.json {
        true => json(&report),
        false => table(&report),
    });
    show::warn(&report);
    Ok(Exit::Holds)
}

/// Plans or commits a change, waits for its end, and prints the result.
pub(super) async fn apply(
    args: ChangeArgs,
    change: impl FnOnce(&ShardsReport) -> ShardsChange,
) -> Result<Exit, Failure> {
    let ListArgs { cluster, json } = args.list;
    let admin = Admin::open(&cluster).await?;
    let before = admin.shards().await?;
    let change = change(&before);
    let plan = admin.change_shards(&change, args.dry_run).await?;
    let plan = plan.map_err(|hindrance| Failure::usage(hindrance.what, "the cluster", hindrance.next))?;
    if !json {
        show::plan(&plan).iter().for_each(tell::say);
    }
    show::warn(&plan);
    let to_json = |report: &ShardsReport| match change {
        ShardsChange::Assign { .. } | ShardsChange::Dissolve(_) => pools::json(report),
        _ => show::json(report, &plan),
    };
    if args.dry_run {
        tell::say(match json {
            true => to_json(&plan),
            false => "dry run: the operation is possible; nothing was changed".to_owned(),
        });
        return Ok(Exit::Holds);
    }
    admin.remember(&cluster, |_| ());
    let after = await_shards(&admin, &change, plan.clone()).await?;
    if matches!(change, ShardsChange::Assign { .. }) {
        pools::await_map(&admin, &after).await?;
    }
    if json {
        tell::say(to_json(&after));
    }
    let done = outcome(&change, &after)?;
    if !json {
        let is_same = after.map.version == before.map.version;
        tell::say(done + if is_same { "; nothing was changed" } else { "" });
    }
    Ok(Exit::Holds)
}

/// The number of message shards, including those of pools.
pub(in crate::cli) fn message_shards(report: &ShardsReport) -> u32 {
    let shards = report.map.shards.iter();
    shards.map(|shard| u32::from(shard.plane == Plane::Message)).sum()
}

/// The shards that a change still waits for. A stalled move of another shard does not hold it up.
fn pending(change: &ShardsChange, report: &ShardsReport) -> Vec<ShardId> {
    let moving = report.placement.moving.keys().copied();
    let forming = report.placement.forming.keys().copied();
    match change {
        ShardsChange::Balance { .. } | ShardsChange::Add { .. } => moving.chain(forming).collect(),
        ShardsChange::Move { shard, .. } => moving.filter(|moving| moving == shard).collect(),
        ShardsChange::SetClosed { .. } | ShardsChange::Assign { .. } | ShardsChange::Dissolve(_) => {
            Vec::new()
        }
    }
}

async fn stall_advice(admin: &Admin, change: &ShardsChange) -> String {
    let nodes = admin
        .core_nodes()
        .await
        .map(|seen| seen.nodes)
        .unwrap_or_default();
    let silent: Vec<NodeId> = nodes
        .iter()
        .filter(|node| !node.answers)
        .map(|node| node.node)
        .collect();
    if silent.is_empty() {
        return "`throng ctl node list` shows snapshot transfers, and `throng ctl status` failed replicas"
            .to_owned();
    }
    let alternative = match change {
        ShardsChange::Add { .. } => "or wait until the new shards on it are abandoned",
        _ => "choose another with `throng ctl shards move`, or run `throng ctl node replace`",
    };
    format!(
        "no answer from {}. If the change waits for such a node, start it, {alternative}",
        names::nodes(&silent)
    )
}

/// Describes a change that has ended. It fails if the cluster abandoned it, or another operator overrode it.
pub(in crate::cli) fn outcome(change: &ShardsChange, after: &ShardsReport) -> Result<String, Failure> {
    let failed = |what: &str, next: &str| Failure {
        exit: Exit::Broken,
        ..Failure::new(what, "the cluster", next)
    };
    let overridden = || {
        failed(
            "another change has overridden this one",
            "check `throng ctl shards list`",
        )
    };
    match *change {
        ShardsChange::Balance { replicas } if replicas.is_some() && replicas != after.placement.replicas => {
            Err(overridden())
        }
        ShardsChange::Balance { .. } => Ok(format!("the shards are balanced: {}", show::factor(after))),
        ShardsChange::Move { shard, to, .. } => {
            let moved = after.map.shard(shard).filter(|info| info.voters.contains(&to));
            Ok(format!(
                "shard {shard} is on {}",
                names::nodes(&moved.ok_or_else(overridden)?.voters)
            ))
        }
        ShardsChange::Add { total, .. } => match message_shards(after) {
            count if count >= total => Ok(format!("the cluster has {count} message shards")),
            count => Err(failed(
                &format!(
                    "new shards did not form in time: the cluster has {count} message shards, not {total}"
                ),
                "check `throng ctl status`, and add the missing number",
            )),
        },
        ShardsChange::Assign { ref tenant, .. } => Ok(pools::destination(&after.placement, tenant)),
        ShardsChange::Dissolve(ref pool) => Ok(format!(
            "pool {pool} is dissolved, and its shards are shared and closed: run `throng ctl shards balance`, then remove its nodes \
             or change their setting `pool`"
        )),
        ShardsChange::SetClosed { shard, closed: true } => {
            Ok(format!("shard {shard} is closed to new channels"))
        }
        ShardsChange::SetClosed { shard, closed: false } => {
            Ok(format!("shard {shard} is open to new channels"))
        }
    }
}

#[cfg(test)]
pub(in crate::cli) mod tests {
    use throng_protocol::placement::{ClusterMap, NodeInfo, NodeRole};

    use super::*;

    /// Six nodes: 1 to 3 vote in shards 0 and 1, and 4 to 6 in shard 101.
    pub fn six_nodes() -> ShardsReport {
        let node = |id| NodeInfo {
            id: NodeId(id),
            address: String::new(),
        };
        let mut report = ShardsReport {
            map: ClusterMap::initial((1..=6).map(node).collect(), (1, 1, 0), 3),
            ..ShardsReport::default()
        };
        report.placement.replicas = Some(3);
        for (shard, voters) in report.map.shards.iter_mut().zip([1..=3, 1..=3, 4..=6]) {
            shard.voters = voters.map(NodeId).collect();
            report.voters.insert(shard.id, shard.voters.clone());
        }
        report
    }

    /// The same with nodes 4 to 6 and shard 101 in the pool `gold`.
    pub fn pooled() -> ShardsReport {
        let (mut report, gold) = (six_nodes(), PoolId::new("gold").unwrap());
        report.placement.roles = [4, 5, 6]
            .map(|id| (NodeId(id), NodeRole::Pool(gold.clone())))
            .into();
        report.placement.pools.insert(ShardId(101), gold);
        report
    }

    /// The six nodes while shard 101 moves from node 6 to node 1.
    pub fn moving() -> ShardsReport {
        let mut report = six_nodes();
        report
            .placement
            .moving
            .insert(ShardId(101), report.map.shards[2].voters.clone());
        report.map.shards[2].voters[2] = NodeId(1);
        report
    }

    #[test]
    fn an_abandoned_or_overridden_change_is_a_failure() {
        let moved = ShardsChange::Move {
            shard: ShardId(101),
            from: NodeId(6),
            to: NodeId(1),
        };
        assert_eq!(pending(&moved, &moving()), [ShardId(101)]);
        assert_eq!(
            outcome(&moved, &moving()).unwrap(),
            "shard 101 is on core-1, core-4, core-5"
        );
        for change in [
            moved,
            ShardsChange::Add { total: 2, pool: None },
            ShardsChange::Balance { replicas: Some(5) },
        ] {
            assert_eq!(outcome(&change, &six_nodes()).unwrap_err().exit, Exit::Broken);
        }
    }
}
