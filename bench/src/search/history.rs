//! Writes to the cluster, and records each acked write in the rows.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::Method;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use throng_client::{Direction, OutgoingMessage, Seq};
use throng_harness::poll;
use tokio::time::{Instant, sleep, sleep_until};

use super::model::{ERASED, INSIDER, INSIDERS, OUTSIDER, PRIVATE, PUBLIC, Row, SHORT, WRITERS};
use super::stage::{FRESHNESS, Index, PATIENCE, POLL, RETAINED, Stage, user};
use super::text::{Vocabulary, terms};

/// The SDK has one send in flight per channel, so this is the most that the writers can have.
const IN_FLIGHT: usize = WRITERS * SHORT;

/// The messages of a round at 1,000 per second.
const PACED: usize = 3_000;

/// The edits, recalls and hidden messages during each leader kill, in all.
const CHANGES: usize = 150;

pub struct History {
    pub stage: Stage,
    pub rows: Vec<Row>,
    pub random: StdRng,
    vocabulary: Vocabulary,
}

/// The sender and the channel of the nth message of a load.
fn place(n: usize) -> (usize, usize) {
    match (n % WRITERS, n / WRITERS % SHORT) {
        (sender, PRIVATE) if sender >= INSIDERS => (sender, PUBLIC),
        place => place,
    }
}

impl History {
    pub fn new(stage: Stage, seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        Self {
            stage,
            rows: Vec::new(),
            vocabulary: Vocabulary::new(&mut random),
            random,
        }
    }

    /// Sends random sentences that end with `suffix`, from and to the places that `place` gives their numbers.
    pub async fn send(
        &mut self,
        count: usize,
        suffix: &str,
        place: fn(usize) -> (usize, usize),
    ) -> Result<()> {
        let sends = stream::iter(0..count).map(place).map(|(sender, channel)| {
            let text = self.vocabulary.sentence(&mut self.random) + suffix;
            self.stage.send(sender, channel, text)
        });
        let rows: Vec<Row> = sends.buffer_unordered(IN_FLIGHT).try_collect().await?;
        self.rows.extend(rows);
        Ok(())
    }

    pub async fn load(&mut self, count: usize) -> Result<()> {
        self.send(count, "", place).await
    }

    /// The ack latencies in milliseconds of an open loop of 1,000 messages per second.
    pub async fn pace(&mut self) -> Result<Vec<f64>> {
        let (stage, start) = (&self.stage, Instant::now() + POLL);
        let sends = (0..PACED).map(|n| {
            // A stride that changes the channel with nearly every message.
            let ((sender, channel), text) = (place(n * 57), self.vocabulary.sentence(&mut self.random));
            let due = start + Duration::from_millis(n as u64);
            async move {
                sleep_until(due).await;
                let row = stage.send(sender, channel, text).await?;
                anyhow::Ok((row, due.elapsed().as_secs_f64() * 1_000.0))
            }
        });
        let (rows, latencies): (Vec<Row>, Vec<f64>) = try_join_all(sends).await?.into_iter().unzip();
        self.rows.extend(rows);
        Ok(latencies)
    }

    /// Waits until everything acked is indexed.
    pub async fn settle(&self) -> Result<Vec<Index>> {
        // Until then an indexer may not have counted the last writes.
        sleep(FRESHNESS).await;
        let live = self.rows.iter().filter(|row| !row.is_gone);
        self.stage.complete_indexes(live.count()).await
    }

    /// Edits, recalls and hides these rows, in turns. Meanwhile a node is killed.
    pub async fn change(&mut self, indexes: &[usize], killed: Option<&str>) -> Result<()> {
        let (stage, rows) = (&self.stage, &mut self.rows);
        let changes = async {
            for (turn, &index) in indexes.iter().enumerate() {
                let Row {
                    sender,
                    channel,
                    position,
                    ..
                } = rows[index];
                let (client, group, channel) =
                    (&stage.clients[sender], &stage.group, &stage.channels[channel]);
                if turn % 3 == 0 {
                    let (mut row, text) = (rows[index].clone(), self.vocabulary.sentence(&mut self.random));
                    row.terms = terms(&text);
                    rows.push(row);
                    client.modify(group, channel, position, text).await?;
                } else if turn % 3 == 1 {
                    client.recall(group, channel, position).await?;
                } else {
                    let seqs = vec![position.seq];
                    stage.clients[INSIDER]
                        .hide(group, channel, position.epoch, seqs)
                        .await?;
                }
                (rows[index].is_gone, rows[index].is_hidden) = (turn % 3 < 2, turn % 3 == 2);
            }
            anyhow::Ok(())
        };
        let kill = async {
            let Some(id) = killed else { return anyhow::Ok(()) };
            sleep(POLL).await;
            stage.cluster.restart(id).await
        };
        tokio::try_join!(changes, kill).map(drop)
    }

    /// Changes random messages and sends new ones while each node in turn, and so every leader, is killed.
    pub async fn change_through_kills(&mut self) -> Result<()> {
        for node in self.stage.cluster.cores.clone() {
            let mut indexes = BTreeSet::new();
            while indexes.len() < CHANGES {
                // Half are among the newest, which many queries show.
                let from = (self.rows.len() - PACED) * (indexes.len() % 2);
                let index = self.random.random_range(from..self.rows.len());
                indexes.extend((!self.rows[index].is_gone && !self.rows[index].is_hidden).then_some(index));
            }
            self.change(&Vec::from_iter(indexes), Some(&node.id)).await?;
            self.load(IN_FLIGHT).await?;
        }
        Ok(())
    }

    /// Sends targeted messages, and messages with a file.
    pub async fn send_special(&mut self) -> Result<()> {
        let path = self.stage.cluster.dir().join("upload");
        std::fs::write(&path, "content")?;
        let (stage, client) = (&self.stage, &self.stage.clients[INSIDER]);
        for n in 0..200 {
            let (text, channel) = (self.vocabulary.sentence(&mut self.random), n / 2 % SHORT);
            let (mut found_by, mut message) = (terms(&text), OutgoingMessage::new(text));
            if n % 2 == 0 {
                let upload = client.upload(
                    &stage.group,
                    &stage.channels[channel],
                    &path,
                    "text/plain",
                    |_, _| {},
                );
                let mut file = upload.await?;
                let name: String = self
                    .vocabulary
                    .sentence(&mut self.random)
                    .chars()
                    .take(20)
                    .collect();
                file.name = name.replace(' ', "_") + ".txt";
                found_by = format!("{found_by}|{}", terms(&file.name));
                message = message.attach(file);
            } else {
                message = message.targets([user(INSIDER + 1)?]);
            }
            let mut row = stage.send_message(INSIDER, channel, message, found_by).await?;
            row.is_gone = n % 2 == 1;
            self.rows.push(row);
        }
        Ok(())
    }

    /// Erases a user whose messages are indexed.
    pub async fn erase(&mut self) -> Result<()> {
        self.send(150, "", |n| (ERASED, PUBLIC + n % (SHORT - PUBLIC)))
            .await?;
        self.settle().await?;
        let (api, path) = (&self.stage.cluster.api, format!("users/{}", user(ERASED)?));
        api.request(Method::DELETE, &format!("{path}?messages=true"), Value::Null)
            .await?;
        poll(PATIENCE, POLL, async || {
            let status = api
                .request(Method::GET, &format!("{path}/erasure"), Value::Null)
                .await?;
            ensure!(
                serde_json::from_str::<Value>(&status)?["done"] == true,
                "the erasure does not end"
            );
            Ok(())
        })
        .await?;
        self.rows
            .iter_mut()
            .for_each(|row| row.is_gone |= row.sender == ERASED);
        Ok(())
    }

    /// Fills the short channel, and waits until retention has removed its earlier messages.
    pub async fn expire(&mut self) -> Result<()> {
        self.send(RETAINED as usize, "", |n| (n % INSIDERS, SHORT))
            .await?;
        let (stage, short) = (&self.stage, &self.stage.channels[SHORT]);
        let rows = self.rows.iter().filter(|row| row.channel == SHORT);
        let last = rows.map(|row| row.position.seq.0).max().unwrap_or_default();
        let oldest = poll(PATIENCE, POLL, async || {
            let page = stage.clients[OUTSIDER]
                .history(&stage.group, short, Seq(0), Direction::After, 1)
                .await?;
            ensure!(
                page.oldest.0 + RETAINED > last,
                "retention does not remove messages"
            );
            Ok(page.oldest)
        })
        .await?;
        for row in &mut self.rows {
            row.is_gone |= row.channel == SHORT && row.position.seq < oldest;
        }
        Ok(())
    }
}
