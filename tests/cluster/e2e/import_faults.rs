//! Faults during `throng ctl members import`: a deleted group, killed leaders and full disks.
//!
//! A rate limit on joins keeps each import running until its fault has occurred. Stdin cannot pace it, because the import sorts a
//! million rows before its first request.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use throng_cluster::ctl::Ctl;
use throng_cluster::status::{Status, await_whole};
use throng_cluster::system::{CORES, Shape, System};
use tokio::process::Child;
use tokio::time::{interval, timeout};

use crate::{START, throng};

/// An import of this many users takes about a minute under [`JOIN_RATE`], which leaves time for slow restarts.
const USERS: u64 = 60_000;
const JOIN_RATE: &str = "1000/s";

/// The number of new members that a fault waits for: two requests.
const PROGRESS: u64 = 1_000;

const CREATOR: &str = "ann";

/// The only management shard, which holds all groups and users.
const MANAGEMENT: u32 = 1;

const SHAPE: Shape = Shape {
    edges: 1,
    regions: 0,
    management: 1,
    message: 1,
    snapshot_every: 20_000,
    log_keep: 2_000,
    settings: "",
};

/// The input, in sorted order.
fn users() -> Vec<String> {
    (0..USERS).map(|n| format!("user-{n:05}")).collect()
}

fn await_replicas(system: &System) -> Status {
    await_whole(system.binary(), &system.cluster(), START).expect("all replicas catch up")
}

async fn start_with_limit(dir: &Path) -> (System, Ctl) {
    let system = System::start(&throng(), dir, 1, SHAPE).await.expect("it starts");
    let ctl = Ctl::of(&system);
    let set = [
        "limits", "set", "--scope", "group", "--kind", "join", "--rate", JOIN_RATE,
    ];
    ctl.run(&set).await.expect("the limit is set");
    // A node enforces a limit once it has applied it.
    await_replicas(&system);
    (system, ctl)
}

async fn remove_limit(ctl: &Ctl) {
    let removed = ctl.run(&["limits", "remove", "--all"]).await;
    removed.expect("the limit is removed");
}

async fn start_import(ctl: &Ctl, group: &str, patience: &str) -> Child {
    ctl.create_group(group, CREATOR).await.expect("a group");
    let file = ctl.write_users(&users()).expect("a file");
    let import = [
        "members",
        "import",
        &file,
        "--group",
        group,
        "--patience",
        patience,
        "--json",
    ];
    ctl.spawn(&import).expect("the import starts")
}

/// The number of members other than the creator.
async fn imported(ctl: &Ctl, group: &str) -> u64 {
    let path = format!("/v1/groups/{group}");
    let info = ctl.json(&["api", "GET", &path]).await.expect("the group");
    info["members"].as_u64().expect("a count") - 1
}

/// Waits until the import has added more members, and returns their total. The import must be incomplete.
async fn await_progress(ctl: &Ctl, group: &str) -> u64 {
    let goal = imported(ctl, group).await + PROGRESS;
    let polls = async {
        let mut ticks = interval(Duration::from_millis(100));
        loop {
            ticks.tick().await;
            let count = imported(ctl, group).await;
            assert!(count < USERS, "the import ended before the fault");
            if count >= goal {
                return count;
            }
        }
    };
    timeout(START, polls).await.expect("the import makes progress")
}

/// Checks the exit code, and returns stdout and stderr.
async fn await_exit(import: Child, code: i32) -> (String, String) {
    let output = timeout(START, import.wait_with_output()).await;
    let output = output.expect("the import ends").expect("its output");
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    (text(output.stdout), text(output.stderr))
}

fn sum_of_rows(report: &Value) -> u64 {
    let count = |field: &str| report[field].as_u64().expect("a count");
    count("joined") + count("unchanged")
}

async fn assert_export_equals_input(ctl: &Ctl, group: &str) {
    let exported = ctl.export(group).await.expect("an export");
    let expected = [vec![CREATOR.to_owned()], users()].concat();
    let difference = exported.iter().zip(&expected).find(|(one, other)| one != other);
    assert_eq!((exported.len(), difference), (expected.len(), None));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_stops_at_a_deleted_group_and_survives_two_leader_kills() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let (mut system, ctl) = start_with_limit(dir.path()).await;

    let import = start_import(&ctl, "deleted", "2m").await;
    await_progress(&ctl, "deleted").await;
    let deleted = ctl.run(&["api", "DELETE", "/v1/groups/deleted"]).await;
    deleted.expect("the group is deleted");
    let (report, error) = await_exit(import, 3).await;
    assert_eq!(report, "");
    assert!(
        error.contains("group_unknown") && error.contains("or was deleted"),
        "{error}"
    );
    let gone = ctl.export("deleted").await.expect_err("the group stays deleted");
    assert!(gone.to_string().contains("group_unknown"), "{gone}");

    let mut import = start_import(&ctl, "fans", "2m").await;
    for _ in 0..2 {
        let leader = await_replicas(&system).leader(MANAGEMENT).expect("a leader");
        let leader = usize::try_from(leader).expect("a node");
        await_progress(&ctl, "fans").await;
        system.kill_core(leader).expect("killed");
        assert_eq!(
            import.try_wait().expect("its state"),
            None,
            "the import has ended"
        );
        system.spawn_core(leader).expect("restarted");
        system.await_core(leader).expect("it serves");
    }
    await_replicas(&system);
    remove_limit(&ctl).await;
    let (report, _) = await_exit(import, 0).await;
    let report: Value = serde_json::from_str(&report).expect("JSON");
    // The users of a request whose response was lost count as unchanged.
    assert_eq!(sum_of_rows(&report), USERS, "{report}");
    assert_export_equals_input(&ctl, "fans").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_reports_full_disks_and_a_rerun_completes_it() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let (mut system, ctl) = start_with_limit(dir.path()).await;
    // Longer than a request waits for the rate limit. A core node retries for 10 s, so the import gives up after two attempts.
    let import = start_import(&ctl, "fans", "18s").await;
    let visible = await_progress(&ctl, "fans").await;
    for disk in &system.disks {
        disk.fill().expect("filled");
    }
    let (report, error) = await_exit(import, 3).await;
    assert_eq!(report, "");
    assert!(error.contains("No space"), "{error}");
    let note = error.split_once("stopped after adding at least ");
    let acked = note.and_then(|(_, rest)| rest.split(' ').next()?.parse::<u64>().ok());
    let acked = acked.unwrap_or_else(|| panic!("no count of added members: {error}"));

    // A store stops for good after a failed commit.
    system.kill_all().expect("killed");
    for id in 1..=CORES {
        system.disks[id - 1].free().expect("freed");
        system.spawn_core(id).expect("restarted");
    }
    system.await_cores().expect("they serve");
    await_replicas(&system);
    let kept = imported(&ctl, "fans").await;
    assert!(
        (acked.max(visible)..USERS).contains(&kept),
        "{kept} members are left, of {acked} acked and {visible} visible ones"
    );

    remove_limit(&ctl).await;
    let rerun = ctl.import("fans", &users()).await.expect("the rerun completes");
    assert_eq!(sum_of_rows(&rerun), USERS, "{rerun}");
    assert!(rerun["unchanged"].as_u64() >= Some(kept), "{rerun}");
    assert_export_equals_input(&ctl, "fans").await;
}
