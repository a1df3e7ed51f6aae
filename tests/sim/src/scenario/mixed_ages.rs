//! Disaster recovery from shards of different ages.
//!
//! A random workload registers, kicks and erases a few names again and again, while the disks are saved at random moments. Each round
//! takes every shard from a random moment, merges and recovers them with the product's code, and starts a node on the result. The checker
//! must then find no dangling reference. Independently of it, the known erasures must hold, and everybody else must be removable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use rand::RngExt as _;
use throng_protocol::cluster::{ErasureRequest, GroupRequest, Request, UserRequest};
use throng_protocol::ids::{NodeId, ShardId, UserId, UserNumber};
use throng_protocol::placement::{DataPlane, META_SHARD, NodeInfo};
use throng_protocol::rpc;
use throng_raft_store::rebuild::{RecoverOptions, rebuild_with};
use throng_raft_store::sim_disk::Image;
use throng_raft_store::{Batch, Merge, NodeStore, SimDisk, Table, inspect};
use throng_state::keys;
use throng_state::rebuild::RecoveryScan;

use self::workload::{Workload, groups, names};
use super::kit::{Env, MS, SECOND, Stage};
use super::{Findings, Options, Scenario};
use crate::clients::BackEnd;
use crate::cluster::{Core, core_address};
use crate::host::EPOCH_MS;
use crate::net::Us;

mod workload;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "mixed_ages",
    run,
};

const MOMENTS: usize = 9;
const ROUNDS: usize = 6;

/// The longest that one step of the script may take.
const STEP_MAX: Us = 60 * SECOND;

/// The disks of all nodes at one time, and the number of erasures that were acknowledged by then.
struct Moment {
    disks: Vec<Arc<Image>>,
    erasures: usize,
}

/// The applied records of all shards, in order.
struct State(Vec<(ShardId, Bytes, Bytes)>);

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?
        .with_shards(DataPlane::Management, 2)
        .with_shards(DataPlane::Session, 2);
    stage.use_perfect_network();
    stage.edges.clear();
    let mut workload = stage.set_up(Workload::set_up)?;
    let mut moments = Vec::new();
    for _ in 0..MOMENTS {
        workload = stage.call(workload.proceed())?;
        stage.run_for_some(100 * MS);
        moments.push(Moment {
            disks: stage.cores.iter().map(|core| core.disk.durable()).collect(),
            erasures: workload.erasures.len(),
        });
    }
    (0..stage.cores.len()).for_each(|place| stage.crash_core(place));
    let played = (0..ROUNDS).try_for_each(|_| round(&mut stage, &workload, &moments));
    stage.env.tallies.report(findings);
    played
}

fn round(stage: &mut Stage, workload: &Workload, moments: &[Moment]) -> Result<()> {
    let (env, mut random) = (stage.env.clone(), stage.env.random("ages"));
    let shards = workload.map.shards.iter();
    let ages: BTreeMap<_, _> = shards
        .map(|shard| (shard.id, random.random_range(0..MOMENTS)))
        .collect();
    let merged = merge(moments, &ages)?;
    let before = State::of(&merged)?;
    env.tallies.count(
        "kinds of dangling references before a recovery",
        before.dangling()?.len(),
    );
    let disk = SimDisk::with_image(random.random(), merged);
    stage.call(recover(disk.clone(), EPOCH_MS + stage.now / MS))??;
    let recovered = State::of(&disk.durable())?;
    stage.cores[0].disk = disk;
    stage.start_core(0);
    let settled = settle(stage)?;
    let check = |subject, wrong: Vec<String>| {
        env.check(subject, wrong.is_empty(), || {
            format!("{wrong:?} at ages {ages:?}")
        })
    };
    check("references resolve after the recovery", recovered.dangling()?);
    check("references resolve after its erasures", settled.dangling()?);

    // The texts that may remain: only the meta shard is sure to know whether an erasure includes them.
    let mut kept = BTreeSet::new();
    for (place, &(number, messages)) in workload.erasures.iter().enumerate() {
        let is_in_meta = place < moments[ages[&META_SHARD]].erasures;
        if is_in_meta || before.has(&keys::erased(number)) {
            check(
                "an erased user has no device at the start",
                recovered.grep(&format!("token-of-{number}.")),
            );
            check(
                "an erased user has no draft at the start",
                recovered.grep(&format!("draft of {number}.")),
            );
            let is_member = settled.members().any(|member| member == number);
            env.check("an erased user is no member", !is_member, || {
                format!("{number} at ages {ages:?}")
            });
        }
        match is_in_meta && messages {
            true => check(
                "erased texts are gone",
                settled.grep(&format!("text of {number}.")),
            ),
            false => kept.extend([number]),
        }
    }
    let others = |state: &State| {
        let is_erased = |member| workload.erasures.iter().any(|(number, _)| *number == member);
        state.members().filter(|member| !is_erased(*member)).count()
    };
    env.check(
        "other members stay",
        others(&recovered) == others(&settled),
        || format!("ages {ages:?}"),
    );
    let senders = workload.senders.difference(&kept).copied().collect();
    check_removal(stage, senders, &check)
}

/// Removes all users by name, checks that nothing of them is left, and stops the node.
fn check_removal(
    stage: &mut Stage,
    senders: Vec<UserNumber>,
    check: &dyn Fn(&'static str, Vec<String>),
) -> Result<()> {
    stage.call(remove_everybody(stage.env.clone()))??;
    let emptied = settle(stage)?;
    check(
        "every member can be erased",
        emptied.members().map(|member| member.to_string()).collect(),
    );
    check("every device can be erased", emptied.grep("token-of"));
    check("every draft can be erased", emptied.grep("draft of"));
    for number in senders {
        check(
            "every text can be erased",
            emptied.grep(&format!("text of {number}.")),
        );
    }
    stage.crash_core(0);
    Ok(())
}

/// Merges the disks of all moments, each without the shards that were lost by then.
fn merge(moments: &[Moment], ages: &BTreeMap<ShardId, usize>) -> Result<Image> {
    let mut merge = Merge::default();
    for (age, moment) in moments.iter().enumerate() {
        for disk in &moment.disks {
            let (mut disk, mut lost) = (Image::clone(disk), Batch::new());
            for (shard, _) in ages.iter().filter(|(_, last)| **last < age) {
                let bound = |id: u32| Bytes::copy_from_slice(&id.to_be_bytes());
                for table in [Table::Log, Table::Meta, Table::State] {
                    lost.delete_range(table, bound(shard.0), bound(shard.0 + 1));
                }
            }
            disk.apply(&lost);
            merge.add_image(disk)?;
        }
    }
    Ok(merge.image()?)
}

async fn recover(disk: SimDisk, now_ms: u64) -> Result<()> {
    let (id, address) = (NodeId(1), core_address(1).to_string());
    let mut options = RecoverOptions::default();
    options.now_ms = Some(now_ms);
    rebuild_with(
        &NodeStore::in_memory(disk.store()),
        NodeInfo { id, address },
        options,
    )
    .await?;
    Ok(())
}

/// Runs until the recovered node is ready, has no unfinished erasure, and has written all applied state to its disk.
fn settle(stage: &mut Stage) -> Result<State> {
    let (from, to) = keys::erasure_jobs();
    let is_settled = |core: &Core| {
        let disk = core.disk.durable();
        let is_idle = |(shard, applied)| {
            inspect::shard(&*disk, shard).is_ok_and(|replica| {
                replica.applied.is_some_and(|at| at.index == applied)
                    && replica.state.iter().all(|(key, _)| !(&from..&to).contains(&key))
            })
        };
        core.unready().is_none() && core.applied().into_iter().all(is_idle)
    };
    let ended = stage.run_until(500 * MS, &mut |stage| is_settled(&stage.cores[0]));
    ended.context("the erasures do not end")?;
    stage.await_purge().map_err(anyhow::Error::msg)?;
    State::of(&stage.cores[0].disk.durable())
}

/// By name, as a back end does: kicks the members of all groups, and erases all users. Direct chats are left to the erasures.
async fn remove_everybody(env: Env) -> Result<()> {
    let back_end = BackEnd::new(&env.net, env.host)?;
    let mut numbers: BTreeMap<UserId, UserNumber> = BTreeMap::new();
    for user in names() {
        let (app, name) = (env.app.clone(), user.clone());
        let known = rpc!(UserRequest::KnownNumber { app, user });
        if let Some(number) = back_end.call(known).await? {
            numbers.insert(name, number);
        }
    }
    for group in groups() {
        let (after, limit) = (UserNumber(0), 100);
        let members = rpc!(GroupRequest::Members { after, limit }).of(&group.app, &group.group);
        for member in back_end.call(members).await? {
            let number = numbers.get(&member.user).copied().unwrap_or_default();
            let kick = back_end
                .ask(&group.set_member((member.user.clone(), number), false))
                .await;
            env.check(
                "every member can be kicked",
                kick.is_ok() && number == member.number,
                || format!("{member:?}: {kick:?}"),
            );
        }
    }
    for (user, number) in numbers {
        let (app, number, messages) = (env.app.clone(), Some(number), true);
        back_end
            .insist(&Request::Erasure(ErasureRequest::Begin {
                app,
                user,
                number,
                messages,
            }))
            .await;
    }
    Ok(())
}

impl State {
    fn of(disk: &Image) -> Result<Self> {
        let mut records = Vec::new();
        for shard in inspect::shards(disk)? {
            records.extend(
                inspect::shard(disk, shard)?
                    .state
                    .into_iter()
                    .map(|(key, value)| (shard, key, value)),
            );
        }
        Ok(Self(records))
    }

    fn dangling(&self) -> Result<Vec<String>> {
        let mut remains = RecoveryScan::default();
        for (shard, key, value) in &self.0 {
            remains.add(*shard, key, value)?;
        }
        Ok(remains
            .dangling()
            .iter()
            .map(|dangling| format!("{dangling:?}"))
            .collect())
    }

    fn has(&self, wanted: &[u8]) -> bool {
        self.0.iter().any(|(_, key, _)| key == wanted)
    }

    fn members(&self) -> impl Iterator<Item = UserNumber> {
        self.0.iter().filter_map(|(_, key, _)| keys::member_number(key))
    }

    /// The records whose value contains a text.
    fn grep(&self, text: &str) -> Vec<String> {
        let found = self
            .0
            .iter()
            .filter(|(.., value)| value.windows(text.len()).any(|part| part == text.as_bytes()));
        found
            .map(|(shard, key, _)| format!("{text} in {} of shard {shard}", key.escape_ascii()))
            .collect()
    }
}
