//! `throng ctl events` against a running system, and the metrics of its webhooks.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use throng_cluster::process::Running;

use crate::observed::processes;
use crate::{START, metrics, pause, throng, up};

const MESSAGES: &str = "/v1/groups/town/channels/hall/messages";

fn command(dir: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(throng().path());
    command.arg("ctl").args(args).arg("--cluster").arg(dir);
    command
}

/// The stdout and stderr of a command that must exit with `code`.
fn ctl(dir: &Path, args: &[&str], code: i32) -> (String, String) {
    let output = command(dir, args).output().expect("it runs");
    assert_eq!(output.status.code(), Some(code), "{args:?}: {output:?}");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (text(output.stdout), text(output.stderr))
}

fn send(dir: &Path, text: &str) {
    let body = json!({"sender": "ann", "text": text}).to_string();
    ctl(dir, &["api", "POST", MESSAGES, &body], 0);
}

fn cursor(stderr: &str) -> &str {
    let cursor = stderr
        .lines()
        .find_map(|line| line.strip_prefix("resume with --since "));
    cursor.unwrap_or_else(|| panic!("no cursor: {stderr}"))
}

#[test]
fn an_operator_follows_the_stream_through_a_failover_and_finds_a_disabled_webhook() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let _system = up(dir, 1);
    let (_, stderr) = ctl(dir, &["events", "tail"], 3);
    assert!(stderr.contains("`throng ctl events enable`"), "{stderr}");
    ctl(dir, &["events", "enable"], 0);
    ctl(
        dir,
        &["api", "PUT", "/v1/groups/town", r#"{"creator": "ann"}"#],
        0,
    );
    ctl(dir, &["api", "PUT", "/v1/groups/town/channels/hall"], 0);
    send(dir, "one\n\u{1b}[2J");
    ctl(dir, &["events", "status"], 0);
    a_disabled_webhook_is_reported(dir);
    a_closed_pipe_ends_the_command_quietly(dir);
    let (_, stderr) = ctl(dir, &["events", "tail", "--since", "c1_damaged"], 2);
    assert!(stderr.contains("damaged"), "{stderr}");
    the_stream_survives_its_node_and_resumes_at_the_cursor(dir);
    a_signal_ends_the_command_while_its_pipe_is_full(dir);
}

fn a_disabled_webhook_is_reported(dir: &Path) {
    let receiver = TcpListener::bind("127.0.0.1:0").expect("a port");
    let origin = format!("http://{}", receiver.local_addr().expect("an address"));
    let webhook = json!({"url": format!("{origin}/hidden"), "since": "oldest"}).to_string();
    let receiver = std::thread::spawn(move || {
        let (mut socket, _) = receiver.accept().expect("a connection");
        BufReader::new(&socket)
            .read_line(&mut String::new())
            .expect("a request");
        socket
            .write_all(b"HTTP/1.1 410 Gone\r\ncontent-length: 0\r\n\r\n")
            .expect("written");
        // Closing it with unread input would reset the connection.
        socket
    });
    ctl(dir, &["api", "PUT", "/v1/webhooks/index", &webhook], 0);
    let deadline = Instant::now() + START;
    let summary = || {
        command(dir, &["events", "status"])
            .output()
            .expect("it runs")
            .stdout
    };
    while !String::from_utf8_lossy(&summary()).contains("disabled") {
        assert!(Instant::now() < deadline, "the webhook stays healthy");
        pause();
    }
    let (stdout, _) = ctl(dir, &["events", "status", "--json"], 1);
    let status: Value = serde_json::from_str(&stdout).expect("JSON");
    let webhook = &status["webhooks"][0];
    assert_eq!(
        json!([
            status["events"],
            webhook["state"],
            webhook["origin"],
            webhook["failures"]
        ]),
        json!([true, "disabled", origin, 1])
    );
    assert!(
        stdout.contains("status 410") && !stdout.contains("hidden"),
        "{stdout}"
    );
    metrics::check_webhooks(&processes(dir));
    receiver.join().expect("it has responded");
}

fn a_closed_pipe_ends_the_command_quietly(dir: &Path) {
    let mut tail = command(
        dir,
        &["events", "tail", "--since", "oldest", "--types", "message.*"],
    );
    let mut tail = tail
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut line = String::new();
    BufReader::new(tail.stdout.take().expect("a pipe"))
        .read_line(&mut line)
        .expect("a line");
    assert!(
        line.contains(" message.created group=town channel=hall message=1-1 by=ann "),
        "{line}"
    );
    assert!(
        line.ends_with(concat!(r#" text="one\n\u001b[2J""#, "\n")),
        "{line}"
    );
    let output = tail.wait_with_output().expect("it ends");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(output.stderr, b"following the events of the app \"demo\"\n");
}

fn the_stream_survives_its_node_and_resumes_at_the_cursor(dir: &Path) {
    let text =
        |line: &str| serde_json::from_str::<Value>(line).expect("JSON")["data"]["message"]["text"].clone();
    let args = ["events", "tail", "--types", "message.created", "--json"];
    let log = dir.join("tail.log");
    let mut tail = command(dir, &[&args[..], &["--since", "1h"]].concat());
    let mut tail =
        Running::start(tail.stderr(std::fs::File::create(&log).expect("a file"))).expect("it starts");
    tail.wait_for_line("{", START).expect("the first message");
    // The command connects to the first node of cluster.json.
    processes(dir)[0].signal(Signal::KILL);
    send(dir, "two");
    assert_eq!(text(&tail.wait_for_line("{", START).expect("an event")), "two");
    tail.signal(Signal::INT).expect("signalled");
    let (exit, rest) = tail.rest(START).expect("it ends");
    let stderr = std::fs::read_to_string(log).expect("its notes");
    assert!(
        exit.success() && rest.is_empty() && stderr.contains("retrying"),
        "{rest}{stderr}"
    );

    send(dir, "three");
    send(dir, "four");
    let resume = |since: &str, end: &str| ctl(dir, &[&args[..], &["--since", since, end]].concat(), 0);
    let (three, stderr) = resume(cursor(&stderr), "--limit=1");
    let (four, _) = resume(cursor(&stderr), "--no-follow");
    assert_eq!([text(&three), text(&four)], ["three", "four"]);
}

fn a_signal_ends_the_command_while_its_pipe_is_full(dir: &Path) {
    send(dir, &"x".repeat(100_000));
    let mut tail = command(dir, &["events", "tail", "--since", "oldest", "--json"]);
    let mut tail = tail.stdout(Stdio::piped()).spawn().expect("it starts");
    let mut stdout = tail.stdout.take().expect("a pipe");
    // This ends inside the long event, whose rest exceeds the pipe's buffer.
    stdout.read_exact(&mut vec![0; 20_000]).expect("events");
    kill_process(Pid::from_child(&tail), Signal::TERM).expect("signalled");
    let (exited, exit) = std::sync::mpsc::channel();
    std::thread::spawn(move || exited.send(tail.wait().expect("it ends").code()));
    assert_eq!(exit.recv_timeout(START), Ok(Some(3)));
}
