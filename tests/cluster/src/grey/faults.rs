//! Sick disks and broken paths, with bounds on the ack gap and on goodput.

use std::time::{Duration, Instant};

use anyhow::{Context, Error, Result, ensure};
use throng_harness::cluster_file::ClusterFile;
use throng_harness::observe::{self, Metrics};
use throng_harness::poll;
use tokio::time::sleep;

use super::stage::{DETECTION, POLL, SHAPE, Stage, audit_log};
use super::{Case, Trial, symptoms};
use crate::ctl::Ctl;
use crate::deployment::eventually;
use crate::disk::{self, Disk};
use crate::load::Load;
use crate::proxy::{Party, Weather};
use crate::system::CORES;
use crate::upgrade::released::Released;
use crate::{PATIENCE, process};

/// 0.2.0, whose election timeouts are fixed.
const BASELINE: &str = "23fac94";
/// Kills per build. Each gives one sample per message shard, since every replica draws its own election timeout.
const BASELINE_KILLS: usize = 15;
const BASELINE_FACTOR_MAX: f64 = 1.1;

/// The ack gap of a sick leader, in gaps of a killed one.
const SICK_FACTOR_MAX: f64 = 3.0;

const SLOW_FSYNCS_MS: [u64; 3] = [350, 1_000, 2_000];
/// The fsyncs by which a failover may exceed its normal time.
const FSYNCS_MAX: u32 = 10;

/// How long all disks stall: longer than any timeout that concerns a disk.
const STALL: Duration = Duration::from_secs(20);
/// The time after which a cluster without clients has written its last checkpoint.
const IDLE: Duration = Duration::from_secs(3);

/// The time from a cut to the measurement of goodput, and the length of that measurement.
const REROUTING: Duration = Duration::from_secs(5);
const WINDOW: Duration = Duration::from_secs(2);
/// An ack or a delivery counts only within this time, so that a backlog cannot pass for goodput.
const TIMELY: Duration = Duration::from_secs(1);
const GOODPUT_MIN: f64 = 0.95;
/// The SDK has one message per channel in flight, so a sender clears a backlog only if this is well above the ack latency.
pub(super) const GOODPUT_PACE: Duration = Duration::from_millis(200);

/// Alternates between the builds, so that the machine's other load affects both alike.
pub(super) async fn failover(trial: &mut Trial<'_>) -> Result<()> {
    let baseline = match &trial.orders.baseline {
        Some(binary) => binary.clone(),
        None => Released::kept_or_built(BASELINE.parse().map_err(Error::msg)?)?.binary,
    };
    let mut old = Stage::custom(trial, "baseline", &baseline, SHAPE, Vec::new()).await?;
    let mut new = Stage::start(trial).await?;
    let (mut old_kills, mut new_kills) = (Vec::new(), Vec::new());
    for round in 0..BASELINE_KILLS {
        old_kills.push(kill(&mut old, round % CORES + 1).await?);
        new_kills.push(kill(&mut new, round % CORES + 1).await?);
    }
    let [old_s, new_s] =
        [&old_kills, &new_kills].map(|kills| interquartile_mean(kills.concat()).as_secs_f64());
    trial.note("baseline_gap_s", old_s);
    trial.measure("gap_s", new_s, 0.0..=BASELINE_FACTOR_MAX * old_s);
    *trial.killed_gap = Some(typical_longest(new_kills));
    new.audit(trial).await
}

pub(super) async fn sick_leader(case: Case, trial: &mut Trial<'_>) -> Result<()> {
    let mut stage = Stage::start(trial).await?;
    let killed = killed_gap(trial, &mut stage).await?;
    stage.lead(1, None).await?;
    if case == Case::HungIdle {
        stage.load.finish().await.map_err(Error::msg)?;
        sleep(IDLE).await;
    }
    let began = Instant::now();
    trial.check(sicken_leader(case, &stage).await);
    trial.note("replaced_after_s", began.elapsed().as_secs_f64());
    trial.check(stage.check_may_fail(&[2, 3]).await);
    symptoms::check(case, trial, &stage).await;
    if case != Case::HungIdle {
        let gap = longest(stage.gaps(began, DETECTION).await);
        trial.measure(
            "gap_s",
            gap.as_secs_f64(),
            0.0..=SICK_FACTOR_MAX * killed.as_secs_f64(),
        );
        trial.check(stage.delivered(killed + TIMELY).await);
    }
    if case == Case::HungLeader {
        trial.check(check_verify_names_disk(&stage).await);
    }
    stage.heal().await?;
    // The node is healthy again if it can lead, and the others can be spared.
    let args = [
        &["leaders", "move", "--all", "--to=1"][..],
        &["node", "drain", "--dry-run", "2"],
    ];
    for args in args {
        trial.check(poll(DETECTION, POLL, async || stage.ctl.run(args).await.map(drop)).await);
    }
    // A drain ends only with a restart, which would hide a node that does not recover. So it needs a second fault.
    if sicken_leader(case, &stage).await.is_ok() {
        trial.check(stage.check_drain(1).await);
    }
    stage.audit(trial).await
}

async fn check_verify_names_disk(stage: &Stage) -> Result<()> {
    let output = stage.ctl.output(&["verify", "--live"]).await?;
    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(
        printed.contains("its disk is stalled") && !printed.contains("does not advance"),
        "`verify --live` does not name the stalled disk: {printed}"
    );
    Ok(())
}

/// Injects the fault into the first node, and waits until other nodes lead all shards.
async fn sicken_leader(case: Case, stage: &Stage) -> Result<()> {
    let system = &stage.system;
    let unheard: &[Party] = match case {
        Case::DeafLeader => &[Party::Core(2), Party::Core(3), Party::Edge(1)],
        Case::DeafToFollowers => &[Party::Core(2), Party::Core(3)],
        Case::HungCheckpoint => system.disks[0].hold_checkpoint().map(|()| &[])?,
        _ => system.disks[0].hold().map(|()| &[])?,
    };
    for party in unheard {
        system.net.set(*party, Party::Core(1), Weather::CUT);
    }
    poll(DETECTION, POLL, async || {
        let status = system.status()?;
        let mut leaders = status.shards.iter().map(|replica| status.leader(replica.shard));
        ensure!(
            leaders.all(|leader| leader > Some(1)),
            "the sick leader is not replaced after {DETECTION:?}"
        );
        Ok(())
    })
    .await
}

pub(super) async fn hung_cluster(trial: &mut Trial<'_>) -> Result<()> {
    let mut stage = Stage::start(trial).await?;
    stage.system.disks.iter().try_for_each(Disk::hold)?;
    tokio::join!(sleep(STALL), symptoms::check(Case::HungCluster, trial, &stage));
    trial.check(stage.check_may_fail(&[]).await);
    let released = Instant::now();
    stage.heal().await?;
    stage.load.served(2).await?;
    trial.note("resumed_after_s", released.elapsed().as_secs_f64());
    stage.audit(trial).await
}

pub(super) async fn hung_single(trial: &mut Trial<'_>) -> Result<()> {
    let ctl = Ctl::new(&trial.orders.binary, &trial.dir.join("up"));
    let disk = Disk::new(&disk::build(&trial.dir)?, &trial.dir, "disk");
    let mut command = ctl
        .binary
        .up_command(&ctl.cluster, &["--core-nodes", "1", "--supervised"]);
    disk.preload(&mut command);
    let mut up = process::serve(&mut command)?;
    let pid = || {
        ClusterFile::read(&ctl.cluster)?
            .nodes
            .first()
            .context("no core node")?
            .pid()
    };
    let (before, channels) = (pid()?, vec!["single".to_owned()]);
    let mut load = Load::start(&ctl.binary, &ctl.cluster, 1, channels, trial.orders.seed).await?;
    load.served(2).await?;
    disk.hold()?;
    sleep(STALL).await;
    disk.release()?;
    let released = Instant::now();
    load.served(2).await?;
    trial.note("resumed_after_s", released.elapsed().as_secs_f64());
    ensure!(
        pid()? == before,
        "the node has exited, and `throng up` has restarted it"
    );
    load.finish().await.map_err(Error::msg)?;
    audit_log(trial, &ctl, &load)?;
    up.stop_cleanly(PATIENCE)
}

pub(super) async fn slow_disks(case: Case, trial: &mut Trial<'_>) -> Result<()> {
    let mut stage = Stage::start(trial).await?;
    let killed = killed_gap(trial, &mut stage).await?;
    for ms in SLOW_FSYNCS_MS {
        stage.lead(1, None).await?;
        let (fsync, disks) = (Duration::from_millis(ms), &stage.system.disks);
        let slow = if case == Case::SlowCluster {
            &disks[..]
        } else {
            &disks[1..2]
        };
        slow.iter().try_for_each(|disk| disk.delay(fsync))?;
        stage.load.served(2).await?;
        // The delay alone may have moved the leader.
        let leader = stage
            .system
            .status()?
            .leader(stage.shards[0])
            .context("slow disks leave no leader")? as usize;
        let (began, bound) = (Instant::now(), killed + FSYNCS_MAX * fsync);
        stage.system.kill_core(leader)?;
        let gap = longest(stage.gaps(began, bound + 4 * fsync).await);
        trial.measure(
            &format!("gap_s_with_{ms}_ms"),
            gap.as_secs_f64(),
            0.0..=bound.as_secs_f64(),
        );
        let survivors = Vec::from_iter((1..=CORES).filter(|node| *node != leader));
        trial.check(stage.check_may_fail(&survivors).await);
        if ms == SLOW_FSYNCS_MS[0] {
            symptoms::check(case, trial, &stage).await;
        }
        stage.heal().await?;
    }
    stage.audit(trial).await
}

/// Each node leads a message shard, and the first also leads all other shards.
pub(super) async fn edge_cut(trial: &mut Trial<'_>) -> Result<()> {
    let stage = Stage::start(trial).await?;
    stage.lead(1, None).await?;
    for node in 2..=CORES {
        stage.lead(node, Some(stage.shards[node])).await?;
    }
    let address = stage.system.observed()[CORES].1.to_string();
    for node in 1..=CORES {
        let (up, down) = (
            (Party::Edge(1), Party::Core(node)),
            (Party::Core(node), Party::Edge(1)),
        );
        for (name, cuts) in [("to", &[up][..]), ("from", &[down]), ("to_and_from", &[up, down])] {
            for (from, to) in cuts {
                stage.system.net.set(*from, *to, Weather::CUT);
            }
            check_goodput(trial, &stage, &format!("goodput_{name}_core_{node}")).await;
            trial.check(stage.check_may_fail(&[]).await);
            if node == 2 && cuts.len() == 2 {
                symptoms::check(Case::EdgeCut, trial, &stage).await;
            }
            stage.system.net.calm();
            eventually(async || {
                let metrics = Metrics(observe::get(&address, "/metrics").await?.1);
                let count = |state| metrics.sum(&format!("throng_gateway_core_{state}"), "");
                let direct = count("reached")? - count("relayed")?;
                ensure!(
                    direct as usize == CORES,
                    "the edge does not return to core-{node}"
                );
                Ok(())
            })
            .await?;
        }
    }
    stage.audit(trial).await
}

pub(super) async fn core_cut(trial: &mut Trial<'_>) -> Result<()> {
    let mut stage = Stage::start(trial).await?;
    stage.lead(1, None).await?;
    stage.link(Party::Core(1), Party::Core(2), Weather::CUT);
    check_goodput(trial, &stage, "goodput").await;
    trial.check(stage.check_may_fail(&[3]).await);
    symptoms::check(Case::CoreCut, trial, &stage).await;
    trial.check(stage.check_drain(2).await);
    trial.check(stage.load.served(2).await);
    stage.audit(trial).await
}

/// Call it right after a cut. Goodput is the share of the offered messages that get a timely ack.
async fn check_goodput(trial: &mut Trial<'_>, stage: &Stage, name: &str) {
    let from = Instant::now() + REROUTING;
    sleep(REROUTING + WINDOW + TIMELY).await;
    let timings = stage.load.timings().into_iter();
    let timely =
        timings.filter(|one| (from..from + WINDOW).contains(&one.due) && one.acked - one.due <= TIMELY);
    let offered = WINDOW.div_duration_f64(GOODPUT_PACE) * stage.shards.len() as f64;
    trial.measure(name, timely.count() as f64 / offered, GOODPUT_MIN..=f64::INFINITY);
    trial.check(stage.delivered(TIMELY).await.context(name.to_owned()));
}

async fn killed_gap(trial: &mut Trial<'_>, stage: &mut Stage) -> Result<Duration> {
    let mut kills = Vec::new();
    for node in (1..=CORES).filter(|_| trial.killed_gap.is_none()) {
        kills.push(kill(stage, node).await?);
    }
    let gap = *trial.killed_gap.get_or_insert_with(|| typical_longest(kills));
    trial.note("killed_gap_s", gap.as_secs_f64());
    Ok(gap)
}

/// Kills and restarts a node that leads all shards, and returns the ack gap of each channel.
async fn kill(stage: &mut Stage, node: usize) -> Result<Vec<Duration>> {
    stage.lead(node, None).await?;
    let began = Instant::now();
    stage.system.kill_core(node)?;
    let gaps = stage.gaps(began, PATIENCE).await;
    stage.heal().await?;
    Ok(gaps)
}

fn longest(gaps: Vec<Duration>) -> Duration {
    gaps.into_iter().max().unwrap_or_default()
}

fn typical_longest(kills: Vec<Vec<Duration>>) -> Duration {
    interquartile_mean(kills.into_iter().map(longest).collect())
}

/// Unlike the mean it ignores a split vote, and unlike the median it does not jump between the steps of the senders' backoff.
fn interquartile_mean(mut samples: Vec<Duration>) -> Duration {
    samples.sort_unstable();
    let quarter = (samples.len() + 1) / 4;
    let middle = &samples[quarter..samples.len() - quarter];
    middle.iter().sum::<Duration>() / middle.len().max(1) as u32
}
