//! `throng-bench firehose`: many senders in one channel, whose subscribers allow skipping.

mod report;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use clap::value_parser;
use parking_lot::Mutex;
use throng_protocol::message::{Entry, Message, SubscribeOptions};
use tokio::time::{sleep, sleep_until};

use self::report::{Acks, Cpu, Phase, Screen, Update};
use super::{Report, Stage, count_refusal, wait_until};
use crate::cluster::{Cluster, Program};
use crate::crowd::on_own_runtime;
use crate::fanout::load::wire::{self, Request, Sink};
use crate::report::{Findings, Outcome};

/// Subscribers that allow no skipping, beside the others.
const COMPLETE_SUBSCRIBERS: usize = 5;

/// How long the last acks may take, and then the last deliveries.
const GRACE: Duration = Duration::from_secs(30);

/// Before each phase, so that the channel is in direct push again.
const PAUSE: Duration = Duration::from_secs(2);

/// The arguments of `throng-bench firehose`.
#[derive(Debug, clap::Args)]
pub struct FirehoseArgs {
    /// Subscribers that allow skipping; five more do not
    #[arg(long, default_value_t = 2_000, value_parser = value_parser!(u32).range(1..=50_000))]
    subscribers: u32,
    /// Clients that send, in turns
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..=20_000))]
    senders: u32,
    /// Messages/s of each phase. 40 is the reference for the bytes, and is appended if it is missing
    #[arg(long, value_delimiter = ',', default_value = "40,1000", value_parser = value_parser!(u32).range(1..=20_000))]
    rate: Vec<u32>,
    /// Duration of each phase
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..=120))]
    seconds: u32,
    /// Bytes of a body
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(8..=131_072))]
    size: u32,
    #[command(flatten)]
    program: Program,
}

/// A client's record of the current phase. All times count from `origin`, which the clients share.
struct Recorder<T> {
    origin: Instant,
    record: Mutex<T>,
}

struct Crowd {
    origin: Instant,
    senders: Vec<wire::Client>,
    acks: Arc<Recorder<Acks>>,
    skipping: Vec<Arc<Recorder<Screen>>>,
    complete: Vec<Arc<Recorder<Screen>>>,
}

pub fn run(args: &FirehoseArgs) -> Result<Outcome> {
    let cluster = args.program.start(&[])?;
    let phases = on_own_runtime(async {
        let crowd = Crowd::connect(args, &cluster).await?;
        let mut phases = Vec::new();
        for rate in report::with_reference(&args.rate) {
            sleep(PAUSE).await;
            let phase = crowd.play(args, rate, &cluster).await?;
            eprintln!("{phase}");
            phases.push(phase);
        }
        Ok(phases)
    })?;
    let failures = report::failures(&phases);
    let report = Report { phases, failures };
    Outcome::new(&report, Findings::of(&report.failures))
}

impl Crowd {
    async fn connect(args: &FirehoseArgs, cluster: &Cluster) -> Result<Self> {
        let (subscribers, senders) = (args.subscribers as usize, args.senders as usize);
        let stage = Stage::set(cluster, subscribers + senders).await?;
        let origin = Instant::now();
        let screens = |count: usize, seqs: Option<BTreeSet<u64>>| -> Vec<_> {
            let screen = Screen {
                seqs,
                ..Screen::default()
            };
            (0..count)
                .map(|_| Recorder::new(origin, screen.clone()))
                .collect()
        };
        let skipping = screens(subscribers, None);
        let complete = screens(COMPLETE_SUBSCRIBERS, Some(BTreeSet::new()));
        let acks = Recorder::new(origin, Acks::default());
        let options = SubscribeOptions {
            allow_skip: true,
            audience: true,
        };
        stage.connect("subscriber", &skipping, Some(options)).await?;
        stage
            .connect("bot", &complete, Some(SubscribeOptions::default()))
            .await?;
        let senders = stage
            .connect("sender", &vec![Arc::clone(&acks); senders], None)
            .await?;
        Ok(Self {
            origin,
            senders,
            acks,
            skipping,
            complete,
        })
    }

    /// Offers a rate in an open loop, and waits for all acks and deliveries.
    async fn play(&self, args: &FirehoseArgs, rate: u32, cluster: &Cluster) -> Result<Phase> {
        let screens = || self.skipping.iter().chain(&self.complete);
        screens().for_each(|screen| screen.record.lock().clear());
        let cpu_before = cluster.pids()?.cpu_s()?;
        let (start, offered) = (self.origin.elapsed(), rate * args.seconds);
        for number in 0..offered {
            let due = start + Duration::from_secs(1) * number / rate;
            sleep_until((self.origin + due).into()).await;
            let sender = &self.senders[number as usize % self.senders.len()];
            sender.request(Request::Send(body(due, args.size as usize)))?;
        }
        let answered = wait_until(GRACE, || self.acks.record.lock().answered() >= offered.into()).await;
        let acks = std::mem::take(&mut *self.acks.record.lock());
        ensure!(
            answered,
            "only {} of {offered} sends got a response",
            acks.answered()
        );
        wait_until(GRACE, || {
            screens().all(|screen| screen.record.lock().has_all(&acks))
        })
        .await;
        let wall_s = (self.origin.elapsed() - start).as_secs_f64();
        let cpu_after = cluster.pids()?.cpu_s()?;
        let [edge, core, load] = [0, 1, 2].map(|part| (cpu_after[part] - cpu_before[part]) / wall_s);
        let records = |of: &[Arc<Recorder<Screen>>]| -> Vec<Screen> {
            of.iter().map(|screen| screen.record.lock().clone()).collect()
        };
        let (skipping, complete) = (records(&self.skipping), records(&self.complete));
        let period = start..start + Duration::from_secs(args.seconds.into());
        let cpu = Cpu { edge, core, load };
        Phase::new(rate, &period, &acks, &skipping, &complete, cpu)
    }
}

/// A body that starts with its due time.
fn body(due: Duration, size: usize) -> Bytes {
    let mut body = (due.as_micros() as u64).to_be_bytes().to_vec();
    body.resize(size, b'x');
    body.into()
}

fn due(entry: &Entry) -> Option<Duration> {
    let micros = u64::from_be_bytes(*entry.body.first_chunk()?);
    Some(Duration::from_micros(micros))
}

impl<T> Recorder<T> {
    fn new(origin: Instant, record: T) -> Arc<Self> {
        let record = Mutex::new(record);
        Arc::new(Self { origin, record })
    }
}

impl Sink for Recorder<Acks> {
    fn frame(&self, message: &Message, _: usize) {
        let mut acks = self.record.lock();
        match message {
            Message::Ack(ack) => {
                acks.seqs.insert(ack.seq.0);
                acks.last_at = self.origin.elapsed();
            }
            Message::Error(error) => count_refusal(&mut acks.refused, error.code),
            _ => {}
        }
    }
}

impl Sink for Recorder<Screen> {
    fn frame(&self, message: &Message, bytes: usize) {
        let mut screen = self.record.lock();
        screen.bytes += bytes as u64;
        let entries = match message {
            Message::Deliver(deliver) => &deliver.entries,
            Message::Page(page) => &page.entries,
            Message::Skipped(skipped) => {
                *screen.skips.entry(skipped.reason.name()).or_default() += 1;
                return;
            }
            _ => return,
        };
        screen.entries += entries.len() as u64;
        if let Some(seqs) = &mut screen.seqs {
            seqs.extend(entries.iter().map(|entry| entry.seq.0));
        }
        if let Some((last, due)) = entries.last().zip(entries.iter().filter_map(due).max()) {
            let (at, seq) = (self.origin.elapsed(), last.seq.0);
            screen.updates.push(Update { at, seq, due });
        }
    }
}
