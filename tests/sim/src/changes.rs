//! The model of message changes: the requests, their effect on a message, and the form in which the history records entries.
//!
//! Bodies and expansion values are derived from idempotency keys, so the history needs only hashes to determine every message's content. An
//! edited body is the original one followed by a marker and the change's key, so it still identifies its message.

use std::collections::BTreeMap;

use throng_protocol::cluster::{Change, EntryKind, Hole};
use throng_protocol::ids::{ClientMessageId, Position, Seq};
use throng_protocol::message::Entry;

use crate::history::{BodyHash, Seen, User};
use crate::{qualities, quotes, world};

/// Precedes the change's key in an edited body. No original body has this byte at that offset from its end.
const MARK: u8 = 0xfe;

/// The kind of a change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Deed {
    /// Replaces the body.
    Modify,
    /// Replaces the body and the mentions. The bit mask selects the users who are mentioned afterwards.
    Mention(u8),
    Recall,
    Delete,
    /// Sets an expansion key.
    Set(u8),
    /// Removes an expansion key.
    Unset(u8),
}

/// A request to change a message.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Changing {
    pub target: Position,
    /// The sender of the message to change.
    pub owner: User,
    /// The idempotency key of that message.
    pub key: ClientMessageId,
    /// The hash of that message's original body.
    pub hash: BodyHash,
    pub deed: Deed,
}

/// The attributes of an entry that [`Seen`] omits. Unlike its identity, they may depend on the reader and the time of the read.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Shown {
    /// Its `EntryKind`, as a number.
    pub kind: u8,
    /// For a change, the message that it changes; otherwise 0.
    pub target: Seq,
    /// For a message, the seq of its last change. For a change, the seq of the previous change to the same message.
    pub version: Seq,
    /// Its `Hole` as a number: the reason why the content is missing, or 0 if it is present.
    pub hole: u8,
    /// The hash of its body and expansion.
    pub content: BodyHash,
    /// The number of entries up to this one that count as unread.
    pub counted: u64,
    /// The hash of the message options; see [`crate::qualities`].
    pub beside: BodyHash,
}

impl Shown {
    /// Clears the unread count and the message options, which [`Message`] does not model.
    #[must_use]
    pub fn by_changes(self) -> Self {
        Self {
            counted: 0,
            beside: BodyHash::default(),
            ..self
        }
    }
}

impl Deed {
    fn kind(self) -> EntryKind {
        match self {
            Self::Modify | Self::Mention(_) => EntryKind::Modify,
            Self::Recall => EntryKind::Recall,
            Self::Delete => EntryKind::Delete,
            Self::Set(_) | Self::Unset(_) => EntryKind::Expand,
        }
    }

    /// The users whom the message mentions after this change; `None` if the mentions are unchanged.
    #[must_use]
    pub fn mentions(self) -> Option<Vec<User>> {
        match self {
            Self::Mention(users) => Some(qualities::chosen(u64::from(users)).collect()),
            _ => None,
        }
    }

    /// Whether it removes the message's content.
    #[must_use]
    pub fn ends(self) -> bool {
        matches!(self, Self::Recall | Self::Delete)
    }
}

impl Changing {
    /// The hash that identifies the change's entry. It covers only the kind and the target, which survive the removal of the message.
    #[must_use]
    pub fn identity(&self) -> BodyHash {
        identity(self.deed.kind().number(), self.target.seq)
    }

    /// Whether a user may make this change without the moderator role.
    #[must_use]
    pub fn is_allowed_for(&self, user: User) -> bool {
        user == world::CREATOR
            || match self.deed {
                Deed::Modify | Deed::Mention(_) | Deed::Recall => user == self.owner,
                Deed::Delete => false,
                Deed::Set(_) | Deed::Unset(_) => true,
            }
    }

    /// The SDK's form of the change with idempotency key `key`; `None` if the target's original body cannot be derived.
    #[must_use]
    pub fn wire(&self, key: ClientMessageId) -> Option<Change> {
        let name = |key: u8| format!("k{key}");
        Some(match self.deed {
            Deed::Modify | Deed::Mention(_) => Change::Modify {
                body: modified(&crate::workload::body_of(self.key, self.hash)?, key).into(),
                mentions: self
                    .deed
                    .mentions()
                    .map(|users| Box::new(qualities::naming(&users))),
            },
            Deed::Recall => Change::Recall,
            Deed::Delete => Change::Delete,
            Deed::Set(place) => Change::Expand {
                set: vec![(name(place), key.to_string())],
                remove: Vec::new(),
            },
            Deed::Unset(place) => Change::Expand {
                set: Vec::new(),
                remove: vec![name(place)],
            },
        })
    }
}

fn identity(kind: u8, target: Seq) -> BodyHash {
    BodyHash::of(&[&[MARK, kind][..], &target.0.to_be_bytes()].concat())
}

fn modified(first: &[u8], key: ClientMessageId) -> Vec<u8> {
    [first, &[MARK], &key.0.to_be_bytes()].concat()
}

/// Strips the suffix of an edit, which leaves the original body.
fn first(body: &[u8]) -> &[u8] {
    match body.len().checked_sub(9).map(|at| body.split_at(at)) {
        Some((first, [MARK, ..])) => first,
        _ => body,
    }
}

/// The placeholder hash of a message without content. [`crate::run`] restores the original hash from the idempotency key.
pub const GONE: BodyHash = BodyHash(0);

/// The hash that identifies an entry. For a message it covers the original body, or is [`GONE`] if the content is missing. For any other
/// entry it covers the kind and the target.
#[must_use]
pub fn told_from(kind: u8, target: Seq, hole: u8, body: &[u8]) -> BodyHash {
    match kind {
        1 if hole != 0 => GONE,
        1 => BodyHash::of(first(body)),
        kind => identity(kind, target),
    }
}

fn content(body: &[u8], keys: &BTreeMap<String, String>) -> BodyHash {
    let mut bytes = body.to_vec();
    for (key, value) in keys {
        bytes.extend_from_slice(format!("\0{key}={value}").as_bytes());
    }
    BodyHash::of(&bytes)
}

/// Whether an entry reveals no sender, idempotency key or expansion metadata.
fn is_anonymous(entry: &Entry) -> bool {
    let from_nobody = entry.sender.as_str() == "-" && entry.sender_number.0 == 0;
    from_nobody && entry.client_message_id.0 == 0 && entry.removed.is_empty() && !entry.keys_elsewhere
}

/// Converts a received entry to the history's form; `None` if its sender is unknown to the world.
#[must_use]
pub fn seen(entry: &Entry) -> Option<(Seen, Shown)> {
    let Entry {
        kind,
        target,
        hole,
        body,
        ..
    } = entry;
    let seen = Seen {
        seq: entry.seq,
        ts: entry.ts,
        sender: User::named(&entry.sender)?,
        key: quotes::key(
            *kind,
            entry.client_message_id,
            entry.version,
            entry.qualities.as_deref(),
        ),
        hash: told_from(*kind, *target, *hole, body),
    };
    let keys = entry.expansion.iter().cloned().collect();
    let shown = Shown {
        kind: *kind,
        target: *target,
        version: entry.version,
        hole: *hole,
        content: match hole {
            // A withheld entry that leaks metadata gets a wrong hash, so that the invariant `targets` reports it.
            &qualities::WITHHELD if !is_anonymous(entry) => BodyHash::of(&[MARK]),
            _ => content(body, &keys),
        },
        counted: entry.counted,
        beside: qualities::told(entry.qualities.as_deref()),
    };
    Some((seen, shown))
}

/// The model of one message, to which changes are applied in log order.
#[derive(Debug, Clone)]
pub struct Message {
    first: Vec<u8>,
    body: Vec<u8>,
    keys: BTreeMap<String, String>,
    hole: Hole,
    version: Seq,
}

impl Message {
    /// An unchanged message with this body.
    #[must_use]
    pub fn new(first: Vec<u8>) -> Self {
        Self {
            body: first.clone(),
            first,
            keys: BTreeMap::new(),
            hole: Hole::None,
            version: Seq(0),
        }
    }

    /// Applies the change that was stored at `seq` with idempotency key `key`.
    pub fn make(&mut self, seq: Seq, key: ClientMessageId, deed: Deed) {
        self.version = seq;
        match deed {
            Deed::Modify | Deed::Mention(_) => self.body = modified(&self.first, key),
            Deed::Recall => self.empty(Hole::Recalled),
            Deed::Delete => self.empty(Hole::Deleted),
            Deed::Set(place) => drop(self.keys.insert(format!("k{place}"), key.to_string())),
            Deed::Unset(place) => drop(self.keys.remove(&format!("k{place}"))),
        }
    }

    fn empty(&mut self, hole: Hole) {
        self.hole = hole;
        self.body.clear();
        self.keys.clear();
    }

    /// The expected attributes of the message at its current version.
    #[must_use]
    pub fn shown(&self) -> Shown {
        Shown {
            kind: EntryKind::Message.number(),
            target: Seq(0),
            version: self.version,
            hole: self.hole.number(),
            content: content(&self.body, &self.keys),
            ..Shown::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::body;

    #[test]
    fn an_edited_message_keeps_the_identity_of_its_original_body() {
        let key = ClientMessageId(0x0102_0304_0506_0708);
        let plain = body(key, 0);
        let hash = BodyHash::of(&plain);
        for change in [ClientMessageId(7), ClientMessageId(u64::MAX)] {
            let changed = modified(&plain, change);
            assert_eq!(told_from(1, Seq(0), 0, &changed), hash);
        }
        assert_eq!(told_from(1, Seq(0), 0, &plain), hash);
        assert_eq!(told_from(1, Seq(0), 1, b""), GONE);
        assert_ne!(told_from(2, Seq(4), 0, &plain), told_from(2, Seq(5), 0, &plain));
        assert_ne!(told_from(2, Seq(4), 0, b""), told_from(3, Seq(4), 0, b""));
    }

    #[test]
    fn the_model_applies_changes_and_a_recall_clears_the_content() {
        let mut message = Message::new(b"first".to_vec());
        let sent = message.shown();
        message.make(Seq(5), ClientMessageId(1), Deed::Set(2));
        let with_key = message.shown();
        assert_ne!(sent.content, with_key.content);
        message.make(Seq(6), ClientMessageId(2), Deed::Unset(2));
        assert_eq!(
            (message.shown().content, message.shown().version),
            (sent.content, Seq(6))
        );
        message.make(Seq(7), ClientMessageId(3), Deed::Modify);
        assert_ne!(message.shown().content, sent.content);
        message.make(Seq(8), ClientMessageId(4), Deed::Recall);
        assert_eq!(
            (message.shown().content, message.shown().hole),
            (BodyHash::of(b""), 1)
        );
    }
}
