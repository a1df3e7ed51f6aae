//! The script of a run. The rounds with fixed faults guarantee that each rare case occurs.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use throng_protocol::cluster::{FenceRequest, Retention};
use tokio::join;

use super::traffic::Kind;
use super::views::{PROPAGATION, RECOVERY};
use super::{MS, MUTED, OUTCAST, OWNER, SECOND, World, frames, wait};
use crate::net::Us;
use crate::scenario::kit::{Stage, Traffic};
use crate::simulation::SAFETY;

/// The operations that append an entry, as often as they are chosen.
const WRITES: [Kind; 10] = [
    Kind::Send,
    Kind::Send,
    Kind::Send,
    Kind::Send,
    Kind::Targeted,
    Kind::Targeted,
    Kind::Edit,
    Kind::Edit,
    Kind::React,
    Kind::Recall,
];

/// A screen that reads nothing for so long has filled its lane and fallen out of the ring.
const STALL: Us = 3_500 * MS;

/// Fewer than a stalled reader lacks.
const RETAINED: u64 = 20;

pub(super) fn play(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    stage.use_perfect_network();
    stage.call_on(world, first_notices)??;
    stage.call_on(world, kick_while_stalled)??;
    let traffic = steady(&[Kind::Type], 3 * SECOND).run(world);
    stage.during(traffic, &|stage| kill_edge_and_leader(stage, world))?;
    recover(stage, world, "a killed edge and leader")?;
    // Half of the pace, for a channel that is hot only at times.
    let traffic = Traffic {
        pause: 5 * MS..=150 * MS,
        ..steady(&[Kind::Type, Kind::Scroll, Kind::ToggleGuest], SAFETY)
    };
    stage.during(traffic.run(world), &Stage::random_faults)?;
    recover(stage, world, "random faults")?;
    stage.call_on(world, retention_while_stalled)?
}

/// About 27 operations/s: writes, and some of other kinds.
fn steady(others: &[Kind], duration: Us) -> Traffic<World> {
    Traffic {
        kinds: [&WRITES[..], others].concat(),
        channels: vec![()],
        pause: 5 * MS..=70 * MS,
        duration,
    }
}

/// The channel gets hot, and two typists lose their right while their edges have their grants cached.
async fn first_notices(world: Arc<World>) -> Result<()> {
    let silence = async {
        join!(world.signal_typing(MUTED), world.signal_typing(OUTCAST));
        // Until an `Audience` has named them.
        wait(2_500 * MS).await;
        world.silence().await?;
        join!(world.signal_typing(MUTED), world.signal_typing(OUTCAST));
        anyhow::Ok(())
    };
    let traffic = async {
        // The screens have cached these messages when others change them.
        let calm = Traffic {
            kinds: vec![Kind::Send, Kind::Send, Kind::Targeted],
            pause: 300 * MS..=400 * MS,
            ..steady(&[], SECOND)
        };
        calm.run(&world).await;
        steady(&[Kind::Recall, Kind::Scroll, Kind::TypeSilenced], 4 * SECOND)
            .run(&world)
            .await;
    };
    join!(silence, traffic).0?;
    world.settle("the first notices", PROPAGATION, false).await;
    Ok(())
}

/// The log grows past the fence before the guest's devices read again.
async fn kick_while_stalled(world: Arc<World>) -> Result<()> {
    let kick = async {
        world.stall(true);
        wait(STALL).await;
        let kicked = world.toggle_guest().await;
        wait(500 * MS).await;
        world.stall(false);
        kicked.context("a kick fails without faults")
    };
    join!(kick, steady(&[Kind::Type], STALL + SECOND).run(&world)).0?;
    wait(SECOND).await;
    frames::check_guest_reached_fence(&world);
    world
        .settle("a kick of stalled readers", PROPAGATION, false)
        .await;
    Ok(())
}

/// Retention removes entries that readers have skipped or not yet received. No accepted typing signal is younger than this round.
async fn retention_while_stalled(world: Arc<World>) -> Result<()> {
    let retain = FenceRequest::SetRetention {
        channel: world.channel.clone(),
        retention: Retention {
            max_entries: Some(RETAINED),
            ..Retention::default()
        },
        by: None,
    };
    world
        .back_end
        .insist(&retain.for_group(&world.app, &world.group))
        .await;
    let stall = async {
        world.stall(true);
        wait(STALL).await;
        world.stall(false);
    };
    join!(
        stall,
        steady(
            &[Kind::TypeSilenced],
            STALL + world.random("end").random_range(0..SECOND)
        )
        .run(&world)
    );
    world.settle("retention", PROPAGATION, true).await;
    world.await_end_of_typing().await;
    Ok(())
}

fn recover(stage: &mut Stage, world: &Arc<World>, round: &'static str) -> Result<()> {
    stage.call_on(world, |world| async move {
        world.settle(round, RECOVERY, false).await
    })
}

/// The edge dies while it skips, and comes back with an empty ring. The other one loses its feed.
fn kill_edge_and_leader(stage: &mut Stage, world: &World) -> Result<()> {
    let mut random = world.random("kills");
    let edge = random.random_range(0..stage.edges.len());
    stage.run_for(random.random_range(SECOND..1_500 * MS));
    stage.crash_edge(edge);
    stage.run_for(random.random_range(100 * MS..500 * MS));
    stage.start_edge(edge);
    let place = stage.leader(world.shard)?;
    stage.crash_core(place);
    stage.run_for(random.random_range(100 * MS..SECOND));
    stage.start_core(place);
    Ok(())
}

impl World {
    /// Stalls or resumes all readers but the owner's, which records the log.
    fn stall(&self, stalled: bool) {
        tracing::debug!("{} us: readers are stalled: {stalled}", self.now());
        for device in self.devices.iter().filter(|device| device.user != OWNER) {
            device.wire.stalled.send_replace(stalled);
        }
    }
}
