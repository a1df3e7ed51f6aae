//! Runs the examples of a page in one shell, in a temporary directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use throng_cluster::process::Running;

use super::page::{Example, Page};
use super::{ELSEWHERE, FILLED_IN, LEFT_OUT, shown};
use crate::{SERVES, throng};

/// How long all examples of a page may take, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(420);

/// The cluster directory that the pages use.
const DATA: &str = "throng-data";

/// The script prints this marker and the line number before each example.
const MARKER: &str = "@@@ ";

/// Runs before the first example. Commands get no input. Background processes are killed when this process closes the shell's stdin.
const PRELUDE: &str = r#"
exec 9<&0 </dev/null
observed() { grep -o '"observe": *"[^"]*"' throng-data/cluster.json | head -n 1 | cut -d '"' -f 4; }
# The first directory of PATH has a stub for python3.
example_relay() { example_server env PATH="${PATH#*:}" python3 docs/push-relay.py throng-data/push-relay.secret 0; }
example_receiver() { example_server "$EVENTS_PYTHON" docs/events-receiver.py webhook.json 0; }
example_server() {
    mkfifo "$STARTED/server"
    "$@" >"$STARTED/server" 2>>"$STARTED/errors" 9<&- &
    server=$!
    (cat <&9; kill -KILL "$server") >/dev/null 2>&1 &
    exec 3<"$STARTED/server"
    read -r url <&3
    cat <&3 >/dev/null 2>&1 &
    echo "$url"
}
"#;

/// A wrapper for `throng` that runs servers in the background. It drains their stdout, so that they never block on it.
const THRONG: &str = r#"#!/bin/sh
case "$1" in
up | core | gateway) ;;
*) exec "$BINARY" "$@" ;;
esac
fifo="$STARTED/$$"
mkfifo "$fifo"
"$BINARY" "$@" >"$fifo" 2>>"$STARTED/errors" </dev/null 9<&- &
node=$!
(cat <&9; kill -KILL "$node") >/dev/null 2>&1 &
exec 3<"$fifo"
[ "$1" = up ] && while read -r line <&3; do
    printf '%s\n' "$line"
    case "$line" in "$SERVES"*) ready=1; break ;; esac
done
if [ "$1" = up ] && [ -z "$ready" ]; then cat "$STARTED/errors" >&2; exit 1; fi
cat <&3 >/dev/null 2>&1 &
"#;

/// The part of the `cargo` stub that turns `cargo run -- …` into `throng …`.
const CARGO: &str = r#"
if [ "$1" = run ]; then
    shift
    while [ "$1" = --release ] || [ "$1" = --quiet ] || [ "$1" = -q ]; do shift; done
    if [ "$1" = -- ]; then shift; exec throng "$@"; fi
fi
"#;

/// Whether a page uses a cluster in `throng-data` without starting it.
pub fn needs_a_cluster(page: &Page) -> bool {
    let commands = commands_of(page);
    let has = |text: &str| commands.iter().any(|(_, commands, _)| commands.contains(text));
    has(DATA) && !has("throng up") && !has("-- up")
}

/// Runs a page's examples, and panics if one fails or its response differs from the page. `data` is the directory of the shared
/// cluster, for pages that need it.
pub fn run(root: &Path, page: &Page, data: Option<&Path>) {
    let dir = tempfile::tempdir().expect("a directory");
    let (here, started) = (dir.path().join("here"), dir.path().join("started"));
    let (commands, home) = (dir.path().join("commands"), dir.path().join("home"));
    for made in [&here, &started, &commands, &home] {
        fs::create_dir(made).expect("made");
    }
    install_stubs(&here, &commands);
    link_repository(root, &here);
    if let Some(data) = data.filter(|_| needs_a_cluster(page)) {
        symlink(data, here.join(DATA)).expect("linked");
    }
    let script = dir.path().join("page.sh");
    fs::write(&script, script_of(page)).expect("written");
    let errors = dir.path().join("errors");
    let path = std::env::var("PATH").unwrap_or_default();
    let mut shell = Command::new("sh");
    shell
        .args(["-e", "-x"])
        .arg(&script)
        .current_dir(&here)
        .env("PATH", format!("{}:{path}", commands.display()))
        .env("HOME", &home)
        // The system Python of macOS caches bytecode in the home directory.
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("BINARY", throng().path())
        .env("STARTED", &started)
        .env("SERVES", SERVES)
        .env("THRONG_CORE_SEARCH_TIMEOUT_MS", "20000")
        .env("EVENTS_PYTHON", crate::events::venv().join("bin/python3"))
        .stderr(File::create(&errors).expect("made"));
    let mut typed = Running::start(&mut shell).expect("a shell");
    let (status, printed) = typed.rest(PATIENCE).unwrap_or_else(|error| {
        panic!("{}: {error:#}\n{}", page.path, tail_of(&errors));
    });
    let answers = answers(&printed);
    let last = answers.keys().next_back().copied().unwrap_or_default();
    assert!(
        status.success(),
        "{}:{last}: the example fails ({status}). If it cannot run here, add it to a table in tests/cluster/e2e/pages.rs.\n{}",
        page.path,
        tail_of(&errors)
    );
    let installed: Vec<_> = fs::read_dir(&home).expect("readable").collect();
    assert!(
        installed.is_empty(),
        "{}: an example writes to the home directory: {installed:?}. Add the example to a table in tests/cluster/e2e/pages.rs.",
        page.path
    );
    // The responses of examples that run elsewhere are checked there.
    let typed: BTreeSet<usize> = commands_of(page).into_iter().map(|(line, ..)| line).collect();
    for example in page
        .examples
        .iter()
        .filter(|example| typed.contains(&example.line))
    {
        check(
            page,
            example,
            answers.get(&example.line).map_or("", String::as_str),
        );
    }
}

/// The blocks of a page that run here: each one's line number, its commands, and whether the page expects an error response.
fn commands_of(page: &Page) -> Vec<(usize, String, bool)> {
    let typed = |example: &&Example| {
        let elsewhere =
            |(path, text, _): &(&str, &str, &str)| page.path == *path && example.commands.contains(text);
        !ELSEWHERE.iter().any(elsewhere)
    };
    let all = page.examples.iter().filter(typed);
    let mut commands: Vec<(usize, String, bool)> = all
        .map(|example| {
            let refused = example
                .answer
                .as_deref()
                .is_some_and(|answer| answer.trim_start().starts_with("{\"error\""));
            (example.line, example.commands.clone(), refused)
        })
        .collect();
    for (open, filled) in FILLED_IN {
        for (_, commands, _) in &mut commands {
            *commands = commands.replace(open, filled);
        }
    }
    commands
}

/// The script of a page: its blocks in order, each after a marker with its line number.
fn script_of(page: &Page) -> String {
    let mut script = PRELUDE.to_owned();
    for (line, commands, refused) in commands_of(page) {
        // An expected error must not abort the script.
        let (before, after) = if refused {
            ("set +e\n", "\nset -e")
        } else {
            ("", "")
        };
        script += &format!("echo '{MARKER}{line}'\n{before}{commands}{after}\n");
    }
    script
}

/// Splits the script's stdout by example, keyed by line number.
fn answers(printed: &str) -> BTreeMap<usize, String> {
    let parts = printed.split(MARKER).skip(1);
    let part = |part: &str| {
        let (line, printed) = part.split_once('\n')?;
        Some((line.parse().ok()?, printed.to_owned()))
    };
    parts.filter_map(part).collect()
}

/// Compares the last JSON line of an example's output with the response that the page shows.
fn check(page: &Page, example: &Example, printed: &str) {
    let Some(answer) = &example.answer else { return };
    let shown = shown::read(answer);
    let json = |line: &str| serde_json::from_str::<Value>(line).ok();
    let last = printed
        .lines()
        .rev()
        .filter(|line| !line.trim().is_empty())
        .find_map(json);
    assert!(
        last.as_ref().is_some_and(|last| shown::is_match(&shown, last)),
        "{}:{}: the page shows\n{answer}\nand the answer is\n{printed}",
        page.path,
        example.line
    );
}

/// Installs the `throng` wrapper and a stub for each program in [`LEFT_OUT`]. A stub skips the listed commands, and fails on all others
/// except `cargo run -- …` ([`CARGO`]).
fn install_stubs(here: &Path, commands: &Path) {
    let mut written = BTreeMap::from([("throng", THRONG.to_owned())]);
    let names = LEFT_OUT
        .iter()
        .map(|(command, _)| command.split(' ').next().unwrap_or_default());
    for name in names.collect::<BTreeSet<_>>() {
        let of_name = LEFT_OUT
            .iter()
            .filter(|(command, _)| command.split(' ').next() == Some(name));
        let patterns: Vec<String> = of_name.map(|(command, _)| format!("'{command}'*")).collect();
        let own = if name == "cargo" { CARGO } else { "" };
        let script = format!(
            "#!/bin/sh\ncase \"{name} $*\" in {}) exit 0 ;; esac\n{own}\necho \"no table has an entry for: {name} $*\" >&2\nexit 1\n",
            patterns.join(" | ")
        );
        written.insert(name, script);
    }
    for (name, script) in written {
        let path = if name.contains('/') {
            here.join(name)
        } else {
            commands.join(name)
        };
        fs::create_dir_all(path.parent().expect("a directory")).expect("made");
        fs::write(&path, script).expect("written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("made a command");
    }
}

/// Symlinks the repository's top-level entries into `here`, except for build output, `.git`, cluster data and directories with a stub.
fn link_repository(root: &Path, here: &Path) {
    for entry in fs::read_dir(root).expect("readable") {
        let name = entry.expect("readable").file_name();
        let theirs = ["target", ".git", DATA].iter().any(|theirs| name == *theirs);
        if !theirs && !here.join(&name).exists() {
            symlink(root.join(&name), here.join(&name)).expect("linked");
        }
    }
}

/// The last 20 lines of a file, for failure messages.
fn tail_of(file: &Path) -> String {
    let text = fs::read(file).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(20)..].join("\n")
}
