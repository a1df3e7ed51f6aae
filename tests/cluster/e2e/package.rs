//! The Debian package, used without root privileges, and its systemd units.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use throng_cluster::process::Running;

use crate::support::Finished;
use crate::{SERVES, START, throng};

/// The uid and gid of the user `nobody`.
const NOBODY: u32 = 65_534;

fn run(command: &mut Command) -> String {
    Finished::of(command).ok()
}

/// Builds and extracts the package. Returns the root of its files.
fn installed(dir: &Path) -> PathBuf {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/package.sh");
    let built = run(Command::new(script)
        // The default compression level takes several times as long.
        .env("DPKG_DEB_COMPRESSOR_LEVEL", "1")
        .arg("--binary")
        .arg(throng().path())
        .arg("--out")
        .arg(dir));
    let package = built
        .lines()
        .find(|line| line.ends_with(".deb"))
        .expect("a package");
    let depends = run(Command::new("dpkg-deb").args(["--field", package, "Depends"]));
    assert!(depends.contains("ca-certificates"), "{depends}");
    let root = dir.join("root");
    run(Command::new("dpkg-deb").arg("--extract").arg(package).arg(&root));
    if throng().path().with_file_name("throng-conformance").exists() {
        run(Command::new(root.join("usr/bin/throng-conformance")).arg("list"));
    } else {
        throng_tools::left_out("throng-conformance is not built");
    }
    root
}

/// Makes `nobody` the owner of a directory. Returns `false` if that is impossible; the current user then runs the package.
fn give_to_nobody(home: &Path) -> bool {
    let may_enter = |dir: &Path| fs::metadata(dir).is_ok_and(|found| found.permissions().mode() & 0o001 != 0);
    rustix::process::geteuid().is_root()
        && home.ancestors().all(may_enter)
        && chown(home, Some(NOBODY), Some(NOBODY)).is_ok()
}

/// A command of the packaged binary, run as `nobody` if `is_nobody`.
fn unprivileged(root: &Path, is_nobody: bool, args: &[&str]) -> Command {
    let program = root.join("usr/bin/throng");
    let mut command = if is_nobody {
        let mut command = Command::new("setpriv");
        let id = NOBODY.to_string();
        command
            .args(["--reuid", &id, "--regid", &id, "--clear-groups"])
            .arg(program);
        command
    } else {
        Command::new(program)
    };
    command.args(args);
    command
}

#[test]
fn an_unprivileged_user_runs_a_cluster_and_chats_with_the_package() {
    if !["dpkg-deb", "setpriv"].into_iter().all(throng_tools::has) {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).expect("others may enter");
    let root = installed(dir.path());
    for file in [
        "etc/throng/core.toml",
        "usr/share/throng/convert/slack.py",
        "usr/lib/systemd/system/throng-core@.service",
        "usr/lib/systemd/system/throng-edge@.service",
        "usr/share/bash-completion/completions/throng",
        "usr/share/man/man1/throng-ctl-status.1.gz",
        "usr/share/throng/grafana.json",
    ] {
        assert!(root.join(file).is_file(), "{file}");
    }

    // The paths are absolute, so the configuration works from any working directory.
    let config = fs::read_to_string(root.join("etc/throng/core.toml")).expect("a configuration");
    for setting in [
        "data = \"/var/lib/throng/core-{id}\"",
        "development_ca = \"/var/lib/throng/tls\"",
    ] {
        assert!(config.contains(setting), "{config}");
    }

    let edges = fs::read_to_string(root.join("etc/throng/gateway.toml")).expect("a configuration");
    let on_443 = |line: &&str| line.starts_with("web_socket = ") && line.ends_with(":443\"");
    assert_eq!(edges.lines().filter(on_443).count(), 2, "{edges}");

    let home = dir.path().join("home");
    fs::create_dir(&home).expect("made");
    let is_nobody = give_to_nobody(&home);
    let mut up = unprivileged(&root, is_nobody, &["up", "--core-nodes", "1"]);
    let mut up = Running::start(up.current_dir(&home)).expect("up starts");
    up.wait_for_line(SERVES, START).expect("up serves");
    let at = [
        "--cluster",
        "throng-data",
        "--group",
        "lobby",
        "--channel",
        "general",
    ];
    let lines = dir.path().join("lines");
    fs::write(&lines, "good morning\n").expect("written");
    let mut chat = unprivileged(&root, is_nobody, &["chat", "--user", "ann"]);
    run(chat
        .args(at)
        .current_dir(&home)
        .stdin(fs::File::open(lines).expect("opened")));
    let stored = run(unprivileged(&root, is_nobody, &["export"])
        .args(at)
        .current_dir(&home));
    let one = stored.lines().count() == 1 && stored.contains("\"sender\":\"ann\"");
    assert!(one, "{stored}");
}

#[test]
fn the_core_unit_lets_the_writer_thread_raise_its_priority() {
    let unit = include_str!("../../../deploy/systemd/throng-core@.service");
    let writer = include_str!("../../../raft-store/src/store/group_commit/thread.rs");
    let limit = unit.lines().find_map(|line| line.strip_prefix("LimitNICE="));
    let wanted = format!("const WRITER_NICE: i32 = {};", limit.expect("a limit"));
    assert!(writer.contains(&wanted), "the unit and the writer differ");
    // The usual hardening, `~@resources`, would forbid setpriority.
    assert!(!unit.lines().any(|line| line.starts_with("SystemCallFilter=")));
}

#[test]
fn the_systemd_units_pass_verification() {
    if !Path::new("/usr/bin/systemd-analyze").exists() {
        throng_tools::tell("systemd is not installed");
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let units = dir.path().join("etc/systemd/system");
    fs::create_dir_all(&units).expect("made");
    for name in ["throng-core@.service", "throng-edge@.service"] {
        let text = fs::read_to_string(
            Path::new(env!("CARGO_MANIFEST_DIR"))
                .join("deploy/systemd")
                .join(name),
        );
        let text = text.expect("a unit");
        let programs = text
            .lines()
            .filter_map(|line| line.strip_prefix("Exec")?.split_once('='));
        for (_, command) in programs {
            let program = command.split(' ').next();
            // Minimal systems may lack any other program.
            assert!(
                matches!(program, Some("/usr/bin/throng" | "/bin/sh")),
                "{command}"
            );
        }
        // `systemd-analyze` checks that the program exists, and throng is not installed on this machine.
        let text = text.replace("/usr/bin/throng", "/bin/true");
        let unit = units.join(name.replace('@', "@1"));
        fs::write(&unit, text).expect("written");
        let mut verify = Command::new("systemd-analyze");
        let printed = verify
            .args(["verify", "--man=no"])
            .arg(&unit)
            .output()
            .expect("it runs");
        // Ignore warnings about this machine's other units.
        let warnings = String::from_utf8_lossy(&printed.stderr)
            .lines()
            .filter(|line| line.contains("throng"))
            .map(str::to_owned)
            .collect::<Vec<_>>();
        assert!(
            printed.status.success() && warnings.is_empty(),
            "{name}: {warnings:?}"
        );
    }
}
