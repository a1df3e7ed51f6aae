//! A small history with every kind of line and field, imported in two runs and then moved to another cluster.

use std::fs;
use std::time::UNIX_EPOCH;

use anyhow::{Result, ensure};
use hyper::Method;
use serde_json::json;
use throng_client::{ChannelId, ClientMessageId, Code, Direction, GroupId, OutgoingMessage, Seq};

use super::lines::Lines;
use super::{Report, Stage};
use crate::sdk;
use crate::up::until;

const HISTORY: &str = include_str!("small.jsonl");

/// The number of its last lines that only the later export has.
const LATE_LINES: usize = 2;

const CHATS: &[&str] = &["--group=club", "--group=family", "--direct=ann,bob"];

/// `first` must have a single message shard, which the live send then shares with the import.
pub(super) async fn check(first: &Stage, second: &Stage, report: &mut Report) -> Result<()> {
    let file = first.dir.join("small.jsonl");
    let tomorrow = (UNIX_EPOCH.elapsed()?.as_millis() + 86_400_000).to_string();
    // One step advances the shard clock by an hour at most, so it would take many to expire an idempotency key.
    let diary = (0..200_u64).map(|day| {
        let (id, at_ms) = (day.to_string(), 1_600_000_000_000 + day * 86_400_000);
        json!({"type": "message", "group": "family", "channel": "diary", "id": id, "at_ms": at_ms, "text": id})
    });
    let mut lines = Vec::from_iter(diary.map(|line| line.to_string()));
    lines.extend(HISTORY.lines().map(|line| line.replace("TOMORROW", &tomorrow)));
    for name in ["clip", "still"] {
        fs::write(first.dir.join(name), name)?;
    }

    let ann = sdk::connect(&first.ctl.binary, &first.ctl.cluster, "ann", 0).await?;
    let (live, club) = (GroupId::new("live")?, GroupId::new("club")?);
    let hall = ChannelId::new("hall")?;
    let message = |id: u64| OutgoingMessage::new("live").id(ClientMessageId(id));
    ann.create_group(&live).await?;
    ann.create_channel(&live, &hall).await?;
    let ack = ann.send_message(&live, &hall, message(1)).await?;

    fs::write(&file, lines[..lines.len() - LATE_LINES].join("\n"))?;
    first.import(&file, &[]).await?;
    let early = ann.send_message(&club, &hall, message(2)).await;
    let code = early.err().and_then(|error| error.code);
    ensure!(code == Some(Code::ChannelArchived), "a send gets {code:?}");
    fs::write(&file, lines.join("\n"))?;
    let late = first.import(&file, &["--finish"]).await?.imported;
    ensure!(late == LATE_LINES as u64, "a later export adds {late}");

    stops(first).await?;
    retention(first).await?;

    // An append removes the expired keys of its channel.
    ann.send_message(&live, &hall, message(3)).await?;
    let again = ann.send_message(&live, &hall, message(1)).await?;
    ensure!(again.repeat && again.seq == ack.seq, "a repeat gets {again:?}");

    let zoned = r#""at":"2023-11-15T06:13:20.123+08:00""#;
    let source = lines.join("\n").replace(zoned, r#""at_ms":1700000000123"#);
    // History does not show the thread of a hole.
    fs::write(&file, source.replace(r#""deleted","thread":"2""#, r#""deleted""#))?;
    let export = first.export("moved", CHATS).await?;
    report.compare(&Lines::read(&file)?, &export)?;
    until(async || Ok(ann.send_message(&club, &hall, message(4)).await.is_ok())).await?;
    ann.close().await;

    second.import(&first.dir.join("moved"), &["--finish"]).await?;
    let copy = second.export("moved", CHATS).await?;
    report.compare(&export, &copy)?;
    ensure!(export == copy, "the copy has {:?}", copy.structure);
    privacy(second).await?;
    join_policy(second).await
}

/// An import creates a private group, and its repetition does not undo a lock.
async fn join_policy(stage: &Stage) -> Result<()> {
    let file = stage.dir.join("private.jsonl");
    let line =
        json!({"type": "group", "group": "den", "creator": "ann", "join": "closed", "invitations": true});
    fs::write(&file, line.to_string())?;
    let locked = json!({"join": "closed"});
    for expected in [&json!({"join": "closed", "invitations": true}), &locked] {
        stage.import(&file, &[]).await?;
        let policy = &stage.get("groups/den").await?["policy"];
        ensure!(policy == expected, "the imported group has the policy {policy}");
        stage
            .call(Method::PUT, "groups/den/policy", locked.clone())
            .await?;
    }
    Ok(())
}

/// A new message before the last stored one, and a stored id with another time, stop their channel at their line.
async fn stops(stage: &Stage) -> Result<()> {
    let file = stage.dir.join("mismatch.jsonl");
    for (id, reason) in [("new", "delete the channel"), ("1", "another time")] {
        let line = json!({"type": "message", "group": "club", "channel": "hall", "id": id, "at_ms": 1_700_000_000_500_u64});
        fs::write(&file, line.to_string())?;
        let error = stage.import(&file, &[]).await.err();
        let report = error.map(|error| error.to_string()).unwrap_or_default();
        let is_stopped = report.contains(reason) && report.contains(r#""line":1,"#);
        ensure!(is_stopped, "the id {id} gives {report:?}");
    }
    Ok(())
}

/// An import fails if a channel's retention would remove its messages at once.
async fn retention(stage: &Stage) -> Result<()> {
    let (file, channel) = (stage.dir.join("expired.jsonl"), "groups/live/channels/brief");
    stage.call(Method::PUT, channel, json!({})).await?;
    let limit = json!({"max_age_ms": 86_400_000});
    stage
        .call(Method::PUT, &format!("{channel}/retention"), limit)
        .await?;
    let line = json!({"type": "message", "group": "live", "channel": "brief", "id": "1", "at_ms": 1_700_000_000_000_u64});
    fs::write(&file, line.to_string())?;
    let error = stage.import(&file, &[]).await.err();
    let text = error.map(|error| error.to_string()).unwrap_or_default();
    ensure!(
        text.contains("older than the retention"),
        "an expired message gives {text:?}"
    );
    Ok(())
}

/// Bob reads the first message of the private channel and the targeted message, and Eve neither.
async fn privacy(stage: &Stage) -> Result<()> {
    let club = GroupId::new("club")?;
    for (user, due) in [
        ("bob", [Ok("secret"), Ok("for bob")]),
        ("eve", [Err(Some(Code::ChannelUnknown)), Ok("")]),
    ] {
        let client = sdk::connect(&stage.ctl.binary, &stage.ctl.cluster, user, 0).await?;
        for (name, due) in ["council", "hall"].into_iter().zip(due) {
            let channel = ChannelId::new(name)?;
            let page = client.history(&club, &channel, Seq(0), Direction::After, 1).await;
            let body = page.map(|page| page.entries.first().map(|entry| entry.body.to_vec()));
            let found = body.map_err(|error| error.code);
            let due = due.map(|text| Some(text.as_bytes().to_vec()));
            ensure!(found == due, "{user} reads {found:?} in {name}");
        }
        client.close().await;
    }
    Ok(())
}
