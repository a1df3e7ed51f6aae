//! Model test of message changes. The model keeps every step, and computes a message by replaying its changes.

use std::collections::BTreeMap;

use proptest::prelude::*;
use throng_protocol::code::Code;
use throng_protocol::limits::EXPANSION_KEYS_MAX;
use throng_protocol::model::{Change, EntryKind, Hole, Permissions};
use throng_state::Reply;
use throng_state::testing::MapView;

use crate::changes::{change, command, expand, modify};
use crate::support::*;

#[derive(Debug, Clone)]
enum Step {
    Send {
        sender: u64,
    },
    Change {
        sender: u64,
        /// The `seq` of the entry to change, which can lie beyond the end of the log.
        target: u64,
        what: ChangeKind,
        may: bool,
        /// Retry the first accepted change instead, if there is one.
        again: bool,
    },
}

#[derive(Debug, Clone)]
enum ChangeKind {
    Modify(u8),
    Recall,
    Delete,
    Expand { set: Vec<(u8, u8)>, remove: Vec<u8> },
}

impl ChangeKind {
    fn change(&self) -> Change {
        match self {
            Self::Modify(body) => modify(&format!("body {body}")),
            Self::Recall => Change::Recall,
            Self::Delete => Change::Delete,
            Self::Expand { set, remove } => {
                let name = |key: &u8| format!("k{key}");
                let set: Vec<_> = set
                    .iter()
                    .map(|(key, value)| (name(key), value.to_string()))
                    .collect();
                let set: Vec<(&str, &str)> = set.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
                let remove: Vec<_> = remove.iter().map(name).collect();
                let remove: Vec<&str> = remove.iter().map(String::as_str).collect();
                expand(&set, &remove)
            }
        }
    }
}

fn what() -> impl Strategy<Value = ChangeKind> {
    prop_oneof![
        4 => any::<u8>().prop_map(ChangeKind::Modify),
        1 => Just(ChangeKind::Recall),
        1 => Just(ChangeKind::Delete),
        6 => (proptest::collection::btree_map(0..6u8, any::<u8>(), 0..4), proptest::collection::btree_set(3..9u8, 0..3))
            .prop_map(|(set, remove)| ChangeKind::Expand {
                remove: remove.into_iter().filter(|key| !set.contains_key(key)).collect(),
                set: set.into_iter().collect(),
            }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        1 => (1..4u64).prop_map(|sender| Step::Send { sender }),
        3 => (1..4u64, 1..9u64, what(), any::<bool>(), prop::bool::weighted(0.1))
            .prop_map(|(sender, target, what, may, again)| Step::Change { sender, target, what, may, again }),
    ]
}

/// An accepted step: one entry of the model's log.
#[derive(Debug, Clone)]
enum Logged {
    Message {
        sender: u64,
    },
    Change {
        id: u64,
        sender: u64,
        target: u64,
        what: ChangeKind,
    },
}

#[derive(Debug, Default, PartialEq, Eq, Clone)]
struct Message {
    body: String,
    hole: Hole,
    version: u64,
    keys: BTreeMap<String, String>,
}

#[derive(Default)]
struct Model {
    log: Vec<Logged>,
    ids: u64,
}

impl Model {
    /// The sender and current state of the message at `seq`, from a replay of the log.
    fn message(&self, seq: u64) -> Option<(u64, Message)> {
        let Logged::Message { sender } = self.log.get(seq.checked_sub(1)? as usize)? else {
            return None;
        };
        let mut message = Message {
            body: format!("first {seq}"),
            ..Message::default()
        };
        for (at, taken) in (1..).zip(&self.log) {
            let Logged::Change { target, what, .. } = taken else {
                continue;
            };
            if *target != seq {
                continue;
            }
            message.version = at;
            match what {
                ChangeKind::Modify(body) => message.body = format!("body {body}"),
                ChangeKind::Recall => message.hole = Hole::Recalled,
                ChangeKind::Delete => message.hole = Hole::Deleted,
                ChangeKind::Expand { set, remove } => {
                    let set = set
                        .iter()
                        .map(|(key, value)| (format!("k{key}"), value.to_string()));
                    message.keys.extend(set);
                    remove
                        .iter()
                        .for_each(|key| drop(message.keys.remove(&format!("k{key}"))));
                }
            }
        }
        if message.hole != Hole::None {
            message.body.clear();
            message.keys.clear();
        }
        Some((*sender, message))
    }

    /// The code with which a change must be refused; `None` if it must succeed.
    fn refusal(&self, sender: u64, target: u64, what: &ChangeKind, may: bool) -> Option<Code> {
        let names_keys = |set: &[(u8, u8)], remove: &[u8]| !set.is_empty() || !remove.is_empty();
        if let ChangeKind::Expand { set, remove } = what
            && !names_keys(set, remove)
        {
            return Some(Code::InvalidField);
        }
        let Some((owner, message)) = self.message(target) else {
            return Some(Code::TargetUnknown);
        };
        let allowed = match what {
            ChangeKind::Modify(_) | ChangeKind::Recall => may || owner == sender,
            ChangeKind::Delete => may,
            ChangeKind::Expand { .. } => true,
        };
        if !allowed {
            return Some(Code::Forbidden);
        }
        match (message.hole, what) {
            (Hole::None, _) | (Hole::Recalled, ChangeKind::Delete) => None,
            _ => Some(Code::TargetGone),
        }
    }
}

fn run(shard: &mut MapView, model: &mut Model, step: &Step) -> Result<(), TestCaseError> {
    match step {
        Step::Send { sender } => {
            model.log.push(Logged::Message { sender: *sender });
            model.ids += 1;
            let body = format!("first {}", model.log.len());
            let reply = shard.reply(&append(&message(*sender, model.ids, &body)));
            let appended = matches!(reply, Reply::Appended { repeat: false, .. });
            prop_assert!(appended, "{:?}", reply);
        }
        Step::Change {
            sender,
            target,
            what,
            may,
            again,
        } => {
            let earlier = model
                .log
                .iter()
                .enumerate()
                .find_map(|(place, taken)| match taken {
                    Logged::Change {
                        id,
                        sender,
                        target,
                        what,
                    } => Some((place, *id, *sender, *target, what.clone())),
                    Logged::Message { .. } => None,
                });
            if let (true, Some((place, id, sender, target, what))) = (*again, earlier) {
                let reply = shard.reply(&command(&change(sender, id, target, what.change())));
                let same =
                    matches!(reply, Reply::Changed { seq, repeat: true, .. } if seq.0 == place as u64 + 1);
                prop_assert!(same, "{:?}", reply);
                return Ok(());
            }
            let expected = model.refusal(*sender, *target, what, *may);
            let before = model.message(*target).map_or(0, |(_, message)| message.version);
            model.ids += 1;
            let mut asked = change(*sender, model.ids, *target, what.change());
            asked.claims.permissions = if *may {
                Permissions::ALL
            } else {
                Permissions::EVERYONE
            };
            match (shard.reply(&command(&asked)), expected) {
                (Reply::Refused { code, .. }, Some(expected)) => prop_assert_eq!(code, expected),
                (
                    Reply::Changed {
                        seq,
                        before: reported,
                        repeat: false,
                        ..
                    },
                    None,
                ) => {
                    let (id, sender) = (model.ids, *sender);
                    model.log.push(Logged::Change {
                        id,
                        sender,
                        target: *target,
                        what: what.clone(),
                    });
                    prop_assert_eq!((seq.0, reported.0), (model.log.len() as u64, before));
                }
                (reply, expected) => prop_assert!(false, "{:?} instead of {:?}", reply, expected),
            }
        }
    }
    Ok(())
}

/// Checks that the entries that readers get match the model.
fn compare(shard: &MapView, model: &Model) -> Result<(), TestCaseError> {
    let entries = shown(shard);
    prop_assert_eq!(entries.len(), model.log.len());
    for (entry, taken) in entries.iter().zip(&model.log) {
        let keys: BTreeMap<String, String> = entry.expansion.iter().cloned().collect();
        prop_assert_eq!(keys.len(), entry.expansion.len());
        prop_assert!(keys.len() <= EXPANSION_KEYS_MAX);
        match taken {
            Logged::Message { .. } => {
                let (_, message) = model.message(entry.seq.0).expect("a message");
                let found = Message {
                    body: String::from_utf8_lossy(&entry.body).into_owned(),
                    hole: entry.hole,
                    version: entry.version.0,
                    keys,
                };
                prop_assert_eq!((entry.kind, found), (EntryKind::Message, message));
            }
            Logged::Change { target, what, .. } => {
                let (_, now) = model.message(*target).expect("a message");
                prop_assert_eq!((entry.target.0, entry.hole), (*target, now.hole));
                prop_assert!(entry.version.0 < entry.seq.0);
                let body = if matches!(what, ChangeKind::Modify(_)) {
                    now.body
                } else {
                    String::new()
                };
                prop_assert_eq!(&entry.body[..], body.as_bytes());
                let touched: Vec<String> = match what {
                    ChangeKind::Expand { set, remove } if now.hole == Hole::None => set
                        .iter()
                        .map(|(key, _)| key)
                        .chain(remove)
                        .map(|key| format!("k{key}"))
                        .collect(),
                    _ => Vec::new(),
                };
                for key in &touched {
                    prop_assert_eq!(keys.get(key), now.keys.get(key));
                    prop_assert_eq!(entry.removed.contains(key), !now.keys.contains_key(key));
                }
                prop_assert_eq!(keys.len() + entry.removed.len(), touched.len());
            }
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: throng_tools::cases(400), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn changed_messages_match_a_model_that_replays_their_changes(
        steps in proptest::collection::vec(step(), 1..60)
    ) {
        let mut shard = message_shard(1);
        let mut model = Model::default();
        for step in &steps {
            run(&mut shard, &mut model, step)?;
            compare(&shard, &model)?;
        }
    }
}
