//! Replies and pins among the reactions. The summaries and the three indexes must equal a scan of the log, and the log the acks.
//! Users follow, unfollow and read the threads, and their live lists must equal a recount for a possible order of calls and replies.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use throng_client::Direction::After;
use throng_client::{
    Ack, AnnotatedEntry, Annotations, Client as Sdk, OutgoingMessage, Position, Seq, ThreadSummary,
    UserThread,
};
use throng_protocol::limits::PAGE_ENTRIES_MAX;

use super::{Device, SINGLE_ATTEMPT_MAX, World};
use crate::history::User;
use crate::net::Us;
use crate::world::CREATOR;

/// The messages of a page: fewer than most threads and lists have.
const PAGE: u32 = 3;

/// An acked reply.
#[derive(Debug, Clone)]
pub(super) struct Reply {
    position: Position,
    root: Seq,
    sender: Arc<Device>,
    body: String,
    began: Us,
    /// Whether a recall has begun, and whether one was acked.
    may_be_gone: bool,
    is_gone: bool,
}

/// A call about a thread. A user follows or unfollows each thread at most once, which leaves few orders to try.
#[derive(Debug, Clone, Copy)]
pub(super) struct ThreadCall {
    user: User,
    root: Seq,
    /// `None` for a read up to `reply`.
    follow: Option<bool>,
    /// A reply that was acked before the call; unless it is a read, the newest.
    reply: Seq,
    is_acked: bool,
    /// The time of its ack, unless an abandoned attempt may take effect later.
    ended: Option<Us>,
}

/// The state of a device's live list of threads.
#[derive(Debug, Default, Clone)]
pub(super) struct LiveThreads(Arc<Mutex<Vec<UserThread>>>);

/// For a listed thread: whether it is followed, its unread replies, its unread mentions and its badge share.
type Counts = Option<(bool, u64, u64, u64)>;

/// Messages by their seqs.
type Log = BTreeMap<Seq, AnnotatedEntry>;

impl LiveThreads {
    pub(super) fn start(sdk: &Sdk) -> Self {
        let (live, mut list) = (Self::default(), sdk.thread_list());
        let threads = Arc::clone(&live.0);
        tokio::spawn(async move {
            while list.changed().await.is_ok() {
                *threads.lock() = list.threads().to_vec();
            }
        });
        live
    }

    fn counts(&self, root: Seq) -> Counts {
        let threads = self.0.lock();
        let thread = threads.iter().find(|thread| thread.root.seq == root)?;
        Some((thread.following, thread.unread, thread.mentions, thread.badge))
    }
}

impl World {
    pub(super) async fn reply(&self, root: Position, random: &mut StdRng) -> Option<()> {
        let sender = Arc::clone(self.devices.lock().choose(random)?);
        let named = self.devices.lock().choose(random)?.user.id();
        let named = random.random_ratio(1, 3).then_some(named);
        let body = named
            .as_ref()
            .map_or("indeed".to_owned(), |user| format!("indeed @{user}"));
        let mut message = OutgoingMessage::new(body.clone()).mention_users(named);
        if random.random_ratio(1, 4) {
            message = message.also_in_channel();
        }
        let began = self.now();
        let sent = sender.sdk.reply(&self.group, &self.channel, root, message).await;
        let Ack { epoch, seq, .. } = sent.ok()?;
        self.replies.lock().push(Reply {
            position: Position { epoch, seq },
            root: root.seq,
            sender,
            body,
            began,
            may_be_gone: false,
            is_gone: false,
        });
        Some(())
    }

    /// Follows, unfollows or reads a thread.
    pub(super) async fn update_thread(&self, root: Position, random: &mut StdRng) -> Option<()> {
        let device = Arc::clone(self.devices.lock().choose(random)?);
        let (sdk, user, group, channel) = (&device.sdk, device.user, &self.group, &self.channel);
        let acked = Vec::from_iter(self.replies_to(root.seq).iter().map(|reply| reply.position.seq));
        let may_follow = self
            .calls_of(user, root.seq)
            .iter()
            .all(|call| call.follow.is_none());
        let follow = (may_follow && random.random()).then(|| random.random());
        let reply = match follow {
            Some(_) => acked.iter().copied().max().unwrap_or_default(),
            None => *acked.choose(random)?,
        };
        let (index, began) = (self.thread_calls.lock().len(), self.now());
        self.thread_calls.lock().push(ThreadCall {
            user,
            root: root.seq,
            follow,
            reply,
            is_acked: false,
            ended: None,
        });
        let outcome = match follow {
            Some(true) => sdk.follow_thread(group, channel, root).await,
            Some(false) => sdk.unfollow_thread(group, channel, root).await,
            None => sdk.mark_thread_read(group, channel, root, reply).await,
        };
        outcome.ok()?;
        let call = &mut self.thread_calls.lock()[index];
        call.is_acked = true;
        call.ended = Some(self.now()).filter(|now| now - began <= SINGLE_ATTEMPT_MAX);
        Some(())
    }

    fn replies_to(&self, root: Seq) -> Vec<Reply> {
        let replies = self.replies.lock();
        replies
            .iter()
            .filter(|reply| reply.root == root)
            .cloned()
            .collect()
    }

    fn calls_of(&self, user: User, root: Seq) -> Vec<ThreadCall> {
        let mut calls = self.thread_calls.lock().clone();
        calls.retain(|call| call.user == user && call.root == root);
        calls
    }

    /// A user's counts in a thread, for each order of the user's calls and the replies that their acks allow.
    fn possible_counts(&self, user: User, root: Seq, log: &Log) -> Vec<Counts> {
        let (acked, calls) = (self.replies_to(root), self.calls_of(user, root));
        let stored = Vec::from_iter(
            log.values()
                .filter(|one| one.annotations.thread_root == Some(root)),
        );
        let names = |body: &[u8]| body.ends_with(format!("@{}", user.id()).as_bytes());
        // Whether each reply makes the user follow. Recalled replies are known only from their acks, and unacked ones from the log.
        let mut replies = BTreeMap::new();
        for AnnotatedEntry { entry, .. } in &stored {
            replies.insert(entry.seq, entry.sender == user.id() || names(&entry.body));
        }
        for reply in &acked {
            replies.insert(
                reply.position.seq,
                reply.sender.user == user || names(reply.body.as_bytes()),
            );
        }
        let follows_after = |after: Seq| {
            let first = replies.range(after.next()..).find(|(_, follows)| **follows);
            first.map(|(seq, _)| Seq(seq.0 - 1))
        };
        let automatic = if user == CREATOR {
            Some(Seq(0))
        } else {
            follows_after(Seq(0))
        };
        // The seqs after which the user may have followed to the end.
        let mut starts = vec![automatic];
        if let Some(call) = calls.iter().find(|call| call.follow.is_some()) {
            starts.retain(|_| !call.is_acked);
            let later = acked
                .iter()
                .filter(|reply| call.ended.is_some_and(|ended| reply.began > ended));
            let before = later
                .map(|reply| reply.position.seq)
                .min()
                .unwrap_or(Seq(u64::MAX));
            let concurrent = replies.keys().filter(|seq| (call.reply..before).contains(*seq));
            starts.extend(concurrent.chain([&call.reply]).map(|&after| match call.follow {
                Some(true) => Some(automatic.map_or(after, |start| start.min(after))),
                _ => follows_after(after),
            }));
        }
        let reads = calls.iter().filter(|call| call.follow.is_none());
        let acked_reads = reads.clone().filter(|call| call.is_acked);
        let read = acked_reads.map(|call| call.reply).max().unwrap_or_default();
        let mut possible = Vec::new();
        for read in reads.map(|call| call.reply.max(read)).chain([read]) {
            for start in &starts {
                let (mut unread, mut mentions, mut badge) = (0, 0, 0);
                for AnnotatedEntry { entry, .. } in &stored {
                    let is_thread_only = entry.qualities.as_ref().is_some_and(|options| options.uncounted);
                    let is_mention = is_thread_only && names(&entry.body);
                    let is_followed = start.is_some_and(|start| entry.seq > start);
                    if entry.seq > read && entry.sender != user.id() && (is_followed || is_mention) {
                        unread += 1;
                        mentions += u64::from(is_mention);
                        badge += u64::from(is_thread_only);
                    }
                }
                let is_listed = mentions > 0 || (start.is_some() && !stored.is_empty());
                possible.push(is_listed.then_some((start.is_some(), unread, mentions, badge)));
            }
        }
        possible
    }

    /// Recalls, pins or unpins one of the latest replies, so that these calls race each other.
    pub(super) async fn change_reply(&self, random: &mut StdRng) -> Option<()> {
        let (owner, group, channel) = (&self.owner, &self.group, &self.channel);
        let index = self
            .replies
            .lock()
            .len()
            .checked_sub(random.random_range(1..=4))?;
        let Reply { position, sender, .. } = self.replies.lock()[index].clone();
        match random.random_range(0..6) {
            0 | 1 => return owner.pin_message(group, channel, position).await.ok(),
            2 => return owner.unpin_message(group, channel, position).await.ok(),
            _ => self.replies.lock()[index].may_be_gone = true,
        }
        sender.sdk.recall(group, channel, position).await.ok()?;
        self.replies.lock()[index].is_gone = true;
        Some(())
    }

    /// Fails at the first difference between the acks, the log, the indexes and the views.
    pub(super) async fn audit_threads(&self) -> Result<()> {
        let with_removed = self.scan_with_removed().await?;
        let mut log = with_removed.clone();
        log.retain(|_, one| one.entry.hole == 0);
        for reply in self.replies.lock().iter() {
            let (seq, root, stored) = (reply.position.seq, reply.root, log.get(&reply.position.seq));
            let is_linked = |stored: &AnnotatedEntry| stored.annotations.thread_root == Some(root);
            let holds = stored.map_or(reply.may_be_gone, |stored| !reply.is_gone && is_linked(stored));
            ensure!(holds, "the reply {seq} to {root} is {stored:?}");
        }
        let mut pins = self.owner.pins(&self.group, &self.channel).await?;
        pins.sort_by_key(|message| message.entry.seq);
        let due = log.values().filter(|one| one.annotations.pinned_ms != 0);
        let (pins, due) = (seqs(&pins), seqs(due));
        ensure!(pins == due, "the pins are {pins:?}, not {due:?}");

        let mut roots = Vec::new();
        for &root in &self.messages {
            let stored = with_removed.get(&root.seq).context("a root is missing")?;
            self.audit_thread(stored, &log).await?;
            roots.extend(Some(stored).filter(|root| root.annotations.replies.count > 0));
        }
        roots.sort_by_key(|root| Reverse(root.annotations.replies.last));
        let (listed, due) = (self.read_index(None).await?, seqs(roots));
        ensure!(listed == due, "the threads are {listed:?}, not {due:?}");
        self.tallies.count("threads", due.len());
        Ok(())
    }

    /// Checks the pages of a thread, its root in the log and in every view, and every device's counts.
    async fn audit_thread(&self, root: &AnnotatedEntry, log: &Log) -> Result<()> {
        let (seq, paged) = (root.entry.seq, self.read_index(Some(root.position())).await?);
        let due = seqs(
            log.values()
                .filter(|one| one.annotations.thread_root == Some(seq)),
        );
        ensure!(paged == due, "the replies to {seq} are {paged:?}, not {due:?}");
        let last = due.last().and_then(|last| log.get(last));
        let summary = last.map_or_else(ThreadSummary::default, |last| {
            ThreadSummary::new(due.len() as u64, last.entry.seq, last.entry.ts.millis())
        });
        let stored = state(Some(&root.annotations));
        ensure!(stored.0 == summary, "{seq} has {stored:?}, not {summary:?}");
        // The round that has sent the replies has also pinned their root. A recalled root keeps only its summary.
        let is_pinned = root.entry.hole == 0;
        ensure!(
            summary.count == 0 || (stored.1 != 0) == is_pinned,
            "{seq} has the pin {}",
            stored.1
        );
        for Device {
            user, chat, threads, ..
        } in self.devices.lock().iter().map(Arc::as_ref)
        {
            let shown = chat.with_timeline(|timeline| state(timeline.annotations(seq)));
            ensure!(shown == stored, "{user}'s {seq} has {shown:?}, not {stored:?}");
            let (counts, possible) = (threads.counts(seq), self.possible_counts(*user, seq, log));
            ensure!(
                possible.contains(&counts),
                "{user}'s {seq} has {counts:?}, not one of {possible:?}"
            );
            self.tallies
                .count("listed threads", usize::from(counts.is_some()));
        }
        Ok(())
    }

    /// The replies to a root or, without one, the roots.
    async fn read_index(&self, root: Option<Position>) -> Result<Vec<Seq>> {
        let (owner, group, channel) = (&self.owner, &self.group, &self.channel);
        let (mut all, mut next) = (Vec::new(), Some(Seq(0)));
        while let Some(from) = next {
            let page = match root {
                Some(root) => owner.thread(group, channel, root, from, After, PAGE).await?,
                None => owner.threads(group, channel, from, PAGE).await?,
            };
            all.extend(seqs(&page.messages));
            next = page.next;
        }
        Ok(all)
    }

    /// The messages that are not recalled.
    pub(super) async fn scan(&self) -> Result<Log> {
        let mut log = self.scan_with_removed().await?;
        log.retain(|_, one| one.entry.hole == 0);
        Ok(log)
    }

    async fn scan_with_removed(&self) -> Result<Log> {
        let (owner, group, channel) = (&self.owner, &self.group, &self.channel);
        let (mut log, mut last, mut head) = (Log::new(), Seq(0), Seq(1));
        while last < head {
            let page = owner.history_annotated(group, channel, last, After, PAGE_ENTRIES_MAX);
            let page = page.await?;
            head = page.page.head;
            log.extend(page.into_entries().map(|one| (one.entry.seq, one)));
            last = *log.keys().next_back().context("the log is empty")?;
        }
        log.retain(|_, one| one.entry.target == Seq(0));
        Ok(log)
    }
}

/// A message's summary and the time of its pin.
fn state(annotations: Option<&Annotations>) -> (ThreadSummary, u64) {
    annotations.map_or_else(Default::default, |all| (all.replies, all.pinned_ms))
}

fn seqs<'a>(messages: impl IntoIterator<Item = &'a AnnotatedEntry>) -> Vec<Seq> {
    messages.into_iter().map(|message| message.entry.seq).collect()
}
