//! The reference model of a user's threads in one channel, by the rules and bounds of `docs/reference/threads.md`.
//!
//! Pure, and independent of gateway and core: it rescans the acked messages and the user's acked calls.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use throng_client::NotifyLevel;

use crate::UnreadTotals;
use crate::collect::CollectTree as _;

/// Of a user's threads in a channel, this many with the newest roots are examined, and those among as many of the most recently active.
const EXAMINED_MAX: usize = 500;

/// The most threads that are listed per channel.
const LISTED_MAX: usize = 100;

/// Apart from mentions, only this many of the newest replies of a thread count.
const UNREAD_MAX: usize = 100;

/// The most thread-only mentions per channel that count, of a user and of everybody each.
const MENTIONS_MAX: usize = 200;

/// An acked message.
#[derive(Debug, Clone, Default)]
pub struct Message<'a> {
    pub seq: u64,
    pub ms: u64,
    pub sender: &'a str,
    /// For a reply, the seq of its root.
    pub root: Option<u64>,
    pub is_thread_only: bool,
    pub mentions_all: bool,
    /// The user whom the sender mentions by name.
    pub named: Option<&'a str>,
    /// The seq of its first recall or deletion.
    pub removed: Option<u64>,
}

/// A call about a thread.
#[derive(Debug, Clone, Copy)]
pub enum Update {
    Follow,
    Unfollow,
    Read(u64),
}

/// A user's acked calls in one channel.
#[derive(Debug, Default)]
pub struct Calls {
    /// By root, in order: the seq of the thread's newest reply at the time, and the call.
    pub updates: BTreeMap<u64, Vec<(u64, Update)>>,
    /// The channel's read position.
    pub read: u64,
    /// The seq of the channel's newest reply at the last report of a read position.
    pub reported_after: u64,
}

/// An element of a user's list of threads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Thread {
    pub root: u64,
    pub following: bool,
    pub last_reply: u64,
    pub last_reply_ms: u64,
    /// 0 for none.
    pub first_unread: u64,
    pub unread: u64,
    pub mentions: u64,
    pub badge: u64,
}

/// A user's state in a channel.
#[derive(Debug, Default)]
pub struct Expected {
    pub threads: Vec<Thread>,
    pub totals: UnreadTotals,
    /// Whether replies that do not concern the user can decide which threads are listed.
    pub is_truncated: bool,
}

/// The messages of a channel.
#[derive(Debug)]
pub struct Channel<'a> {
    messages: BTreeMap<u64, Message<'a>>,
    /// The replies to each root, ascending, including removed ones.
    replies: BTreeMap<u64, Vec<Message<'a>>>,
}

/// A user's state in a thread.
#[derive(Debug, Default)]
struct Following {
    /// While the user follows: the seq after which replies count.
    since: Option<u64>,
    has_unfollowed: bool,
    read: u64,
    /// The replies to which the server has added a mention of the user.
    added_mentions: Vec<u64>,
}

impl Following {
    fn apply(&mut self, after: u64, update: Update) {
        match update {
            Update::Follow => (self.since, self.has_unfollowed) = (self.since.or(Some(after)), false),
            Update::Unfollow => (self.since, self.has_unfollowed) = (None, true),
            Update::Read(seq) => self.read = self.read.max(seq),
        }
    }
}

impl<'a> Channel<'a> {
    pub fn new(messages: impl Iterator<Item = Message<'a>>) -> Self {
        let messages: BTreeMap<u64, Message<'a>> = messages.map(|one| (one.seq, one)).collect_tree();
        let mut replies = BTreeMap::<u64, Vec<Message<'a>>>::new();
        for message in messages.values() {
            if let Some(root) = message.root {
                replies.entry(root).or_default().push(message.clone());
            }
        }
        Self { messages, replies }
    }

    /// The replies to a root that are neither recalled nor deleted, ascending.
    pub fn remaining(&self, root: u64) -> impl DoubleEndedIterator<Item = &Message<'a>> {
        let replies = self.replies.get(&root).into_iter().flatten();
        replies.filter(|reply| reply.removed.is_none())
    }

    /// Whether a message is recalled or deleted.
    pub fn is_removed(&self, seq: u64) -> bool {
        self.messages.get(&seq).is_some_and(|one| one.removed.is_some())
    }

    /// The threads and the totals of a user whose notification level in the channel is `level`.
    pub fn expected(&self, user: &str, level: NotifyLevel, calls: &Calls) -> Expected {
        let roots = self.replies.keys().chain(calls.updates.keys());
        let mut states: BTreeMap<u64, Following> = roots
            .map(|&root| (root, self.following(user, root, calls)))
            .collect_tree();
        let mut totals = self.channel_totals(user, level, calls.read, &states);
        let mut mentions = self.newest_mentions(|reply| reply.mentions_all);
        mentions.extend(self.newest_mentions(|reply| reply.named == Some(user)));
        let hidden = self.unexamined(&states, &mentions);
        states.retain(|root, _| !hidden.contains(root));

        let mut threads = Vec::new();
        for (&root, state) in &states {
            let Some(last) = self.remaining(root).next_back() else {
                continue;
            };
            let unread = self.unread(user, root, state, &mentions);
            let count = |counts: &dyn Fn(&Message<'_>) -> bool| {
                let thread_only = unread.iter().filter(|reply| reply.is_thread_only);
                thread_only.filter(|reply| counts(reply)).count() as u64
            };
            let is_in_badge = |reply: &Message<'_>| match level {
                NotifyLevel::All | NotifyLevel::Mentions => true,
                NotifyLevel::Named => reply.named == Some(user),
                _ => false,
            };
            let thread = Thread {
                root,
                following: state.since.is_some(),
                last_reply: last.seq,
                last_reply_ms: last.ms,
                first_unread: unread.first().map_or(0, |reply| reply.seq),
                unread: unread.len() as u64,
                mentions: count(&|reply| reply.mentions_all || reply.named == Some(user)),
                badge: count(&is_in_badge),
            };
            if thread.following || thread.mentions > 0 {
                let unreported = count(&|reply| is_in_badge(reply) && reply.seq > calls.reported_after);
                threads.push((thread, unreported));
            }
        }
        threads.sort_by_key(|(thread, _)| Reverse((thread.unread > 0, thread.last_reply)));
        let omits_unread = threads.get(LISTED_MAX).is_some_and(|(one, _)| one.unread > 0);
        threads.truncate(LISTED_MAX);
        for (thread, unreported) in &threads {
            totals.thread_unread += thread.unread;
            totals.thread_mentions += thread.mentions;
            totals.badge_with_threads += thread.badge;
            totals.badge += unreported;
        }
        Expected {
            threads: threads.into_iter().map(|(thread, _)| thread).collect(),
            totals,
            is_truncated: omits_unread || !hidden.is_empty(),
        }
    }

    /// Applies a thread's replies and the user's calls in their order.
    fn following(&self, user: &str, root: u64, calls: &Calls) -> Following {
        let mut state = Following::default();
        let mut updates = calls.updates.get(&root).into_iter().flatten().peekable();
        let replies = self.replies.get(&root).map_or(&[][..], Vec::as_slice);
        let root = self.messages.get(&root).cloned().unwrap_or_default();
        for (index, reply) in replies.iter().enumerate() {
            while let Some(&(after, update)) = updates.next_if(|(after, _)| *after < reply.seq) {
                state.apply(after, update);
            }
            let mut earlier = replies[..index].iter();
            let previous = earlier.rfind(|earlier| earlier.removed.is_none_or(|at| at > reply.seq));
            let is_added = !state.has_unfollowed
                && reply.sender != user
                && (root.sender == user || previous.is_some_and(|previous| previous.sender == user));
            let is_named_by_root = index == 0 && root.named == Some(user) && !state.has_unfollowed;
            if reply.sender == user || reply.named == Some(user) || is_added || is_named_by_root {
                state.apply(reply.seq - 1, Update::Follow);
            }
            state.added_mentions.extend(is_added.then_some(reply.seq));
        }
        for &(after, update) in updates {
            state.apply(after, update);
        }
        state
    }

    /// The counts of the channel's row, to which thread-only replies add nothing.
    fn channel_totals(
        &self,
        user: &str,
        level: NotifyLevel,
        read: u64,
        states: &BTreeMap<u64, Following>,
    ) -> UnreadTotals {
        let added = states.values().flat_map(|state| &state.added_mentions);
        let added: BTreeSet<&u64> = added.collect_tree();
        let mut totals = UnreadTotals::default();
        for (seq, message) in self.messages.range(read + 1..) {
            if message.is_thread_only || message.removed.is_some() || message.sender == user {
                continue;
            }
            let is_named = message.named == Some(user) || added.contains(seq);
            totals.unread += 1;
            totals.mentions += u64::from(is_named || message.mentions_all);
            totals.badge += u64::from(match level {
                NotifyLevel::All => true,
                NotifyLevel::Mentions => is_named || message.mentions_all,
                NotifyLevel::Named => is_named,
                _ => false,
            });
        }
        totals.badge_with_threads = totals.badge;
        totals
    }

    /// The roots of the user's threads that are too old to be examined.
    fn unexamined(&self, states: &BTreeMap<u64, Following>, mentions: &BTreeSet<u64>) -> Vec<u64> {
        let last_reply = |root: &u64| Some((self.remaining(*root).next_back()?.seq, *root));
        let by_activity: BTreeMap<u64, u64> = self.replies.keys().filter_map(last_reply).collect_tree();
        let active: BTreeSet<&u64> = by_activity.values().rev().take(EXAMINED_MAX).collect_tree();
        let own = states
            .iter()
            .filter(|(_, state)| state.since.is_some() || state.has_unfollowed || state.read > 0);
        let older = own.rev().skip(EXAMINED_MAX).map(|(root, _)| *root);
        let has_mention = |root: u64| self.remaining(root).any(|reply| mentions.contains(&reply.seq));
        older
            .filter(|root| !active.contains(root) && !has_mention(*root))
            .collect()
    }

    fn newest_mentions(&self, mentions: impl Fn(&Message<'_>) -> bool) -> BTreeSet<u64> {
        let newest = self.messages.values().rev();
        let found = newest.filter(|one| one.is_thread_only && one.removed.is_none() && mentions(one));
        found.take(MENTIONS_MAX).map(|one| one.seq).collect_tree()
    }

    /// The replies that count as unread, ascending.
    fn unread(
        &self,
        user: &str,
        root: u64,
        state: &Following,
        mentions: &BTreeSet<u64>,
    ) -> Vec<&Message<'a>> {
        let mut unread = Vec::new();
        for (newer, reply) in self.remaining(root).rev().enumerate() {
            let is_followed = newer < UNREAD_MAX && state.since.is_some_and(|since| reply.seq > since);
            if reply.sender != user
                && reply.seq > state.read
                && (is_followed || mentions.contains(&reply.seq))
            {
                unread.insert(0, reply);
            }
        }
        unread
    }
}
