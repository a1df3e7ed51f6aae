//! The state that the tasks of a replay share: the clients, the sends in flight, the acks and the progress through the trace.

use std::collections::{BTreeMap, BTreeSet};

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use throng_client::{ChannelId, Client, GroupId};
use tokio::sync::{SetOnce, watch};
use tokio::time::Instant;

use super::audit::AckRecord;
use super::changes::Changes;
use super::external::ExternalObservers;
use super::gate::Gate;
use super::members::Member;
use super::moderation::Moderation;
use super::offline::OfflineUsers;
use super::push::Workload;
use super::readers::ledger::Ledger;
use super::readers::notify::History;
use super::readers::recount::Span;
use super::readers::scenario::Scenario;
use super::rotation::RotationReport;
use super::threads;
use super::topics::Topics;
use super::topics::kicks::TopicKicks;
use super::trace::Trace;
use crate::Host;

/// The inputs of a [`Context`], which documents the fields.
#[derive(Debug)]
pub struct Setup {
    pub host: Arc<dyn Host>,
    pub trace: Trace,
    pub group: GroupId,
    pub topics: Option<Topics>,
    pub timeout: Duration,
    pub senders: BTreeMap<String, Client>,
    pub members: BTreeMap<String, Arc<Member>>,
    pub owner: Client,
    pub changes: Changes,
    pub scenario: Scenario,
    pub notify_cases: bool,
    pub offline: OfflineUsers,
    pub push: Option<Workload>,
    pub has_webhook: bool,
    pub is_sealing: bool,
    pub moderation: Option<Moderation>,
    pub threads: threads::Workload,
}

/// The shared state of one replay.
#[derive(Debug)]
pub struct Context {
    /// Access to the cluster.
    pub host: Arc<dyn Host>,
    pub trace: Trace,
    /// The group into which the trace is played.
    pub group: GroupId,
    /// With `--group-kind capped`, the groups that are used instead of `group`.
    pub topics: Option<Topics>,
    /// The kicks from the groups in `topics`.
    pub topic_kicks: TopicKicks,
    /// `--patience`: the timeout for a send, for subscribing, for catching up at the end, and for similar waits.
    pub timeout: Duration,

    /// Holds the senders back at the next fault.
    pub gate: Gate,
    /// Holds the senders back at the next kick.
    pub kick_gate: Gate,
    /// A client for every user of the trace who is neither offline nor among the members.
    pub senders: BTreeMap<String, Client>,
    /// The members who are kicked, by user.
    pub members: BTreeMap<String, Arc<Member>>,
    /// The client of the user who creates the group, and so has all permissions, unless the group already exists.
    pub owner: Client,
    /// The workload of `--changes`.
    pub changes: Changes,
    /// The extra traffic of `--unread-cases`.
    pub scenario: Scenario,
    /// Whether `--notify-cases` is set.
    pub notify_cases: bool,
    /// The users who connect only to send.
    pub offline: OfflineUsers,
    /// The workload of `--push`.
    pub push: Option<Workload>,
    /// Whether `--events` has registered a webhook.
    pub has_webhook: bool,
    /// Whether `--sealing` is set.
    pub is_sealing: bool,
    /// The workload of `--moderation`.
    pub moderation: Option<Moderation>,
    /// The workload of `--threads`.
    pub threads: threads::Workload,
    /// The group and the user of each kick that has ended with a rejoin.
    pub rejoins: Mutex<Vec<(GroupId, String)>>,
    /// All writes of notification settings.
    pub settings: Mutex<History>,
    /// The writes in addition to the trace, for the recount of unread messages.
    pub ledger: Ledger,
    /// The running external observers.
    pub programs: ExternalObservers,
    /// The result of key rotations, once there was one.
    pub rotations: Mutex<Option<RotationReport>>,
    /// The origin of the replay's clock, from which all `_us` times here count.
    pub origin: Instant,
    /// Per message: its ack, or `None` once its send is rejected or abandoned.
    acks: Vec<SetOnce<Option<AckRecord>>>,
    /// Per message: microseconds from `origin` to its ack; 0 until it is acked.
    acked_us: Vec<AtomicU64>,
    /// Per message: microseconds from `origin` to its first attempt, plus one; 0 until that attempt starts.
    started_us: Vec<AtomicU64>,
    inflight: Mutex<BTreeSet<usize>>,
    started: watch::Sender<usize>,
    completed: watch::Sender<usize>,
    /// The final head of each of the trace's channels, once all sends are answered.
    final_heads: watch::Sender<Option<Arc<BTreeMap<ChannelId, u64>>>>,
}

impl Context {
    /// The context before the first send.
    pub fn new(setup: Setup, gate: Gate, kick_gate: Gate) -> Self {
        let Setup {
            host,
            trace,
            group,
            topics,
            timeout,
            senders,
            members,
            owner,
            changes,
            scenario,
            notify_cases,
            offline,
            push,
            has_webhook,
            is_sealing,
            moderation,
            threads,
        } = setup;
        let count = trace.lines.len();
        Self {
            host,
            trace,
            group,
            topics,
            topic_kicks: TopicKicks::default(),
            timeout,
            gate,
            kick_gate,
            senders,
            members,
            owner,
            changes,
            scenario,
            notify_cases,
            offline,
            push,
            has_webhook,
            is_sealing,
            moderation,
            threads,
            rejoins: Mutex::default(),
            settings: Mutex::default(),
            ledger: Ledger::default(),
            programs: ExternalObservers::default(),
            rotations: Mutex::default(),
            origin: Instant::now(),
            acks: (0..count).map(|_| SetOnce::new()).collect(),
            acked_us: (0..count).map(|_| AtomicU64::new(0)).collect(),
            started_us: (0..count).map(|_| AtomicU64::new(0)).collect(),
            inflight: Mutex::default(),
            started: watch::Sender::new(0),
            completed: watch::Sender::new(0),
            final_heads: watch::Sender::new(None),
        }
    }

    /// The group of a channel.
    pub fn group_of(&self, channel: &ChannelId) -> &GroupId {
        let topic = self.topics.as_ref().and_then(|topics| topics.group(channel));
        topic.unwrap_or(&self.group)
    }

    /// Records the first attempt of the message at a trace index.
    pub fn start(&self, index: usize) {
        self.started_us[index].store(self.origin.elapsed().as_micros() as u64 + 1, Ordering::Relaxed);
        self.inflight.lock().insert(index);
        self.started.send_modify(|started| *started += 1);
    }

    /// Records the ack of the message at a trace index, or `None` if it was abandoned. Returns its latency in microseconds.
    pub fn complete(&self, index: usize, ack: Option<AckRecord>) -> u64 {
        self.inflight.lock().remove(&index);
        if ack.is_some() {
            self.acked_us[index].store(self.now_us(), Ordering::Relaxed);
        }
        let _ = self.acks[index].set(ack);
        self.completed.send_modify(|completed| *completed += 1);
        self.elapsed_us(index).unwrap_or_default()
    }

    /// Microseconds since the first attempt of the message at a trace index.
    pub fn elapsed_us(&self, index: usize) -> Option<u64> {
        let started = self.started_us[index].load(Ordering::Relaxed).checked_sub(1)?;
        (self.origin.elapsed().as_micros() as u64).checked_sub(started)
    }

    /// Microseconds since [`Self::origin`].
    pub fn now_us(&self) -> u64 {
        self.origin.elapsed().as_micros() as u64
    }

    /// The span from `start_us` until now.
    pub fn since(&self, start_us: u64) -> Span {
        Span {
            start_us,
            end_us: self.now_us(),
        }
    }

    /// The time of the ack of the message at a trace index; 0 without one.
    pub fn acked_us(&self, index: usize) -> u64 {
        self.acked_us[index].load(Ordering::Relaxed)
    }

    /// The span from the first attempt to send the message at a trace index until its ack.
    pub fn span(&self, index: usize) -> Span {
        Span {
            start_us: self.started_us[index].load(Ordering::Relaxed).saturating_sub(1),
            end_us: self.acked_us(index),
        }
    }

    /// Waits until the message at a trace index is acked or abandoned.
    pub async fn acked(&self, index: usize) -> Option<AckRecord> {
        *self.acks[index].wait().await
    }

    /// The ack of the message at a trace index, if there is one.
    pub fn ack(&self, index: usize) -> Option<AckRecord> {
        self.acks[index].get().copied().flatten()
    }

    /// Watches the number of messages whose send has started.
    pub fn started(&self) -> watch::Receiver<usize> {
        self.started.subscribe()
    }

    /// Watches the number of messages that are acked or abandoned.
    pub fn completed(&self) -> watch::Receiver<usize> {
        self.completed.subscribe()
    }

    /// Waits until `count` messages, or all of the trace, are acked or abandoned.
    pub async fn acked_at_least(&self, count: usize) -> bool {
        let mut completed = self.completed();
        let count = count.min(self.trace.lines.len());
        completed.wait_for(|completed| *completed >= count).await.is_ok()
    }

    /// The trace indices of the messages in flight.
    pub fn inflight(&self) -> Vec<usize> {
        self.inflight.lock().iter().copied().collect()
    }

    /// The trace indices of one user's messages in flight.
    pub fn inflight_of(&self, user: &str) -> Vec<usize> {
        let inflight = self.inflight.lock();
        let is_by_user = |index: &&usize| self.trace.lines[**index].u == user;
        inflight.iter().filter(is_by_user).copied().collect()
    }

    /// The highest acked `seq` in each of the trace's channels.
    pub fn heads(&self) -> BTreeMap<ChannelId, u64> {
        let mut heads = self.changes.heads();
        for (index, line) in self.trace.lines.iter().enumerate() {
            if let Some(ack) = self.ack(index) {
                let head = heads.entry(line.ch.clone()).or_default();
                *head = ack.seq.max(*head);
            }
        }
        for (channel, head) in &mut heads {
            let probes = self.topic_kicks.probes(channel);
            *head = probes.iter().map(|(seq, _)| *seq).fold(*head, u64::max);
        }
        heads
    }

    /// All clients that send.
    pub fn clients(&self) -> impl Iterator<Item = &Client> {
        let members = self.members.values().flat_map(|member| &member.devices);
        self.senders.values().chain(members)
    }

    /// The client that sends the message at a trace index, and the member if it is one; `None` for an offline user.
    pub fn sender(&self, index: usize) -> Option<(&Client, Option<&Arc<Member>>)> {
        let line = &self.trace.lines[index];
        match self.members.get(&line.u) {
            Some(member) => Some((member.device(line.n), Some(member))),
            None => Some((self.senders.get(&line.u)?, None)),
        }
    }

    /// Waits until all these messages are answered.
    pub async fn all_acked(&self, indices: &[usize]) {
        for index in indices {
            self.acked(*index).await;
        }
    }

    /// The client of a random send in flight.
    pub fn sender_in_flight(&self, random: &mut StdRng) -> Option<Client> {
        let index = self.inflight.lock().iter().copied().choose(random)?;
        match self.offline.get(&self.trace.lines[index].u) {
            Some(user) => user.client(),
            None => self.sender(index).map(|(client, _)| client.clone()),
        }
    }

    /// Publishes the final heads once all sends are answered. Observers then catch up to them and stop.
    pub fn finish(&self, heads: BTreeMap<ChannelId, u64>) {
        self.final_heads.send_replace(Some(Arc::new(heads)));
    }

    /// Watches the final heads, which are `None` until [`Self::finish`].
    pub fn finished(&self) -> watch::Receiver<Option<Arc<BTreeMap<ChannelId, u64>>>> {
        self.final_heads.subscribe()
    }
}
