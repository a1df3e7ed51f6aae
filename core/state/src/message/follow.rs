//! Followed threads and their read positions.
//!
//! They are stored beside the log, so a reply and the follows that it causes are one command. A reply writes records only for its
//! sender and the users whom it mentions; the counts of all other followers are computed when they are read. The users of a direct chat
//! follow its threads without a record.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::threads::ThreadUpdate;
use throng_protocol::cluster::{UpdateTarget, direct_users, erased_user};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, UserId, UserNumber};
use throng_protocol::model::StoredOptions;

use super::admit::{NextEntry, require};
use super::{ApplyContext, mention, rights, target, thread, thread_mentions};
use crate::command::ThreadCommand;
use crate::effect::{Effects, ListChange};
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{EXPIRED_THREAD_USERS_MAX, THREAD_FOLLOWERS_NOTIFIED_MAX, UPDATE_FOLLOWERS_MAX};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    ANY_USER, EntryRecord, LogRecord, Record as _, ReplyRecord, TailRecord, UserThreadRecord, has_records,
    key_part, read, read_present, scan_records,
};
use crate::tombstone::is_erased;
use crate::view::View;

/// A thread of a channel.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Thread {
    pub(crate) channel: ChannelNumber,
    pub(crate) root: Seq,
}

impl Thread {
    pub(crate) fn state_of(
        self,
        view: &dyn View,
        user: &UserId,
    ) -> Result<Option<UserThreadRecord>, ApplyError> {
        read(view, &keys::user_thread(self.channel, user, self.root))
    }

    pub(crate) fn has_replies(self, view: &dyn View) -> Result<bool, ApplyError> {
        has_records(view, keys::replies_after(self.channel, self.root, Seq(0)))
    }

    /// The most recently active of its followers, participants first, or of its other users.
    pub(crate) fn users(
        self,
        view: &dyn View,
        follows: bool,
    ) -> Result<Vec<(UserId, UserThreadRecord)>, ApplyError> {
        let (from, to) = keys::thread_users(self.channel, self.root, follows);
        let mut users = Vec::new();
        for (key, value) in view.scan_back(&from, &to, THREAD_FOLLOWERS_NOTIFIED_MAX)? {
            let user = key_part(&key, keys::thread_user_name, "user")?;
            users.push((user, UserThreadRecord::decode(&key, &value)?));
        }
        Ok(users)
    }

    fn store(
        self,
        user: &UserId,
        old: Option<UserThreadRecord>,
        new: UserThreadRecord,
        effects: &mut Effects,
    ) {
        if let Some(old) = old {
            effects.delete(keys::thread_user_of(self.channel, self.root, user, &old));
        }
        effects.put(keys::user_thread(self.channel, user, self.root), &new);
        effects.put(keys::thread_user_of(self.channel, self.root, user, &new), &new);
    }

    pub(super) fn remove_user(self, user: &UserId, state: &UserThreadRecord, effects: &mut Effects) {
        effects.delete(keys::user_thread(self.channel, user, self.root));
        effects.delete(keys::thread_user_of(self.channel, self.root, user, state));
    }

    /// Makes users follow it from the next entry on.
    fn add_followers(
        self,
        cx: &ApplyContext<'_>,
        next: &NextEntry,
        users: BTreeMap<UserId, Reason>,
        effects: &mut Effects,
    ) -> Result<(), ApplyError> {
        if is_direct(&next.log) {
            return Ok(());
        }
        for (user, reason) in users {
            let old = self.state_of(cx.view, &user)?;
            let mut new = old.unwrap_or_default();
            if user != erased_user() && (reason.overrides_unfollow || new.follows != Some(false)) {
                new.set_follows(true, next.head());
                new.index = cx.index;
                new.is_participant |= reason.is_participant;
                self.store(&user, old, new, effects);
            }
        }
        Ok(())
    }
}

/// Why a reply makes a user follow its thread.
#[derive(Debug, Clone, Copy, Default)]
struct Reason {
    overrides_unfollow: bool,
    is_participant: bool,
}

impl UserThreadRecord {
    fn set_follows(&mut self, follows: bool, head: Seq) {
        if self.follows.replace(follows) != Some(follows) {
            self.since = head;
        }
    }
}

pub(crate) fn is_direct(log: &LogRecord) -> bool {
    direct_users(&log.info.group).is_some()
}

/// Whether a user has unfollowed a thread, so that replies do not mention them automatically.
pub(super) fn has_unfollowed(
    view: &dyn View,
    log: &LogRecord,
    root: Seq,
    user: &UserId,
) -> Result<bool, ApplyError> {
    let channel = log.info.number;
    let state = Thread { channel, root }.state_of(view, user)?;
    Ok(state.is_some_and(|state| state.follows == Some(false)) && !is_direct(log))
}

/// Records the follows and the mentions of a new message, if it is a reply.
pub(super) fn add_reply(
    cx: &ApplyContext<'_>,
    next: &NextEntry,
    reply: &EntryRecord,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let Some(thread) = thread_of(&next.log, reply).filter(|_| cx.level.follows_threads()) else {
        return Ok(());
    };
    let mut users = BTreeMap::<UserId, Reason>::new();
    if !thread.has_replies(cx.view)? {
        let root: EntryRecord = read_present(cx.view, &keys::entry(thread.channel, thread.root))?;
        for user in thread_mentions::named_users(&root) {
            users.entry(user).or_default();
        }
    }
    // The reply mentions the earlier authors, unless they have blocked its sender or unfollowed.
    let options = reply.qualities.as_deref();
    let mentioned = options.map(|options| mention::named_users(options, &reply.sender, reply.sender_number));
    for (_, (user, _)) in thread::recipients(cx.view, thread.channel, thread.root)? {
        if mentioned
            .as_ref()
            .is_some_and(|mentioned| mentioned.contains_key(&user))
        {
            users.entry(user).or_default().is_participant = true;
        }
    }
    for user in thread_mentions::named_users(reply) {
        users.entry(user).or_default().overrides_unfollow = true;
    }
    // An erasure that is under way would take a newer state for that of the name's next user.
    if reply.sender_number != UserNumber(0) && !is_erased(cx.view, reply.sender_number)? {
        let sender = users.entry(reply.sender.clone()).or_default();
        (sender.overrides_unfollow, sender.is_participant) = (true, true);
    }
    thread_mentions::put(thread.channel, next.head().next(), reply, effects);
    thread.add_followers(cx, next, users, effects)
}

/// Records the follows and the mentions of the message at `seq` after an edit of its mentions, if it is a reply that counts.
pub(super) fn edit_reply(
    cx: &ApplyContext<'_>,
    next: &NextEntry,
    seq: Seq,
    (old, new): (&EntryRecord, &EntryRecord),
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let Some(thread) = thread_of(&next.log, new) else {
        return Ok(());
    };
    let reply = read::<ReplyRecord>(cx.view, &keys::reply(thread.channel, thread.root, seq))?;
    if reply.is_none_or(|reply| reply.counted.is_none()) {
        return Ok(());
    }
    thread_mentions::delete(thread.channel, seq, old, effects);
    thread_mentions::put(thread.channel, seq, new, effects);
    let added = &thread_mentions::named_users(new) - &thread_mentions::named_users(old);
    let reason = Reason {
        overrides_unfollow: true,
        is_participant: false,
    };
    thread.add_followers(
        cx,
        next,
        added.into_iter().map(|user| (user, reason)).collect(),
        effects,
    )
}

/// The thread of an entry, if it is a reply or the hole of one.
pub(crate) fn thread_of(log: &LogRecord, entry: &EntryRecord) -> Option<Thread> {
    Some(Thread {
        channel: log.info.number,
        root: entry.qualities.as_deref()?.thread?.seq,
    })
}

/// Follows, unfollows or reads a thread at a log index. Returns `false` for a repeat, which has no effects.
pub(crate) fn update(
    view: &dyn View,
    index: u64,
    command: &ThreadCommand,
    effects: &mut Effects,
) -> Outcome<bool> {
    let ThreadCommand {
        channel,
        claims,
        update,
    } = command;
    let log = target::log_of_group(view, *channel, claims)?;
    require(view, Some(&log), claims, rights::check_read(view, claims)?)?;
    if claims.number == UserNumber(0) {
        return Err(EarlyExit::refused(
            Code::InvalidField,
            "only a member can follow or read a thread",
        ));
    }
    if is_erased(view, claims.number)? {
        return Err(EarlyExit::refused(Code::NotMember, "the user was erased"));
    }
    let TailRecord { head, .. } = read_present(view, &keys::tail(*channel))?;
    if update.root.epoch != log.epoch || (update.read > head && update.read != ThreadUpdate::ALL_READ) {
        let text = format!(
            "the log ends at {head} of epoch {}: the position is beyond it",
            log.epoch
        );
        return Err(EarlyExit::refused(Code::TargetUnknown, text));
    }
    let thread = Thread {
        channel: *channel,
        root: update.root.seq,
    };
    let last_reply = thread::last_reply(view, thread.channel, thread.root)?.map(|(seq, _)| seq);
    if last_reply.is_none() {
        let root = target::visible_message(view, &log, update.root, claims.number)?;
        target::require_content(view, thread.channel, thread.root)?;
        thread::check_root(&root, &StoredOptions::default())?;
    }
    let last_reply = last_reply.unwrap_or_default();
    let old = thread.state_of(view, &claims.user)?;
    let mut new = old.unwrap_or_default();
    new.read = new.read.max(update.read.min(last_reply));
    match update.follow {
        Some(follows) if !is_direct(&log) => new.set_follows(follows, head),
        // In a direct chat, `since` alone decides: a thread is followed while it has a later reply.
        Some(false) => new.since = new.since.max(last_reply),
        Some(true) if last_reply <= new.since => (new.read, new.since) = (new.read.max(new.since), Seq(0)),
        _ => {}
    }
    if new == old.unwrap_or_default() {
        return Ok(false);
    }
    (new.index, new.is_participant) = (index, true);
    thread.store(&claims.user, old, new, effects);
    Ok(true)
}

/// Removes what follows from a message's mention of an erased user: its index record and, if the message is a root, the follow. The
/// thread's first reply may have come after the tombstone.
pub(super) fn erase_mention(
    view: &dyn View,
    message: Thread,
    user: &UserId,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if effects.level().follows_threads() {
        effects.delete(keys::thread_mention(message.channel, user.as_str(), message.root));
    }
    if let Some(state) = message.state_of(view, user)? {
        message.remove_user(user, &state, effects);
    }
    Ok(())
}

/// Makes the users whose threads change request them again, when a retention pass removes some replies.
pub(super) fn announce_expiry(
    view: &dyn View,
    log: &LogRecord,
    expired: &[(Seq, EntryRecord)],
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    // The journal covers capped groups.
    if !effects.level().follows_threads() || log.capped {
        return Ok(());
    }
    let mut marks = BTreeSet::new();
    let mut last_expired = BTreeMap::new();
    for (seq, entry) in expired {
        last_expired.extend(thread_of(log, entry).map(|thread| (thread.root, *seq)));
        marks.extend(thread_mentions::hashes(entry));
    }
    let channel = log.info.number;
    let mut scanned = 0;
    for (root, seq) in last_expired {
        if scanned >= UPDATE_FOLLOWERS_MAX {
            marks.insert(ANY_USER);
            break;
        }
        let is_gone = thread::last_reply(view, channel, root)?.is_none_or(|(last, _)| last <= seq);
        for (user, state) in (Thread { channel, root }).users(view, true)? {
            scanned += 1;
            if is_gone || state.read.max(state.since) < seq {
                marks.insert(UpdateTarget::Named(user.as_str()).hash_users());
            }
        }
    }
    let change = match marks.first() {
        None => return Ok(()),
        Some(&ANY_USER) => ListChange::ForAll,
        Some(_) => ListChange::For(marks.into_iter().collect()),
    };
    effects.list_changed(&log.info.app, &log.info.group, change);
    Ok(())
}

/// Removes some users of the threads that retention has removed whole. `oldest` is the first entry that the pass keeps.
pub(super) fn expire(
    view: &dyn View,
    channel: ChannelNumber,
    oldest: Seq,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let (mut from, to) = keys::thread_users_before(channel, oldest);
    let mut budget = EXPIRED_THREAD_USERS_MAX;
    while budget > 0
        && let Some((first, _)) = view.scan(&from, &to, 1)?.pop()
    {
        let root = key_part(&first, keys::root_of, "root")?;
        from = keys::thread_users_before(channel, root.next()).1;
        budget -= 1;
        if thread::last_reply(view, channel, root)?.is_some_and(|(last, _)| last >= oldest) {
            continue;
        }
        for (key, state) in scan_records(view, (first, from.clone()), budget + 1)? {
            let user = key_part(&key, keys::thread_user_name, "user")?;
            Thread { channel, root }.remove_user(&user, &state, effects);
            budget = budget.saturating_sub(1);
        }
    }
    Ok(())
}
