//! A newcomer's first run: `throng up` in a git checkout, and next to other programs that take its ports.

use std::io::Write as _;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::Signal;
use throng_cluster::process::Running;

use crate::support::{Cluster, Finished};
use crate::{START, throng, up};

/// How long a stop may take on a busy machine.
const STOP: Duration = Duration::from_secs(60);

/// Creates a git repository in a directory with a space in its name.
fn checkout(parent: &Path) -> PathBuf {
    let dir = parent.join("my checkout");
    std::fs::create_dir(&dir).expect("made");
    git(&dir, &["init", "--quiet"]);
    dir
}

fn git(dir: &Path, args: &[&str]) -> String {
    Finished::of(Command::new("git").args(args).current_dir(dir)).ok()
}

/// Starts `throng` in a working directory.
fn started_in(dir: &Path, args: &[&str]) -> Running {
    let mut command = Command::new(throng().path());
    command.args(args).current_dir(dir);
    Running::start(&mut command).expect("it starts")
}

fn stop(running: &mut Running) {
    running.signal(Signal::TERM).expect("signalled");
    assert!(running.wait(STOP).expect("it ends").success());
}

#[test]
fn the_command_that_up_prints_runs_verbatim_and_git_ignores_the_data() {
    if !throng_tools::has("git") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let checkout = checkout(dir.path());
    let mut up = started_in(&checkout, &["up", "--core-nodes", "1"]);
    up.wait_for_line("Talk to it", START).expect("up serves");
    let line = up.wait_for_line("  ", START).expect("a command");
    let mut chat = Command::new("sh")
        .args(["-c", &line])
        .current_dir(&checkout)
        .stdin(Stdio::piped())
        .spawn()
        .expect("a shell");
    let mut typed = chat.stdin.take().expect("a pipe");
    typed.write_all(b"good morning\n").expect("written");
    drop(typed);
    assert!(chat.wait().expect("it ends").success(), "{line}");
    let log = Cluster::at(checkout.join("throng-data")).export("lobby", "general");
    assert_eq!(log.lines().count(), 1, "the typed line is in the channel: {log}");
    assert_eq!(git(&checkout, &["status", "--porcelain"]), "");
    stop(&mut up);
}

#[test]
fn up_chooses_a_new_port_if_its_previous_one_is_taken() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::at(dir.path());
    let edge = || {
        cluster.file()["edges"][0]
            .as_str()
            .expect("an address")
            .to_owned()
    };
    stop(&mut up(dir.path(), 1));
    let before = edge();
    let _other = UdpSocket::bind(&before).expect("the port is free");
    let _again = up(dir.path(), 1);
    assert_ne!(edge(), before);
    // The cluster responds.
    let export = cluster.run(&["export", "--group=none", "--channel=none"]);
    export.fails("unknown");
}
