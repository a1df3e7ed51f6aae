//! Golden bytes of everything that is stored: a command, record, delivery and grant of each kind, at each level.
//!
//! `core/state/golden/LEVEL.txt` has the lines that the level introduced or encodes differently from its predecessor. A line of a released
//! level never changes.

mod bans;
mod capped;
pub mod commands;
mod deliveries;
mod devices;
mod diffusion;
mod erasure;
mod events;
mod files;
mod inbox;
mod invitations;
mod moderation;
mod names;
mod notifications;
mod profiles;
mod push;
mod rate_limits;
mod reactions;
mod records;
mod recovery;
mod reports;
mod specs;
mod suspensions;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use throng_protocol::cluster::Grant;
use throng_protocol::model::ClusterVersion;
use throng_state::Command;
use throng_state::format::RECORDS;
use throng_state::outbox::Delivery;
use throng_state::testing::MapView;

use crate::decoding::shards_at;

/// Encoded samples by name.
type Written = BTreeMap<String, Bytes>;

fn written(level: ClusterVersion) -> Written {
    let commands = commands::all();
    let commands = commands
        .iter()
        .map(|(name, command)| (name, command.encode(level)));
    let deliveries = deliveries::all();
    let deliveries = deliveries
        .iter()
        .map(|(name, delivery)| (name, delivery.encode(level)));
    let mut written: Written = records::all(level)
        .into_iter()
        .map(|(name, record)| (format!("record {name}"), record))
        .collect();
    written.extend(commands.map(|(name, bytes)| (format!("command {name}"), bytes)));
    written.extend(deliveries.map(|(name, bytes)| (format!("delivery {name}"), bytes)));
    written.insert("grant".to_owned(), Grant::write(&values::claims(), level));
    let restricted = Grant::write_with_reactions(&values::claims(), &values::allowed_reactions());
    written.insert("grant with reactions".to_owned(), restricted);
    written.extend(state_hashes(level));
    written
}

/// A hash of all records that a fixed log leaves in a shard of each plane. It also pins computed values that no sample
/// covers, such as the message hashes in idempotency records.
fn state_hashes(level: ClusterVersion) -> Written {
    let hash = |shard: &MapView| {
        let mut hash = Sha256::new();
        for part in shard
            .records
            .iter()
            .flat_map(|(key, value)| [&key[..], &value[..]])
        {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
        Bytes::copy_from_slice(&hash.finalize())
    };
    let shards = shards_at(level);
    let shards = shards.iter();
    shards
        .map(|shard| (format!("what a log leaves, {:?}", shard.plane), hash(shard)))
        .collect()
}

fn file(level: u16) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("golden/{level}.txt"))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("written");
        text
    })
}

/// Parses a golden file into hex strings by name.
fn lines(text: &str) -> BTreeMap<&str, &str> {
    text.lines().filter_map(|line| line.split_once(": ")).collect()
}

/// Compares a level's encodings with its golden file, or with the previous level's where the file has no line.
fn check(level: ClusterVersion, before: &Written) -> Written {
    let path = file(level.number());
    let text = fs::read_to_string(&path).unwrap_or_default();
    let mut golden = lines(&text);
    let (mut wrong, mut new) = (String::new(), String::new());
    let mut written = written(level);
    if level < ClusterVersion::NEWEST {
        // A released level lacks the samples that were added later.
        written.retain(|name, _| golden.contains_key(&**name) || before.contains_key(name));
    }
    for (name, bytes) in &written {
        let text = hex(bytes);
        match golden.remove(&**name) {
            Some(known) if known == text => {}
            Some(known) => writeln!(wrong, "{name}\n  was {known}\n  is  {text}").expect("written"),
            None if before.get(name) == Some(bytes) => {}
            None => writeln!(new, "{name}: {text}").expect("written"),
        }
    }
    assert!(
        wrong.is_empty(),
        "level {level} encodes these differently from existing data directories:\n{wrong}\
         A released encoding must not change. Give the new one its own version: see core/state/src/format.rs."
    );
    assert!(
        golden.is_empty(),
        "these have no sample any more, but existing data directories contain them: {golden:?}"
    );
    assert!(
        new.is_empty(),
        "{} lacks lines for encodings that are new or changed at level {level}. \
         If the level was released, this breaks compatibility: see core/state/src/format.rs. If not, add:\n{new}",
        path.display()
    );
    written
}

#[test]
fn stored_encodings_match_the_golden_bytes() {
    let mut before = Written::new();
    for level in ClusterVersion::all() {
        before = check(level, &before);
    }
}

/// Fails if a type has a field of the newest level and no version for it in the table of `format.rs`. Records are checked in `records::of`.
#[test]
fn the_newest_level_stores_every_field() {
    for (name, command) in commands::all() {
        assert_eq!(
            Command::decode(&command.encode(ClusterVersion::NEWEST)),
            Ok(command),
            "{name}"
        );
    }
    for (name, delivery) in deliveries::all() {
        assert_eq!(
            Delivery::decode(&delivery.encode(ClusterVersion::NEWEST)),
            Ok(delivery),
            "{name}"
        );
    }
    let claims = Grant::write(&values::claims(), ClusterVersion::NEWEST);
    let grant = Grant {
        key_id: 1,
        claims,
        seal: [0; 32],
    };
    assert_eq!(grant.read(), Ok(values::claims()));
    assert_eq!(grant.allowed_reactions(), Ok(None));
    let claims = Grant::write_with_reactions(&values::claims(), &values::allowed_reactions());
    let grant = Grant { claims, ..grant };
    assert_eq!(grant.read(), Ok(values::claims()));
    assert_eq!(grant.allowed_reactions(), Ok(Some(values::allowed_reactions())));
}

#[test]
fn every_record_type_has_golden_bytes() {
    let written = written(ClusterVersion::NEWEST);
    let types: BTreeSet<&str> = written.keys().filter_map(|name| name.split(' ').nth(1)).collect();
    for record in RECORDS {
        assert!(
            types.contains(records::label(record)),
            "add a {record} to core/state/tests/state/golden/records.rs"
        );
    }
}
