//! The exports of a whole app and of one user.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use hyper::Method;
use serde_json::{Value, json};

use super::Stage;
use super::lines::Lines;
use crate::PATIENCE;
use crate::ctl::Ctl;
use crate::process::{log_file, serve};
use crate::up::until;

/// Exports an app, imports it into an empty cluster in `dir`, and checks that the export of that one is equal, apart from ids.
pub async fn move_app(source: &Ctl, dir: &Path) -> Result<()> {
    fs::create_dir_all(dir)?;
    let target = Ctl::new(&source.binary, &dir.join("empty"));
    let flags = ["--supervised", "--session-shards=2", "--core-nodes=1"];
    let mut command = target.binary.up_command(&target.cluster, &flags);
    let mut up = serve(command.stderr(log_file(&dir.join("empty.log"))?))?;
    let [first, second] = ["all", "all-again"].map(|name| dir.join(name).to_string_lossy().into_owned());
    source.run(&["history", "export", &first, "--all"]).await?;
    target.run(&["history", "import", &first, "--finish"]).await?;
    target.run(&["history", "export", &second, "--all"]).await?;
    up.close(PATIENCE)?;
    let read = |name: &str| Lines::read(&Path::new(name).join("history.jsonl"));
    let (first, second) = (read(&first)?, read(&second)?);
    let differences = [first.differences(&second), second.differences(&first)];
    ensure!(first == second, "the moved app differs: {differences:?}");
    Ok(())
}

/// Adds settings, a user who leaves, and an erased user to the app of the round trip, and exports it.
pub(super) async fn check(stage: &Stage) -> Result<()> {
    user(stage).await?;
    let chat = send_direct(stage, "leaver", "ann", "to an erased user").await?;
    stage.call(Method::DELETE, "users/leaver", Value::Null).await?;
    until(async || Ok(stage.get(&chat).await?["members"] == 1)).await?;

    let settings = settings();
    let file = stage.dir.join("settings.jsonl");
    let lines = Vec::from_iter(settings.iter().map(Value::to_string));
    fs::write(&file, lines.join("\n"))?;
    stage.import(&file, &["--finish"]).await?;
    move_app(&stage.ctl, &stage.dir).await?;
    let moved = read(&stage.dir.join("all-again/history.jsonl"))?;
    for line in &settings {
        ensure!(moved.contains(line), "{line} is not moved");
    }
    let is_moved = |line: &Value| line["text"] == "to an erased user";
    ensure!(moved.iter().any(is_moved), "the chat with an erased user is lost");
    let reactions = json!([{"reaction": "🎉", "count": 1, "users": ["zoe"]}]);
    let is_moved = |line: &Value| line["reactions"] == reactions;
    ensure!(moved.iter().any(is_moved), "the reactor is lost");
    Ok(())
}

/// A line of every kind of setting.
fn settings() -> Vec<Value> {
    let (app, group) = (json!({}), json!({"group": "club"}));
    let (channel, chat) = (
        json!({"group": "club", "channel": "hall"}),
        json!({"direct": ["ann", "bob"]}),
    );
    let rate = json!({"message": {"rate": 7, "per_seconds": 2, "burst": 9}});
    let lines = [
        (&json!({"name": "user"}), "rate_limits", rate.clone()),
        (
            &json!({"name": "rude"}),
            "word_list",
            json!({"action": "mask", "words": ["darn"]}),
        ),
        (&app, "moderation", json!({"word_lists": ["rude"]})),
        (&app, "push_policy", json!({"previews": false})),
        (&group, "moderation", json!({"word_lists": []})),
        (&group, "push_policy", json!({"named_window_s": 5})),
        (&group, "limits", json!({"body_bytes": 4000})),
        (&group, "list_updates", json!({"interval_s": 5})),
        (&group, "presence", json!({"visible": true})),
        (&group, "reactions", json!({"allowed": []})),
        (&group, "delivery", json!({"mode": "complete"})),
        (&group, "rate_limits", rate),
        (&channel, "notifications", json!({"level": "none"})),
        (&channel, "rate_limits", json!({"slow_mode": {"seconds": 47}})),
        (&chat, "retention", json!({"max_entries": 100_000})),
    ];
    Vec::from_iter(lines.map(|(owner, setting, value)| {
        let mut line = owner.clone();
        (line["type"], line["setting"], line["value"]) = (json!("settings"), json!(setting), value);
        line
    }))
}

/// Zoe's export has her messages and reactions in a group that she has left, her settings, and no message of others.
async fn user(stage: &Stage) -> Result<()> {
    let post = async |path: &str, body: Value| stage.call(Method::POST, path, body).await;
    for group in ["live", "club"] {
        post(&format!("groups/{group}/members"), json!({"users": ["zoe"]})).await?;
    }
    let messages = "groups/live/channels/hall/messages";
    let other = post(messages, json!({"sender": "ann", "text": "by ann"})).await?;
    let id = other["place"].as_str().context("no id")?;
    post(messages, json!({"sender": "zoe", "text": "reply", "thread": id})).await?;
    let options = json!({"targets": ["ann"], "quote": {"place": id}});
    post(
        messages,
        json!({"sender": "zoe", "text": "targeted", "qualities": options}),
    )
    .await?;
    let reaction = format!("{messages}/{id}/reactions/%F0%9F%8E%89/users/zoe");
    stage.call(Method::PUT, &reaction, Value::Null).await?;
    let message = format!("{messages}/{id}");
    until(async || Ok(stage.get(&message).await?["annotations"]["reactions"].is_array())).await?;
    stage
        .call(Method::DELETE, "groups/live/members/zoe", Value::Null)
        .await?;
    send_direct(stage, "ann", "zoe", "direct").await?;
    send_direct(stage, "zoe", "ann", "by ann").await?;
    let level = "users/zoe/groups/club/channels/hall/notifications";
    stage.call(Method::PUT, level, json!({"level": "named"})).await?;
    stage
        .call(Method::PUT, "users/zoe/blocks/eve", Value::Null)
        .await?;

    let dir = stage.dir.join("zoe");
    let args = [
        "history",
        "export",
        &dir.to_string_lossy(),
        "--user=zoe",
        "--json",
    ];
    let report = stage.ctl.json(&args).await?;
    ensure!(
        report["messages"] == 3 && report["omitted"][0].is_string(),
        "the report is {report}"
    );
    let lines = read(&dir.join("user.jsonl"))?;
    let text = json!(lines).to_string();
    let has_own = ["reply", "targeted", "direct"]
        .iter()
        .all(|own| lines.iter().any(|line| line["text"] == *own));
    ensure!(has_own && !text.contains("by ann"), "the export has {text}");
    for line in [
        json!({"type": "reaction", "group": "live", "channel": "hall", "id": id, "reactions": ["🎉"]}),
        json!({"type": "notifications", "group": "club", "channel": "hall", "level": "named"}),
        json!({"type": "block", "user": "eve"}),
    ] {
        ensure!(lines.contains(&line), "{line} is missing in {text}");
    }
    Ok(())
}

/// Returns the path of the chat's group.
async fn send_direct(stage: &Stage, to: &str, sender: &str, text: &str) -> Result<String> {
    let chat = stage
        .call(Method::PUT, &format!("direct/{to}/{sender}"), Value::Null)
        .await?;
    let group = format!("groups/{}", chat["group"].as_str().context("no group")?);
    let (path, message) = (
        format!("{group}/channels/chat/messages"),
        json!({"sender": sender, "text": text}),
    );
    stage.call(Method::POST, &path, message).await?;
    Ok(group)
}

fn read(path: &Path) -> Result<Vec<Value>> {
    let text = fs::read_to_string(path)?;
    Ok(text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}
