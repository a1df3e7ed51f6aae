//! The binary as its users run it: against a real cluster, and against broken targets, fixtures and files.
use std::fs;
use std::io::Write as _;
use std::net::{TcpListener, UdpSocket};
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

#[path = "../src/self_test/system.rs"]
mod system;

const PROGRAM: &str = env!("CARGO_BIN_EXE_throng-conformance");

/// Runs the program in a directory, checks its exit code, and returns all its output.
#[track_caller]
fn run(directory: &Path, arguments: &str, code: i32) -> String {
    let output = Command::new(PROGRAM)
        .args(arguments.split(' '))
        .current_dir(directory)
        .output()
        .expect("it runs");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{arguments}\n{text}");
    text
}

#[track_caller]
fn judge(target: &Value, options: &str, code: i32) -> String {
    let directory = tempfile::tempdir().expect("a directory");
    fs::write(directory.path().join("target.json"), target.to_string()).expect("it is writable");
    run(
        directory.path(),
        &format!("server --target target.json {options}"),
        code,
    )
}

fn target(addresses: Value) -> Value {
    json!({ "name": "mock", "addresses": addresses, "app": { "id": "a", "key_id": "1", "secret": "s" } })
}

fn cluster() -> system::Cluster {
    let throng = Path::new(PROGRAM).with_file_name("throng");
    system::Cluster::start(Some(throng)).expect("`tests/all` has built throng")
}

#[test]
fn coverage_meets_its_thresholds() {
    run(Path::new("."), "coverage", 0);
}

#[test]
fn our_server_passes_every_quick_case() {
    let cluster = cluster();
    run(
        cluster.target_file().parent().unwrap(),
        "server --target cluster.json --profile quick --no-skips --jobs 16",
        0,
    );
}

#[test]
fn a_missing_fixture_skips_and_a_broken_one_fails() {
    let cluster = cluster();
    let up: Value = fs::read_to_string(cluster.target_file())
        .unwrap()
        .parse()
        .unwrap();
    let mut file = target(json!({ "websocket": up["web_sockets"][0] }));
    assert!(judge(&file, "--case KA", 1).contains("app_unknown"));

    file["app"] = json!({ "id": up["app_id"], "key_id": up["app_key_id"], "secret": up["app_secret"] });
    assert!(judge(&file, "--case AC-4.4-M2", 0).contains("needs a fixture"));
    assert!(judge(&file, "--case AC-4.4-M2 --no-skips", 1).contains("forbids a skip"));

    let replying =
        |reply: &str| format!(r#"n=0; while read -r _; do n=$((n+1)); echo '{{"id":'$n',{reply}}}'; done"#);
    let elsewhere = r#""ok":{"edge":1,"addresses":{"websocket":"ws://localhost:PORT/"}}"#;
    let other_host = TcpListener::bind("127.0.0.1:0").unwrap();
    let elsewhere = elsewhere.replace("PORT", &other_host.local_addr().unwrap().port().to_string());
    for (script, case, code, reason) in [
        ("exit".to_owned(), "AC-4.4-M2", 1, "it has exited"),
        (
            "echo nonsense".to_owned(),
            "AC-4.4-M2",
            1,
            "not a reply: nonsense",
        ),
        (replying(r#""error":"disk full""#), "AC-4.4-M2", 1, "disk full"),
        (replying(r#""unsupported":"not yet""#), "AC-4.4-M2", 0, "not yet"),
        (replying(&elsewhere), "DR-7.2-M1", 1, "not on the target's host"),
    ] {
        file["fixture"] = json!(["sh", "-c", script]);
        let output = judge(&file, &format!("--case {case}"), code);
        assert!(output.contains(reason), "{script}\n{output}");
    }
}

#[test]
fn a_target_that_hangs_fails_every_case_after_one_deadline() {
    let (tcp, udp) = (
        TcpListener::bind("127.0.0.1:0").unwrap(),
        UdpSocket::bind("127.0.0.1:0").unwrap(),
    );
    let addresses = json!({ "quic": udp.local_addr().unwrap(), "websocket": format!("ws://{}/", tcp.local_addr().unwrap()) });
    let report: Value = judge(&target(addresses), "--json", 1).parse().unwrap();
    assert_eq!(report["failed"], report["results"].as_array().unwrap().len());
    let reason = report["unreachable"][1]["reason"].as_str().unwrap();
    assert!(
        reason.contains("timed out") || reason.contains("exceeded its deadline"),
        "{reason}"
    );
    assert!(report["seconds"].as_f64().unwrap() < 60.0);
}

#[test]
fn a_target_that_is_down_or_another_service_is_reported_once() {
    // Bound, so that no other test gets the port, but not listening.
    let down = tokio::net::TcpSocket::new_v4().unwrap();
    down.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let addresses = [down.local_addr().unwrap(), other.local_addr().unwrap()];
    std::thread::spawn(move || other.accept().unwrap().0.write_all(b"220 mail ready\r\n\r\n"));
    for address in addresses {
        let output = judge(
            &target(json!({ "websocket": format!("ws://{address}/") })),
            "--profile all",
            1,
        );
        assert_eq!(output.matches("cannot connect to").count(), 1, "{output}");
    }
}

#[test]
fn a_wrong_file_or_selection_is_a_usage_error() {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let valid = target(json!({ "quic": socket.local_addr().unwrap() }));
    for (file, options, reason) in [
        (&json!({ "adresses": 1 }), "--json", "unknown field `adresses`"),
        (&target(json!({})), "--json", "no address"),
        (
            &target(json!({ "quic": "a b" })),
            "--json",
            "neither host:port nor a URL",
        ),
        (
            &target(json!({ "websocket": "http://localhost:1/" })),
            "--json",
            "ws:// or wss://",
        ),
        (&valid, "--case XX", "no case matches"),
        (&valid, "--transport websocket", "does not offer websocket"),
        (&valid, "--known-failures absent", "cannot use absent"),
        (&valid, "--html absent/report.html", "cannot write"),
    ] {
        let output = judge(file, options, 2);
        assert!(output.contains(reason), "{output}");
    }
}
