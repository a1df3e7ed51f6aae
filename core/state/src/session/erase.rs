//! User erasure on a session shard: the user's own state, and the user's name in the mention inboxes of others.

use bytes::Bytes;

use crate::batch::Batch;
use crate::limits::PURGED_MAX;
use crate::outcome::Outcome;
use crate::record::{ErasedRecord, MentionRecord, Record};
use crate::tombstone::{TombstonedSubject, anonymize};
use crate::{keys, purge};

/// Removes the next records under the users' names and numbers. A repeated step never touches the state of a name's next user.
pub(crate) fn release(batch: &mut Batch<'_>, subjects: &[TombstonedSubject<'_>]) -> Outcome<Option<Bytes>> {
    for TombstonedSubject { subject, tombstone } in subjects.iter().filter(|item| !item.tombstone.released) {
        let mut ranges = keys::of_session_user(&subject.app, &subject.user, subject.number);
        batch.run(|view, effects| {
            purge::remove(view, &mut ranges, PURGED_MAX, effects)?;
            let tombstone = ErasedRecord {
                released: ranges.is_empty(),
                ..*tombstone
            };
            effects.put(keys::erased(subject.number), &tombstone);
            Ok(())
        })?;
        if !ranges.is_empty() || batch.is_full() {
            return Ok(Some(Bytes::new()));
        }
    }
    Ok(None)
}

/// Anonymizes the sender of a mention.
pub(crate) fn scrub(
    batch: &mut Batch<'_>,
    subjects: &[TombstonedSubject<'_>],
    key: &[u8],
    value: &[u8],
) -> Outcome<()> {
    let mut mention = MentionRecord::decode(key, value)?;
    if anonymize(&mut mention.sender, mention.sender_number, subjects) {
        batch.put(key, &mention)?;
    }
    Ok(())
}
