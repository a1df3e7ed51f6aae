//! Moderation that an offender cannot undo: the cleanup of a raid, paging past deletions, the erasure of evidence, and a suspension.

mod raid;

use std::cell::Cell;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::Method;
use serde::Serialize;
use serde_json::{Value, json};
use throng_client::{
    AnnotatedEntry, BanOptions, ChannelId, Client, Direction, Entry, EntryKind, GroupId, Hole, Position,
    ReportReason, Seq, UserId,
};
use throng_harness::api::Api;
use throng_harness::cluster_file::ClusterFile;
use throng_harness::observe::{self, Metrics};
use tokio::time::timeout;

use crate::ctl::Ctl;
use crate::deployment::eventually;
use crate::process::{self, Binary};
use crate::system::{CORES, Shape, System};
use crate::up::until;
use crate::{PATIENCE, sdk};

/// One message shard, so that the leader of every channel is known.
const SHAPE: Shape = Shape {
    message: 1,
    ..Shape::LONG_LOGS
};

/// The creator of all groups.
const MODERATOR: &str = "ann";

/// The period of every cleanup.
const PERIOD: Duration = Duration::from_secs(3_600);

/// The text of everything that a cleanup must remove, and of a message that must stay.
const SPAM: &str = "spam";
const HONEST: &str = "honest";

/// The requests for pages with which a view must reach a real message.
const PAGES_MAX: u64 = 3;

/// The time after the response to a suspension from which nothing of the user is stored.
const SUSPENSION_APPLIES_MS: u64 = 2_000;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// The accounts that raid a channel.
    pub raiders: usize,
    /// The deleted messages that a view pages past.
    pub deletions: usize,
    /// The seed of the network and of the raiders' targets.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// The result of a run. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The raiders' messages that were deleted after the kill of the leader.
    pub deleted_after_kill: usize,
    /// The pages that a view requested until it had a real message.
    pub pages: u64,
    /// The failed checks.
    pub violations: Vec<String>,
}

impl Report {
    /// Whether all checks passed, and the kill interrupted the cleanup.
    pub fn holds(&self) -> bool {
        self.violations.is_empty() && self.deleted_after_kill > 0
    }

    fn record<T>(&mut self, check: &str, result: Result<T>) -> Option<T> {
        result
            .map_err(|error| self.violations.push(format!("{check}: {error:#}")))
            .ok()
    }
}

struct Stage {
    system: System,
    api: Api,
    moderator: Client,
}

struct Room {
    group: GroupId,
    channel: ChannelId,
}

/// Starts a system, and runs all checks.
pub async fn run(orders: &Orders) -> Result<Report> {
    let system = System::start(&orders.binary, &orders.dir.join("cleanup"), orders.seed, SHAPE).await?;
    system.finish_upgrade()?;
    let api = Api::of(&ClusterFile::read(&system.cluster())?)?;
    let moderator = sdk::connect(&orders.binary, &system.cluster(), MODERATOR, 0).await?;
    let mut stage = Stage {
        system,
        api,
        moderator,
    };
    let mut report = Report::default();
    let raided = report.record("raid", raid::run(&mut stage, orders).await);
    let paged = stage
        .page_past_deletions(orders.deletions, &mut report.pages)
        .await;
    report.record("paging", paged);
    report.record("erasure", stage.erase_evidence().await);
    report.record("suspension", stage.suspend().await);
    // Last, so that retention has had time to remove what it must not.
    if let Some(raided) = raided {
        report.deleted_after_kill = report.record("raid", raided.audit(&stage).await).unwrap_or(0);
    }
    stage.moderator.close().await;
    stage.system.finish(report.violations.is_empty())?;
    Ok(report)
}

impl Stage {
    async fn connect(&self, user: &str, edge: usize) -> Result<Client> {
        sdk::connect(self.system.binary(), &self.system.cluster(), user, edge).await
    }

    async fn join(&self, room: &Room, user: &str, edge: usize) -> Result<Client> {
        let client = self.connect(user, edge).await?;
        client.join(&room.group).await?;
        Ok(client)
    }

    async fn create(&self, group: &str) -> Result<Room> {
        let room = Room::hall(group)?;
        self.moderator.create_group(&room.group).await?;
        self.moderator.create_channel(&room.group, &room.channel).await?;
        Ok(room)
    }

    /// Repeats an idempotent call of the Server API until it succeeds.
    async fn call(&self, method: Method, path: &str, body: Value) -> Result<Value> {
        let text = eventually(async || self.api.request(method.clone(), path, body.clone()).await).await?;
        Ok(serde_json::from_str(&text)?)
    }

    async fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, Value::Null).await
    }

    async fn await_done(&self, path: &str) -> Result<()> {
        let done = until(async || Ok(self.get(path).await?["done"] == true)).await;
        done.with_context(|| format!("{path} is not done"))
    }

    async fn pages_requested(&self) -> Result<u64> {
        let mut pages = 0;
        for (_, address) in self.system.observed().into_iter().skip(CORES) {
            let (_, text) = observe::get(&address.to_string(), "/metrics").await?;
            let metrics = Metrics(text);
            for kind in ["kind=\"History\"", "kind=\"Sync\""] {
                pages += metrics.sum("throng_gateway_requests_total", kind)? as u64;
            }
        }
        Ok(pages)
    }

    /// A new view of a channel that ends with deleted messages reaches the real one before them.
    async fn page_past_deletions(&self, deletions: usize, pages: &mut u64) -> Result<()> {
        let room = &self.create("flooded").await?;
        room.send(&self.moderator, HONEST).await?;
        let flooder = self.join(room, "flooder", 0).await?;
        let sends = stream::iter(0..deletions).map(|_| room.send(&flooder, SPAM));
        sends.buffer_unordered(64).try_collect::<Vec<_>>().await?;
        room.ban(&self.moderator, "flooder").await?;
        self.await_done("groups/flooded/deletion").await?;

        let reader = self.join(room, "reader", 1).await?;
        let before = self.pages_requested().await?;
        let chat = reader.chat(&room.group, &room.channel)?;
        while !chat.with_timeline(|timeline| timeline.messages().any(|entry| entry.body == HONEST)) {
            let changed = timeout(PATIENCE, chat.changed()).await;
            changed.context("the view reaches no real message")??;
        }
        *pages = self.pages_requested().await? - before;
        ensure!(
            (1..=PAGES_MAX).contains(pages),
            "the view has requested {pages} pages"
        );
        Ok(())
    }

    /// A text that only a report has is in every node's backup until its sender is erased.
    async fn erase_evidence(&self) -> Result<()> {
        const TEXT: &str = "an insult that was reported and recalled";
        let room = self.create("court").await?;
        let (group, channel) = (&room.group, &room.channel);
        let accused = self.join(&room, "accused", 0).await?;
        let message = room.send(&accused, TEXT).await?;
        let reported = self
            .moderator
            .report(group, channel, message, ReportReason::Harassment);
        reported.await?;
        accused.recall(group, channel, message).await?;
        let queue = self.get("groups/court/reports").await?;
        let evidence = &queue["reports"][0]["evidence"]["versions"][0]["text"];
        ensure!(evidence == TEXT, "the recall has removed the evidence: {queue}");
        ensure!(
            self.backups_with(TEXT).await? == CORES,
            "a backup lacks the evidence"
        );
        self.call(Method::DELETE, "users/accused", Value::Null).await?;
        self.await_done("users/accused/erasure").await?;
        ensure!(
            self.backups_with(TEXT).await? == 0,
            "a later backup has the evidence"
        );
        Ok(())
    }

    /// Backs up each core node, once it has caught up, and counts the backups that contain a text.
    async fn backups_with(&self, text: &str) -> Result<usize> {
        self.system.await_whole()?;
        let (dir, mut count) = (tempfile::tempdir_in(self.system.dir())?, 0);
        for node in (1..=CORES).map(|id| format!("core-{id}")) {
            let backup = dir.path().join(&node).display().to_string();
            Ctl::of(&self.system).run(&["backup", &node, &backup]).await?;
            let grep = process::output(Command::new("grep").args(["-raqF", text, &backup]))?;
            ensure!(matches!(grep.status.code(), Some(0 | 1)), "grep fails: {grep:?}");
            count += usize::from(grep.status.success());
        }
        Ok(count)
    }

    /// A suspension removes a user's messages from a group and a direct chat, while the user keeps sending and reconnecting.
    async fn suspend(&self) -> Result<()> {
        const USER: &str = "mallory";
        self.call(Method::PATCH, "settings", json!({"direct_chats": true}))
            .await?;
        let club = self.create("club").await?;
        let first = self.join(&club, USER, 0).await?;
        let (group, channel) = first.open_direct(&UserId::new(MODERATOR)?).await?;
        let rooms = [club, Room { group, channel }];
        for room in &rooms {
            room.send(&first, SPAM).await?;
            room.send(&self.moderator, HONEST).await?;
        }
        let refused_ms = Cell::new(0);
        let persist = async {
            let mut session = Ok(first);
            for edge in 1..usize::MAX {
                match session {
                    Ok(client) => {
                        while rooms[0].send(&client, SPAM).await.is_ok()
                            && rooms[1].send(&client, SPAM).await.is_ok()
                        {}
                    }
                    Err(error) if format!("{error:#}").contains("suspended") => refused_ms.set(now_ms()),
                    Err(_) => {}
                }
                session = self.connect(USER, edge).await;
            }
        };
        let suspend = async {
            let terms = json!({"delete_messages_seconds": PERIOD.as_secs()});
            self.call(Method::PUT, &format!("users/{USER}/suspension"), terms)
                .await?;
            let applies_ms = now_ms() + SUSPENSION_APPLIES_MS;
            self.await_done(&format!("users/{USER}/message-deletion")).await?;
            let refused = until(async || Ok(refused_ms.get() > applies_ms + 1_000)).await;
            refused.context("the logins are not refused").map(|()| applies_ms)
        };
        let applies_ms = tokio::select! {
            applies_ms = suspend => applies_ms?,
            () = persist => unreachable!("it never ends"),
        };
        for room in &rooms {
            let log = room.read(&self.moderator).await?;
            let entries = || log.iter().map(|read| &read.entry);
            let late =
                entries().find(|entry| entry.sender.as_str() == USER && entry.ts.millis() >= applies_ms);
            ensure!(late.is_none(), "{} has stored {late:?}", room.group);
            let shown = Vec::from_iter(entries().filter(|entry| is_shown(entry)).map(|entry| &entry.body));
            ensure!(shown == [HONEST], "{} shows {shown:?}", room.group);
        }
        Ok(())
    }
}

impl Room {
    fn hall(group: &str) -> Result<Self> {
        let (group, channel) = (GroupId::new(group)?, ChannelId::new("hall")?);
        Ok(Self { group, channel })
    }

    async fn send(&self, sender: &Client, text: &'static str) -> Result<Position> {
        let ack = sender.send(&self.group, &self.channel, text).await?;
        let (epoch, seq) = (ack.epoch, ack.seq);
        Ok(Position { epoch, seq })
    }

    async fn ban(&self, moderator: &Client, user: &str) -> Result<()> {
        let options = BanOptions::default().delete_messages(PERIOD);
        moderator.ban(&self.group, &UserId::new(user)?, options).await?;
        Ok(())
    }

    /// All entries of the log.
    async fn read(&self, reader: &Client) -> Result<Vec<AnnotatedEntry>> {
        let mut log: Vec<AnnotatedEntry> = Vec::new();
        loop {
            let after = log.last().map_or(Seq(0), |last| last.entry.seq);
            let page = reader.history_annotated(&self.group, &self.channel, after, Direction::After, 300);
            let page = page.await?;
            if page.page.entries.is_empty() {
                return Ok(log);
            }
            log.extend(page.into_entries());
        }
    }
}

fn is_shown(entry: &Entry) -> bool {
    entry.kind == EntryKind::Message.number() && entry.hole == Hole::None.number()
}

fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default().as_millis() as u64
}
