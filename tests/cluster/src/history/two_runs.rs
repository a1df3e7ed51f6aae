//! A source changes at random between two imports. Its users must then see what they see after one import of its final state.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use hyper::Method;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use throng_client::GroupId;
use throng_harness::poll;
use throng_protocol::cluster::import::message_id;

use super::{SAMPLE_INTERVAL, Stage, kill};
use crate::{PATIENCE, ctl, sdk};

const USERS: [&str; 7] = ["host", "ann", "bob", "cat", "dan", KICKED, ERASED];

/// The app removes these two between the runs, and adds the third.
const KICKED: &str = "kim";
const ERASED: &str = "eve";
const GUEST: &str = "guest";

const CHANNELS: [&str; 6] = ["c0", "c1", "c2", "c3", "c4", "c5"];

/// The final run gets more responses than this after its first write: it reads the group twice, and reopens every channel.
const CERTAIN_RESPONSES: u32 = 8;

/// A chat service, as the lines of its export without their group.
struct Source {
    random: StdRng,
    now_ms: u64,
    /// The profile of each user, and the roles of each member.
    profiles: BTreeMap<&'static str, Value>,
    members: BTreeMap<&'static str, Value>,
    staff: BTreeSet<&'static str>,
    /// The line and the access list of each channel.
    channels: BTreeMap<&'static str, (Value, BTreeSet<&'static str>)>,
    messages: Vec<Value>,
}

impl Source {
    fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            now_ms: 1_700_000_000_000,
            profiles: BTreeMap::new(),
            members: USERS.map(|user| (user, json!([]))).into(),
            staff: BTreeSet::new(),
            channels: BTreeMap::new(),
            messages: Vec::new(),
        }
    }

    fn pick(&mut self, names: &[&'static str]) -> &'static str {
        names.choose(&mut self.random).copied().unwrap_or_default()
    }

    fn change(&mut self, steps: usize) {
        for _ in 0..steps {
            self.now_ms += self.random.random_range(1..5_000);
            let (user, channel) = (self.pick(&USERS), self.pick(&CHANNELS));
            let (word, is_on) = (json!(self.now_ms.to_string()), self.random.random_bool(0.6));
            let optional = if is_on { word } else { Value::Null };
            let (line, access) = self
                .channels
                .entry(channel)
                .or_insert_with(|| (json!({}), BTreeSet::new()));
            match self.random.random_range(0..40) {
                0 | 1 => drop(self.profiles.insert(user, json!({ "display_name": optional }))),
                2 if !is_on && !["host", KICKED].contains(&user) => drop(self.members.remove(user)),
                2 | 3 => drop(
                    self.members
                        .insert(user, json!(Vec::from_iter(is_on.then_some("lead")))),
                ),
                4 | 5 => toggle(&mut self.staff, user, is_on),
                6..=9 => toggle(access, user, is_on),
                10 | 11 => line["private"] = is_on.into(),
                12 => line["roles"] = json!(Vec::from_iter(is_on.then_some("lead"))),
                13 => line["user_groups"] = json!(Vec::from_iter(is_on.then_some("staff"))),
                14 => line["topic"] = optional,
                15 if !is_on => {
                    self.channels.remove(channel);
                    self.messages.retain(|message| message["channel"] != channel);
                }
                15..=27 => self.send(channel, user, is_on),
                _ => self.change_message(user, is_on),
            }
        }
    }

    fn send(&mut self, channel: &str, sender: &str, is_root: bool) {
        let roots = self
            .messages
            .iter()
            .filter(|other| other["channel"] == channel && other["thread"].is_null());
        let root = Vec::from_iter(roots)
            .choose(&mut self.random)
            .filter(|_| !is_root)
            .map(|root| &root["id"]);
        let id = self.now_ms.to_string();
        let message = json!({ "channel": channel, "id": id, "at_ms": self.now_ms, "sender": sender, "text": id, "thread": root });
        self.messages.push(message);
    }

    fn change_message(&mut self, user: &str, is_on: bool) {
        let index = self.random.random_range(0..self.messages.len().max(1));
        let Some(id) = self
            .messages
            .get(index)
            .filter(|message| message["hole"].is_null())
            .map(|found| found["id"].clone())
        else {
            return;
        };
        let is_root = self.messages.iter().any(|other| other["thread"] == id);
        let (message, now_ms) = (&mut self.messages[index], self.now_ms);
        match self.random.random_range(0..7) {
            0 if is_root || is_on => {
                let [channel, at_ms, sender, thread] =
                    ["channel", "at_ms", "sender", "thread"].map(|field| message[field].take());
                *message = json!({ "channel": channel, "id": id, "at_ms": at_ms, "sender": sender, "thread": thread, "hole": "deleted" });
            }
            0 | 1 if !is_root => drop(self.messages.remove(index)),
            2 => {
                (message["text"], message["edited_ms"]) = (json!(format!("edited {now_ms}")), json!(now_ms));
                message["mentions"] = json!({ "users": Vec::from_iter(is_on.then_some(user)) });
            }
            3 => message["pinned_ms"] = json!(is_on.then_some(now_ms)),
            4 => message["expansion"] = json!({ "key": is_on.then(|| now_ms.to_string()) }),
            _ => {
                message["reactions"] =
                    json!(is_on.then(|| [json!({ "reaction": "👍", "count": 2, "users": [user] })]))
            }
        }
    }

    fn export(&self, source: &str, group: &str) -> String {
        let mut text = json!({ "type": "source", "source": source, "exported_ms": self.now_ms }).to_string();
        let mut write = |kind: &str, mut line: Value| {
            (line["type"], line["group"]) = (kind.into(), json!((kind != "user").then_some(group)));
            text += &format!("\n{line}");
        };
        let members = |users: &BTreeSet<&'static str>| {
            Vec::from_iter(
                users
                    .iter()
                    .copied()
                    .filter(|user| self.members.contains_key(user)),
            )
        };
        write("group", json!({ "creator": "host", "join": "closed" }));
        write("role", json!({ "role": "lead", "permissions": ["send"] }));
        write(
            "user_group",
            json!({ "user_group": "staff", "users": members(&self.staff) }),
        );
        for user in USERS {
            write(
                "user",
                json!({ "user": user, "id": user, "display_name": self.profiles.get(user).map(|profile| &profile["display_name"]) }),
            );
        }
        for (user, roles) in &self.members {
            write("member", json!({ "user": user, "roles": roles }));
        }
        for (channel, (line, access)) in &self.channels {
            let mut line = if line["private"] == true {
                line.clone()
            } else {
                json!({ "topic": line["topic"] })
            };
            line["channel"] = json!(channel);
            if line["private"] == true {
                write("access", json!({ "channel": channel, "users": members(access) }));
                write("complete", json!({ "channel": channel, "list": "access" }));
            }
            write("channel", line);
            write("complete", json!({ "channel": channel, "list": "messages" }));
        }
        self.messages
            .iter()
            .for_each(|message| write("message", message.clone()));
        for list in ["members", "user_groups", "channels"] {
            write("complete", json!({ "list": list }));
        }
        text
    }
}

fn toggle(set: &mut BTreeSet<&'static str>, user: &'static str, is_on: bool) {
    if is_on {
        set.insert(user);
    } else {
        set.remove(user);
    }
}

/// One migration. Its name is that of its source and its group, and the prefix of its users.
struct Migration<'a> {
    stage: &'a Stage,
    name: String,
}

impl Migration<'_> {
    fn write(&self, source: &Source) -> Result<(PathBuf, String)> {
        let file = self.stage.dir.join(format!("{}.jsonl", self.name));
        std::fs::write(&file, source.export(&self.name, &self.name))?;
        Ok((file, format!("--user-prefix={}", self.name)))
    }

    async fn import(&self, source: &Source, flags: &[&str]) -> Result<Value> {
        let (file, prefix) = self.write(source)?;
        let args = ["history", "import", &file.to_string_lossy(), &prefix, "--json"];
        let output = self
            .stage
            .ctl
            .spawn(&[&args[..], flags].concat())?
            .wait_with_output()
            .await?;
        let report: Value = ctl::report(&output)?;
        ensure!(output.status.success(), "the import reports {report}");
        Ok(report)
    }

    /// Kills a final run this many responses after it has first changed its records. Returns `false` if it has ended earlier.
    async fn kill(&self, source: &Source, mut responses: u32) -> Result<bool> {
        let (file, prefix) = self.write(source)?;
        let route = format!("import/records?prefix={:x}/", message_id(&self.name).0);
        let (before, mut has_written) = (self.stage.get(&route).await?, false);
        let is_due = async || {
            has_written = has_written || self.stage.get(&route).await? != before;
            let is_due = has_written && responses == 0;
            responses = responses.saturating_sub(has_written.into());
            Ok(is_due)
        };
        let args = ["history", "import", &file.to_string_lossy(), &prefix, "--finish"];
        kill::when(&self.stage.ctl, &args, is_due).await
    }

    /// What the app does in throng, none of which an import may undo.
    async fn moderate(&self) -> Result<()> {
        let Self { stage, name } = self;
        let guest = json!({ "users": [format!("{name}{GUEST}")] });
        stage
            .call(Method::POST, &format!("groups/{name}/members"), guest)
            .await?;
        stage
            .call(
                Method::DELETE,
                &format!("groups/{name}/members/{name}{KICKED}"),
                Value::Null,
            )
            .await?;
        stage
            .call(
                Method::DELETE,
                &format!("users/{name}{ERASED}?messages=true"),
                Value::Null,
            )
            .await?;
        let is_done = async || {
            let job = stage.get(&format!("users/{name}{ERASED}/erasure")).await?;
            (job["done"] == true).then_some(()).context("not erased")
        };
        poll(PATIENCE, 10 * SAMPLE_INTERVAL, is_done).await
    }

    /// The channels that each user sees, and the group's export, without the migration's name and without deleted messages.
    async fn view(&self) -> Result<Vec<String>> {
        let Self { stage, name } = self;
        let mut view = Vec::new();
        for user in USERS.into_iter().filter(|user| *user != ERASED).chain([GUEST]) {
            let client =
                sdk::connect(&stage.ctl.binary, &stage.ctl.cluster, &format!("{name}{user}"), 0).await?;
            let listed = client.channels(&GroupId::new(name)?, None).await;
            let channels = listed
                .map(|listed| Vec::from_iter(listed.channels.iter().map(|row| row.channel.to_string())));
            view.push(format!("{user} sees {:?}", channels.ok()));
            client.close().await;
        }
        let dir = stage.dir.join(format!("{name}-export"));
        let _ = std::fs::remove_dir_all(&dir);
        stage
            .ctl
            .run(&["history", "export", &dir.to_string_lossy(), "--group", name])
            .await?;
        let mut times = BTreeMap::new();
        for line in std::fs::read_to_string(dir.join("history.jsonl"))?
            .replace(name, "")
            .lines()
        {
            let mut line: Value = serde_json::from_str(line)?;
            let id = |line: &Value, field: &str| format!("{}{}", line["channel"], line[field]);
            times.insert(id(&line, "id"), line["at_ms"].clone());
            line["thread"] = json!(
                times
                    .get(&id(&line, "thread"))
                    .filter(|_| line["thread"].is_string())
            );
            line["id"] = Value::Null;
            let is_visible = line["hole"].is_null() && line["type"] != "complete" && line["type"] != "source";
            view.extend(is_visible.then(|| line.to_string()));
        }
        Ok(view)
    }
}

pub(super) async fn check(stage: &Stage, seed: u64) -> Result<()> {
    let [twice, once] = ["x", "y"].map(|side| Migration {
        stage,
        name: format!("s{seed}{side}."),
    });
    let mut source = Source::new(seed);
    source.change(300);
    twice.import(&source, &[]).await?;
    twice.moderate().await?;
    source.change(150);
    let before = twice.view().await?;
    let plan = twice.import(&source, &["--dry-run"]).await?;
    ensure!(twice.view().await? == before, "the dry run has changed the group");
    if seed.is_multiple_of(2) {
        let responses = source.random.random_range(0..CERTAIN_RESPONSES);
        ensure!(
            twice.kill(&source, responses).await?,
            "the import has ended before the kill"
        );
        // This one reaches the later phases too, and so may miss.
        let responses = source.random.random_range(0..10 * CERTAIN_RESPONSES);
        twice.kill(&source, responses).await?;
    }
    let report = twice.import(&source, &["--finish"]).await?;
    let is_as_planned = ["differences", "imported"]
        .iter()
        .all(|field| report[field] == plan[field]);
    ensure!(
        is_as_planned || seed.is_multiple_of(2),
        "the dry run reports {plan}, and the import {report}"
    );
    once.import(&source, &["--finish"]).await?;
    once.moderate().await?;
    // An erasure's removal of reactions is published a moment later.
    let are_equal = async || {
        let (found, due) = (twice.view().await?, once.view().await?);
        let difference = (0..found.len().max(due.len())).find(|index| found.get(*index) != due.get(*index));
        match difference.map(|index| (found.get(index), due.get(index))) {
            Some((found, due)) => Err(anyhow::anyhow!("two runs give {found:?}, and one {due:?}")),
            None => Ok(()),
        }
    };
    poll(PATIENCE, 10 * SAMPLE_INTERVAL, are_equal).await?;
    let again = twice.import(&source, &["--dry-run"]).await?;
    let mut kinds = again["differences"].as_object().into_iter().flatten();
    ensure!(
        kinds.all(|(kind, _)| kind.starts_with("kept_")),
        "a further run would change {again}"
    );
    check_names(&twice, &once, &source).await
}

/// A file is refused with the names of another source, and with new names for its own users.
async fn check_names(first: &Migration<'_>, second: &Migration<'_>, source: &Source) -> Result<()> {
    let (file, _) = second.write(source)?;
    for (prefix, problem) in [
        (first.name.as_str(), "ann exists"),
        ("new.", "ann under another name"),
    ] {
        let args = [
            "history",
            "import",
            &file.to_string_lossy(),
            "--user-prefix",
            prefix,
        ];
        let output = first.stage.ctl.spawn(&args)?.wait_with_output().await?;
        let is_named = String::from_utf8_lossy(&output.stderr).contains(&format!("{prefix}{problem}"));
        ensure!(
            is_named && !output.status.success(),
            "{prefix} is accepted: {output:?}"
        );
    }
    Ok(())
}
