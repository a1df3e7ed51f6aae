//! `throng ctl events` against a running system, and the metrics of its webhooks.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use throng_cluster::process::Running;

use crate::observed::processes;
use crate::support::{Cluster, TempCluster};
use crate::{START, metrics};

fn send(cluster: &Cluster, text: &str) {
    let message = json!({"sender": "ann", "text": text});
    cluster.api("POST", "groups/town/channels/hall/messages", message);
}

fn cursor(stderr: &str) -> &str {
    let cursor = stderr
        .lines()
        .find_map(|line| line.strip_prefix("resume with --since "));
    cursor.unwrap_or_else(|| panic!("no cursor: {stderr}"))
}

#[test]
fn an_operator_follows_the_stream_through_a_failover_and_finds_a_disabled_webhook() {
    let cluster = &TempCluster::up(1);
    cluster.ctl("events tail").prints(3, "`throng ctl events enable`");
    cluster.ctl("events enable").ok();
    cluster.create_hall("town", "ann");
    send(cluster, "one\n\u{1b}[2J");
    cluster.ctl("events status").ok();
    a_disabled_webhook_is_reported(cluster);
    a_closed_pipe_ends_the_command_quietly(cluster);
    cluster.ctl("events tail --since c1_damaged").prints(2, "damaged");
    the_stream_survives_its_node_and_resumes_at_the_cursor(cluster);
    a_signal_ends_the_command_while_its_pipe_is_full(cluster);
}

fn a_disabled_webhook_is_reported(cluster: &Cluster) {
    let receiver = TcpListener::bind("127.0.0.1:0").expect("a port");
    let origin = format!("http://{}", receiver.local_addr().expect("an address"));
    let webhook = json!({"url": format!("{origin}/hidden"), "since": "oldest"});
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
    cluster.api("PUT", "webhooks/index", webhook);
    cluster.ctl_until("events status", |status| status.stdout.contains("disabled"));
    let status = cluster.ctl("events status --json").exits(1);
    let (stdout, status) = (&status.stdout, status.json());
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
    metrics::check_webhooks(&processes(&cluster.dir));
    receiver.join().expect("it has responded");
}

fn a_closed_pipe_ends_the_command_quietly(cluster: &Cluster) {
    let mut tail = cluster.command(&[
        "ctl",
        "events",
        "tail",
        "--since",
        "oldest",
        "--types",
        "message.*",
    ]);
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

fn the_stream_survives_its_node_and_resumes_at_the_cursor(cluster: &Cluster) {
    let text =
        |line: &str| serde_json::from_str::<Value>(line).expect("JSON")["data"]["message"]["text"].clone();
    let args = ["ctl", "events", "tail", "--types", "message.created", "--json"];
    let log = cluster.dir.join("tail.log");
    let mut tail = cluster.command(&[&args[..], &["--since", "1h"]].concat());
    let mut tail =
        Running::start(tail.stderr(std::fs::File::create(&log).expect("a file"))).expect("it starts");
    tail.wait_for_line("{", START).expect("the first message");
    // The command connects to the first node of cluster.json.
    processes(&cluster.dir)[0].signal(Signal::KILL);
    send(cluster, "two");
    assert_eq!(text(&tail.wait_for_line("{", START).expect("an event")), "two");
    tail.signal(Signal::INT).expect("signalled");
    let (exit, rest) = tail.rest(START).expect("it ends");
    let stderr = std::fs::read_to_string(log).expect("its notes");
    assert!(
        exit.success() && rest.is_empty() && stderr.contains("retrying"),
        "{rest}{stderr}"
    );

    send(cluster, "three");
    send(cluster, "four");
    let resume = |since: &str, end| {
        cluster
            .run(&[&args[..], &["--since", since, end]].concat())
            .exits(0)
    };
    let three = resume(cursor(&stderr), "--limit=1");
    let four = resume(cursor(&three.stderr), "--no-follow");
    assert_eq!([text(&three.stdout), text(&four.stdout)], ["three", "four"]);
}

fn a_signal_ends_the_command_while_its_pipe_is_full(cluster: &Cluster) {
    send(cluster, &"x".repeat(100_000));
    let mut tail = cluster.command(&["ctl", "events", "tail", "--since", "oldest", "--json"]);
    let mut tail = tail.stdout(Stdio::piped()).spawn().expect("it starts");
    let mut stdout = tail.stdout.take().expect("a pipe");
    // This ends inside the long event, whose rest exceeds the pipe's buffer.
    stdout.read_exact(&mut vec![0; 20_000]).expect("events");
    kill_process(Pid::from_child(&tail), Signal::TERM).expect("signalled");
    let (exited, exit) = std::sync::mpsc::channel();
    std::thread::spawn(move || exited.send(tail.wait().expect("it ends").code()));
    assert_eq!(exit.recv_timeout(START), Ok(Some(3)));
}
