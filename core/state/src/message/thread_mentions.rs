//! The index of mentions in thread-only replies. A reply has one record for each user, role and user group that it names, whatever
//! the size of the group. Which of them are unread follows from the reader's positions in their threads.

use std::collections::BTreeSet;

use throng_protocol::cluster::UpdateTarget;
use throng_protocol::ids::{ChannelNumber, Seq, UserId, UserNumber};
use throng_protocol::model::{EVERYONE, GrantClaims, StoredOptions};

use super::{mention, thread};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{THREAD_MENTIONS_EXAMINED_IN_ALL_MAX, THREAD_MENTIONS_EXAMINED_MAX};
use crate::record::{ANY_USER, EntryRecord, Record as _, ThreadMentionRecord};
use crate::view::View;

/// The users whom the sender of a message has named, without those who had blocked the sender.
pub(super) fn named_users(entry: &EntryRecord) -> BTreeSet<UserId> {
    let Some(options) = entry.qualities.as_deref() else {
        return BTreeSet::new();
    };
    let mut users = mention::named_users(options, &entry.sender, entry.sender_number);
    for (added, _) in thread::added_users(options) {
        users.remove(&added);
    }
    users.into_keys().collect()
}

fn thread_only_options(entry: &EntryRecord) -> Option<&StoredOptions> {
    entry.qualities.as_deref().filter(|_| entry.is_thread_only())
}

/// The names under which an entry is indexed; none unless it is a thread-only reply.
pub(super) fn names(entry: &EntryRecord) -> Vec<String> {
    let Some(options) = thread_only_options(entry) else {
        return Vec::new();
    };
    let mentions = &options.said.mentions;
    let roles = mentions.roles.iter().map(|role| role.as_str());
    let roles = roles
        .chain(mentions.all.then_some(EVERYONE))
        .map(UpdateTarget::role);
    let user_groups = mentions.user_groups.iter();
    let user_groups = user_groups.map(|name| UpdateTarget::user_group(name.as_str()));
    let users = named_users(entry).into_iter().map(|user| user.to_string());
    roles.chain(user_groups).chain(users).collect()
}

/// The marks of [`names`], with `ANY_USER` for everybody.
pub(crate) fn hashes(entry: &EntryRecord) -> Vec<u64> {
    let hash = |name: String| match name == UpdateTarget::role(EVERYONE) {
        true => ANY_USER,
        false => UpdateTarget::Named(&name).hash_users(),
    };
    names(entry).into_iter().map(hash).collect()
}

pub(super) fn put(channel: ChannelNumber, seq: Seq, entry: &EntryRecord, effects: &mut Effects) {
    if let Some(options) = thread_only_options(entry)
        && let Some(root) = options.thread
    {
        let record = ThreadMentionRecord {
            root: root.seq,
            as_of: options.found.as_of,
        };
        for name in names(entry) {
            effects.put(keys::thread_mention(channel, &name, seq), &record);
        }
    }
}

pub(super) fn delete(channel: ChannelNumber, seq: Seq, entry: &EntryRecord, effects: &mut Effects) {
    if effects.level().follows_threads() {
        for name in names(entry) {
            effects.delete(keys::thread_mention(channel, &name, seq));
        }
    }
}

/// A reply that mentions a user.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ThreadMention {
    pub(crate) root: Seq,
    pub(crate) seq: Seq,
    pub(crate) by_name: bool,
}

/// The newest replies after a seq that mention the holder of a grant, once for each way in which they do. They include the holder's own.
pub(crate) fn of_user(
    view: &dyn View,
    channel: ChannelNumber,
    claims: &GrantClaims,
    after: Seq,
) -> Result<Vec<ThreadMention>, ApplyError> {
    debug_assert_ne!(claims.number, UserNumber(0), "the app has no threads");
    let roles = claims.roles.iter();
    let roles = roles.map(|role| {
        (
            UpdateTarget::role(role.name.as_str()),
            role.since.max(claims.since),
        )
    });
    let user_groups = claims.user_groups.iter();
    let user_groups = user_groups.map(|group| {
        (
            UpdateTarget::user_group(group.name.as_str()),
            group.since.max(claims.since),
        )
    });
    // As in channels, the time of the join alone decides whether a mention of everybody applies.
    let own = [
        (claims.user.to_string(), claims.since),
        (UpdateTarget::role(EVERYONE), 0),
    ];
    let mut mentions = Vec::new();
    let mut budget = THREAD_MENTIONS_EXAMINED_IN_ALL_MAX;
    for (position, (name, since)) in own.into_iter().chain(roles).chain(user_groups).enumerate() {
        if budget == 0 {
            break;
        }
        let [from, to] = [after.next(), Seq(u64::MAX)].map(|seq| keys::thread_mention(channel, &name, seq));
        let limit = THREAD_MENTIONS_EXAMINED_MAX.min(budget);
        for (key, value) in view.scan_back(&from, &to, limit)? {
            budget -= 1;
            let ThreadMentionRecord { root, as_of } = ThreadMentionRecord::decode(&key, &value)?;
            let seq = Seq(keys::last_number(&key).unwrap_or_default());
            let by_name = position == 0;
            mentions.extend((since <= as_of).then_some(ThreadMention { root, seq, by_name }));
        }
    }
    Ok(mentions)
}
