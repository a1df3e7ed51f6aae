//! Threads: a secondary index of a channel's replies by their root.
//!
//! A reply is an ordinary message with an index record. It changes its root's live count, and a [publication](super::publication) then
//! updates the summary and the list of threads. A root is older than its replies, so retention never changes a published summary.

use throng_planted::injected_bug;
use throng_protocol::cluster::erased_user;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, UserId, UserNumber};
use throng_protocol::model::{
    Change, GrantClaims, Mentions, Quote, ResolvedMentions, StoredMentions, StoredOptions, ThreadSummary,
};

use super::admit::NextEntry;
use super::{ApplyContext, follow, publication, target, thread_mentions};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{REPLY_MENTIONS_MAX, RETENTION_ENTRIES_MAX};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    AnnotationsRecord, CountedReply, EntryRecord, EntryStamp, LogRecord, Record as _, ReplyRecord, read,
};
use crate::tombstone::{is_erased, redact_erased};
use crate::view::View;

/// A mentioned user, with their [route](ResolvedMentions::route).
type RoutedUser = (UserId, Option<ShardId>);

impl EntryRecord {
    /// Whether the entry is a reply that was not also sent to the channel, or the hole of one.
    pub(crate) fn is_thread_only(&self) -> bool {
        let options = self.qualities.as_deref();
        options.is_some_and(|stored| stored.thread.is_some() && stored.said.uncounted)
    }

    /// The options of a reply; `None` for other entries.
    fn reply_options(&self) -> Option<&StoredOptions> {
        self.qualities
            .as_deref()
            .filter(|options| options.thread.is_some())
    }
}

/// Validates the options and the root of a message, if it is a reply.
pub(super) fn check(
    view: &dyn View,
    log: &LogRecord,
    reply: &StoredOptions,
    sender: UserNumber,
) -> Outcome<()> {
    let Some(root) = reply.thread else { return Ok(()) };
    let entry = target::visible_message(view, log, root, sender)?;
    target::require_content(view, log.info.number, root.seq)?;
    check_root(&entry, reply)?;
    check_mentions(&reply.said.mentions)
}

/// Checks that a message can be the root of a reply.
pub(super) fn check_root(root: &EntryRecord, reply: &StoredOptions) -> Outcome<()> {
    let text = if root.is_targeted() || !reply.said.targets.is_empty() {
        "a targeted message cannot be part of a thread"
    } else if root.reply_options().is_some() {
        "a reply cannot have a thread of its own; reply to its root"
    } else {
        return Ok(());
    };
    Err(EarlyExit::refused(Code::InvalidField, text))
}

fn check_mentions(mentions: &Mentions) -> Outcome<()> {
    let count = mentions.count();
    if count > REPLY_MENTIONS_MAX {
        let text = format!("{count} mentions are over a reply's limit of {REPLY_MENTIONS_MAX}");
        return Err(EarlyExit::refused(Code::InvalidField, text));
    }
    Ok(())
}

/// Adds a new message to its thread, if it is a reply, and completes its options: the quote, the mentions and the skip pointer.
pub(super) fn add(
    cx: &ApplyContext<'_>,
    next: &NextEntry,
    claims: &GrantClaims,
    options: &mut StoredOptions,
    effects: &mut Effects,
) -> Outcome<()> {
    let Some(root) = options.thread else { return Ok(()) };
    check(cx.view, &next.log, options, claims.number)?;
    let channel = next.log.info.number;
    let resolved = std::mem::take(&mut options.replying);
    let inbox_of = |user: UserNumber| {
        let found = resolved.inboxes.iter().find(|(number, _)| *number == user);
        found.map(|(_, shard)| *shard)
    };
    let mut users = routed_users(&options.mentions());
    for (number, (user, inbox)) in recipients(cx.view, channel, root.seq)? {
        if number != claims.number
            && users.iter().all(|(named, _)| *named != user)
            && !follow::has_unfollowed(cx.view, &next.log, root.seq, &user)?
        {
            let blocked = resolved
                .blockers
                .contains(&number)
                .then_some(ResolvedMentions::BLOCKED);
            users.push((user, blocked.or(inbox_of(number)).or(inbox)));
            options.replying.added.push(number);
        }
    }
    options.set_mentions(with_users(options.mentions(), users));
    options.said.quote.get_or_insert_with(|| Quote {
        position: root,
        ..Quote::default()
    });
    options.replying.last_in_channel = publication::last_in_channel(cx.view, channel, next.head())?;
    let seq = next.head().next();
    let inbox = inbox_of(claims.number);
    let counted = cx.level.follows_threads().then_some(CountedReply {
        sender: claims.number,
        is_thread_only: options.said.uncounted,
    });
    effects.put(
        keys::reply(channel, root.seq, seq),
        &ReplyRecord { inbox, counted },
    );
    let mut live: AnnotationsRecord =
        read(cx.view, &keys::annotations(channel, root.seq))?.unwrap_or_default();
    live.replies += 1;
    live.enqueue(channel, root.seq, cx.index, effects);
    effects.put(keys::annotations(channel, root.seq), &live);
    Ok(())
}

/// Takes a message that is being recalled or deleted out of its thread, if it is in one.
pub(super) fn remove(
    cx: &ApplyContext<'_>,
    channel: ChannelNumber,
    seq: Seq,
    entry: &EntryRecord,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    // A deletion may follow a recall, and a root that has expired has no live record.
    if let Some(root) = unindex(channel, seq, entry, effects)
        && cx.view.get(&keys::reply(channel, root, seq))?.is_some()
        && let Some(mut live) = read::<AnnotationsRecord>(cx.view, &keys::annotations(channel, root))?
    {
        let removed = u64::from(!injected_bug!("recalled_reply_counted"));
        live.replies = live.replies.saturating_sub(removed);
        live.enqueue(channel, root, cx.index, effects);
        effects.put(keys::annotations(channel, root), &live);
    }
    Ok(())
}

/// Deletes the index records of an entry, if it is a reply, and returns its root.
pub(super) fn unindex(
    channel: ChannelNumber,
    seq: Seq,
    entry: &EntryRecord,
    effects: &mut Effects,
) -> Option<Seq> {
    let root = entry.qualities.as_deref()?.thread?.seq;
    effects.delete(keys::reply(channel, root, seq));
    thread_mentions::delete(channel, seq, entry, effects);
    Some(root)
}

/// Unlists the threads whose last replies are among the expired entries `from..to`, and removes users of the threads that are gone.
pub(super) fn expire(
    view: &dyn View,
    channel: ChannelNumber,
    from: Seq,
    to: Seq,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if !effects.level().follows_threads() {
        return Ok(());
    }
    let [low, high] = [from, to].map(|seq| keys::thread(channel, seq));
    if from < to {
        for (key, _) in view.scan(&low, &high, RETENTION_ENTRIES_MAX as usize)? {
            effects.delete(key);
        }
    }
    follow::expire(view, channel, to, effects)
}

/// The current summary of a root, which has `count` replies.
pub(crate) fn summary(
    view: &dyn View,
    channel: ChannelNumber,
    root: Seq,
    count: u64,
) -> Outcome<ThreadSummary> {
    if count > 0
        && let Some((last, _)) = last_reply(view, channel, root)?
    {
        let ts = EntryStamp::read(view, &keys::entry(channel, last))?.ts;
        return Ok(ThreadSummary::new(count, last, ts.millis()));
    }
    Ok(ThreadSummary::default())
}

pub(crate) fn last_reply(
    view: &dyn View,
    channel: ChannelNumber,
    root: Seq,
) -> Result<Option<(Seq, ReplyRecord)>, ApplyError> {
    let [from, to] = [0, u64::MAX].map(|seq| keys::reply(channel, root, Seq(seq)));
    let Some((key, value)) = view.scan_back(&from, &to, 1)?.pop() else {
        return Ok(None);
    };
    let seq = Seq(keys::last_number(&key).unwrap_or_default());
    Ok(Some((seq, ReplyRecord::decode(&key, &value)?)))
}

/// The authors of a root and of its last reply, who may be the same, without the app and erased users.
pub(crate) fn recipients(
    view: &dyn View,
    channel: ChannelNumber,
    root: Seq,
) -> Result<Vec<(UserNumber, RoutedUser)>, ApplyError> {
    let last = last_reply(view, channel, root)?.map(|(seq, reply)| (seq, reply.inbox));
    let mut recipients = Vec::new();
    for (seq, inbox) in [(root, None)].into_iter().chain(last) {
        if let Some(entry) = read::<EntryRecord>(view, &keys::entry(channel, seq))?
            && entry.sender_number != UserNumber(0)
            && entry.sender != erased_user()
            && !is_erased(view, entry.sender_number)?
        {
            recipients.push((entry.sender_number, (entry.sender, inbox)));
        }
    }
    Ok(recipients)
}

/// For an edit of a reply, the part that limits apply to: clients may repeat the mentions that the shard has added.
pub(super) fn without_added_mentions(entry: &EntryRecord, change: &Change) -> Outcome<Option<Change>> {
    let (Some(options), Change::Modify { body, mentions }) = (entry.reply_options(), change) else {
        return Ok(None);
    };
    let body = body.clone();
    let mut mentions = mentions.clone();
    let added = added_users(options);
    if let Some(explicit) = &mut mentions {
        let is_explicit = |user: &UserId| added.iter().all(|(other, _)| other != user);
        explicit.users.retain(is_explicit);
        check_mentions(explicit)?;
    }
    Ok(Some(Change::Modify { body, mentions }))
}

/// The mentions of a message after an edit that sets `new` ones. A reply keeps those that the shard has added.
///
/// The edit renews them, so blocks apply again: in `new`, the marks of the added users follow those of the named ones.
pub(super) fn preserve_added(
    view: &dyn View,
    entry: &EntryRecord,
    new: StoredMentions,
) -> Outcome<StoredMentions> {
    let Some(options) = entry.reply_options() else {
        return Ok(new);
    };
    let mut users = routed_users(&new);
    let added = added_users(options);
    users.retain(|(user, _)| added.iter().all(|(other, _)| other != user));
    let indexes = new.said.users.len()..;
    for (((user, route), number), index) in added.into_iter().zip(&options.replying.added).zip(indexes) {
        let route = new
            .found
            .is_blocker(index)
            .then_some(ResolvedMentions::BLOCKED)
            .or(route);
        // An erasure that is under way would take a name in an edit for that of a new user.
        users.push((redact_erased(view, user, *number)?, route));
    }
    let mut new = with_users(new, users);
    new.found.as_of = new.found.as_of.max(options.found.as_of);
    Ok(new)
}

/// The mentions that the shard has added to a reply.
pub(crate) fn added_users(options: &StoredOptions) -> Vec<RoutedUser> {
    let mut users = routed_users(&options.mentions());
    users.split_off(users.len().saturating_sub(options.replying.added.len()))
}

/// The users who are mentioned by name, each with their route.
fn routed_users(mentions: &StoredMentions) -> Vec<RoutedUser> {
    let routes = (0..).map(|index| mentions.found.route(index));
    mentions.said.users.iter().cloned().zip(routes).collect()
}

/// The inverse of [`routed_users`].
fn with_users(mut mentions: StoredMentions, users: Vec<RoutedUser>) -> StoredMentions {
    let (users, routes): (Vec<UserId>, Vec<Option<ShardId>>) = users.into_iter().unzip();
    mentions.said.users = users;
    mentions.found.set_routes(&routes);
    mentions
}
