//! The user directory: assigns each user of an app a number that is never reused.

use std::collections::BTreeMap;

use throng_protocol::cluster::{ERASED_NAME, MEMBERS_PAGE_MAX};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, UserId, UserNumber};
use throng_protocol::model::ClusterVersion;

use super::names::Indexed;
use crate::effect::Effects;
use crate::keys;
use crate::limits::NUMBER_RANGES_MAX;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{NumberPoolRecord, NumberRange, UserRecord, increment, read};
use crate::reply::Reply;
use crate::tombstone::is_erased;
use crate::view::View;

/// Assigns the next free number to a user, or returns the existing one.
pub(super) fn register_user(view: &dyn View, app: &AppId, user: &UserId, effects: &mut Effects) -> Outcome {
    let numbers = register(view, app, std::slice::from_ref(user), &[], effects)?;
    Ok(numbers
        .first()
        .copied()
        .map_or(Reply::NumbersExhausted, Reply::User))
}

/// Registers all users, or none.
pub(super) fn register_users(
    view: &dyn View,
    app: &AppId,
    users: &[UserId],
    terms: &[String],
    effects: &mut Effects,
) -> Outcome {
    if users.len() > MEMBERS_PAGE_MAX as usize {
        let text = format!(
            "{} users, at most {MEMBERS_PAGE_MAX} are allowed at once",
            users.len()
        );
        return Err(EarlyExit::refused(Code::InvalidField, text));
    }
    register(view, app, users, terms, effects).map(Reply::Users)
}

/// The numbers of users, in their order. The command ends without effects if the stock is too small.
fn register(
    view: &dyn View,
    app: &AppId,
    users: &[UserId],
    terms: &[String],
    effects: &mut Effects,
) -> Outcome<Vec<UserNumber>> {
    let pool_key = keys::number_pool();
    let mut pool = read::<NumberPoolRecord>(view, &pool_key)?;
    // The view lacks the writes of this command, and a name may occur twice.
    let mut issued = BTreeMap::new();
    let mut numbers = Vec::with_capacity(users.len());
    for (position, user) in users.iter().enumerate() {
        if let Some(number) = lookup(view, app, user, effects.level())?.or(issued.get(user).copied()) {
            numbers.push(number);
            continue;
        }
        let exhausted = || EarlyExit::with(Reply::NumbersExhausted);
        let ranges = &mut pool.as_mut().ok_or_else(exhausted)?.ranges;
        let range = ranges.first_mut().ok_or_else(exhausted)?;
        let number = UserNumber(range.start);
        range.start = increment(&pool_key, range.start)?;
        if range.start >= range.end {
            ranges.remove(0);
        }
        issued.insert(user, number);
        Indexed { app, user, number }.register(view, terms.get(position), effects)?;
        numbers.push(number);
    }
    if let Some(pool) = pool.filter(|_| !issued.is_empty()) {
        effects.put(pool_key, &pool);
    }
    for (user, number) in issued {
        effects.put(keys::user(app, user), &UserRecord { number });
    }
    Ok(numbers)
}

/// A user's number; `None` if the name is free, and a refusal if it cannot be registered.
fn lookup(
    view: &dyn View,
    app: &AppId,
    user: &UserId,
    level: ClusterVersion,
) -> Result<Option<UserNumber>, EarlyExit> {
    if let Some(existing) = read::<UserRecord>(view, &keys::user(app, user))? {
        if is_erased(view, existing.number)? {
            let text = "the previous user of this name is being erased; retry in a few seconds";
            return Err(EarlyExit::refused(Code::Unavailable, text));
        }
        return Ok(Some(existing.number));
    }
    if level.erases_users() && user.as_str() == ERASED_NAME {
        let text = format!("the name {ERASED_NAME} is reserved; choose another");
        return Err(EarlyExit::refused(Code::InvalidField, text));
    }
    Ok(None)
}

/// Adds a leased range to the free numbers. The meta shard leases ascending ranges, so one that ends at or below the highest end so far is
/// a retry, by this leader or an earlier one. Adding it again would issue its numbers twice.
pub(super) fn add_number_range(view: &dyn View, start: u64, end: u64, effects: &mut Effects) -> Outcome {
    if start == 0 || start >= end {
        return Err(EarlyExit::refused(
            Code::InvalidField,
            format!("{start}..{end} is not a range of user numbers"),
        ));
    }
    let pool_key = keys::number_pool();
    let mut pool = read::<NumberPoolRecord>(view, &pool_key)?.unwrap_or_else(|| NumberPoolRecord {
        ranges: Vec::new(),
        end: 0,
        added: 0,
    });
    if end <= pool.end {
        return Ok(Reply::Done);
    }
    if start < pool.end {
        let text = format!(
            "{start}..{end} overlaps ranges that were added up to {}",
            pool.end
        );
        return Err(EarlyExit::refused(Code::Internal, text));
    }
    if pool.ranges.len() >= NUMBER_RANGES_MAX {
        let text = format!("{NUMBER_RANGES_MAX} ranges of user numbers are in stock");
        return Err(EarlyExit::refused(Code::Overloaded, text));
    }
    pool.ranges.push(NumberRange { start, end });
    pool.end = end;
    pool.added = increment(&pool_key, pool.added)?;
    effects.put(pool_key, &pool);
    Ok(Reply::Done)
}
