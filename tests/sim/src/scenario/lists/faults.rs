//! The script of a run, with the rounds that crash or isolate nodes.
//!
//! A reconnect repairs a list, so each fixed fault has a round of its own, and most of them leave the clients connected.

use std::sync::Arc;

use anyhow::Result;
use throng_protocol::placement::Plane;

use super::layout::{Channel, Group, Room};
use super::traffic::Kind;
use super::{MS, World, episodes};
use crate::net::Us;
use crate::scenario::kit::{Stage, Traffic};
use crate::simulation::SAFETY;

/// The traffic of a round with a fixed fault. It ends during some faults, and after others.
const TRAFFIC: Us = 2_500 * MS;

/// The shortest time before a fault, and the shortest downtime of a leader.
const DELAY: Us = 500 * MS;

pub(super) fn play(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    stage.use_perfect_network();
    stage.call_on(world, episodes::run)??;
    let mut round = |name: &str, traffic: Traffic<World>, fault: &dyn Fn(&mut Stage) -> Result<()>| {
        tracing::debug!("{} us: round `{name}`", stage.now);
        stage.during(traffic.run(world), &|stage| {
            stage.run_for_some(DELAY);
            fault(stage)
        })?;
        let name = name.to_owned();
        stage.call_on(world, |world| async move { world.recover(&name).await })?
    };
    let mixed = |duration| episodes::mixed(Channel::all().collect(), duration);
    let kill = |plane| move |stage: &mut Stage| stage.kill_leader(stage.any_shard(&world.map, plane)?, DELAY);
    for plane in [Plane::Message, Plane::Management, Plane::Session] {
        round(
            &format!("a killed {plane:?} leader"),
            mixed(TRAFFIC),
            &kill(plane),
        )?;
    }
    let kinds = [
        Kind::Send,
        Kind::Mention,
        Kind::Mention,
        Kind::Delete,
        Kind::ReadToHead,
    ];
    let burst = episodes::burst(&kinds, Channel(Group::Town, Room::Hall), TRAFFIC);
    round("a killed leader in a burst", burst, &kill(Plane::Message))?;
    round("an isolated edge", mixed(TRAFFIC), &isolate_edge)?;
    round("a restarted edge", mixed(TRAFFIC), &Stage::restart_edge)?;
    let traffic = Traffic {
        pause: 20 * MS..=150 * MS,
        ..mixed(SAFETY)
    };
    round("random faults", traffic, &Stage::random_faults)
}

/// An edge keeps its clients, but loses all core nodes.
fn isolate_edge(stage: &mut Stage) -> Result<()> {
    stage.isolate(stage.edges[stage.any_edge()].host.id);
    stage.run_for_some(1_500 * MS);
    stage.heal();
    Ok(())
}
