//! The client cases of the conformance suite. `.ci/release` runs all of them against every SDK.

use std::process::Command;

use crate::stage::{built, stdout_of};
use crate::{kotlin, python, swift, typescript};

/// The wrappers share the protocol logic of the Rust SDK, so a few sections suffice for their adapters.
const WRAPPER_CASES: [&str; 5] = ["SE-5.1", "SU-6.1-M8", "EN-6.5-M2", "HI-5.8", "IB-6.11-M5"];

/// The sections that depend on the transport: certificates, messages, frame sizes and moving to another edge.
const WEB_SOCKET_CASES: [&str; 4] = ["TR-1.1", "TR-1.4", "FR-2.1", "SV-7.4"];

/// Runs the quick client cases against an adapter, which must pass. Returns the report.
fn passes(adapter: &Command, options: &[String]) -> String {
    let mut suite = Command::new(built("throng-conformance"));
    suite.args(["client", "--profile=quick"]).args(options);
    suite
        .arg("--")
        .arg(adapter.get_program())
        .args(adapter.get_args());
    stdout_of(
        suite.envs(
            adapter
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        ),
    )
}

#[test]
fn the_rust_sdk_passes_the_quick_cases() {
    let options = ["--json", "--transport=quic"].map(str::to_owned);
    let report = passes(&Command::new(built("throng-adapter")), &options);
    let report: serde_json::Value = report.parse().expect("a JSON report");
    let results = report["results"].as_array().expect("results");
    // The SDK parses no push payloads; any other skip is a feature that the adapter has lost.
    for skipped in results.iter().filter(|result| result["verdict"] == "skipped") {
        assert!(skipped["reason"].to_string().contains("push"), "{skipped}");
    }
}

#[test]
fn the_rust_sdk_passes_a_sample_over_web_socket() {
    let mut options = vec!["--no-skips".to_owned(), "--transport=websocket".to_owned()];
    options.extend(WEB_SOCKET_CASES.map(|prefix| format!("--case={prefix}")));
    passes(&Command::new(built("throng-adapter")), &options);
}

#[test]
fn the_typescript_sdk_passes_the_quick_cases() {
    if let Some(adapter) = typescript::adapter() {
        passes(&adapter, &["--no-skips".to_owned()]);
    }
}

#[test]
fn the_wrappers_of_the_rust_sdk_pass_a_sample() {
    let mut options = Vec::from(["--no-skips", "--jobs=2", "--transport=quic"].map(str::to_owned));
    options.extend(WRAPPER_CASES.map(|prefix| format!("--case={prefix}")));
    let adapters = [python::adapter(), kotlin::adapter(), swift::adapter()];
    for adapter in adapters.iter().flatten() {
        passes(adapter, &options);
    }
}
