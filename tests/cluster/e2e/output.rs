//! Commands whose stdout is full, closed or discarded.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

use throng_cluster::process::Running;

use crate::support::{Cluster, Finished};
use crate::{START, throng};

/// Runs `throng` with this stdout.
fn into(stdout: impl Into<Stdio>, args: &[&str]) -> Finished {
    let mut command = Command::new(throng().path());
    Finished::of(command.args(args).stdin(Stdio::null()).stdout(stdout))
}

/// A file on which every write fails with `ENOSPC`.
fn full() -> File {
    File::options()
        .write(true)
        .open("/dev/full")
        .expect("a device that is always full")
}

/// A pipe whose read end is closed.
fn closed() -> Stdio {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    writer.into()
}

/// Starts a cluster with one core node.
fn small(dir: &Path) -> Running {
    let dir = dir.display().to_string();
    let args = ["up", "--dir", &dir, "--core-nodes", "1"];
    let mut up = throng().start(args).expect("up starts");
    up.wait_for_line("Talk to it", START).expect("up serves");
    up
}

const LOST: &str = "error: the output could not be written: No space left on device (os error 28)\n   at: stdout\n \
                    next: redirect it to a writable destination; only the output was lost\n";

#[test]
fn unwritable_output_is_an_error_but_a_closed_pipe_is_not() {
    for args in [
        &["--help"][..],
        &["--version"],
        &["help", "up"],
        &["config", "core"],
    ] {
        assert_eq!(into(full(), args).exits(3).stderr, LOST);
        assert_eq!(into(closed(), args).exits(0).stderr, "");
    }
}

#[test]
fn commands_report_lost_output_and_an_unprinted_api_key_is_removed() {
    let dir = tempfile::tempdir().expect("a directory");
    let _system = small(dir.path());
    let (cluster, dir) = (Cluster::at(dir.path()), dir.path().display().to_string());
    let channel = ["--group", "town", "--channel", "hall"];
    cluster.create_hall("town", "ann");
    let post = [
        "POST",
        "/v1/groups/town/channels/hall/messages",
        r#"{"text": "hi"}"#,
    ];
    let commands = [
        [&["token", "--cluster", &dir, "--user", "ann"][..]].concat(),
        [&["ctl", "api", "--cluster", &dir][..], &post].concat(),
        vec!["ctl", "status", "--cluster", &dir],
        vec!["ctl", "status", "--cluster", &dir, "--json"],
        vec!["ctl", "api-key", "list", "--cluster", &dir],
        [&["export", "--cluster", &dir][..], &channel].concat(),
        [&["chat", "--cluster", &dir, "--user", "ann"][..], &channel].concat(),
    ];
    for args in &commands {
        let lost = into(full(), args).exits(3);
        assert!(lost.stderr.ends_with(LOST), "{lost}");
        let unread = into(closed(), args).exits(0);
        assert!(!unread.stderr.contains("error"), "{unread}");
    }
    let add_key = ["ctl", "api-key", "add", "--cluster", &dir, "billing"];
    for nowhere in [full().into(), closed()] {
        let printed = into(nowhere, &add_key).exits(3).stderr;
        assert!(
            printed.starts_with("error: the key could not be printed, so it was removed: "),
            "{printed}"
        );
        assert_eq!(cluster.ctl("api-key list").stdout, "up\n");
    }
    for nowhere in [">&-", ">/dev/null"] {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec \"$@\" {nowhere}"), "sh"]);
        Finished::of(shell.arg(throng().path()).args(add_key)).exits(2);
        assert_eq!(cluster.ctl("api-key list").stdout, "up\n", "{nowhere}");
    }
}
