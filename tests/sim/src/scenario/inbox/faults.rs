//! The script of a run, with the rounds that crash, stop or isolate nodes.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::{PlacementKey, Plane};

use super::check::RECOVERY;
use super::episodes::{self, WRITES, mixed};
use super::model::{Action, Channel, Fact, Group, LOBBY, OWNER, Room};
use super::traffic::Kind;
use super::{MS, SECOND, World, has_long_outage, wait};
use crate::net::Us;
use crate::scenario::kit::{Stage, Traffic};
use crate::simulation::SAFETY;

/// The traffic of a round with a fixed fault. It ends during some faults, and after others.
const TRAFFIC: Us = 1_500 * MS;

/// The ack latency on a perfect network, with a wide margin.
const ACK_MAX: Us = 500 * MS;

/// A journal is trimmed within this time after its last batch.
const TRIM: Us = 3 * SECOND;

/// The shortest downtime of a leader.
const DOWN: Us = 400 * MS;

pub(super) fn play(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    stage.use_perfect_network();
    stage.call_on(world, episodes::run)??;
    session_outage(stage, world)?;
    let mut round = |name: &str, traffic: Traffic<World>, fault: &dyn Fn(&mut Stage) -> Result<()>| {
        stage.during(traffic.run(world), &|stage| {
            stage.run_for_some(450 * MS);
            fault(stage)
        })?;
        recover(stage, world, name.to_owned())
    };
    for plane in [Plane::Message, Plane::Management, Plane::Session] {
        let kill = |stage: &mut Stage| stage.kill_leader(stage.any_shard(&world.map, plane)?, DOWN);
        round(&format!("a killed {plane:?} leader"), mixed(TRAFFIC), &kill)?;
    }
    let kinds = [WRITES, WRITES, &[Kind::Roam, Kind::Refresh]].concat();
    for _ in 0..2 {
        let traffic = episodes::within(Group::Club, &kinds, TRAFFIC);
        round("a change of kind with a killed leader", traffic, &|stage| {
            change_kind(stage, world)
        })?;
    }
    round("a partition", mixed(TRAFFIC), &|stage| partition(stage, world))?;
    round("a restarted edge", mixed(TRAFFIC), &Stage::restart_edge)?;
    let traffic = Traffic {
        pause: 0..=140 * MS,
        ..mixed(SAFETY)
    };
    round("random faults", traffic, &Stage::random_faults)?;
    stage.call_on(world, episodes::new_device)?;
    stage.run_for(TRIM);
    Ok(())
}

fn recover(stage: &mut Stage, world: &Arc<World>, round: String) -> Result<()> {
    stage.call_on(world, |world| async move {
        tokio::join!(world.back_end.reconnect(), world.settle(&round, RECOVERY));
    })
}

/// All session shards stop, so references pile up. A new message leader must send them, and no later write covers for it.
fn session_outage(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    let set_session_replicas = |stage: &Stage, runs| {
        for shard in world.map.shard_ids(Plane::Session) {
            stage.cores.iter().for_each(|core| core.set_replica(shard, runs));
        }
    };
    set_session_replicas(stage, false);
    let seconds = if has_long_outage(world.seed) { 60 } else { 3 };
    stage.call_on(world, |world| async move {
        let traffic = Traffic {
            kinds: WRITES.into(),
            ..mixed(SECOND)
        };
        tokio::join!(traffic.run(&world), episodes::rejoin(&world));
        for _ in 0..seconds {
            wait(SECOND).await;
            let began = world.now();
            let sent = world.write(OWNER, LOBBY, Action::Send, None).await;
            let latency = world.now() - began;
            let is_prompt = sent.is_some() && latency <= ACK_MAX;
            world.check("acks need no session shard", is_prompt, || {
                format!("{sent:?} after {latency} us")
            });
        }
    })?;
    stage.kill_leader(shard_of(world, LOBBY)?, DOWN)?;
    set_session_replicas(stage, true);
    stage.converge();
    recover(stage, world, "an outage of the session shards".to_owned())
}

/// Inverts the kind, and kills a leader while the change is on its way to the inboxes.
fn change_kind(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    let is_capped = world
        .model
        .lock()
        .currently(Group::Club, |state| state.has(Fact::Capped));
    let shards = [
        stage.any_shard(&world.map, Plane::Management)?,
        shard_of(world, Channel(Group::Club, Room::Lobby))?,
        stage.any_shard(&world.map, Plane::Session)?,
    ];
    let shard = shards[world.random("plane").random_range(0..shards.len())];
    let (world, delay) = (Arc::clone(world), world.random("kill").random_range(0..=150 * MS));
    let changed = stage.spawn(async move {
        world.set(Group::Club, Fact::Capped, !is_capped).await;
        episodes::write_to_all(&world, Group::Club).await;
    });
    stage.run_for(delay);
    stage.kill_leader(shard, DOWN)?;
    stage.join(changed)
}

/// An edge or a leader loses all core nodes, and keeps its other links.
fn partition(stage: &mut Stage, world: &World) -> Result<()> {
    let mut hosts = vec![stage.edges[stage.any_edge()].host.id];
    for plane in [Plane::Message, Plane::Session] {
        let place = stage.leader(stage.any_shard(&world.map, plane)?)?;
        hosts.push(stage.cores[place].host.id);
    }
    stage.isolate(hosts[world.random("host").random_range(0..hosts.len())]);
    stage.run_for_some(SECOND);
    stage.heal();
    Ok(())
}

fn shard_of(world: &World, Channel(group, room): Channel) -> Result<ShardId> {
    let (group, channel) = (world.group_id(group), room.id());
    let shard = world
        .map
        .shard_of(PlacementKey::Channel(&world.app, &group, &channel));
    Ok(shard.context("a channel without a shard")?.id)
}
