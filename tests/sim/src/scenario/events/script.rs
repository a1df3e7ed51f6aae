//! The script of a run: episodes that guarantee each rare case, the seed's random faults, and an absence of three days.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use throng_protocol::cluster::{
    MetaRequest, NodeRequest, NodesReply, NodesRequest, Reply, Request, ShardsChange,
};
use throng_protocol::placement::Plane;
use tokio::join;
use tokio::sync::{Mutex, OwnedMutexGuard, oneshot};

use super::consumers::{
    ALPHA, ALPHA_FILTERED, ALPHA_STREAM, ALPHA_WEBHOOK, BETA_STREAM, BETA_WEBHOOK, CONSUMERS, Consumer,
    Health, TIMEOUT,
};
use super::workload::{Group, Revision, Workload};
use super::{MS, SECOND, World};
use crate::clients::BackEnd;
use crate::cluster;
use crate::net::{Conditions, Us};
use crate::simulation::{SAFETY, Simulation, WINDOW};

const HOUR_MS: u64 = 3_600_000;

/// The longest that one step may take.
const STEP_MAX: Us = 120 * SECOND;

/// The time in which a healthy consumer catches up without faults: an idle poll and two batches.
const PROMPT: Us = SECOND;

/// The cluster and the back ends.
pub(super) struct Stage<'a> {
    simulation: &'a mut Simulation,
    world: &'a Arc<World>,
    workload: Arc<Mutex<Workload>>,
    back_end: BackEnd,
    /// The seed's network, which applies during the random faults. Otherwise it is perfect.
    everyday: Conditions,
}

/// The arguments of a step on the back ends' host.
struct Step {
    world: Arc<World>,
    back_end: BackEnd,
    workload: OwnedMutexGuard<Workload>,
}

impl<'a> Stage<'a> {
    pub fn new(simulation: &'a mut Simulation, world: &'a Arc<World>) -> Result<Self> {
        let mut everyday = Conditions::calm(WINDOW);
        simulation.net.set(|net| std::mem::swap(net, &mut everyday));
        let (host, net) = (simulation.boot()?, simulation.net.clone());
        simulation.converge();
        let back_end = simulation.spawn(async move { BackEnd::new(&net, host) });
        let back_end = simulation.wait_for(back_end, STEP_MAX).context("no back end")??;
        Ok(Self {
            simulation,
            world,
            workload: Arc::default(),
            back_end,
            everyday,
        })
    }

    pub fn play(mut self) -> Result<()> {
        self.call(|mut step| async move {
            *step.workload = Workload::set_up(&step.world, &step.back_end).await?;
            Ok(())
        })?;
        self.add_shard()?;
        self.hanging_receiver()?;
        self.with_faults(Self::crash_before_cursor)?;
        self.with_faults(Self::isolation_before_cursor)?;
        self.with_faults(Self::random_faults)?;
        self.with_faults(Self::absence)
    }

    /// Adds a message shard, for which no cursor has a position.
    fn add_shard(&mut self) -> Result<()> {
        let add = Request::from(NodeRequest::Nodes(NodesRequest::Shards {
            change: Some(ShardsChange::Add { total: 2, pool: None }),
            dry_run: false,
        }));
        let added = self.call(|step| async move {
            // The request is idempotent, and its reply has the shard in the map once it has formed.
            loop {
                if let Reply::Nodes(NodesReply::Shards(report)) = step.back_end.insist(&add).await
                    && let Some(added) = report.map.shard_ids(Plane::Message).nth(1)
                {
                    return Ok(added);
                }
                step.world.wait(200 * MS).await;
            }
        })?;
        self.call(|mut step| async move { step.workload.spread_to(added).await })?;
        self.write(500 * MS)?;
        self.drain(&CONSUMERS)
    }

    /// One receiver hangs. Meanwhile the message in its request is recalled, a channel and a group are deleted, and the other
    /// consumers keep up. It then accepts only small batches.
    fn hanging_receiver(&mut self) -> Result<()> {
        self.world.set_health(&[ALPHA_STREAM], Health::Away);
        self.send_to(Health::Hanging)?;
        let hangs_until = self.simulation.now + TIMEOUT - 100 * MS;
        self.call(|mut step| async move {
            step.workload.channels[0].revise(Revision::Recall).await?;
            let group = Group::create(&step.world, &step.back_end, ALPHA, "doomed").await?;
            let mut first = group.create_channel("first").await?;
            let mut second = step.workload.groups[0].create_channel("doomed").await?;
            first.send().await?;
            second.send().await?;
            step.workload.groups[0].delete_channel(second).await;
            group.delete(first).await
        })?;
        self.write(500 * MS)?;
        let began = self.simulation.now;
        self.drain(&[ALPHA_FILTERED, BETA_WEBHOOK, BETA_STREAM])?;
        let took = self.simulation.now - began;
        let is_prompt = took <= PROMPT && self.simulation.now < hangs_until;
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
        let place = self.worker()?;
        self.simulation.crash_core(place);
        self.simulation.start_core(place);
        self.write(500 * MS)
    }

    /// The worker's node loses its peers at that moment, and tries to store the cursor while its successor delivers.
    fn isolation_before_cursor(&mut self) -> Result<()> {
        self.send_to(Health::Slow(SECOND))?;
        let place = self.worker()?;
        let isolated = self.simulation.cores[place].host.id;
        let peers = self.simulation.cores.iter().map(|core| core.host.id);
        self.simulation.net.set(|net| {
            for peer in peers.filter(|peer| *peer != isolated) {
                net.cut(isolated, peer);
                net.cut(peer, isolated);
            }
        });
        let traffic = self.start(|mut step| async move { step.workload.run(2 * SECOND).await })?;
        self.run_for(2 * SECOND);
        self.simulation.net.set(Conditions::heal);
        let done = self.simulation.wait_for(traffic, STEP_MAX);
        done.context("the back end hangs after a partition")?
    }

    fn random_faults(&mut self) -> Result<()> {
        let traffic = self.start(|mut step| async move {
            let world = Arc::clone(&step.world);
            join!(step.workload.run(SAFETY), world.disturb_receivers(SAFETY)).0
        })?;
        self.simulation.net.set(|net| net.clone_from(&self.everyday));
        self.simulation.inject_faults(None);
        self.simulation.net.set(|net| *net = Conditions::calm(WINDOW));
        self.simulation.converge();
        let done = self.simulation.wait_for(traffic, STEP_MAX);
        done.context("the back end hangs after the faults")?
    }

    /// The webhook and the reader of one app are away for 71 hours, and those of the other for 73.
    fn absence(&mut self) -> Result<()> {
        let (early, late) = ([ALPHA_WEBHOOK, ALPHA_STREAM], [BETA_WEBHOOK, BETA_STREAM]);
        // No client uses them, and their clocks would be wrong.
        self.simulation.edges.drain(..).for_each(|mut edge| edge.crash());
        self.world.set_health(&[early, late].concat(), Health::Away);
        // Lets the pages in flight arrive.
        self.run_for(500 * MS);
        let first = self.world.journal.lock().changes.len();
        self.write(200 * MS)?;
        let unread = first..self.world.journal.lock().changes.len();

        self.skip_to(71 * HOUR_MS)?;
        self.write(200 * MS)?;
        // The filtered webhook stores its progress over rejected events with the next selected one.
        self.call(|mut step| async move { step.workload.channels[0].send().await })?;
        self.world.set_health(&early, Health::Healthy);
        self.drain(&[ALPHA_WEBHOOK, ALPHA_FILTERED, ALPHA_STREAM])?;
        // Lets the workers store their last cursors before the crash.
        self.run_for(1_000 * MS);

        self.skip_to(73 * HOUR_MS)?;
        self.world.journal.lock().expired = unread;
        self.write(200 * MS)?;
        self.world.set_health(&late, Health::Healthy);
        Ok(())
    }

    /// Advances all wall clocks, and lets the shards trim their events. A node trusts such a jump at once only if it restarts.
    fn skip_to(&mut self, skipped_ms: u64) -> Result<()> {
        *self.world.skipped_ms.lock() = skipped_ms;
        for place in 0..self.simulation.cores.len() {
            self.simulation.crash_core(place);
            self.simulation.cores[place].host.wrong_ms = skipped_ms.try_into()?;
            self.simulation.start_core(place);
        }
        self.simulation.converge();
        self.run_for(SECOND);
        self.reconnect()
    }

    /// Runs an episode with faults, and then until the cluster has recovered and all consumers have caught up.
    fn with_faults(&mut self, episode: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.world.journal.lock().has_faults = true;
        episode(self)?;
        self.simulation.converge();
        self.reconnect()?;
        self.drain(&CONSUMERS)
    }

    /// Sends a message whose request finds [`ALPHA_WEBHOOK`] in this state, and returns once that request has arrived.
    fn send_to(&mut self, health: Health) -> Result<()> {
        // The response to the last request, and the storing of its cursor.
        self.run_for(200 * MS);
        let before = self.world.journal.lock().batches(ALPHA_WEBHOOK);
        self.world.set_health(&[ALPHA_WEBHOOK], health);
        self.call(|mut step| async move { step.workload.channels[0].send().await })?;
        let is_posted = self.run_until(|world| world.journal.lock().batches(ALPHA_WEBHOOK) > before);
        ensure!(is_posted, "a message causes no request");
        self.world.set_health(&[ALPHA_WEBHOOK], Health::Healthy);
        self.run_for(50 * MS);
        Ok(())
    }

    fn write(&mut self, duration: Us) -> Result<()> {
        self.call(|mut step| async move { step.workload.run(duration).await })
    }

    /// Waits until some consumers have as many events as are due.
    fn drain(&mut self, consumers: &[Consumer]) -> Result<()> {
        let lags = |world: &World| -> Vec<usize> {
            let journal = world.journal.lock();
            consumers.iter().map(|consumer| journal.lag(*consumer)).collect()
        };
        let has_drained = self.run_until(|world| lags(world).iter().all(|lag| *lag == 0));
        ensure!(
            has_drained,
            "{consumers:?} still lack {:?} events",
            lags(self.world)
        );
        tracing::debug!("{} us: {consumers:?} have caught up", self.simulation.now);
        Ok(())
    }

    fn reconnect(&mut self) -> Result<()> {
        self.call(|step| async move {
            step.back_end.reconnect().await;
            Ok(())
        })
    }

    /// The place of the node that delivers all webhooks.
    fn worker(&mut self) -> Result<usize> {
        let map =
            self.call(|step| async move { Ok(step.back_end.insist(&MetaRequest::Map.into()).await) })?;
        let Reply::Map(map) = map else {
            bail!("expected the cluster map");
        };
        let shard = map
            .shard_ids(Plane::Management)
            .next()
            .context("no management shard")?;
        let leader = cluster::leader(&self.simulation.cores, shard);
        Ok(usize::from(leader.context("the management shard has no leader")?) - 1)
    }

    fn run_for(&mut self, time: Us) {
        for _ in 0..time / WINDOW {
            self.simulation.window();
        }
    }

    /// Returns whether a condition has come true within [`STEP_MAX`].
    fn run_until(&mut self, holds: impl Fn(&World) -> bool) -> bool {
        let deadline = self.simulation.now + STEP_MAX;
        while !holds(self.world) && self.simulation.now < deadline {
            self.run_for(50 * MS);
        }
        holds(self.world)
    }

    /// Runs a step until it is done.
    fn call<T, F>(&mut self, task: impl FnOnce(Step) -> F) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let result = self.start(task)?;
        let result = self.simulation.wait_for(result, STEP_MAX);
        result.context("the back end hangs")?
    }

    fn start<T, F>(&self, task: impl FnOnce(Step) -> F) -> Result<oneshot::Receiver<T>>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        Ok(self.simulation.spawn(task(Step {
            world: Arc::clone(self.world),
            back_end: self.back_end.clone(),
            workload: Arc::clone(&self.workload).try_lock_owned()?,
        })))
    }
}
