//! The cluster under test, as its operator sees it: apps, limits, leaders, logs and metrics.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use throng_harness::cluster_file::ClusterFile;
use throng_harness::ctl::Ctl;
use throng_harness::observe::scrape;
use throng_protocol::ids::{AppId, ChannelId, GroupId};
use throng_protocol::placement::Plane;

use crate::fanout::load::throng::Factory;
use crate::operator::{Operator, Shards};

/// The core nodes of `throng up`, and its message shards.
pub const LEADERS: usize = 3;

/// How long the leaders may take to spread.
const SPREAD_TIME_MAX: Duration = Duration::from_secs(60);

/// A running `throng up`.
#[derive(Debug)]
pub struct Cluster {
    ctl: Ctl,
    shards: Shards,
}

/// An app with the names of one group, and of one channel on each message shard.
#[derive(Debug, Clone)]
pub struct App {
    pub id: String,
    pub group: GroupId,
    /// In the order of their shards, so equal indexes of two apps share a shard.
    pub channels: Vec<ChannelId>,
    secret: String,
    cluster: PathBuf,
}

/// A message in a channel's committed log.
#[derive(Debug, Deserialize)]
pub struct Stored {
    pub seq: u64,
    pub sender: String,
    pub client_id: u64,
}

impl Cluster {
    /// Gives each core node the leadership of one message shard.
    pub async fn open(ctl: Ctl) -> Result<Self> {
        let shards = Operator::of(&ctl.cluster)?.shards().await?;
        let cluster = Self { ctl, shards };
        let deadline = Instant::now() + SPREAD_TIME_MAX;
        loop {
            // It fails during an election.
            let spread = cluster.ctl("leaders spread").await;
            if cluster.leaders().await.is_ok_and(|leaders| leaders == LEADERS) {
                return Ok(cluster);
            }
            ensure!(
                Instant::now() < deadline,
                "the message shards do not have {LEADERS} leaders: {spread:?}"
            );
        }
    }

    /// The number of core nodes that lead a message shard.
    pub async fn leaders(&self) -> Result<usize> {
        let leaders = self.ctl.leaders().await?;
        let nodes = self
            .shards
            .of_plane(Plane::Message)
            .filter_map(|shard| leaders.get(&shard.0));
        Ok(BTreeSet::from_iter(nodes).len())
    }

    /// Registers an app. Its first session creates the group and the channels.
    pub async fn app(&self, id: &str) -> Result<App> {
        #[derive(Deserialize)]
        struct Created {
            secret: String,
        }
        let created = self.ctl(&format!("app create {id} --json")).await?;
        let created: Created = serde_json::from_str(&created).context("reading the secret of an app")?;
        self.place(id, created.secret, "bench")
    }

    /// A group of the app in `cluster.json`, which has a key for the Server API.
    pub fn default_app(&self, group: &str) -> Result<App> {
        let file = ClusterFile::read(&self.ctl.cluster)?;
        self.place(&file.app_id, file.app_secret, group)
    }

    fn place(&self, id: &str, secret: String, group: &str) -> Result<App> {
        let (mut shards, group) = (self.shards.clone(), GroupId::new(group)?);
        shards.app = AppId::new(id)?;
        let channel_on = |shard| shards.channel_on(shard, &group, &|number| format!("c{number}"));
        let channels = shards
            .of_plane(Plane::Message)
            .map(channel_on)
            .collect::<Result<_>>()?;
        Ok(App {
            id: id.to_owned(),
            group,
            channels,
            secret,
            cluster: self.ctl.cluster.clone(),
        })
    }

    /// Runs `throng ctl limits` for an app.
    pub async fn limits(&self, app: &App, words: &str) -> Result<()> {
        self.ctl(&format!("limits {words} --app {}", app.id)).await?;
        Ok(())
    }

    /// The messages of a channel, by `throng export`.
    pub fn log(&self, app: &App, channel: &ChannelId) -> Result<Vec<Stored>> {
        // `export` reads the app of `cluster.json`, so it gets a copy that names this one.
        let mut file: serde_json::Value =
            serde_json::from_slice(&std::fs::read(self.ctl.cluster.join("cluster.json"))?)?;
        file["app_id"] = app.id.as_str().into();
        file["app_secret"] = app.secret.as_str().into();
        let copy = tempfile::tempdir().context("creating a directory")?;
        std::fs::write(copy.path().join("cluster.json"), file.to_string())?;
        let (group, channel) = (app.group.to_string(), channel.to_string());
        let export = ["export", "--group", &group, "--channel", &channel];
        let lines = Ctl::new(&self.ctl.binary, copy.path()).tool(&export)?;
        let stored = lines.lines().map(serde_json::from_str);
        stored.collect::<Result<_, _>>().context("reading an export")
    }

    /// The sum of an app's series of a counter, over all nodes.
    pub async fn counter(&self, name: &str, app: &App) -> Result<u64> {
        let label = format!("app=\"{}\"", app.id);
        let scrapes = scrape(&ClusterFile::read(&self.ctl.cluster)?.nodes).await?;
        scrapes
            .iter()
            .map(|metrics| Ok(metrics.sum(name, &label)? as u64))
            .sum()
    }

    async fn ctl(&self, words: &str) -> Result<String> {
        self.ctl.run(&Vec::from_iter(words.split(' '))).await
    }
}

impl App {
    /// Opens sockets for the app's clients, on the current runtime.
    pub fn factory(&self) -> Result<Factory> {
        Factory::of_app(&self.cluster, &self.id, &self.secret)
    }
}
