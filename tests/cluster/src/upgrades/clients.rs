//! Runs the release's `throng chat`, its command line tools and its independent Python client against a cluster of the new build.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use super::report::{Clients, Report};
use super::{Orders, PATIENCE, moderation, reactions};
use crate::process::{Binary, Running, succeed};

/// The group and the channel of all chats.
const PLACE: [&str; 4] = ["--group", "lobby", "--channel", "general"];

/// Starts the new build with `throng up`, and runs the released clients against it.
pub async fn run(orders: &Orders, root: &Path, report: &mut Report) -> Result<()> {
    let (old, new) = (&orders.released.binary, &orders.binary);
    let cluster = root.join("data");
    let dir = cluster.display().to_string();
    let mut up = new.up(&cluster, &["--edges", "1"])?;
    let clients = report.clients.insert(Clients::default());
    chat(old, new, &dir, root).context("the released chat")?;
    let published = reactions::chat_after_publication(old, new, &cluster).await;
    published.context("the released chat after a publication")?;
    let replied = reactions::chat_after_reply(old, new, &cluster).await;
    replied.context("the released chat after a reply")?;
    clients.chat = true;
    tools(old, new, &dir).context("the released tools")?;
    clients.tools = true;
    if let Some(python) = &orders.python {
        let client = orders
            .released
            .release
            .source()?
            .join("tests/python/conformance.py");
        let mut command = Command::new(python);
        command.arg(client).arg("--cluster").arg(&cluster);
        succeed(&mut command).context("the released Python client")?;
        clients.python = true;
        let receiver = orders.released.release.source()?.join("docs/moderation-hook.py");
        if receiver.is_file() {
            let reviewed = moderation::receiver_reviews_reactions(python, &receiver, new, &cluster).await;
            reviewed.context("the released hook receiver")?;
        }
    }
    let moderated = moderation::chat_under_hook(old, new, &cluster).await;
    moderated.context("the released chat under a pre-send hook")?;
    clients.moderation = true;
    up.stop_cleanly(PATIENCE).context("stopping `throng up`")
}

/// The released chat shows history and live messages that the new one sent, and can send too.
fn chat(old: &Binary, new: &Binary, dir: &str, root: &Path) -> Result<()> {
    let send = |build: &Binary, user: &str, text: &str| -> Result<()> {
        let typed = root.join(format!("{user}.txt"));
        std::fs::write(&typed, format!("{text}\n")).context("writing the input")?;
        let mut chat = Command::new(build.path());
        chat.args(["chat", "--cluster", dir, "--user", user]).args(PLACE);
        succeed(chat.stdin(File::open(&typed).context("typing")?)).map(drop)
    };
    send(new, "bob", "said before")?;
    let mut ann = old.start(["chat", "--cluster", dir, "--user", "ann"].iter().chain(&PLACE))?;
    await_line(&mut ann, "said before")?;
    send(new, "bob", "said meanwhile")?;
    await_line(&mut ann, "said meanwhile")?;
    send(old, "eve", "said with the released build")?;
    await_line(&mut ann, "said with the released build")
}

/// Waits until a chat prints a line that contains `text`.
pub(super) fn await_line(chat: &mut Running, text: &str) -> Result<()> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let patience = deadline.saturating_duration_since(Instant::now());
        let line = chat.wait_for_line("", patience);
        if line
            .with_context(|| format!("`{text}` is not shown"))?
            .contains(text)
        {
            return Ok(());
        }
    }
}

/// Scripts parse the tools' JSON. The released tools must work, and the new ones must print every field that those print.
fn tools(old: &Binary, new: &Binary, dir: &str) -> Result<()> {
    let group = ["ctl", "api", "--cluster", dir, "GET", "/v1/groups/lobby"];
    let status = ["ctl", "status", "--cluster", dir, "--json"];
    let export = [&["export", "--cluster", dir], &PLACE[..]].concat();
    for args in [&group[..], &status, &export] {
        let [earlier, later] = [json_output(old, args)?, json_output(new, args)?];
        ensure!(
            earlier.len() == later.len(),
            "{args:?}: {earlier:?} became {later:?}"
        );
        for (earlier, later) in earlier.iter().zip(&later) {
            if let Some(lost) = lost(earlier, later) {
                bail!("{args:?}: {lost}");
            }
        }
    }
    Ok(())
}

/// Runs a command, and parses its output as JSON lines.
fn json_output(build: &Binary, args: &[&str]) -> Result<Vec<Value>> {
    let text = succeed(Command::new(build.path()).args(args))?;
    let lines = text.lines().map(serde_json::from_str);
    lines
        .collect::<Result<_, _>>()
        .with_context(|| format!("{args:?}: {text}"))
}

/// Describes a field of `earlier` that is missing or changed in `later`. New fields and different numbers are allowed.
fn lost(earlier: &Value, later: &Value) -> Option<String> {
    match (earlier, later) {
        (Value::Object(earlier), Value::Object(later)) => earlier.iter().find_map(|(name, value)| {
            let Some(now) = later.get(name) else {
                return Some(format!("`{name}` is gone"));
            };
            lost(value, now).map(|lost| format!("{name}: {lost}"))
        }),
        (Value::Array(earlier), Value::Array(later)) if earlier.len() == later.len() => earlier
            .iter()
            .zip(later)
            .find_map(|(earlier, later)| lost(earlier, later)),
        (Value::Number(_), Value::Number(_)) => None,
        _ => (earlier != later).then(|| format!("{later} in place of {earlier}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn removed_or_changed_fields_are_detected_and_new_ones_allowed() {
        let earlier = json!({"seq": 1, "kind": "message", "of": [{"name": "ann"}]});
        let same = json!({"seq": 2, "kind": "message", "of": [{"name": "ann", "new": true}], "also": 1});
        assert_eq!(lost(&earlier, &same), None);
        for later in [
            json!({"seq": 1, "of": [{"name": "ann"}]}),
            json!({"seq": "1", "kind": "message", "of": [{"name": "ann"}]}),
            json!({"seq": 1, "kind": "message", "of": []}),
            json!({"seq": 1, "kind": "message", "of": [{"name": "bob"}]}),
        ] {
            assert!(lost(&earlier, &later).is_some(), "{later}");
        }
    }
}
