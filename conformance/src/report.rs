//! The result of a run, with known failures applied. It serializes to the JSON report, and renders the text report.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use serde::Serialize;

use crate::prelude::*;
use crate::runner::{Outcome, Verdict};
use crate::suite::{self, Implementation};
use crate::wire_log::printable;

mod markup;

/// Begins the reason of a case that failed because the target was unusable.
pub const NOT_RUN: &str = "not run";
/// Begins the reason of a case whose fixture has failed.
pub const FIXTURE_FAILED: &str = "the fixture failed";
/// The end of a wire log that the text report shows without `--verbose`.
const WIRE_LINES_SHOWN: usize = 40;

#[derive(Default)]
pub struct KnownFailures(BTreeSet<(String, Transport)>);

impl KnownFailures {
    /// Each line has a case or a prefix, and optionally transports. `#` begins a comment.
    pub fn parse(text: &str, all: &[Arc<Case>]) -> Result<Self> {
        let mut known = BTreeSet::new();
        for line in text.lines() {
            let mut words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
            let Some(prefix) = words.next() else { continue };
            let transport = |word: &str| {
                Transport::ALL
                    .into_iter()
                    .find(|known| known.name() == word)
                    .with_context(|| format!("{word:?} is not a transport"))
            };
            let mut transports = words.map(transport).collect::<Result<Vec<_>>>()?;
            if transports.is_empty() {
                transports = Transport::ALL.to_vec();
            }
            for name in suite::matching(all, prefix)? {
                known.extend(transports.iter().map(|transport| (name.clone(), *transport)));
            }
        }
        Ok(Self(known))
    }
}

/// `cases` counts a case once; the verdicts count it once per transport.
#[derive(Serialize)]
pub struct Report {
    pub implementation: String,
    pub role: &'static str,
    pub ok: bool,
    pub transports: BTreeSet<Transport>,
    pub seed: u64,
    pub seconds: f32,
    pub cases: usize,
    pub passed: usize,
    pub failed: usize,
    pub should_not_met: usize,
    pub skipped: usize,
    pub known_failures: usize,
    /// The failed probes of a target.
    pub unreachable: Vec<Outcome>,
    pub results: Vec<Row>,
}

#[derive(Serialize)]
pub struct Row {
    #[serde(flatten)]
    pub outcome: Outcome,
    /// It has failed as expected.
    pub known: bool,
    pub clause_text: Option<&'static str>,
    pub repeat: String,
}

impl Report {
    pub fn new(
        implementation: &Implementation,
        seed: u64,
        mut outcomes: Vec<Outcome>,
        known: &KnownFailures,
    ) -> Self {
        outcomes.retain(|outcome| outcome.verdict != Verdict::OtherTransport);
        let row = |mut outcome: Outcome| {
            let listed = known.0.contains(&(outcome.case.clone(), outcome.transport));
            let has_run = ![NOT_RUN, FIXTURE_FAILED]
                .iter()
                .any(|cause| outcome.reason.starts_with(cause));
            let known = listed && has_run && outcome.is_violation();
            if listed && outcome.verdict == Verdict::Pass {
                outcome.verdict = Verdict::Fail;
                outcome.reason =
                    "this known failure passes; remove it from the list (repeated alone, the case passes)"
                        .to_owned();
            }
            let clause_text = spec::clauses()
                .get(clause(&outcome))
                .filter(|_| outcome.is_violation())
                .map(String::as_str);
            Row {
                known,
                clause_text,
                repeat: repeat_command(implementation, seed, &outcome),
                outcome,
            }
        };
        let results: Vec<Row> = outcomes.into_iter().map(row).collect();
        let count = |verdict| {
            results
                .iter()
                .filter(|row| !row.known && row.outcome.verdict == verdict)
                .count()
        };
        Self {
            implementation: printable(&implementation.name),
            role: implementation.role.name(),
            ok: count(Verdict::Fail) == 0 && !results.is_empty(),
            transports: results.iter().map(|row| row.outcome.transport).collect(),
            seed,
            seconds: 0.0,
            cases: results.chunk_by(|a, b| a.outcome.case == b.outcome.case).count(),
            passed: count(Verdict::Pass),
            failed: count(Verdict::Fail),
            should_not_met: count(Verdict::ShouldNotMet),
            skipped: count(Verdict::Skipped),
            known_failures: results.iter().filter(|row| row.known).count(),
            unreachable: Vec::new(),
            results,
        }
    }

    pub fn text(&self, verbose: bool) -> String {
        let mut lines = Vec::new();
        let mut skips = BTreeMap::<&str, usize>::new();
        for row @ Row { outcome, .. } in &self.results {
            if outcome.verdict == Verdict::Skipped {
                *skips.entry(&outcome.reason).or_default() += 1;
            }
            if verbose || (outcome.is_violation() && !row.known && !outcome.reason.starts_with(NOT_RUN)) {
                lines.push(format!(
                    "{} {} ({})",
                    row.label().to_uppercase(),
                    outcome.case,
                    outcome.transport
                ));
                let details = row.details(if verbose { usize::MAX } else { WIRE_LINES_SHOWN });
                lines.push(format!("  {}\n", details.join("\n  ")));
            }
        }
        for probe in &self.unreachable {
            lines.push(format!(
                "FAIL the target opens no session over {}, so its remaining cases fail",
                probe.transport
            ));
            lines.push(format!("  {}", probe.reason));
            lines.extend(
                probe
                    .wire
                    .iter()
                    .take(WIRE_LINES_SHOWN)
                    .map(|line| format!("  {line}")),
            );
            lines.push("  check that it runs, and the addresses, CA and key in the target file\n".to_owned());
        }
        lines.extend(
            skips
                .iter()
                .map(|(reason, count)| format!("SKIPPED {count}: {reason}")),
        );
        lines.push(self.summary());
        lines.join("\n")
    }

    fn summary(&self) -> String {
        let Self {
            implementation,
            cases,
            passed,
            failed,
            should_not_met,
            skipped,
            known_failures,
            seconds,
            ..
        } = self;
        let transports = self
            .transports
            .iter()
            .map(|transport| transport.name())
            .collect::<Vec<_>>()
            .join(", ");
        format!(
            "{implementation}: {cases} cases over {transports} in {seconds:.1} s: {passed} passed, {failed} failed, \
             {should_not_met} SHOULD not met, {skipped} skipped, {known_failures} known failures"
        )
    }
}

impl Row {
    fn label(&self) -> &'static str {
        match self.outcome.verdict {
            _ if self.known => "known failure",
            Verdict::Pass => "pass",
            Verdict::Fail => "fail",
            Verdict::ShouldNotMet => "SHOULD not met",
            Verdict::Skipped | Verdict::OtherTransport => "skipped",
        }
    }

    /// The reason, the clause, the end of the wire log and the command to repeat the case.
    fn details(&self, wire_lines: usize) -> Vec<String> {
        let Outcome { reason, wire, .. } = &self.outcome;
        let mut lines = Vec::from_iter((!reason.is_empty()).then(|| reason.clone()));
        let relation = if self.outcome.clause.is_some() {
            "violates"
        } else {
            "while testing"
        };
        lines.extend(
            self.clause_text
                .map(|text| format!("{relation} {}: {text}", clause(&self.outcome))),
        );
        let omitted = wire.len().saturating_sub(wire_lines);
        lines.extend((omitted > 0).then(|| format!("(--verbose shows {omitted} earlier lines)")));
        lines.extend_from_slice(&wire[omitted..]);
        lines.push(format!("repeat: {}", self.repeat));
        lines
    }
}

/// The violated clause, or else that of the case.
fn clause(outcome: &Outcome) -> &str {
    outcome
        .clause
        .as_deref()
        .or_else(|| outcome.case.split('/').next())
        .unwrap_or_default()
}

fn repeat_command(implementation: &Implementation, seed: u64, outcome: &Outcome) -> String {
    let program = std::env::args_os().next().unwrap_or_default();
    let arguments: Vec<_> = implementation
        .arguments
        .iter()
        .map(|word| shell_word(word))
        .collect();
    format!(
        "{} {} --case {} --transport {} --seed {seed} {}",
        shell_word(&program.to_string_lossy()),
        implementation.role.name(),
        shell_word(&outcome.case),
        outcome.transport,
        arguments.join(" ")
    )
}

fn shell_word(word: &str) -> String {
    let plain = !word.is_empty()
        && word
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "-_./:=".contains(letter));
    if plain {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
