//! The client's session state machine, which outlives individual connections.
//!
//! [`ClientMachine`] takes frames, commands and the current time, and returns frames, events and its next
//! timer. It keeps the state that must survive a reconnect: unacknowledged sends, subscriptions and their
//! positions. It does no IO and treats tokens as opaque; the IO layer (the *shell*) supplies the time and a
//! random seed.
//!
//! ```text
//!  Disconnected ─connected→ Hello ─HelloOk→ Token ─authenticate→ Authenticating ─Welcome→ Open
//!        ▲                                                                                 │ Drain
//!        └──────── handle_disconnected ──────── Dead ←──── silence, refusal, drained ─── Leaving
//! ```
//!
//! Send order: one send per (group, channel) is in flight, and the others wait. A retried send therefore
//! cannot be overtaken, whichever edge or leader handles it; pipelining would require the server to reject a
//! send while an earlier one is missing. A user's throughput in one channel is one message per round trip,
//! and channels are independent. Last-writer-wins requests (mutes, bans, drafts, pins, marks as unread,
//! profiles, notification settings, devices) are ordered in the same way.

mod activity;
mod audience;
mod backlog;
mod calls;
mod checks;
mod delivery;
mod draft;
mod end;
mod event;
mod intents;
mod jitter;
mod keepalive;
mod migration;
mod operations;
mod ordering;
mod orphans;
mod parking;
mod rate_limits;
mod resume;
mod retention;
mod rtt;
mod service;
mod signal;
mod skips;
mod subscriptions;

#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;

use crate::frames::frame::Frame;
use crate::frames::message::{
    self, Annotated, Authenticate, Capabilities, Deliver, Hello, Message, Page, Pong, Request, RequestId,
    VERSIONS, Welcome,
};
use crate::model::code::{Class, Code};
use crate::model::ids::{ChannelId, DeviceId, GroupId, SessionId};
use crate::util::vec_map::{VecMap, VecSet};

#[doc(hidden)]
pub use crate::compat::client_session_client::*;
pub use crate::frames::message::SyncFrom;
use activity::Activity;
pub use audience::Audience;
pub use draft::Draft;
pub use event::{
    ClientEvent, CommandError, CommandOutput, DisconnectReason, Entries, OpId, Reason, RequestError,
    SubscribeFrom, SubscribedAt,
};
use jitter::Jitter;
use keepalive::KeepAlive;
use operations::Operations;
use orphans::{Orphans, SubscriptionFrame};
pub use rate_limits::{LIMITED_WAIT_MS_MAX, LimitedWait};
pub use signal::{SIGNAL_DEADLINE_MS, Signal};
use subscriptions::Subscriptions;

/// The timeout from connecting to `Welcome`: twice the time that the server allows a client to authenticate.
pub const HANDSHAKE_TIMEOUT_MS: u64 = 10_000;

/// How long a gap can last before the missing entries are fetched; they may only be late on another stream. Telegram also waits 0.5 s.
pub const GAP_TIMEOUT_MS: u64 = 500;

/// How long to wait without progress for a subscription's last entries after the user has lost access. They can no longer be fetched,
/// and a slow network needs this long for the largest frame.
pub const LAST_ENTRIES_TIMEOUT_MS: u64 = 30_000;

/// The upper bound of [`AckPace::entries`], the number of a channel's unacked entries that triggers a cumulative ack.
pub const ACK_ENTRIES: u32 = 64;

/// The longest delay of a cumulative ack. Nothing waits for acks, and each costs a packet in both directions and keeps a phone's radio
/// awake. If a client vanishes, the edge wrongly counts at most this period's entries as undelivered.
pub const ACK_DELAY_MS: u64 = 5_000;

/// The ack thresholds of a session. A channel's subscribers receive the same entries at the same time, so equal thresholds would cause a
/// burst of acks at the edge. Each session therefore has its own, between half the maximum and the maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AckPace {
    /// The number of unacked entries in a channel that triggers an immediate ack.
    pub entries: u32,
    /// The delay from the first unacked entry to the ack.
    pub delay_ms: u64,
}

impl AckPace {
    /// Derives the thresholds from a session's id.
    pub fn for_session(session: SessionId) -> Self {
        let jitter = u32::try_from(session.0 % u64::from(ACK_ENTRIES / 2)).unwrap_or(0);
        Self {
            entries: ACK_ENTRIES - jitter,
            delay_ms: ACK_DELAY_MS - session.0 % (ACK_DELAY_MS / 2),
        }
    }
}

/// How long a draining connection stays open for outstanding responses. An edge retries an ordinary request for at most 1.5 s.
pub const DRAIN_TIMEOUT_MS: u64 = 2_000;

/// The configuration of a [`ClientMachine`].
#[derive(Debug, Clone)]
pub struct ClientMachineConfig {
    /// The name and version of the client software, sent in `Hello` for operators.
    pub client: String,
    /// The device id to authenticate with.
    pub device: DeviceId,
    /// The seed of the retry jitter.
    pub seed: u64,
    /// The time after which an unanswered command fails, including all retries. Signals wait at most [`SIGNAL_DEADLINE_MS`], and
    /// [`ClientMachine::set_send_timeout`] overrides it for sends.
    pub request_deadline_ms: u64,
    /// The maximum number of pending commands; further ones fail with [`CommandError::QueueFull`].
    pub operations_max: usize,
}

impl ClientMachineConfig {
    /// The defaults: a deadline of two minutes and 1,024 pending commands, which is ample for a human user and still bounds memory.
    pub fn new(device: DeviceId, seed: u64) -> Self {
        Self {
            client: concat!("throng-rust/", env!("CARGO_PKG_VERSION")).to_owned(),
            device,
            seed,
            request_deadline_ms: 120_000,
            operations_max: 1_024,
        }
    }
}

/// Identifies a channel by its group's name and its own.
type Key = (GroupId, ChannelId);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Disconnected,
    Hello,
    Token,
    Authenticating,
    Open,
    /// The connection is draining: no new requests are sent, and responses are awaited until `until_ms`.
    Draining {
        until_ms: u64,
    },
    /// [`ClientEvent::Disconnect`] has been emitted; frames are ignored until the shell reports the disconnect.
    Dead,
}

/// Why a request was sent, which decides how its response is handled.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Purpose {
    Operation(OpId),
    Subscribe(Key),
    /// A history request that discovers the epoch, for a subscription from the start of the log.
    Probe(Key),
    Resume(BTreeSet<Key>),
    Unsubscribe(Key),
    GapSync(Key),
    Activity,
}

/// A scheduled wake-up. Timers may be stale, so each handler rechecks its condition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Deadline(OpId),
    Retry(OpId),
    Resubscribe(Key),
    Gap(Key),
    ResumeStall(RequestId),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct InFlight {
    purpose: Purpose,
    since_ms: u64,
}

/// Encoded frames. `Debug` omits them, because they may contain access tokens and push tokens.
#[derive(Default)]
struct Frames(VecDeque<Bytes>);

impl std::fmt::Debug for Frames {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} frames", self.0.len())
    }
}

/// The client's sans-IO session state machine, which persists across connections.
#[derive(Debug)]
pub struct ClientMachine {
    config: ClientMachineConfig,
    phase: Phase,
    phase_since_ms: u64,
    /// The `Welcome` of the current or last connection, with its local arrival time.
    welcome: Option<(Welcome, u64)>,
    /// The edge's name from `HelloOk`; `None` until that arrives on this connection.
    edge: Option<String>,
    /// The capabilities of this connection's edge; empty if the edge is too old to send any.
    capabilities: Capabilities,
    send_timeout_ms: u64,
    keeps_annotations: bool,
    /// Make-before-break: the shell establishes the next link before it leaves this one.
    make_before_break: bool,
    /// The draining connection is kept open for the shell's next link, even if no request is in flight.
    awaits_next_link: bool,
    next_request: RequestId,
    in_flight: VecMap<RequestId, InFlight>,
    operations: Operations,
    subscriptions: Subscriptions,
    orphans: Orphans,
    keepalive: KeepAlive,
    activity: Activity,
    timers: VecSet<(u64, Timer)>,
    ack_at_ms: Option<u64>,
    paused: bool,
    jitter: Jitter,
    transmit: Frames,
    events: VecDeque<ClientEvent>,
}

impl ClientMachine {
    /// Creates a machine in the disconnected state.
    pub fn new(config: ClientMachineConfig) -> Self {
        Self {
            jitter: Jitter::new(config.seed),
            send_timeout_ms: config.request_deadline_ms,
            keeps_annotations: false,
            config,
            phase: Phase::Disconnected,
            phase_since_ms: 0,
            welcome: None,
            edge: None,
            capabilities: Capabilities::default(),
            make_before_break: false,
            awaits_next_link: false,
            next_request: 1,
            in_flight: VecMap::default(),
            operations: Operations::default(),
            subscriptions: Subscriptions::default(),
            orphans: Orphans::default(),
            keepalive: KeepAlive::default(),
            activity: Activity::default(),
            timers: VecSet::default(),
            ack_at_ms: None,
            paused: false,
            transmit: Frames::default(),
            events: VecDeque::new(),
        }
    }

    /// Starts the handshake. Call it when a new connection's control stream is open.
    pub fn handle_connected(&mut self, now_ms: u64) {
        self.transmit.0.clear();
        self.enter(Phase::Hello, now_ms);
        self.keepalive = KeepAlive::default();
        self.edge = None;
        self.capabilities = Capabilities::default();
        let hello = Hello {
            versions: VERSIONS.to_vec(),
            client: self.config.client.clone(),
        };
        self.transmit(hello);
    }

    /// Handles the loss of the connection. Pending commands are resent on the next one, except signals in flight, which fail.
    pub fn handle_disconnected(&mut self, now_ms: u64) {
        self.enter(Phase::Disconnected, now_ms);
        self.transmit.0.clear();
        self.ack_at_ms = None;
        self.orphans.clear();
        self.activity.disconnected();
        let in_flight = std::mem::take(&mut self.in_flight);
        for pending in in_flight.into_values() {
            if let Purpose::Operation(op) = pending.purpose {
                self.operation_lost(op);
            }
        }
        self.subscriptions_lost();
    }

    /// Supplies the token that [`ClientEvent::TokenNeeded`] requests. Passing a cached token right after [`Self::handle_connected`] saves a
    /// round trip.
    pub fn authenticate(&mut self, token: String) {
        if !self.wants_token() {
            return;
        }
        self.phase = Phase::Authenticating;
        let device = self.config.device.clone();
        let intents = self.intents();
        self.transmit(Authenticate {
            token,
            device,
            opens: intents,
            capabilities: true,
        });
    }

    /// Handles a frame from any of the connection's streams.
    pub fn handle_frame(&mut self, now_ms: u64, frame: &Frame) {
        if matches!(self.phase, Phase::Disconnected | Phase::Dead) {
            return;
        }
        self.keepalive.on_frame(now_ms);
        if let Err(error) = self.dispatch(now_ms, frame) {
            let code = error.code();
            self.transmit(message::Error::new(0, code, error.to_string()));
            self.request_disconnect(DisconnectReason::Protocol {
                code,
                text: error.to_string(),
            });
        }
        self.pump(now_ms);
    }

    fn dispatch(&mut self, now_ms: u64, frame: &Frame) -> Result<(), message::DecodeError> {
        match frame.kind {
            Annotated::<Deliver>::KIND if matches!(self.phase, Phase::Open | Phase::Draining { .. }) => {
                self.handle_live(
                    now_ms,
                    SubscriptionFrame::Deliver(Annotated::<Deliver>::decode(frame)?),
                );
            }
            Annotated::<Page>::KIND => {
                self.handle_message(now_ms, Message::AnnotatedPage(Annotated::<Page>::decode(frame)?));
            }
            kind => match Message::decode_with_inbox_annotations(frame)? {
                Some(message) => self.handle_message(now_ms, message),
                None if Request::is_kind(kind) => self.out_of_order(kind),
                None => {}
            },
        }
        Ok(())
    }

    fn handle_message(&mut self, now_ms: u64, message: Message) {
        match (self.phase, message) {
            (_, Message::Error(error)) => self.handle_error(now_ms, error),
            (Phase::Hello | Phase::Authenticating, Message::HelloOk(hello)) if self.edge.is_none() => {
                self.handle_hello(now_ms, hello);
            }
            (Phase::Authenticating, Message::Capabilities(capabilities)) if self.edge.is_some() => {
                self.capabilities = capabilities;
            }
            (Phase::Authenticating, Message::Welcome(welcome)) if self.edge.is_some() => {
                self.handle_welcome(now_ms, welcome);
            }
            (_, Message::Ping(ping)) => {
                let time_ms = self.server_time_ms(now_ms);
                let nonce = ping.nonce;
                self.transmit(Pong { nonce, time_ms });
            }
            (_, Message::Pong(pong)) => self.keepalive.on_pong(now_ms, pong.nonce),
            (Phase::Open | Phase::Draining { .. }, message) => self.handle_session(now_ms, message),
            // A signal travels on its own stream, so it can overtake `Welcome`.
            (Phase::Authenticating, Message::Signalled(_)) => {}
            (_, message) => self.out_of_order(message.kind()),
        }
    }

    fn handle_session(&mut self, now_ms: u64, message: Message) {
        self.record_latency(now_ms, &message);
        match message {
            Message::Subscribed(subscribed) => self.handle_subscribed(now_ms, subscribed),
            Message::Skipped(skipped) => self.handle_live(now_ms, SubscriptionFrame::Skipped(skipped)),
            Message::Audience(audience) => self.handle_live(now_ms, SubscriptionFrame::Audience(audience)),
            Message::Ended(ended) => self.handle_ended(now_ms, ended),
            Message::Signalled(signal) => self.events.push_back(ClientEvent::Signalled(signal)),
            Message::ListChanged(changed) => self.events.push_back(if changed.channels.is_empty() {
                ClientEvent::ListChanged
            } else {
                ClientEvent::ListRowsChanged(changed.channels)
            }),
            Message::ThreadsChanged(changed) => self.events.push_back(ClientEvent::ThreadsChanged(changed)),
            Message::ListNews(update) => self.events.push_back(ClientEvent::ListNews(update)),
            Message::ListRead(read) => self.events.push_back(ClientEvent::ListRead(read)),
            Message::ProfilesChanged(changed) => self.events.push_back(ClientEvent::ProfilesChanged(changed)),
            Message::AnnotatedInboxNews(update) => self.events.push_back(if self.keeps_annotations {
                ClientEvent::AnnotatedInboxNews(update)
            } else {
                ClientEvent::InboxNews(update.into())
            }),
            Message::ReactionChanged(changed) => self.events.push_back(ClientEvent::ReactionChanged(changed)),
            Message::ReceiptsChanged(changed) => self.events.push_back(ClientEvent::ReceiptsChanged(changed)),
            Message::Service(service) => self.handle_service(now_ms, service),
            Message::Drain(drain) => {
                if self.phase == Phase::Open {
                    let wait_ms = DRAIN_TIMEOUT_MS.min(u64::from(drain.deadline_ms));
                    self.start_draining(now_ms + wait_ms);
                    self.events.push_back(ClientEvent::Drain {
                        reason: drain.reason,
                        edges: drain.edges,
                    });
                }
            }
            message => match message.answers() {
                Some(request) => self.handle_response(now_ms, request, message),
                None => self.out_of_order(message.kind()),
            },
        }
    }

    fn handle_welcome(&mut self, now_ms: u64, welcome: Welcome) {
        self.enter(Phase::Open, now_ms);
        self.keepalive.open(now_ms, u64::from(welcome.ping_interval_ms));
        self.events.push_back(ClientEvent::Welcomed(welcome.clone()));
        self.welcome = Some((welcome, now_ms));
        self.operations.make_ready();
        self.retry_soon(now_ms);
        self.subscriptions.resume_all(now_ms);
    }

    fn handle_response(&mut self, now_ms: u64, request: RequestId, response: Message) {
        let Some(pending) = self.in_flight.remove(&request) else {
            return;
        };
        match (pending.purpose, response) {
            (Purpose::Operation(op), response) => self.finish_with(op, response),
            (Purpose::Resume(remaining), Message::Done(_)) => self.resume_done(now_ms, remaining),
            (Purpose::Unsubscribe(key), Message::Done(_)) => self.unsubscribed(&key),
            (Purpose::Activity, Message::Done(_)) => self.activity.on_response(),
            (Purpose::Probe(key), Message::AnnotatedPage(page)) => self.probed(&key, page.frame.epoch),
            (Purpose::GapSync(key), Message::AnnotatedPage(page)) => self.gap_page(now_ms, &key, page),
            (_, response) => {
                let name = Message::kind_name(response.kind()).unwrap_or("a message");
                self.protocol_error(&format!("{name} is the wrong response type for its request"));
            }
        }
    }

    fn handle_error(&mut self, now_ms: u64, error: message::Error) {
        // A core node may refuse a suspended user's request before the edge ends the session. That message must stay in the outbox.
        if error.request == 0 || error.known_code() == Some(Code::Suspended) {
            return self.handle_connection_error(error);
        }
        if error.class == Class::Redirect && self.phase == Phase::Open {
            self.start_draining(now_ms + DRAIN_TIMEOUT_MS);
        }
        let Some(pending) = self.in_flight.get(&error.request) else {
            return;
        };
        if let Purpose::Resume(_) = pending.purpose {
            return self.resume_error(now_ms, &error);
        }
        match self
            .in_flight
            .remove(&error.request)
            .map(|pending| pending.purpose)
        {
            Some(Purpose::Operation(op)) => self.operation_refused(now_ms, op, error),
            Some(Purpose::Subscribe(key) | Purpose::Probe(key)) => {
                self.subscribe_refused(now_ms, &key, error);
            }
            Some(Purpose::Unsubscribe(key)) => self.unsubscribed(&key),
            Some(Purpose::GapSync(key)) => self.gap_refused(now_ms, &key, error),
            Some(Purpose::Activity) => self.activity_refused(now_ms, &error),
            Some(Purpose::Resume(_)) | None => {}
        }
    }

    fn handle_connection_error(&mut self, error: message::Error) {
        let opening = !matches!(self.phase, Phase::Open | Phase::Draining { .. });
        let is_fatal = error.known_code().is_none_or(Code::closes);
        // After a sign-out, an edge accepts the old token again before it closes the session: reconnecting would never end.
        let is_revoked = matches!(error.known_code(), Some(Code::TokenInvalid | Code::Suspended));
        if is_revoked || opening && error.class == Class::Fatal {
            self.request_disconnect(DisconnectReason::Refused(error));
        } else if opening || is_fatal {
            self.request_disconnect(DisconnectReason::Server(error));
        }
    }

    /// Fires the timers that are due. Call it at or after the time that [`Self::poll_timeout`] returns.
    pub fn handle_timeout(&mut self, now_ms: u64) {
        while let Some((at_ms, _)) = self.timers.first()
            && *at_ms <= now_ms
        {
            let Some((_, timer)) = self.timers.pop_first() else {
                break;
            };
            match timer {
                Timer::Deadline(op) => self.operation_deadline(now_ms, op),
                Timer::Retry(op) => self.operations.retry_due(op),
                Timer::Resubscribe(key) => self.subscriptions.resubscribe(&key),
                Timer::Gap(key) => self.gap_due(now_ms, &key),
                Timer::ResumeStall(request) => self.resume_stalled(now_ms, request),
            }
        }
        if self.ack_at_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            self.flush_acks();
        }
        self.activity.handle_timeout(now_ms);
        self.keep_alive(now_ms);
        self.pump(now_ms);
    }

    /// When to call [`Self::handle_timeout`] next, and why.
    pub fn poll_timeout(&self) -> Option<(u64, Reason)> {
        let timer = self.timers.first().map(|(at_ms, timer)| {
            let reason = match timer {
                Timer::Deadline(_) => Reason::Deadline,
                Timer::Retry(_) | Timer::Resubscribe(_) => Reason::Retry,
                Timer::Gap(_) => Reason::Gap,
                Timer::ResumeStall(_) => Reason::Resume,
            };
            (*at_ms, reason)
        });
        let phase = match self.phase {
            Phase::Hello | Phase::Token | Phase::Authenticating => {
                let until_ms = self.phase_since_ms + HANDSHAKE_TIMEOUT_MS;
                let at_ms = self.handshake_late_at_ms().unwrap_or(until_ms).min(until_ms);
                Some((at_ms, Reason::Handshake))
            }
            Phase::Draining { until_ms } => Some((until_ms, Reason::Leave)),
            _ => None,
        };
        let ack = self.ack_at_ms.map(|at_ms| (at_ms, Reason::Ack));
        let keepalive = self.keepalive_due();
        [timer, phase, ack, keepalive, self.activity.poll_timeout()]
            .into_iter()
            .flatten()
            .min_by_key(|due| due.0)
    }

    /// Takes the next encoded frame to write to the control stream.
    pub fn poll_transmit(&mut self) -> Option<Bytes> {
        self.transmit.0.pop_front()
    }

    /// Takes the next event for the shell to handle.
    pub fn poll_event(&mut self) -> Option<ClientEvent> {
        self.events.pop_front()
    }

    /// Whether the session is authenticated and not draining, so that requests can be sent.
    pub fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// An estimate of the cluster's clock in Unix milliseconds, based on the last `Welcome`; 0 before the first.
    pub fn server_time_ms(&self, now_ms: u64) -> u64 {
        self.welcome.as_ref().map_or(0, |(welcome, at_ms)| {
            welcome
                .server_time_ms
                .saturating_add(now_ms.saturating_sub(*at_ms))
        })
    }

    /// Reports that the shell has paused or resumed reading the delivery streams (backpressure from the application). Gaps are not fetched
    /// during a pause, because the missing entries are probably buffered in a stream.
    pub fn set_paused(&mut self, paused: bool) {
        self.paused = paused;
    }

    /// Disconnects and fails all pending commands with `error`. Call it when the client closes permanently.
    pub fn abort(&mut self, now_ms: u64, error: &RequestError) {
        self.handle_disconnected(now_ms);
        for op in self.operations.ids() {
            self.finish_op(op, Err(error.clone()));
        }
    }

    fn enter(&mut self, phase: Phase, now_ms: u64) {
        self.phase = phase;
        self.phase_since_ms = now_ms;
    }

    /// Emits [`ClientEvent::Disconnect`], at most once per connection.
    fn request_disconnect(&mut self, reason: DisconnectReason) {
        if !matches!(self.phase, Phase::Dead | Phase::Disconnected) {
            self.phase = Phase::Dead;
            self.events.push_back(ClientEvent::Disconnect(reason));
        }
    }

    fn out_of_order(&mut self, kind: u8) {
        let name = Message::kind_name(kind).unwrap_or("unknown");
        self.protocol_error(&format!("{name} is not allowed here"));
    }

    fn protocol_error(&mut self, text: &str) {
        let code = Code::OutOfOrder;
        self.transmit(message::Error::new(0, code, text));
        let text = text.to_owned();
        self.request_disconnect(DisconnectReason::Protocol { code, text });
    }

    fn transmit(&mut self, message: impl Into<Message>) {
        self.transmit.0.push_back(message.into().encode());
    }

    fn request(&mut self, now_ms: u64, purpose: Purpose, build: impl FnOnce(RequestId) -> Message) {
        let request = self.next_request;
        self.next_request += 1;
        let since_ms = now_ms;
        self.in_flight.insert(request, InFlight { purpose, since_ms });
        self.transmit(build(request));
    }

    fn has_slot(&self) -> bool {
        let max = self
            .welcome
            .as_ref()
            .map_or(1, |(welcome, _)| welcome.requests_in_flight_max.max(1));
        self.in_flight.len() < usize::try_from(max).unwrap_or(usize::MAX)
    }

    /// Fills the free request slots: resumes, then subscriptions and gaps, then commands, then the activity report.
    fn pump(&mut self, now_ms: u64) {
        while self.phase == Phase::Open && self.has_slot() {
            if !self.start_subscription(now_ms)
                && !self.start_operation(now_ms)
                && !self.start_activity(now_ms)
            {
                break;
            }
        }
        if let Phase::Draining { until_ms } = self.phase
            && (until_ms <= now_ms || self.in_flight.is_empty() && !self.awaits_next_link)
        {
            self.flush_acks();
            self.request_disconnect(DisconnectReason::Drained);
        }
    }
}
