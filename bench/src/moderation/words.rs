//! Write throughput with and without a word list. One group's policy is switched in the order A B B A, so placement and drift cancel out.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use http::Method;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, Direction, GroupId, Seq};

use super::{Group, ModerationArgs};
use crate::cluster::Cluster;
use crate::commit::load::{Writer, drive};
use crate::report::{Findings, spread};

/// Throughput with the list, relative to that without.
const RATIO_MIN: f64 = 0.9;

/// The length of each half of a round. Many short rounds cancel more of a shared machine's noise than a few long ones.
const HALF_ROUND: Duration = Duration::from_millis(1_500);

/// The number of different messages.
const TEXTS: usize = 1_000;

/// A message has whole sentences up to at least this size, which gives it about the 256 bytes of the other benchmarks.
const TEXT_BYTES_MIN: usize = 220;

/// One message in this many ends with one of the words.
const MATCH_ONE_IN: u32 = 50;

const SENTENCES: [&str; 8] = [
    "Does anybody know whether the meeting is still at noon tomorrow? ",
    "I pushed the fix to https://example.org/town/pull/1287, please have a look. ",
    "LOL, that's exactly what happened to me last week 😂👍 ",
    "Grüße aus München! Später gehen wir noch ins Café. ",
    "Привет всем! Кто-нибудь знает, во сколько завтра начинается встреча? ",
    "大家好，请问明天的会议几点开始？我可能会晚到十分钟。",
    "ありがとうございます、ＯＫです！また明日よろしくお願いします。",
    "Thanks, that worked. I had simply forgotten to restart the server. ",
];

/// The letters and the lengths of listed words: Latin, Cyrillic and Chinese.
const SCRIPTS: [(RangeInclusive<char>, RangeInclusive<usize>); 3] = [
    ('a'..='z', 4..=10),
    ('а'..='я', 4..=10),
    ('\u{4e00}'..='\u{9fa5}', 2..=4),
];

/// A closed-loop sender that cycles through the texts.
struct Sender {
    client: Client,
    group: GroupId,
    channel: ChannelId,
    texts: Arc<[Bytes]>,
    next: usize,
}

impl Writer for Sender {
    async fn write(&mut self) -> Result<()> {
        self.next += 1;
        let text = self.texts[self.next % self.texts.len()].clone();
        self.client.send(&self.group, &self.channel, text).await?;
        Ok(())
    }
}

pub async fn run(args: &ModerationArgs, cluster: &Cluster, findings: &mut Findings) -> Result<Value> {
    let mut random = StdRng::seed_from_u64(args.seed);
    let words = words(args.words as usize, &mut random);
    let texts: Arc<[Bytes]> = (0..TEXTS).map(|_| text(&words, &mut random)).collect();
    let factory = cluster.factory(1)?;
    let group = Group::create(cluster, &factory, "words", args.senders).await?;
    let list = list(&words);
    cluster
        .api
        .request(Method::PUT, "moderation/word-lists/bench", list)
        .await?;
    let senders = || {
        let sender = |channel: &ChannelId| Sender {
            client: group.member.clone(),
            group: group.id.clone(),
            channel: channel.clone(),
            texts: Arc::clone(&texts),
            next: rand::random_range(0..TEXTS),
        };
        Vec::from_iter(group.channels.iter().map(sender))
    };
    // The warm-up.
    let mut acked = drive(senders(), HALF_ROUND, None).await?.acked;
    let mut rates = [Vec::new(), Vec::new()];
    for round in 0..3 * args.rounds {
        for has_list in [!round.is_multiple_of(2), round.is_multiple_of(2)] {
            select(cluster, &group, has_list, &words[0]).await?;
            let sent = drive(senders(), HALF_ROUND, None).await?;
            // `select` has sent one message.
            acked += sent.acked + 1;
            rates[usize::from(has_list)].push(sent.acked as f64 / HALF_ROUND.as_secs_f64());
        }
    }
    let stored = group.stored().await?;
    ensure!(
        stored == acked,
        "{acked} messages were acked and {stored} are stored"
    );
    let [plain, filtered] = rates;
    let ratio = spread(
        filtered
            .iter()
            .zip(&plain)
            .map(|(with, without)| with / without)
            .collect(),
    );
    findings.at_least(
        "words: throughput relative to that without a list",
        ratio.median,
        RATIO_MIN,
    );
    let (plain, filtered) = (spread(plain), spread(filtered));
    Ok(json!({"words": words.len(), "ratio": ratio, "plain_per_s": plain, "filtered_per_s": filtered}))
}

/// Sets or removes the group's policy, and confirms with one message that a listed word is masked if and only if it has the list.
async fn select(cluster: &Cluster, group: &Group, has_list: bool, word: &str) -> Result<()> {
    let (api, path) = (&cluster.api, format!("{}/moderation", group.id));
    let policy = json!({"word_lists": ["bench"], "hook": null});
    api.call(Method::PUT, &path, policy).await?;
    if !has_list {
        api.call(Method::DELETE, &path, Value::Null).await?;
    }
    let (member, channel) = (&group.member, &group.channels[0]);
    member.send(&group.id, channel, word.to_owned()).await?;
    let page = member
        .history(&group.id, channel, Seq(0), Direction::Before, 1)
        .await?;
    let is_masked = page.entries.iter().any(|entry| entry.body.starts_with(b"*"));
    ensure!(is_masked == has_list, "the group's policy is not in effect");
    Ok(())
}

fn words(count: usize, random: &mut StdRng) -> Vec<String> {
    let mut words = BTreeSet::new();
    while words.len() < count {
        let (letters, lengths) = &SCRIPTS[words.len() % SCRIPTS.len()];
        let length = random.random_range(lengths.clone());
        words.insert(String::from_iter(
            (0..length).map(|_| random.random_range(letters.clone())),
        ));
    }
    words.into_iter().collect()
}

/// A list with as many entries as there are words. Of every ten, three have wildcards, and one is an exception that contains another.
fn list(words: &[String]) -> Value {
    let (mut blocked, mut exceptions) = (Vec::new(), Vec::new());
    for (index, word) in words.iter().enumerate() {
        match index % 10 {
            6 => blocked.push(format!("{word}*")),
            7 => blocked.push(format!("*{word}")),
            8 => blocked.push(format!("*{word}*")),
            9 => exceptions.push(format!("{}{word}", words[index - 1])),
            _ => blocked.push(word.clone()),
        }
    }
    json!({"action": "mask", "words": blocked, "exceptions": exceptions, "wildcards": true})
}

fn text(words: &[String], random: &mut StdRng) -> Bytes {
    let mut text = String::new();
    while text.len() < TEXT_BYTES_MIN {
        text.push_str(SENTENCES[random.random_range(0..SENTENCES.len())]);
    }
    if random.random_ratio(1, MATCH_ONE_IN) {
        text.push_str(&words[random.random_range(0..words.len())]);
    }
    text.into()
}
