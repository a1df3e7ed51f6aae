//! Graceful shutdown: a whole cluster stops without delay, and a single node first hands over its leaderships.

use std::path::Path;

use rustix::process::Signal;

use crate::observed::processes;
use crate::support::until;
use crate::{START, up};

/// Parses a core node's last handover from its log: the numbers of shards handed over, of shards led, and of leadership offers made.
fn handed_over(dir: &Path, node: &str) -> Option<(usize, usize, usize)> {
    let log = std::fs::read_to_string(dir.join(format!("logs/{node}.log"))).expect("a log");
    let line = log
        .lines()
        .rfind(|line| line.contains("shards were handed over"))?;
    let number = |before: &str| {
        let rest = &line[line.find(before)? + before.len()..];
        let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        rest[..digits].parse().ok()
    };
    let handed = line.split(" of ").next()?.rsplit(' ').next()?.parse().ok()?;
    Some((handed, number(" of ")?, number("offers=")?))
}

#[test]
fn a_whole_cluster_stops_without_retrying_handovers() {
    let dir = tempfile::tempdir().expect("a directory");
    // The order in which the nodes stop varies.
    for _ in 0..3 {
        let mut system = up(dir.path(), 1);
        system.signal(Signal::INT).expect("signalled");
        let status = system.wait(START).expect("it ends");
        assert!(status.success(), "{status}");
        for node in ["core-1", "core-2", "core-3"] {
            let (_, led, offers) = handed_over(dir.path(), node).expect("a line");
            // A node should offer each shard at most once to each other node, including shards taken over from a node that has just
            // stopped. The offers determine the shutdown time: the node waits at least 250 ms for each one that goes unanswered.
            assert!(
                offers <= 2 * 15,
                "{node} led {led} shards and made {offers} offers"
            );
        }
    }
}

#[test]
fn a_node_that_stops_alone_hands_its_shards_over_first() {
    let dir = tempfile::tempdir().expect("a directory");
    let _system = up(dir.path(), 1);
    let all = processes(dir.path());
    for process in &all {
        process.await_ready(200, START);
    }
    let leader = all.iter().find(|process| process.leads() > Some(0));
    let leader = leader.expect("some node leads");
    leader.signal(Signal::TERM);
    let logged = until(|| handed_over(dir.path(), &leader.name), Option::is_some);
    let (handed, led, _) = logged.expect("a line");
    assert!(
        led > 0 && handed == led,
        "{handed} of {led} shards were handed over"
    );
}
