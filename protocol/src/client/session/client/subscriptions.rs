//! Subscribing, resuming on a new connection, and unsubscribing.
//!
//! A subscription has a position from its first response on, and every later connection resumes after that
//! position. There is one subscription per channel; an application with several consumers copies the entries
//! itself.

use std::collections::VecDeque;

use throng_planted::injected_bug;

use super::audience::AudienceState;
use super::backlog::BacklogPolicy;
use super::delivery::BufferedEntry;
use super::operations::Task;
use super::rate_limits::Refusal;
use super::{
    ClientEvent, ClientMachine, CommandError, CommandOutput, Key, OpId, Purpose, RequestError, SubscribeFrom,
    SubscribedAt, Timer,
};
use crate::frames::message::{
    self, Direction, History, Place, RequestId, Start, Subscribe, SubscribeOptions, Sync, Unsubscribe,
};
use crate::model::code::Class;
use crate::model::ids::{ChannelId, ChannelNumber, Epoch, GroupId, Position, Seq, Ts};
use crate::model::limits::RESUME_POSITIONS_MAX;
use crate::util::vec_map::{VecMap, VecSet};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EdgeState {
    /// The edge does not have the subscription. The exception is a refused resubscription at the head, which leaves the old one there.
    Idle,
    /// A probe, subscribe or resume is in flight.
    Subscribing,
    /// The edge is delivering.
    Active,
    /// An unsubscribe is in flight.
    Closing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GapSync {
    Idle,
    Due,
    InFlight,
}

/// A subscription that has not begun. It waits while another of the same channel is ending.
#[derive(Debug)]
struct PendingSubscription {
    op: OpId,
    from: SubscribeFrom,
    backlog: BacklogPolicy,
    options: SubscribeOptions,
}

#[derive(Debug)]
pub(super) struct Subscription {
    pub(super) from: SubscribeFrom,
    pub(super) backlog: BacklogPolicy,
    /// The policy to which `backlog` returns after a resubscription at the head.
    pub(super) requested_backlog: BacklogPolicy,
    /// The time of the last frame of the last connection on which the edge was delivering.
    pub(super) live_until_ms: u64,
    pub(super) options: SubscribeOptions,
    pub(super) audience: AudienceState,
    pub(super) number: Option<ChannelNumber>,
    /// The request that started the subscription on this connection; `Ended` refers to it.
    pub(super) started_by: RequestId,
    /// The edge's `Ended`, which takes effect once all entries up to its position have been emitted.
    pub(super) end: Option<message::Ended>,
    /// All entries up to here have been emitted; `None` before the first `Subscribed`.
    pub(super) position: Option<Position>,
    pub(super) edge_state: EdgeState,
    /// The subscribe command, while it is pending.
    op: Option<OpId>,
    /// False once the subscription is cancelled locally; the edge may still be delivering.
    pub(super) is_wanted: bool,
    /// See [`ClientMachine::set_parked`].
    pub(super) is_parked: bool,
    /// It was parked while the edge was delivering, so the edge's subscription must end before another begins.
    pub(super) drops_deliveries: bool,
    close_op: Option<OpId>,
    successor: Option<PendingSubscription>,
    /// The reorder buffer: entries after a gap, each with its predecessor's seq.
    pub(super) reorder: VecMap<Seq, (Seq, BufferedEntry)>,
    /// Entries up to here are known to exist, such as those evicted from `reorder`. While `position` is below it, there is a gap.
    pub(super) known_head: Seq,
    /// The oldest retained seq, as last reported on this connection.
    pub(super) oldest: Seq,
    pub(super) gap_at_ms: Option<u64>,
    pub(super) gap_timer: bool,
    pub(super) sync: GapSync,
    /// The error with which the edge refused to fill a gap after the user lost access. The last entries may still be in flight.
    pub(super) refused: Option<message::Error>,
    pub(super) attempts: u32,
    pub(super) unacked: u32,
}

impl Subscription {
    fn new(pending: &PendingSubscription) -> Self {
        Self {
            from: pending.from,
            backlog: pending.backlog,
            requested_backlog: pending.backlog,
            live_until_ms: 0,
            options: pending.options,
            audience: AudienceState::default(),
            number: None,
            started_by: 0,
            end: None,
            position: None,
            edge_state: EdgeState::Idle,
            op: Some(pending.op),
            is_wanted: true,
            is_parked: false,
            drops_deliveries: false,
            close_op: None,
            successor: None,
            reorder: VecMap::default(),
            known_head: Seq(0),
            oldest: Seq(0),
            gap_at_ms: None,
            gap_timer: false,
            sync: GapSync::Idle,
            refused: None,
            attempts: 0,
            unacked: 0,
        }
    }

    pub(super) fn is_active(&self) -> bool {
        self.edge_state == EdgeState::Active
    }

    /// Clears the per-connection delivery state.
    pub(super) fn reset_delivery(&mut self) {
        self.reorder.clear();
        self.known_head = Seq(0);
        self.oldest = Seq(0);
        self.gap_at_ms = None;
        self.sync = GapSync::Idle;
        self.refused = None;
        self.unacked = 0;
        self.end = None;
        self.take_wants_head();
    }

    /// The position or timestamp for `Subscribe`; `None` if the epoch must be probed first.
    fn start_point(&self) -> Option<(Position, Ts)> {
        if self.wants_head() {
            return Some((Position::default(), Ts(0)));
        }
        match (self.position, self.from) {
            (Some(position), _) | (None, SubscribeFrom::Position(position)) => Some((position, Ts(0))),
            // On the wire, timestamp 0 means "none". It precedes every entry, so it is the same as `Start`.
            (None, SubscribeFrom::Start | SubscribeFrom::Ts(Ts(0))) => None,
            (None, SubscribeFrom::Ts(ts)) => Some((Position::default(), ts)),
            (None, SubscribeFrom::Head) => Some((Position::default(), Ts(0))),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    pub(super) all: VecMap<Key, Subscription>,
    pub(super) by_number: VecMap<ChannelNumber, Key>,
    pub(super) todo: VecSet<Key>,
    resumes: VecDeque<(SubscribeOptions, Vec<Key>)>,
    /// When the channels that a `Resume` has left unanswered may be subscribed individually.
    pub(super) resume_retry_at_ms: u64,
    pub(super) dirty: VecSet<Key>,
    /// The last refusal of each subscription that is being retried, and the rate limits that delay gap repairs.
    pub(super) refused: VecMap<Key, Refusal>,
}

impl Subscriptions {
    /// On a new connection, queues `Resume` batches for the subscriptions that resume, and a `Subscribe` for each of the others.
    pub(super) fn resume_all(&mut self, now_ms: u64) {
        self.resumes.clear();
        self.resume_retry_at_ms = 0;
        for (key, subscription) in self.all.iter_mut() {
            if subscription.position.is_none() || subscription.restarts_at_head(now_ms) {
                self.todo.insert(key.clone());
                continue;
            }
            // The options of a `Resume` apply to all its places.
            let mut resumes = self.resumes.iter_mut().rev();
            match resumes.find(|(options, _)| *options == subscription.options) {
                Some((_, keys)) if keys.len() < RESUME_POSITIONS_MAX => keys.push(key.clone()),
                _ => self.resumes.push_back((subscription.options, vec![key.clone()])),
            }
        }
    }

    /// Resets the backoff of all subscriptions.
    pub(super) fn reset_backoff(&mut self) {
        self.all
            .values_mut()
            .for_each(|subscription| subscription.attempts = 0);
    }

    pub(super) fn resubscribe(&mut self, key: &Key) {
        if self.all.get(key).is_some_and(|s| s.edge_state == EdgeState::Idle) {
            self.todo.insert(key.clone());
        }
    }

    pub(super) fn is_subscribing(&self) -> bool {
        self.all.values().any(|s| s.edge_state == EdgeState::Subscribing)
    }
}

impl ClientMachine {
    /// Subscribes to a channel. The command completes when the edge has started the subscription.
    pub fn subscribe(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
        from: SubscribeFrom,
    ) -> Result<OpId, CommandError> {
        self.subscribe_with(now_ms, group, channel, from, SubscribeOptions::default(), false)
    }

    /// [`Self::subscribe`] with options, which every later connection repeats. For `newest_first`, see
    /// [`Self::subscribe_newest_first`].
    pub fn subscribe_with(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
        from: SubscribeFrom,
        options: SubscribeOptions,
        newest_first: bool,
    ) -> Result<OpId, CommandError> {
        let backlog = if newest_first {
            BacklogPolicy::NewestFirst
        } else {
            BacklogPolicy::FullBacklog
        };
        self.add_subscription(now_ms, (group, channel), from, options, backlog)
    }

    pub(super) fn add_subscription(
        &mut self,
        now_ms: u64,
        key: Key,
        from: SubscribeFrom,
        options: SubscribeOptions,
        backlog: BacklogPolicy,
    ) -> Result<OpId, CommandError> {
        let existing = self.subscriptions.all.get(&key);
        if existing.is_some_and(|s| s.is_wanted || s.successor.is_some()) {
            return Err(CommandError::AlreadySubscribed);
        }
        let op = self.command(now_ms, Task::Subscribe(key.clone()))?;
        let pending = PendingSubscription {
            op,
            from,
            backlog,
            options,
        };
        match self.subscriptions.all.get_mut(&key) {
            Some(closing) => closing.successor = Some(pending),
            None => {
                let subscription = Subscription::new(&pending);
                self.subscriptions.all.insert(key.clone(), subscription);
                if let Some(until_ms) = self.operations.blocked_until_ms(now_ms, op) {
                    self.timers.insert((until_ms, Timer::Resubscribe(key)));
                } else {
                    self.subscriptions.todo.insert(key);
                }
            }
        }
        self.pump(now_ms);
        Ok(op)
    }

    /// Cancels a subscription. No further entries of it are emitted.
    pub fn unsubscribe(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
    ) -> Result<OpId, CommandError> {
        let key = (group, channel);
        let existing = self.subscriptions.all.get(&key);
        if !existing.is_some_and(|s| s.is_wanted || s.successor.is_some()) {
            return Err(CommandError::NotSubscribed);
        }
        let op = self.command(now_ms, Task::Unsubscribe)?;
        let subscribe_op = match self.subscriptions.all.get_mut(&key) {
            Some(subscription) if subscription.is_wanted => {
                subscription.close_op = Some(op);
                subscription.op.take()
            }
            Some(closing) => {
                let successor = closing.successor.take().map(|successor| successor.op);
                self.finish_op(op, Ok(CommandOutput::Done));
                successor
            }
            None => None,
        };
        if let Some(subscribe_op) = subscribe_op {
            self.finish_op(subscribe_op, Err(RequestError::Cancelled));
        }
        self.abandon(&key);
        self.pump(now_ms);
        Ok(op)
    }

    /// The resume vector: the position of every subscription that has one.
    pub fn positions(&self) -> Vec<Place> {
        let positions = self.subscriptions.all.iter();
        positions
            .filter(|(_, subscription)| subscription.is_wanted)
            .filter_map(|((group, channel), subscription)| {
                subscription.position.map(|position| Place {
                    group: group.clone(),
                    channel: channel.clone(),
                    position,
                    ts: Ts(0),
                })
            })
            .collect()
    }

    /// Cancels a subscription whose command has timed out. If it is still queued behind a closing subscription to the same channel, it
    /// must not start later, because the application has already seen it fail.
    pub(super) fn cancel_timed_out(&mut self, key: &Key, op: OpId) {
        match self.subscriptions.all.get_mut(key) {
            Some(closing) if closing.successor.as_ref().is_some_and(|next| next.op == op) => {
                closing.successor = None;
            }
            _ => self.abandon(key),
        }
    }

    pub(super) fn abandon(&mut self, key: &Key) {
        let Some(subscription) = self.subscriptions.all.get_mut(key) else {
            return;
        };
        subscription.is_wanted = false;
        subscription.audience = AudienceState::default();
        if subscription.edge_state == EdgeState::Idle && subscription.wants_head() {
            // The resubscription at the head was refused, so the edge still has the original subscription.
            subscription.edge_state = EdgeState::Active;
        }
        subscription.reset_delivery();
        match subscription.edge_state {
            EdgeState::Idle => self.remove_subscription(key),
            EdgeState::Active => {
                self.subscriptions.todo.insert(key.clone());
            }
            EdgeState::Subscribing | EdgeState::Closing => {}
        }
    }

    /// Removes a cancelled subscription that the edge does not have, and starts its successor, if any.
    pub(super) fn remove_subscription(&mut self, key: &Key) {
        let Some(subscription) = self.subscriptions.all.remove(key) else {
            return;
        };
        if let Some(number) = subscription.number {
            self.subscriptions.by_number.remove(&number);
        }
        self.subscriptions.todo.remove(key);
        self.subscriptions.refused.remove(key);
        self.subscriptions.dirty.remove(key);
        if let Some(op) = subscription.close_op {
            self.finish_op(op, Ok(CommandOutput::Done));
        }
        if let Some(pending) = subscription.successor {
            let successor = Subscription::new(&pending);
            self.subscriptions.all.insert(key.clone(), successor);
            self.subscriptions.todo.insert(key.clone());
        }
    }

    pub(super) fn subscriptions_lost(&mut self) {
        self.subscriptions.resumes.clear();
        self.subscriptions.todo.clear();
        self.subscriptions.dirty.clear();
        let keys: Vec<Key> = self.subscriptions.all.keys().cloned().collect();
        for key in keys {
            let Some(subscription) = self.subscriptions.all.get_mut(&key) else {
                continue;
            };
            if subscription.is_active() {
                subscription.live_until_ms = self.keepalive.last_frame_ms;
            }
            subscription.edge_state = EdgeState::Idle;
            subscription.reset_delivery();
            self.events.extend(subscription.audience.clear(&key));
            if !subscription.is_wanted {
                self.remove_subscription(&key);
            }
        }
    }

    /// Sends the next request that a subscription needs; returns false if there is none. The caller has checked for a free request slot.
    pub(super) fn start_subscription(&mut self, now_ms: u64) -> bool {
        if let Some((options, keys)) = self.subscriptions.resumes.pop_front() {
            self.start_resume(now_ms, options, keys);
            return true;
        }
        while let Some(key) = self.subscriptions.todo.pop_first() {
            let Some(subscription) = self.subscriptions.all.get_mut(&key) else {
                continue;
            };
            subscription.drops_deliveries &= subscription.is_active();
            match (
                subscription.is_wanted && !subscription.drops_deliveries,
                subscription.edge_state,
            ) {
                (true, EdgeState::Idle) if subscription.is_parked => {}
                (true, edge_state)
                    if edge_state == EdgeState::Idle
                        || (edge_state == EdgeState::Active && subscription.wants_head()) =>
                {
                    subscription.edge_state = EdgeState::Subscribing;
                    let start_point = subscription.start_point();
                    let options = subscription.options;
                    self.start_subscribe(now_ms, key, start_point, options);
                    return true;
                }
                (true, EdgeState::Active) if subscription.sync == GapSync::Due => {
                    subscription.sync = GapSync::InFlight;
                    let position = subscription.position.unwrap_or_default();
                    self.start_gap_sync(now_ms, key, position);
                    return true;
                }
                (false, EdgeState::Active) => {
                    if let Some(channel) = subscription.number {
                        subscription.edge_state = EdgeState::Closing;
                        self.request(now_ms, Purpose::Unsubscribe(key), |request| {
                            Unsubscribe { request, channel }.into()
                        });
                        return true;
                    }
                }
                _ => {}
            }
        }
        false
    }

    fn start_subscribe(
        &mut self,
        now_ms: u64,
        key: Key,
        start_point: Option<(Position, Ts)>,
        options: SubscribeOptions,
    ) {
        let (group, channel) = key.clone();
        match start_point {
            Some((position, ts)) => self.request(now_ms, Purpose::Subscribe(key), |request| {
                Subscribe {
                    request,
                    group,
                    channel,
                    position,
                    ts,
                    options,
                }
                .into()
            }),
            // A position needs an epoch, which any page reports, even an empty one.
            None => self.request(now_ms, Purpose::Probe(key), |request| {
                History {
                    request,
                    group,
                    channel,
                    anchor: Seq(0),
                    direction: Direction::After,
                    limit: 1,
                    ts: Ts(0),
                    skip_publications: false,
                    skip_replies: false,
                    skip_removed: false,
                    skip_superseded: false,
                }
                .into()
            }),
        }
    }

    fn start_gap_sync(&mut self, now_ms: u64, key: Key, position: Position) {
        let (group, channel) = key.clone();
        self.request(now_ms, Purpose::GapSync(key), |request| {
            Sync {
                request,
                group,
                channel,
                position,
                limit: 0,
                ts: Ts(0),
            }
            .into()
        });
    }

    pub(super) fn probed(&mut self, key: &Key, epoch: Epoch) {
        let Some(subscription) = self.subscriptions.all.get_mut(key) else {
            return;
        };
        subscription.edge_state = EdgeState::Idle;
        if !subscription.is_wanted {
            return self.remove_subscription(key);
        }
        let seq = Seq(0);
        subscription.from = SubscribeFrom::Position(Position { epoch, seq });
        self.subscriptions.todo.insert(key.clone());
    }

    pub(super) fn handle_subscribed(&mut self, now_ms: u64, subscribed: message::Subscribed) {
        let key = (subscribed.group.clone(), subscribed.channel_name.clone());
        let Some(pending) = self.in_flight.get_mut(&subscribed.request) else {
            return self.handle_late_subscribed(now_ms, &key, &subscribed);
        };
        match &mut pending.purpose {
            Purpose::Subscribe(requested) if *requested == key => {
                self.in_flight.remove(&subscribed.request);
            }
            Purpose::Resume(remaining) if remaining.contains(&key) => {
                remaining.remove(&key);
                pending.since_ms = now_ms;
            }
            _ => return self.protocol_error("Subscribed answers another request"),
        }
        self.activate(now_ms, &key, &subscribed);
    }

    /// Handles a late `Subscribed` for an abandoned `Resume`. At the edge it has replaced the individual subscription made since, so
    /// `Ended` will refer to the `Resume`'s request id.
    fn handle_late_subscribed(&mut self, now_ms: u64, key: &Key, subscribed: &message::Subscribed) {
        let Some(subscription) = self.subscriptions.all.get_mut(key) else {
            return;
        };
        if subscription.edge_state != EdgeState::Active || subscription.number != Some(subscribed.channel) {
            return;
        }
        match subscription.end {
            None => subscription.started_by = subscribed.request,
            Some(_) => self.activate(now_ms, key, subscribed),
        }
    }

    fn activate(&mut self, now_ms: u64, key: &Key, subscribed: &message::Subscribed) {
        let Some(subscription) = self.subscriptions.all.get_mut(key) else {
            return;
        };
        let number = subscribed.channel;
        if let Some(old) = subscription.number.replace(number)
            && old != number
        {
            self.subscriptions.by_number.remove(&old);
        }
        self.subscriptions.by_number.insert(number, key.clone());
        self.subscriptions.refused.remove(key);
        subscription.edge_state = EdgeState::Active;
        subscription.drops_deliveries = false;
        subscription.attempts = 0;
        subscription.started_by = subscribed.request;
        subscription.end = None;
        if !subscription.is_wanted {
            self.subscriptions.todo.insert(key.clone());
            self.orphans.take(number);
            return;
        }
        if subscription.exceeds_backlog(subscribed) {
            return self.resubscribe_at_head(key, number);
        }
        let at_head = subscription.take_wants_head();
        let start = match subscription.from {
            // A lagging edge repeats entries that the application already has (DL-6.2-M3).
            SubscribeFrom::Position(requested) if subscribed.start == Start::FullAhead => requested,
            _ => subscribed.position,
        };
        match subscription.position {
            None => subscription.position = Some(start),
            Some(current) if at_head && current < subscribed.position => self.reset(key, subscribed.position),
            // Same epoch, but the user had no access to the entries in between.
            Some(_) if subscribed.start == Start::FullFence => self.reset(key, subscribed.position),
            // Same epoch, but retention has removed the entries in between.
            Some(current)
                if subscribed.start == Start::FullRetention && current.epoch == subscribed.position.epoch =>
            {
                self.skip_removed(now_ms, key, current.epoch, subscribed.position.seq.next());
            }
            // Same epoch: keep our position. A lagging edge resends entries, which are dropped; an edge that starts later leaves a gap,
            // which is fetched.
            Some(current) if current.epoch == subscribed.position.epoch => {
                subscription.known_head = subscription.known_head.max(subscribed.position.seq);
                if injected_bug!("resume_off_by_one") {
                    let seq = current.seq.next().min(subscribed.head);
                    subscription.position = Some(Position { seq, ..current });
                }
            }
            Some(_) => self.reset(key, subscribed.position),
        }
        if let Some(op) = self.subscriptions.all.get_mut(key).and_then(|s| s.op.take()) {
            let at = SubscribedAt {
                number,
                position: start,
                head: subscribed.head,
                start: subscribed.start,
                ts: subscribed.ts,
            };
            self.finish_op(op, Ok(CommandOutput::Subscribed(at)));
        }
        self.sync_parked(key);
        self.deliver_orphans(now_ms, key, number);
    }

    pub(super) fn subscribe_refused(&mut self, now_ms: u64, key: &Key, error: message::Error) {
        let Some(subscription) = self.subscriptions.all.get_mut(key) else {
            return;
        };
        subscription.edge_state = EdgeState::Idle;
        if !subscription.is_wanted {
            return self.remove_subscription(key);
        }
        if error.class == Class::Fatal {
            return self.end_subscription(key, error);
        }
        let wait_ms = self.jitter.wait_after(&error, &mut subscription.attempts);
        self.timers
            .insert((now_ms + wait_ms, Timer::Resubscribe(key.clone())));
        let refusal = Refusal { error, at_ms: now_ms };
        self.subscriptions.refused.insert(key.clone(), refusal);
    }

    /// Ends a subscription with a permanent error, reported as its command's result or else as `SubscriptionEnded`.
    pub(super) fn end_subscription(&mut self, key: &Key, error: message::Error) {
        let Some(subscription) = self.subscriptions.all.get_mut(key) else {
            return;
        };
        self.events.extend(subscription.audience.clear(key));
        match subscription.op.take() {
            Some(op) => self.finish_op(op, Err(RequestError::Refused(error))),
            None => {
                let (group, channel) = key.clone();
                self.events.push_back(ClientEvent::SubscriptionEnded {
                    group,
                    channel,
                    error,
                });
            }
        }
        self.abandon(key);
    }
}
