//! How nodes handle environment variables, and addresses that are in use.

use std::ffi::{OsStr, OsString};
use std::net::TcpListener;
use std::os::unix::ffi::OsStringExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use throng_cluster::process::Running;

use crate::support::{self, Finished, run};
use crate::{START, throng};

/// Runs a node that fails to start, with one environment variable. Returns its exit code and stderr.
fn refused(args: &[&OsStr], (name, value): (&str, OsString)) -> (Option<i32>, String) {
    let mut command = Command::new(throng().path());
    let done = Finished::of(command.args(args).stdin(Stdio::null()).env(name, value));
    (done.code, done.stderr)
}

/// The example configuration of `kind`, with its data under `dir`.
fn example(dir: &Path, kind: &str) -> String {
    support::example(kind).replace("throng-data", &dir.join("data").display().to_string())
}

#[test]
fn a_non_utf_8_variable_is_an_error_only_if_it_is_a_setting() {
    let dir = tempfile::tempdir().expect("a directory");
    let latin = || OsString::from_vec(b"Jos\xe9".to_vec());
    for (kind, prefix) in [("core", "THRONG_CORE"), ("gateway", "THRONG_GATEWAY")] {
        let config = dir.path().join("config.toml");
        std::fs::write(&config, example(dir.path(), kind)).expect("written");
        // With an unknown id, the node exits before it opens anything.
        let args = ["core", "--config", "", "--id", "99"].map(OsStr::new);
        let args = [OsStr::new(kind), args[1], config.as_os_str(), args[3], args[4]];
        let (code, printed) = refused(&args, ("GREETING", latin()));
        assert!(code == Some(2) && printed.contains("`id` is 99"), "{printed}");
        let name = format!("{prefix}_CLUSTER");
        let golden = format!(
            "error: the value of `cluster` is not UTF-8\n   at: environment variable {name}\n next: write it in UTF-8, or \
             unset the variable\n"
        );
        assert_eq!(refused(&args, (&name, latin())), (Some(2), golden));
        let (_, printed) = refused(&args, (&format!("{prefix}_CLUSTR"), "town".into()));
        assert!(printed.contains(&format!("did you mean {name}?")), "{printed}");
        let (_, printed) = refused(&args, (&format!("{prefix}_PORT_7101_UDP"), "town".into()));
        assert!(!printed.contains("did you mean"), "{printed}");
    }
}

#[test]
fn up_ignores_node_variables_and_writes_only_to_its_directory() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("x {id}");
    let mut command = Command::new(throng().path());
    command.args(["up", "--core-nodes", "1", "--dir"]).arg(&data);
    command
        .env("THRONG_CORE_ID", "2")
        .env("THRONG_CORE_DATA", dir.path());
    let mut up = Running::start(&mut command).expect("up starts");
    up.wait_for_line("Talk to it", START).expect("up serves");
    assert!(data.join("core-1/store").is_dir());
    let made = std::fs::read_dir(dir.path()).expect("a directory").count();
    assert_eq!(made, 1, "nothing is created outside the directory");
}

#[test]
fn an_address_in_use_is_reported_with_its_protocol_and_key() {
    let dir = tempfile::tempdir().expect("a directory");
    let held = TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken = held.local_addr().expect("bound").to_string();
    let config = dir.path().join("config.toml");
    for (kind, key, others) in [
        ("core", "nodes.observe", ["127.0.0.1:7101", "127.0.0.1:7401"]),
        ("core", "nodes.server_api", ["127.0.0.1:7101", "127.0.0.1:7201"]),
        ("gateway", "edges.observe", ["127.0.0.1:7443", "127.0.0.1:7443"]),
    ] {
        let example = example(dir.path(), kind);
        let free = |text: String, addr: &str| text.replacen(addr, "127.0.0.1:0", 1);
        let text = others.into_iter().fold(example, free);
        let (_, name) = key.split_once('.').expect("a list and a key");
        let line = text.lines().find(|line| line.starts_with(name)).expect("a line");
        std::fs::write(&config, text.replace(line, &format!("{name} = \"{taken}\""))).expect("written");
        let args = [kind, "--config", &config.display().to_string()];
        let printed = run(args).exits(3).stderr;
        let golden = format!(
            "error: the address is in use by another process\n   at: TCP {taken} ({key})\n next: stop that process, or \
             set this key to another address\n"
        );

        assert!(printed.ends_with(&golden), "{printed}");
    }
}
