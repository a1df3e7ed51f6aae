//! `--chaos`: fault injection, with a check that each fault hit sends in flight.
//!
//! The seed places each fault between 5 % and 95 % of the trace, and it fires when that many messages are answered. Before a process is
//! killed, the senders pause until all nodes are ready again, so that every fault hits a healthy cluster under load.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rustix::process::{Pid, Signal, kill_process};
use throng_protocol::ids::NodeId;
use throng_protocol::placement::SHARDS_PER_PLANE_MAX;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::context::Context;
use super::external::Fault;
use super::report::Chaos;
use crate::collect::CollectTree as _;
use crate::{Error, Host, Node, shards};

/// The poll interval while nodes are not ready; a restart takes seconds.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The interval between attempts to inject a fault; a client reconnects in about this time.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// How long a frozen client reads nothing: long enough to fall behind a hot ring at full rate.
const FREEZE: Duration = Duration::from_secs(3);

/// The ids of message shards.
const MESSAGE_SHARDS: RangeInclusive<u32> = SHARDS_PER_PLANE_MAX + 1..=2 * SHARDS_PER_PLANE_MAX;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// SIGKILL of the core node that leads a message shard; with `--push`, of the one that sends the group's pushes. With
    /// `--events`, every other kill hits the node that delivers the webhook.
    LeaderKill,
    /// SIGKILL of an edge.
    EdgeKill,
    /// SIGKILL of all core nodes at once.
    CoreRestart,
    /// A client's connection is dropped abruptly.
    ClientDrop,
    /// A client's address changes.
    ClientRebind,
    /// A client stops reading for a few seconds.
    ClientFreeze,
    /// SIGSTOP of an external observer for a minute.
    ObserverFreeze,
    /// SIGKILL of an external observer, which is then restarted.
    ObserverKill,
    /// The token key is replaced, which ends every session.
    KeyRotation,
    /// A leader's replica moves to another node.
    ShardMove,
    /// A message shard is added.
    ShardAdd,
}

const KINDS: [(Kind, &str); 11] = [
    (Kind::LeaderKill, "leader-kill"),
    (Kind::EdgeKill, "edge-kill"),
    (Kind::CoreRestart, "core-restart"),
    (Kind::ClientDrop, "client-drop"),
    (Kind::ClientRebind, "client-rebind"),
    (Kind::ClientFreeze, "client-freeze"),
    (Kind::ObserverFreeze, "observer-freeze"),
    (Kind::ObserverKill, "observer-kill"),
    (Kind::KeyRotation, "key-rotation"),
    (Kind::ShardMove, "shard-move"),
    (Kind::ShardAdd, "shard-add"),
];

impl Kind {
    fn name(self) -> &'static str {
        KINDS
            .iter()
            .find(|(kind, _)| *kind == self)
            .map_or("", |(_, name)| name)
    }

    /// Whether it targets an external observer.
    fn targets_external(self) -> bool {
        matches!(self, Self::ObserverFreeze | Self::ObserverKill)
    }

    fn changes_shards(self) -> bool {
        matches!(self, Self::ShardMove | Self::ShardAdd)
    }

    /// Whether it kills a node. Such a fault is injected only when all nodes are ready.
    fn kills_a_process(self) -> bool {
        matches!(self, Self::LeaderKill | Self::EdgeKill | Self::CoreRestart)
    }
}

/// `KIND=COUNT` of `--chaos`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FaultSpec {
    kind: Kind,
    count: u64,
}

impl FromStr for FaultSpec {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = KINDS.map(|(_, name)| name).join(", ");
        let (name, count) = text
            .split_once('=')
            .ok_or_else(|| format!("expected KIND=COUNT, where KIND is one of {names}"))?;
        let kind = KINDS
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(kind, _)| *kind);
        let kind = kind.ok_or_else(|| format!("unknown fault `{name}`; expected one of {names}"))?;
        let count = count.parse().map_err(|_| format!("`{count}` is not a count"))?;
        Ok(Self { kind, count })
    }
}

/// The number of requested faults of a kind.
pub fn requested(specs: &[FaultSpec], kind: Kind) -> u64 {
    specs
        .iter()
        .filter(|spec| spec.kind == kind)
        .map(|spec| spec.count)
        .sum()
}

/// The schedule of faults, by ascending trace index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    faults: Vec<(usize, Kind)>,
    requested: BTreeMap<Kind, u64>,
    /// The minimum number of messages reserved for each fault.
    share: usize,
}

impl Plan {
    /// Schedules the faults between 5 % and 95 % of the trace, or earlier in a short one. Fails if there are more faults than messages.
    pub fn new(specs: &[FaultSpec], messages: usize, seed: u64) -> Result<Self, Error> {
        let count: u64 = specs.iter().map(|spec| spec.count).sum();
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        if count > messages {
            return Err(Error::usage(
                format!(
                    "{messages} messages are too few for {count} faults, each of which needs a send in flight"
                ),
                "--chaos",
                "use a longer trace, a higher --limit, or fewer faults",
            ));
        }
        let tail = messages / 20;
        let share = (tail / count.max(1)).max(1);
        // In a short trace the last faults come sooner, so that messages are left for them.
        let last = (messages - tail).min(messages - share * count + 1).max(1);
        let first = tail.min(last - 1);
        let mut random = StdRng::seed_from_u64(seed ^ 0xc4a0_5000);
        let mut faults = Vec::new();
        let mut asked = BTreeMap::new();
        for spec in specs {
            *asked.entry(spec.kind).or_default() += spec.count;
            for _ in 0..spec.count {
                faults.push((random.random_range(first..last), spec.kind));
            }
        }
        faults.sort_unstable();
        Ok(Self {
            faults,
            requested: asked,
            share,
        })
    }

    /// Whether any fault targets an external observer.
    pub fn targets_external(&self) -> bool {
        self.requested
            .iter()
            .any(|(kind, asked)| kind.targets_external() && *asked > 0)
    }

    /// Whether the token key is rotated.
    pub fn rotates_keys(&self) -> bool {
        self.requested
            .get(&Kind::KeyRotation)
            .is_some_and(|asked| *asked > 0)
    }

    /// The trace indices of the faults, for the senders' gate.
    pub fn indices(&self) -> Vec<usize> {
        self.faults.iter().map(|(index, _)| *index).collect()
    }
}

/// Injects the faults of the plan, and returns the results by kind once their sends in flight are answered.
pub async fn run(context: Arc<Context>, plan: Plan, seed: u64) -> Result<BTreeMap<String, Chaos>, Error> {
    let mut random = StdRng::seed_from_u64(seed ^ 0x00fa_0175);
    let mut results: BTreeMap<Kind, Chaos> = plan
        .requested
        .iter()
        .map(|(kind, asked)| {
            (
                *kind,
                Chaos {
                    asked: *asked,
                    ..Chaos::default()
                },
            )
        })
        .collect_tree();
    let mut recoveries = Vec::new();
    for (round, (index, kind)) in plan.faults.iter().enumerate() {
        if kind.kills_a_process() || kind.changes_shards() || *kind == Kind::KeyRotation {
            wait_until_ready(&context).await?;
        }
        let reserved = plan.share * (plan.faults.len() - round - 1);
        context.gate.release_past(*index, reserved);
        if !context.acked_at_least(*index).await {
            break;
        }
        let result = results.entry(*kind).or_default();
        let Some(inflight) = inject_under_load(&context, *kind, result.done, reserved, &mut random).await?
        else {
            continue;
        };
        let started = Instant::now();
        result.done += 1;
        result.inflight_hit += u64::from(!inflight.is_empty());
        let shared = context.clone();
        let kind = *kind;
        recoveries.push(tokio::spawn(async move {
            shared.all_acked(&inflight).await;
            (kind, started.elapsed())
        }));
        if kind.changes_shards() {
            shards::complete_under_load(&context, reserved).await?;
        }
    }
    context.gate.release_all();
    for recovery in recoveries {
        if let Ok((kind, elapsed)) = recovery.await {
            let result = results.entry(kind).or_default();
            result.recovered_ms_max = result.recovered_ms_max.max(elapsed.as_millis() as u64);
        }
    }
    Ok(results
        .into_iter()
        .map(|(kind, result)| (kind.name().to_owned(), result))
        .collect_tree())
}

/// The number of injected faults that may have interrupted the group's push worker, in the result of [`run`].
pub fn push_failovers(results: &BTreeMap<String, Chaos>) -> u64 {
    let done = |kind: Kind| results.get(kind.name()).map_or(0, |result| result.done);
    done(Kind::LeaderKill) + done(Kind::CoreRestart) + shards::management_moves(done(Kind::ShardMove))
}

/// Retries a fault until it hits while sends are in flight, and returns their trace indices.
async fn inject_under_load(
    context: &Context,
    kind: Kind,
    round: u64,
    reserved: usize,
    random: &mut StdRng,
) -> Result<Option<Vec<usize>>, Error> {
    let deadline = Instant::now() + context.timeout;
    let mut started = context.started();
    while Instant::now() < deadline {
        started.mark_unchanged();
        let inflight = context.inflight();
        if !inflight.is_empty() && inject(context, kind, round, random).await? {
            return Ok(Some(inflight));
        }
        // Nothing was in flight, or the fault found no target (a client was reconnecting, say). Release more messages and retry.
        let completed = *context.completed().borrow();
        if completed == context.trace.lines.len() {
            break;
        }
        context.gate.release_past(completed, reserved);
        // Retry as soon as the next send starts, since it may be acked within a millisecond.
        let _ = tokio::time::timeout(RETRY_INTERVAL, started.changed()).await;
    }
    Ok(None)
}

/// Injects one fault; `round` is the number of earlier faults of its kind. Returns `false` if there was nothing to hit.
async fn inject(context: &Context, kind: Kind, round: u64, random: &mut StdRng) -> Result<bool, Error> {
    match kind {
        Kind::LeaderKill => {
            let nodes = context.host.nodes()?;
            let shards = match context.push {
                _ if context.has_webhook && round.is_multiple_of(2) => {
                    let shard = context.host.webhook_shard().await?;
                    shard.0..=shard.0
                }
                Some(_) => {
                    let shard = context.host.management_shard(&context.group).await?;
                    shard.0..=shard.0
                }
                None => MESSAGE_SHARDS,
            };
            let Some(leader) = pick_leader(&nodes, &*context.host, shards, random).await else {
                return Ok(false);
            };
            kill(&[&leader])
        }
        Kind::EdgeKill => {
            let nodes = context.host.nodes()?;
            let edges: Vec<&Node> = nodes.iter().filter(|node| node.core.is_none()).collect();
            edges.choose(random).map_or(Ok(false), |edge| kill(&[*edge]))
        }
        Kind::CoreRestart => {
            let nodes = context.host.nodes()?;
            let cores: Vec<&Node> = nodes.iter().filter(|node| node.core.is_some()).collect();
            kill(&cores)
        }
        Kind::ClientDrop => match context.sender_in_flight(random) {
            Some(client) => Ok(client.drop_connection().await.is_some()),
            None => Ok(false),
        },
        Kind::ClientRebind => match context.sender_in_flight(random) {
            Some(client) => Ok(client.rebind().await.is_ok()),
            None => Ok(false),
        },
        Kind::ClientFreeze => match context.sender_in_flight(random) {
            Some(client) => {
                tokio::spawn(async move { client.pause_reading(FREEZE).await });
                Ok(true)
            }
            None => Ok(false),
        },
        Kind::ObserverFreeze => Ok(context.programs.inject(Fault::Freeze, random)),
        Kind::ObserverKill => Ok(context.programs.inject(Fault::Kill, random)),
        Kind::KeyRotation => crate::rotation::rotate(context).await.map(|()| true),
        Kind::ShardMove => shards::start_move(context, round, random).await,
        Kind::ShardAdd => shards::start_add(&*context.host).await,
    }
}

/// Picks one of `shards` at random among those with a known leader, and returns the node that leads it.
async fn pick_leader(
    nodes: &[Node],
    host: &dyn Host,
    shards: RangeInclusive<u32>,
    random: &mut StdRng,
) -> Option<Node> {
    for id in nodes.iter().filter_map(|node| node.core) {
        let Some(status) = host.status(id).await else {
            continue;
        };
        let leaders: Vec<NodeId> = status
            .shards
            .iter()
            .filter(|shard| shards.contains(&shard.shard.0))
            .filter_map(|shard| shard.leader)
            .collect();
        let Some(leader) = leaders.choose(random) else {
            continue;
        };
        return nodes.iter().find(|node| node.core == Some(*leader)).cloned();
    }
    None
}

fn kill(nodes: &[&Node]) -> Result<bool, Error> {
    for node in nodes {
        let pid = node
            .pid
            .and_then(|pid| Pid::from_raw(pid as i32))
            .ok_or_else(|| {
                Error::new(
                    format!(
                        "{} was not started by `throng up`, so it cannot be killed and restarted",
                        node.id
                    ),
                    "--chaos",
                    "omit the faults that kill nodes, or run against `throng up`",
                )
            })?;
        kill_process(pid, Signal::KILL).map_err(|error| {
            Error::new(
                format!("{} cannot be killed: {error}", node.id),
                format!("pid {}", pid.as_raw_nonzero()),
                "try again",
            )
        })?;
    }
    Ok(true)
}

/// Waits until `/readyz` returns 200 at every node that serves it. Fails after `--patience`.
async fn wait_until_ready(context: &Context) -> Result<(), Error> {
    let deadline = Instant::now() + context.timeout;
    loop {
        let nodes = context.host.nodes()?;
        match not_ready(&nodes).await {
            None => return Ok(()),
            Some(node) if Instant::now() > deadline => {
                return Err(Error::new(
                    format!(
                        "{node} was not ready again within {} s",
                        context.timeout.as_secs()
                    ),
                    context.host.log_dir().display().to_string(),
                    "check its log",
                ));
            }
            Some(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

async fn not_ready(nodes: &[Node]) -> Option<String> {
    for node in nodes {
        let Some(observe) = &node.observe else { continue };
        let request = async {
            let mut stream = TcpStream::connect(observe.as_str()).await?;
            stream
                .write_all(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
                .await?;
            let mut status = [0; 12];
            stream.read_exact(&mut status).await?;
            std::io::Result::Ok(&status == b"HTTP/1.1 200")
        };
        let ready = tokio::time::timeout(Duration::from_secs(2), request).await;
        if !matches!(ready, Ok(Ok(true))) {
            return Some(node.id.clone());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_spec_has_a_kind_and_a_count() {
        assert_eq!(
            "leader-kill=5".parse(),
            Ok(FaultSpec {
                kind: Kind::LeaderKill,
                count: 5
            })
        );
        assert!("leader-kill".parse::<FaultSpec>().is_err());
        assert!(
            "leader-hug=1"
                .parse::<FaultSpec>()
                .expect_err("unknown")
                .contains("leader-kill")
        );
        assert!("edge-kill=many".parse::<FaultSpec>().is_err());
    }

    #[test]
    fn faults_fall_between_5_and_95_percent_by_seed() {
        let specs = [
            FaultSpec {
                kind: Kind::LeaderKill,
                count: 50,
            },
            FaultSpec {
                kind: Kind::ClientDrop,
                count: 50,
            },
        ];
        let plan = |seed| Plan::new(&specs, 10_000, seed).expect("long enough");
        assert_ne!(plan(7), plan(8));
        let plan = plan(7);
        assert_eq!(plan, Plan::new(&specs, 10_000, 7).expect("long enough"));
        assert_eq!(plan.faults.len(), 100);
        assert!(plan.indices().iter().all(|index| (500..9_500).contains(index)));
        assert!(plan.indices().is_sorted());
    }

    #[test]
    fn a_plan_reserves_a_message_for_each_fault_or_rejects_the_trace() {
        let spec = |count| {
            [FaultSpec {
                kind: Kind::ClientDrop,
                count,
            }]
        };
        let refused = Plan::new(&spec(11), 10, 1).expect_err("refused");
        assert!(
            refused
                .to_string()
                .starts_with("10 messages are too few for 11 faults"),
            "{refused}"
        );
        for messages in [1, 2, 10, 19, 20, 21, 100, 1_000] {
            for count in [1, messages / 2, messages] {
                let plan = Plan::new(&spec(count as u64), messages, 1).expect("long enough");
                let last = plan.indices().last().copied().unwrap_or_default();
                assert!(
                    last + plan.share * count <= messages,
                    "{count} in {messages}: {plan:?}"
                );
            }
        }
    }
}
