//! Finds the stored messages that have changed in their source, and sends their updates.

use std::collections::{BTreeMap, BTreeSet};

use hyper::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use throng_output::failure::Failure;
use throng_protocol::cluster::import::{BATCH_BYTES_MAX, BATCH_REACTORS_MAX, UPDATES_MAX};

use super::batch::{self, FILES_MAX, RESERVE_BYTES};
use super::files::Files;
use super::format::{self, Hole, Message};
use super::stage::Stage;
use super::structure::{items, text};
use crate::bulk::client::Client;

/// How far the changes that keep a log's time can move it: 65 million of them.
const DRIFT_MS_MAX: u64 = 1_000;

/// Whether an entry has the time at which it was made, and not that of the last imported message.
pub fn is_live(at_ms: u64, imported_ms: u64) -> bool {
    at_ms > imported_ms.saturating_add(DRIFT_MS_MAX)
}

/// An entry of a channel's history.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Entry {
    pub place: String,
    pub seq: u64,
    pub kind: String,
    pub at_ms: u64,
    pub sender: Option<String>,
    pub client_message_id: String,
    pub annotations: Value,
    pub qualities: Value,
    pub hole: Option<String>,
    text: Option<String>,
    body: Option<String>,
    expansion: BTreeMap<String, String>,
    expansion_elsewhere: bool,
}

/// How a message of the file differs from its stored entry, by falling importance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    Deleted,
    Edited,
    /// In reactions, the pin, extensions or files. Live channels keep theirs.
    Annotated,
    /// Perhaps in who has reacted, or in extensions that history leaves out. The cluster compares them.
    Unknown,
}

/// `files` is the number of the message's files that can be uploaded.
pub fn compare(entry: &Entry, message: &Message, files: usize) -> Option<Difference> {
    if entry.hole.is_some() || message.hole.is_some() {
        return entry.hole.is_none().then_some(Difference::Deleted);
    }
    let stored = &entry.annotations;
    let is_same = match &message.body {
        Some(_) => message.body == entry.body,
        None => message.text == entry.text,
    };
    let edited_ms = stored["edited_ms"].as_u64();
    if message.edited_ms > edited_ms || (message.edited_ms == edited_ms && !is_same) {
        return Some(Difference::Edited);
    }
    let totals = items(&stored["reactions"]).iter();
    let totals = BTreeSet::from_iter(totals.map(|total| (text(&total["reaction"]), total["count"].as_u64())));
    let reactions = message.reactions.iter();
    if totals
        != reactions
            .map(|total| (total.reaction.as_str(), Some(total.count)))
            .collect()
        || message.pinned_ms != stored["pinned_ms"].as_u64()
        || files > items(&stored["attachments"]).len()
        || (!entry.expansion_elsewhere && message.expansion != entry.expansion)
    {
        return Some(Difference::Annotated);
    }
    let names_reactors = message.reactions.iter().any(|total| !total.users.is_empty());
    (names_reactors || entry.expansion_elsewhere).then_some(Difference::Unknown)
}

/// Stages the update of an entry to a line's message; to a deleted one if the file omits it.
pub fn stage(
    stage: &Stage,
    (channel, entry): (u64, &Entry),
    difference: Difference,
    source: Option<(u64, Message)>,
) -> Result<(), Failure> {
    let (line, message) = source.unwrap_or_default();
    let mut update = Message {
        id: if line == 0 {
            entry.place.clone()
        } else {
            message.id
        },
        at_ms: Some(entry.at_ms),
        hole: message.hole.or((line == 0).then_some(Hole::Deleted)),
        ..Message::default()
    };
    if update.hole.is_none() {
        update = Message {
            text: message.text,
            body: message.body,
            mentions: message.mentions,
            expansion: message.expansion,
            edited_ms: message.edited_ms,
            pinned_ms: message.pinned_ms,
            reactions: message.reactions,
            files: message.files,
            ..update
        };
    }
    // Pins come last, when removals have made room for them.
    let adds_pin = update.pinned_ms.is_some() && !entry.annotations["pinned_ms"].is_u64();
    let row = (
        channel,
        adds_pin,
        entry.seq,
        &entry.place,
        difference as u8,
        line,
        update.to_json(),
    );
    stage
        .run("REPLACE INTO updates VALUES (?, ?, ?, ?, ?, ?, ?)", row)
        .map(drop)
}

/// Sends the staged updates of the channel at `path`. `head` is its head if it has had no live entry, and otherwise 0.
pub async fn send(
    stage: &Stage,
    files: &Files,
    client: &Client<'_>,
    channel: u64,
    (path, head): (&str, u64),
) -> Result<(), Failure> {
    let sql =
        "SELECT adds_pin, seq, place, line, json FROM updates WHERE channel = ? AND (adds_pin, seq) > (?, ?)
        ORDER BY adds_pin, seq LIMIT 1";
    let mut after = (false, 0_u64);
    let (mut batch, mut size) = (Vec::new(), [0; 3]);
    while let Some(row) = stage.row::<(bool, u64, String, u64, String)>(sql, (channel, after.0, after.1))? {
        let (adds_pin, seq, place, line, json) = row;
        after = (adds_pin, seq);
        let mut message = Message::from_json(&json);
        let uploads = std::mem::take(&mut message.files);
        let own = [
            json.len() + RESERVE_BYTES * (2 + uploads.len()),
            message.reactors(),
            uploads.len(),
        ];
        let limits = [BATCH_BYTES_MAX, BATCH_REACTORS_MAX, FILES_MAX];
        if batch.len() == UPDATES_MAX || (0..3).any(|part| size[part] + own[part] > limits[part]) {
            post(stage, client, (path, head), std::mem::take(&mut batch)).await?;
            size = [0; 3];
        }
        size = std::array::from_fn(|part| size[part] + own[part]);
        let mut update = super::stage::value(&batch::request(message, None));
        let mut attachments = Vec::new();
        for (item, file) in uploads.iter().enumerate() {
            match files.upload(client, path, &format::compact(file)).await? {
                Some(attachment) => attachments.push(attachment),
                None => batch::omit(stage, line, "file", item)?,
            }
        }
        (update["place"], update["attachments"]) = (place.into(), attachments.into());
        batch.push((line, update));
    }
    post(stage, client, (path, head), batch).await
}

async fn post(
    stage: &Stage,
    client: &Client<'_>,
    (path, head): (&str, u64),
    mut batch: Vec<(u64, Value)>,
) -> Result<(), Failure> {
    while !batch.is_empty() {
        let body =
            json!({ "after": head, "messages": Vec::from_iter(batch.iter().map(|(_, update)| update)) });
        let response = client
            .call_path::<Value>(Method::POST, &format!("{path}/import"), body.to_string())
            .await?;
        let Err(refusal) = response else { break };
        let Some((index, field)) = batch::field_at_fault(&refusal).filter(|(index, _)| *index < batch.len())
        else {
            return Err(refusal.into());
        };
        let (line, update) = &mut batch[index];
        if field == "pinned_ms" && update["pinned_ms"].take().is_u64() {
            batch::omit(stage, *line, "pinned_ms", 0)?;
        } else {
            stage.refuse(*line, &refusal.failure.what, update.to_string().as_bytes())?;
            batch.remove(index);
        }
    }
    Ok(())
}
