//! `--moderation`: a pre-send [`Hook`] rejects a tenth of the trace's messages and rewrites another tenth.
//!
//! Both kinds are sent with a marker as their body and push text. A rewrite restores the body of the trace, so the other audits check
//! the stored text like any other. This one checks each send's outcome, and searches logs, pushes and disks for the marker.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Serialize;
use serde_json::{Value, json};
use throng_client::{Code, Draft, OutgoingMessage, SendError};

use crate::context::Context;
use crate::hook::{Hook, Review};
use crate::push::Workload;
use crate::{Error, Host, Line, Options, Trace};

/// The start of every text that the hook rejects or replaces. The message's trace index follows.
const MARKER: &str = "~withheld-";

/// The hook's reason for a rejection, which must reach the sender.
const REASON: &str = "against the rules of this replay";

/// The number of faults that the report describes.
const EXAMPLES_MAX: usize = 8;

/// The hook's answer for one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Allow,
    Reject,
    Rewrite,
}

/// The workload of `--moderation`.
#[derive(Debug)]
pub struct Moderation {
    hook: Hook,
    /// By trace index.
    verdicts: Vec<Verdict>,
    /// The trace indices of the sends that failed with the hook's reason.
    rejected: Mutex<BTreeSet<usize>>,
}

/// The result of `--moderation`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct ModerationReport {
    /// Valid calls of the hook.
    pub moderation_calls: u64,
    /// Sends that failed with the hook's reason.
    pub moderation_rejected: u64,
    /// Acked messages that the hook has rewritten.
    pub moderation_rewritten: u64,
    /// Outcomes of sends, exported entries, pushes and files.
    pub moderation_checked: u64,
    /// Those that contradict the hook, and invalid calls.
    pub moderation_wrong: u64,
    #[serde(skip)]
    examples: Vec<String>,
}

/// Starts the hook and makes it the app's default; `None` without `--moderation`.
pub async fn start(host: &dyn Host, trace: &Trace, options: &Options) -> Result<Option<Moderation>, Error> {
    if !options.moderation {
        return Ok(None);
    }
    let verdicts = verdicts(trace, options.seed);
    let messages: Vec<(Verdict, Line)> = verdicts.iter().copied().zip(trace.lines.clone()).collect();
    let script = move |review: &Review| (Duration::ZERO, respond(&messages, review));
    let failed = |error: io::Error| {
        let message = format!("the pre-send hook cannot be set up: {error}");
        Error::new(
            message,
            "--moderation",
            "check that a TCP port on loopback is free",
        )
    };
    let hook = Hook::start(Box::new(script)).map_err(failed)?;
    let response = host.set_hook(hook.settings()).await?;
    hook.trust(&response).map_err(failed)?;
    Ok(Some(Moderation {
        hook,
        verdicts,
        rejected: Mutex::default(),
    }))
}

/// Audits a finished replay; `None` without `--moderation`.
pub async fn check(context: &Context) -> Result<Option<ModerationReport>, Error> {
    let Some(moderation) = &context.moderation else {
        return Ok(None);
    };
    let mut report = ModerationReport {
        moderation_calls: moderation.hook.calls().values().sum(),
        ..ModerationReport::default()
    };
    for defect in moderation.hook.invalid() {
        report.record(false, &format_args!("a call of the hook: {defect}"));
    }
    for (index, line) in context.trace.lines.iter().enumerate() {
        let is_rejected = moderation.rejected.lock().contains(&index);
        let is_acked = context.ack(index).is_some();
        report.check_send(line.n, moderation.verdicts[index], is_acked, is_rejected);
    }
    for channel in context.trace.channels() {
        for entry in context.host.export(context.group_of(&channel), &channel).await? {
            let push_text = entry
                .qualities
                .as_ref()
                .map_or("", |options| options.push_text.as_str());
            let text = [&entry.body[..], push_text.as_bytes()].concat();
            report.check_text(&format_args!("entry {} of {channel}", entry.seq.0), &text);
        }
    }
    for push in context.push.iter().flat_map(Workload::pushes) {
        let text = format!("{push:?}");
        report.check_text(&format_args!("a push to {}", push.user), text.as_bytes());
    }
    let cores = context
        .host
        .nodes()?
        .into_iter()
        .filter(|node| node.core.is_some());
    let data_dirs = cores.map(|node| context.host.data_dir(&node));
    for dir in data_dirs.chain([context.host.log_dir()]) {
        let scanned = report.check_files(&dir);
        scanned.map_err(|error| Error::io("searching the directory", &dir, error))?;
    }
    Ok(Some(report))
}

impl Moderation {
    /// The message that is sent in place of the draft at a trace index.
    pub fn message(&self, index: usize, mut draft: Draft) -> OutgoingMessage {
        if self.verdicts[index] == Verdict::Allow {
            return draft.into();
        }
        let text = format!("{MARKER}{index}");
        draft.body = text.clone().into();
        OutgoingMessage::from(draft).push_text(text)
    }

    /// Records a failed send if the hook has rejected it, and returns whether it has.
    pub fn record_rejection(&self, index: usize, error: &SendError) -> bool {
        let is_rejected = error.code == Some(Code::Rejected) && error.text.starts_with(REASON);
        if is_rejected {
            self.rejected.lock().insert(index);
        }
        is_rejected
    }
}

impl ModerationReport {
    /// Describes the failed check, if any. `messages` is the number of messages in the run.
    pub fn failure(&self, messages: u64) -> Option<String> {
        if self.moderation_wrong > 0 {
            return Some(format!("{}: {}", self.line(), self.examples.join("; ")));
        }
        if self.moderation_calls < messages {
            return Some(format!(
                "{}: some of {messages} messages had no call",
                self.line()
            ));
        }
        (self.moderation_rejected == 0 || self.moderation_rewritten == 0)
            .then(|| format!("{}: the run proves too little; use a longer trace", self.line()))
    }

    /// The line of the text report.
    pub fn line(&self) -> String {
        format!(
            "moderation: {} calls, {} rejected, {} rewritten; {} checked, {} wrong",
            self.moderation_calls,
            self.moderation_rejected,
            self.moderation_rewritten,
            self.moderation_checked,
            self.moderation_wrong
        )
    }

    fn record(&mut self, ok: bool, example: &dyn Display) {
        self.moderation_checked += 1;
        self.moderation_wrong += u64::from(!ok);
        if !ok && self.examples.len() < EXAMPLES_MAX {
            self.examples.push(example.to_string());
        }
    }

    fn check_send(&mut self, n: u64, verdict: Verdict, is_acked: bool, is_rejected: bool) {
        self.moderation_rejected += u64::from(is_rejected);
        self.moderation_rewritten += u64::from(is_acked && verdict == Verdict::Rewrite);
        match verdict {
            Verdict::Reject => self.record(is_rejected, &format_args!("message {n} was not rejected")),
            _ => self.record(is_acked, &format_args!("message {n} was not acked")),
        }
    }

    fn check_text(&mut self, location: &dyn Display, text: &[u8]) {
        let is_clean = matches!(has_marker(text), Ok(false));
        self.record(
            is_clean,
            &format_args!("{location} has a rejected or replaced text"),
        );
    }

    /// Searches all files below a directory of a running node.
    fn check_files(&mut self, dir: &Path) -> io::Result<()> {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            let scanned = match path.is_dir() {
                true => self.check_files(&path),
                false => self.check_file(&path),
            };
            match scanned {
                // The node has removed a temporary file.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                other => other?,
            }
        }
        Ok(())
    }

    fn check_file(&mut self, path: &Path) -> io::Result<()> {
        let is_clean = !has_marker(BufReader::new(File::open(path)?))?;
        let location = path.display();
        self.record(
            is_clean,
            &format_args!("{location} has a rejected or replaced text"),
        );
        Ok(())
    }
}

/// Draws the verdict of each message. A channel's first message is never rejected, because the other audits need a log of every channel.
fn verdicts(trace: &Trace, seed: u64) -> Vec<Verdict> {
    let (mut random, mut channels) = (StdRng::seed_from_u64(seed ^ 0x40de_2a7e), BTreeSet::new());
    let draw = |line: &Line| {
        let is_first = channels.insert(line.ch.clone());
        match random.random_range(0..10_u8) {
            0 if !is_first => Verdict::Reject,
            1 => Verdict::Rewrite,
            _ => Verdict::Allow,
        }
    };
    trace.lines.iter().map(draw).collect()
}

/// The hook's answer. It depends only on the text, because a new leader asks again.
fn respond(messages: &[(Verdict, Line)], review: &Review) -> Value {
    let index = review.text.as_deref().and_then(|text| text.strip_prefix(MARKER));
    match index.and_then(|index| messages.get(index.parse::<usize>().ok()?)) {
        Some((Verdict::Reject, _)) => json!({"action": "reject", "reason": REASON}),
        Some((Verdict::Rewrite, line)) => {
            let text = String::from_utf8(line.body()).unwrap_or_default();
            json!({"action": "rewrite", "text": text})
        }
        _ => json!({"action": "allow"}),
    }
}

/// Splitting at the marker's first byte finds it across buffer boundaries, at the speed of `memchr`.
fn has_marker(source: impl BufRead) -> io::Result<bool> {
    let marker = MARKER.as_bytes();
    for part in source.split(marker[0]) {
        if part?.starts_with(&marker[1..]) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a correct run of three messages still passes after a change.
    fn passes(change: &dyn Fn(&mut ModerationReport)) -> bool {
        let mut report = ModerationReport {
            moderation_calls: 3,
            ..ModerationReport::default()
        };
        report.check_send(0, Verdict::Allow, true, false);
        report.check_send(1, Verdict::Reject, false, true);
        report.check_send(2, Verdict::Rewrite, true, false);
        report.check_text(&"an entry", b"2 2 ~ 2");
        change(&mut report);
        report.failure(3).is_none()
    }

    #[test]
    fn a_wrong_outcome_a_stored_marker_or_a_missing_call_fails_the_audit() {
        assert!(passes(&|_| {}));
        let faults: [fn(&mut ModerationReport); 6] = [
            |report| report.check_send(3, Verdict::Reject, true, false),
            |report| report.check_send(3, Verdict::Reject, false, false),
            |report| report.check_send(3, Verdict::Rewrite, false, true),
            |report| report.check_text(&"a push", b"ann: ~withheld-2"),
            |report| report.moderation_calls = 2,
            |report| report.moderation_rewritten = 0,
        ];
        for (case, fault) in faults.iter().enumerate() {
            assert!(!passes(fault), "case {case}");
        }
    }

    #[test]
    fn a_marker_in_a_nested_file_is_found_across_a_buffer_boundary() {
        let dir = tempfile::tempdir().unwrap();
        let (store, padding) = (dir.path().join("store"), vec![0_u8; 8 * 1024 - 3]);
        fs::create_dir(&store).unwrap();
        for (text, is_clean) in [("~with", true), (MARKER, false)] {
            fs::write(store.join("journal"), [&padding[..], text.as_bytes()].concat()).unwrap();
            assert_eq!(
                passes(&|report| report.check_files(dir.path()).unwrap()),
                is_clean
            );
        }
    }
}
