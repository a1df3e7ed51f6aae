//! The expected contents of a store at a point of the recorded run: every acknowledged write, and nothing that was never issued.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use anyhow::{Context, Result, anyhow};
use serde::Serialize;
use throng_protocol::ids::Seq;
use throng_protocol::placement::Plane;
use throng_state::keys::Key;
use throng_state::testing::MapView;
use throng_state::{Effect, Reply, sealing};

use crate::mark::Mark;
use crate::record::Step;
use crate::shards::{self, SHARDS};

/// A non-cryptographic hash, which suffices because no input is adversarial.
pub fn fingerprint(parts: &[&[u8]]) -> u64 {
    let mut hasher = DefaultHasher::new();
    parts.hash(&mut hasher);
    hasher.finish()
}

/// The fingerprint of each shard's state after every applied entry. It is a sum over the records, so it can be updated incrementally.
#[derive(Debug, Default)]
pub struct States {
    by_index: BTreeMap<(u32, u64), u64>,
    pub hits: SealedHits,
}

/// How often the workload touched sealed history.
#[derive(Debug, Default, Clone, Copy, Serialize)]
pub struct SealedHits {
    /// Edits, recalls and deletions of sealed messages.
    pub changes: u64,
    /// Deleted records of sealed messages, which leave tombstones.
    pub removals: u64,
    /// Deduplicated retries of sealed messages.
    pub retries: u64,
    /// Installed snapshots with sealed blocks.
    pub installs: u64,
}

impl SealedHits {
    /// Counts the effects of a command on a shard that is sealed up to `sealed`.
    fn count(&mut self, effects: &[Effect], sealed: Seq) {
        let is_sealed = |key: &Key| shards::entry_seq(key).is_some_and(|seq| seq <= sealed);
        for effect in effects {
            match effect {
                Effect::Delete { key } => {
                    self.removals += u64::from(is_sealed(sealing::anchor(key).as_ref().unwrap_or(key)))
                }
                Effect::Reply(reply) => match Reply::decode(reply) {
                    Ok(Reply::Appended {
                        seq, repeat: true, ..
                    }) => self.retries += u64::from(seq <= sealed),
                    Ok(Reply::Changed { .. }) => {
                        let is_hit =
                            |effect: &Effect| matches!(effect, Effect::Put { key, .. } if is_sealed(key));
                        self.changes += u64::from(effects.iter().any(is_hit));
                    }
                    _ => {}
                },
                _ => {}
            }
        }
    }

    pub fn has_all(&self) -> bool {
        ![self.changes, self.removals, self.retries, self.installs].contains(&0)
    }
}

struct Model {
    view: MapView,
    records: BTreeMap<Key, u64>,
    sum: u64,
    issued: BTreeMap<u64, Vec<u8>>,
    /// The last sealed message.
    sealed: Seq,
    /// Whether the latest entries came in a snapshot, whose sealed messages are not known yet.
    is_installing: bool,
}

impl Model {
    fn new(plane: Plane) -> Self {
        Self {
            view: MapView::new(plane),
            records: BTreeMap::new(),
            sum: 0,
            issued: BTreeMap::new(),
            sealed: Seq(0),
            is_installing: false,
        }
    }

    fn apply(&mut self, index: u64, hits: &mut SealedHits) -> Result<()> {
        let command = self.issued.remove(&index).context("it was never issued")?;
        // The view counts only commands, so set its log index explicitly.
        self.view.index = index - 1;
        let effects = self
            .view
            .apply(&command)
            .map_err(|error| anyhow!("entry {index}: {error}"))?;
        if !self.is_installing {
            hits.count(&effects, self.sealed);
        }
        for effect in effects {
            let (key, new) = match effect {
                Effect::Put { key, value } => {
                    let new = fingerprint(&[&key, &value]);
                    (key, Some(new))
                }
                Effect::Delete { key } => (key, None),
                _ => continue,
            };
            let old = match new {
                Some(new) => self.records.insert(key, new),
                None => self.records.remove(&key),
            };
            self.sum = self
                .sum
                .wrapping_sub(old.unwrap_or(0))
                .wrapping_add(new.unwrap_or(0));
        }
        Ok(())
    }
}

impl States {
    /// Replays all entries that the record marks as applied or installed.
    pub fn of(steps: &[Step]) -> Result<Self> {
        let mut states = Self::default();
        let mut models: BTreeMap<u32, Model> = SHARDS
            .iter()
            .map(|(shard, plane)| (shard.0, Model::new(*plane)))
            .collect();
        for step in steps {
            let Step::Mark(mark) = step else { continue };
            match mark {
                Mark::Issue {
                    shard,
                    index,
                    command,
                    ..
                } => {
                    let model = models.get_mut(shard).context("a shard")?;
                    model.issued.insert(*index, command.clone());
                }
                Mark::Applying { shard, upto } | Mark::Installing { shard, index: upto } => {
                    let model = models.get_mut(shard).context("a shard")?;
                    model.is_installing = matches!(mark, Mark::Installing { .. });
                    for index in model.view.index + 1..=*upto {
                        model.apply(index, &mut states.hits)?;
                        states.by_index.insert((*shard, index), model.sum);
                    }
                }
                Mark::Sealed { shard, seq } => {
                    let model = models.get_mut(shard).context("a shard")?;
                    model.sealed = Seq(*seq);
                    states.hits.installs += u64::from(std::mem::take(&mut model.is_installing) && *seq > 0);
                }
                _ => {}
            }
        }
        Ok(states)
    }

    /// The fingerprint after the entry at `index`; index 0 is the empty state.
    pub fn at(&self, shard: u32, index: u64) -> Option<u64> {
        if index == 0 {
            return Some(0);
        }
        self.by_index.get(&(shard, index)).copied()
    }
}

/// The writes that were issued to one shard, and those that it has acknowledged.
#[derive(Debug, Default, Clone)]
pub struct Owed {
    /// The issued votes in order: term, and whether committed.
    pub votes: Vec<(u64, bool)>,
    /// How many of them were acknowledged.
    pub voted: usize,
    /// The fingerprint of every command that was ever issued, by index and term.
    pub issued: BTreeMap<(u64, u64), u64>,
    /// The term of the latest entry issued at each index.
    latest: BTreeMap<u64, u64>,
    /// The terms of the acknowledged entries, by index.
    pub acked: BTreeMap<u64, u64>,
    /// The highest index that was passed to `apply`.
    pub applying: u64,
    /// The last indexes of the snapshots whose install was started.
    pub installing: BTreeSet<u64>,
    /// The last index of the latest snapshot whose install was acknowledged.
    pub installed: u64,
}

/// The expectations for all shards.
#[derive(Debug, Default, Clone)]
pub struct Owing {
    shards: BTreeMap<u32, Owed>,
}

impl Owing {
    /// The expectations for a shard; `None` if nothing was issued to it yet.
    pub fn known(&self, shard: u32) -> Option<&Owed> {
        self.shards.get(&shard)
    }

    /// The number of acknowledged entries.
    pub fn acked(&self) -> u64 {
        self.shards.values().map(|owed| owed.acked.len() as u64).sum()
    }

    /// Updates the expectations with the next mark of the record.
    pub fn take(&mut self, mark: &Mark) {
        match mark {
            Mark::Issue {
                shard,
                term,
                index,
                command,
            } => {
                let owed = self.of(*shard);
                owed.issued.insert((*index, *term), fingerprint(&[command]));
                owed.latest.insert(*index, *term);
            }
            Mark::Durable {
                shard,
                term,
                first,
                last,
            } => {
                let owed = self.of(*shard);
                for index in *first..=*last {
                    // The entry counts as acknowledged, unless it was truncated in the meantime.
                    if owed.latest.get(&index) == Some(term) {
                        owed.acked.insert(index, *term);
                    }
                }
            }
            Mark::Cut { shard, from } => {
                let owed = self.of(*shard);
                owed.acked.split_off(from);
                owed.latest.split_off(from);
            }
            Mark::Voting {
                shard,
                term,
                committed,
            } => self.of(*shard).votes.push((*term, *committed)),
            Mark::Voted { shard } => {
                let owed = self.of(*shard);
                owed.voted = owed.votes.len();
            }
            Mark::Applying { shard, upto } => {
                let owed = self.of(*shard);
                owed.applying = owed.applying.max(*upto);
            }
            Mark::Installing { shard, index } => {
                self.of(*shard).installing.insert(*index);
            }
            Mark::Installed { shard } => {
                let owed = self.of(*shard);
                owed.installed = owed.installing.last().copied().unwrap_or(0);
            }
            Mark::Maintaining | Mark::Maintained { .. } | Mark::Sealed { .. } => {}
        }
    }

    fn of(&mut self, shard: u32) -> &mut Owed {
        self.shards.entry(shard).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn issue(term: u64, index: u64) -> Mark {
        Mark::Issue {
            shard: 0,
            term,
            index,
            command: vec![index as u8],
        }
    }

    fn durable(term: u64, first: u64, last: u64) -> Mark {
        Mark::Durable {
            shard: 0,
            term,
            first,
            last,
        }
    }

    fn owed(marks: &[Mark]) -> Owed {
        let mut owing = Owing::default();
        for mark in marks {
            owing.take(mark);
        }
        owing.known(0).cloned().unwrap_or_default()
    }

    #[test]
    fn truncated_entries_are_not_expected_but_their_replacements_are() {
        let marks = [
            issue(1, 1),
            issue(1, 2),
            durable(1, 1, 2),
            Mark::Cut { shard: 0, from: 2 },
        ];
        assert_eq!(owed(&marks).acked, BTreeMap::from([(1, 1)]));
        let again = [&marks[..], &[issue(3, 2), durable(3, 2, 2)]].concat();
        assert_eq!(owed(&again).acked, BTreeMap::from([(1, 1), (2, 3)]));
    }

    #[test]
    fn an_ack_after_the_truncation_of_its_entry_is_ignored() {
        let marks = [
            issue(1, 1),
            Mark::Cut { shard: 0, from: 1 },
            issue(2, 1),
            durable(1, 1, 1),
        ];
        assert_eq!(owed(&marks).acked, BTreeMap::new());
    }

    #[test]
    fn only_acknowledged_votes_are_expected() {
        let voting = |term| Mark::Voting {
            shard: 0,
            term,
            committed: false,
        };
        let owed = owed(&[voting(1), Mark::Voted { shard: 0 }, voting(2)]);
        assert_eq!((owed.votes.len(), owed.voted), (2, 1));
    }
}
