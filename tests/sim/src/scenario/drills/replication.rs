//! Drills for leaders, disks and clocks. Core nodes are named by their places.

use anyhow::Result;

use super::{CHANNEL, Drill, GROUP, MEMBER, NODES, OWNER, USER, page};
use crate::history::Ask;
use crate::scenario::kit::{MS, SECOND};

/// A member keeps reading from a leader that has been replaced without its knowledge.
pub(super) fn deposed_leader(drill: &mut Drill) -> Result<()> {
    let [old, bystander, new] = NODES;
    let reads = [page(CHANNEL), Ask::Unread { channel: CHANNEL }];
    drill.lead(drill.shard, old, bystander)?;
    drill.send(OWNER)?;
    for read in reads {
        drill.achieve(MEMBER, read)?;
    }
    // The bystander misses an entry, so it cannot win the election.
    drill.cut(old, bystander);
    drill.send(OWNER)?;
    drill.cut(old, new);
    // The owner's edge reaches only the new leader, and the member's only the old one.
    for (edge, core) in [(0, old), (1, new), (1, bystander)] {
        let (edge, core) = (drill.edges[edge].host.id, drill.cores[core].host.id);
        drill.net.set(|net| net.separate(&[edge], &[core]));
    }
    drill.send(OWNER)?;
    for read in reads.repeat(3) {
        drill.order(MEMBER, read);
        drill.run_for(200 * MS);
    }
    Ok(())
}

/// Of the two nodes that hold an acked message, one is down and the other loses its disk.
pub(super) fn emptied_disk(drill: &mut Drill) -> Result<()> {
    let [leader, emptied, behind] = NODES;
    drill.lead(drill.shard, leader, leader)?;
    drill.crash_core(behind);
    drill.send(OWNER)?;
    drill.crash_core(leader);
    let seed = drill.env.seed;
    drill.empty_core(emptied, seed);
    drill.start_core(emptied);
    drill.start_core(behind);
    drill.run_for(2 * SECOND);
    let send = drill.start_send(OWNER);
    drill.answer(send)?;
    drill.start_core(leader);
    drill.send(OWNER)
}

/// All nodes lose power while a message awaits its sync, and each time the former leader returns last.
pub(super) fn power_loss(drill: &mut Drill) -> Result<()> {
    for _ in 0..2 {
        drill.send(OWNER)?;
        let shard = drill.shard;
        let leader = drill.leader(shard)?;
        NODES.into_iter().for_each(|node| drill.slow_disk(node, 1_000));
        drill.start_send(OWNER);
        drill.run_for(300 * MS);
        NODES.into_iter().for_each(|node| cut_power(drill, node));
        for node in NODES.into_iter().filter(|node| *node != leader) {
            drill.start_core(node);
        }
        drill.run_for(2 * SECOND);
        drill.start_core(leader);
    }
    drill.send(OWNER)
}

/// A leader loses an acked message that only its followers have synced, and restarts before they notice.
pub(super) fn restarted_leader(drill: &mut Drill) -> Result<()> {
    let [leader, other, _] = NODES;
    drill.lead(drill.shard, leader, other)?;
    drill.send(OWNER)?;
    drill.slow_disk(leader, 1_000);
    drill.start_send(OWNER);
    drill.run_for(300 * MS);
    cut_power(drill, leader);
    drill.start_core(leader);
    drill.send(OWNER)?;
    drill.send(MEMBER)
}

/// A follower's replicas restart while their logs still hold commands that are not idempotent.
pub(super) fn restarted_replica(drill: &mut Drill) -> Result<()> {
    let [leader, follower, _] = NODES;
    let (group, user) = (GROUP, USER);
    drill.lead(drill.shard, leader, leader)?;
    for _ in 0..8 {
        drill.send(MEMBER)?;
        drill.achieve(OWNER, Ask::Kick { group, user })?;
        drill.achieve(MEMBER, Ask::Join { group })?;
    }
    // Applied state reaches the disk with a delay.
    drill.run_for(1_200 * MS);
    for runs in [false, true] {
        for shard in [drill.shard, drill.management] {
            drill.cores[follower].set_replica(shard, runs);
        }
        drill.run_for(300 * MS);
    }
    drill.send(MEMBER)
}

/// A message is sent while all clocks are days ahead for a moment.
pub(super) fn clock_leap(drill: &mut Drill) -> Result<()> {
    for ahead_ms in [0, 5 * 24 * 3_600 * 1_000, 0] {
        drill.cores.iter_mut().for_each(|core| core.host.leap(ahead_ms));
        drill.send(OWNER)?;
    }
    Ok(())
}

/// Kills a node, whose disk loses every unsynced write and is fast again afterwards.
pub(super) fn cut_power(drill: &mut Drill, node: usize) {
    drill.cores[node].disk.crash_keeping(0);
    drill.crash_core(node);
    drill.slow_disk(node, 0);
}
