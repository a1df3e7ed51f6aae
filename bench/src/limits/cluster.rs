//! The cluster under test, as its operator sees it: apps, limits, leaders, logs and metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use throng_protocol::ids::{AppId, ChannelId, GroupId, ShardId};
use throng_protocol::placement::{ClusterMap, PlacementKey, Plane};
use tokio::process::Command;

use crate::fanout::load::throng::Factory;
use crate::observed;
use crate::operator::Operator;

/// The core nodes of `throng up`, and its message shards.
pub const LEADERS: usize = 3;

/// How long the leaders may take to spread.
const SPREAD_TIME_MAX: Duration = Duration::from_secs(60);

/// Names to try until one hashes to a given shard.
const CHANNEL_NAMES_MAX: u32 = 1_000;

/// A running `throng up`.
#[derive(Debug)]
pub struct Cluster {
    program: PathBuf,
    dir: PathBuf,
    map: ClusterMap,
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
    pub async fn open(program: PathBuf, dir: &Path) -> Result<Self> {
        let cluster = Self {
            program,
            dir: dir.to_owned(),
            map: Operator::of(dir)?.map().await?,
        };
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
        #[derive(Deserialize)]
        struct Report {
            shards: Vec<Shard>,
        }
        #[derive(Deserialize)]
        struct Shard {
            shard: u32,
            leader: Option<u64>,
        }
        // During an election it exits with 1, and still prints its report.
        let output = self.command("ctl leaders --json", &self.dir).output().await?;
        let report: Report = serde_json::from_slice(&output.stdout).context("listing the leaders")?;
        let leaders: BTreeMap<u32, Option<u64>> =
            report.shards.iter().map(|row| (row.shard, row.leader)).collect();
        let nodes = self.message_shards().filter_map(|shard| *leaders.get(&shard.0)?);
        Ok(nodes.collect::<BTreeSet<u64>>().len())
    }

    /// Registers an app. Its first session creates the group and the channels.
    pub async fn app(&self, id: &str) -> Result<App> {
        #[derive(Deserialize)]
        struct Created {
            secret: String,
        }
        let created = self.ctl(&format!("app create {id} --json")).await?;
        let created: Created = serde_json::from_str(&created).context("reading the secret of an app")?;
        let (app, group) = (AppId::new(id)?, GroupId::new("bench")?);
        let channel_on = |shard: ShardId| {
            let mut names = (0..CHANNEL_NAMES_MAX).filter_map(|n| ChannelId::new(&format!("c{n}")).ok());
            let found = names.find(|channel| {
                let placed = self.map.shard_of(PlacementKey::Channel(&app, &group, channel));
                placed.is_some_and(|placed| placed.id == shard)
            });
            found.context("no channel name hashes to a shard")
        };
        let channels = self.message_shards().map(channel_on).collect::<Result<_>>()?;
        Ok(App {
            id: id.to_owned(),
            group,
            channels,
            secret: created.secret,
            cluster: self.dir.clone(),
        })
    }

    /// Runs `throng ctl limits` for an app.
    pub async fn limits(&self, app: &App, words: &str) -> Result<()> {
        self.ctl(&format!("limits {words} --app {}", app.id)).await?;
        Ok(())
    }

    /// The messages of a channel, by `throng export`.
    pub async fn log(&self, app: &App, channel: &ChannelId) -> Result<Vec<Stored>> {
        // `export` reads the app of `cluster.json`, so it gets a copy that names this one.
        let mut file: serde_json::Value =
            serde_json::from_slice(&std::fs::read(self.dir.join("cluster.json"))?)?;
        file["app_id"] = app.id.as_str().into();
        file["app_secret"] = app.secret.as_str().into();
        let copy = tempfile::tempdir().context("making a folder")?;
        std::fs::write(copy.path().join("cluster.json"), file.to_string())?;
        let words = format!("export --group {} --channel {channel}", app.group);
        let lines = self.run(&words, copy.path()).await?;
        let stored = lines.lines().map(serde_json::from_str);
        stored.collect::<Result<_, _>>().context("reading an export")
    }

    /// The sum of the series of a counter that have all these labels, over all nodes.
    pub async fn counter(&self, name: &str, labels: &[(&str, &str)]) -> Result<u64> {
        let labels: Vec<String> = labels
            .iter()
            .map(|(key, value)| format!("{key}=\"{value}\""))
            .collect();
        let mut sum = 0;
        for node in observed::nodes(&self.dir)? {
            let metrics = observed::figures(node.observe.context("a node has no metrics")?).await?;
            for line in metrics.lines().filter_map(|line| line.strip_prefix(name)) {
                if let Some((series, value)) = line.rsplit_once("} ")
                    && labels.iter().all(|label| series.contains(label))
                {
                    sum += value.parse::<u64>().with_context(|| format!("reading {name}"))?;
                }
            }
        }
        Ok(sum)
    }

    fn message_shards(&self) -> impl Iterator<Item = ShardId> {
        let shards = self.map.shards.iter();
        shards
            .filter(|shard| shard.plane == Plane::Message)
            .map(|shard| shard.id)
    }

    async fn ctl(&self, words: &str) -> Result<String> {
        self.run(&format!("ctl {words}"), &self.dir).await
    }

    async fn run(&self, words: &str, dir: &Path) -> Result<String> {
        let output = self
            .command(words, dir)
            .output()
            .await
            .context("running throng")?;
        let [stdout, stderr] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
        ensure!(
            output.status.success(),
            "`throng {words}` failed: {stdout}{stderr}"
        );
        Ok(stdout.into_owned())
    }

    fn command(&self, words: &str, dir: &Path) -> Command {
        let mut command = Command::new(&self.program);
        command
            .args(words.split(' '))
            .arg("--cluster")
            .arg(dir)
            .kill_on_drop(true);
        command
    }
}

impl App {
    /// Opens sockets for the app's clients, on the current runtime.
    pub fn factory(&self) -> Result<Factory> {
        Factory::of_app(&self.cluster, &self.id, &self.secret)
    }
}
