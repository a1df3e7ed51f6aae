//! Users who follow, unfollow and read threads and channels on one device, and keep a live list of their threads on another.
//!
//! Their lists and the Server API's totals are compared with the [`model`] after the trace, and again after a few more calls, so that a
//! later notice cannot make up for a lost one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use throng_client::{ChannelId, Client, Code, NotifyLevel, NotifyScope, RequestError, Seq, ThreadList};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, timeout, timeout_at};

use super::model::{self, Calls, Thread, Update};
use super::{Models, ThreadReport, position};
use crate::collect::CollectTree as _;
use crate::context::Context;
use crate::{Error, UnreadTotals, task_failed};

/// Observers never write, so the senders of these ranks by their number of messages take part too.
const SENDER_RANKS: [usize; 3] = [0, 7, 63];

/// The users' levels in the group, in turn.
const LEVELS: [NotifyLevel; 6] = {
    use NotifyLevel::{All, Mentions, Named, None};
    [Mentions, All, Named, Mentions, None, All]
};

/// Each user makes one call per this many messages, and at most [`CALLS_MAX`].
const MESSAGES_PER_CALL: usize = 25;
const CALLS_MAX: usize = 200;

/// The comparisons after the trace, and each user's calls between two of them.
const COMPARISONS: usize = 3;
const CALLS_BETWEEN: usize = 3;

/// A call is about one of this many recent messages, or about the thread of one of as many recent ones that concern the user.
const RECENT: usize = 30;

/// The most threads that are listed per group.
const GROUP_LISTED_MAX: usize = 500;

/// The running users.
#[derive(Debug)]
pub struct Followers(Vec<JoinHandle<Result<Follower, Error>>>);

/// A list of threads, sorted.
type Listed = Vec<(ChannelId, Thread)>;

#[derive(Debug)]
struct Follower {
    context: Arc<Context>,
    name: String,
    level: NotifyLevel,
    random: StdRng,
    /// The device that makes the calls, and the one with the live list.
    devices: [Client; 2],
    live: watch::Receiver<Listed>,
    /// Updates `live` until it is dropped.
    _task: JoinSet<()>,
    /// The user's totals before the trace, which are those of other groups.
    before: UnreadTotals,
    /// The trace indices of the messages that the user sends, is mentioned in or has made a call about.
    concerns: BTreeSet<usize>,
    calls: BTreeMap<ChannelId, Calls>,
    /// The roots for which a call got `TargetGone`.
    gone: Vec<(ChannelId, u64)>,
}

impl Followers {
    pub async fn start(context: &Arc<Context>) -> Result<Self, Error> {
        // The first user is the owner, who also sends the quotes of `--changes`.
        let mut senders = Vec::from_iter(context.trace.users().into_iter().skip(1));
        senders.retain(|(name, _)| context.senders.contains_key(name));
        senders.sort_by_key(|(_, messages)| Reverse(*messages));
        let senders = SENDER_RANKS.iter().filter_map(|rank| senders.get(*rank));
        let names = senders.map(|(name, _)| name).chain(&context.threads.observers);
        let connects = names.enumerate().map(|(n, name)| Follower::new(context, n, name));
        let followers = try_join_all(connects).await?.into_iter();
        Ok(Self(followers.map(|one| tokio::spawn(one.run())).collect()))
    }

    /// All sends must be answered, and all summaries published.
    pub async fn check(self, models: &Models<'_>, report: &mut ThreadReport) -> Result<(), Error> {
        let mut followers = Vec::new();
        for task in self.0 {
            followers.push(task.await.map_err(|error| task_failed(&error))??);
        }
        for comparison in 0..COMPARISONS {
            if comparison > 0 {
                try_join_all(followers.iter_mut().map(Follower::call_again)).await?;
            }
            let started = Instant::now();
            for follower in &mut followers {
                follower.check(models, started, report).await?;
            }
            // Each further comparison would wait for the same lists again.
            if report.threads_wrong > 0 {
                break;
            }
        }
        for device in followers.iter().flat_map(|follower| &follower.devices) {
            device.close().await;
        }
        Ok(())
    }
}

impl Follower {
    async fn new(context: &Arc<Context>, number: usize, name: &str) -> Result<Self, Error> {
        let refused = |error| Error::refused("cannot prepare to follow threads", name, &error);
        let caller = context.host.connect(name, "thread-calls").await?;
        let viewer = context.host.connect(name, "thread-list").await?;
        let level = LEVELS[number % LEVELS.len()];
        let set = caller.set_notifications(NotifyScope::Group(&context.group), Some(level.into()));
        set.await.map_err(refused)?;
        let mut list = viewer.thread_list();
        list.changed().await.map_err(refused)?;
        let (sender, live) = watch::channel(listed(context, &list));
        let (mut task, shared) = (JoinSet::new(), context.clone());
        task.spawn(async move {
            while list.changed().await.is_ok() {
                sender.send_replace(listed(&shared, &list));
            }
        });
        let concerns = (0..context.trace.lines.len()).filter(|&index| {
            context.trace.lines[index].u == name || super::named(context, index) == Some(name)
        });
        Ok(Self {
            context: context.clone(),
            name: name.to_owned(),
            level,
            random: StdRng::seed_from_u64(context.threads.seed ^ 0xf011_0e25 ^ ((number as u64) << 40)),
            devices: [caller, viewer],
            live,
            _task: task,
            before: context.host.unread_totals(name).await?,
            concerns: concerns.collect_tree(),
            calls: BTreeMap::new(),
            gone: Vec::new(),
        })
    }

    async fn run(mut self) -> Result<Self, Error> {
        let messages = self.context.trace.lines.len();
        let calls = (messages / MESSAGES_PER_CALL).min(CALLS_MAX);
        for call in 1..=calls {
            let end = call * messages / calls;
            self.context.acked_at_least(end).await;
            self.call(end).await?;
        }
        Ok(self)
    }

    async fn call_again(&mut self) -> Result<(), Error> {
        for _ in 0..CALLS_BETWEEN {
            self.call(self.context.trace.lines.len()).await?;
        }
        Ok(())
    }

    /// The trace index of a message before `end`.
    fn choose(&mut self, end: usize) -> usize {
        let trace = &self.context.trace;
        let recent = Vec::from_iter(self.concerns.range(..end).rev().take(RECENT).copied());
        match recent.choose(&mut self.random) {
            Some(&index) if self.random.random_ratio(2, 3) => {
                let replies = trace.replies(trace.root(index).unwrap_or(index));
                let sent = &replies[..replies.partition_point(|reply| *reply < end)];
                let newest = &sent[sent.len().saturating_sub(3)..];
                newest.choose(&mut self.random).copied().unwrap_or(index)
            }
            _ => self.random.random_range(end.saturating_sub(RECENT)..end),
        }
    }

    /// Follows or unfollows the thread of a message before the trace index `end`, or reads its thread or its channel up to it.
    async fn call(&mut self, end: usize) -> Result<(), Error> {
        let (index, kind) = (self.choose(end), self.random.random_range(0..10));
        self.concerns.insert(index);
        let (context, client) = (&self.context, &self.devices[0]);
        let (group, channel) = (&context.group, &context.trace.lines[index].ch);
        let root_index = context.trace.root(index).unwrap_or(index);
        let (Some(message), Some(root)) = (context.acked(index).await, context.ack(root_index)) else {
            return Ok(());
        };
        let refused = |error: RequestError| Error::refused("cannot follow or read", &self.name, &error);
        let calls = self.calls.entry(channel.clone()).or_default();
        let update = match kind {
            0..3 => Update::Follow,
            3..5 => Update::Unfollow,
            5..9 => Update::Read(message.seq),
            _ => {
                let read = client.mark_read_to(group, channel, position(message));
                let (after, read) = context.threads.channels[channel].between_replies(read).await;
                (calls.read, calls.reported_after) = (calls.read.max(message.seq), after);
                return read.map_err(refused);
            }
        };
        let at = position(root);
        let call = async {
            match update {
                Update::Follow => client.follow_thread(group, channel, at).await,
                Update::Unfollow => client.unfollow_thread(group, channel, at).await,
                Update::Read(seq) => client.mark_thread_read(group, channel, at, Seq(seq)).await,
            }
        };
        match context.threads.roots[&root_index].between_replies(call).await {
            (after, Ok(())) => calls.updates.entry(root.seq).or_default().push((after, update)),
            (_, Err(error)) if error.code == Some(Code::TargetGone) => {
                self.gone.push((channel.clone(), root.seq));
            }
            (_, Err(error)) => return Err(refused(error)),
        }
        Ok(())
    }

    async fn check(
        &mut self,
        models: &Models<'_>,
        since: Instant,
        report: &mut ThreadReport,
    ) -> Result<(), Error> {
        let (context, name) = (&self.context, &self.name);
        let (mut expected, mut totals, mut truncated) = (Listed::new(), self.before, BTreeSet::new());
        for (channel, model) in models {
            let calls = self.calls.entry(channel.clone()).or_default();
            let state = model.expected(name, self.level, calls);
            expected.extend(state.threads.iter().map(|thread| (channel.clone(), *thread)));
            totals += state.totals;
            truncated.extend(state.is_truncated.then_some(channel));
        }
        expected.sort_unstable();

        // A live list gets no notice when a bound hides or reveals a thread, nor of other replies in a thread that is not followed.
        let notified = |threads: &Listed, live: &Listed| {
            let is_listed = |channel: &ChannelId, root| {
                let found = live.binary_search_by_key(&(channel, root), |(channel, one)| (channel, one.root));
                expected.len() <= GROUP_LISTED_MAX || found.is_ok()
            };
            let mut threads = threads.clone();
            threads
                .retain(|(channel, thread)| !truncated.contains(channel) && is_listed(channel, thread.root));
            for (_, thread) in threads.iter_mut().filter(|(_, thread)| !thread.following) {
                (thread.last_reply, thread.last_reply_ms) = (0, 0);
            }
            threads
        };
        let is_current = |live: &Listed| notified(live, live) == notified(&expected, live);
        // A list that is still behind fails the comparison.
        let _ = timeout_at(since + context.timeout, self.live.wait_for(is_current)).await;
        let live = self.live.borrow().clone();
        let due = notified(&expected, &live);
        report.compare(&format!("{name}'s live threads"), &notified(&live, &live), &due);
        report.live_threads_checked += due.len() as u64;

        let mut list = self.devices[0].thread_list();
        if let Ok(Err(error)) = timeout(context.timeout, list.changed()).await {
            return Err(Error::refused("cannot list threads", name, &error));
        }
        let mut actual = listed(context, &list);
        let length = expected.len().min(GROUP_LISTED_MAX);
        report.compare(&format!("{name}'s number of threads"), &[actual.len()], &[length]);
        truncate(&mut expected, &mut actual);
        report.compare(&format!("{name}'s threads"), &actual, &expected);
        report.user_threads_checked += expected.len() as u64;

        let actual = context.host.unread_totals(name).await?;
        report.compare(&format!("{name}'s totals"), &[actual], &[totals]);
        report.thread_totals_checked += 1;
        let is_gone =
            |model: &model::Channel<'_>, root| model.is_removed(root) && model.remaining(root).count() == 0;
        self.gone
            .retain(|(channel, root)| !is_gone(&models[channel], *root));
        report.compare(&format!("{name}'s refused roots"), &self.gone, &[]);
        Ok(())
    }
}

/// Applies the bound per group. Which of the threads that tie for the last place are listed is unspecified, so both lists lose them.
fn truncate(expected: &mut Listed, actual: &mut Listed) {
    let rank = |(_, thread): &(ChannelId, Thread)| Reverse((thread.unread > 0, thread.last_reply_ms));
    let mut ranks = Vec::from_iter(expected.iter().map(rank));
    ranks.sort_unstable();
    if let Some(&omitted) = ranks.get(GROUP_LISTED_MAX) {
        expected.retain(|thread| rank(thread) < omitted);
        actual.retain(|thread| rank(thread) != omitted);
    }
}

/// The threads of the replay's group, in the model's representation.
fn listed(context: &Context, list: &ThreadList) -> Listed {
    let mut listed = Listed::new();
    for one in list.threads().iter().filter(|one| one.group == context.group) {
        let thread = Thread {
            root: one.root.seq.0,
            following: one.following,
            last_reply: one.last_reply.0,
            last_reply_ms: one.last_reply_ms,
            first_unread: one.first_unread.map_or(0, |seq| seq.0),
            unread: one.unread,
            mentions: one.mentions,
            badge: one.badge,
        };
        listed.push((one.channel.clone(), thread));
    }
    listed.sort_unstable();
    listed
}
