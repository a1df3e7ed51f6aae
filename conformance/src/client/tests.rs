//! The harness against broken adapters, which are shell scripts.
use crate::prelude::*;
use crate::runner::{self, Job, Outcome, Subject, Verdict};

const DECLARE: &str = r#"echo '{"adapter":1,"transports":["websocket"],"features":[]}'"#;
/// Replies to `badge` with the number of commands so far, and runs the test's script on `join`.
const SERVE: &str = r#"n=0; while read -r line; do
    n=$((n + 1))
    case $line in *'"join"'*) misbehave;; esac
    echo "{\"id\":$n,\"ok\":$n}"
done"#;
/// The deadline of a case that is expected to reach it.
const HANG_SECONDS: u64 = 5;

fn run(script: &str, define: impl FnOnce(&mut Cases) -> &mut Case) -> Outcome {
    let mut cases = Cases::default();
    define(&mut cases);
    let subject = Subject::Client(["sh", "-c", script].map(str::to_owned).into());
    let job = Job {
        case: cases.sorted().remove(0),
        transport: Transport::WebSocket,
        subject,
        rewrite: None,
        seed: 1,
    };
    runner::run(&[job], 1).remove(0)
}

fn adapter(misbehaviour: &str) -> String {
    format!("misbehave() {{ {misbehaviour}; }}; {DECLARE}; {SERVE}")
}

/// A case about a SHOULD, whose grade must not excuse a broken adapter.
fn join(cases: &mut Cases) -> &mut Case {
    cases.client("RQ-4.1-S1/joins", |e| {
        e.under(THIS, e.call("join", table! {})).map(drop)
    })
}

#[track_caller]
fn assert_fails(outcome: &Outcome, reason: &str) {
    assert_eq!(outcome.verdict, Verdict::Fail, "{outcome:?}");
    assert!(outcome.reason.contains(reason), "{outcome:?}");
}

/// Asserts that the next case passes, in a process that has served `earlier` commands.
#[track_caller]
fn assert_serves(script: &str, earlier: u64) {
    let outcome = run(script, |cases| {
        cases.client("RQ-4.1-M5/counts", move |e| {
            e.equal(THIS, "commands", e.call("badge", table! {})?, earlier + 2)
        })
    });
    assert_eq!(outcome.verdict, Verdict::Pass, "{outcome:?}");
}

#[test]
fn one_process_serves_consecutive_cases() {
    let script = adapter("true");
    assert_serves(&script, 0);
    assert_serves(&script, 3);
}

#[test]
fn a_broken_adapter_fails_one_case_and_is_replaced() {
    for (misbehaviour, reason) in [
        ("exit 3", "has exited"),
        ("echo connecting", "\"connecting\", which is not in its protocol"),
        (r"printf '\377\n'", "not in its protocol"),
        (r#"echo '{"id":99,"ok":null}'"#, "not in its protocol"),
        (r#"echo '{"id":2}'"#, "not in its protocol"),
        ("cat /dev/zero", "a line of more than"),
        (r#"yes '{"event":"entry"}'"#, "floods"),
    ] {
        let script = adapter(misbehaviour);
        assert_fails(&run(&script, join), reason);
        assert_serves(&script, 0);
    }
}

#[test]
fn a_hanging_adapter_fails_one_case_and_is_replaced() {
    let script = adapter("tail -f /dev/null");
    assert_fails(&run(&script, |cases| join(cases).deadline(HANG_SECONDS)), "");
    assert_serves(&script, 0);
}

#[test]
fn an_adapter_must_declare_itself() {
    for (script, reason) in [
        ("echo no such module >&2", "no such module"),
        (r#"echo '{"adapter":2,"transports":["quic"]}'"#, "must declare"),
        (r#"echo '{"adapter":1,"transports":["tcp"]}'"#, "must declare"),
        (r#"echo '{"adapter":1}'"#, "must declare"),
    ] {
        assert_fails(&run(script, join), reason);
    }
}

#[test]
fn undeclared_features_and_transports_are_not_failures() {
    let script = adapter("exit 4");
    assert_eq!(
        run(&script, |cases| join(cases).needs("chat")).verdict,
        Verdict::Skipped
    );
    assert_eq!(
        run(&script.replace("websocket", "quic"), join).verdict,
        Verdict::OtherTransport
    );
}
