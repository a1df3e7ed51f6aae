//! The cluster with its group and clients, and the operator's view of the indexes.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::Method;
use rustix::process::Signal;
use serde::Deserialize;
use serde_json::json;
use throng_client::{
    Ack, ChannelId, Client, GroupId, OutgoingMessage, Position, SearchPage, SearchQuery, UserId,
};
use throng_harness::cluster_file::ClusterFile;
use throng_harness::process::{keep_search, search_variable};
use throng_harness::{ctl, poll};
use tokio::time::{Instant, sleep};

use super::model::{CHANNELS, ERASED, INSIDERS, PAGES, Question, Row};
use super::text::terms;
use crate::cluster::{Cluster, Program};
use crate::fanout::machine;

pub const PATIENCE: Duration = Duration::from_secs(900);
pub const POLL: Duration = Duration::from_millis(200);

/// The time within which a new message must be found.
pub const FRESHNESS: Duration = Duration::from_secs(2);

/// The entries that the short channel keeps.
pub const RETAINED: u64 = 1_000;

pub struct Stage {
    pub group: GroupId,
    pub channels: Vec<ChannelId>,
    /// By the user's number.
    pub clients: Vec<Client>,
    pub cluster: Cluster,
}

/// A row of `throng ctl search`.
#[derive(Debug, Deserialize)]
pub struct Index {
    pub shard: u32,
    pub leader: bool,
    counted: bool,
    pub entries: u64,
    pending: u64,
    lag_ms: u64,
    pub bytes: u64,
}

pub fn user(number: usize) -> Result<UserId> {
    Ok(UserId::new(&format!("user-{number}"))?)
}

impl Stage {
    /// The app has search off. `url` selects OpenSearch.
    pub async fn start(program: &Program, url: Option<&str>, prefix: &str) -> Result<Self> {
        let mut settings = vec![("USER_RATE", "0"), ("INDEX_PREFIX", prefix)];
        settings.extend(
            url.into_iter()
                .flat_map(|url| [("ENGINE", "opensearch"), ("URL", url)]),
        );
        let cluster = Cluster::start_on(&program.path()?, &machine::all()?, &|command| {
            let variables = settings.iter().map(|(key, value)| (search_variable(key), value));
            // The long election timeout keeps the leaders in place while the load saturates the machine.
            keep_search(command).envs(variables).arg("--election-min-ms=2000")
        })?;
        let (api, factory) = (&cluster.api, cluster.factory(ERASED + 1)?);
        let users = (0..=ERASED).map(|number| Ok(user(number)?.to_string()));
        let users: Vec<String> = users.collect::<Result<_>>()?;
        api.request(Method::PATCH, "settings", json!({"search": false}))
            .await?;
        api.call(Method::PUT, "town", json!({"creator": users[0]}))
            .await?;
        api.call(Method::POST, "town/members", json!({"users": users[1..]}))
            .await?;
        let (mut channels, mut clients) = (Vec::new(), Vec::new());
        for name in CHANNELS {
            api.call(Method::PUT, &format!("town/channels/{name}"), json!({}))
                .await?;
            channels.push(ChannelId::new(name)?);
        }
        for (method, path, body) in [
            (
                Method::POST,
                "staff/access/members",
                json!({"users": users[..INSIDERS]}),
            ),
            (Method::PUT, "staff/access", json!({"private": true})),
            (Method::PUT, "short/retention", json!({"max_entries": RETAINED})),
        ] {
            api.call(method, &format!("town/channels/{path}"), body).await?;
        }
        for name in &users {
            clients.push(factory.client(name).await?);
        }
        Ok(Self {
            group: GroupId::new("town")?,
            channels,
            clients,
            cluster,
        })
    }

    pub async fn send(&self, sender: usize, channel: usize, text: String) -> Result<Row> {
        let terms = terms(&text);
        self.send_message(sender, channel, OutgoingMessage::new(text), terms)
            .await
    }

    pub async fn send_message(
        &self,
        sender: usize,
        channel: usize,
        message: OutgoingMessage,
        terms: String,
    ) -> Result<Row> {
        let sent = self.clients[sender].send_message(&self.group, &self.channels[channel], message);
        let ack @ Ack { epoch, seq, .. } = sent.await?;
        Ok(Row {
            order: (ack.ts, ack.channel),
            channel,
            position: Position { epoch, seq },
            sender,
            terms,
            is_gone: false,
            is_hidden: false,
        })
    }

    /// The first [`PAGES`] pages, each with its latency in milliseconds, which includes the repeats of a page that lacks a shard.
    pub async fn ask(&self, question: &Question) -> Result<Vec<(SearchPage, f64)>> {
        let (mut query, mut pages) = (SearchQuery::new(question.text.as_str()), Vec::new());
        query
            .channels
            .extend(question.channel.map(|channel| self.channels[channel].clone()));
        query.sender = question.sender.map(user).transpose()?;
        (query.since_ms, query.until_ms) = question.time_ms.unzip();
        (query.has_attachment, query.limit) = (question.has_attachment, question.limit as u32);
        while pages.is_empty() || (query.cursor.is_some() && pages.len() < PAGES) {
            let began = Instant::now();
            let mut page = self.clients[question.reader].search(&self.group, &query).await?;
            while page.missing > 0 {
                ensure!(began.elapsed() < PATIENCE, "a shard does not answer {question:?}");
                sleep(POLL).await;
                page = self.clients[question.reader].search(&self.group, &query).await?;
            }
            query.cursor = page.next.clone();
            pages.push((page, began.elapsed().as_secs_f64() * 1_000.0));
        }
        Ok(pages)
    }

    /// The indexes of all nodes, once they are complete and the leaders' cover at least this number of entries.
    pub async fn complete_indexes(&self, entries_min: usize) -> Result<Vec<Index>> {
        #[derive(Debug, Deserialize)]
        struct Status {
            indexes: Vec<Index>,
            unreachable: Vec<serde_json::Value>,
        }
        poll(PATIENCE, POLL, async || {
            let status: Status = ctl::report(&self.cluster.ctl.output(&["search", "--json"]).await?)?;
            let is_done = |index: &Index| index.counted && index.pending == 0 && index.lag_ms == 0;
            let leaders = status.indexes.iter().filter(|index| index.leader);
            let covers = leaders.map(|index| index.entries).sum::<u64>() >= entries_min as u64;
            let is_complete = covers && status.unreachable.is_empty() && status.indexes.iter().all(is_done);
            ensure!(is_complete, "the indexes are incomplete: {status:?}");
            Ok(status.indexes)
        })
        .await
    }

    /// Reloads `search.paused` on all core nodes.
    pub async fn pause(&self, paused: bool) -> Result<()> {
        let dir = self.cluster.dir();
        for node in ClusterFile::read(dir)?.cores_and_edges().0 {
            let (config, log) = (
                dir.join(&node.id).join("config.toml"),
                dir.join(format!("logs/{}.log", node.id)),
            );
            let reloads = || fs::read_to_string(&log).map(|log| log.matches("reloaded settings").count());
            let (before, text) = (reloads()?, fs::read_to_string(&config)?);
            let [old, new] = [!paused, paused].map(|value| format!("\npaused = {value}\n"));
            let (head, tail) = text.split_once(&old).context("no `search.paused`")?;
            fs::write(&config, [head, new.as_str(), tail].concat())?;
            node.signal(Signal::HUP)?;
            poll(PATIENCE, POLL, async || {
                ensure!(reloads()? > before, "{} does not reload", node.id);
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// Deletes one shard's SQLite file on every node, and corrupts another's.
    pub async fn damage(&self, deleted: u32, corrupted: u32) -> Result<()> {
        for node in ClusterFile::read(self.cluster.dir())?.cores_and_edges().0 {
            let dir = self.cluster.dir().join(&node.id).join("search");
            node.signal(Signal::STOP)?;
            fs::remove_file(dir.join(format!("{deleted}.sqlite"))).context("deleting an index")?;
            fs::write(dir.join(format!("{corrupted}.sqlite")), [0xaa_u8; 8_192])?;
            // If there is a write-ahead log, its pages would mask the damage.
            let _ = fs::remove_file(dir.join(format!("{corrupted}.sqlite-wal")));
            self.cluster.restart(&node.id).await?;
        }
        Ok(())
    }
}
