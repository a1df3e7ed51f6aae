//! The report of a run, and the checks that judge its observations. They do no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use anyhow::{Result, ensure};
use serde::Serialize;
use serde_json::Value;
use throng_client::{Epoch, Position, Seq};

use super::plan::{PLANES, Plan, Source};
use crate::deployment::EDGES;
use crate::status::Status;

/// The result of a shard loss test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub seed: u64,
    /// Rounds that passed.
    pub rounds: usize,
    pub acked: usize,
    /// Missing messages that were acked by a shard that was not recovered, or that the survivor or the backup had.
    pub lost: usize,
    /// Missing acked messages that only the lost disks had, which is allowed.
    pub only_on_lost_disks: usize,
    /// Messages stored twice.
    pub doubled: usize,
    /// Positions that were used for two messages.
    pub reused: usize,
    /// Recovered shards by plane.
    pub planes: BTreeMap<&'static str, usize>,
    /// Rounds that recovered a shard from a backup.
    pub from_backup: usize,
    /// Rounds with both affected and unaffected channels.
    pub mixed_rounds: usize,
    /// Channels whose message or management shard was recovered, summed over the rounds.
    pub affected_channels: usize,
    /// The other channels, which kept their epoch, read positions and unread counts.
    pub unaffected_channels: usize,
    pub kicks_held: usize,
    pub erasures_held: usize,
    /// Old disks that returned and took no part in the recovered shards.
    pub returned_disks_refused: usize,
    /// Commands that were refused because they named a running node.
    pub refusals: usize,
    /// The coverage conditions that need more rounds than were requested.
    pub not_required: Vec<&'static str>,
    pub violations: Vec<String>,
    /// The duration of the run.
    pub wall_s: f64,
}

impl Report {
    /// Whether all rounds passed and met the coverage conditions.
    pub fn holds(&self, requested: usize) -> bool {
        self.rounds == requested
            && self.acked > 0
            && self.lost + self.doubled + self.reused == 0
            && self.violations.is_empty()
    }

    /// Counts a round that has passed.
    pub(super) fn count(&mut self, plan: &Plan, (affected, unaffected): (usize, usize)) {
        for (plane, ..) in plan.targets() {
            *self.planes.entry(plane).or_default() += 1;
        }
        self.from_backup += usize::from(plan.uses_backup());
        self.mixed_rounds += usize::from(affected > 0 && unaffected > 0);
        self.affected_channels += affected;
        self.unaffected_channels += unaffected;
        self.returned_disks_refused += plan.returning().len();
    }

    pub(super) fn check_coverage(&mut self, requested: usize) {
        for (condition, rounds, is_met) in [
            (
                "two rounds with affected and unaffected channels",
                2,
                self.mixed_rounds >= 2,
            ),
            ("a recovery of each plane", 3, self.planes.len() == PLANES.len()),
            ("a recovery from a backup", 3, self.from_backup > 0),
        ] {
            if requested < rounds {
                self.not_required.push(condition);
            } else if !is_met {
                self.violations.push(format!("the run lacks {condition}"));
            }
        }
    }
}

/// The clients' record of one channel. Its only sender uses the idempotency keys 1, 2, 3 and so on, one message at a time.
#[derive(Debug, Default, Clone)]
pub struct Record {
    /// The acked keys.
    pub acked: BTreeSet<u64>,
    /// The last key that each reader has received.
    pub received: [u64; EDGES],
    /// Each reader's read position at the start of the round.
    pub read: [Position; EDGES],
    /// The keys that neither the survivor nor the backup is known to have.
    pub at_risk: Range<u64>,
    /// The round's resets, gaps and refused sends, which only affected channels may have.
    pub disruptions: Vec<String>,
    keys: BTreeMap<Position, u64>,
    reused: Vec<String>,
}

/// The state of a channel, read after the ack of the key `newest`.
#[derive(Debug, Clone)]
pub struct Observed {
    pub newest: u64,
    pub epoch: Epoch,
    /// The sender's keys by seq.
    pub log: BTreeMap<Seq, u64>,
    /// For each reader: the read position, the last entry in the count, and the unread count.
    pub unread: Vec<(Position, Seq, u64)>,
}

impl Record {
    /// The last acked key; 0 before the first.
    pub fn newest(&self) -> u64 {
        self.acked.last().copied().unwrap_or(0)
    }

    /// Records the position of a message in an ack, a delivery or a page.
    pub fn place(&mut self, position: Position, key: u64) {
        if let Some(other) = self.keys.insert(position, key).filter(|other| *other != key) {
            self.reused
                .push(format!("{position:?} is message {other} and {key}"));
        }
    }

    /// Compares the channel with the record, and forgets the messages that were allowed to go missing.
    pub fn audit(&mut self, observed: &Observed, is_affected: bool, report: &mut Report) -> Result<()> {
        let (epoch, log) = (observed.epoch, &observed.log);
        for (&seq, &key) in log {
            self.place(Position { epoch, seq }, key);
        }
        let stored: BTreeSet<u64> = log.values().copied().collect();
        let missing = self.acked.range(..=observed.newest).copied();
        let missing = missing.filter(|key| !stored.contains(key));
        let (allowed, lost): (Vec<u64>, Vec<u64>) = missing.partition(|key| self.at_risk.contains(key));
        self.acked.retain(|key| !allowed.contains(key));
        report.only_on_lost_disks += allowed.len();
        report.lost += lost.len();
        report.doubled += log.len() - stored.len();
        report.reused += self.reused.len();
        ensure!(
            lost.is_empty(),
            "messages {lost:?} are lost; only {:?} were at risk",
            self.at_risk
        );
        ensure!(log.len() == stored.len(), "a message is stored twice: {log:?}");
        ensure!(self.reused.is_empty(), "positions are reused: {:?}", self.reused);
        ensure!(
            is_affected || self.disruptions.is_empty(),
            "it was disrupted: {:?}",
            self.disruptions
        );
        for (reader, (before, &(read, head, unread))) in self.read.iter().zip(&observed.unread).enumerate() {
            ensure!(
                is_affected || before.epoch == epoch,
                "{:?} became {epoch:?}",
                before.epoch
            );
            let recount = log.range(..=head).filter(|(seq, _)| **seq > before.seq).count() as u64;
            ensure!(
                before.epoch != epoch || (read, unread) == (*before, recount),
                "reader {reader} has {unread} unread after {read:?}, instead of {recount} after {before:?}"
            );
        }
        Ok(())
    }
}

/// Checks that the command's output names the planned shards and sources, and no less than a survivor has applied in `status`.
pub fn check_output(plan: &Plan, status: &Status, output: &Value) -> Result<()> {
    let shards = output["shards"].as_array().map_or(&[][..], Vec::as_slice);
    let targets = plan.targets();
    ensure!(
        shards.len() == targets.len(),
        "other shards are recovered: {output}"
    );
    for (_, id, source) in targets {
        let name = if source == Source::Backup {
            "backup"
        } else {
            "replica"
        };
        let survivor = status.shards.iter().find(|replica| replica.shard == id);
        let applied = survivor
            .filter(|_| source == Source::Replica)
            .map(|replica| replica.applied);
        let is_right = |shard: &Value| {
            shard["shard"] == id && shard["source"] == name && shard["applied"].as_u64() >= applied
        };
        ensure!(
            shards.iter().any(is_right),
            "shard {id} has the survivor {survivor:?}, but the command prints {output}"
        );
    }
    Ok(())
}

/// Checks that no returned node leads a recovered shard, and that its log has not grown, as it would under a leader of either
/// membership. `ends` has each shard's last index on the lost disks.
pub fn check_returned(nodes: &[usize], ends: &BTreeMap<u32, u64>, status: &Status) -> Result<()> {
    for replica in &status.shards {
        if nodes.contains(&(replica.node as usize))
            && let Some(&end) = ends.get(&replica.shard)
        {
            ensure!(
                replica.last_log <= end && replica.leader != Some(replica.node),
                "a lost replica leads, or its log has grown beyond index {end}: {replica:?}"
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::status::Replica;

    fn at(epoch: u32, seq: u64) -> Position {
        Position {
            epoch: Epoch(epoch),
            seq: Seq(seq),
        }
    }

    fn plan(round: usize) -> Plan {
        Plan {
            round,
            index: 0,
            victims: vec![1, 2],
            moves: Vec::new(),
        }
    }

    /// Audits a channel with three acked messages, of which the readers have read one, after a change.
    fn audit(is_affected: bool, change: fn(&mut Record, &mut Observed)) -> Result<Report> {
        let mut record = Record {
            read: [at(1, 1); EDGES],
            ..Record::default()
        };
        for key in 1..=3 {
            record.acked.insert(key);
            record.place(at(1, key), key);
        }
        let mut observed = Observed {
            newest: 3,
            epoch: Epoch(1),
            log: (1..=3).map(|key| (Seq(key), key)).collect(),
            unread: vec![(at(1, 1), Seq(3), 2); EDGES],
        };
        change(&mut record, &mut observed);
        let mut report = Report::default();
        record.audit(&observed, is_affected, &mut report).map(|()| report)
    }

    #[test]
    fn an_unaffected_channel_fails_on_any_change() {
        audit(false, |_, _| ()).unwrap();
        let error = |change| audit(false, change).unwrap_err().to_string();
        let fails = |text, change| assert!(error(change).contains(text), "{text}");
        fails("[3] are lost", |_, seen| _ = seen.log.pop_last());
        fails("twice", |_, seen| _ = seen.log.insert(Seq(4), 3));
        fails("became", |_, seen| seen.epoch = Epoch(2));
        fails("disrupted", |record, _| record.disruptions.push("reset".into()));
        fails("3 unread", |_, seen| seen.unread[1].2 = 3);
        fails("reader 0", |_, seen| seen.unread[0].0 = at(0, 0));
    }

    #[test]
    fn a_recovered_channel_may_only_lose_messages_at_risk_and_must_not_reuse_their_positions() {
        fn replace_last(record: &mut Record, seen: &mut Observed, epoch: Epoch, at_risk: Range<u64>) {
            (seen.epoch, record.at_risk) = (epoch, at_risk);
            seen.log.insert(Seq(3), 4);
        }
        let passed = audit(true, |record, seen| replace_last(record, seen, Epoch(2), 3..4));
        assert_eq!(passed.unwrap().only_on_lost_disks, 1);
        let lost = audit(true, |record, seen| replace_last(record, seen, Epoch(2), 4..4));
        assert!(lost.unwrap_err().to_string().contains("[3] are lost"));
        let reused = audit(true, |record, seen| replace_last(record, seen, Epoch(1), 3..4));
        assert!(reused.unwrap_err().to_string().contains("message 3 and 4"));
    }

    #[test]
    fn a_wrong_source_or_an_active_lost_replica_fails() {
        let replica = Replica {
            node: 3,
            shard: 101,
            leader: None,
            term: 1,
            last_log: 9,
            applied: 8,
        };
        let status = Status {
            shards: vec![replica],
            ..Status::default()
        };
        let accepts = |source: &str, applied: u64| {
            let output = json!({"shards": [{"shard": 101, "source": source, "applied": applied}]});
            check_output(&plan(1), &status, &output).is_ok()
        };
        assert!(accepts("replica", 8) && !accepts("replica", 7) && !accepts("backup", 8));
        let is_idle = |node, end| check_returned(&[node], &[(101, end)].into(), &status).is_ok();
        assert!(is_idle(3, 9) && is_idle(2, 8) && !is_idle(3, 8));
        let mut leads = status.clone();
        leads.shards[0].leader = Some(3);
        assert!(check_returned(&[3], &[(101, 9)].into(), &leads).is_err());
    }

    #[test]
    fn a_run_fails_without_the_coverage_that_its_rounds_allow() {
        let run = |rounds: &[usize], unaffected| {
            let mut report = Report {
                acked: 1,
                rounds: rounds.len(),
                ..Report::default()
            };
            for round in rounds {
                report.count(&plan(*round), (2, unaffected));
            }
            report.check_coverage(rounds.len());
            (report.holds(rounds.len()), report.not_required.len())
        };
        assert_eq!(
            [run(&[1], 2), run(&[1, 2], 2), run(&[1, 2, 3], 2)],
            [(true, 3), (true, 2), (true, 0)]
        );
        assert_eq!(
            [run(&[1, 2, 3], 0), run(&[1, 2, 4], 2), run(&[1, 3, 4], 2)],
            [(false, 0); 3]
        );
    }
}
