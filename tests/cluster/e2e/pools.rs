//! `throng up --pool` and `throng ctl pools`: the life of a pool, and bad input.

use serde_json::json;

use crate::support::{Cluster, run};
use crate::{SERVES, START, throng};

#[test]
fn conflicting_flags_of_up_are_refused_before_anything_is_created() {
    let dir = tempfile::tempdir().expect("a directory");
    for (flags, reason) in [
        ("--planes apart --core-nodes 3", "needs 9 core nodes, not 3"),
        ("--planes apart --replicas 5", "too few for 5 replicas"),
        ("--pool gold --core-nodes 2", "at least 3 core nodes outside"),
        ("--pool=", "invalid value"),
    ] {
        let args = ["up", "--dir", dir.path().to_str().expect("UTF-8")];
        run(args.into_iter().chain(flags.split(' '))).prints(2, reason);
    }
    assert_eq!(dir.path().read_dir().expect("readable").count(), 0);
}

#[test]
fn a_pool_is_assigned_unassigned_and_dissolved() {
    let dir = tempfile::tempdir().expect("a directory");
    let args = "up --pool gold --session-shards 1 --dir".split(' ');
    let mut up = throng()
        .start(args.chain(dir.path().to_str()))
        .expect("up starts");
    up.wait_for_line(SERVES, START).expect("up serves");
    let cluster = Cluster::at(dir.path());
    let json = |command: &str| cluster.change(&format!("{command} --json")).json();
    let text = |command| cluster.change(command).stdout;

    let plan = json("pools assign gold --app demo --dry-run");
    assert_eq!(
        plan["pools"][0]["tenants"],
        json!([{"app": "demo", "group": null}])
    );
    let listed = cluster.ctl_until("pools list --json", |list| list.json()["warnings"] == json!([]));
    let gold =
        json!({"pool": "gold", "nodes": [4, 5, 6], "shards": [104], "open_shards": [104], "tenants": []});
    assert_eq!(listed.json()["pools"], json!([gold]));
    assert!(text("pools assign gold --app demo").contains("go to pool gold; existing channels stay"));
    assert!(text("pools unassign --app demo --group town").contains("go to pool gold"));
    for (command, reason) in [
        ("pools assign silver --app demo", "no pool silver, only gold"),
        ("shards add --message 1 --pool silver", "no pool silver"),
        ("pools assign gold --app nobody", "no app nobody"),
        ("shards close 104", "last open message shard of pool gold"),
        ("node remove 6 --force", "pool gold would have 2"),
        ("shards balance --replicas 5", "plane would have 3"),
        ("pools dissolve gold", "still assigned to app demo"),
    ] {
        // During an election the refusal has another reason.
        cluster.ctl_until(command, |output| {
            assert_eq!(output.code, Some(2), "{output}");
            output.stderr.contains(reason)
        });
    }

    assert!(text("pools unassign --app demo").contains("go to the shared shards"));
    assert_eq!(json("pools dissolve gold")["pools"][0]["shards"], json!([]));
    for command in ["status --json", "node list --json"] {
        cluster.ctl_until(command, |output| {
            let report = output.json();
            report["nodes"][5]["pool"] == "gold"
                && report["warnings"].to_string().contains("replicas of shard 104")
        });
    }
}
