//! Accounts raid a channel that is just below its `max_entries`, and are banned while the leader of its shard is killed.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::Method;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use throng_client::{Client, EntryKind, From, Position, ReportReason, Seq};
use throng_protocol::model::RETENTION_ENTRIES_MIN;
use tokio::time::timeout;

use super::{HONEST, MODERATOR, Orders, Room, SPAM, Stage, is_shown, now_ms};
use crate::PATIENCE;
use crate::ctl::Ctl;
use crate::deployment::eventually;

const GROUP: &str = "town";
const SHARD: u32 = 101;

/// The honest members: one writes, and the other reacts, sets a key and reports.
const AUTHOR: &str = "bob";
const WITNESS: &str = "eve";

const THUMB: &str = "👍";

/// In each round the honest members act once, and so does every raider.
const ROUNDS: usize = 6;

/// The time of the imported messages, long before the period of the cleanup.
const OLD_MS: u64 = 1_700_000_000_000;

/// What must be left of a raid.
pub(super) struct Raided {
    room: Room,
    /// The honest message of each round. Those of the even rounds have an honest report.
    honest: Vec<Position>,
    killed_ms: u64,
}

pub(super) async fn run(stage: &mut Stage, orders: &Orders) -> Result<Raided> {
    let names = Vec::from_iter((0..orders.raiders).map(|number| format!("raider-{number}")));
    import_history(stage, &names).await?;
    let room = Room::hall(GROUP)?;
    let honest = raid(stage, &room, &names, orders.seed).await?;

    let (moderator, head) = (stage.moderator.clone(), From::Head);
    let mut live = moderator.subscribe(&room.group, &room.channel, head).await?;
    let leader = stage.system.await_whole()?.leader(SHARD).context("no leader")? as usize;
    let bans = stream::iter(&names).map(|name| room.ban(&moderator, name));
    let kill = async {
        while live.recv().await.context("the subscription ended")?.kind != EntryKind::Delete.number() {}
        stage.system.kill_core(leader)?;
        anyhow::Ok(now_ms())
    };
    let kill = async { timeout(PATIENCE, kill).await.context("nothing is deleted")? };
    let ((), killed_ms) = tokio::try_join!(bans.buffered(2).try_collect::<()>(), kill)?;
    stage.system.start_core(leader)?;
    stage.await_done(&format!("groups/{GROUP}/deletion")).await?;
    Ok(Raided {
        room,
        honest,
        killed_ms,
    })
}

/// Creates the channel with old honest messages, and then one of each raider. Its bound leaves no room for changes after the raid.
async fn import_history(stage: &Stage, raiders: &[String]) -> Result<()> {
    let mut lines = vec![
        json!({"type": "group", "group": GROUP, "creator": MODERATOR}),
        json!({"type": "channel", "group": GROUP, "channel": "hall"}),
    ];
    let senders = (0..RETENTION_ENTRIES_MIN).map(|_| AUTHOR);
    for (number, sender) in (0..).zip(senders.chain(raiders.iter().map(String::as_str))) {
        lines.push(json!({
            "type": "message", "group": GROUP, "channel": "hall", "id": format!("{number}"), "at_ms": OLD_MS + number,
            "sender": sender, "text": HONEST,
        }));
    }
    let file = stage.system.dir().join("history.jsonl");
    std::fs::write(
        &file,
        String::from_iter(lines.iter().map(|line| format!("{line}\n"))),
    )?;
    let import = ["history", "import", &file.to_string_lossy(), "--finish"];
    Ctl::of(&stage.system).run(&import).await?;
    let messages = RETENTION_ENTRIES_MIN as usize + raiders.len() + ROUNDS * (raiders.len() + 1);
    let path = format!("groups/{GROUP}/channels/hall/retention");
    let bound = json!({"max_entries": messages + 1});
    stage.call(Method::PUT, &path, bound).await.map(drop)
}

/// Plays the rounds, and returns their honest messages.
async fn raid(stage: &Stage, room: &Room, names: &[String], seed: u64) -> Result<Vec<Position>> {
    let (group, channel) = (&room.group, &room.channel);
    let (author, witness) = (
        stage.join(room, AUTHOR, 0).await?,
        stage.join(room, WITNESS, 1).await?,
    );
    let mut raiders = Vec::new();
    for (edge, name) in names.iter().enumerate() {
        raiders.push(stage.join(room, name, edge).await?);
    }
    let (mut random, mut honest) = (StdRng::seed_from_u64(seed), Vec::new());
    for round in 0..ROUNDS {
        let message = room.send(&author, HONEST).await?;
        honest.push(message);
        let attacks = raiders.iter().enumerate().map(|(number, raider)| {
            let seq = Seq(RETENTION_ENTRIES_MIN + 1 + number as u64);
            let target = honest[random.random_range(0..honest.len())];
            attack(room, (number, raider), Position { seq, ..message }, target)
        });
        let respond = async {
            witness.add_reaction(group, channel, message, THUMB).await?;
            witness
                .expand(group, channel, message, honest_keys(), Vec::new())
                .await?;
            if round % 2 == 0 {
                witness
                    .report(group, channel, message, ReportReason::Other)
                    .await?;
            }
            anyhow::Ok(())
        };
        let (spam, ()) = tokio::try_join!(try_join_all(attacks), respond)?;
        // The cleanup ends the report of a raider's message, also after a recall.
        let accused = random.random_range(0..raiders.len());
        witness
            .report(group, channel, spam[accused], ReportReason::Spam)
            .await?;
        if round % 2 == 0 {
            raiders[accused].recall(group, channel, spam[accused]).await?;
        }
    }
    Ok(honest)
}

/// A raider sends a message, edits it and an old one, and defaces and reports an honest one. Returns the new message.
async fn attack(
    room: &Room,
    (number, raider): (usize, &Client),
    old: Position,
    target: Position,
) -> Result<Position> {
    let (group, channel) = (&room.group, &room.channel);
    let new = room.send(raider, SPAM).await?;
    for own in [new, old] {
        raider.modify(group, channel, own, SPAM).await?;
    }
    let keys = vec![(format!("key-{number}"), SPAM.to_owned())];
    raider.expand(group, channel, target, keys, Vec::new()).await?;
    for reaction in [THUMB, SPAM] {
        raider.add_reaction(group, channel, target, reaction).await?;
    }
    raider.report(group, channel, target, ReportReason::Spam).await?;
    Ok(new)
}

fn honest_keys() -> Vec<(String, String)> {
    vec![("note".to_owned(), HONEST.to_owned())]
}

impl Raided {
    /// Checks the queue and a new member's view. Returns the number of deletions after the kill.
    pub(super) async fn audit(&self, stage: &Stage) -> Result<usize> {
        let queue = stage.get(&format!("groups/{GROUP}/reports")).await?;
        let summary = |report: &Value| {
            json!([
                report["place"],
                report["reporters"][0]["user"],
                report["reporters"][1]
            ])
            .to_string()
        };
        let open = BTreeSet::from_iter(queue["reports"].as_array().into_iter().flatten().map(summary));
        let due = |at: &Position| json!([format!("{}-{}", at.epoch, at.seq), WITNESS, null]).to_string();
        let due = BTreeSet::from_iter(self.honest.iter().step_by(2).map(due));
        ensure!(open == due, "the queue has {open:?} instead of {due:?}");
        let newcomer = stage.join(&self.room, "newcomer", 1).await?;
        // Reaction counts are published with a delay.
        eventually(async || self.check_log(&newcomer).await).await
    }

    async fn check_log(&self, reader: &Client) -> Result<usize> {
        let recent = Vec::from_iter(self.honest.iter().map(|message| message.seq));
        let (mut shown, mut deleted_after_kill) = (Vec::new(), 0);
        for read in self.room.read(reader).await? {
            let entry = &read.entry;
            let has_spam = entry.body == SPAM || entry.expansion.iter().any(|(_, value)| value == SPAM);
            ensure!(!has_spam, "spam is left: {read:?}");
            let is_deletion = entry.kind == EntryKind::Delete.number();
            deleted_after_kill += usize::from(is_deletion && entry.ts.millis() > self.killed_ms);
            if is_shown(entry) {
                shown.push(entry.seq);
            }
            if recent.contains(&entry.seq) {
                let counts = read.annotations.reactions.counts.iter();
                let has_thumb = counts
                    .map(|(name, count)| (name.as_str(), *count))
                    .eq([(THUMB, 1)]);
                ensure!(
                    has_thumb && entry.expansion == honest_keys(),
                    "an honest message is {read:?}"
                );
            }
        }
        let due = Vec::from_iter((1..=RETENTION_ENTRIES_MIN).map(Seq).chain(recent));
        let wrong = shown.iter().zip(&due).find(|(shown, due)| shown != due);
        ensure!(
            shown == due,
            "{} messages are shown instead of {}; first difference: {wrong:?}",
            shown.len(),
            due.len()
        );
        Ok(deleted_after_kill)
    }
}
