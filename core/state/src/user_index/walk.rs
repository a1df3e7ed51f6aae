//! An erasure's walk over the records that the user index lists for its subjects.
//!
//! It visits their messages, then the entries that name them, then all other records: as in a full scan, entries precede the records
//! that copy a name from them. The cursor is an index key, followed by a seq if it is that of a block.

use std::collections::BTreeMap;

use bytes::Bytes;
use throng_protocol::ids::{AppId, Seq};

use super::entry_users;
use crate::batch::Batch;
use crate::keys::{self, UserRef};
use crate::limits::{ERASURE_SCAN_BYTES_MAX, ERASURE_SCAN_MAX, PAGE_SCAN_ENTRIES};
use crate::outcome::Outcome;
use crate::record::{EntryRecord, LogRecord, Record as _, UserBlockRecord, key_part, read};
use crate::tombstone::TombstonedSubject;
use crate::view::View;

/// Scrubs one record, given its key and value.
pub(crate) type Visitor<'a> = dyn Fn(&mut Batch<'_>, &[u8], &[u8]) -> Outcome<()> + 'a;

/// A cursor that follows the whole walk.
pub(crate) const END: &[u8] = &[keys::USER_RECORD + 1];

/// Whether a cursor belongs to a walk. Those of a full scan sort before it.
pub(crate) fn has_begun(cursor: &[u8]) -> bool {
    keys::table(cursor) >= keys::USER_BLOCK
}

/// Visits the next records within the budget of one step. Returns the next cursor, or `None` at the end.
pub(crate) fn step(
    batch: &mut Batch<'_>,
    subjects: &[TombstonedSubject<'_>],
    cursor: &[u8],
    visit: &Visitor<'_>,
) -> Outcome<Option<Bytes>> {
    let (cursor, seq) = match cursor.split_last_chunk() {
        Some((key, seq)) if keys::table(cursor) == keys::USER_BLOCK => (key, Seq(u64::from_be_bytes(*seq))),
        _ => (cursor, Seq(0)),
    };
    let mut ranges: BTreeMap<keys::Range, Subject<'_>> = BTreeMap::new();
    for TombstonedSubject { subject, .. } in subjects {
        for user in [UserRef::Number(subject.number), UserRef::name(&subject.user)] {
            for range in keys::indexed_under(&user) {
                let apps = Vec::new();
                ranges
                    .entry(range)
                    .or_insert(Subject { user, apps })
                    .apps
                    .push(&subject.app);
            }
        }
    }
    let mut walk = Walk {
        visit,
        records: 0,
        bytes: 0,
    };
    for ((prefix, to), subject) in ranges {
        let mut from = Bytes::copy_from_slice(cursor.max(&prefix[..]));
        while let Some((key, value)) = batch.scan(&from, &to, 1)?.pop() {
            if keys::table(&key) == keys::USER_BLOCK {
                let resumed = if key == cursor { seq } else { Seq(0) };
                if let Some(next) = walk.block(batch, &subject, (&key, &value), resumed)? {
                    return Ok(Some([&key[..], &next.0.to_be_bytes()].concat().into()));
                }
            } else if walk.is_done(batch) {
                return Ok(Some(key));
            } else if let Some(value) = batch.get(&key[prefix.len()..])? {
                walk.count(&value);
                visit(batch, &key[prefix.len()..], &value)?;
            }
            walk.count(&value);
            from = keys::successor(&key);
        }
    }
    Ok(None)
}

/// A user of the index.
struct Subject<'a> {
    user: UserRef,
    /// The apps in which the user is erased. Names are indexed without their app.
    apps: Vec<&'a AppId>,
}

/// One step, with the records and bytes that it has read.
struct Walk<'a> {
    visit: &'a Visitor<'a>,
    records: usize,
    bytes: usize,
}

impl Walk<'_> {
    fn count(&mut self, value: &[u8]) {
        self.records += 1;
        self.bytes += value.len();
    }

    fn is_done(&self, batch: &Batch<'_>) -> bool {
        batch.is_full() || self.records >= ERASURE_SCAN_MAX || self.bytes >= ERASURE_SCAN_BYTES_MAX
    }

    /// Visits a block's entries that refer to `user`, from `resumed` on. Returns the next seq if the step ends within the block.
    ///
    /// The index record of a name advances to the first entry that may still have the name, such as a mention of its next user, and is
    /// removed if there is none. An edit between two steps moves it back.
    fn block(
        &mut self,
        batch: &mut Batch<'_>,
        Subject { user, apps }: &Subject<'_>,
        (key, value): (&[u8], &[u8]),
        resumed: Seq,
    ) -> Outcome<Option<Seq>> {
        if self.is_done(batch) {
            return Ok(Some(resumed));
        }
        let (channel, block) = key_part(key, keys::user_block_position, "block")?;
        if matches!(user, UserRef::Name(_))
            && read::<LogRecord>(&*batch, &keys::log(channel))?
                .is_some_and(|log| !apps.contains(&&log.info.app))
        {
            return Ok(None);
        }
        let UserBlockRecord { first } = UserBlockRecord::decode(key, value)?;
        let mut remaining = (first < resumed).then_some(first);
        let (mut from, to) = (first.max(resumed), keys::entry(channel, block.next().first()));
        let next = 'block: loop {
            let page = batch.scan(&keys::entry(channel, from), &to, PAGE_SCAN_ENTRIES)?;
            for (key, value) in &page {
                let seq = key_part(key, keys::entry_seq, "position")?;
                if self.is_done(batch) {
                    break 'block Some(seq);
                }
                self.count(value);
                from = seq.next();
                if entry_users(&EntryRecord::decode(key, value)?).contains(user) {
                    (self.visit)(batch, key, value)?;
                    if remaining.is_none()
                        && read(&*batch, key)?.is_some_and(|after| entry_users(&after).contains(user))
                    {
                        remaining = Some(seq);
                    }
                }
            }
            if page.len() < PAGE_SCAN_ENTRIES {
                break None;
            }
        };
        match (user, remaining.or(next)) {
            (UserRef::Name(_), None) => {
                batch.delete(key)?;
                batch.delete(&keys::former_user(channel, block, user))?;
            }
            (UserRef::Name(_), Some(seq)) if seq != first => {
                batch.put(key, &UserBlockRecord { first: seq })?
            }
            _ => {}
        }
        Ok(next)
    }
}
