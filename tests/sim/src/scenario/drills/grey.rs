//! Drills for leaders that fail without dying, and for elections on slow disks.

use anyhow::Result;
use throng_protocol::placement::META_SHARD;

use super::leadership::{FAILOVER, check_lease_read};
use super::{Drill, GROUP, MEMBER, NODES, OWNER, USER};
use crate::cluster;
use crate::grey::HUNG_MS;
use crate::history::{Answer, Ask};
use crate::net::{HostId, Us};
use crate::scenario::kit::{MS, SECOND};
use crate::simulation::WINDOW;

/// The interval of probe writes, the time until a disk counts as stalled, and a margin for the transfer.
const IDLE_DETECTION: Us = 8_500 * MS;

/// The disk of an idle leader hangs, and then all disks do.
pub(super) fn hung_leader(drill: &mut Drill) -> Result<()> {
    let [hung, ..] = NODES;
    drill.lead(drill.shard, hung, hung)?;
    drill.slow_disk(hung, HUNG_MS);
    let began = drill.now;
    check_lease_read(drill, hung, 0)?;
    check_time(drill, "handovers", began, IDLE_DETECTION);
    let began = drill.now;
    drill.send(OWNER)?;
    check_time(drill, "sends after a handover", began, SECOND);
    let (reason, progress) = (
        drill.cores[hung].unready().unwrap_or_default(),
        drill.cores[hung].progress(),
    );
    let has_failed = reason.contains("disk is stalled") && progress.iter().all(|shard| shard.leads.is_none());
    drill
        .env
        .check("hung nodes", has_failed, || format!("{reason:?}, {progress:?}"));
    drill.slow_disk(hung, 0);
    drill.run_until(WINDOW, &mut |stage| stage.unready().is_none())?;

    let leaders = |drill: &Drill| {
        Vec::from_iter(
            drill
                .shards
                .iter()
                .map(|shard| cluster::leader(&drill.cores, *shard)),
        )
    };
    let before = leaders(drill);
    NODES.into_iter().for_each(|node| drill.slow_disk(node, HUNG_MS));
    drill.run_for(2 * IDLE_DETECTION);
    let after = leaders(drill);
    drill.env.check("stalls of all disks", before == after, || {
        format!("leaders change from {before:?} to {after:?}")
    });
    NODES.into_iter().for_each(|node| drill.slow_disk(node, 0));
    drill.send(OWNER)
}

/// A leader still reaches its followers and the edges, but receives nothing from its followers.
pub(super) fn deaf_leader(drill: &mut Drill) -> Result<()> {
    let [deaf, one, other] = NODES;
    let deafen = |drill: &mut Drill| {
        drill.lead(drill.shard, deaf, deaf)?;
        drill.send(OWNER)?;
        drill.net.set(|net| {
            [one, other]
                .into_iter()
                .for_each(|from| net.cut(HostId(from), HostId(deaf)))
        });
        anyhow::Ok(drill.now)
    };
    let began = deafen(drill)?;
    drill.send(OWNER)?;
    check_time(drill, "failovers", began, 2 * FAILOVER);
    let progress = drill.cores[deaf].progress();
    let has_resigned = progress.iter().all(|shard| shard.leads.is_none());
    drill
        .env
        .check("deaf leaders", has_resigned, || format!("{progress:?}"));
    drill.heal();
    drill.run_until(WINDOW, &mut |stage| stage.unready().is_none())?;
    deafen(drill)?;
    check_lease_read(drill, deaf, 0)
}

/// The leaders of a group's management shard and message shard lose the path between them, so a kick's fence cannot cross it.
pub(super) fn cut_leaders(drill: &mut Drill) -> Result<()> {
    let [messages, management, _] = NODES;
    drill.lead(drill.shard, messages, management)?;
    drill.send(MEMBER)?;
    drill.cut(messages, management);
    drill.run_for(5 * SECOND);
    let kick = drill.attempt(
        OWNER,
        Ask::Kick {
            group: GROUP,
            user: USER,
        },
    )?;
    let is_done = matches!(&kick, Answer::Fenced { pending, .. } if pending.is_empty());
    drill.env.check("kicks", is_done, || format!("{kick:?}"));
    drill.achieve(MEMBER, Ask::Join { group: GROUP })?;
    drill.send(MEMBER)
}

/// A leader dies while one survivor, or both, need longer for an fsync than an election timeout. Then one is cut off instead, and keeps
/// serving lease reads while the late votes arrive.
pub(super) fn slow_election(drill: &mut Drill) -> Result<()> {
    let [old, one, other] = NODES;
    for ms in [350, 1_000, 2_000] {
        for slow in [&[one][..], &[one, other]] {
            drill.lead(drill.shard, old, old)?;
            drill.send(OWNER)?;
            slow.iter().for_each(|node| drill.slow_disk(*node, ms));
            drill.crash_core(old);
            let began = drill.now;
            drill.send(OWNER)?;
            check_time(drill, "failovers", began, FAILOVER + 10 * ms * MS);
            slow.iter().for_each(|node| drill.slow_disk(*node, 0));
            drill.start_core(old);
            drill.run_until(WINDOW, &mut |stage| stage.unready().is_none())?;
        }
    }
    drill.transfer(META_SHARD, old)?;
    drill.slow_disk(one, 350);
    drill.isolate(drill.cores[old].host.id);
    check_lease_read(drill, old, 0)?;
    drill.slow_disk(one, 0);
    Ok(())
}

fn check_time(drill: &Drill, name: &'static str, began: Us, limit: Us) {
    let took = drill.now - began;
    drill.env.check(name, took <= limit, || {
        format!("one takes {} ms, of at most {}", took / MS, limit / MS)
    });
}
