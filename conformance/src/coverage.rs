//! The command `coverage`: the MUSTs that cases judge, checked against `clauses.toml`.
//!
//! A declared clause counts, because the runner fails a case that does not assert all of its clauses.
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

use crate::prelude::*;

const TABLE: &str = include_str!("../../protocol/clauses.toml");
const JUDGED_PERCENT_MIN: usize = 90;
const CASES_MIN: usize = 500;

#[derive(clap::Args)]
pub struct Args {
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Regenerate the `cases` in this clauses.toml first
    #[arg(long, value_name = "FILE")]
    update: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Entry {
    binds: String,
    unobservable: Option<String>,
}

#[derive(Default, Serialize)]
struct Coverage {
    must: usize,
    must_judged: usize,
    must_unobservable: usize,
    must_unexplained: usize,
    should: usize,
    should_judged: usize,
    cases: usize,
    server_cases: usize,
    client_cases: usize,
    unobservable: BTreeMap<&'static str, String>,
    problems: Vec<String>,
}

pub fn run(args: &Args) -> Result<bool> {
    let cases = crate::case::all();
    let mut table = TABLE.to_owned();
    if let Some(path) = &args.update {
        let failed = || format!("cannot update {}", path.display());
        table = with_cases(&std::fs::read_to_string(path).with_context(failed)?, &cases);
        std::fs::write(path, &table).with_context(failed)?;
    }
    let coverage = Coverage::measure(&table, &cases)?;
    crate::print(&if args.json {
        serde_json::to_string_pretty(&coverage)?
    } else {
        coverage.text()
    })?;
    Ok(coverage.problems.is_empty())
}

impl Coverage {
    fn measure(table: &str, cases: &[Arc<Case>]) -> Result<Self> {
        let entries: BTreeMap<String, Entry> = toml::from_str(table).context("clauses.toml is invalid")?;
        let server_cases = cases.iter().filter(|case| case.role == Role::Server).count();
        let mut coverage = Self {
            cases: cases.len(),
            server_cases,
            client_cases: cases.len() - server_cases,
            problems: naming_problems(cases),
            ..Self::default()
        };
        for &id in spec::clauses().keys() {
            let roles: BTreeSet<_> = judging(cases, id).map(|case| case.role.name()).collect();
            if spec::is_must(id) {
                coverage.add_must(
                    id,
                    entries
                        .get(id)
                        .with_context(|| format!("clauses.toml lacks {id}"))?,
                    &roles,
                );
            } else if spec::is_should(id) {
                coverage.should += 1;
                coverage.should_judged += usize::from(!roles.is_empty());
            }
        }
        if coverage.must_judged * 100 < coverage.must * JUDGED_PERCENT_MIN {
            coverage.problems.push(format!(
                "fewer than {JUDGED_PERCENT_MIN} % of the MUSTs are judged"
            ));
        }
        if cases.len() < CASES_MIN {
            coverage
                .problems
                .push(format!("there are fewer than {CASES_MIN} cases"));
        }
        if with_cases(table, cases) != table {
            coverage
                .problems
                .push("clauses.toml is stale; run `coverage --update protocol/clauses.toml`".to_owned());
        }
        Ok(coverage)
    }

    /// A MUST is unexplained if a side that it binds has neither a case nor a reason.
    fn add_must(&mut self, id: &'static str, entry: &Entry, roles: &BTreeSet<&str>) {
        let bound = ["server", "client"]
            .into_iter()
            .filter(|side| entry.binds == *side || entry.binds == "both");
        let (judged, missing): (Vec<_>, Vec<_>) = bound.partition(|side| roles.contains(side));
        self.must += 1;
        self.must_judged += usize::from(!judged.is_empty());
        if judged.len() < roles.len() {
            self.problems.push(format!(
                "{id} binds the {}, but has cases for the other side",
                entry.binds
            ));
        }
        match (&entry.unobservable, missing.first()) {
            (Some(reason), Some(_)) => {
                self.must_unobservable += usize::from(judged.is_empty());
                self.unobservable.insert(id, reason.clone());
            }
            (Some(_), None) => self
                .problems
                .push(format!("{id} is judged, but marked unobservable")),
            (None, Some(side)) => {
                self.must_unexplained += 1;
                self.problems
                    .push(format!("{id} has no {side} case, and no reason"));
            }
            (None, None) => {}
        }
    }

    fn text(&self) -> String {
        let mut lines: Vec<_> = self
            .unobservable
            .iter()
            .map(|(id, reason)| format!("{id}: {reason}"))
            .collect();
        lines.extend(self.problems.iter().map(|problem| format!("FAIL {problem}")));
        lines.push(format!(
            "{} cases ({} server, {} client) judge {} of {} MUSTs and {} of {} SHOULDs; {} MUSTs are unobservable, {} unexplained",
            self.cases, self.server_cases, self.client_cases, self.must_judged, self.must, self.should_judged, self.should,
            self.must_unobservable, self.must_unexplained
        ));
        lines.join("\n")
    }
}

fn judging<'a>(cases: &'a [Arc<Case>], id: &'a str) -> impl Iterator<Item = &'a Arc<Case>> {
    cases
        .iter()
        .filter(move |case| case.clauses.iter().any(|clause| clause == id))
}

fn naming_problems(cases: &[Arc<Case>]) -> Vec<String> {
    let (mut problems, mut names) = (Vec::new(), BTreeSet::new());
    for case in cases {
        let name = &case.name;
        if !names.insert((case.role, name)) {
            problems.push(format!("two cases are named {name}"));
        }
        if !name.contains('/') || !name.bytes().all(|byte| byte.is_ascii_graphic()) {
            problems.push(format!("{name:?} is not of the form CLAUSE/what-it-does"));
        }
        let unknown = case
            .clauses
            .iter()
            .filter(|clause| !spec::clauses().contains_key(clause.as_str()));
        problems.extend(unknown.map(|clause| format!("{name} declares the unknown clause {clause}")));
    }
    problems
}

/// The table with a current `cases` array after each `binds`.
fn with_cases(table: &str, cases: &[Arc<Case>]) -> String {
    let (mut updated, mut id) = (String::new(), "");
    let mut lines = table.lines();
    while let Some(line) = lines.next() {
        if line.starts_with("cases = [") {
            if !line.ends_with(']') {
                lines.find(|line| *line == "]");
            }
            continue;
        }
        updated.extend([line, "\n"]);
        if line.starts_with('[') {
            id = line.trim_matches(['[', '"', ']']);
        } else if line.starts_with("binds = ") {
            let quoted = |case: &Arc<Case>| format!("{:?}", format!("{} {}", case.role.name(), case.name));
            match &judging(cases, id).map(quoted).collect::<Vec<_>>()[..] {
                [] => {}
                [name] => updated += &format!("cases = [{name}]\n"),
                names => updated += &format!("cases = [\n    {},\n]\n", names.join(",\n    ")),
            }
        }
    }
    updated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_that_loses_its_cases_is_unexplained() {
        let mut cases = crate::case::all();
        let before = Coverage::measure(TABLE, &cases).unwrap();
        cases.retain(|case| case.role == Role::Client);
        let after = Coverage::measure(TABLE, &cases).unwrap();
        assert!(after.must_judged < before.must_judged && after.must_unexplained > before.must_unexplained);
        for problem in ["KA-7.1-M1 has no server case", "fewer than 90 %", "stale"] {
            assert!(after.text().contains(problem), "{problem}");
        }
    }
}
