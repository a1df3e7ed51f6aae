//! History files: writing one from a trace, and comparing two apart from their ids.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufWriter, Read as _, Write as _};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use flate2::read::MultiGzDecoder;
use serde::Deserialize;
use serde_json::{Value, json};

/// Users who become members before and after the import. Many messages mention both.
pub const BEFORE: &str = "member-before";
pub const AFTER: &str = "member-after";

/// A trace, in the format of docs/develop/replay.md.
#[derive(Debug)]
pub struct Trace {
    /// Ascending by time, and never empty.
    pub messages: Vec<Traced>,
    pub channels: BTreeSet<String>,
}

#[derive(Debug, Deserialize)]
pub struct Traced {
    n: u64,
    t: u64,
    pub ch: String,
    pub u: String,
    len: usize,
    #[serde(default)]
    m: Vec<String>,
    q: Option<u64>,
}

/// The lines of a history file, without default values. References are positions in a channel, and paths are the files' contents.
#[derive(Default, PartialEq)]
pub struct Lines {
    pub structure: Vec<Value>,
    /// The JSON of each channel's messages. As text they need a tenth of the memory.
    pub messages: BTreeMap<String, Vec<String>>,
}

impl Traced {
    /// A trace has whole seconds. Messages of the same second get the same millisecond.
    pub fn at_ms(&self) -> u64 {
        self.t * 1_000 + self.t % 1_000
    }
}

impl Trace {
    pub fn read(path: &Path) -> Result<Self> {
        let context = || format!("reading the trace {}", path.display());
        let (mut bytes, mut plain) = (fs::read(path).with_context(context)?, Vec::new());
        if bytes.starts_with(&[0x1f, 0x8b]) {
            MultiGzDecoder::new(&bytes[..])
                .read_to_end(&mut plain)
                .with_context(context)?;
            bytes = plain;
        }
        let parsed = serde_json::Deserializer::from_slice(&bytes).into_iter::<Traced>();
        let mut messages = parsed.collect::<Result<Vec<_>, _>>().with_context(context)?;
        ensure!(!messages.is_empty(), "the trace is empty");
        messages.sort_by_key(|message| message.t);
        let channels = messages.iter().map(|message| message.ch.clone()).collect();
        Ok(Self { messages, channels })
    }

    /// Writes the history of a group with `copies` of each of the first `count` messages.
    pub fn write(&self, path: &Path, group: &str, count: usize, copies: u16) -> Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        let mut earlier = BTreeMap::<u64, &str>::new();
        let mut write = |line: Value| writeln!(file, "{line}");
        write(json!({"type": "group", "group": group, "creator": "host"}))?;
        for channel in &self.channels {
            write(json!({"type": "channel", "group": group, "channel": channel}))?;
        }
        for (index, message) in self.messages.iter().take(count).enumerate() {
            let Traced {
                n, ch, u, len, m, q, ..
            } = message;
            let text: String = format!("{n}.").chars().cycle().take(*len).collect();
            let mut users = Vec::from_iter(m.iter().map(String::as_str).filter(|name| *name != "*"));
            let mentions_all = users.len() < m.len();
            users.extend([BEFORE, AFTER].into_iter().filter(|_| index.is_multiple_of(100)));
            let quoted = q.and_then(|q| Some((q, *earlier.get(&q)?)));
            for copy in 0..copies {
                let quote = quoted.map(|(q, ch)| json!({"channel": ch, "id": format!("{q}-{copy}")}));
                write(json!({
                    "type": "message", "group": group, "channel": ch, "id": format!("{n}-{copy}"),
                    "at_ms": message.at_ms(), "sender": u, "text": text,
                    "mentions": {"all": mentions_all, "users": users}, "quote": quote,
                }))?;
            }
            earlier.insert(*n, ch.as_str());
        }
        Ok(file.flush()?)
    }

    /// Writes `count` messages from index `first` on as a trace for `throng replay`, and starts over at the end. Its users are not
    /// those of [`Self::write`], except for the group's creator: the replay makes the first name its owner.
    pub fn write_replay(&self, path: &Path, first: usize, count: u64) -> Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        let (mut renumbered, mut users) = (BTreeMap::new(), BTreeMap::new());
        for (n, message) in (0..count).zip(self.messages.iter().cycle().skip(first)) {
            let number = users.len();
            let user = if n == 0 {
                "host".to_owned()
            } else {
                format!("live-{}", users.entry(&message.u).or_insert(number))
            };
            let quoted = message.q.and_then(|q| renumbered.get(&q));
            writeln!(
                file,
                "{}",
                json!({"n": n, "ch": message.ch, "u": user, "len": message.len, "q": quoted})
            )?;
            renumbered.insert(message.n, n);
        }
        Ok(file.flush()?)
    }
}

impl Lines {
    pub fn read(path: &Path) -> Result<Self> {
        let text = fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))?;
        let parsed = || serde_json::Deserializer::from_str(&text).into_iter::<Value>();
        let chat = |line: &Value, channel: &Value| format!("{}/{}/{channel}", line["direct"], line["group"]);
        // A first pass, because an export may quote a channel that it lists later.
        let mut positions = BTreeMap::<String, BTreeMap<String, usize>>::new();
        for line in parsed() {
            let line = line?;
            if line["type"] == "message" {
                let ids = positions.entry(chat(&line, &line["channel"])).or_default();
                ids.insert(line["id"].to_string(), ids.len());
            }
        }
        let find = |chat: &str, id: &Value| positions.get(chat)?.get(&id.to_string()).copied();
        let mut lines = Self::default();
        for line in parsed() {
            let mut line = line?;
            if line["type"] == "source" {
                (line["id"], line["exported_ms"]) = (Value::Null, Value::Null);
            }
            prune(&mut line);
            if line["type"] != "message" {
                lines.structure.push(line);
                continue;
            }
            let own = chat(&line, &line["channel"]);
            line["id"] = Value::Null;
            line["thread"] = json!(line.get("thread").map(|root| (find(&own, root), &own)));
            line["quote"] = json!(line.get("quote").map(|quote| {
                let chat = chat(&line, quote.get("channel").unwrap_or(&line["channel"]));
                (find(&chat, &quote["id"]), chat)
            }));
            let content = |file: &Value| fs::read(path.with_file_name(file["path"].as_str()?)).ok();
            for file in line["files"].as_array_mut().into_iter().flatten() {
                file["path"] = json!(content(file));
                file["thumbnail"] = json!(content(&file["thumbnail"]));
            }
            prune(&mut line);
            lines.messages.entry(own).or_default().push(line.to_string());
        }
        Ok(lines)
    }

    /// An export must have exactly these messages. It may have more structure, such as the creator's membership.
    pub fn differences(&self, export: &Self) -> Vec<String> {
        let is_exported = |line: &Value| {
            let fields = || line.as_object().into_iter().flatten();
            let covers = |other: &Value| fields().all(|(name, value)| other[name] == *value);
            export.structure.iter().any(covers)
        };
        let missing = self.structure.iter().filter(|line| !is_exported(line));
        let mut differences = Vec::from_iter(missing.map(|line| format!("{line} is not exported")));
        for chat in BTreeSet::from_iter(self.messages.keys().chain(export.messages.keys())) {
            let message = |lines: &Self, index: usize| lines.messages.get(chat)?.get(index).cloned();
            let pairs = (0..).map(|index| (message(self, index), message(export, index)));
            for (due, found) in pairs.take_while(|pair| *pair != (None, None)) {
                differences.extend((due != found).then(|| format!("{found:?} is exported for {due:?}")));
            }
        }
        differences
    }
}

/// Removes the fields that are null, false or empty, and returns whether anything is left.
fn prune(value: &mut Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => {
            items.retain_mut(prune);
            !items.is_empty()
        }
        Value::Object(fields) => {
            fields.retain(|_, field| prune(field));
            !fields.is_empty()
        }
        _ => true,
    }
}
