//! Grading, selection, known failures and reports, with made-up cases and a mock edge.
use super::*;
use crate::net::{self, Certificate, Listener};
use crate::target::Target;

const MUST: &str = "AU-3.2-M1";
const SHOULD: &str = "AU-3.2-S1";

fn job(case: &Arc<Case>, subject: Subject) -> Job {
    Job {
        case: Arc::clone(case),
        transport: Transport::WebSocket,
        subject,
        rewrite: None,
        seed: 1,
    }
}

fn report(all: &[Arc<Case>], known: &str) -> Report {
    let implementation = Implementation {
        name: "<b>".to_owned(),
        role: Role::Client,
        subject: Subject::Client(Arc::default()),
        transports: vec![Transport::WebSocket],
        features: Vec::new(),
        arguments: vec!["--".to_owned(), "my adapter".to_owned()],
    };
    let jobs: Vec<_> = all
        .iter()
        .map(|case| job(case, implementation.subject.clone()))
        .collect();
    Report::new(
        &implementation,
        7,
        runner::run(&jobs, 2),
        &KnownFailures::parse(known, all).unwrap(),
    )
}

fn one_of_each_verdict() -> Vec<Arc<Case>> {
    let mut cases = Cases::default();
    cases.add(Role::Client, "AU-3.2-M1/fails", |t| {
        t.log_sent(
            "#1",
            Stream::Control,
            &frame!(Authenticate {
                token: "secret-token"
            })
            .encode(),
        );
        t.check(THIS, false, "<script>\"\u{1b}")
    });
    cases
        .add(Role::Client, "AU-3.2-M10/passes", |t| t.check(THIS, true, ""))
        .slow();
    cases
        .add(Role::Client, "AU-3.2-M2/skips", |_| Err(Stop::skip("no fixture")))
        .alone();
    cases.add(Role::Client, "AU-3.2-M3/other-transport", |_| {
        Err(Stop::OtherTransport)
    });
    cases.add(Role::Client, "AU-3.2-S1/warns", |t| t.check(THIS, false, "stale"));
    cases.sorted()
}

#[test]
fn a_failure_shows_its_clause_frames_and_command_in_every_format() {
    let report = report(&one_of_each_verdict(), "");
    assert_eq!(
        [
            report.cases,
            report.passed,
            report.failed,
            report.should_not_met,
            report.skipped
        ],
        [4, 1, 1, 1, 1]
    );
    assert!(!report.ok);
    let markup = [report.junit(), report.html()];
    for output in markup
        .iter()
        .chain([&report.text(false), &serde_json::to_string(&report).unwrap()])
    {
        let command = "client --case AU-3.2-M1/fails --transport websocket --seed 7 -- 'my adapter'";
        for expected in [
            spec::clauses()[MUST].as_str(),
            "#1 → control Authenticate",
            command,
            "no fixture",
        ] {
            assert!(output.contains(expected), "{expected}\n{output}");
        }
        assert!(!output.contains("secret-token") && !output.contains('\u{1b}'));
    }
    assert!(
        markup
            .iter()
            .all(|output| output.contains("&lt;script&gt;&quot;") && !output.contains("<script"))
    );
}

#[test]
fn a_skip_or_an_unmet_should_hides_no_violation() {
    let mut cases = Cases::default();
    cases.add(Role::Client, "AU-3.2-M1/skips", |t| {
        t.violation
            .get_or_init(|| t.check(MUST, false, "garbage").unwrap_err());
        Err(Stop::skip("no fixture"))
    });
    cases.add(Role::Client, "AU-3.2-S1/warns", |t| {
        t.violation
            .get_or_init(|| t.check(MUST, false, "garbage").unwrap_err());
        t.check(THIS, false, "stale")
    });
    assert_eq!(report(&cases.sorted(), "").failed, 2);
}

#[test]
fn a_known_failure_must_fail() {
    let all = one_of_each_verdict();
    assert!(report(&all, "# a comment\n\nAU-3.2-M1 # does not match M10\n").ok);
    assert!(!report(&all, "AU-3.2-M1/fails quic").ok);
    let passing = report(&all, "AU-3.2-M");
    assert!(!passing.ok && passing.text(false).contains("this known failure passes"));
    assert!(KnownFailures::parse("AU-3.2-M1/renamed", &all).is_err());
    assert!(KnownFailures::parse("AU-3.2-M1 udp", &all).is_err());
}

#[test]
fn a_known_failure_excuses_no_broken_fixture_or_target() {
    for cause in [crate::report::NOT_RUN, crate::report::FIXTURE_FAILED] {
        let mut cases = Cases::default();
        cases.add(Role::Client, "AU-3.2-M1/a", move |_| Err(Stop::setup(cause)));
        assert_eq!(report(&cases.sorted(), MUST).failed, 1);
    }
}

#[test]
fn a_case_that_hangs_panics_or_asserts_too_little_fails_alone() {
    let release = Arc::new(std::sync::Barrier::new(2));
    let blocked = Arc::clone(&release);
    let mut cases = Cases::default();
    cases
        .add(Role::Client, "AU-3.2-M1/a", move |t| {
            t.check(THIS, blocked.wait().is_leader(), "")
        })
        .deadline(0);
    cases.add(Role::Client, "AU-3.2-M1/b", |_| panic!("on purpose"));
    cases
        .add(Role::Client, "AU-3.2-M1/c", |t| t.check(THIS, true, ""))
        .also(&[SHOULD]);
    cases.add(Role::Client, "AU-3.2-M1/d", |t| t.check(THIS, true, ""));
    let report = report(&cases.sorted(), "");
    release.wait();
    assert_eq!((report.failed, report.passed), (3, 1));
    for (row, reason) in report
        .results
        .iter()
        .zip(["deadline", "on purpose", "never asserted"])
    {
        assert!(row.outcome.reason.contains(reason), "{:?}", row.outcome);
    }
}

#[test]
fn a_target_with_another_version_or_garbage_trips_the_breaker() {
    for (greeting, reason) in [
        (frame!(HelloOk { version: 2 }), "does not speak version 1"),
        (
            Frame::error_for(0, "version_unsupported"),
            "does not speak version 1",
        ),
        (Frame::unknown(2, b"garbage"), "malformed HelloOk"),
        (frame!(Hello), "a client's frame"),
    ] {
        let listener = Listener::bind(Transport::WebSocket, Certificate::Trusted).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        let app = json!({ "id": "a", "key_id": "1", "secret": "s" });
        let target = json!({ "name": "mock", "addresses": { "websocket": listener.target() }, "app": app });
        std::fs::write(&file, target.to_string()).unwrap();
        let edge = std::thread::spawn(move || {
            let connection = net::RUNTIME.block_on(listener.next()).unwrap();
            connection.send(Stream::Control, &greeting.encode());
            (connection, listener)
        });
        let mut cases = Cases::default();
        cases.server("AU-3.2-M1/not-run", |t| t.check(THIS, true, ""));
        let jobs = [job(
            &cases.sorted()[0],
            Subject::Server(Arc::new(Target::load(file.path()).unwrap())),
        )];
        let outcome = Health::probe_all(&jobs).execute(&jobs[0], false);
        assert!(
            outcome.verdict == Verdict::Fail && outcome.reason.contains(reason),
            "{outcome:?}"
        );
        edge.join().unwrap();
    }
}
