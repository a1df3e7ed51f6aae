//! The cluster of the scenarios that measure latency and throughput: a perfect network, exact clocks, a limited disk bandwidth and
//! one message shard per node.

use std::num::NonZeroU64;

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use throng_client::Client as Sdk;
use throng_protocol::cluster::{LimitsRequest, NamedRule, Request, RuleChange};
use throng_protocol::ids::{AppId, ChannelId, GroupId, ShardId};
use throng_protocol::placement::{ClusterMap, DataPlane, PlacementKey, Plane};

use super::Options;
use super::kit::{SDK_DEADLINE, SECOND, Stage, extend};
use crate::cluster::CORES;
use crate::history::User;
use crate::net::Us;
use crate::simulation::{Outcome, WINDOW};
use crate::{token, world};

/// The longest that one step of a script may take.
const STEP_MAX: Us = 20 * SECOND;

/// The time in which a changed limit must apply everywhere.
const LIMIT_APPLIES: Us = 2 * SECOND;

/// A running cluster.
pub(super) struct Testbed {
    stage: Stage,
    map: ClusterMap,
    devices: u64,
}

extend!(Testbed, mut stage: Stage);

/// An app with one group, of which [`world::CREATOR`] is the owner.
#[derive(Clone)]
pub(super) struct App {
    pub name: &'static str,
    pub id: AppId,
    pub group: GroupId,
    pub owner: Sdk,
}

impl Testbed {
    /// Starts all core nodes and the first `edges` edges.
    pub fn start(options: Options, edges: usize) -> Result<Self> {
        let mut stage = Stage::new(options, STEP_MAX)?
            .with_shards(DataPlane::Message, CORES)
            .with_rare_snapshots();
        stage.use_perfect_network();
        stage.edges.truncate(edges);
        for host in stage.hosts_mut() {
            (host.wrong_ms, host.fast_ppm) = (0, 0);
        }
        let bandwidth = NonZeroU64::try_from(u64::from(options.log_kib_per_s.get()) * 1_024)?;
        for core in &stage.cores {
            core.disk.limit_log_bandwidth(bandwidth);
        }
        let map = stage.set_up(|env| async move { env.back_end.map().await })?;
        let mut testbed = Self {
            stage,
            map,
            devices: 0,
        };
        testbed.await_ready()?;
        Ok(testbed)
    }

    /// Waits until all nodes are ready.
    pub fn await_ready(&mut self) -> Result<()> {
        let ready = self.run_until(WINDOW, &mut |stage| stage.unready().is_none());
        ready.context("the cluster does not become ready")
    }

    /// Stops all hosts and reads the disks.
    pub fn finish(self) -> Outcome {
        self.stage.finish()
    }

    pub fn message_shards(&self) -> Vec<ShardId> {
        self.map.shard_ids(Plane::Message).collect()
    }

    /// Makes the core node at each place the leader of the message shard at the same place.
    pub fn spread_leaders(&mut self) -> Result<()> {
        let mut shards = self.message_shards().into_iter().enumerate();
        shards.try_for_each(|(place, shard)| self.transfer(shard, place))
    }

    /// Registers an app and creates its group.
    pub fn add_app(&mut self, name: &'static str) -> Result<App> {
        let (id, group) = (AppId::new(name)?, GroupId::new("group")?);
        let (operator, app) = (self.env.back_end.clone(), id.clone());
        self.call(async move { operator.create_app(&app).await })?;
        let owner = self.connect(name, world::CREATOR, 1)?.remove(0);
        let app = App {
            name,
            id,
            group,
            owner,
        };
        let App { owner, group, .. } = app.clone();
        self.call(async move { owner.create_group(&group).await })??;
        Ok(app)
    }

    /// Creates `count` channels whose logs are on one shard.
    pub fn add_channels(&mut self, app: &App, shard: ShardId, count: usize) -> Result<Vec<ChannelId>> {
        let names = (0..u32::MAX).filter_map(|number| ChannelId::new(&format!("c{number}")).ok());
        let on_shard = names.filter(|channel| {
            let placed = self
                .map
                .shard_of(PlacementKey::Channel(&app.id, &app.group, channel));
            placed.is_some_and(|placed| placed.id == shard)
        });
        let channels: Vec<ChannelId> = on_shard.take(count).collect();
        let App { owner, group, .. } = app.clone();
        self.call(async move {
            let create = |channel| owner.create_channel(&group, channel);
            try_join_all(channels.iter().map(create)).await?;
            Ok(channels)
        })?
    }

    /// Opens `count` sessions of a user of an app, on the running edges in turn.
    pub fn connect(&mut self, app: &'static str, user: User, count: usize) -> Result<Vec<Sdk>> {
        let mut configs = Vec::new();
        for edge in self.stage.edges.iter().cycle().take(count) {
            self.devices += 1;
            let mut config = self.env.client(user, &format!("d{}", self.devices), &[edge.id])?;
            config.tokens = token::source_in(app, &self.net, user);
            config.request_deadline = SDK_DEADLINE;
            configs.push(config);
        }
        self.call(try_join_all(configs.into_iter().map(Sdk::connect)))?
            .context("a client cannot connect")
    }

    /// Sets a rate limit and waits until it must apply.
    pub fn set_limit(&mut self, app: &App, rule: NamedRule) -> Result<()> {
        let (app, changes) = (app.id.clone(), vec![RuleChange::Set(rule)]);
        let (operator, request) = (
            self.env.back_end.clone(),
            Request::Limits(LimitsRequest::Change { app, changes }),
        );
        self.call(async move { operator.insist(&request).await })?;
        self.run_for(LIMIT_APPLIES);
        Ok(())
    }
}
