//! The durability audit: every acked write must be stored exactly once, at its acked position, with its original body.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use throng_raft_store::inspect::Replica;

use crate::ctl::Ctl;
use crate::ledger::{Acked, Ledger};
use crate::load::GROUP;
use crate::logs::ReplicaWrites;
use crate::process::Binary;

/// The maximum number of violations that an audit describes, not counting those from the ledger. Further lost and duplicated
/// writes are still counted.
const NAMED_MAX: usize = 20;

/// The result of an audit.
#[derive(Debug, Default)]
pub struct Audited {
    /// Acked writes that are missing or altered.
    pub lost: u64,
    /// Writes that were stored or acked more than once.
    pub doubled: u64,
    /// Descriptions of the first violations.
    pub violations: Vec<String>,
}

impl Audited {
    fn name(&mut self, text: String) {
        if self.violations.len() < NAMED_MAX {
            self.violations.push(text);
        }
    }

    fn lost(&mut self, text: String) {
        self.lost += 1;
        self.name(text);
    }
}

/// The audited fields of a line of `throng export`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Line {
    pub seq: u64,
    pub ts: u64,
    pub kind: String,
    pub sender: Option<String>,
    /// The idempotency key.
    pub client_id: Option<u64>,
    /// The SHA-256 of the body, in hex.
    pub hash: Option<String>,
}

/// Audits the exports of `channels`, which are in the ledger's order. Also moves the violations that the ledger has recorded
/// into the result.
pub fn exports(binary: &Binary, cluster: &Path, channels: &[String], ledger: &Ledger) -> Result<Audited> {
    let mut audited = Audited::default();
    for (channel, name) in channels.iter().enumerate() {
        let lines = export(binary, cluster, name)?;
        channel_log(&mut audited, name, &ledger.of(channel), &lines);
    }
    let (recorded, doubled) = ledger.take_violations();
    audited.doubled += doubled;
    audited.violations = [recorded, audited.violations].concat();
    Ok(audited)
}

/// The log of a channel of [`GROUP`] as `throng export` reads it from a quorum.
pub fn export(binary: &Binary, cluster: &Path, channel: &str) -> Result<Vec<Line>> {
    export_of(&Ctl::new(binary, cluster), GROUP, channel)
}

/// Like [`export`], for any group.
pub fn export_of(ctl: &Ctl, group: &str, channel: &str) -> Result<Vec<Line>> {
    let text = ctl.tool(&["export", "--group", group, "--channel", channel])?;
    let lines = text.lines().map(serde_json::from_str);
    lines.collect::<Result<_, _>>().context("reading an export")
}

/// Compares one channel's log with its acks.
fn channel_log(audited: &mut Audited, name: &str, acked: &BTreeMap<u64, Acked>, lines: &[Line]) {
    let mut seen = BTreeSet::new();
    let mut newest: BTreeMap<&str, u64> = BTreeMap::new();
    let (mut seq, mut ts) = (0, 0);
    for line in lines.iter().filter(|line| line.kind == "message") {
        if line.seq != seq + 1 || line.ts <= ts {
            audited.name(format!(
                "{name}: entry {} at {} follows entry {seq} at {ts}",
                line.seq, line.ts
            ));
        }
        (seq, ts) = (line.seq, line.ts);
        let sender = line.sender.as_deref().unwrap_or_default();
        let client_id = line.client_id.unwrap_or_default();
        if !seen.insert((sender, client_id)) {
            audited.doubled += 1;
            audited.name(format!("{name}: message {client_id} of {sender} is stored twice"));
        }
        // Each user sends sequentially, with ascending idempotency keys.
        let before = newest.insert(sender, client_id);
        if before.is_some_and(|before| before > client_id) {
            audited.name(format!(
                "{name}: message {client_id} of {sender} is stored after {before:?}"
            ));
        }
    }
    let stored: BTreeMap<u64, &Line> = lines
        .iter()
        .filter(|line| line.kind == "message")
        .map(|line| (line.seq, line))
        .collect();
    for ack in acked.values() {
        match stored.get(&ack.seq) {
            None => audited.lost(format!("{name}: {ack:?} is not stored")),
            Some(line) if !is_of(line, ack) => {
                audited.lost(format!("{name}: {ack:?} is stored as {line:?}"));
            }
            Some(_) => {}
        }
    }
}

/// A digest in the form of [`Line::hash`].
pub fn hex(digest: &[u8]) -> String {
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn is_of(line: &Line, ack: &Acked) -> bool {
    let hash = hex(&ack.hash);
    let sender = format!("user-{}", ack.sender);
    line.ts == ack.ts
        && line.client_id == Some(ack.client_id)
        && line.sender.as_deref() == Some(sender.as_str())
        && line.hash.as_deref() == Some(hash.as_str())
}

/// Audits the stores of stopped nodes: a majority must hold each acked write, either applied at its position or in the unapplied
/// tail of the Raft log.
pub fn replicas(nodes: &[Vec<Replica>], ledger: &Ledger) -> Result<Audited> {
    let numbers = ledger.numbers();
    let known: Vec<u64> = numbers.iter().copied().flatten().collect();
    let mut held: BTreeMap<u64, Vec<ReplicaWrites>> = BTreeMap::new();
    for replica in nodes.iter().flatten() {
        for (channel, of) in ReplicaWrites::of(replica, &known)? {
            held.entry(channel).or_default().push(of);
        }
    }
    let mut audited = Audited::default();
    for (channel, number) in numbers.iter().enumerate() {
        let Some(number) = number else { continue };
        let replicas = held.get(number).map(Vec::as_slice).unwrap_or_default();
        for ack in ledger.of(channel).values() {
            let count = replicas.iter().filter(|held| holds(held, ack)).count();
            if count * 2 <= nodes.len() {
                audited.lost(format!(
                    "channel {channel}: {ack:?} is held by {count} of {} replicas",
                    nodes.len()
                ));
            }
        }
    }
    Ok(audited)
}

fn holds(held: &ReplicaWrites, ack: &Acked) -> bool {
    let matches = |key: u64, body: &[u8]| key == ack.client_id && Sha256::digest(body)[..] == ack.hash;
    match held.placed.get(&ack.seq) {
        Some((key, body)) => matches(*key, body),
        None => {
            let mut same = held.logged.range((ack.client_id, bytes::Bytes::new())..);
            same.next().is_some_and(|(key, body)| matches(*key, body))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ack(client_id: u64, seq: u64) -> Acked {
        Acked {
            sender: 0,
            client_id,
            seq,
            ts: seq * 10,
            hash: Sha256::digest(client_id.to_be_bytes()).into(),
        }
    }

    fn line(client_id: u64, seq: u64) -> Line {
        let hash = Sha256::digest(client_id.to_be_bytes());
        Line {
            seq,
            ts: seq * 10,
            kind: "message".to_owned(),
            sender: Some("user-0".to_owned()),
            client_id: Some(client_id),
            hash: Some(hash.iter().map(|byte| format!("{byte:02x}")).collect()),
        }
    }

    fn audit(acked: &[Acked], lines: &[Line]) -> Audited {
        let acked = acked.iter().map(|ack| (ack.seq, *ack)).collect();
        let mut audited = Audited::default();
        channel_log(&mut audited, "c", &acked, lines);
        audited
    }

    #[test]
    fn a_log_with_all_acked_messages_and_an_unacked_one_passes() {
        let audited = audit(&[ack(1, 1), ack(3, 3)], &[line(1, 1), line(2, 2), line(3, 3)]);
        assert_eq!((audited.lost, audited.doubled), (0, 0));
        assert_eq!(audited.violations, Vec::<String>::new());
    }

    #[test]
    fn a_missing_or_altered_message_counts_as_lost() {
        assert_eq!(audit(&[ack(1, 1)], &[]).lost, 1);
        let mut other_body = line(1, 1);
        other_body.hash = line(2, 1).hash;
        let mut other_time = line(1, 1);
        other_time.ts += 1;
        let mut other_sender = line(1, 1);
        other_sender.sender = Some("user-1".to_owned());
        for stored in [line(2, 1), other_body, other_time, other_sender] {
            assert_eq!(
                audit(&[ack(1, 1)], std::slice::from_ref(&stored)).lost,
                1,
                "{stored:?}"
            );
        }
    }

    #[test]
    fn duplicates_gaps_and_reordering_are_detected() {
        let doubled = audit(&[], &[line(1, 1), line(1, 2)]);
        assert_eq!(doubled.doubled, 1);
        assert!(!audit(&[], &[line(1, 1), line(2, 3)]).violations.is_empty());
        assert!(!audit(&[], &[line(2, 1), line(1, 2)]).violations.is_empty());
    }

    #[test]
    fn a_replica_holds_a_write_at_its_seq_or_in_its_unapplied_log() {
        let body = bytes::Bytes::copy_from_slice(&7_u64.to_be_bytes());
        let mut held = ReplicaWrites::default();
        assert!(!holds(&held, &ack(7, 1)));
        held.logged.insert((7, body.clone()));
        assert!(holds(&held, &ack(7, 1)));
        held.placed.insert(1, (6, body.clone()));
        assert!(!holds(&held, &ack(7, 1)), "another message has its position");
        held.placed.insert(1, (7, body));
        assert!(holds(&held, &ack(7, 1)));
    }
}
