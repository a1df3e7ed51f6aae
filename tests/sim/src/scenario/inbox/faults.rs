//! The script of a run, with the rounds that crash, stop or isolate nodes.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use rand::Rng as _;
use rand::seq::IndexedRandom as _;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::{PlacementKey, Plane};

use super::check::RECOVERY;
use super::episodes::{self, WRITES, mixed};
use super::model::{Action, Channel, Fact, Group, LOBBY, OWNER, Room};
use super::traffic::{Kind, Traffic};
use super::{MS, SECOND, STEP_MAX, World, has_long_outage, wait};
use crate::cluster;
use crate::net::{Conditions, HostId, Us};
use crate::simulation::{SAFETY, Simulation, WINDOW};

/// The traffic of a round with a fixed fault. It ends during some faults, and after others.
const TRAFFIC: Us = 1_500 * MS;

/// The ack latency on a perfect network, with a wide margin.
const ACK_MAX: Us = 500 * MS;

/// A journal is trimmed within this time after its last batch.
const TRIM: Us = 3 * SECOND;

/// The cluster and its clients.
pub(super) struct Stage<'a> {
    simulation: &'a mut Simulation,
    world: &'a Arc<World>,
    /// The seed's network, which applies during the random faults. Otherwise it is perfect.
    everyday: Conditions,
}

impl<'a> Stage<'a> {
    pub fn new(simulation: &'a mut Simulation, world: &'a Arc<World>) -> Self {
        let mut everyday = Conditions::calm(WINDOW);
        simulation.net.set(|net| std::mem::swap(net, &mut everyday));
        Self {
            simulation,
            world,
            everyday,
        }
    }

    pub fn play(mut self) -> Result<()> {
        self.call(episodes::run)??;
        self.session_outage()?;
        for plane in [Plane::Message, Plane::Management, Plane::Session] {
            let shard = self.any_shard(plane)?;
            self.round(&format!("a killed {plane:?} leader"), mixed(TRAFFIC), |stage| {
                stage.kill_leader(shard)
            })?;
        }
        for _ in 0..2 {
            let traffic = episodes::within(
                Group::Club,
                &[WRITES, WRITES, &[Kind::Roam, Kind::Refresh]].concat(),
                TRAFFIC,
            );
            self.round(
                "a change of kind with a killed leader",
                traffic,
                Self::change_kind,
            )?;
        }
        self.round("a partition", mixed(TRAFFIC), Self::partition)?;
        self.round("a restarted edge", mixed(TRAFFIC), Self::restart_edge)?;
        self.round(
            "random faults",
            Traffic {
                pause: 70 * MS,
                ..mixed(SAFETY)
            },
            Self::random_faults,
        )?;
        self.call(episodes::new_device)?;
        self.call(|_| wait(TRIM))
    }

    fn round(
        &mut self,
        name: &str,
        traffic: Traffic,
        fault: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let traffic = self.simulation.spawn(traffic.run(Arc::clone(self.world)));
        self.wait_some(450 * MS)?;
        fault(self)?;
        self.simulation.converge();
        let done = self.simulation.wait_for(traffic, STEP_MAX);
        done.with_context(|| format!("a client hangs after {name}"))?;
        self.recover(name.to_owned())
    }

    fn recover(&mut self, round: String) -> Result<()> {
        self.call(|world| async move {
            tokio::join!(world.back_end.reconnect(), world.settle(&round, RECOVERY));
        })
    }

    /// All session shards stop, so references pile up. A new message leader must send them, and no later write covers for it.
    fn session_outage(&mut self) -> Result<()> {
        self.set_session_replicas(false);
        let seconds = if has_long_outage(self.world.dialer.seed) {
            60
        } else {
            3
        };
        self.call(|world| async move {
            let traffic = Traffic {
                kinds: WRITES.into(),
                ..mixed(SECOND)
            };
            tokio::join!(traffic.run(Arc::clone(&world)), episodes::rejoin(&world));
            for _ in 0..seconds {
                wait(SECOND).await;
                let began = world.now();
                let sent = world.write(OWNER, LOBBY, Action::Send, None).await;
                let latency = world.now() - began;
                world.check(
                    "acks need no session shard",
                    sent.is_some() && latency <= ACK_MAX,
                    || format!("{sent:?} after {latency} us"),
                );
            }
        })?;
        self.kill_leader(self.shard_of(LOBBY)?)?;
        self.set_session_replicas(true);
        self.simulation.converge();
        self.recover("an outage of the session shards".to_owned())
    }

    fn set_session_replicas(&self, runs: bool) {
        for shard in self.shards(Plane::Session) {
            for core in &self.simulation.cores {
                core.set_replica(shard, runs);
            }
        }
    }

    /// Inverts the kind, and kills a leader while the change is on its way to the inboxes.
    fn change_kind(&mut self) -> Result<()> {
        let world = Arc::clone(self.world);
        let is_capped = world
            .model
            .lock()
            .currently(Group::Club, |state| state.has(Fact::Capped));
        let shards = [
            self.any_shard(Plane::Management)?,
            self.shard_of(Channel(Group::Club, Room::Lobby))?,
            self.any_shard(Plane::Session)?,
        ];
        let shard = shards[world.random("plane").random_range(0..shards.len())];
        let changed = self.simulation.spawn(async move {
            world.set(Group::Club, Fact::Capped, !is_capped).await;
            episodes::write_to_all(&world, Group::Club).await;
        });
        self.call(|world| wait(world.random("kill").random_range(0..=150 * MS)))?;
        self.kill_leader(shard)?;
        self.simulation
            .wait_for(changed, STEP_MAX)
            .context("a change of kind hangs")
    }

    fn kill_leader(&mut self, shard: ShardId) -> Result<()> {
        let place = self.leader(shard)?;
        self.simulation.crash_core(place);
        self.wait_some(400 * MS)?;
        self.simulation.start_core(place);
        Ok(())
    }

    /// An edge or a leader loses all core nodes, and keeps its other links.
    fn partition(&mut self) -> Result<()> {
        let mut hosts = vec![self.simulation.edges[self.any_edge()].host.id];
        for plane in [Plane::Message, Plane::Session] {
            let place = self.leader(self.any_shard(plane)?)?;
            hosts.push(self.simulation.cores[place].host.id);
        }
        let isolated: HostId = hosts[self.world.random("host").random_range(0..hosts.len())];
        tracing::debug!("{} us: {isolated:?} is isolated", self.simulation.now);
        let cores = self.simulation.cores.iter().map(|core| core.host.id);
        self.simulation.net.set(|net| {
            for core in cores.filter(|core| *core != isolated) {
                net.cut(isolated, core);
                net.cut(core, isolated);
            }
        });
        self.wait_some(SECOND)?;
        self.simulation.net.set(Conditions::heal);
        Ok(())
    }

    fn restart_edge(&mut self) -> Result<()> {
        let place = self.any_edge();
        self.simulation.crash_edge(place);
        self.wait_some(100 * MS)?;
        self.simulation.start_edge(place);
        Ok(())
    }

    fn random_faults(&mut self) -> Result<()> {
        self.simulation.net.set(|net| net.clone_from(&self.everyday));
        self.simulation.inject_faults(None);
        self.simulation.net.set(|net| *net = Conditions::calm(WINDOW));
        Ok(())
    }

    /// The place of a shard's leader. Waits for a transfer of leadership to end.
    fn leader(&mut self, shard: ShardId) -> Result<usize> {
        let leader = (0..STEP_MAX / WINDOW).find_map(|_| {
            self.simulation.window();
            cluster::leader(&self.simulation.cores, shard)
        });
        Ok(usize::from(leader.context("a shard without a leader")?) - 1)
    }

    fn shards(&self, plane: Plane) -> Vec<ShardId> {
        let shards = self.world.map.shards.iter().filter(|shard| shard.plane == plane);
        shards.map(|shard| shard.id).collect()
    }

    fn any_shard(&self, plane: Plane) -> Result<ShardId> {
        self.shards(plane)
            .choose(&mut self.world.random("shard"))
            .copied()
            .context("a plane without shards")
    }

    fn shard_of(&self, Channel(group, room): Channel) -> Result<ShardId> {
        let (group, channel) = (self.world.group_id(group), room.id());
        let shard = self
            .world
            .map
            .shard_of(PlacementKey::Channel(&self.world.app, &group, &channel));
        Ok(shard.context("a channel without a shard")?.id)
    }

    fn any_edge(&self) -> usize {
        self.world
            .random("edge")
            .random_range(0..self.simulation.edges.len())
    }

    /// Lets between one and three times `least` pass.
    fn wait_some(&mut self, least: Us) -> Result<()> {
        self.call(|world| wait(world.random("wait").random_range(least..=3 * least)))
    }

    /// Runs a task on the clients' host until it is done.
    fn call<F>(&mut self, task: impl FnOnce(Arc<World>) -> F) -> Result<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let result = self.simulation.spawn(task(Arc::clone(self.world)));
        self.simulation
            .wait_for(result, STEP_MAX)
            .context("a client hangs")
    }
}
