//! End-to-end tests of the binary, with real processes, disks and kills.

mod access;
mod advice;
mod apps;
mod back_end;
mod backup;
mod balancer;
mod by_hand;
mod call_order;
mod changes;
mod chat;
mod cleanup;
mod clocks;
mod config_check;
mod crashes;
mod damage;
mod direct_chats;
mod disks;
mod environment;
mod erasure;
mod errors;
mod events;
mod events_ctl;
mod fallback;
mod files;
mod first_day;
mod gathered_backup;
mod hangup;
mod history;
mod import_faults;
mod inbox;
mod invitations;
mod large_groups;
mod later_imports;
mod leaders;
mod limits;
mod listing;
mod managed_lists;
mod members;
mod memberships;
mod mentions;
mod message_options;
mod metrics;
mod monitoring;
mod names;
mod nodes;
mod notifications;
mod observed;
mod offline;
mod output;
mod own_reactions;
mod pacing;
mod package;
mod pages;
mod phone;
mod policies;
mod pool_outage;
mod pools;
mod profiles;
mod push;
mod python;
mod raid;
mod rate_limits;
mod reactions;
mod readiness;
mod receipts;
mod recover;
mod refresh;
mod removals;
mod replays;
mod restarts;
mod roles;
mod row_requests;
mod screen;
mod search;
mod segments;
mod server_api;
mod shard_loss;
mod shards;
mod signals;
mod site;
mod slow_link;
mod split_restore;
mod stale_rows;
mod stopping;
mod support;
mod targets;
mod titles;
mod tokens;
mod unread;
mod user;
mod web;
mod why;
mod word_lists;

use std::path::Path;
use std::time::Duration;

use throng_cluster::process::{Binary, Running, SERVES};

/// The binary that cargo built for these tests.
fn throng() -> Binary {
    Binary::new(env!("CARGO_BIN_EXE_throng"))
}

/// How long a cluster may take to start on a busy machine.
const START: Duration = Duration::from_secs(90);

/// Sleeps between two polls. A polling loop without this pause would take a CPU core away from the system under test.
fn pause() {
    std::thread::sleep(Duration::from_millis(100));
}

/// An election timeout that outlasts the stalls of a busy machine. It delays neither a new cluster's first election nor a
/// leadership transfer; only a failover takes longer, 5 to 6 s.
const STEADY_ELECTION_MS: u64 = 2_000;

/// An example configuration with [`STEADY_ELECTION_MS`].
fn steady(example: String) -> String {
    let (min, max) = (STEADY_ELECTION_MS, STEADY_ELECTION_MS * 3 / 2);
    let changed = example
        .replace(
            "\nelection_min_ms = 400\n",
            &format!("\nelection_min_ms = {min}\n"),
        )
        .replace(
            "\nelection_max_ms = 600\n",
            &format!("\nelection_max_ms = {max}\n"),
        );
    assert_eq!(changed != example, example.contains("[timings]"), "{example}");
    changed
}

/// Starts `throng up` on a directory, and waits until it serves. A new cluster gets [`STEADY_ELECTION_MS`], so that it keeps its
/// leaders. A restart needs elections, and so keeps the default timeouts.
fn up(dir: &Path, edges: u8) -> Running {
    match dir.join("layout.json").exists() {
        true => up_for_failover(dir, edges),
        false => up_with(dir, edges, &[&format!("--election-min-ms={STEADY_ELECTION_MS}")]),
    }
}

/// [`up`] with the default election timeouts, for a test that waits for failovers.
fn up_for_failover(dir: &Path, edges: u8) -> Running {
    up_with(dir, edges, &[])
}

/// A new cluster like that of [`up`], which indexes its messages.
fn up_with_search(dir: &Path) -> Running {
    let election = format!("--election-min-ms={STEADY_ELECTION_MS}");
    let flags = ["--edges=1", "--session-shards=2", &election];
    throng().up_with_search(dir, &flags).expect("up serves")
}

fn up_with(dir: &Path, edges: u8, flags: &[&str]) -> Running {
    // Few session shards save CPU time.
    let size = ["--edges", &edges.to_string(), "--session-shards", "2"];
    let flags = [&size, flags].concat();
    throng().up(dir, &flags).expect("up serves")
}
