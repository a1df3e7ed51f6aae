//! `throng ctl members`: import, export and bulk removal.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::{throng, up};

/// Names that CSV, a spreadsheet or the import's clean-up could alter.
const AWKWARD: [&str; 7] = [
    "=1+1",
    "'=1+1",
    "'t Hooft",
    " padded ",
    "a,\"b\";c",
    "Total",
    "user",
];

/// Runs `throng ctl` in the directory of the cluster.
fn ctl(dir: &Path, line: &str, stdin: Stdio) -> Output {
    let mut command = Command::new(throng().path());
    command.current_dir(dir).stdin(stdin).arg("ctl");
    command.args(line.split('|')).arg("--cluster").arg(dir);
    command.output().expect("it runs")
}

fn parse(output: &Output, code: i32) -> Value {
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn api(dir: &Path, request: &str) -> Value {
    parse(&ctl(dir, &format!("api|{request}"), Stdio::null()), 0)
}

fn members(dir: &Path, line: &str, code: i32) -> Value {
    parse(&ctl(dir, &format!("members|{line}|--json"), Stdio::null()), code)
}

fn error(dir: &Path, line: &str, code: i32) -> String {
    let output = ctl(dir, &format!("members|{line}"), Stdio::null());
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    String::from_utf8(output.stderr).expect("text")
}

fn names(dir: &Path, group: &str) -> BTreeSet<String> {
    let line = format!("remove|--group|{group}|--joined-after|1d|--dry-run");
    serde_json::from_value(members(dir, &line, 0)["users"].take()).expect("names")
}

#[test]
fn members_are_imported_exported_and_removed_in_bulk() {
    let folder = tempfile::tempdir().expect("a directory");
    let dir = folder.path();
    let _system = up(dir, 1);
    api(dir, r#"PUT|/v1/groups/big|{"creator": "ann"}"#);
    api(dir, r#"PUT|/v1/groups/copy|{"creator": "ann"}"#);
    api(
        dir,
        &format!("POST|/v1/groups/big/members|{}", json!({ "users": AWKWARD })),
    );
    let page = api(dir, "GET|/v1/groups/big/members");
    let early = page["members"].as_array().expect("members").iter();
    // The creator has no join time.
    let joined = early.filter_map(|member| member["joined_at_ms"].as_u64());
    let before_raid = joined.max().expect("members");
    let regulars = names(dir, "big");
    assert!(
        AWKWARD.iter().all(|name| regulars.contains(*name)),
        "{regulars:?}"
    );

    import_a_raid(dir);

    assert_eq!(
        members(dir, "export|--group|big|--output|big.csv", 0)["members"],
        1_108
    );
    let csv = fs::read_to_string(dir.join("big.csv")).expect("an export");
    assert!(csv.contains("\n\"'=1+1\",") && !csv.contains("\"="), "{csv}");
    let stdin = File::open(dir.join("big.csv")).expect("an export");
    let copied = ctl(dir, "members|import|-|--group|copy|--json", stdin.into());
    assert_eq!(parse(&copied, 0)["joined"], 1_107);
    assert_eq!(names(dir, "copy"), names(dir, "big"));

    let remove = format!("remove|--group|big|--joined-after|{before_raid}");
    let dry = members(dir, &format!("{remove}|--dry-run"), 0);
    assert_eq!(dry["users"].as_array().map(Vec::len), Some(1_100));
    assert_eq!(members(dir, &remove, 0)["removed"], 1_100);
    assert_eq!(members(dir, &remove, 0)["matched"], 0);
    assert_eq!(names(dir, "big"), regulars);

    let future = error(dir, "remove|--group|big|--joined-after|2999-01-01 00:00 UTC", 0);
    assert!(future.contains("in the future"), "{future}");
    let all = members(dir, "remove|--group|big|--joined-after|1999-01-01 00:00 UTC", 0);
    assert_eq!(all["removed"], AWKWARD.len());
    interrupt_an_import(dir);

    let cutoff = "2001-02-03 04:05:06.789 UTC";
    let line = format!("members|remove|--group|big|--joined-after|{cutoff}");
    let output = ctl(dir, &line, Stdio::null());
    assert!(
        String::from_utf8_lossy(&output.stdout).contains(cutoff),
        "{output:?}"
    );

    fs::write(
        dir.join("sum.csv"),
        "user,age\nann,1\n#N/A,2\n=\"007\",2\nuser,age\nTotal,3\n",
    )
    .expect("written");
    for file in ["sum.csv", "sum.refused.csv"] {
        assert_eq!(
            members(dir, &format!("import|{file}|--group|big"), 1)["refused"],
            4
        );
    }
}

fn interrupt_an_import(dir: &Path) {
    let mut import = Command::new(throng().path());
    import.args(["ctl", "members", "import", "-", "--group", "big", "--cluster"]);
    import
        .arg(dir)
        .current_dir(dir)
        .stdin(Stdio::piped())
        .stderr(Stdio::piped());
    let mut import = import.spawn().expect("it runs");
    let mut stdin = import.stdin.take().expect("a pipe");
    // More than a pipe holds: the write returns only once the import reads, so its signal handler is installed.
    let rows = format!("user\n{}", "bob\n".repeat(100_000));
    stdin.write_all(rows.as_bytes()).expect("written");
    kill_process(Pid::from_child(&import), Signal::INT).expect("signalled");
    let output = import.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("incomplete"),
        "{output:?}"
    );
}

/// Adds 1,100 users from a file with a title, a duplicate and two invalid names.
fn import_a_raid(dir: &Path) {
    let rows: Vec<String> = (0..1_100).map(|n| format!("{n};raider-{n}\r\n")).collect();
    let (rows, long) = (rows.concat(), format!("={}", "x".repeat(64)));
    let file =
        format!("\u{feff}Report;\r\n\r\nNo;User\r\n1;{long}\r\n2;(erased user)\r\n3;raider-7\r\n{rows}");
    fs::write(dir.join("raid.csv"), &file).expect("written");
    let unknown = error(dir, "import|raid.csv|--group|nowhere", 3);
    assert!(unknown.contains("group_unknown"), "{unknown}");
    let clash = error(dir, "import|raid.csv|--group|big|--refused|./raid.csv", 2);
    assert!(clash.contains("overwrite the input"), "{clash}");

    let first = members(dir, "import|raid.csv|--group|big", 1);
    let expected = json!({
        "group": "big", "joined": 1_100, "unchanged": 1, "refused": 2, "refused_file": "raid.refused.csv",
    });
    assert_eq!(first, expected);
    let refused = fs::read_to_string(dir.join("raid.refused.csv")).expect("refused rows");
    assert!(
        refused.contains(&format!("\"'{long}\",\"4\",\"a name has at most 64 bytes")),
        "{refused}"
    );
    assert!(refused.contains("\"(erased user)\",\"5\","), "{refused}");

    let again = members(dir, "import|raid.csv|--group|big", 1);
    assert_eq!(
        (&again["joined"], &again["unchanged"]),
        (&json!(0), &json!(1_101))
    );
    assert_eq!(fs::read_to_string(dir.join("raid.csv")).expect("the input"), file);
}
