//! The results of a run, and the thresholds.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use serde::Serialize;

use super::crowd::Wrong;
use super::scenes::{CALM_RATE, Scene};
use super::{BASELINE, ListsArgs, budget};
use crate::report::Findings;

const REQUESTS_PER_CLIENT_MAX: f64 = 0.05;

/// The counts of a busy channel are exact again after this time.
const BUSY_SETTLED_S_MAX: f64 = 5.0;

/// The bytes of `busy` to a member who is not looking, as a multiple of those of `calm`.
const BYTES_RATIO_MAX: f64 = 2.0;

/// The share of its message rate that a scene must reach.
const LOAD_SHARE_MIN: f64 = 0.8;

/// Forwarded requests in any second of the scene `budget`.
const PEAK_MAX: u64 = budget::BUDGET * 11 / 10;

/// After the kill, all lists are current within this time.
const CURRENT_S_MAX: f64 = 15.0;

/// The top-level fields are those of this build. A part that did not run is `null`.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    clients: u32,
    seconds: u32,
    pub scenes: Vec<SceneReport>,
    bytes_ratio: Option<f64>,
    pub budget: Option<budget::Report>,
    pub baseline: Option<Baseline>,
    #[serde(flatten)]
    pub findings: Findings,
}

#[derive(Debug, Serialize)]
pub struct Baseline {
    release: &'static str,
    scenes: Vec<SceneReport>,
    bytes_ratio: Option<f64>,
    /// Why scenes are missing.
    error: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct SceneReport {
    pub scene: Scene,
    /// Read reports, messages, deletions or kicks.
    pub events: u64,
    pub events_per_s: f64,
    /// `ReadList` frames that the edge received.
    pub requests: u64,
    pub requests_per_client: f64,
    pub causes: BTreeMap<String, u64>,
    /// From the last event to the last change of any list; `null` if requests or changes did not stop.
    pub settled_s: Option<f64>,
    /// UDP payload to one client that neither subscribes nor writes.
    pub bystander_bytes: u64,
    /// Lists without the row that the events must produce.
    pub behind: Wrong,
    /// Lists that differ from a fresh one.
    pub unequal: Wrong,
}

impl Baseline {
    pub fn new(scenes: Vec<SceneReport>, error: Option<String>) -> Self {
        Self {
            release: BASELINE,
            bytes_ratio: bytes_ratio(&scenes),
            scenes,
            error,
        }
    }
}

impl Report {
    pub fn new(args: &ListsArgs) -> Self {
        Self {
            clients: args.clients,
            seconds: args.seconds,
            ..Self::default()
        }
    }

    /// Applies the thresholds to this build.
    pub fn evaluate(&mut self, args: &ListsArgs) {
        let findings = &mut self.findings;
        self.scenes
            .iter()
            .for_each(|scene| scene.evaluate(args, findings));
        self.bytes_ratio = bytes_ratio(&self.scenes);
        if let Some(ratio) = self.bytes_ratio {
            findings.at_most("busy: bytes relative to calm", ratio, BYTES_RATIO_MAX);
        }
        let Some(budget) = &self.budget else { return };
        check_lists("budget", &budget.behind, &budget.unequal, findings);
        let budget::Bounds { at_least, at_most } = budget.peak;
        findings.at_most("budget: requests in one second", at_least as f64, PEAK_MAX as f64);
        findings.require(
            at_least > PEAK_MAX || at_most <= PEAK_MAX,
            format_args!("budget: late samples leave the peak between {at_least} and {at_most}"),
        );
        findings.at_least(
            "budget: requests",
            budget.forwarded as f64,
            budget.affected as f64,
        );
        findings.at_most("budget: seconds until current", budget.current_s, CURRENT_S_MAX);
    }
}

impl SceneReport {
    fn evaluate(&self, args: &ListsArgs, findings: &mut Findings) {
        let name = |figure: &str| format!("{}: {figure}", self.scene);
        check_lists(&self.scene.to_string(), &self.behind, &self.unequal, findings);
        findings.at_most(
            &name("requests per client"),
            self.requests_per_client,
            REQUESTS_PER_CLIENT_MAX,
        );
        findings.check(self.settled_s.is_some(), name("the lists did not settle"));
        if let (Scene::Busy, Some(settled)) = (self.scene, self.settled_s) {
            findings.at_most(&name("seconds until settled"), settled, BUSY_SETTLED_S_MAX);
        }
        let rate = match self.scene {
            Scene::Calm => CALM_RATE,
            Scene::Busy => args.rate,
            _ => return,
        };
        findings.at_least(
            &name("messages/s"),
            self.events_per_s,
            LOAD_SHARE_MIN * f64::from(rate),
        );
    }
}

fn check_lists(scene: &str, behind: &Wrong, unequal: &Wrong, findings: &mut Findings) {
    for (wrong, fault) in [
        (behind, "do not show the events"),
        (unequal, "differ from a fresh one"),
    ] {
        if let Some(example) = &wrong.example {
            let lists = wrong.lists;
            findings.missed.push(format!(
                "{scene}: {lists} lists {fault}, such as that of {example}"
            ));
        }
    }
}

fn bytes_ratio(scenes: &[SceneReport]) -> Option<f64> {
    let bytes = |scene| {
        Some(
            scenes
                .iter()
                .find(|report| report.scene == scene)?
                .bystander_bytes as f64,
        )
    };
    Some(bytes(Scene::Busy)? / bytes(Scene::Calm)?)
}

impl Display for SceneReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let settled = self
            .settled_s
            .map_or("never".to_owned(), |seconds| format!("in {seconds:.1} s"));
        write!(
            f,
            "{:<12} {:>7.1} events/s {:>6} requests ({:.3} per client) {:>7} bytes, settled {settled}, {} behind, {} unequal",
            self.scene,
            self.events_per_s,
            self.requests,
            self.requests_per_client,
            self.bystander_bytes,
            self.behind.lists,
            self.unequal.lists
        )
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn build(
            f: &mut fmt::Formatter<'_>,
            name: &str,
            scenes: &[SceneReport],
            ratio: Option<f64>,
        ) -> fmt::Result {
            writeln!(f, "{name}")?;
            scenes.iter().try_for_each(|scene| writeln!(f, "  {scene}"))?;
            ratio.map_or(Ok(()), |ratio| {
                writeln!(f, "  busy takes {ratio:.2} times the bytes of calm")
            })
        }
        build(f, "this build", &self.scenes, self.bytes_ratio)?;
        if let Some(budget) = &self.budget {
            writeln!(
                f,
                "  budget: {} clients affected, a peak of {} to {} requests/s, current in {:.1} s",
                budget.affected, budget.peak.at_least, budget.peak.at_most, budget.current_s
            )?;
        }
        if let Some(baseline) = &self.baseline {
            build(f, baseline.release, &baseline.scenes, baseline.bytes_ratio)?;
            if let Some(error) = &baseline.error {
                writeln!(f, "  incomplete: {error}")?;
            }
        }
        self.findings.fmt(f)
    }
}
