//! Plane outages under load, checked against the table in `docs/operate/isolation.md`.

mod kicks;
mod probe;
mod report;
mod table;
mod watcher;

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Error, Result, ensure};
use futures_util::future::{join_all, try_join_all};
use throng_client::{ChannelId, Client, GroupId};
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::placement::{ClusterMap, PlacementKey};
use tokio::time::sleep;

pub use self::kicks::Kicks;
use self::probe::Actor;
pub use self::report::{OutageReport, Report};
use self::table::Row;
use self::watcher::Watcher;
use crate::deployment::{App, Deployment, SHARDS_PER_PLANE, eventually};
use crate::load::{APP, GROUP, Load};
use crate::process::Binary;
use crate::relay::Relay;
use crate::{PATIENCE, audit, progress, shards, status};

const MANAGEMENT_NODES: &[usize] = &[1, 2, 3];
const MESSAGE_NODES: &[usize] = &[4, 5, 6];
const SESSION_NODES: &[usize] = &[7, 8, 9];

/// The message shards. Every group has a channel on each, and [`Outage::OneMessageShard`] takes down only the second.
const MESSAGE_SHARDS: [ShardId; 2] = [ShardId(101), ShardId(102)];

/// The number of users. Each sends to two channels once per [`PACE`], which makes 50 messages/s in total.
const USERS: usize = 10;
const PACE: Duration = Duration::from_millis(400);

/// The maximum length, before the probes, of every outage except the management outage, which has to outlast a timer of minutes.
const SHORT_OUTAGE: Duration = Duration::from_secs(30);

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// The length of the management outage before the probes.
    pub outage: Duration,
    /// The seed of the message bodies.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outage {
    /// The control: every probe must succeed.
    None,
    Management,
    Sessions,
    AllMessageShards,
    OneMessageShard,
}

impl Outage {
    /// In the order of a run.
    const ALL: [Self; 5] = [
        Self::None,
        Self::Management,
        Self::Sessions,
        Self::AllMessageShards,
        Self::OneMessageShard,
    ];

    /// The name in reports. Except for [`Self::None`], it is also the heading of this outage's column in the table.
    fn name(self) -> &'static str {
        match self {
            Self::None => "no outage",
            Self::Management => "no management",
            Self::Sessions => "no sessions",
            Self::AllMessageShards => "all message shards down",
            Self::OneMessageShard => "one message shard down",
        }
    }

    fn nodes(self) -> &'static [usize] {
        match self {
            Self::None => &[],
            Self::Management => MANAGEMENT_NODES,
            Self::Sessions => SESSION_NODES,
            Self::AllMessageShards => MESSAGE_NODES,
            // See `Run::separate_shard`.
            Self::OneMessageShard => &[6, 7],
        }
    }

    /// The indexes of the channels that must keep working.
    fn channels(self) -> Range<usize> {
        match self {
            Self::AllMessageShards => 0..0,
            Self::OneMessageShard => 0..1,
            _ => 0..2,
        }
    }

    fn length(self, orders: &Orders) -> Duration {
        match self {
            Self::Management => orders.outage,
            _ => orders.outage.min(SHORT_OUTAGE),
        }
    }
}

/// Runs all outages on one cluster. An error means that it could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let table = table::parse(table::MANUAL)?;
    let dir = orders.dir.join("planes");
    let relay = Relay::start().await?;
    let planes = [
        "planes = ['management']",
        "planes = ['message']",
        "planes = ['session']",
    ];
    let roles = planes.map(|role| [role; 3]).concat();
    let mut cluster = Deployment::start(&orders.binary, &dir, roles, relay.configure(&dir)?)?;
    let app = cluster.adopt(APP)?;
    app.operate(&["shards", "balance", "--replicas=3"]).await?;
    let settings = r#"{"clients_set_titles": true}"#;
    app.operate(&["api", "PATCH", "/v1/settings", settings]).await?;
    cluster.start_edges(["", ""])?;

    let senders = app.users(0..USERS).await?;
    let channels = channels(&GroupId::new(GROUP)?, "load")?;
    let names = channels.iter().map(ToString::to_string).collect();
    let load = Load::paced(senders.clone(), names, PACE, orders.seed).await?;
    let mut watchers = Vec::new();
    for client in app.users(0..USERS).await? {
        watchers.push(Watcher::start(client, &channels).await?);
    }
    let mut run = Run {
        cluster,
        app,
        relay,
        senders,
        load,
        report: Report::default(),
    };
    if let Err(error) = run.check(orders, &table, &watchers).await {
        run.report.violations.push(format!("{error:#}"));
    }
    run.report.violations.extend(run.load.ledger.take_violations().0);
    run.report.wall_s = began.elapsed().as_secs_f64();
    run.cluster.finish(run.report.holds())?;
    Ok(run.report)
}

struct Run {
    cluster: Deployment,
    app: App,
    relay: Relay,
    senders: Vec<Client>,
    load: Load,
    report: Report,
}

impl Run {
    async fn check(&mut self, orders: &Orders, table: &[Row], watchers: &[Watcher]) -> Result<()> {
        let mut periods = Vec::new();
        for outage in Outage::ALL {
            if outage == Outage::OneMessageShard {
                // Check kicks first: that needs each node to serve only one plane, and `separate_shard` gives node 7 a second one.
                self.report.kicks = kicks::check(self).await.context("kicks")?;
                self.separate_shard().await?;
            }
            let period = self.outage(outage, outage.length(orders), table).await;
            periods.push((outage, period.context(outage.name())?));
        }
        self.load.finish().await.map_err(Error::msg)?;
        let (report, ledger, timings) = (&mut self.report, &self.load.ledger, self.load.timings());
        for (figures, (outage, period)) in report.outages.iter_mut().zip(periods) {
            figures.measure(&timings, outage.channels(), period);
        }
        let audited = audit::exports(
            &self.app.ctl.binary,
            &self.app.ctl.cluster,
            &self.load.channels,
            ledger,
        )?;
        (report.acked, report.lost, report.doubled) = (ledger.total(), audited.lost, audited.doubled);
        report.violations.extend(audited.violations);
        let lists = join_all(watchers.iter().map(|watcher| watcher.settle(ledger))).await;
        for (watcher, list) in watchers.iter().zip(lists) {
            watcher.count(ledger, report);
            report.lists += 1;
            match list {
                Ok(()) => report.lists_equal += 1,
                Err(error) => report.violations.push(format!("{error:#}")),
            }
        }
        Ok(())
    }

    /// Causes an outage, and checks its column of the table. Returns the period in which the nodes were down.
    async fn outage(&mut self, outage: Outage, length: Duration, table: &[Row]) -> Result<Range<Instant>> {
        let mut actors = Vec::new();
        for probe in table.iter().flat_map(|row| row.probes) {
            let prepare = |shard| Actor::prepare(&self.app, outage, *probe, shard);
            let pair = try_join_all([0, 1].map(prepare)).await;
            actors.extend(pair.with_context(|| format!("preparing {probe:?}"))?);
        }
        progress(format_args!("{}, for {length:?}", outage.name()));
        self.cluster.kill(outage.nodes());
        let killed = Instant::now();
        sleep(length).await;
        join_all(self.senders.iter().map(Client::drop_connection)).await;
        join_all(actors.iter_mut().map(|actor| actor.probe(&self.relay))).await;
        let period = killed..Instant::now();

        self.restore(outage.nodes()).await?;
        join_all(actors.iter_mut().map(|actor| actor.recover(&self.relay))).await;
        let outcome = |probe, shard| actors.iter().find_map(|actor| actor.outcome_of(probe, shard));
        let wrong: Vec<String> = table
            .iter()
            .filter_map(|row| row.mismatch(outage, outcome))
            .collect();
        wrong.iter().for_each(|cell| progress(format_args!("  {cell}")));
        self.report.outages.push(OutageReport {
            outage: outage.name(),
            cells: table.len(),
            wrong,
            ..OutageReport::default()
        });
        Ok(period)
    }

    /// Restarts nodes, and waits until all replicas have caught up and the load is served.
    async fn restore(&mut self, nodes: &[usize]) -> Result<()> {
        self.cluster.start_cores(nodes)?;
        status::await_whole(&self.app.ctl.binary, &self.app.ctl.cluster, PATIENCE)?;
        let (restored, senders) = (Instant::now(), USERS * MESSAGE_SHARDS.len());
        // Wait until every sender has an ack again. One that is still backing off would distort the next outage's measurements.
        eventually(async || {
            let recent = self
                .load
                .timings()
                .into_iter()
                .filter(|send| send.acked > restored);
            let served = BTreeSet::from_iter(recent.map(|send| (send.user, send.channel)));
            ensure!(
                served.len() == senders,
                "only {} of {senders} senders have resumed",
                served.len()
            );
            Ok(())
        })
        .await
    }

    /// Places shard 102 on nodes 5, 6 and 7, so that killing nodes 6 and 7 takes down only that shard. While a plane has just three
    /// nodes, all of its shards lose their quorum together.
    async fn separate_shard(&mut self) -> Result<()> {
        self.cluster.kill(&[7]);
        self.cluster.roles[6] = "planes = ['message', 'session']";
        self.restore(&[7]).await?;
        self.app.operate(&["shards", "balance"]).await?;
        let shards = shards::run(&self.app.ctl.binary, &self.app.ctl.cluster, &["list"])?;
        for (id, unwanted) in MESSAGE_SHARDS.into_iter().zip([7, 4]) {
            let shard = shards
                .iter()
                .find(|shard| shard.shard == id.0)
                .context("a message shard is missing")?;
            if let Some(to) = (4..=7).find(|node| *node != unwanted && !shard.nodes.contains(node)) {
                let (from, to) = (format!("--from={unwanted}"), format!("--to={to}"));
                self.app
                    .operate(&["shards", "move", &id.to_string(), &from, &to])
                    .await?;
            }
        }
        Ok(())
    }
}

/// Channel names that hash to each of [`MESSAGE_SHARDS`].
fn channels(group: &GroupId, prefix: &str) -> Result<[ChannelId; 2]> {
    let (app, count) = (AppId::new(APP)?, SHARDS_PER_PLANE);
    let map = ClusterMap::initial(Vec::new(), (count, count, count), 3);
    let shard_of = |name: &ChannelId| Some(map.shard_of(PlacementKey::Channel(&app, group, name))?.id);
    let [first, second] = MESSAGE_SHARDS.map(|shard| {
        let mut names = (0..u8::MAX).filter_map(|index| ChannelId::new(&format!("{prefix}-{index}")).ok());
        names
            .find(|name| shard_of(name) == Some(shard))
            .context("no channel name hashes to the shard")
    });
    Ok([first?, second?])
}
