//! A user's threads in a channel, with their unread counts. They follow from the user's [states](crate::message::follow), the index of
//! replies and the [index of mentions](crate::message::thread_mentions), so a reply writes no count.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use throng_protocol::cluster::threads::{ReplyCounts, ThreadUnread};
use throng_protocol::ids::{ChannelNumber, Seq};
use throng_protocol::model::GrantClaims;

use crate::error::ApplyError;
use crate::keys;
use crate::limits::{THREADS_EXAMINED_MAX, THREADS_LISTED_MAX, UNREAD_REPLIES_MAX};
use crate::message::follow::{self, Thread};
use crate::message::{thread, thread_mentions};
use crate::record::{
    EntryStamp, LogRecord, Record as _, ReplyRecord, ThreadRecord, UserThreadRecord, key_part, read,
};
use crate::view::View;

/// A member who reads the threads of a channel.
pub(super) struct ThreadReader<'a> {
    pub(super) view: &'a dyn View,
    pub(super) log: &'a LogRecord,
    pub(super) claims: &'a GrantClaims,
    /// Replies up to here precede the user's access, or were marked as read with everything else.
    pub(super) floor: Seq,
    /// The head of the log when the user last read the channel.
    pub(super) head_when_read: Seq,
}

/// A thread that the user may have to see.
#[derive(Default)]
struct Candidate {
    state: UserThreadRecord,
    /// The unread replies that mention the user, and whether by name.
    mentions: BTreeMap<Seq, bool>,
    last_reply: Seq,
    /// If the user follows the thread: the seq after which all replies are unread.
    unread_after: Option<Seq>,
}

/// Whether a channel has any reply.
pub(super) fn has_threads(view: &dyn View, channel: ChannelNumber) -> Result<bool, ApplyError> {
    Ok(root_before(view, channel, Seq(u64::MAX))?.is_some())
}

/// The newest root before a seq that has a reply.
fn root_before(view: &dyn View, channel: ChannelNumber, before: Seq) -> Result<Option<Seq>, ApplyError> {
    let [from, to] = [Seq(0), before].map(|root| keys::reply(channel, root, Seq(0)));
    let last = view.scan_back(&from, &to, 1)?.pop();
    last.map(|(key, _)| key_part(&key, keys::root_of, "root"))
        .transpose()
}

impl ThreadReader<'_> {
    /// The threads that the user follows or has an unread mention in: the unread ones first, and then by their last replies.
    pub(super) fn threads(&self) -> Result<Vec<ThreadUnread>, ApplyError> {
        let channel = self.log.info.number;
        let mut candidates = self.with_state()?;
        for mention in thread_mentions::of_user(self.view, channel, self.claims, self.floor)? {
            let candidate = self.candidate(&mut candidates, mention.root)?;
            if mention.seq > candidate.state.read
                && read::<ReplyRecord>(self.view, &keys::reply(channel, mention.root, mention.seq))?
                    .and_then(|reply| reply.counted)
                    .is_some_and(|reply| reply.sender != self.claims.number)
            {
                *candidate.mentions.entry(mention.seq).or_default() |= mention.by_name;
            }
        }
        let mut listed = Vec::new();
        for (root, mut candidate) in candidates {
            let Some((last_reply, _)) = thread::last_reply(self.view, channel, root)? else {
                continue;
            };
            let state = candidate.state;
            let follows = match follow::is_direct(self.log) {
                true => last_reply > state.since,
                false => state.follows == Some(true),
            };
            candidate.last_reply = last_reply;
            candidate.unread_after = follows.then(|| self.floor.max(state.read).max(state.since));
            if follows || !candidate.mentions.is_empty() {
                listed.push((root, candidate));
            }
        }
        listed.sort_unstable_by_key(|(_, candidate)| {
            Reverse((candidate.may_be_unread(), candidate.last_reply))
        });
        let may_be_unread = listed.partition_point(|(_, candidate)| candidate.may_be_unread());
        let (mut threads, mut unread) = (Vec::new(), 0);
        for (position, (root, candidate)) in listed.iter().enumerate() {
            // The next threads cannot rank higher than those that are counted.
            if unread == THREADS_LISTED_MAX || position >= may_be_unread + THREADS_LISTED_MAX {
                break;
            }
            let thread = self.count(*root, candidate)?;
            unread += usize::from(thread.unread > 0);
            threads.push(thread);
        }
        threads.sort_unstable_by_key(|thread| Reverse((thread.unread > 0, thread.last_reply)));
        threads.truncate(THREADS_LISTED_MAX);
        Ok(threads)
    }

    /// The threads in which the user has a state; in a direct chat, all.
    fn with_state(&self) -> Result<BTreeMap<Seq, Candidate>, ApplyError> {
        let (view, channel) = (self.view, self.log.info.number);
        let mut candidates = BTreeMap::new();
        if follow::is_direct(self.log) {
            let mut before = Seq(u64::MAX);
            while candidates.len() < THREADS_EXAMINED_MAX
                && let Some(root) = root_before(view, channel, before)?
            {
                self.candidate(&mut candidates, root)?;
                before = root;
            }
        } else {
            let [from, to] =
                [0, u64::MAX].map(|root| keys::user_thread(channel, &self.claims.user, Seq(root)));
            for (key, value) in view.scan_back(&from, &to, THREADS_EXAMINED_MAX)? {
                let root = Seq(keys::last_number(&key).unwrap_or_default());
                candidates.entry(root).or_default().state = UserThreadRecord::decode(&key, &value)?;
            }
        }
        if candidates.len() == THREADS_EXAMINED_MAX {
            // An older thread may have a new reply.
            let [from, to] = [0, u64::MAX].map(|last| keys::thread(channel, Seq(last)));
            for (key, value) in view.scan_back(&from, &to, THREADS_EXAMINED_MAX)? {
                self.candidate(&mut candidates, ThreadRecord::decode(&key, &value)?.root)?;
            }
        }
        Ok(candidates)
    }

    fn candidate<'b>(
        &self,
        candidates: &'b mut BTreeMap<Seq, Candidate>,
        root: Seq,
    ) -> Result<&'b mut Candidate, ApplyError> {
        if !candidates.contains_key(&root) {
            let channel = self.log.info.number;
            let state = Thread { channel, root }.state_of(self.view, &self.claims.user)?;
            candidates.entry(root).or_default().state = state.unwrap_or_default();
        }
        Ok(candidates.entry(root).or_default())
    }

    fn count(&self, root: Seq, candidate: &Candidate) -> Result<ThreadUnread, ApplyError> {
        let channel = self.log.info.number;
        // Each unread reply, with whether it is thread-only.
        let mut unread: BTreeMap<Seq, bool> = candidate.mentions.keys().map(|seq| (*seq, true)).collect();
        if let Some(after) = candidate
            .unread_after
            .filter(|after| *after < candidate.last_reply)
        {
            let (from, to) = keys::replies_after(channel, root, after);
            for (key, value) in self.view.scan_back(&from, &to, UNREAD_REPLIES_MAX)? {
                let counted = ReplyRecord::decode(&key, &value)?.counted;
                if let Some(reply) = counted.filter(|reply| reply.sender != self.claims.number) {
                    unread.insert(
                        Seq(keys::last_number(&key).unwrap_or_default()),
                        reply.is_thread_only,
                    );
                }
            }
        }
        let counts_after = |after: Seq| {
            let mut counts = ReplyCounts::default();
            for (seq, _) in unread
                .iter()
                .filter(|(seq, is_thread_only)| **is_thread_only && **seq > after)
            {
                let mention = candidate.mentions.get(seq);
                counts.replies += 1;
                counts.mentions += u32::from(mention.is_some());
                counts.named += u32::from(mention == Some(&true));
            }
            counts
        };
        let last = EntryStamp::read(self.view, &keys::entry(channel, candidate.last_reply))?;
        Ok(ThreadUnread {
            root,
            following: candidate.unread_after.is_some(),
            last_reply: candidate.last_reply,
            last_reply_ms: last.ts.millis(),
            first_unread: unread.keys().next().copied().unwrap_or_default(),
            unread: u32::try_from(unread.len()).unwrap_or(u32::MAX),
            counts: counts_after(Seq(0)),
            since_channel_read: counts_after(self.head_when_read),
        })
    }
}

impl Candidate {
    /// `true` also if only the user's own replies follow the read position.
    fn may_be_unread(&self) -> bool {
        !self.mentions.is_empty() || self.unread_after.is_some_and(|after| after < self.last_reply)
    }
}
