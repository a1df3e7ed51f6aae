//! The tombstones of [erased](crate::erasure) users, which every plane checks.

use throng_protocol::cluster::erased_user;
use throng_protocol::cluster::sanctions::Attribution;
use throng_protocol::ids::{UserId, UserNumber};

use crate::error::ApplyError;
use crate::keys;
use crate::record::{ErasedRecord, Subject};
use crate::view::View;

/// A subject with this shard's tombstone.
pub(crate) struct TombstonedSubject<'a> {
    pub(crate) subject: &'a Subject,
    pub(crate) tombstone: ErasedRecord,
}

/// Whether one of the subjects has this number.
pub(crate) fn contains_user(subjects: &[TombstonedSubject<'_>], number: UserNumber) -> bool {
    subjects.iter().any(|item| item.subject.number == number)
}

/// Whether this shard has the tombstone of a user.
pub fn is_erased(view: &dyn View, number: UserNumber) -> Result<bool, ApplyError> {
    Ok(view.get(&keys::erased(number))?.is_some())
}

/// Hides an erased name before the scrub reaches it: `user.erased` may have been delivered already.
pub(crate) fn redact_erased(view: &dyn View, user: UserId, number: UserNumber) -> Result<UserId, ApplyError> {
    Ok(if is_erased(view, number)? {
        erased_user()
    } else {
        user
    })
}

/// Replaces the name of a sanction's actor if that is one of the subjects. Returns whether it did.
pub(crate) fn anonymize_actor(
    attribution: Option<&mut Attribution>,
    subjects: &[TombstonedSubject<'_>],
) -> bool {
    let actor = attribution.and_then(|attribution| attribution.by.as_mut());
    actor.is_some_and(|(user, number)| anonymize(user, *number, subjects))
}

/// Replaces a user's name if that is one of the subjects. Returns whether it has changed.
pub(crate) fn anonymize(user: &mut UserId, number: UserNumber, subjects: &[TombstonedSubject<'_>]) -> bool {
    contains_user(subjects, number) && std::mem::replace(user, erased_user()) != *user
}

/// [`redact_erased`] for the actor of a sanction.
pub(crate) fn redact_actor(view: &dyn View, attribution: Option<&mut Attribution>) -> Result<(), ApplyError> {
    if let Some((user, number)) = attribution.and_then(|attribution| attribution.by.as_mut()) {
        *user = redact_erased(view, user.clone(), *number)?;
    }
    Ok(())
}
