//! The script of a run: episodes that guarantee each rare case, the seed's random faults, and an absence of three days.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use throng_protocol::cluster::{NodeRequest, NodesReply, NodesRequest, Reply, Request, ShardsChange};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use tokio::join;

use super::consumers::{
    ALPHA, ALPHA_FILTERED, ALPHA_STREAM, ALPHA_WEBHOOK, BETA_STREAM, BETA_WEBHOOK, CONSUMERS, Consumer,
    Health, TIMEOUT,
};
use super::workload::{Group, Revision, Workload};
use super::{MS, SECOND, Stage, World, wait};
use crate::net::Us;
use crate::simulation::SAFETY;

const HOUR_MS: u64 = 3_600_000;

/// The time in which a healthy consumer catches up without faults: an idle poll and two batches.
const PROMPT: Us = SECOND;

/// The interval at which the script looks at the journal.
const POLL: Us = 50 * MS;

struct Script<'a> {
    stage: &'a mut Stage,
    world: &'a Arc<World>,
}

pub(super) fn play(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    stage.use_perfect_network();
    stage.start_nodes();
    stage.converge();
    stage.call_on(world, |world| async move {
        *world.workload.lock().await = Workload::set_up(&world).await?;
        anyhow::Ok(())
    })??;
    let mut script = Script { stage, world };
    script.add_shard()?;
    script.hanging_receiver()?;
    script.with_faults(Script::crash_before_cursor)?;
    script.with_faults(Script::isolation_before_cursor)?;
    script.with_faults(Script::random_faults)?;
    script.with_faults(Script::absence)
}

async fn write(world: Arc<World>, duration: Us) -> Result<()> {
    world.workload.lock().await.run(duration).await
}

async fn send(world: Arc<World>) -> Result<()> {
    world.workload.lock().await.channels[0].send().await
}

impl Script<'_> {
    /// Adds a message shard, for which no cursor has a position.
    fn add_shard(&mut self) -> Result<()> {
        let add = Request::from(NodeRequest::Nodes(NodesRequest::Shards {
            change: Some(ShardsChange::Add { total: 2, pool: None }),
            dry_run: false,
        }));
        self.stage.call_on(self.world, |world| async move {
            // The request is idempotent, and its reply has the shard in the map once it has formed.
            loop {
                if let Reply::Nodes(NodesReply::Shards(report)) = world.back_end.insist(&add).await
                    && let Some(added) = report.map.shard_ids(Plane::Message).nth(1)
                {
                    return world.workload.lock().await.spread_to(added).await;
                }
                wait(200 * MS).await;
            }
        })??;
        self.write(500 * MS)?;
        self.drain(&CONSUMERS)
    }

    /// One receiver hangs. Meanwhile the message in its request is recalled, a channel and a group are deleted, and the other
    /// consumers keep up. It then accepts only small batches.
    fn hanging_receiver(&mut self) -> Result<()> {
        self.world.set_health(&[ALPHA_STREAM], Health::Away);
        self.send_to(Health::Hanging)?;
        let hangs_until = self.stage.now + TIMEOUT - 100 * MS;
        self.stage.call_on(self.world, |world| async move {
            let mut workload = world.workload.lock().await;
            workload.channels[0].revise(Revision::Recall).await?;
            let group = Group::create(&world, ALPHA, "doomed").await?;
            let mut first = group.create_channel("first").await?;
            let mut second = workload.groups[0].create_channel("doomed").await?;
            first.send().await?;
            second.send().await?;
            workload.groups[0].delete_channel(second).await;
            group.delete(first).await
        })??;
        self.write(500 * MS)?;
        let began = self.stage.now;
        self.drain(&[ALPHA_FILTERED, BETA_WEBHOOK, BETA_STREAM])?;
        let took = self.stage.now - began;
        let is_prompt = took <= PROMPT && self.stage.now < hangs_until;
        self.world.check("independent webhooks", is_prompt, || {
            format!("the others take {took} us while one hangs")
        });
        self.world.set_health(&[ALPHA_STREAM], Health::Healthy);
        self.world.set_health(&[ALPHA_WEBHOOK], Health::Limited(3));
        self.drain(&CONSUMERS)
    }

    /// The worker's node crashes between a request and the storing of its cursor.
    fn crash_before_cursor(&mut self) -> Result<()> {
        self.send_to(Health::Slow(SECOND))?;
        let shard = self.worker_shard()?;
        let place = self.stage.leader(shard)?;
        self.stage.restart_core(place);
        self.write(500 * MS)
    }

    /// The worker's node loses its peers at that moment, and tries to store the cursor while its successor delivers.
    fn isolation_before_cursor(&mut self) -> Result<()> {
        self.send_to(Health::Slow(SECOND))?;
        let (shard, traffic) = (self.worker_shard()?, write(Arc::clone(self.world), 2 * SECOND));
        self.stage
            .during(traffic, &|stage| stage.isolate_leader(shard, 2 * SECOND))?
    }

    fn random_faults(&mut self) -> Result<()> {
        let world = Arc::clone(self.world);
        let traffic =
            async move { join!(write(Arc::clone(&world), SAFETY), world.disturb_receivers(SAFETY)).0 };
        self.stage.during(traffic, &Stage::random_faults)?
    }

    /// The webhook and the reader of one app are away for 71 hours, and those of the other for 73.
    fn absence(&mut self) -> Result<()> {
        let (early, late) = ([ALPHA_WEBHOOK, ALPHA_STREAM], [BETA_WEBHOOK, BETA_STREAM]);
        // No client uses them, and their clocks would be wrong.
        self.stage.edges.drain(..).for_each(|mut edge| edge.crash());
        self.world.set_health(&[early, late].concat(), Health::Away);
        // Lets the pages in flight arrive.
        self.stage.run_for(500 * MS);
        let first = self.world.journal.lock().changes.len();
        self.write(200 * MS)?;
        let unread = first..self.world.journal.lock().changes.len();

        self.skip_to(71 * HOUR_MS)?;
        self.write(200 * MS)?;
        // The filtered webhook stores its progress over rejected events with the next selected one.
        self.stage.call_on(self.world, send)??;
        self.world.set_health(&early, Health::Healthy);
        self.drain(&[ALPHA_WEBHOOK, ALPHA_FILTERED, ALPHA_STREAM])?;
        // Lets the workers store their last cursors before the crash.
        self.stage.run_for(1_000 * MS);

        self.skip_to(73 * HOUR_MS)?;
        self.world.journal.lock().expired = unread;
        self.write(200 * MS)?;
        self.world.set_health(&late, Health::Healthy);
        Ok(())
    }

    /// Advances all wall clocks, and lets the shards trim their events. A node trusts such a jump at once only if it restarts.
    fn skip_to(&mut self, skipped_ms: u64) -> Result<()> {
        *self.world.skipped_ms.lock() = skipped_ms;
        for place in 0..self.stage.cores.len() {
            self.stage.crash_core(place);
            self.stage.cores[place].host.wrong_ms = skipped_ms.try_into()?;
            self.stage.start_core(place);
        }
        self.stage.converge();
        self.stage.run_for(SECOND);
        self.reconnect()
    }

    /// Runs an episode with faults, and then until the cluster has recovered and all consumers have caught up.
    fn with_faults(&mut self, episode: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.world.journal.lock().has_faults = true;
        episode(self)?;
        self.stage.converge();
        self.reconnect()?;
        self.drain(&CONSUMERS)
    }

    /// Sends a message whose request finds [`ALPHA_WEBHOOK`] in this state, and returns once that request has arrived.
    fn send_to(&mut self, health: Health) -> Result<()> {
        // The response to the last request, and the storing of its cursor.
        self.stage.run_for(200 * MS);
        let before = self.world.journal.lock().batches(ALPHA_WEBHOOK);
        self.world.set_health(&[ALPHA_WEBHOOK], health);
        self.stage.call_on(self.world, send)??;
        let is_posted = &mut |_: &Stage| self.world.journal.lock().batches(ALPHA_WEBHOOK) > before;
        self.stage
            .run_until(POLL, is_posted)
            .context("a message causes no request")?;
        self.world.set_health(&[ALPHA_WEBHOOK], Health::Healthy);
        self.stage.run_for(50 * MS);
        Ok(())
    }

    fn write(&mut self, duration: Us) -> Result<()> {
        self.stage.call_on(self.world, |world| write(world, duration))?
    }

    /// Waits until some consumers have as many events as are due.
    fn drain(&mut self, consumers: &[Consumer]) -> Result<()> {
        let lags = || -> Vec<usize> {
            let journal = self.world.journal.lock();
            consumers.iter().map(|consumer| journal.lag(*consumer)).collect()
        };
        let drained = self
            .stage
            .run_until(POLL, &mut |_| lags().iter().all(|lag| *lag == 0));
        drained.with_context(|| format!("{consumers:?} still lack {:?} events", lags()))?;
        tracing::debug!("{} us: {consumers:?} have caught up", self.stage.now);
        Ok(())
    }

    fn reconnect(&mut self) -> Result<()> {
        self.stage.call_on(
            self.world,
            |world| async move { world.back_end.reconnect().await },
        )
    }

    /// The shard whose leader delivers all webhooks.
    fn worker_shard(&mut self) -> Result<ShardId> {
        let map = self
            .stage
            .call_on(self.world, |world| async move { world.back_end.map().await })??;
        self.stage.any_shard(&map, Plane::Management)
    }
}
