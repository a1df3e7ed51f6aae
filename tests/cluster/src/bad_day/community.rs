//! An app whose group has the trace as imported history, and a replay of it as live chat. The group is raided, and an author is erased.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use throng_client::{ChannelId, Class, Client, GroupId};
use throng_cluster::history::Trace;
use throng_harness::api::Api;
use throng_harness::cluster_file::ClusterFile;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::scroller::{self, History};
use super::{Orders, Report};
use crate::audit::{self, Line};
use crate::ctl::Ctl;
use crate::deployment::{App, EDGES, eventually};
use crate::process::{Binary, Running, log_file};
use crate::storage::until_done;
use crate::{PATIENCE, sdk};

pub(super) const GROUP: &str = "community";
/// Messages per second. Two apps play a year of a large community in an hour.
const RATE: u64 = 20;

/// The raided channel. It is not in the trace, but the raiders' bans are fences in every channel of the group.
const LOBBY: &str = "raided-on-the-bad-day";
/// As many as one bulk removal takes. Each sends a message per [`SPAM_PACE`].
const RAIDERS: usize = 500;
const SPAM_PACE: Duration = Duration::from_secs(2);

const ERASED_NAME: &str = "(erased user)";

pub(super) struct Community {
    pub ctl: Ctl,
    history: History,
    /// The user who wrote most of the history.
    author: String,
    replay: Option<Running>,
    scrollers: JoinSet<Result<()>>,
}

/// A line of a replay's `sends.jsonl`.
#[derive(Debug, Deserialize)]
struct Ack {
    client_id: u64,
    sender: String,
    ch: String,
    seq: u64,
    ts: u64,
    t_us: u64,
}

/// A line of a replay's trace. Its index is its idempotency key.
#[derive(Deserialize)]
struct Played {
    len: usize,
}

impl Community {
    /// Imports the history, and starts a scroller at each edge.
    pub async fn import(app: App, trace: &Trace, orders: &Orders) -> Result<Self> {
        let ctl = app.ctl.clone();
        let file = ctl.cluster.join("history.jsonl");
        trace.write(&file, GROUP, usize::MAX, 1)?;
        let import = ["history", "import", &file.to_string_lossy(), "--finish"];
        ctl.run(&import).await?;
        let mut history = BTreeMap::new();
        for channel in &trace.channels {
            history.insert(channel.clone(), audit::export_of(&ctl, GROUP, channel)?);
        }
        let mut written = BTreeMap::<&str, usize>::new();
        for message in &trace.messages {
            *written.entry(&message.u).or_default() += 1;
        }
        let (author, _) = written
            .into_iter()
            .max_by_key(|(_, count)| *count)
            .context("no author")?;
        let (history, mut scrollers) = (History::new(history), JoinSet::new());
        for edge in 0..EDGES {
            let client = app.connect(&format!("scroller-{edge}"), edge).await?;
            scrollers.spawn(scroller::run(
                client,
                History::clone(&history),
                author.to_owned(),
                orders.length,
                orders.seed + edge as u64,
            ));
        }
        Ok(Self {
            scrollers,
            ctl,
            history,
            author: author.to_owned(),
            replay: None,
        })
    }

    pub fn imported(&self) -> usize {
        self.history.values().map(Vec::len).sum()
    }

    /// Plays the trace from its start or from its middle, with the SDK of `client`.
    pub fn start_replay(
        &mut self,
        client: &Binary,
        trace: &Trace,
        half: usize,
        orders: &Orders,
    ) -> Result<()> {
        let (dir, count) = (&self.ctl.cluster, RATE * orders.length.as_secs());
        let file = dir.join("trace.jsonl");
        trace.write_replay(&file, half * trace.messages.len() / 2, count)?;
        let mut command = Ctl::new(client, dir).command(&["replay", "--json", "--group", GROUP]);
        command.args(["--rate", &RATE.to_string(), "--seed", &orders.seed.to_string()]);
        command.arg("--record");
        command.arg(dir.join("record")).arg(file);
        self.replay = Some(Running::start(
            command.stderr(log_file(&dir.join("replay.log"))?),
        )?);
        Ok(())
    }

    pub fn ensure_live(&mut self) -> Result<()> {
        if let Some(ended) = self.scrollers.try_join_next() {
            ended??;
        }
        let replay = self.replay.as_mut().context("no replay")?;
        if !replay.has_exited()? {
            return Ok(());
        }
        let ((status, output), dir) = (replay.rest(PATIENCE)?, self.ctl.cluster.display());
        Err(anyhow!(
            "the replay in {dir} has ended early with {status}: {output}"
        ))
    }

    /// The replay audits every delivery and unread count.
    pub fn finish_replay(&mut self, patience: Duration, report: &mut Report) -> Result<()> {
        let (status, output) = self.replay.take().context("no replay")?.rest(patience)?;
        report.check(self.scrollers.try_join_next().map_or(Ok(()), |ended| ended?));
        self.scrollers.abort_all();
        let app = ClusterFile::read(&self.ctl.cluster)?.app_id;
        let replayed = serde_json::from_str(&output).unwrap_or(Value::String(output));
        report.note(&format!("{app}_clients"), replayed);
        if !status.success() {
            let log = fs::read_to_string(self.ctl.cluster.join("replay.log"))?;
            let error = log.rfind("error: ").map_or("", |at| &log[at..]);
            report.check(Err(anyhow!(
                "the replay of the {app} clients has ended with {status}: {error}"
            )));
        }
        Ok(())
    }

    /// Lets the raiders send for a while, bans them, and waits until their messages are deleted.
    pub async fn raid(&self, unnoticed: Duration) -> Result<Value> {
        let api = self.api()?;
        let channel = format!("{GROUP}/channels/{LOBBY}");
        api.call(Method::PUT, &channel, Value::Null).await?;
        let welcome = json!({"sender": "host", "text": "welcome"});
        api.call(Method::POST, &format!("{channel}/messages"), welcome)
            .await?;
        let names = Vec::from_iter((0..RAIDERS).map(|number| format!("raider-{number}")));
        let mut raiders = JoinSet::new();
        let arrive = async {
            let connect = async |(edge, name)| {
                let issued = api
                    .request(Method::POST, &format!("users/{name}/token"), json!({}))
                    .await?;
                let issued: Value = serde_json::from_str(&issued)?;
                let token = issued["token"].as_str().context("no token")?;
                let client = sdk::connect_with(&self.ctl.cluster, token.to_owned(), edge).await?;
                client.join(&GroupId::new(GROUP)?).await?;
                anyhow::Ok(client)
            };
            let mut clients = stream::iter(names.iter().enumerate()).map(connect).buffered(16);
            while let Some(client) = clients.try_next().await? {
                raiders.spawn(spam(client));
            }
            anyhow::Ok(())
        };
        tokio::join!(arrive, sleep(unnoticed)).0?;
        ensure!(
            raiders.try_join_next().is_none(),
            "a raider is refused before the ban"
        );
        let (began, path) = (Instant::now(), format!("{GROUP}/removals"));
        let ban = json!({"users": names, "ban": {"delete_messages_seconds": 3_600}});
        eventually(async || api.call(Method::POST, &path, ban.clone()).await).await?;
        let sent = timeout(PATIENCE, raiders.join_all()).await;
        let sent: u64 = sent
            .context("banned raiders can still send")?
            .into_iter()
            .sum::<Result<_>>()?;
        ensure!(
            sent >= RAIDERS as u64,
            "the raiders have sent only {sent} messages"
        );
        until_done(&api, &format!("groups/{GROUP}/deletion")).await?;
        Ok(json!({"spam": sent, "cleaned_s": began.elapsed().as_secs()}))
    }

    /// Erases the author with their messages, and returns the seconds that it took.
    pub async fn erase(&self) -> Result<u64> {
        let (api, began, author) = (self.api()?, Instant::now(), &self.author);
        let user = String::from_iter(author.bytes().map(|byte| format!("%{byte:02X}")));
        api.request(
            Method::DELETE,
            &format!("users/{user}?messages=true"),
            Value::Null,
        )
        .await?;
        until_done(&api, &format!("users/{user}/erasure")).await?;
        Ok(began.elapsed().as_secs())
    }

    /// Checks the stored history and the replay's acks. In a backup that began at `backed_up`, later acks and the erasure may be missing.
    pub fn audit_logs(&self, backed_up: Option<SystemTime>) -> Result<()> {
        let until_us = backed_up
            .map_or(Ok(Duration::MAX), |time| time.duration_since(UNIX_EPOCH))?
            .as_micros();
        let played: Vec<Played> = json_lines(&self.ctl.cluster.join("trace.jsonl"))?;
        let mut acks: Vec<Ack> = json_lines(&self.ctl.cluster.join("record/sends.jsonl"))?;
        acks.retain(|ack| u128::from(ack.t_us) < until_us);
        ensure!(!acks.is_empty(), "the replay has recorded no ack");
        for (channel, history) in self.history.iter() {
            let log = audit::export_of(&self.ctl, GROUP, channel)?;
            let messages = log.iter().filter(|line| line.kind == "message");
            let stored = BTreeMap::from_iter(messages.map(|line| (line.seq, line)));
            for imported in history.iter().filter(|line| line.kind == "message") {
                let found = stored.get(&imported.seq).copied();
                let is_erased = |line: &Line| !has_body(line) && line.sender.as_deref() == Some(ERASED_NAME);
                let is_right = match imported.sender.as_ref() == Some(&self.author) {
                    true => found.is_some_and(|line| backed_up.is_some() || is_erased(line)),
                    false => found == Some(imported),
                };
                ensure!(is_right, "{channel}: the imported {imported:?} is now {found:?}");
            }
            for ack in acks.iter().filter(|ack| ack.ch == *channel) {
                let (found, n) = (stored.get(&ack.seq).copied(), ack.client_id);
                let body = Vec::from_iter(format!("{n} ").bytes().cycle().take(played[n as usize].len));
                let acked = Line {
                    seq: ack.seq,
                    ts: ack.ts,
                    kind: "message".to_owned(),
                    sender: Some(ack.sender.clone()),
                    client_id: Some(n),
                    hash: Some(sha256(&body)),
                };
                ensure!(
                    found == Some(&acked),
                    "{channel}: the acked {acked:?} is stored as {found:?}"
                );
            }
            let mut keys = BTreeSet::new();
            for line in stored.values().skip(history.len()) {
                ensure!(
                    keys.insert((&line.sender, line.client_id)),
                    "{channel}: {line:?} is stored twice"
                );
            }
        }
        Ok(())
    }

    /// Only the message from before the raid is left.
    pub fn audit_raid(&self) -> Result<()> {
        let log = audit::export_of(&self.ctl, GROUP, LOBBY)?;
        let left = log.iter().filter(|line| line.kind == "message" && has_body(line));
        let left = Vec::from_iter(left.map(|line| line.seq).take(10));
        ensure!(left == [1], "the raided channel has the messages {left:?}");
        Ok(())
    }

    fn api(&self) -> Result<Api> {
        Api::of(&ClusterFile::read(&self.ctl.cluster)?)
    }
}

fn json_lines<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>> {
    let bytes = fs::read(path)?;
    Ok(serde_json::Deserializer::from_slice(&bytes)
        .into_iter()
        .collect::<Result<_, _>>()?)
}

/// The hash of a body, as in an export.
pub(super) fn sha256(body: &[u8]) -> String {
    audit::hex(&Sha256::digest(body))
}

fn has_body(line: &Line) -> bool {
    line.hash.as_ref().is_some_and(|hash| *hash != sha256(b""))
}

/// Sends until the ban, and returns the number of acks.
async fn spam(client: Client) -> Result<u64> {
    let (group, channel, mut acked) = (GroupId::new(GROUP)?, ChannelId::new(LOBBY)?, 0);
    loop {
        match client.send(&group, &channel, "buy now").await {
            Ok(_) => acked += 1,
            Err(error) if error.class == Class::Retryable => {}
            Err(_) => break,
        }
        sleep(SPAM_PACE).await;
    }
    client.close().await;
    Ok(acked)
}
