//! The script of a run, with the episodes that crash or reconfigure nodes.

use std::sync::Arc;

use anyhow::Result;
use throng_protocol::cluster::push::{WorkerState, WorkerStatus};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use tokio::join;

use super::episodes::{self, await_push, last_device};
use super::hosting::{Health, PushSection};
use super::journal::{Draft, Mentioned};
use super::layout::{self, Channel, Group, Provider, Room, SPEAKERS};
use super::{MS, SECOND, Stage, World, wait, workload};
use crate::cluster::{self, CORES};
use crate::simulation::SAFETY;

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

struct Script<'a> {
    stage: &'a mut Stage,
    world: &'a Arc<World>,
}

pub(super) fn play(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    stage.use_perfect_network();
    let mut script = Script { stage, world };
    script.start_engines()?;
    script.stage.call_on(world, episodes::run)??;
    script.with_faults(Script::crash_during_walk)?;
    script.session_shard_without_leader()?;
    script.with_faults(Script::leader_without_engine)?;
    script.with_faults(Script::isolated_leader)?;
    script.with_faults(Script::random_faults)?;
    script.with_faults(Script::clock_set_by_a_day)
}

impl Script<'_> {
    /// Sends a message that must never be pushed, and then restarts all nodes with an engine.
    fn start_engines(&mut self) -> Result<()> {
        self.mention()?;
        self.world.journal.lock().first_start = self.stage.now;
        self.with_faults(|script| {
            (0..CORES.into()).for_each(|place| script.restart(place, true));
            Ok(())
        })
    }

    /// The worker's node crashes, and with it the last batch of a walk. Either the walk has sent more pushes at full speed than a
    /// crash may repeat, or the batch has been in flight for longer than a save takes.
    fn crash_during_walk(&mut self) -> Result<()> {
        self.stage.call_on(self.world, |world| async move {
            let is_slow = !layout::has_many_devices(world.seed);
            if is_slow {
                world.set_health(&[Provider::Beta], Health::Slow(2 * SECOND));
            }
            let draft = Draft::new(Channel(Group::Crowd, Room::Open), Mentioned::everybody());
            let (id, last) = (world.send(draft).await, last_device(&world)?);
            await_push(&world, id, |attempt| attempt.device.index == last.index).await?;
            world.set_health(&[Provider::Beta], Health::Healthy);
            if is_slow {
                wait(1_500 * MS).await;
            }
            anyhow::Ok(())
        })??;
        let place = self.leader()?;
        self.restart(place, true);
        Ok(())
    }

    /// Two replicas of a session shard stop. Its rounds wait, and messages do not.
    fn session_shard_without_leader(&mut self) -> Result<()> {
        let shard = self.world.session_shard(SPEAKERS[0])?;
        for runs in [false, true] {
            for core in &self.stage.cores[1..] {
                core.set_replica(shard, runs);
            }
            if !runs {
                self.stage.run_for(SECOND);
                self.mention()?;
                self.stage.run_for(4 * SECOND);
                let has_leader = cluster::leader(&self.stage.cores[1..], shard).is_some();
                let status = self.status()?;
                let waits = status
                    .providers
                    .iter()
                    .any(|provider| provider.running + provider.waiting > 0);
                let seen = || format!("{status:?}");
                self.world
                    .check("waiting for a session shard", waits && !has_leader, seen);
            }
        }
        self.drain()
    }

    /// A node without an engine leads. Nothing is sent, and nothing is lost.
    fn leader_without_engine(&mut self) -> Result<()> {
        let place = (self.leader()? + 1) % usize::from(CORES);
        self.restart(place, false);
        self.stage.converge();
        self.stage.transfer(self.world.management_shard(), place)?;
        // The former worker notices its loss.
        self.stage.run_for(SECOND);
        let id = self.mention()?;
        self.stage.run_for(2 * SECOND);
        let status = self.status()?;
        let pushes = self.world.journal.lock().attempts_of(id).count();
        let waits = status.state == WorkerState::NotConfigured && pushes == 0;
        self.world.check("waiting for an engine", waits, || {
            format!("{pushes} pushes, {status:?}")
        });
        self.restart(place, true);
        Ok(())
    }

    /// The worker's node loses its peers under traffic, with batches in flight, while its successor starts.
    fn isolated_leader(&mut self) -> Result<()> {
        let (world, shard) = (Arc::clone(self.world), self.world.management_shard());
        let traffic = async move {
            let traffic = workload::run(Arc::clone(&world), 6 * SECOND);
            join!(traffic, workload::disturb_providers(&world, 6 * SECOND)).0
        };
        self.stage.during(traffic, &|stage| {
            stage.run_for(2 * SECOND);
            stage.isolate_leader(shard, 3 * SECOND)
        })?
    }

    fn random_faults(&mut self) -> Result<()> {
        self.world.journal.lock().skewed_from = Some(self.stage.now);
        let world = Arc::clone(self.world);
        let traffic = async move {
            let deletion = async {
                wait(SAFETY / 2).await;
                world.delete(Channel(Group::Team, Room::Doomed)).await;
            };
            let traffic = workload::run(Arc::clone(&world), SAFETY);
            join!(traffic, deletion, workload::disturb_providers(&world, SAFETY)).0
        };
        self.stage.during(traffic, &Stage::random_faults)?
    }

    /// The clock of the worker's node is set by a day. The node then restarts with it, and once more with the right time.
    fn clock_set_by_a_day(&mut self) -> Result<()> {
        let (place, world) = (self.leader()?, Arc::clone(self.world));
        let by = if world.seed % 4 < 2 { DAY_MS } else { -DAY_MS };
        let traffic = self.stage.spawn(workload::run(world, 6 * SECOND));
        self.stage.cores[place].host.jump(by);
        self.stage.run_for(2 * SECOND);
        self.restart(place, true);
        let done = self.stage.join(traffic);
        self.stage.cores[place].host.jump(-by);
        self.restart(place, true);
        done?
    }

    /// Runs an episode with faults, and then until the cluster has recovered and all rounds have drained.
    fn with_faults(&mut self, episode: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let from = self.stage.now;
        let ran = episode(self).and_then(|()| {
            self.stage.converge();
            self.drain()
        });
        self.world.journal.lock().faults.push(from..self.stage.now);
        ran
    }

    /// Sends a mention by name of both speakers, and returns its id.
    fn mention(&mut self) -> Result<usize> {
        let draft = Draft::new(Channel(Group::Team, Room::Open), Mentioned::users(&SPEAKERS));
        self.stage
            .call_on(self.world, |world| async move { world.send(draft).await })
    }

    fn status(&mut self) -> Result<WorkerStatus> {
        self.stage
            .call_on(self.world, |world| async move { world.status().await })?
    }

    fn drain(&mut self) -> Result<()> {
        self.stage.call_on(
            self.world,
            |world| async move { world.drain(&Provider::ALL).await },
        )?
    }

    fn restart(&mut self, place: usize, has_engine: bool) {
        self.stage.crash_core(place);
        let section = PushSection(Arc::clone(self.world));
        self.stage.cores[place].guest = has_engine.then(|| Arc::new(section) as _);
        self.stage.start_core(place);
    }

    /// The place of the worker's node.
    fn leader(&mut self) -> Result<usize> {
        self.stage.leader(self.world.management_shard())
    }
}

impl World {
    pub(super) fn management_shard(&self) -> ShardId {
        let shard = self.map.shard_ids(Plane::Management).next();
        shard.expect("invariant: a cluster has a management shard")
    }
}
