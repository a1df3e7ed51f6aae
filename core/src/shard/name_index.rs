//! The leader's part of the index of names: it computes the terms that commands carry, so that `apply` needs no Unicode tables.

use throng_protocol::ids::UserId;
use throng_search::names;
use throng_state::command::{Command, ManagementCommand};
use throng_state::{ApplyError, View, query};

/// The terms of a display name, and that of a user name that `apply` cannot normalize.
pub(crate) fn terms(user: &UserId, display_name: &str) -> Vec<String> {
    let mut terms = names::display_terms(display_name);
    if !user.as_str().is_ascii() {
        terms.push(names::term(user.as_str()));
    }
    terms
}

/// The `terms` of a registration.
pub(crate) fn user_terms(users: &[UserId]) -> Vec<String> {
    if users.iter().all(|user| user.as_str().is_ascii()) {
        return Vec::new();
    }
    users.iter().map(|user| names::term(user.as_str())).collect()
}

/// The next step of a management shard's backfill, if it has one.
pub(super) fn next_step(view: &dyn View) -> Result<Option<Command>, ApplyError> {
    let Some(mut step) = query::names::unindexed_names(view)? else {
        return Ok(None);
    };
    for named in &mut step.users {
        named.terms = terms(&named.user, &named.display_name);
    }
    Ok(Some(Command::Management(ManagementCommand::IndexNames(
        Box::new(step),
    ))))
}
