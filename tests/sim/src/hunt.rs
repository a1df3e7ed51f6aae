//! Mutation testing: runs seeds with an injected bug until its invariant is violated. This shows that the simulation can detect such bugs
//! at all.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use crate::planted::{MISTAKES, Mistake};
use crate::runner::{self, Report};
use crate::scenario;

/// The maximum number of seeds with which a bug's drill (a scripted scenario) runs before the ordinary seeds are tried.
const DRILL_SEEDS: usize = 3;

/// The result of the search for one injected bug.
#[derive(Debug)]
pub struct Hunt {
    mistake: Mistake,
    /// The lowest seed that violated the intended invariant.
    intended: Option<Report>,
    /// The lowest seed that failed for any reason.
    first: Option<Report>,
    seeds: u64,
    /// Whether the deadline passed before all seeds had run.
    given_up: bool,
    /// Whether `intended` is a seed of the bug's drill.
    in_drill: bool,
}

/// The budget of a search.
#[derive(Debug, Clone)]
pub struct Effort {
    /// The seeds to try for each bug.
    pub seeds: Range<u64>,
    /// How many seeds run in parallel.
    pub jobs: usize,
    /// The deadline.
    pub until: Option<Instant>,
}

impl Effort {
    fn is_over(&self) -> bool {
        self.until.is_some_and(|until| Instant::now() >= until)
    }
}

impl Hunt {
    fn new(mistake: Mistake, seeds: u64) -> Self {
        Self {
            mistake,
            intended: None,
            first: None,
            seeds,
            given_up: false,
            in_drill: false,
        }
    }

    /// Whether any check detected the bug.
    #[must_use]
    pub fn found_anything(&self) -> bool {
        self.shown().next().is_some()
    }

    /// Whether the intended invariant detected it.
    #[must_use]
    pub fn found_as_intended(&self) -> bool {
        self.intended.is_some()
    }

    /// The report to print: that of the intended violation, or else of the first failure.
    pub fn shown(&self) -> impl Iterator<Item = &Report> {
        self.intended.iter().chain(self.first.iter()).take(1)
    }
}

impl fmt::Display for Hunt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Mistake {
            name,
            found_by,
            drill,
        } = self.mistake;
        match (&self.intended, &self.first) {
            (Some(report), _) => {
                write!(
                    f,
                    "{name}: found by {found_by}, as intended, with seed {}",
                    report.seed
                )
            }
            (None, Some(report)) => {
                let others: Vec<&str> = broken(report).collect();
                write!(
                    f,
                    "{name}: found with seed {}, but by {} and not by {found_by} in {} seeds",
                    report.seed,
                    others.join(", "),
                    self.seeds
                )
            }
            (None, None) if self.given_up => write!(f, "{name}: not found before the deadline"),
            (None, None) => write!(f, "{name}: not found in {} seeds", self.seeds),
        }?;
        match (drill, self.in_drill) {
            (Some(drill), true) => write!(f, " of the drill {drill}"),
            (Some(drill), false) => write!(f, "; the drill {drill} has not found it"),
            (None, _) => Ok(()),
        }
    }
}

fn broken(report: &Report) -> impl Iterator<Item = &str> {
    let invariants = report
        .violations
        .iter()
        .map(|violation| violation.invariant.as_str());
    invariants.chain(report.broken.iter().map(|_| "the run itself"))
}

/// Runs seeds with an injected bug until one violates its intended invariant. The bug's drill, if it has one, runs first.
#[must_use]
pub fn one(mistake: Mistake, effort: &Effort) -> Hunt {
    let seeds = &effort.seeds;
    let mut hunt = Hunt::new(mistake, seeds.end - seeds.start);
    let drilled = seeds.clone().take(mistake.drill.map_or(0, |_| DRILL_SEEDS));
    hunt.intended = drilled
        .take_while(|_| !effort.is_over())
        .map(|seed| runner::run_apart(seed, mistake.drill, Some(mistake.name)))
        .find(|report| broken(report).any(|name| name == mistake.found_by));
    if hunt.found_as_intended() {
        return Hunt {
            in_drill: true,
            ..hunt
        };
    }
    // If `found_by` names a scenario and not an invariant, each seed runs that scenario.
    let scenario = scenario::named(mistake.found_by)
        .ok()
        .map(|scenario| scenario.name);
    let hunt = Mutex::new(hunt);
    let next = AtomicU64::new(seeds.start);
    std::thread::scope(|scope| {
        for _ in 0..effort.jobs {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        return;
                    }
                    if effort.is_over() {
                        hunt.lock().into_iter().for_each(|mut hunt| hunt.given_up = true);
                        return;
                    }
                    let report = runner::run_apart(seed, scenario, Some(mistake.name));
                    let Ok(mut hunt) = hunt.lock() else { return };
                    take(&mut hunt, report);
                    if hunt.found_as_intended() {
                        return;
                    }
                }
            });
        }
    });
    hunt.into_inner()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// Records a report. Seeds finish in any order, so the lowest one of each kind is kept.
fn take(hunt: &mut Hunt, report: Report) {
    if report.passed() {
        return;
    }
    let lower = |known: &Option<Report>| known.as_ref().is_none_or(|known| report.seed < known.seed);
    let intended = broken(&report).any(|name| name == hunt.mistake.found_by);
    if intended && lower(&hunt.intended) {
        hunt.intended = Some(report.clone());
    }
    if lower(&hunt.first) {
        hunt.first = Some(report);
    }
}

/// A share of the injected bugs, to split the search across jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Part {
    /// The number of this share, counted from 1.
    part: usize,
    of: usize,
}

impl Part {
    /// The bugs of this share. Neighbours in the table often need the same seeds, so they go to different shares.
    pub(crate) fn mistakes(self) -> impl Iterator<Item = Mistake> {
        MISTAKES.iter().copied().skip(self.part - 1).step_by(self.of)
    }
}

impl FromStr for Part {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers = text.split_once('/').map(|(part, of)| (part.parse(), of.parse()));
        match numbers {
            Some((Ok(part), Ok(of))) if (1..=of).contains(&part) => Ok(Self { part, of }),
            _ => Err("a part is written as 2/4".to_owned()),
        }
    }
}

/// Searches for the given bugs, several at a time, and prints a line as each search ends. Returns whether each bug was found by its
/// intended invariant or scenario. A bug whose search is cut short by the deadline counts as not found.
#[must_use]
pub fn all(mistakes: &[Mistake], effort: &Effort) -> bool {
    let began = Instant::now();
    // Most bugs are found by their first seed, so spend the parallel jobs on different bugs before spending them on more seeds.
    let workers = effort.jobs.min(mistakes.len()).max(1);
    let each = Effort {
        jobs: effort.jobs / workers,
        ..effort.clone()
    };
    let [next, found, missed, left] = [0; 4].map(AtomicUsize::new);
    let work = || {
        while let Some(mistake) = mistakes.get(next.fetch_add(1, Ordering::Relaxed)) {
            let began = Instant::now();
            let hunt = one(*mistake, &each);
            let counted = match (hunt.found_as_intended(), hunt.given_up) {
                (true, _) => &found,
                (false, true) => &left,
                (false, false) => &missed,
            };
            counted.fetch_add(1, Ordering::Relaxed);
            println!("{hunt} ({:.1} s)", began.elapsed().as_secs_f64());
        }
    };
    std::thread::scope(|scope| (0..workers).for_each(|_| drop(scope.spawn(work))));
    let [found, missed, left] = [found, missed, left].map(AtomicUsize::into_inner);
    println!("{:.1} s of wall time", began.elapsed().as_secs_f64());
    println!("{found} found, {missed} missed, {left} without time");
    missed + left == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runner::Violation;

    const MISTAKE: Mistake = Mistake {
        name: "forgets",
        found_by: "once",
        drill: None,
    };

    fn report(seed: u64, invariants: &[&str]) -> Report {
        let violation = |name: &&str| Violation {
            invariant: (*name).to_owned(),
            clause: String::new(),
            text: String::new(),
            events: Vec::new(),
        };
        Report {
            seed,
            violations: invariants.iter().map(violation).collect(),
            ..Report::default()
        }
    }

    fn hunt(reports: &[Report]) -> Hunt {
        let mut hunt = Hunt::new(MISTAKE, 5);
        for report in reports {
            take(&mut hunt, report.clone());
        }
        hunt
    }

    #[test]
    fn the_parts_cover_every_injected_bug_once() {
        let parts = ["1/4", "2/4", "3/4", "4/4"].map(|part| part.parse::<Part>().unwrap());
        let mut all: Vec<&str> = parts
            .iter()
            .flat_map(|part| part.mistakes())
            .map(|mistake| mistake.name)
            .collect();
        all.sort_unstable();
        assert!(all.iter().eq(MISTAKES.iter().map(|mistake| &mistake.name)));
        assert_eq!(Part { part: 1, of: 1 }.mistakes().count(), MISTAKES.len());
        for wrong in ["0/4", "5/4", "1/0", "1", "", "a/b"] {
            assert!(wrong.parse::<Part>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn running_out_of_time_is_a_failure() {
        let effort = Effort {
            seeds: 0..5,
            jobs: 1,
            until: Some(Instant::now()),
        };
        let hunt = one(MISTAKE, &effort);
        assert!(hunt.given_up && !hunt.found_as_intended());
        assert!(
            hunt.to_string().ends_with("not found before the deadline"),
            "{hunt}"
        );
        assert!(!all(MISTAKES, &effort));
    }

    #[test]
    fn the_lowest_seed_that_violates_the_intended_invariant_is_reported() {
        let found = hunt(&[
            report(4, &["once"]),
            report(3, &["no_hole", "once"]),
            report(2, &["no_hole"]),
        ]);
        assert!(found.found_as_intended());
        assert!(found.to_string().contains("as intended, with seed 3"), "{found}");
    }

    #[test]
    fn detection_by_another_invariant_is_distinguished_from_no_detection() {
        let others = hunt(&[report(2, &["no_hole"])]);
        assert!(others.found_anything() && !others.found_as_intended());
        assert!(
            others.to_string().contains("by no_hole and not by once"),
            "{others}"
        );
        let none = hunt(&[report(1, &[])]);
        assert!(!none.found_anything());
        assert!(none.to_string().contains("not found"), "{none}");
    }
}
