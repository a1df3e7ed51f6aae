//! `throng-bench commit`: write throughput in acked messages/s, interleaved with a baseline of file appends with one fsync each.
//!
//! The ratio shows the gain from group commit: one client is bound by round trips and fsyncs, while many share them. `--dedupe-keys`
//! measures the cost of many stored idempotency keys ([`dedupe_keys`]), and `--versus` compares with other systems or builds ([`versus`]).

mod dedupe_keys;
mod etcd;
mod jetstream;
pub mod load;
mod priority;
mod versus;

use std::fmt;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::builder::ArgPredicate::IsPresent;
use clap::builder::RangedU64ValueParser;
use serde::Serialize;
use throng_client::{
    ChannelId, Client, ClientConfig, ClientEndpoint, DeviceId, Direction, GroupId, Seq, StaticToken, Trust,
};
use throng_harness::cluster_file::ClusterFile;
use throng_protocol::limits::REQUESTS_IN_FLIGHT_MAX;

use self::load::{Sender, drive};
use self::versus::Peer;
use crate::cluster::Program;
use crate::report::{Findings, Outcome, Spread, spread};

/// The arguments of `throng-bench commit`.
#[derive(Debug, clap::Args)]
pub struct CommitArgs {
    /// Directory of a running cluster; the baseline also writes its file there
    #[arg(long, requires = "token", required_unless_present_any = ["dedupe_keys", "versus", "rate"])]
    cluster: Option<PathBuf>,
    /// A token of the cluster (`throng token`)
    #[arg(long, requires = "cluster")]
    token: Option<String>,
    /// Start two clusters, and compare one that stores this many idempotency keys with one that stores none
    #[arg(long, conflicts_with = "cluster")]
    dedupe_keys: Option<u64>,
    /// Start and compare with `jetstream`, `etcd`, a release such as `23fac94` (built once), or the path of another build
    #[arg(long, value_delimiter = ',', conflicts_with_all = ["cluster", "dedupe_keys"])]
    versus: Vec<Peer>,
    /// With --versus: an open loop of this many messages/s in all, to compare CPU time and bytes written
    #[arg(long, requires = "versus", conflicts_with_all = ["clients", "cluster", "dedupe_keys"], value_parser = clap::value_parser!(u32).range(1..=1_000))]
    rate: Option<u32>,
    /// With --rate: the channels, among which each message picks one at random
    #[arg(long, requires = "rate", default_value_t = 1, value_parser = RangedU64ValueParser::<usize>::from(1..=5_000))]
    channels: usize,
    #[command(flatten)]
    program: Program,
    /// Concurrent senders, each in its own channel; --versus accepts a list of counts
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "64",
        default_value_if("rate", IsPresent, "1"),
        value_parser = RangedU64ValueParser::<usize>::from(1..)
    )]
    clients: Vec<usize>,
    /// Bytes of a body
    #[arg(long, default_value_t = 256)]
    size: usize,
    /// Seconds of each half of a round; 10 with --rate, because CPU time is counted in steps of 10 ms
    #[arg(long, default_value_t = 5, default_value_if("rate", IsPresent, "10"), value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Rounds; the halves swap their order in every other one
    #[arg(long, default_value_t = 4, value_parser = RangedU64ValueParser::<usize>::from(1..))]
    rounds: usize,
}

impl CommitArgs {
    /// The number of concurrent senders. Fails if `--clients` lists several.
    fn senders(&self) -> Result<usize> {
        match self.clients[..] {
            [clients] => Ok(clients),
            _ => bail!("several numbers of --clients are for --versus"),
        }
    }
}

#[derive(Debug, Serialize)]
struct Report {
    clients: usize,
    size: usize,
    acked_per_s: Spread,
    synced_appends_per_s: Spread,
    ratio: Spread,
    acked: u64,
    stored: u64,
    wall_s: f64,
}

struct Load {
    /// Enough clients for all senders to have a request in flight at once.
    clients: Vec<Client>,
    group: GroupId,
    channels: Vec<ChannelId>,
    /// The next idempotency key.
    ids: Arc<AtomicU64>,
}

impl Load {
    /// A sender for each channel.
    fn senders(&self, size: usize) -> Vec<Sender> {
        let body = bytes::Bytes::from(vec![b'x'; size]);
        let sender = |(client, channel): (&Client, &ChannelId)| Sender {
            client: client.clone(),
            group: self.group.clone(),
            channel: channel.clone(),
            ids: Arc::clone(&self.ids),
            body: body.clone(),
        };
        let clients = self.clients.iter().cycle();
        clients.zip(&self.channels).map(sender).collect()
    }

    /// The total number of messages in the load's channels.
    async fn stored(&self) -> Result<u64> {
        let mut stored = 0;
        for channel in &self.channels {
            let page = self.clients[0].history(&self.group, channel, Seq(0), Direction::Before, 1);
            stored += page.await?.head.0;
        }
        Ok(stored)
    }

    async fn close(&self) {
        for client in &self.clients {
            client.close().await;
        }
    }
}

pub async fn run(args: CommitArgs) -> Result<Outcome> {
    if !args.versus.is_empty() {
        return versus::run(&args).await;
    }
    let clients = args.senders()?;
    if let Some(keys) = args.dedupe_keys {
        return dedupe_keys::run(&args, clients, keys).await;
    }
    let began = Instant::now();
    let (cluster, token) = (args.cluster.clone(), args.token.clone());
    let cluster = cluster.context("a running cluster is named by --cluster")?;
    let load = connect(&cluster, &token.unwrap_or_default(), clients).await?;
    let before = load.stored().await?;
    let (mut ours, mut raw, mut ratios, mut acked) = (Vec::new(), Vec::new(), Vec::new(), 0);
    for round in 0..args.rounds {
        let swap = round % 2 == 1;
        let mut appends = 0.0;
        if !swap {
            appends = synced_appends(&args, &cluster)?;
        }
        let count = send(&load, &args).await?;
        if swap {
            appends = synced_appends(&args, &cluster)?;
        }
        acked += count;
        let rate = count as f64 / args.seconds as f64;
        ours.push(rate);
        raw.push(appends);
        ratios.push(rate / appends.max(1.0));
    }
    let stored = load.stored().await? - before;
    ensure!(
        stored == acked,
        "{acked} messages were acked and {stored} are stored: the run is void"
    );
    let report = Report {
        clients,
        size: args.size,
        acked_per_s: spread(ours),
        synced_appends_per_s: spread(raw),
        ratio: spread(ratios),
        acked,
        stored,
        wall_s: began.elapsed().as_secs_f64(),
    };
    load.close().await;
    Outcome::new(&report, Findings::default())
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "acked messages/s    {:.1}", self.acked_per_s)?;
        writeln!(f, "synced appends/s    {:.1}", self.synced_appends_per_s)?;
        writeln!(f, "ratio               {:.1}", self.ratio)
    }
}

async fn connect(cluster: &Path, token: &str, senders: usize) -> Result<Load> {
    let file = ClusterFile::read(cluster)?;
    let trust = Trust::ca_file(&file.ca_cert)?;
    let tokens = Arc::new(StaticToken(token.to_owned()));
    let endpoint = Arc::new(ClientEndpoint::new(&trust)?);
    let mut clients = Vec::new();
    for n in 0..senders.div_ceil(REQUESTS_IN_FLIGHT_MAX).max(1) {
        let device = DeviceId::new(&format!("bench-{n}"))?;
        let config = ClientConfig {
            endpoint: Some(Arc::clone(&endpoint)),
            ..ClientConfig::new(file.edges.clone(), trust.clone(), tokens.clone(), device)
        };
        clients.push(Client::connect(config).await?);
    }
    let nonce = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)?
        .as_nanos();
    let group = GroupId::new(&format!("bench-{nonce}"))?;
    clients[0].create_group(&group).await?;
    let mut channels = Vec::new();
    for n in 0..senders {
        let channel = ChannelId::new(&format!("channel-{n}"))?;
        clients[0].create_channel(&group, &channel).await?;
        channels.push(channel);
    }
    Ok(Load {
        clients,
        group,
        channels,
        ids: Arc::default(),
    })
}

/// Sends to all channels concurrently for `--seconds`, and returns the number of acks.
async fn send(load: &Load, args: &CommitArgs) -> Result<u64> {
    let sent = drive(load.senders(args.size), Duration::from_secs(args.seconds), None).await?;
    Ok(sent.acked)
}

/// The baseline: appends to a file with an fdatasync after each write, and returns the appends per second.
fn synced_appends(args: &CommitArgs, dir: &Path) -> Result<f64> {
    let path = dir.join("bench.tmp");
    let mut file = File::create(&path).context("creating the baseline's file")?;
    let body = vec![b'x'; args.size];
    let (began, length) = (Instant::now(), Duration::from_secs(args.seconds));
    let mut count = 0u64;
    while began.elapsed() < length {
        file.write_all(&body)?;
        file.sync_data()?;
        count += 1;
    }
    std::fs::remove_file(&path)?;
    Ok(count as f64 / args.seconds as f64)
}
