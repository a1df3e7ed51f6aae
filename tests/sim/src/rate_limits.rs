//! The rate limits of every fifth seed, which an operator sets while the faults happen.
//!
//! Two limits never change, and the invariant `within_limits` checks them. Others are set, switched to count-only and removed at
//! random, so that all invariants also cover refusals of every kind that core nodes and edges enforce.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use rand::RngExt as _;
use rand::rngs::StdRng;
use throng_protocol::cluster::{ChannelNames, LimitsRequest, NamedRule, Request, RuleChange};
use throng_protocol::ids::AppId;
use throng_protocol::placement::META_SHARD;
use throng_protocol::rate_limit::{Kind, Limit, Rule, Scope, Target};
use throng_raft_store::inspect;
use tokio::time::sleep;

use crate::clients::BackEnd;
use crate::cluster::Core;
use crate::history::Channel;
use crate::net::{HostId, Network, Us};
use crate::requests::GroupRequests;
use crate::rng::stream;
use crate::token;

/// The time between two changes of the other limits, in milliseconds.
const CHANGE_PAUSE_MS: std::ops::RangeInclusive<u64> = 200..=1_500;

/// The kinds of the other limits. The workload's back end does not use the Server API, and its users have two devices at most.
const KINDS: [Kind; 7] = [
    Kind::Message,
    Kind::Message,
    Kind::Change,
    Kind::Signal,
    Kind::Join,
    Kind::MassMention,
    Kind::HistoryBytes,
];

/// The bytes of history that stand for one request.
const PAGE_BYTES: u32 = 10_000;

/// An enforced limit of a channel that stays as it is.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Fixed {
    pub channel: Channel,
    /// [`Kind::Message`] or [`Kind::SlowMode`].
    pub kind: Kind,
    /// Messages per period.
    pub rate: u32,
    pub per_seconds: u32,
    /// The size of the bucket.
    pub burst: u32,
}

/// The fixed limits on their way to the disks of all core nodes.
#[derive(Debug)]
pub struct Rollout {
    pub fixed: [Fixed; 2],
    is_acked: Arc<AtomicBool>,
    /// The highest applied index of the meta shard until the ack, so at least that of the limits.
    index: u64,
}

/// Whether a seed has rate limits.
#[must_use]
pub fn apply_to(seed: u64) -> bool {
    seed.is_multiple_of(5)
}

impl Rollout {
    /// The rollout of a seed, and the operator's task, which changes the other limits until `until` and then removes them.
    pub fn new(seed: u64, net: Network, host: HostId, until: Us) -> (Self, impl Future<Output = ()>) {
        let mut random = stream(seed, "rate limits");
        // The first channel gets about eight messages a second, and the second one about one from each user in two seconds.
        let busiest = Fixed {
            channel: Channel(0),
            kind: Kind::Message,
            rate: random.random_range(3..=6),
            per_seconds: 1,
            burst: random.random_range(1..=4),
        };
        let slow = Fixed {
            channel: Channel(1),
            kind: Kind::SlowMode,
            rate: 1,
            per_seconds: random.random_range(1..=2),
            burst: 1,
        };
        let (fixed, is_acked) = ([busiest, slow], Arc::new(AtomicBool::new(false)));
        let rollout = Self {
            fixed,
            is_acked: Arc::clone(&is_acked),
            index: 0,
        };
        let operate = async move {
            let operator = BackEnd::new(&net, host)?;
            let app = token::app();
            set_fixed(&operator, &app, fixed).await?;
            is_acked.store(true, Ordering::Relaxed);
            while net.now() < until {
                let (app, changes) = (app.clone(), vec![random_change(&mut random)]);
                // A change that a fault prevents is not repeated.
                let _ = operator
                    .ask(&Request::Limits(LimitsRequest::Change { app, changes }))
                    .await;
                sleep(Duration::from_millis(random.random_range(CHANGE_PAUSE_MS))).await;
            }
            // The backlog of the faults could outlast the run at one request a second.
            let changes = remove_defaults();
            operator
                .insist(&Request::Limits(LimitsRequest::Change { app, changes }))
                .await;
            anyhow::Ok(())
        };
        (rollout, async move {
            if let Err(error) = operate.await {
                tracing::error!(%error, "the rate limits cannot be set");
            }
        })
    }

    /// Whether the fixed limits are durable on all nodes, so that every later leader knows them. Call it after every window.
    pub fn is_complete(&mut self, cores: &[Core]) -> bool {
        if !self.is_acked.load(Ordering::Relaxed) {
            let applied = cores.iter().flat_map(Core::applied);
            let of_meta = applied.filter_map(|(shard, index)| (shard == META_SHARD).then_some(index));
            self.index = of_meta.fold(self.index, u64::max);
            return false;
        }
        cores.iter().all(|core| {
            let replica = inspect::shard(&*core.disk.durable(), META_SHARD);
            replica.is_ok_and(|replica| replica.applied.is_some_and(|applied| applied.index >= self.index))
        })
    }
}

/// Sets the fixed limits, which is refused until the cluster version has risen.
async fn set_fixed(operator: &BackEnd, app: &AppId, fixed: [Fixed; 2]) -> Result<()> {
    let mut changes = Vec::new();
    for Fixed {
        channel,
        kind,
        rate,
        per_seconds,
        burst,
    } in fixed
    {
        let (group, channel) = channel.names();
        let find = GroupRequests::new(group.clone()).find_channel(channel.clone());
        let info = operator.channel(&find).await?;
        let limit = Limit {
            per_seconds,
            ..Limit::per_second(rate, burst)
        };
        let rule = Rule {
            target: Target::Channel(info.number),
            kind,
            limit,
        };
        let names = Some(ChannelNames { group, channel });
        changes.push(RuleChange::Set(NamedRule { rule, names }));
    }
    let app = app.clone();
    operator
        .insist(&Request::Limits(LimitsRequest::Change { app, changes }))
        .await;
    Ok(())
}

/// Sets or removes a default limit. Those of the app are the highest, as the rules for limits require.
fn random_change(random: &mut StdRng) -> RuleChange {
    let kind = KINDS[random.random_range(0..KINDS.len())];
    let scope = kind.scopes()[random.random_range(0..kind.scopes().len())];
    let target = match scope != Scope::App && random.random() {
        true => Target::Each(scope),
        false => Target::Operator(scope),
    };
    if random.random_bool(0.2) {
        return RuleChange::Remove { target, kind: None };
    }
    let range = match scope {
        Scope::App => 10..=20,
        Scope::Group => 5..=10,
        _ => 1..=5,
    };
    let unit = if kind == Kind::HistoryBytes { PAGE_BYTES } else { 1 };
    let limit = Limit {
        count_only: random.random_bool(0.25),
        ..Limit::per_second(
            unit * random.random_range(range.clone()),
            unit * random.random_range(range),
        )
    };
    let rule = Rule { target, kind, limit };
    RuleChange::Set(NamedRule { rule, names: None })
}

/// Removes all limits that [`random_change`] can set.
fn remove_defaults() -> Vec<RuleChange> {
    let of_back_end = [Scope::Group, Scope::Channel, Scope::User].map(Target::Each);
    let targets = Scope::ALL
        .iter()
        .copied()
        .map(Target::Operator)
        .chain(of_back_end);
    targets
        .map(|target| RuleChange::Remove { target, kind: None })
        .collect()
}
