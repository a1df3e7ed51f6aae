//! One replay with changes and faults, observed by all SDKs. The built-in observers are Rust's.

use std::env;
use std::process::Command;

use crate::stage::{Observer, ROOT, built, stdout_of};
use crate::{kotlin, python, swift, typescript};

/// The replay's report. `THRONG_REPLAY=TRACE,LIMIT` selects another trace.
fn replay(observers: Vec<Observer>, more: &[&str]) -> serde_json::Value {
    let input = env::var("THRONG_REPLAY").unwrap_or_else(|_| "docs/sample-trace.jsonl,600".to_owned());
    let (trace, limit) = input.rsplit_once(',').expect("TRACE,LIMIT");
    let mut replay = Command::new(built("throng"));
    replay.args(["replay", trace, "--embedded", "--limit", limit]);
    replay.args(["--observers", "1", "--changes", "0.2", "--json"]);
    for (command, environment) in observers {
        replay
            .args(["--observer", &format!("{command}=1")])
            .envs(environment);
    }
    serde_json::from_str(&stdout_of(replay.args(more).current_dir(ROOT))).expect("JSON")
}

#[test]
fn no_sdk_loses_duplicates_or_reorders_when_edges_are_killed() {
    let all = [
        typescript::observer(),
        kotlin::observer(),
        swift::observer(),
        python::observer(),
    ];
    let observers: Vec<_> = all.into_iter().flatten().collect();
    let count = observers.len();
    let report = replay(
        observers,
        &["--chaos", "edge-kill=2", "--chaos", "client-drop=10"],
    );
    assert_eq!(report["observers"], count + 1);
    assert_eq!(report["delivered"], report["expected"]);
    assert!(report["changes_made"].as_u64() > Some(0), "{report}");
}

#[test]
fn native_sdks_resume_from_their_store_after_a_kill() {
    let all = [kotlin::observer(), swift::observer(), python::observer()];
    let observers: Vec<_> = all.into_iter().flatten().collect();
    if observers.is_empty() {
        return;
    }
    let report = replay(observers, &["--chaos", "observer-kill=6"]);
    assert_eq!(report["delivered"], report["expected"]);
    assert_eq!(report["chaos"]["observer-kill"]["done"], 6);
}
