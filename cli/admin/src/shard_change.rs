//! Waits for a change of the shards' placement, and describes its outcome.

use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_core::safety::Model;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::cluster::{ShardsChange, ShardsReport};
use throng_protocol::ids::{NodeId, PoolId, ShardId};
use throng_protocol::placement::{Placement, Plane, Tenant};
use tokio::time::{Instant, sleep};

use crate::client::Admin;
#[doc(hidden)]
pub use crate::compat::shard_change::*;
use crate::names;

/// Polling interval for the progress of a change.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long a change may show no progress before its cause is looked up: longer than a restart.
const STALLED_AFTER: Duration = Duration::from_secs(10);

/// Waits for the end of a committed change, with progress on stderr. Each poll finds the current leader of the meta shard.
pub fn await_shards<'a>(
    admin: &'a Admin,
    change: &'a ShardsChange,
    mut report: ShardsReport,
) -> BoxFuture<'a, Result<ShardsReport, Failure>> {
    Box::pin(async move {
        let mut reported = Vec::new();
        let mut last_hint = String::new();
        let mut since = Instant::now();
        loop {
            let pending = pending(change, &report);
            if pending.is_empty() {
                return Ok(report);
            }
            if pending != reported {
                output::note(format_args!("waiting for {}", names::shards(&pending)));
                reported = pending;
                since = Instant::now();
            } else if since.elapsed() > STALLED_AFTER {
                let hint = stall_hint(admin, change).await;
                if hint != last_hint {
                    output::note(&hint);
                }
                last_hint = hint;
                since = Instant::now();
            }
            sleep(POLL_INTERVAL).await;
            report = admin.shards().await.map_err(|failure| Failure {
                next: format!(
                    "{}; the change is committed, and continues by itself",
                    failure.next
                ),
                ..failure
            })?;
        }
    })
}

/// The number of message shards, including those of pools.
pub fn message_shards(report: &ShardsReport) -> u32 {
    let shards = report.map.shards.iter();
    shards.map(|shard| u32::from(shard.plane == Plane::Message)).sum()
}

/// Describes a change that has ended. It fails if the cluster abandoned it, or another operator overrode it.
pub fn outcome(change: &ShardsChange, after: &ShardsReport) -> Result<String, Failure> {
    let failed = |message: &str, next: &str| Failure {
        exit: Exit::Broken,
        ..Failure::new(message, "the cluster", next)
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
        ShardsChange::Balance { .. } => {
            let misplaced = Model::of_plan(after).violating_roles();
            let shards = after.map.shards.iter().map(|shard| shard.id);
            let left: Vec<ShardId> = shards
                .filter(|shard| misplaced.contains(shard) || after.has_lost_quorum(*shard))
                .collect();
            Ok(if left.is_empty() {
                format!("the shards are balanced: {}", replication_factor(after))
            } else {
                format!(
                    "the shards are balanced, except {}, whose pool lacks nodes or a quorum",
                    names::shards(&left)
                )
            })
        }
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
        ShardsChange::Assign { ref tenant, ref pool } => {
            let is_in_pool =
                |shard: &ShardId| pool.is_some() && after.placement.pools.get(shard) == pool.as_ref();
            let caveat = if Model::of_plan(after).violating_roles().iter().any(is_in_pool) {
                ". The pool is not isolated yet: its shards are on other nodes"
            } else {
                ""
            };
            Ok(destination(&after.placement, tenant) + caveat)
        }
        ShardsChange::Dissolve(ref pool) => Ok(format!(
            "pool {pool} is dissolved, and its shards are shared and closed: run `throng ctl shards balance`, then remove its nodes \
             or change their setting `pool`"
        )),
        ShardsChange::SetClosed { shard, closed: true } => {
            Ok(format!("shard {shard} is closed to new channels"))
        }
        ShardsChange::SetClosed { shard, closed: false } if after.sizes.full.contains(&shard) => Ok(format!(
            "shard {shard} is open, but new channels avoid it while its size is above `storage.shard_full_bytes`"
        )),
        ShardsChange::SetClosed { shard, closed: false } => {
            Ok(format!("shard {shard} is open to new channels"))
        }
    }
}

/// The replication factor, in words.
pub fn replication_factor(report: &ShardsReport) -> String {
    let lacks =
        |replicas: u32| (report.map.shards.iter()).any(|shard| shard.voters.len() < replicas as usize);
    match report.placement.replicas {
        Some(replicas) => format!(
            "each shard {} on {replicas} of {} core nodes",
            if lacks(replicas) { "should be" } else { "is" },
            report.map.nodes.len()
        ),
        None => "every core node holds every shard".to_owned(),
    }
}

/// Describes where a tenant's new channels go. An unassigned group follows its app.
pub fn destination(placement: &Placement, tenant: &Tenant) -> String {
    let pool = match &tenant.group {
        Some(group) => placement.pool_of(&tenant.app, group),
        None => placement.tenants.get(tenant),
    };
    let target = pool.map_or_else(|| "the shared shards".to_owned(), |pool| format!("pool {pool}"));
    let overrides =
        |(other, assigned_pool): (&Tenant, &PoolId)| other.app == tenant.app && Some(assigned_pool) != pool;
    let except = if tenant.group.is_none() && placement.tenants.iter().any(overrides) {
        ", except in groups with their own assignment"
    } else {
        ""
    };
    format!("new channels of {tenant} go to {target}{except}; existing channels stay where they are")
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

async fn stall_hint(admin: &Admin, change: &ShardsChange) -> String {
    let nodes = admin
        .core_nodes()
        .await
        .map(|view| view.nodes)
        .unwrap_or_default();
    let unreachable: Vec<NodeId> = nodes
        .iter()
        .filter(|node| !node.answers)
        .map(|node| node.node)
        .collect();
    if unreachable.is_empty() {
        return "`throng ctl node list` shows snapshot transfers, and `throng ctl status` failed replicas"
            .to_owned();
    }
    let alternative = match change {
        ShardsChange::Add { .. } => "or wait until the new shards on it are abandoned",
        _ => "choose another with `throng ctl shards move`, or run `throng ctl node replace`",
    };
    format!(
        "no answer from {}. If the change waits for such a node, start it, {alternative}",
        names::nodes(&unreachable)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{moving, pooled, six_nodes};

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

    #[test]
    fn a_balance_does_not_claim_the_shard_of_a_pool_without_nodes() {
        let (mut report, balance) = (pooled(), ShardsChange::Balance { replicas: None });
        assert!(!outcome(&balance, &report).unwrap().contains("except"));
        report.placement.roles.clear();
        assert!(outcome(&balance, &report).unwrap().contains("except shard 101"));
    }
}
