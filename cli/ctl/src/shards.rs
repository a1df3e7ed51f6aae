//! `throng ctl shards`: lists the shards, places their replicas, and adds or closes message shards.

pub mod show;

use std::path::PathBuf;

use clap::{Args, Subcommand, value_parser};
use throng_admin::Admin;
use throng_admin::shard_change::{await_shards, message_shards, outcome};
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::cluster::{ShardsChange, ShardsReport};
use throng_protocol::ids::{NodeId, PoolId, ShardId};
use throng_protocol::placement::SHARDS_PER_PLANE_MAX;

use super::leaders::core_node;
use super::pools;

/// The subcommands of `throng ctl shards`.
#[derive(Debug, Clone, Subcommand)]
pub enum ShardsCommand {
    /// List each shard's nodes, leader and size, and the moves in progress
    List(ListArgs),
    /// Spread replicas, bytes and leaders evenly over the core nodes and their zones, and wait for completion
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

/// Prints the current placement in one of two formats.
pub(super) async fn list(
    args: ListArgs,
    table: fn(&ShardsReport) -> String,
    json: fn(&ShardsReport) -> String,
) -> Result<Exit, Failure> {
    let report = Admin::open(&args.cluster).await?.shards().await?;
    output::print(if args.json { json(&report) } else { table(&report) });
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
    let plan = plan.map_err(|failure| Failure::usage(failure.what, "the cluster", failure.next))?;
    if !json {
        show::plan(&plan).iter().for_each(output::print);
    }
    show::warn(&plan);
    let to_json = |report: &ShardsReport| match change {
        ShardsChange::Assign { .. } | ShardsChange::Dissolve(_) => pools::json(report),
        _ => show::json(report, &plan),
    };
    if args.dry_run {
        output::print(if json {
            to_json(&plan)
        } else {
            "dry run: the operation is possible; nothing was changed".to_owned()
        });
        return Ok(Exit::Holds);
    }
    admin.try_update_file(&cluster, |_| ());
    let after = await_shards(&admin, &change, plan.clone()).await?;
    if matches!(change, ShardsChange::Assign { .. }) {
        pools::await_map(&admin, &after).await?;
    }
    if json {
        output::print(to_json(&after));
    }
    let done = outcome(&change, &after)?;
    if !json {
        let is_same = after.map.version == before.map.version;
        output::print(done + if is_same { "; nothing was changed" } else { "" });
    }
    Ok(Exit::Holds)
}
