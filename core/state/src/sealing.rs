//! The tables that a store may move into immutable segments once their records are old.
//!
//! These grow with every message and rarely change. Commands and queries cannot tell where a record is stored.

use throng_protocol::block::Block;
use throng_protocol::ids::{ChannelNumber, Seq};

use crate::keys::{self, Key};
use crate::record::EntryStamp;

/// The tags of the tables, ascending. The list is part of store format 5.
pub const TABLES: [u8; 4] = [
    keys::ENTRY,
    keys::EXCEPTION,
    keys::UNREAD_MENTION,
    keys::USER_BLOCK,
];

/// The tag of the entries, the only one of these tables with users' text.
pub const ENTRIES: u8 = keys::ENTRY;

/// Whether a key is in one of the [`TABLES`].
pub fn is_sealable(key: &[u8]) -> bool {
    TABLES.contains(&keys::table(key))
}

/// The channel number and the seq in the key of an entry.
pub fn entry_position(key: &[u8]) -> Option<(u64, u64)> {
    keys::entry_position(key).map(|(channel, seq)| (channel.0, seq.0))
}

/// The time of an entry in Unix milliseconds; `None` for any other record.
pub fn entry_ms(key: &[u8], value: &[u8]) -> Option<u64> {
    let stamp = (keys::table(key) == ENTRIES).then(|| EntryStamp::decode(key, value).ok());
    Some(stamp??.ts.millis())
}

/// The key of the entry that gives an index record its age; `None` for any other record.
pub fn anchor(key: &[u8]) -> Option<Key> {
    let (rest, last) = key.split_last_chunk()?;
    let last = u64::from_be_bytes(*last);
    let (channel, seq) = match keys::table(key) {
        keys::EXCEPTION | keys::UNREAD_MENTION => (rest.get(1..)?.first_chunk()?, Seq(last)),
        keys::USER_BLOCK => (rest.last_chunk()?, Block(last).first()),
        _ => return None,
    };
    Some(keys::entry(ChannelNumber(u64::from_be_bytes(*channel)), seq))
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::UserNumber;

    use super::*;
    use crate::keys::UserRef;

    #[test]
    fn an_index_record_is_as_old_as_its_entry() {
        let (channel, seq, user) = (ChannelNumber(7), Seq(301), UserNumber(9));
        for key in [
            keys::exception(channel, user, seq),
            keys::unread_mention(channel, "ann", seq),
            keys::user_block(&UserRef::Number(user), channel, Block(1)),
        ] {
            assert!(is_sealable(&key));
            assert_eq!(anchor(&key), Some(keys::entry(channel, seq)));
        }
        assert_eq!(anchor(&keys::entry(channel, seq)), None);
    }

    #[test]
    fn no_table_has_the_tag_of_the_stores_own_records() {
        assert!(keys::TABLES.iter().all(|table| table.tag < u8::MAX));
    }
}
