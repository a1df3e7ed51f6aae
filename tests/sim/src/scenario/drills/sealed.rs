//! Drills for sealed history.

use anyhow::{Result, bail, ensure};
use throng_protocol::ids::Seq;

use super::replication::cut_power;
use super::{CHANNEL, Drill, MEMBER, NODES, OWNER, TWIN, page};
use crate::changes::Deed;
use crate::history::Answer;
use crate::scenario::kit::MS;
use crate::sealing::{self, Damage};
use crate::simulation::WINDOW;

/// The drills in which nodes seal at once. The others do not seal.
pub(super) const NAMES: [&str; 2] = ["damaged_segment", "sealed_changes"];

/// Sealed messages are retried and changed, and each node loses power just after it has deleted a segment.
pub(super) fn sealed_changes(drill: &mut Drill) -> Result<()> {
    let sent = drill.message(MEMBER, CHANNEL);
    drill.achieve(MEMBER, sent)?;
    let mut changes = Vec::new();
    for deed in [Deed::Modify, Deed::Recall, Deed::Delete] {
        changes.push(drill.send_for(deed)?);
    }
    await_sealed(drill)?;
    let answer = drill.achieve(TWIN, sent)?;
    ensure!(
        matches!(answer, Answer::Acked { repeat: true, .. }),
        "the retry of a sealed message is answered with {answer:?}"
    );
    for (change, node) in changes.into_iter().zip(NODES) {
        await_sealed(drill)?;
        drill.slow_disk(node, 100);
        drill.achieve(OWNER, change)?;
        let files = drill.cores[node].disk.durable().segment_files().clone();
        drill.run_until(WINDOW, &mut |stage| {
            let disk = stage.cores[node].disk.durable();
            files.keys().any(|id| !disk.segment_files().contains_key(id))
        })?;
        cut_power(drill, node);
        drill.start_core(node);
        drill.achieve(MEMBER, page(CHANNEL))?;
    }
    Ok(())
}

/// A leader's segments are corrupt, and later a follower's are missing. Each halts instead of serving a page with a gap, and is refilled.
pub(super) fn damaged_segment(drill: &mut Drill) -> Result<()> {
    let ([leader, follower, other], seed) = (NODES, drill.env.seed);
    for (node, damage) in [(leader, Damage::Corrupt), (follower, Damage::Missing)] {
        await_sealed(drill)?;
        drill.crash_core(node);
        drill.cores[node].damage_segments(seed, damage);
        drill.start_core(node);
        if node == leader {
            drill.lead(drill.shard, leader, other)?;
        }
        drill.achieve(MEMBER, page(CHANNEL))?;
        drill.run_until(20 * MS, &mut |stage| {
            !stage.cores[node].segment_failures().is_empty() && stage.peers_suffice(node)
        })?;
        drill.empty_core(node, seed);
        drill.start_core(node);
        drill.converge();
    }
    drill.achieve(MEMBER, page(CHANNEL)).map(drop)
}

/// Sends a message, and runs until every node has sealed it.
fn await_sealed(drill: &mut Drill) -> Result<()> {
    let message = drill.message(OWNER, CHANNEL);
    let Answer::Acked { seq, .. } = drill.achieve(OWNER, message)? else {
        bail!("a send is answered without an ack");
    };
    let shard = drill.shard;
    drill.run_until(100 * MS, &mut |stage| {
        stage.cores.iter().all(|core| {
            let sealed = sealing::last_sealed(&core.disk.durable(), shard);
            sealed.get(&CHANNEL).copied().unwrap_or(Seq(0)) >= seq
        })
    })
}
