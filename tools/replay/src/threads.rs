//! `--threads`: each topic of the trace is a thread, whose root is the topic's first message.
//!
//! The expected threads follow from the trace and the acks. They are compared with each channel's list of threads, with the pages of each
//! thread, and with the summaries that subscriptions have delivered to a second device of each observer. The lists and counts of
//! single users are checked by [`followers`].

mod followers;
mod model;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde::Serialize;
use throng_client::Direction::After;
use throng_client::{
    Ack, Annotations, ChannelId, Client, EntryKind, Epoch, From, OutgoingMessage, Position, SendError, Seq,
    Subscription, ThreadSummary, Update, UserId,
};
use tokio::sync::{RwLock, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use self::followers::Followers;
use self::model::Message;
use crate::audit::AckRecord;
use crate::changes::rng_at;
use crate::collect::CollectTree as _;
use crate::context::Context;
use crate::readers::recount::MentionTarget;
use crate::readers::verdict::{DESCRIBED_MAX, LOGGED_MAX};
use crate::{Error, Options, Trace, observer_names};

/// Each observer is mentioned by name about this often, in a trace that is long enough.
const MENTIONS_PER_OBSERVER: f64 = 40.0;

/// The largest share of the messages that mention an observer.
const MENTIONING_MAX: f64 = 0.2;

/// The messages of a page: few, so that long threads and lists take several.
const PAGE: u32 = 50;

/// The threads that are read at once.
const CONCURRENT_READS: usize = 16;

/// The pause between two reads of a list whose last publications are still due.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The result of `--threads`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct ThreadReport {
    /// One check for each thread's replies, for each channel's list, for each channel's summaries at each observer, and for each list and
    /// total of a user.
    pub threads_checked: u64,
    pub threads_wrong: u64,
    /// The threads that were compared in users' newly opened lists, and in those that were live during the trace.
    pub user_threads_checked: u64,
    pub live_threads_checked: u64,
    /// The comparisons of a user's totals and badge counts in the Server API.
    pub thread_totals_checked: u64,
    /// The recalled or deleted roots that still have replies.
    pub removed_roots: u64,
    /// Descriptions of the first mismatches.
    #[serde(skip)]
    examples: Vec<String>,
}

/// The workload of `--threads`; empty without it.
#[derive(Debug, Default)]
pub struct Workload {
    seed: u64,
    observers: Vec<String>,
    channels: BTreeMap<ChannelId, ReplyLock>,
    /// By the trace index of each message that is not a reply.
    roots: BTreeMap<usize, ReplyLock>,
}

/// Keeps a user's call apart from the replies of a thread or a channel. The call's ack has no position in the log, so the model could
/// not order them otherwise. Holds the seq of the newest reply.
#[derive(Debug, Default)]
struct ReplyLock(RwLock<AtomicU64>);

/// The second devices of the observers, and the users who follow threads.
#[derive(Debug)]
pub struct Viewers {
    clients: Vec<Client>,
    views: Vec<(String, ChannelId, watch::Receiver<View>)>,
    _tasks: JoinSet<()>,
    followers: Followers,
}

/// What one subscription has delivered.
#[derive(Debug, Default)]
struct View {
    last: Seq,
    summaries: BTreeMap<Seq, ThreadSummary>,
}

/// The roots with their summaries, latest reply first.
type ThreadList = Vec<(Seq, ThreadSummary)>;

type Models<'a> = BTreeMap<ChannelId, model::Channel<'a>>;

impl Workload {
    pub fn new(options: &Options, trace: &Trace) -> Self {
        if !options.threads {
            return Self::default();
        }
        let channels = trace.channels().into_iter();
        let roots = (0..trace.lines.len()).filter(|index| trace.root(*index).is_none());
        Self {
            seed: options.seed,
            observers: observer_names(options),
            channels: channels.map(|name| (name, ReplyLock::default())).collect_tree(),
            roots: roots.map(|index| (index, ReplyLock::default())).collect_tree(),
        }
    }
}

impl ReplyLock {
    /// Makes a call while no reply is in flight. Also returns the seq of the newest reply.
    async fn between_replies<T>(&self, call: impl Future<Output = T>) -> (u64, T) {
        let newest = self.0.write().await;
        let result = call.await;
        (newest.load(Ordering::Relaxed), result)
    }
}

/// Sends the message at a trace index, as a reply if it is one. Its root must have been answered.
pub async fn send(
    context: &Context,
    client: &Client,
    index: usize,
    mut message: OutgoingMessage,
) -> Result<Ack, SendError> {
    let channel = &context.trace.lines[index].ch;
    if let Some(name) = named(context, index) {
        message = message.mention_users(UserId::new(name));
    }
    let mut locks = Vec::new();
    if let Some((root, at)) = context.trace.root(index).zip(root_of(context, index)) {
        message = message.in_thread(at);
        if !context.trace.is_only_in_thread(index) {
            message = message.also_in_channel();
        }
        for lock in [&context.threads.roots[&root], &context.threads.channels[channel]] {
            locks.push(lock.0.read().await);
        }
    }
    let ack = client.send_message(context.group_of(channel), channel, message);
    let ack = ack.await?;
    for newest in locks {
        newest.fetch_max(ack.seq.0, Ordering::Relaxed);
    }
    Ok(ack)
}

/// The observer whom the message at a trace index mentions by name. Such a message has no other mention.
pub fn named(context: &Context, index: usize) -> Option<&str> {
    let Workload { seed, observers, .. } = &context.threads;
    let mut random = (!observers.is_empty()).then(|| rng_at(seed ^ 0x7a3e_d000, index))?;
    let share = MENTIONS_PER_OBSERVER * observers.len() as f64 / context.trace.lines.len() as f64;
    let is_chosen = random.random_bool(share.min(MENTIONING_MAX)) && !context.changes.has_mention(index);
    observers
        .choose(&mut random)
        .filter(|_| is_chosen)
        .map(String::as_str)
}

fn root_of(context: &Context, index: usize) -> Option<Position> {
    context.ack(context.trace.root(index)?).map(position)
}

fn position(AckRecord { epoch, seq, .. }: AckRecord) -> Position {
    let (epoch, seq) = (Epoch(epoch), Seq(seq));
    Position { epoch, seq }
}

/// The model of a channel, from the acks. `ms` gives the time of a message.
fn channel_model<'a>(
    context: &'a Context,
    channel: &ChannelId,
    ms: &dyn Fn(u64) -> u64,
) -> model::Channel<'a> {
    let removals = context.changes.removals(channel);
    let traced = context.trace.in_channel(channel).filter_map(|(index, line)| {
        let seq = context.ack(index)?.seq;
        Some(Message {
            seq,
            ms: ms(seq),
            sender: &line.u,
            root: root_of(context, index).map(|root| root.seq.0),
            is_thread_only: context.trace.is_only_in_thread(index),
            mentions_all: context.changes.mentioned(index) == MentionTarget::All,
            named: named(context, index),
            removed: removals.get(&seq).copied(),
        })
    });
    let quotes = context.changes.quotes(channel).into_iter();
    model::Channel::new(traced.chain(quotes.map(|seq| Message {
        seq,
        ..Message::default()
    })))
}

impl ThreadReport {
    /// A run that has compared no thread also fails.
    pub fn failure(&self) -> Option<String> {
        (self.threads_wrong > 0 || self.is_vacuous()).then(|| self.line())
    }

    fn is_vacuous(&self) -> bool {
        self.user_threads_checked == 0 || self.live_threads_checked == 0
    }

    pub fn line(&self) -> String {
        let (checked, mismatches) = (self.threads_checked, self.threads_wrong);
        if mismatches == 0 && self.is_vacuous() {
            return "threads: no user has a thread, so the run proves nothing; use a longer trace".to_owned();
        }
        let (listed, examples) = (self.user_threads_checked, self.examples.concat());
        format!(
            "threads: {mismatches} of {checked} checks failed, which cover {listed} threads of users{examples}"
        )
    }

    /// Counts one check, and describes its first difference.
    fn compare<T: PartialEq + Debug>(&mut self, subject: &str, actual: &[T], expected: &[T]) {
        self.threads_checked += 1;
        self.threads_wrong += u64::from(actual != expected);
        if actual != expected && self.threads_wrong <= LOGGED_MAX {
            let equal = actual
                .iter()
                .zip(expected)
                .take_while(|(actual, expected)| actual == expected)
                .count();
            let actual = actual.get(equal);
            let expected = expected.get(equal);
            let example = format!("{subject}: {actual:?}, not {expected:?}");
            tracing::error!(why = example, "wrong thread");
            if self.examples.len() < DESCRIBED_MAX {
                self.examples.push(format!("; {example}"));
            }
        }
    }

    /// Checks a channel's threads and their list. Returns the view with which every subscriber must end, and the channel's model.
    async fn check_channel<'a>(
        &mut self,
        context: &'a Context,
        channel: &ChannelId,
    ) -> Result<(View, model::Channel<'a>), Error> {
        let messages = context.trace.in_channel(channel);
        let roots = messages.filter(|(index, _)| !context.trace.replies(*index).is_empty());
        let roots = Vec::from_iter(roots.filter_map(|(index, _)| context.ack(index).map(position)));
        let untimed = summaries(&channel_model(context, channel, &|_| 0), &roots);
        let listed = published(context, channel, &untimed).await?;
        let log = context.host.export(&context.group, channel).await?;
        for publication in log.iter().filter(|entry| entry.kind == EntryKind::Expand) {
            context.ledger.add_non_message(channel, publication.seq.0, None);
        }
        let model = channel_model(context, channel, &|seq| {
            let found = log.binary_search_by_key(&Seq(seq), |entry| entry.seq);
            found.map_or(0, |i| log[i].ts.millis())
        });
        let pages =
            stream::iter(&roots).map(|&root| read(context, channel, Some(root), |reply| reply.thread_root));
        let pages: Vec<_> = pages.buffered(CONCURRENT_READS).try_collect().await?;
        for (root, paged) in roots.iter().zip(pages) {
            let replies = model.remaining(root.seq.0);
            let expected = Vec::from_iter(replies.map(|reply| (Seq(reply.seq), Some(root.seq))));
            self.compare(
                &format!("replies to {} in {channel}", root.seq),
                &paged,
                &expected,
            );
            self.removed_roots += u64::from(model.is_removed(root.seq.0) && !expected.is_empty());
        }
        let expected = summaries(&model, &roots);
        self.compare(&format!("threads of {channel}"), &listed, &expected);
        let last = log.last().map_or(Seq(0), |entry| entry.seq);
        let summaries = expected.into_iter().collect_tree();
        Ok((View { last, summaries }, model))
    }
}

fn summaries(model: &model::Channel<'_>, roots: &[Position]) -> ThreadList {
    let summary = |root: &Position| {
        let last = model.remaining(root.seq.0).next_back()?;
        let count = model.remaining(root.seq.0).count() as u64;
        Some((root.seq, ThreadSummary::new(count, Seq(last.seq), last.ms)))
    };
    let mut list = Vec::from_iter(roots.iter().filter_map(summary));
    list.sort_unstable_by_key(|(_, summary)| Reverse(summary.last));
    list
}

impl Viewers {
    /// Every other device subscribes only after half of the trace, and catches up.
    pub async fn start(context: &Arc<Context>, observers: &[String]) -> Result<Self, Error> {
        let (mut clients, mut views, mut tasks) = (Vec::new(), Vec::new(), JoinSet::new());
        for (number, name) in observers.iter().enumerate() {
            let client = context.host.connect(name, "threads").await?;
            let after = (number % 2) * context.trace.lines.len() / 2;
            for channel in context.trace.channels() {
                let (view, receiver) = watch::channel(View::default());
                views.push((name.clone(), channel.clone(), receiver));
                let (context, client) = (context.clone(), client.clone());
                tasks.spawn(async move {
                    context.acked_at_least(after).await;
                    match client.subscribe(&context.group, &channel, From::Start).await {
                        Ok(live) => follow(live, view).await,
                        Err(error) => tracing::error!(%channel, %error, "an observer cannot subscribe"),
                    }
                });
            }
            clients.push(client);
        }
        Ok(Self {
            clients,
            views,
            _tasks: tasks,
            followers: Followers::start(context).await?,
        })
    }

    /// Checks all threads, and adds the publications to the ledger. All sends must be answered by now.
    pub async fn check(mut self, context: &Context) -> Result<ThreadReport, Error> {
        let mut report = ThreadReport::default();
        let (mut expected, mut models) = (BTreeMap::new(), Models::new());
        for channel in context.trace.channels() {
            let (view, model) = report.check_channel(context, &channel).await?;
            expected.insert(channel.clone(), view);
            models.insert(channel, model);
        }
        let deadline = Instant::now() + context.timeout;
        for (name, channel, view) in &mut self.views {
            let last = &expected[channel];
            // A view that is still behind fails the comparison.
            let _ = timeout_at(deadline, view.wait_for(|view| view.last >= last.last)).await;
            let view = view.borrow();
            let actual = Vec::from_iter(&view.summaries);
            let last = Vec::from_iter(&last.summaries);
            report.compare(&format!("{name}'s summaries in {channel}"), &actual, &last);
        }
        join_all(self.clients.iter().map(Client::close)).await;
        self.followers.check(&models, &mut report).await?;
        Ok(report)
    }
}

async fn follow(mut live: Subscription, view: watch::Sender<View>) {
    while let Some(update) = live.recv_annotated().await {
        if let Update::Entry { entry, .. } = update {
            let summary = entry.annotations.replies;
            // Only a publication, which has no idempotency key, empties the summary of a removed root.
            let keeps = entry.entry.hole != 0 && summary.count == 0 && entry.entry.client_message_id.0 != 0;
            view.send_modify(|view| {
                view.last = entry.entry.seq;
                match entry.annotates().filter(|_| !keeps) {
                    Some(root) if summary.count > 0 => view.summaries.insert(root, summary),
                    other => other.and_then(|message| view.summaries.remove(&message)),
                };
            });
        }
    }
}

/// The list of threads, once it has the expected counts and last replies or has stopped changing.
async fn published(
    context: &Context,
    channel: &ChannelId,
    expected: &ThreadList,
) -> Result<ThreadList, Error> {
    let untimed = |(root, summary): &(Seq, ThreadSummary)| (*root, summary.count, summary.last);
    let mut previous = ThreadList::new();
    let mut deadline = Instant::now() + context.timeout;
    loop {
        let listed = read(context, channel, None, |root| root.replies).await?;
        // A channel publishes 20 summaries per second, so a long trace leaves a backlog of minutes.
        if listed != previous {
            deadline = Instant::now() + context.timeout;
        }
        if listed.iter().map(untimed).eq(expected.iter().map(untimed)) || Instant::now() >= deadline {
            return Ok(listed);
        }
        previous = listed;
        sleep(POLL_INTERVAL).await;
    }
}

/// The seq and one annotation of each reply to a root or, without one, of each root.
async fn read<T>(
    context: &Context,
    channel: &ChannelId,
    root: Option<Position>,
    part: fn(&Annotations) -> T,
) -> Result<Vec<(Seq, T)>, Error> {
    let (Context { owner, group, .. }, mut all, mut next) = (context, Vec::new(), Some(Seq(0)));
    // Bounded, in case the cursor is stuck.
    while let Some(from) = next.filter(|_| all.len() <= context.trace.lines.len()) {
        let page = match root {
            Some(root) => owner.thread(group, channel, root, from, After, PAGE).await,
            None => owner.threads(group, channel, from, PAGE).await,
        };
        let page = page.map_err(|error| Error::refused("cannot read threads", channel.as_str(), &error))?;
        let messages = page.messages.iter();
        all.extend(messages.map(|message| (message.entry.seq, part(&message.annotations))));
        next = page.next;
    }
    Ok(all)
}
