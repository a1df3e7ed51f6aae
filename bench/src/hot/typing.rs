//! `throng-bench typing`: the traffic and the accuracy of aggregated typing.

mod report;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::value_parser;
use parking_lot::Mutex;
use throng_harness::cluster_file::Node;
use throng_protocol::message::{Message, SubscribeOptions};
use tokio::time::{sleep, sleep_until};

use self::report::{Counts, Frame, Load, Phase, Record};
use super::{Report, Stage, count_refusal, wait_until};
use crate::cluster::{Cluster, Program};
use crate::crowd::on_own_runtime;
use crate::fanout::load::wire::{self, Request, Sink};
use crate::report::{Findings, Outcome};

/// Between two signals of a typist, as in the SDKs.
const SIGNAL_INTERVAL: Duration = Duration::from_secs(3);

/// The typists start evenly within this time.
const RAMP: Duration = Duration::from_secs(1);

/// The time without a frame or a Raft entry before a phase: longer than the 10 s between retention passes, the first of
/// which store the clock of a new shard.
const QUIET: Duration = Duration::from_secs(12);

/// How long the cluster may take to become quiet.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(60);

/// How long viewers may show typists after the last signal: 5 s of expiry, a report, a frame interval, and a margin.
const EXPIRY_TIME_MAX: Duration = Duration::from_secs(15);

/// The arguments of `throng-bench typing`.
#[derive(Debug, clap::Args)]
pub struct TypingArgs {
    /// Subscribers of the channel
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..=50_000))]
    viewers: u32,
    /// Typists of each phase. They are viewers, and further members if there are too few
    #[arg(long, value_delimiter = ',', default_value = "3,1000", value_parser = value_parser!(u32).range(1..=50_000))]
    typists: Vec<u32>,
    /// Edges, among which the clients are spread
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u32).range(1..=8))]
    edges: u32,
    /// Duration of each phase
    #[arg(long, default_value_t = 12, value_parser = value_parser!(u32).range(6..=600))]
    seconds: u32,
    #[command(flatten)]
    program: Program,
}

/// A client's record. Its times count from `origin`, which the clients share.
struct Recorder {
    origin: Instant,
    record: Mutex<Record>,
}

struct Crowd {
    origin: Instant,
    /// The viewers, then the other typists.
    clients: Vec<wire::Client>,
    /// In the order of `clients`.
    recorders: Vec<Arc<Recorder>>,
    viewers: usize,
    cores: Vec<Node>,
}

pub fn run(args: &TypingArgs) -> Result<Outcome> {
    let cluster = args.program.start(&["--edges", &args.edges.to_string()])?;
    let phases = on_own_runtime(async {
        let crowd = Crowd::connect(args, &cluster).await?;
        let mut phases = Vec::new();
        for typists in &args.typists {
            let phase = crowd
                .play(*typists, Duration::from_secs(args.seconds.into()))
                .await?;
            eprintln!("{phase}");
            phases.push(phase);
        }
        Ok(phases)
    })?;
    let failures = phases.iter().flat_map(Phase::failures).collect();
    let report = Report { phases, failures };
    Outcome::new(&report, Findings::of(&report.failures))
}

impl Crowd {
    async fn connect(args: &TypingArgs, cluster: &Cluster) -> Result<Self> {
        let count = args.typists.iter().copied().fold(args.viewers, u32::max) as usize;
        let stage = Stage::set(cluster, count).await?;
        let (origin, viewers) = (Instant::now(), args.viewers as usize);
        let recorder = |_| {
            Arc::new(Recorder {
                origin,
                record: Mutex::default(),
            })
        };
        let recorders: Vec<_> = (0..count).map(recorder).collect();
        let options = SubscribeOptions {
            allow_skip: true,
            audience: true,
        };
        let mut clients = stage
            .connect("viewer", &recorders[..viewers], Some(options))
            .await?;
        clients.extend(stage.connect("typist", &recorders[viewers..], None).await?);
        Ok(Self {
            origin,
            clients,
            recorders,
            viewers,
            cores: cluster.cores.clone(),
        })
    }

    async fn play(&self, typists: u32, duration: Duration) -> Result<Phase> {
        let before = self.settle().await?;
        let start = self.origin.elapsed();
        let (mut signals, mut lag) = (0, Duration::ZERO);
        let rounds = (0..).map(|round| SIGNAL_INTERVAL * round);
        for round in rounds.take_while(|round| *round < duration) {
            for (number, client) in (0..typists).zip(&self.clients) {
                let due = self.origin + start + round + RAMP * number / typists;
                sleep_until(due.into()).await;
                client.request(Request::Typing)?;
                (signals, lag) = (signals + 1, lag.max(due.elapsed()));
            }
        }
        sleep_until((self.origin + start + duration).into()).await;
        let viewers = &self.recorders[..self.viewers];
        let shows_typing = |viewer: &Arc<Recorder>| viewer.record.lock().shows_typing();
        wait_until(EXPIRY_TIME_MAX, || !viewers.iter().any(shows_typing)).await;
        let mut raft_entries = self.applied_indexes().await?;
        raft_entries.retain(|shard, index| {
            *index = index.saturating_sub(before.get(shard).copied().unwrap_or_default());
            *index > 0
        });
        let load = Load {
            typists,
            viewers: self.viewers,
            period: start..start + duration,
            signals,
            lag,
        };
        let records: Vec<Record> = self
            .recorders
            .iter()
            .map(|one| one.record.lock().next_phase())
            .collect();
        Ok(Phase::new(&load, &records, raft_entries))
    }

    /// Waits until the joins and the previous phase have no more effects, and returns the applied indexes.
    async fn settle(&self) -> Result<BTreeMap<u32, u64>> {
        let frames = || -> usize {
            self.recorders
                .iter()
                .map(|one| one.record.lock().frames.len())
                .sum()
        };
        let deadline = Instant::now() + SETTLE_TIME_MAX;
        loop {
            let before = (self.applied_indexes().await?, frames());
            sleep(QUIET).await;
            // A cluster that never settles fails the thresholds of the phase.
            let after = (self.applied_indexes().await?, frames());
            if after == before || Instant::now() >= deadline {
                return Ok(after.0);
            }
        }
    }

    /// The highest applied index of each shard over the core nodes.
    async fn applied_indexes(&self) -> Result<BTreeMap<u32, u64>> {
        let mut highest = BTreeMap::new();
        for core in &self.cores {
            for (shard, index) in core.metrics().await?.applied_indexes() {
                let highest = highest.entry(shard).or_insert(index);
                *highest = index.max(*highest);
            }
        }
        ensure!(!highest.is_empty(), "the core nodes report no applied index");
        Ok(highest)
    }
}

impl Sink for Recorder {
    fn frame(&self, message: &Message, bytes: usize) {
        let mut record = self.record.lock();
        let counts = match message {
            Message::Audience(audience) => Some(Counts {
                typing: audience.typing,
                viewers: audience.viewers,
            }),
            Message::Signalled(_) => None,
            Message::Done(_) => {
                record.accepted += 1;
                return;
            }
            Message::Error(error) => {
                count_refusal(&mut record.refused, error.code);
                return;
            }
            _ => return,
        };
        let at = self.origin.elapsed();
        record.frames.push(Frame { at, bytes, counts });
    }
}
