//! Generates old messages, and sends them to the import route without keeping any.
//!
//! The text has the size and the redundancy of a real community's: 235 bytes per message, and about 85 in zstd blocks.

use std::fmt::Write as _;

use anyhow::{Result, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::{Method, StatusCode};
use rand::distr::weighted::WeightedIndex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use throng_harness::api::Api;

use crate::deployment::eventually;

/// The most messages that the import route takes in one call.
const BATCH: u64 = 500;
/// The calls in flight, so that the node parses one batch while it applies another.
const CONCURRENCY: usize = 4;

const SENDERS: u64 = 1_000;
/// The senders of one batch.
const ACTIVE_SENDERS: u64 = 40;
const TEXT_BYTES: std::ops::RangeInclusive<usize> = 5..=465;

/// A time in 2017.
pub const LONG_AGO_MS: u64 = 1_500_000_000_000;

/// A message whose sender and text are fixed.
#[derive(Debug)]
pub struct Marked {
    pub channel: u64,
    pub seq: u64,
    pub sender: &'static str,
    pub text: String,
}

/// Channels of the group `town`, named `PREFIX-NUMBER`, that all have the same length.
#[derive(Debug)]
pub struct Backlog {
    pub channels: u64,
    /// The messages in each channel.
    pub head: u64,
    pub marked: Vec<Marked>,
    prefix: &'static str,
    /// The time of each channel's first message. The others follow at intervals of a second.
    start_ms: u64,
    seed: u64,
    prose: String,
}

impl Backlog {
    /// Creates the empty channels.
    pub async fn create(
        api: &Api,
        prefix: &'static str,
        channels: u64,
        start_ms: u64,
        seed: u64,
    ) -> Result<Self> {
        let backlog = Self {
            channels,
            head: 0,
            marked: Vec::new(),
            prefix,
            start_ms,
            seed,
            prose: prose(&mut StdRng::seed_from_u64(seed))?,
        };
        for channel in 0..channels {
            api.call(Method::PUT, &backlog.path(channel), Value::Null).await?;
        }
        Ok(backlog)
    }

    /// A channel's path below `/v1/groups/`.
    pub fn path(&self, channel: u64) -> String {
        format!("town/channels/{}-{channel}", self.prefix)
    }

    pub fn messages(&self) -> u64 {
        self.channels * self.head
    }

    /// Imports at most one batch into each channel, on the way to `messages` in all. Returns `false` if none is missing.
    pub async fn advance(&mut self, api: &Api, messages: u64) -> Result<bool> {
        let missing = messages.div_ceil(self.channels).saturating_sub(self.head);
        let count = missing.min(BATCH);
        if count > 0 {
            let imports = stream::iter(0..self.channels).map(|channel| self.import(api, channel, count));
            imports.buffer_unordered(CONCURRENCY).try_collect::<()>().await?;
            self.head += count;
        }
        Ok(count > 0)
    }

    /// Reads pages of 50 messages at random places.
    pub async fn read_pages(&self, api: &Api, pages: u64) -> Result<()> {
        let mut random = StdRng::seed_from_u64(self.seed ^ self.head);
        for page in 0..pages {
            let (channel, after) = (
                self.path(page % self.channels),
                random.random_range(0..self.head - 50),
            );
            let path = format!("groups/{channel}/messages?limit=50&after={after}");
            let page: Value = serde_json::from_str(&api.request(Method::GET, &path, Value::Null).await?)?;
            let count = page["messages"].as_array().map_or(0, Vec::len);
            ensure!(count == 50, "{path} has {count} messages");
        }
        Ok(())
    }

    async fn import(&self, api: &Api, channel: u64, count: u64) -> Result<()> {
        let (path, body) = (
            format!("groups/{}/import", self.path(channel)),
            self.batch(channel, count),
        );
        // A node that is behind with its sealing refuses imports.
        let response = eventually(async || {
            let response = api.send(&Method::POST, &path, body.clone(), None).await?;
            let status = response.status();
            let is_transient = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
            ensure!(
                !is_transient,
                "{path}: {}",
                String::from_utf8_lossy(response.body())
            );
            Ok(response)
        });
        let reply: Value = serde_json::from_slice(response.await?.body())?;
        // The conflict of a retry whose first attempt was written has the new head too.
        let head = reply["head"].as_u64().or(reply["error"]["head"].as_u64());
        ensure!(head == Some(self.head + count), "{path}: {reply}");
        Ok(())
    }

    /// The body of a request. Nothing in it needs escaping.
    fn batch(&self, channel: u64, count: u64) -> String {
        let mut random = StdRng::seed_from_u64(self.seed ^ channel << 40 ^ self.head);
        let mut place = random.random_range(0..self.prose.len() - BATCH as usize * TEXT_BYTES.end());
        let first_sender = random.random_range(0..SENDERS - ACTIVE_SENDERS);
        let marked = Vec::from_iter(self.marked.iter().filter(|marked| marked.channel == channel));
        let mut body = format!(r#"{{"after":{},"messages":["#, self.head);
        for seq in self.head + 1..=self.head + count {
            let at_ms = self.start_ms + seq * 1_000;
            let _ = write!(body, r#"{{"id":"{channel}-{seq}","at_ms":{at_ms},"#);
            let text = &self.prose[place..][..random.random_range(TEXT_BYTES)];
            place += text.len();
            let sender = first_sender + random.random_range(0..ACTIVE_SENDERS);
            let _ = match marked.iter().find(|marked| marked.seq == seq) {
                Some(Marked { sender, text, .. }) => {
                    write!(body, r#""sender":"{sender}","text":"{text}"}},"#)
                }
                None => write!(body, r#""sender":"user-{sender}","text":"{text}"}},"#),
            };
        }
        body.pop();
        body + "]}"
    }
}

/// Random words, whose letters and frequencies follow Zipf's law.
fn prose(random: &mut StdRng) -> Result<String> {
    let zipf =
        |count: u32, power: f64| WeightedIndex::new((2..count + 2).map(|rank| f64::from(rank).powf(-power)));
    let (letters, ranks) = (zipf(26, 0.8)?, zipf(20_000, 1.13)?);
    let mut word = |_| -> String {
        let length = random.random_range(2..=9);
        let letter = |_| char::from(b"etaoinshrdlcumwfgypbvkjxqz"[random.sample(&letters)]);
        (0..length).map(letter).chain([' ']).collect()
    };
    let words = Vec::from_iter((0..20_000).map(&mut word));
    Ok((0..1_500_000).map(|_| &*words[random.sample(&ranks)]).collect())
}
