//! The encoding of a WAL record, which holds the changes of one group commit.
//!
//! | bytes | field |
//! |---|---|
//! | 16 | the store's [`Salt`] |
//! | 4 | CRC-32 of the fields below |
//! | 4 | length of the changes |
//! | 8 | log sequence number (LSN) |
//! | … | the changes: kind and table, then each key and value with a length prefix |

use bytes::{Buf as _, BufMut as _, Bytes};

use crate::store::{Op, Table};

/// The first bytes of every record. Random per store and never disclosed: message bodies are in the same file and must not be able to
/// imitate a record.
pub type Salt = [u8; 16];

const SALT: usize = size_of::<Salt>();
const HEADER: usize = SALT + 16;

/// Records start at multiples of this, so recovery can resynchronise after damage. No two records share a sector, because a power cut
/// may destroy the sector being written.
pub const ALIGNMENT: usize = 4_096;

/// The tables, by their code in an encoded change.
const TABLES: [Table; 3] = [Table::Log, Table::Meta, Table::State];

const PUT: u8 = 0;
const DELETE: u8 = 1;
const DELETE_RANGE: u8 = 2;

/// A decoded record: the changes of one group commit.
#[derive(Debug, PartialEq, Eq)]
pub struct WalRecord {
    pub lsn: u64,
    pub ops: Vec<Op>,
    /// The offset of the next record.
    pub end: usize,
}

/// The size of a record with its padding.
pub fn size(ops: &[&Op]) -> usize {
    let parts = |op: &Op| if matches!(op, Op::Delete { .. }) { 1 } else { 2 };
    let changes: usize = ops.iter().map(|op| 1 + 4 * parts(op) + op.bytes()).sum();
    (HEADER + changes).next_multiple_of(ALIGNMENT)
}

/// Encodes a record into a buffer of its [`size`].
pub fn write(out: &mut [u8], salt: &Salt, lsn: u64, ops: &[&Op]) {
    let mut rest = &mut out[HEADER..];
    for op in ops {
        match op {
            Op::Put { table, key, value } => change(&mut rest, PUT, *table, [key, value]),
            Op::Delete { table, key } => change(&mut rest, DELETE, *table, [key]),
            Op::DeleteRange { table, from, to } => change(&mut rest, DELETE_RANGE, *table, [from, to]),
        }
    }
    rest.fill(0);
    let padding = rest.len();
    let end = out.len() - padding;
    out[..SALT].copy_from_slice(salt);
    out[SALT + 4..SALT + 8].copy_from_slice(&length(end - HEADER));
    out[SALT + 8..HEADER].copy_from_slice(&lsn.to_be_bytes());
    let crc = crc32fast::hash(&out[SALT + 4..end]);
    out[SALT..SALT + 4].copy_from_slice(&crc.to_be_bytes());
}

fn change<const N: usize>(out: &mut &mut [u8], kind: u8, table: Table, parts: [&Bytes; N]) {
    out.put_u8(kind << 2 | table as u8);
    for part in parts {
        out.put_slice(&length(part.len()));
        out.put_slice(part);
    }
}

fn length(bytes: usize) -> [u8; 4] {
    let bytes = u32::try_from(bytes).expect("invariant: larger group commits bypass the WAL");
    bytes.to_be_bytes()
}

/// Decodes the record at an offset; `None` if there is none or it is torn.
pub fn read(file: &Bytes, salt: &Salt, offset: usize) -> Option<WalRecord> {
    let mut rest = file.slice(offset.min(file.len())..);
    if !rest.starts_with(salt) {
        return None;
    }
    rest.advance(SALT);
    let crc = rest.try_get_u32().ok()?;
    let bytes = rest.clone().try_get_u32().ok()? as usize;
    let covered = HEADER - SALT - 4 + bytes;
    if covered > rest.len() || crc32fast::hash(&rest[..covered]) != crc {
        return None;
    }
    rest.advance(4);
    let lsn = rest.try_get_u64().ok()?;
    let mut changes = rest.split_to(bytes);
    let mut ops = Vec::new();
    while !changes.is_empty() {
        ops.push(op(&mut changes)?);
    }
    let end = offset + (HEADER + bytes).next_multiple_of(ALIGNMENT);
    Some(WalRecord { lsn, ops, end })
}

fn op(changes: &mut Bytes) -> Option<Op> {
    let first = changes.try_get_u8().ok()?;
    let table = *TABLES.get(usize::from(first & 3))?;
    let mut part = || {
        let bytes = changes.try_get_u32().ok()? as usize;
        (bytes <= changes.len()).then(|| changes.split_to(bytes))
    };
    match first >> 2 {
        PUT => Some(Op::Put {
            table,
            key: part()?,
            value: part()?,
        }),
        DELETE => Some(Op::Delete { table, key: part()? }),
        DELETE_RANGE => Some(Op::DeleteRange {
            table,
            from: part()?,
            to: part()?,
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ops() -> Vec<Op> {
        let part = |text: &'static str| Bytes::from_static(text.as_bytes());
        vec![
            Op::Put {
                table: Table::Log,
                key: part("a key"),
                value: part("and its value"),
            },
            Op::Put {
                table: Table::State,
                key: part("k"),
                value: Bytes::new(),
            },
            Op::Delete {
                table: Table::Meta,
                key: part("another"),
            },
            Op::DeleteRange {
                table: Table::State,
                from: part("b"),
                to: part("c"),
            },
        ]
    }

    const OWN: Salt = [7; 16];

    fn written(lsn: u64) -> Vec<u8> {
        let ops = ops();
        let ops = Vec::from_iter(&ops);
        let mut bytes = vec![9; size(&ops)];
        write(&mut bytes, &OWN, lsn, &ops);
        bytes
    }

    #[test]
    fn wal_records_round_trip() {
        let (mut file, second) = (written(7), written(8));
        let end = file.len();
        file.extend_from_slice(&second);
        let file = Bytes::from(file);
        for (offset, lsn) in [(0, 7), (end, 8)] {
            let found = read(&file, &OWN, offset).expect("whole");
            assert_eq!((found.lsn, found.ops), (lsn, ops()));
            assert_eq!(found.end, offset + end);
        }
        assert_eq!(read(&file, &OWN, 2 * end), None);
        assert_eq!(read(&file, &OWN, usize::MAX), None);
        assert_eq!(read(&file, &[8; 16], 0), None, "it has another store's salt");
    }

    #[test]
    fn no_bit_flip_or_truncation_yields_a_different_record() {
        let whole = written(7);
        for bit in 0..2 * HEADER * 8 {
            let mut flipped = whole.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            if let Some(found) = read(&Bytes::from(flipped), &OWN, 0) {
                // Only a flip in the padding, which is never read, leaves the record valid.
                assert_eq!((found.lsn, found.ops), (7, ops()), "bit {bit}");
            }
        }
        let covered = whole.iter().rposition(|byte| *byte != 0).expect("not empty") + 1;
        for cut in 0..covered {
            assert_eq!(
                read(&Bytes::copy_from_slice(&whole[..cut]), &OWN, 0),
                None,
                "{cut}"
            );
        }
    }
}
