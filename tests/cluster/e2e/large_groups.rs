//! `throng ctl members`: import, export and bulk removal.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::support::{Cluster, Finished, TempCluster};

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

/// `throng ctl members` in the directory of the cluster. The arguments are separated by `|`.
fn command(cluster: &Cluster, line: &str) -> Command {
    let mut command = cluster.command(&Vec::from_iter(
        ["ctl", "members"].into_iter().chain(line.split('|')),
    ));
    command.current_dir(&cluster.dir).stdin(Stdio::null());
    command
}

fn run(cluster: &Cluster, line: &str) -> Finished {
    Finished::of(&mut command(cluster, line))
}

fn members(cluster: &Cluster, line: &str, code: i32) -> Value {
    run(cluster, &format!("{line}|--json")).exits(code).json()
}

fn names(cluster: &Cluster, group: &str) -> BTreeSet<String> {
    let line = format!("remove|--group|{group}|--joined-after|1d|--dry-run");
    serde_json::from_value(members(cluster, &line, 0)["users"].take()).expect("names")
}

#[test]
fn members_are_imported_exported_and_removed_in_bulk() {
    let cluster = &TempCluster::up(1);
    cluster.api("PUT", "groups/big", json!({"creator": "ann"}));
    cluster.api("PUT", "groups/copy", json!({"creator": "ann"}));
    cluster.api("POST", "groups/big/members", json!({"users": AWKWARD}));
    let page = cluster.get("groups/big/members");
    let early = page["members"].as_array().expect("members").iter();
    // The creator has no join time.
    let joined = early.filter_map(|member| member["joined_at_ms"].as_u64());
    let before_raid = joined.max().expect("members");
    let regulars = names(cluster, "big");
    assert!(
        AWKWARD.iter().all(|name| regulars.contains(*name)),
        "{regulars:?}"
    );

    import_a_raid(cluster);

    assert_eq!(
        members(cluster, "export|--group|big|--output|big.csv", 0)["members"],
        1_108
    );
    let csv = fs::read_to_string(cluster.dir.join("big.csv")).expect("an export");
    assert!(csv.contains("\n\"'=1+1\",") && !csv.contains("\"="), "{csv}");
    let stdin = File::open(cluster.dir.join("big.csv")).expect("an export");
    let copied = Finished::of(command(cluster, "import|-|--group|copy|--json").stdin(stdin));
    assert_eq!(copied.exits(0).json()["joined"], 1_107);
    assert_eq!(names(cluster, "copy"), names(cluster, "big"));

    let remove = format!("remove|--group|big|--joined-after|{before_raid}");
    let dry = members(cluster, &format!("{remove}|--dry-run"), 0);
    assert_eq!(dry["users"].as_array().map(Vec::len), Some(1_100));
    assert_eq!(members(cluster, &remove, 0)["removed"], 1_100);
    assert_eq!(members(cluster, &remove, 0)["matched"], 0);
    assert_eq!(names(cluster, "big"), regulars);

    let future = run(cluster, "remove|--group|big|--joined-after|2999-01-01 00:00 UTC").exits(0);
    assert!(future.stderr.contains("in the future"), "{future}");
    let all = members(
        cluster,
        "remove|--group|big|--joined-after|1999-01-01 00:00 UTC",
        0,
    );
    assert_eq!(all["removed"], AWKWARD.len());
    interrupt_an_import(cluster);

    let cutoff = "2001-02-03 04:05:06.789 UTC";
    run(cluster, &format!("remove|--group|big|--joined-after|{cutoff}")).prints(0, cutoff);

    fs::write(
        cluster.dir.join("sum.csv"),
        "user,age\nann,1\n#N/A,2\n=\"007\",2\nuser,age\nTotal,3\n",
    )
    .expect("written");
    for file in ["sum.csv", "sum.refused.csv"] {
        assert_eq!(
            members(cluster, &format!("import|{file}|--group|big"), 1)["refused"],
            4
        );
    }
}

fn interrupt_an_import(cluster: &Cluster) {
    let mut import = command(cluster, "import|-|--group|big");
    import.stdin(Stdio::piped()).stderr(Stdio::piped());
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
fn import_a_raid(cluster: &Cluster) {
    let rows: Vec<String> = (0..1_100).map(|n| format!("{n};raider-{n}\r\n")).collect();
    let (rows, long) = (rows.concat(), format!("={}", "x".repeat(64)));
    let file =
        format!("\u{feff}Report;\r\n\r\nNo;User\r\n1;{long}\r\n2;(erased user)\r\n3;raider-7\r\n{rows}");
    fs::write(cluster.dir.join("raid.csv"), &file).expect("written");
    run(cluster, "import|raid.csv|--group|nowhere").prints(3, "group_unknown");
    run(cluster, "import|raid.csv|--group|big|--refused|./raid.csv").prints(2, "overwrite the input");

    let first = members(cluster, "import|raid.csv|--group|big", 1);
    let expected = json!({
        "group": "big", "joined": 1_100, "unchanged": 1, "banned": 0, "refused": 2, "refused_file": "raid.refused.csv",
    });
    assert_eq!(first, expected);
    let refused = fs::read_to_string(cluster.dir.join("raid.refused.csv")).expect("refused rows");
    assert!(
        refused.contains(&format!("\"'{long}\",\"4\",\"a name has at most 64 bytes")),
        "{refused}"
    );
    assert!(refused.contains("\"(erased user)\",\"5\","), "{refused}");

    let again = members(cluster, "import|raid.csv|--group|big", 1);
    assert_eq!(
        (&again["joined"], &again["unchanged"]),
        (&json!(0), &json!(1_101))
    );
    assert_eq!(
        fs::read_to_string(cluster.dir.join("raid.csv")).expect("the input"),
        file
    );
}
