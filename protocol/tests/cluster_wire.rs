//! Golden bytes of the cluster wire: every request, reply and event, for each wire version from 10 on.
//!
//! `protocol/golden/wire-N.txt` has the messages that version N introduced or encodes differently from its predecessor. A line of a
//! released version never changes. `THRONG_WRITE_GOLDEN=1` rewrites the file of the newest version, unless it is sealed.

#![expect(clippy::unwrap_used, reason = "tests fail by panicking")]

mod audit;
mod bans;
mod capped;
mod event_stream;
mod events;
mod exercise;
mod files;
mod import;
mod inbox;
mod invitations;
mod moderation;
mod names;
mod notifications;
mod profiles;
mod push;
mod push_options;
mod rate_limits;
mod reactions;
mod receipts;
mod recovery;
mod replies;
mod reports;
mod requests;
mod sample;
mod search;
mod shards;
mod slow_log;
mod specs;
mod suspensions;
mod threads;
mod values;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use throng_protocol::cluster::{NEWEST_VERSION, VERSIONS};

use sample::Samples;

/// The oldest version with a golden file. The unit tests of `cluster/wire8` cover the first release.
const OLDEST: u16 = 10;

fn path(version: u16) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("golden/wire-{version}.txt"))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The lines that the file of `version` must have, given the encodings of the version before it.
fn changes(now: &BTreeMap<String, String>, before: &BTreeMap<String, String>) -> String {
    let changed = now.iter().filter(|(name, hex)| before.get(*name) != Some(hex));
    changed.fold(String::new(), |mut text, (name, hex)| {
        writeln!(text, "{name}: {hex}").expect("writing to a string");
        text
    })
}

fn samples(version: u16) -> Samples {
    let mut samples = Samples::at(version);
    requests::add(&mut samples);
    replies::add(&mut samples);
    capped::add(&mut samples);
    bans::add(&mut samples);
    profiles::add(&mut samples);
    notifications::add(&mut samples);
    push::add(&mut samples);
    rate_limits::add(&mut samples);
    moderation::add(&mut samples);
    shards::add(&mut samples);
    recovery::add(&mut samples);
    reports::add(&mut samples);
    reactions::add(&mut samples);
    receipts::add(&mut samples);
    threads::add(&mut samples);
    files::add(&mut samples);
    search::add(&mut samples);
    import::add(&mut samples);
    audit::add(&mut samples);
    inbox::add(&mut samples);
    events::add(&mut samples);
    event_stream::add(&mut samples);
    suspensions::add(&mut samples);
    invitations::add(&mut samples);
    names::add(&mut samples);
    samples
}

#[test]
fn every_message_matches_its_golden_bytes() {
    let mut before = BTreeMap::new();
    for &version in VERSIONS.iter().rev().filter(|version| **version >= OLDEST) {
        let (encoded, requests) = samples(version).finish();
        let mut now: BTreeMap<_, _> = encoded
            .into_iter()
            .map(|(name, bytes)| (name, hex(&bytes)))
            .collect();
        if version == NEWEST_VERSION && std::env::var_os("THRONG_WRITE_GOLDEN").is_some() {
            let seals = include_str!("../../tests/released-golden.sha256");
            assert!(
                !seals.contains(&format!("protocol/golden/wire-{version}.txt")),
                "wire {version} is released: see \"After a release\" in docs/internals/versioning.md"
            );
            fs::write(path(version), changes(&now, &before)).unwrap();
        }
        let golden = fs::read_to_string(path(version)).unwrap();
        if version != NEWEST_VERSION {
            // A released version lacks the samples that were added later. A new kind of request must not be encodable for it at all.
            let is_released = |name: &String| {
                before.contains_key(name) || golden.lines().any(|line| line.starts_with(&format!("{name}: ")))
            };
            let unreleased: Vec<_> = requests
                .iter()
                .filter(|name| name.ends_with(" 1") && !is_released(name))
                .collect();
            assert!(
                unreleased.is_empty(),
                "wire {version} lacks {unreleased:?}: see `Request::spec`"
            );
            now.retain(|name, _| is_released(name));
        }
        let actual = changes(&now, &before);
        let only_in = |one: &str, other: &str| {
            let lines = one.lines().filter(|line| !other.lines().any(|of| of == *line));
            lines.collect::<Vec<_>>().join("\n")
        };
        assert!(
            actual == golden,
            "wire {version} differs from {}. A released version must not change; see docs/internals/versioning.md.\n\
             expected:\n{}\nencoded:\n{}",
            path(version).display(),
            only_in(&golden, &actual),
            only_in(&actual, &golden),
        );
        before = now;
    }
}
