//! Tenant isolation: a pool stores its app's messages and no others, and its loss does not affect another app.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Error, Result, bail, ensure};
use serde::Serialize;
use throng_client::{ChannelId, ChannelList, Client, CloseReason, Code, ConnectError, GroupId, UserId};
use throng_raft_store::inspect::Replica;

use crate::deployment::{App, Deployment, SHARDS_PER_PLANE, eventually};
use crate::figures::Gaps;
use crate::ledger::Ledger;
use crate::load::{APP, GROUP, Load};
use crate::logs::{self, ReplicaWrites};
use crate::process::Binary;
use crate::{audit, progress, shards};

const SHARED_NODES: [usize; 3] = [1, 2, 3];
const POOL_NODES: [usize; 3] = [4, 5, 6];

/// Indexes of the edges.
const SHARED_EDGE: usize = 0;
const DEDICATED_EDGE: usize = 1;

/// The number of channels per app; the other app creates as many again during the outage. There are enough that a placement hash
/// which ignored pools would misplace some.
const CHANNELS: usize = 10;

/// The number of users of the pool's app. Each sends to every channel once per [`POOL_PACE`]: up to 2,000 messages/s in total.
const POOL_USERS: usize = 4;
const POOL_PACE: Duration = Duration::from_millis(20);

/// The interval at which the other app's only user sends to each channel, which makes 50 messages/s in total.
const OTHER_PACE: Duration = Duration::from_millis(200);

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// The minimum number of messages that the pool's app sends.
    pub messages: usize,
    /// How long the other app only sends messages while the pool is down, before it also manages its group.
    pub outage: Duration,
    /// The seed of the message bodies.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// The result of a pool isolation test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The app that is assigned to the pool.
    pub pool_app: Stored,
    /// The app on the shared nodes.
    pub other_app: Stored,
    /// The other app's ack latency while the pool is down, in milliseconds.
    pub outage_ack_ms: Gaps,
    /// The error code with which the dedicated edge refused the other app.
    pub edge_refusal: &'static str,
    /// The checks that failed.
    pub violations: Vec<String>,
    /// The duration of the run.
    pub wall_s: f64,
}

/// An app's messages in the stores of the stopped nodes.
#[derive(Debug, Default, Serialize)]
pub struct Stored {
    /// Acked messages.
    pub acked: u64,
    /// Those that no majority of the app's three nodes holds.
    pub lost: u64,
    /// Messages or positions that were acked twice.
    pub doubled: u64,
    /// Messages on the three other nodes.
    pub misplaced: usize,
}

impl Report {
    /// Whether all checks have passed.
    pub fn holds(&self) -> bool {
        let is_sound = |app: &Stored| app.acked > 0 && (app.lost, app.doubled, app.misplaced) == (0, 0, 0);
        is_sound(&self.pool_app) && is_sound(&self.other_app) && self.violations.is_empty()
    }
}

/// Runs all checks on one cluster. An error means that it could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let roles = [[""; 3], ["pool = 'gold'"; 3]].concat();
    let mut cluster = Deployment::start(&orders.binary, &orders.dir.join("pools"), roles, String::new())?;
    let (other, shop) = (cluster.adopt(APP)?, cluster.adopt("shop")?);
    shop.operate(&["shards", "balance", "--replicas=3"]).await?;
    eventually(async || add_shard(&shop)).await?;
    shop.operate(&["pools", "assign", "gold", "--app=shop"]).await?;
    cluster.start_edges(["", "apps = ['shop']"])?;

    let mut report = Report::default();
    if let Err(error) = check(&mut cluster, (&shop, &other), orders, &mut report).await {
        report.violations.push(format!("{error:#}"));
    }
    report.wall_s = began.elapsed().as_secs_f64();
    cluster.finish(report.holds())?;
    Ok(report)
}

/// Gives the pool a shard, unless an earlier attempt has.
fn add_shard(app: &App) -> Result<()> {
    let run = |args: &[&str]| shards::run(&app.ctl.binary, &app.ctl.cluster, args);
    if run(&["list"])?.len() == 1 + 3 * SHARDS_PER_PLANE as usize {
        run(&["add", "--message=1", "--pool=gold"])?;
    }
    Ok(())
}

async fn check(
    cluster: &mut Deployment,
    (shop, other): (&App, &App),
    orders: &Orders,
    report: &mut Report,
) -> Result<()> {
    report.edge_refusal = match Client::connect(other.config("user-0", DEDICATED_EDGE)?).await {
        Err(ConnectError::Closed(reason @ CloseReason::Refused { .. })) => reason.code_name(),
        result => bail!(
            "the dedicated edge did not refuse another app: {:?}",
            result.map(drop)
        ),
    };

    let channels: Vec<String> = (0..CHANNELS).map(|index| format!("channel-{index}")).collect();
    let users = other.users([SHARED_EDGE]).await?;
    let owner = users[0].clone();
    let mut other_load = Load::paced(users, channels.clone(), OTHER_PACE, orders.seed).await?;
    let users = shop.users([DEDICATED_EDGE; POOL_USERS]).await?;
    let mut pool_load = Load::paced(users, channels, POOL_PACE, orders.seed).await?;
    while pool_load.ledger.total() < orders.messages as u64 {
        pool_load.served(1).await?;
    }
    pool_load.finish().await.map_err(Error::msg)?;

    progress(format_args!(
        "killing the pool after {} messages",
        pool_load.ledger.total()
    ));
    cluster.kill(&POOL_NODES);
    let killed = Instant::now();
    loop {
        // Wait for two acks, because the first may belong to a send from before the kill.
        other_load.served(2).await?;
        if killed.elapsed() >= orders.outage {
            break;
        }
    }
    manage(other, &owner).await.context("without the pool")?;
    other_load.finish().await.map_err(Error::msg)?;
    let timings = other_load
        .timings()
        .into_iter()
        .filter(|send| send.acked > killed);
    report.outage_ack_ms = Gaps::of(&Vec::from_iter(timings.map(|send| send.acked - send.sent)));

    cluster.kill(&SHARED_NODES);
    let shared = logs::read(&SHARED_NODES.map(|id| cluster.store(id)))?;
    let pool = logs::read(&POOL_NODES.map(|id| cluster.store(id)))?;
    report.pool_app = stored(&pool_load.ledger, &pool, &shared, &mut report.violations)?;
    report.other_app = stored(&other_load.ledger, &shared, &pool, &mut report.violations)?;
    Ok(())
}

/// Creates and uses channels, admits and kicks a new user, and loads a complete list.
async fn manage(app: &App, owner: &Client) -> Result<()> {
    let group = GroupId::new(GROUP)?;
    let guest = app.connect("guest", SHARED_EDGE).await?;
    guest.join(&group).await.context("joining")?;
    let channels = (0..CHANNELS).map(|index| ChannelId::new(&format!("new-{index}")));
    let channels: Vec<ChannelId> = channels.collect::<Result<_, _>>()?;
    for channel in &channels {
        owner
            .create_channel(&group, channel)
            .await
            .context("creating a channel")?;
        guest
            .send(&group, channel, "hello")
            .await
            .context("sending to a new channel")?;
    }
    owner
        .kick(&group, &UserId::new("guest")?)
        .await
        .context("kicking")?;
    for channel in &channels {
        // On a busy machine, a kick can return before its fence is applied.
        eventually(async || match guest.send(&group, channel, "again").await {
            Err(error) if error.code == Some(Code::NotMember) => Ok(()),
            result => bail!("a kicked member's send ended with {result:?}"),
        })
        .await?;
    }
    let mut list = ChannelList::default();
    owner.refresh_list(&mut list).await.context("loading the list")?;
    ensure!(
        !list.is_partial() && list.rows().count() == 2 * CHANNELS,
        "the list is incomplete: {list:?}"
    );
    Ok(())
}

/// Looks for an app's messages on its own nodes and on the foreign ones.
fn stored(
    ledger: &Ledger,
    own: &[Vec<Replica>],
    foreign: &[Vec<Replica>],
    violations: &mut Vec<String>,
) -> Result<Stored> {
    let numbers: Vec<u64> = ledger.numbers().into_iter().flatten().collect();
    let mut misplaced = BTreeSet::new();
    for replica in foreign.iter().flatten() {
        let writes = ReplicaWrites::of(replica, &numbers)?.into_iter();
        for (channel, writes) in writes.filter(|(channel, _)| numbers.contains(channel)) {
            let messages = writes.placed.into_values().chain(writes.logged);
            misplaced.extend(messages.map(|(key, _)| (channel, key)));
        }
    }
    let audited = audit::replicas(own, ledger)?;
    let (refused, doubled) = ledger.take_violations();
    violations.extend(audited.violations.into_iter().chain(refused));
    Ok(Stored {
        acked: ledger.total(),
        lost: audited.lost,
        doubled,
        misplaced: misplaced.len(),
    })
}
