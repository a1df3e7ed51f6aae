//! The index of users by the [terms](throng_protocol::cluster::names) of their names, on their directory shard.
//!
//! The leader computes the terms and puts them into the command. Unicode's tables differ between builds, so `apply` must not use them.
//! It handles only user names of ASCII characters, which are most:
//!
//! | text | indexed by |
//! |---|---|
//! | an ASCII user name without capitals | the directory itself, so registering it writes nothing more |
//! | any other ASCII user name | an entry under its lower-case form |
//! | any other user name, and a display name | an entry per term, and a list of these terms under the user's number |
//!
//! A backfill covers the users from before cluster version 5. It starts again whenever a write lacks its terms.

use bytes::Bytes;
use throng_protocol::cluster::names::TERM_BYTES_MAX;
use throng_protocol::ids::{AppId, UserId, UserNumber};

use super::query;
use crate::command::{IndexNames, NamedUser};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{NAME_BACKFILL_BYTES_MAX, NAME_BACKFILL_USERS_MAX};
use crate::outcome::Outcome;
use crate::record::{
    NameBackfillRecord, NameTermRecord, Record as _, UserRecord, UserTermsRecord, key_part, read,
};
use crate::reply::Reply;
use crate::tombstone::is_erased;
use crate::view::View;

/// The next step of the backfill, still without its terms; `None` if the index is complete.
#[doc(hidden)]
pub fn unindexed_names(view: &dyn View) -> Result<Option<IndexNames>, ApplyError> {
    let Some(from) = read::<NameBackfillRecord>(view, &keys::name_backfill())? else {
        return Ok(None);
    };
    let (start, end) = keys::all_users_after(&from.through);
    let (mut users, mut through, mut bytes) = (Vec::new(), None, 0);
    for (key, value) in view.scan(&start, &end, NAME_BACKFILL_USERS_MAX)? {
        let (app, user) = key_part(&key, keys::user_of, "user")?;
        let UserRecord { number } = UserRecord::decode(&key, &value)?;
        let display_name = query::profile(view, number)?.display_name;
        bytes += display_name.len();
        let has_terms = !is_own_term(user.as_str())
            || !display_name.is_empty()
            || view.get(&keys::user_terms(number))?.is_some();
        // An erased name must not return to the log.
        if has_terms && !is_erased(view, number)? {
            let terms = Vec::new();
            users.push(NamedUser {
                app,
                user,
                number,
                display_name,
                terms,
            });
        }
        through = Some(key);
        if bytes >= NAME_BACKFILL_BYTES_MAX {
            break;
        }
    }
    Ok(Some(IndexNames { from, through, users }))
}

/// Whether a user name is its own term, so that the directory is its index.
pub(crate) fn is_own_term(name: &str) -> bool {
    name.bytes()
        .all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase())
}

/// A user of the directory.
#[derive(Clone, Copy)]
pub(super) struct Indexed<'a> {
    pub(super) app: &'a AppId,
    pub(super) user: &'a UserId,
    pub(super) number: UserNumber,
}

impl Indexed<'_> {
    /// Indexes the name of a new user. `term` is the leader's, if it has sent one.
    pub(super) fn register(
        self,
        view: &dyn View,
        term: Option<&String>,
        effects: &mut Effects,
    ) -> Result<(), ApplyError> {
        if !self.user.as_str().is_ascii() {
            return self.set_terms(view, term.map(std::slice::from_ref), effects);
        }
        if let Some(term) = self.ascii_term().filter(|_| effects.level().indexes_names()) {
            self.put(&term, effects);
        }
        Ok(())
    }

    /// Replaces the terms that a leader computes. They are `None` if it has proposed the command just before the upgrade.
    pub(super) fn set_terms(
        self,
        view: &dyn View,
        terms: Option<&[String]>,
        effects: &mut Effects,
    ) -> Result<(), ApplyError> {
        if !effects.level().indexes_names() {
            return Ok(());
        }
        let Some(terms) = terms else {
            return restart_backfill(view, effects);
        };
        let key = keys::user_terms(self.number);
        let old = read::<UserTermsRecord>(view, &key)?.unwrap_or_default().terms;
        // The entry of the user name must survive a rename.
        let ascii_term = self.ascii_term();
        let is_valid = |term: &&String| term.len() <= TERM_BYTES_MAX && !term.contains('\0');
        let terms = terms
            .iter()
            .filter(is_valid)
            .filter(|term| Some(*term) != ascii_term.as_ref());
        let mut terms: Vec<String> = terms.cloned().collect();
        throng_protocol::sort::sort_by(&mut terms, Ord::cmp);
        terms.dedup();
        if terms == old {
            return Ok(());
        }
        for term in old.iter().filter(|term| terms.binary_search(term).is_err()) {
            effects.delete(keys::name_term(self.app, term, self.number));
        }
        for term in terms.iter().filter(|term| old.binary_search(term).is_err()) {
            self.put(term, effects);
        }
        if terms.is_empty() {
            effects.delete(key);
        } else {
            effects.put(key, &UserTermsRecord { terms });
        }
        Ok(())
    }

    /// Removes all entries of a user who is being erased.
    pub(super) fn erase(self, view: &dyn View, effects: &mut Effects) -> Result<(), ApplyError> {
        if let Some(key) = self
            .ascii_term()
            .map(|term| keys::name_term(self.app, &term, self.number))
            && view.get(&key)?.is_some()
        {
            effects.delete(key);
        }
        self.set_terms(view, Some(&[]), effects)
    }

    /// The term of an ASCII user name with capitals.
    fn ascii_term(self) -> Option<String> {
        let name = self.user.as_str();
        (name.is_ascii() && !is_own_term(name)).then(|| name.to_ascii_lowercase())
    }

    fn put(self, term: &str, effects: &mut Effects) {
        let user = self.user.clone();
        effects.put(
            keys::name_term(self.app, term, self.number),
            &NameTermRecord { user },
        );
    }
}

/// Starts a pass over the whole directory.
pub(super) fn restart_backfill(view: &dyn View, effects: &mut Effects) -> Result<(), ApplyError> {
    let running = read::<NameBackfillRecord>(view, &keys::name_backfill())?;
    let round = running.map_or(0, |running| running.round.wrapping_add(1));
    effects.put(
        keys::name_backfill(),
        &NameBackfillRecord {
            round,
            through: Bytes::new(),
        },
    );
    Ok(())
}

/// Applies a step of the backfill, unless it is a repeat or predates a restart.
pub(super) fn backfill(view: &dyn View, step: &IndexNames, effects: &mut Effects) -> Outcome {
    let key = keys::name_backfill();
    if read::<NameBackfillRecord>(view, &key)?.as_ref() != Some(&step.from) {
        return Ok(Reply::Purged { more: true });
    }
    for NamedUser {
        app,
        user,
        number,
        display_name,
        terms,
    } in &step.users
    {
        if query::user_number(view, app, user)? != Some(*number) {
            continue;
        }
        let indexed = Indexed {
            app,
            user,
            number: *number,
        };
        if let Some(term) = indexed.ascii_term() {
            indexed.put(&term, effects);
        }
        // A rename since the leader's read has brought its own terms.
        if query::profile(view, *number)?.display_name == *display_name {
            indexed.set_terms(view, Some(terms), effects)?;
        }
    }
    match step.through.clone() {
        Some(through) => effects.put(key, &NameBackfillRecord { through, ..step.from }),
        None => effects.delete(key),
    }
    Ok(Reply::Purged {
        more: step.through.is_some(),
    })
}
