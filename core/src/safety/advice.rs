//! The remedies that depend on placement, and the choice among them.

use std::collections::BTreeSet;
use std::fmt;

use throng_protocol::cluster::{NodeState, PreconditionFailure};
use throng_protocol::ids::{NodeId, PoolId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{ClusterMap, META_SHARD};

use super::{Fault, Model, is_majority, names};

const RESTORE_BACKUP: &str = "if you have a repository, first try `throng ctl backup --incremental REPO`, which may not need the \
                              damaged data. Then stop all core nodes, move their stores aside and keep them, and restore a backup with \
                              `throng ctl recover --copy BACKUP` (docs/operate/backup.md#restore-a-backup)";

/// An operator's next step. `core/src/cluster/membership/advice_tests.rs` follows each kind, or names the test that does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advice {
    /// Start nodes that are down.
    Start(Vec<NodeId>),
    /// Start nodes that are down, and that cannot be replaced because a shard has no quorum.
    StartOrRecover(Vec<NodeId>),
    /// Raise the cluster version.
    FinishUpgrade,
    /// Wait for nodes that run but have a problem.
    AwaitReady(Vec<NodeId>),
    /// Restart drained nodes.
    EndDrain(Vec<NodeId>),
    /// Grow the cluster, or a pool, to this many nodes.
    AddNodes { total: u32, pool: Option<PoolId> },
    /// Give a pool its first shard.
    AddShard(PoolId),
    /// Add a message shard beside the full ones of a pool, or of none.
    AddCapacity(Option<PoolId>),
    /// Balance the shards, with a replication factor if none is set.
    Balance { replicas: Option<u32> },
    /// Correct the zones of the nodes, and balance if the cluster has a replication factor.
    SetZones { then_balance: bool },
    /// Recover single shards online.
    RecoverShards {
        shards: Vec<ShardId>,
        lost: Vec<NodeId>,
        needs_backup: bool,
    },
    /// Let a recovery of single shards end.
    FinishRecovery,
    /// Recover a cluster whose shards are spread, from a gathered backup.
    BackUpAndRestore { is_partial: bool },
    /// Recover a cluster from the store of one node, which has every shard.
    RecoverNode(Option<NodeId>),
    /// Restore the cluster from a backup, because the only node with data has lost a replica.
    RestoreBackup,
    /// The observer's map is missing or may be outdated, so `ctl status` must choose the recovery.
    AskStatus,
}

/// A failed check or a warning, with its remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub what: String,
    pub next: Advice,
}

impl From<Problem> for PreconditionFailure {
    fn from(Problem { what, next }: Problem) -> Self {
        let next = next.to_string();
        Self { what, next }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.what, self.next)
    }
}

fn add_capacity(f: &mut fmt::Formatter<'_>, pool: Option<&PoolId>) -> fmt::Result {
    let flag = pool.map(|pool| format!(" --pool {pool}")).unwrap_or_default();
    write!(
        f,
        "run `throng ctl shards add --message 1{flag}`, or raise `storage.shard_full_bytes`"
    )
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start(nodes) => write!(
                f,
                "start {}, or replace a node that is lost for good with `throng ctl node replace`",
                names::nodes(nodes)
            ),
            Self::StartOrRecover(nodes) => write!(
                f,
                "start {}; if their data is lost for good, {}",
                names::nodes(nodes),
                Self::AskStatus
            ),
            Self::FinishUpgrade => {
                f.write_str("run `throng ctl upgrade finish`: this cluster version cannot place shards")
            }
            Self::AwaitReady(nodes) => write!(
                f,
                "fix or wait for {}: `throng ctl status` gives the reason",
                names::nodes(nodes)
            ),
            Self::EndDrain(nodes) => write!(
                f,
                "restart {}, which ends the drain, and wait for `ready` at /readyz",
                names::nodes(nodes)
            ),
            Self::AddNodes { total, pool } => {
                let owner = pool
                    .as_ref()
                    .map_or_else(|| "the cluster".to_owned(), |pool| format!("pool {pool}"));
                write!(f, "give {owner} {total} nodes with `throng ctl node add`")
            }
            Self::AddShard(pool) => write!(
                f,
                "run `throng ctl shards add --message 1 --pool {pool}`, or remove its nodes"
            ),
            Self::AddCapacity(pool) => add_capacity(f, pool.as_ref()),
            Self::Balance { replicas } => {
                let flag = replicas
                    .map(|count| format!(" --replicas {count}"))
                    .unwrap_or_default();
                write!(
                    f,
                    "with all nodes up and none drained, run `throng ctl shards balance{flag}`"
                )
            }
            Self::SetZones { then_balance } => {
                f.write_str("spread the core nodes evenly over three or more zones, and set `zone` on each")?;
                f.write_str(if *then_balance {
                    ", then run `throng ctl shards balance`"
                } else {
                    ""
                })
            }
            Self::RecoverShards {
                shards,
                lost,
                needs_backup,
            } => f.write_str(&recover_shards(shards, lost, *needs_backup)),
            Self::FinishRecovery => {
                f.write_str("wait, or repeat `throng ctl recover --shard` if it was interrupted")
            }
            Self::BackUpAndRestore { is_partial } => f.write_str(&back_up_and_restore(*is_partial)),
            Self::RecoverNode(node) => f.write_str(&recover_node(*node)),
            Self::RestoreBackup => f.write_str(RESTORE_BACKUP),
            Self::AskStatus => f.write_str(
                "run `throng ctl status` before you stop any node: it names the recovery that fits",
            ),
        }
    }
}

fn recover_shards(shards: &[ShardId], lost: &[NodeId], needs_backup: bool) -> String {
    let shards: Vec<String> = shards.iter().map(ToString::to_string).collect();
    let ids: Vec<String> = lost.iter().map(ToString::to_string).collect();
    format!(
        "make sure that {} are stopped, keep the other nodes running, and run `throng ctl recover --shard {} --lost {}{}` \
         (docs/operate/backup.md#recover-a-lost-shard)",
        names::nodes(lost),
        shards.join(","),
        ids.join(","),
        if needs_backup { " --from BACKUP" } else { "" }
    )
}

fn recover_node(node: Option<NodeId>) -> String {
    let node = node.map_or_else(
        || "the one with the newest data".to_owned(),
        |node| format!("core node {node}"),
    );
    format!(
        "stop all core nodes and run `throng ctl recover` on {node} (docs/operate/backup.md#recover-from-a-lost-quorum)"
    )
}

fn back_up_and_restore(is_partial: bool) -> String {
    let (allow, fill) = match is_partial {
        true => (" --allow-missing", " --fill-from OLDER_BACKUP"),
        false => ("", ""),
    };
    format!(
        "run `throng ctl backup{allow} DEST` before you stop any node; then stop all core nodes, move their stores aside, and run \
         `throng ctl recover --copy DEST{fill}` (docs/operate/backup.md#recover-from-a-lost-quorum)"
    )
}

impl Advice {
    /// The recovery for an observer that knows at most the map, and perhaps the node with the newest data.
    pub(crate) fn for_map(map: Option<&ClusterMap>, survivor: Option<NodeId>) -> Self {
        let is_complete = |map: &ClusterMap| {
            map.shards
                .iter()
                .all(|shard| shard.voters.len() == map.nodes.len())
        };
        if map.is_some_and(is_complete) {
            Self::RecoverNode(survivor)
        } else {
            Self::AskStatus
        }
    }
}

impl Model {
    /// The first step towards relying on these nodes again. Without any, the shard has too few voters. A drain ends last, because the
    /// restart needs the other nodes.
    pub(super) fn restore_advice(&self, nodes: &[NodeId]) -> Advice {
        let nodes_where = |predicate: &dyn Fn(NodeId) -> bool| -> Option<Vec<NodeId>> {
            Some(nodes.iter().copied().filter(|node| predicate(*node)).collect())
                .filter(|nodes: &Vec<NodeId>| !nodes.is_empty())
        };
        let may_replace = || self.lost_shards(&BTreeSet::new()).is_empty();
        nodes_where(&|node| self.state(node) == NodeState::Down)
            .map(|nodes| {
                if may_replace() {
                    Advice::Start(nodes)
                } else {
                    Advice::StartOrRecover(nodes)
                }
            })
            .or_else(|| nodes_where(&|node| !self.is_drained(node)).map(Advice::AwaitReady))
            .or_else(|| nodes_where(&|_| true).map(Advice::EndDrain))
            .unwrap_or(Advice::AddNodes { total: 3, pool: None })
    }

    /// Whether a replica would count toward a quorum as soon as its shard had one.
    fn is_surviving(&self, node: NodeId, shard: ShardId) -> bool {
        self.runs(node)
            && matches!(
                self.fault(node, shard),
                None | Some(Fault::Lagging | Fault::Waiting)
            )
    }

    /// Whether a replica of a node has stopped, other than by a halt, which leaves the data intact.
    fn has_stopped_replica(&self, node: NodeId) -> bool {
        let is_stopped = |shard| self.fault(node, shard) == Some(Fault::Stopped);
        self.state(node) != NodeState::Halted && self.shards().any(is_stopped)
    }

    /// The voters of a shard whose replica is unreachable or unusable.
    pub fn lost_voters(&self, shard: ShardId) -> Vec<NodeId> {
        let voters = self.voters(shard).iter().copied();
        voters.filter(|node| !self.is_surviving(*node, shard)).collect()
    }

    /// The shards whose surviving replicas are no majority, apart from those on `stopped`.
    fn lost_shards(&self, stopped: &BTreeSet<NodeId>) -> Vec<ShardId> {
        let is_lost = |shard: &ShardId| {
            !is_majority(self.voters(*shard), &|node| {
                self.is_surviving(node, *shard) && !stopped.contains(&node)
            })
        };
        self.shards().filter(is_lost).collect()
    }

    /// The smallest recovery that ends the outage if the missing replicas never return. `None` if the surviving replicas suffice, or
    /// if no node with data answers.
    pub fn recovery(&self) -> Option<Problem> {
        let shards = self.lost_shards(&BTreeSet::new());
        // A shard that is being recovered moves from its single source, which may still be receiving the backup.
        let is_recovering = |shard: &ShardId| {
            let before = self.report.placement.moving.get(shard).map(Vec::as_slice);
            *shard != META_SHARD
                && matches!(before, Some([source]) if self.runs(*source) && self.fault(*source, *shard) != Some(Fault::Stopped))
        };
        if !shards.is_empty() && shards.iter().all(is_recovering) {
            let reason = format!("the recovery of {} is unfinished", names::shards(&shards));
            return Some(Problem {
                what: reason,
                next: Advice::FinishRecovery,
            });
        }
        let has_data = |node: &NodeId| !matches!(self.state(*node), NodeState::Down | NodeState::Empty);
        if shards.is_empty() || !self.members().iter().any(has_data) {
            return None;
        }
        let mut lost: BTreeSet<NodeId> = shards.iter().flat_map(|shard| self.lost_voters(*shard)).collect();
        let lacks = |is_source: &dyn Fn(NodeId, ShardId) -> bool| {
            shards
                .iter()
                .any(|shard| !self.voters(*shard).iter().any(|node| is_source(*node, *shard)))
        };
        // The lost nodes must be stopped for an online recovery, which must not cost another shard its quorum.
        let is_online = self.level.is_some_and(ClusterVersion::recovers_shards)
            && !shards.contains(&META_SHARD)
            && self.lost_shards(&lost) == shards;
        let mut newest = self.members();
        newest.retain(|node| has_data(node) && self.state(*node) != NodeState::Stale);
        let is_complete = self.report.placement.moving.is_empty();
        let next = match Advice::for_map(
            Some(&self.report.map),
            newest.first().copied().filter(|_| newest.len() == 1),
        ) {
            _ if is_online => Advice::RecoverShards {
                needs_backup: lacks(&|node, shard| self.is_surviving(node, shard) && !lost.contains(&node)),
                lost: lost.iter().copied().collect(),
                shards: shards.clone(),
            },
            Advice::RecoverNode(Some(node)) if self.has_stopped_replica(node) => Advice::RestoreBackup,
            Advice::RecoverNode(node) if is_complete => Advice::RecoverNode(node),
            _ => Advice::BackUpAndRestore {
                is_partial: lacks(&|node, shard| {
                    has_data(&node) && self.fault(node, shard) != Some(Fault::NoData)
                }),
            },
        };
        lost.retain(|node| self.state(*node) != NodeState::Halted);
        let reason = if lost.is_empty() {
            "if the nodes cannot be repaired".to_owned()
        } else {
            format!(
                "if the current data of {} is lost for good",
                names::nodes(&Vec::from_iter(lost))
            )
        };
        Some(Problem { what: reason, next })
    }
}
