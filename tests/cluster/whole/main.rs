//! The system as its users run it: whole processes, real disks, real kills.

mod access;
mod apps;
mod back_end;
mod backup;
mod balancer;
mod by_hand;
mod call_order;
mod changes;
mod channels;
mod chat;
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
mod first_day;
mod gathered_backup;
mod hangup;
mod hidden;
mod import_faults;
mod inbox;
mod large_groups;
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
mod rate_limits;
mod readiness;
mod recover;
mod refresh;
mod removals;
mod replays;
mod restarts;
mod retention;
mod roles;
mod row_requests;
mod screen;
mod server_api;
mod shards;
mod signals;
mod site;
mod slow_link;
mod stale_rows;
mod stopping;
mod targets;
mod titles;
mod tokens;
mod unread;
mod user;
mod web;

use std::path::Path;
use std::time::Duration;

use throng_cluster::process::{Binary, Running};

/// The longest test by far. Tests start in the order of their names, and this one is first so that the others run beside it.
#[test]
fn a_browser_runs_the_web_app_at_desktop_and_phone_width() {
    web::test_the_app();
}

/// The binary that cargo built for these tests.
fn throng() -> Binary {
    Binary::new(env!("CARGO_BIN_EXE_throng"))
}

/// How long a system may take to come up on a busy machine.
const START: Duration = Duration::from_secs(90);

/// How the line begins by which `throng up` says that it serves.
const SERVES: &str = "Talk to it";

/// `throng up` on a folder, serving. It has few session shards, to save CPU time.
fn up(dir: &Path, edges: u8) -> Running {
    let dir = dir.display().to_string();
    let mut up = throng()
        .start([
            "up",
            "--dir",
            &dir,
            "--edges",
            &edges.to_string(),
            "--session-shards",
            "2",
        ])
        .expect("up starts");
    up.wait_for_line(SERVES, START).expect("up serves");
    up
}
