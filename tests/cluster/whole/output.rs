//! What becomes of a command whose output goes nowhere.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use throng_cluster::process::Running;

use crate::{START, throng};

/// Runs a command with its stdout given.
fn into(stdout: impl Into<Stdio>, args: &[&str]) -> Output {
    let mut command = Command::new(throng().path());
    let command = command.args(args).stdin(Stdio::null()).stdout(stdout);
    command.stderr(Stdio::piped()).output().expect("it runs")
}

/// A disk without room.
fn full() -> File {
    File::options()
        .write(true)
        .open("/dev/full")
        .expect("a device that is always full")
}

/// A pipe whose reader has gone.
fn closed() -> Stdio {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    writer.into()
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// A system of one core node.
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
fn output_that_cannot_be_written_is_a_failure_and_a_reader_that_has_gone_is_none() {
    for args in [
        &["--help"][..],
        &["--version"],
        &["help", "up"],
        &["config", "core"],
    ] {
        let output = into(full(), args);
        assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(3), LOST));
        let output = into(closed(), args);
        assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(0), ""));
    }
}

#[test]
fn every_command_says_that_its_output_is_lost_and_no_key_stays_that_nobody_has_seen() {
    let dir = tempfile::tempdir().expect("a folder");
    let _system = small(dir.path());
    let dir = dir.path().display().to_string();
    let channel = ["--group", "town", "--channel", "hall"];
    let made = ["/v1/groups/town", "/v1/groups/town/channels/hall"];
    for (path, body) in made.into_iter().zip([Some(r#"{"creator": "ann"}"#), None]) {
        let args = ["ctl", "api", "--cluster", &dir, "PUT", path];
        let output = throng().run(args.into_iter().chain(body)).expect("it runs");
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    }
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
        let output = into(full(), args);
        assert_eq!(output.status.code(), Some(3), "{args:?}: {}", stderr(&output));
        assert!(stderr(&output).ends_with(LOST), "{args:?}: {}", stderr(&output));
        let output = into(closed(), args);
        assert_eq!(output.status.code(), Some(0), "{args:?}: {}", stderr(&output));
        assert!(
            !stderr(&output).contains("error"),
            "{args:?}: {}",
            stderr(&output)
        );
    }
    for nowhere in [full().into(), closed()] {
        let output = into(nowhere, &["ctl", "api-key", "add", "--cluster", &dir, "billing"]);
        let told = stderr(&output);
        assert_eq!(output.status.code(), Some(3), "{told}");
        assert!(
            told.starts_with("error: the key could not be printed, so it was removed: "),
            "{told}"
        );
        let keys = throng().run(["ctl", "api-key", "list", "--cluster", &dir]);
        assert_eq!(keys.expect("it runs").stdout, b"up\n");
    }
    for nowhere in [">&-", ">/dev/null"] {
        let script = format!("exec \"$@\" {nowhere}");
        let output = Command::new("sh")
            .args(["-c", &script, "sh"])
            .arg(throng().path())
            .args(["ctl", "api-key", "add", "--cluster", &dir, "billing"])
            .output()
            .expect("it runs");
        assert_eq!(output.status.code(), Some(2), "{nowhere}: {}", stderr(&output));
        let keys = throng().run(["ctl", "api-key", "list", "--cluster", &dir]);
        assert_eq!(keys.expect("it runs").stdout, b"up\n", "{nowhere}");
    }
}
