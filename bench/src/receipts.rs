//! `throng-bench receipts`: the members of a capped group report their read positions, while the sender watches the receipts.
//!
//! The watcher has no SDK, so that it sees each frame.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::value_parser;
use futures_util::future::try_join_all;
use http::Method;
use serde::Serialize;
use serde_json::{Value, json};
use throng_client::{Ack, ChannelId, Client, GroupId, Position, Seq};
use throng_protocol::limits::RECEIPTS_MAX;
use throng_protocol::message::{Message, ReadReceipts};
use throng_transport::{FrameReader, FrameWriter};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::cluster::{Cluster, Program};
use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::{Control, Place};
use crate::members::nodes::Nodes;
use crate::report::{Findings, Outcome};

const SENDER: &str = "sender";

/// Members stop at different messages, so that a receipt under the wrong name shows.
const MESSAGES: usize = 10;

const EXACT_MS_MAX: f64 = 3_000.0;

/// The watcher listens this much longer than the reports last, so that late and surplus frames show.
const TAIL: Duration = Duration::from_secs(6);

/// The frames that may arrive besides one per second of reports.
const FURTHER_FRAMES_MAX: u32 = 5;

/// The rereads of unchanged receipts, and the pause after each: 3 s in all.
const REREADS: u64 = 30;
const REREAD_PAUSE: Duration = Duration::from_millis(100);

/// The entries that the periodic tasks of an idle cluster may commit in 3 s.
const IDLE_ENTRIES_MAX: f64 = 10.0;

const RESPONSE_TIME_MAX: Duration = Duration::from_secs(60);

/// The arguments of `throng-bench receipts`.
#[derive(Debug, clap::Args)]
pub struct ReceiptsArgs {
    /// Members of the capped group, including the sender
    #[arg(long, default_value_t = 500, value_parser = value_parser!(u32).range(2..=RECEIPTS_MAX as i64))]
    members: u32,
    /// Seconds over which their reports are spread
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..=30))]
    seconds: u32,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Serialize)]
struct Report {
    #[serde(flatten)]
    figures: Value,
    #[serde(flatten)]
    findings: Findings,
}

/// The group, with a client for each member but the sender.
struct Group {
    place: Place,
    readers: Vec<Client>,
    messages: Vec<Position>,
    window: Duration,
}

/// The sender's session, and the receipts that its frames add up to.
struct Watcher {
    writer: FrameWriter,
    reader: FrameReader,
    receipts: BTreeMap<String, Seq>,
    frames: u32,
    changed: Instant,
}

pub async fn run(args: ReceiptsArgs) -> Result<Outcome> {
    let began = Instant::now();
    let cluster = args.program.start(&["--edges=2"])?;
    let (nodes, factory) = (Nodes(&cluster), cluster.factory(args.members as usize)?);
    let group = Group::create(&args, &cluster, &factory).await?;
    nodes.await_quiet().await?;

    let (_link, control) =
        Control::open(factory.endpoint(0), factory.edge()?, factory.token(SENDER)?).await?;
    let mut watcher = Watcher::new(control);
    watcher.watch(&group.place, 1).await?;
    let end = Instant::now() + group.window + TAIL;
    let (last_report, ()) = tokio::try_join!(group.report(), watcher.listen_until(end))?;
    let (frames, after_watch) = (watcher.frames, nodes.settled_entries().await?);
    let delay = watcher.changed.saturating_duration_since(last_report);
    let exact_after_ms = match watcher.receipts == group.due() {
        true => delay.as_secs_f64() * 1_000.0,
        false => f64::INFINITY,
    };
    for request in 2..2 + REREADS {
        watcher.watch(&group.place, request).await?;
        sleep(REREAD_PAUSE).await;
    }
    let entries_rereading = nodes.settled_entries().await? - after_watch;

    let (mut findings, frames_max) = (Findings::default(), args.seconds + FURTHER_FRAMES_MAX);
    findings.at_most("ms until the receipts are exact", exact_after_ms, EXACT_MS_MAX);
    findings.at_most("frames", frames.into(), frames_max.into());
    findings.at_most("Raft entries", entries_rereading as f64, IDLE_ENTRIES_MAX);
    let figures = json!({
        "members": args.members, "seconds": args.seconds, "exact_after_ms": exact_after_ms, "frames": frames,
        "entries_rereading": entries_rereading, "wall_s": began.elapsed().as_secs_f64(),
    });
    let report = Report { figures, findings };
    Outcome::new(&report, report.findings.clone())
}

fn reader_name(number: usize) -> String {
    format!("reader-{number}")
}

impl Group {
    async fn create(args: &ReceiptsArgs, cluster: &Cluster, factory: &Factory) -> Result<Self> {
        let (api, group, channel) = (&cluster.api, GroupId::new("team")?, ChannelId::new("chat")?);
        let names: Vec<String> = (0..args.members as usize - 1).map(reader_name).collect();
        api.request(Method::PATCH, "settings", json!({"read_receipts": true}))
            .await?;
        let settings = json!({"creator": SENDER, "members_max": args.members});
        api.call(Method::PUT, "team", settings).await?;
        api.call(Method::POST, "team/members", json!({"users": names}))
            .await?;
        let (sender, mut messages) = (factory.client(SENDER).await?, Vec::new());
        sender.create_channel(&group, &channel).await?;
        for _ in 0..MESSAGES {
            let Ack { epoch, seq, .. } = sender.send(&group, &channel, "news").await?;
            messages.push(Position { epoch, seq });
        }
        sender.close().await;
        let mut readers = Vec::new();
        for (name, edge) in names.iter().zip(factory.edges().iter().cycle()) {
            readers.push(factory.client_at(name, edge.clone()).await?);
        }
        Ok(Self {
            place: Place { group, channel },
            readers,
            messages,
            window: Duration::from_secs(args.seconds.into()),
        })
    }

    /// The receipts after all reports.
    fn due(&self) -> BTreeMap<String, Seq> {
        let receipt = |reader: usize| (reader_name(reader), self.messages[reader % MESSAGES].seq);
        (0..self.readers.len()).map(receipt).collect()
    }

    /// Reports all positions, and returns the time at which the last report began.
    async fn report(&self) -> Result<Instant> {
        let (Place { group, channel }, start) = (&self.place, Instant::now());
        let gap = self.window / self.readers.len() as u32;
        let reports = (0..self.readers.len()).map(|reader| async move {
            sleep_until(start + gap * reader as u32).await;
            let (client, position) = (&self.readers[reader], self.messages[reader % MESSAGES]);
            let began = Instant::now();
            client.mark_read_to(group, channel, position).await?;
            anyhow::Ok(began)
        });
        let last = try_join_all(reports).await?.into_iter().max();
        last.context("the group has no readers")
    }
}

impl Watcher {
    fn new(control: Control) -> Self {
        let (writer, reader) = control.split();
        Self {
            writer,
            reader,
            receipts: BTreeMap::new(),
            frames: 0,
            changed: Instant::now(),
        }
    }

    /// Starts or renews the watch, and waits for the response.
    async fn watch(&mut self, place: &Place, request: u64) -> Result<()> {
        let read = ReadReceipts {
            request,
            group: place.group.clone(),
            channel: place.channel.clone(),
            watch: true,
        };
        self.writer.write_one(Message::from(read).encode()).await?;
        while !timeout(RESPONSE_TIME_MAX, self.receive()).await?? {}
        Ok(())
    }

    async fn listen_until(&mut self, end: Instant) -> Result<()> {
        while let Ok(received) = timeout_at(end, self.receive()).await {
            received?;
        }
        Ok(())
    }

    /// Applies the next frame, and returns whether it is a response. Cancel-safe.
    async fn receive(&mut self) -> Result<bool> {
        let frame = self.reader.next().await?.context("the edge closed the session")?;
        let (receipts, is_response) = match Message::decode(&frame)? {
            Some(Message::Receipts(all)) => {
                self.receipts.clear();
                (all.receipts, true)
            }
            Some(Message::ReceiptsChanged(changes)) => {
                ensure!(!changes.ended, "the edge ended the watch");
                (changes.receipts, false)
            }
            Some(Message::Error(error)) => bail!("reading receipts: {error:?}"),
            _ => return Ok(false),
        };
        let receipts = receipts.into_iter().map(|one| (one.user.to_string(), one.seq));
        self.receipts.extend(receipts);
        (self.frames, self.changed) = (self.frames + 1, Instant::now());
        Ok(is_response)
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#}\n{}", self.figures, self.findings)
    }
}
