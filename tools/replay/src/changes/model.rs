//! The reference model of message changes: applies the acked changes in log order, and compares the result with the clients' state.
//!
//! Pure, and independent of gateway, core and the SDK's timeline. Its inputs are the messages as sent and the acked changes.

use std::collections::{BTreeMap, BTreeSet};

use crate::collect::CollectTree as _;

/// A change to a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mutation {
    /// Replaces the body.
    Modify(String),
    Recall,
    /// Deletes the message for all members.
    Delete,
    /// Sets and removes key-value extensions.
    Expand {
        set: Vec<(String, String)>,
        remove: Vec<String>,
    },
}

/// A change that was acked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AckedChange {
    /// The idempotency key.
    pub id: u64,
    /// The `seq` of the change's own entry.
    pub seq: u64,
    /// The `seq` of the changed message.
    pub target: u64,
    pub mutation: Mutation,
}

/// Whether a message still has its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Liveness {
    /// Neither recalled nor deleted.
    #[default]
    Live,
    Recalled,
    Deleted,
}

/// The mentions of a message, apart from those by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Mention {
    #[default]
    None,
    All,
    /// The workload's role.
    Role,
    /// Any other mentions, which the workload never sends.
    Other,
}

/// A message as it was sent.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SentMessage {
    pub seq: u64,
    pub body: Vec<u8>,
    /// The channel and `seq` of the quoted message.
    pub quote: Option<(String, u64)>,
    pub mention: Mention,
    /// Whether `--threads` or, for a reply, the server may add mentions by name.
    pub may_name_users: bool,
    /// Whether it is a root, whose version the publications of its summary advance too.
    pub has_replies: bool,
}

/// The state of a message, in the model or at a client.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct State {
    /// Empty after a recall or deletion.
    pub body: Vec<u8>,
    pub liveness: Liveness,
    /// The `seq` of its last change; 0 for none.
    pub version: u64,
    /// The key-value extensions.
    pub keys: BTreeMap<String, String>,
    /// The channel and `seq` of the quoted message.
    pub quote: Option<(String, u64)>,
    pub mention: Mention,
    /// Whether it mentions users by name; in the model, whether it may.
    pub names_users: bool,
}

/// The differences from the model, counted by field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Mismatches {
    pub bodies: u64,
    /// Missing or spurious recalls.
    pub recalls: u64,
    /// Missing or spurious deletions.
    pub deletions: u64,
    pub expansions: u64,
    pub versions: u64,
    /// Wrong quotes or mentions.
    pub options: u64,
    /// Messages that the client lacks.
    pub missing: u64,
}

impl std::ops::AddAssign for Mismatches {
    fn add_assign(&mut self, other: Self) {
        self.bodies += other.bodies;
        self.recalls += other.recalls;
        self.deletions += other.deletions;
        self.expansions += other.expansions;
        self.versions += other.versions;
        self.options += other.options;
        self.missing += other.missing;
    }
}

/// The expected state of one channel's messages.
#[derive(Debug, Default)]
pub struct Model {
    /// By `seq`.
    messages: BTreeMap<u64, State>,
    /// The messages that have replies.
    roots: BTreeSet<u64>,
}

impl Model {
    /// Applies the changes in log order to the messages as they were sent.
    pub fn new(sent: impl IntoIterator<Item = SentMessage>, mut acked: Vec<AckedChange>) -> Self {
        let mut roots = BTreeSet::new();
        let message = |sent: SentMessage| {
            roots.extend(sent.has_replies.then_some(sent.seq));
            let state = State {
                body: sent.body,
                quote: sent.quote,
                mention: sent.mention,
                names_users: sent.may_name_users,
                ..State::default()
            };
            (sent.seq, state)
        };
        let mut messages: BTreeMap<u64, State> = sent.into_iter().map(message).collect_tree();
        acked.sort_by_key(|acked| acked.seq);
        for acked in acked {
            if let Some(state) = messages.get_mut(&acked.target) {
                state.apply(acked.seq, acked.mutation);
            }
        }
        Self { messages, roots }
    }

    /// Checks that a client holds every message after `from` in its expected state. Also returns the number of comparisons.
    pub fn compare(&self, from: u64, actual: &BTreeMap<u64, State>) -> (u64, Mismatches) {
        let mut mismatches = Mismatches::default();
        let in_range = self.messages.range(from.saturating_add(1)..);
        let mut compared = 0;
        for (seq, expected) in in_range {
            compared += 1;
            match actual.get(seq) {
                None => mismatches.missing += 1,
                Some(found) => mismatches += expected.differences(found, self.roots.contains(seq)),
            }
        }
        (compared, mismatches)
    }

    /// Whether `actual` is the expected state of the message at `seq`.
    pub fn matches(&self, seq: u64, actual: Option<&State>) -> bool {
        let both = self.messages.get(&seq).zip(actual);
        both.is_some_and(|(expected, found)| {
            expected.differences(found, self.roots.contains(&seq)) == Mismatches::default()
        })
    }

    /// Like [`Self::compare`], but only for the messages that the client holds.
    pub fn compare_loaded(&self, actual: &BTreeMap<u64, State>) -> (u64, Mismatches) {
        let mut mismatches = Mismatches::default();
        let mut compared = 0;
        for (seq, found) in actual {
            if let Some(expected) = self.messages.get(seq) {
                compared += 1;
                mismatches += expected.differences(found, self.roots.contains(seq));
            }
        }
        (compared, mismatches)
    }
}

impl State {
    fn apply(&mut self, seq: u64, mutation: Mutation) {
        self.version = seq;
        match mutation {
            Mutation::Modify(body) => self.body = body.into_bytes(),
            Mutation::Recall => self.clear(Liveness::Recalled),
            Mutation::Delete => self.clear(Liveness::Deleted),
            Mutation::Expand { set, remove } => {
                for key in remove {
                    self.keys.remove(&key);
                }
                self.keys.extend(set);
            }
        }
    }

    fn clear(&mut self, liveness: Liveness) {
        self.liveness = liveness;
        self.body.clear();
        self.keys.clear();
        self.quote = None;
        self.mention = Mention::None;
        self.names_users = false;
    }

    fn differences(&self, found: &Self, is_root: bool) -> Mismatches {
        let count = |wrong: bool| u64::from(wrong);
        let differs = |liveness| (self.liveness == liveness) != (found.liveness == liveness);
        Mismatches {
            bodies: count(self.body != found.body),
            recalls: count(differs(Liveness::Recalled)),
            deletions: count(differs(Liveness::Deleted)),
            expansions: count(self.keys != found.keys),
            versions: count(found.version < self.version || (found.version > self.version && !is_root)),
            options: count(
                (&self.quote, self.mention) != (&found.quote, found.mention)
                    || (found.names_users && !self.names_users),
            ),
            missing: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acked_change(seq: u64, target: u64, mutation: Mutation) -> AckedChange {
        AckedChange {
            id: seq,
            seq,
            target,
            mutation,
        }
    }

    fn expand(key: &str, value: &str, remove: &[&str]) -> Mutation {
        Mutation::Expand {
            set: vec![(key.to_owned(), value.to_owned())],
            remove: remove.iter().map(|key| (*key).to_owned()).collect(),
        }
    }

    fn model() -> Model {
        let sent = [(1, "one"), (2, "two"), (3, "three")].map(|(seq, body)| SentMessage {
            seq,
            body: body.into(),
            quote: (seq == 2).then(|| ("c".to_owned(), 1)),
            mention: if seq == 3 { Mention::All } else { Mention::None },
            ..SentMessage::default()
        });
        let changes = vec![
            acked_change(9, 1, Mutation::Modify("last".to_owned())),
            acked_change(5, 1, Mutation::Modify("first".to_owned())),
            acked_change(6, 2, expand("k", "v", &[])),
            acked_change(7, 2, Mutation::Recall),
            acked_change(8, 3, expand("a", "1", &["b"])),
            acked_change(10, 3, expand("b", "2", &["a"])),
            acked_change(11, 2, Mutation::Delete),
        ];
        Model::new(sent, changes)
    }

    fn correct_state() -> BTreeMap<u64, State> {
        let state = |body: &str, liveness, version, keys: &[(&str, &str)]| State {
            body: body.as_bytes().to_vec(),
            liveness,
            version,
            keys: keys
                .iter()
                .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
                .collect(),
            quote: None,
            mention: if version == 10 {
                Mention::All
            } else {
                Mention::None
            },
            names_users: false,
        };
        BTreeMap::from([
            (1, state("last", Liveness::Live, 9, &[])),
            (2, state("", Liveness::Deleted, 11, &[])),
            (3, state("three", Liveness::Live, 10, &[("b", "2")])),
        ])
    }

    #[test]
    fn changes_are_applied_in_log_order() {
        assert_eq!(model().compare(0, &correct_state()), (3, Mismatches::default()));
        assert_eq!(
            model().compare_loaded(&correct_state()),
            (3, Mismatches::default())
        );
    }

    #[test]
    fn each_mismatch_is_counted_under_its_field() {
        let mismatches = |change: fn(&mut BTreeMap<u64, State>)| {
            let mut actual = correct_state();
            change(&mut actual);
            model().compare(0, &actual).1
        };
        let none = Mismatches::default();
        let body = mismatches(|actual| actual.get_mut(&1).expect("held").body.clear());
        assert_eq!(body, Mismatches { bodies: 1, ..none });
        let live = mismatches(|actual| actual.get_mut(&2).expect("held").liveness = Liveness::Live);
        assert_eq!(live, Mismatches { deletions: 1, ..none });
        let recalled = mismatches(|actual| actual.get_mut(&3).expect("held").liveness = Liveness::Recalled);
        assert_eq!(recalled, Mismatches { recalls: 1, ..none });
        let keys = mismatches(|actual| actual.get_mut(&3).expect("held").keys.clear());
        assert_eq!(
            keys,
            Mismatches {
                expansions: 1,
                ..none
            }
        );
        let version = mismatches(|actual| actual.get_mut(&1).expect("held").version = 5);
        assert_eq!(version, Mismatches { versions: 1, ..none });
        let mention = mismatches(|actual| actual.get_mut(&3).expect("held").mention = Mention::Role);
        assert_eq!(mention, Mismatches { options: 1, ..none });
        let missing = mismatches(|actual| drop(actual.remove(&3)));
        assert_eq!(missing, Mismatches { missing: 1, ..none });
    }

    #[test]
    fn a_quoted_message_must_be_present_and_current() {
        let model = model();
        let mut actual = correct_state();
        assert!(model.matches(1, actual.get(&1)) && model.matches(2, actual.get(&2)));
        assert!(!model.matches(1, None) && !model.matches(9, actual.get(&1)));
        actual.get_mut(&1).expect("held").version = 5;
        assert!(!model.matches(1, actual.get(&1)), "an old version must differ");
    }

    #[test]
    fn only_messages_after_the_start_position_are_required() {
        let mut actual = correct_state();
        actual.remove(&1);
        assert_eq!(model().compare(1, &actual), (2, Mismatches::default()));
        assert_eq!(model().compare_loaded(&actual), (2, Mismatches::default()));
    }
}
