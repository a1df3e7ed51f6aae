//! What the steps of [`format`](super) come to, with the entry of a message that gets a field: old logs are read, the first level writes
//! what it ever wrote, and the new version is seen in the bytes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::encoding::{self as words, As, Read, written};
use throng_protocol::ids::{ClientMessageId, Seq, Ts, UserId, UserNumber};
use throng_protocol::model::{self, EntryKind, KeptQualities, Level};
use throng_protocol::shape_of;

use super::Stored;
use crate::codec::{self, DecodeError};
use crate::record::EntryRecord;

/// An [`EntryRecord`] that says also whether it is pinned.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    ts: Ts,
    index: u64,
    kind: EntryKind,
    target: Seq,
    before: Seq,
    sender_number: UserNumber,
    sender: UserId,
    client_message_id: ClientMessageId,
    counted: u64,
    qualities: Option<Box<KeptQualities>>,
    body: Bytes,
    pinned: bool,
}

macro_rules! entry {
    ($shape:ident $(#[$pinned:meta])?) => {
        #[derive(Serialize, Deserialize)]
        #[serde(remote = "Entry")]
        struct $shape {
            ts: Ts,
            index: u64,
            #[serde(with = "words::EntryKind")]
            kind: model::EntryKind,
            target: Seq,
            before: Seq,
            sender_number: UserNumber,
            sender: UserId,
            client_message_id: ClientMessageId,
            counted: u64,
            #[serde(with = "As::<Option<Box<words::Qualities>>>")]
            qualities: Option<Box<KeptQualities>>,
            body: Bytes,
            $(#[$pinned])?
            pinned: bool,
        }
    };
}

entry!(First #[serde(skip)]);
entry!(Second);
shape_of! {
    First => Entry;
    Second => Entry;
}
stored! {
    Entry: 5 => First, from SECOND 6 => Second;
}

/// The entry of a message that folders of the first release hold.
fn released() -> Bytes {
    let golden = include_str!("../../golden/1.txt");
    let line = golden
        .lines()
        .find_map(|line| line.strip_prefix("record EntryRecord message: "));
    let hex = line.expect("a line for entries").as_bytes();
    let digits = hex
        .chunks(2)
        .map(|pair| std::str::from_utf8(pair).expect("digits"));
    digits
        .map(|pair| u8::from_str_radix(pair, 16).expect("a byte"))
        .collect()
}

#[test]
fn a_message_gets_a_field_and_old_logs_are_read() {
    let old = released();
    let read = Entry::read(&old).expect("an old entry is read");
    assert!(!read.pinned, "what nobody knew of is not so");
    assert_eq!(read.write(Level::FIRST), old);
    let pinned = Entry { pinned: true, ..read };
    assert_eq!(
        pinned.write(Level::FIRST),
        old,
        "nothing of it shows below its level"
    );
    let new = pinned.write(Level::SECOND);
    assert_eq!((old[0], new[0]), (5, 6), "the bytes say which version is new");
    assert_eq!(Entry::read(&new), Ok(pinned));
    // A build that does not know the field refuses it, and guesses nothing.
    assert_eq!(
        EntryRecord::read(&new),
        Err(DecodeError::Version { found: 6, known: 5 })
    );
}
