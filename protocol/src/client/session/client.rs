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
//! and channels are independent. Last-writer-wins requests (mutes, drafts, pins, marks as unread, profiles,
//! notification settings, devices) are ordered in the same way.

mod absence;
mod activity;
mod audience;
mod calls;
mod checks;
mod delivery;
mod draft;
mod end;
mod event;
mod jitter;
mod keepalive;
mod line;
mod moving;
mod opens;
mod operations;
mod orphans;
mod pace;
mod rate_limits;
mod resume;
mod retention;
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
    self, Authenticate, Capabilities, Hello, Message, Pong, Request, RequestId, VERSIONS, Welcome,
};
use crate::model::code::{Class, Code};
use crate::model::ids::{ChannelId, DeviceId, GroupId, SessionId};
use crate::util::vec_map::{VecMap, VecSet};

pub use crate::frames::message::SyncFrom;
use activity::Activity;
pub use audience::Audience;
pub use draft::Draft;
pub use event::{
    Answer, ClientEvent, CommandError, DisconnectReason, Entries, OpId, Reason, RequestError, SubscribeFrom,
    SubscribedAt,
};
use jitter::Jitter;
use keepalive::KeepAlive;
use operations::Operations;
use orphans::{Live, Orphans};
pub use rate_limits::{LIMITED_WAIT_MS_MAX, LimitedWait};
pub use signal::{SIGNAL_DEADLINE_MS, Signal};
use subscriptions::Subscriptions;

/// Milliseconds from the connection to `Welcome`; twice what the server allows for its half.
pub const HANDSHAKE_TIMEOUT_MS: u64 = 10_000;

/// Milliseconds a gap may last before it is asked for: Telegram's 0.5 s for the same race.
pub const GAP_WAIT_MS: u64 = 500;

/// Milliseconds without progress after which entries before the end of a membership are given up:
/// no page brings them any more, and a slow network takes so long for the largest frame.
pub const LAST_ENTRIES_WAIT_MS: u64 = 30_000;

/// Entries after which a cumulative ack goes out at once, at most; bounds what an edge believes undelivered.
pub const ACK_ENTRIES: u32 = 64;

/// Milliseconds after the first entry without an ack until one goes out, at most. Nothing waits for an ack, and
/// each is a packet both ways and keeps a phone's radio awake; what an edge believes undelivered when a
/// client vanishes is no more than came in this time.
pub const ACK_DELAY_MS: u64 = 5_000;

/// When a session acks. Subscribers of a channel get the same entries at the same moment, and if all of them
/// acked by the same figures their acks would come back to the edge as one burst: each session has figures
/// of its own, in the upper half of what is allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AckPace {
    /// Entries after which an ack goes out at once.
    pub entries: u32,
    /// Milliseconds after the first entry without an ack.
    pub delay_ms: u64,
}

impl AckPace {
    /// That of a session.
    pub fn of(session: SessionId) -> Self {
        let sooner = u32::try_from(session.0 % u64::from(ACK_ENTRIES / 2)).unwrap_or(0);
        Self {
            entries: ACK_ENTRIES - sooner,
            delay_ms: ACK_DELAY_MS - session.0 % (ACK_DELAY_MS / 2),
        }
    }
}

/// Milliseconds a drained connection is kept for the answers still due; an edge needs at most
/// 1.5 s for one (it follows leaders no longer than that).
pub const LEAVE_WAIT_MS: u64 = 2_000;

/// What a [`ClientMachine`] is made from.
#[derive(Debug, Clone)]
pub struct ClientMachineConfig {
    /// Name and version of the client's software, for operators.
    pub client: String,
    /// The device.
    pub device: DeviceId,
    /// Seed of the jitter of retries.
    pub seed: u64,
    /// Milliseconds after which a command without an answer is given up.
    pub request_deadline_ms: u64,
    /// Most commands without an answer; the next one is refused.
    pub operations_max: usize,
}

impl ClientMachineConfig {
    /// Two minutes for a request, and 1,024 commands at once: more than any person types, and
    /// bounded.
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

/// A channel by its names.
type Key = (GroupId, ChannelId);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Disconnected,
    Hello,
    Token,
    Authenticating,
    Open,
    /// A drain notice came: no new requests, answers still welcome until then.
    Leaving {
        until_ms: u64,
    },
    /// The shell was told to close; frames are ignored until it says so.
    Dead,
}

/// What a request in flight is for.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Purpose {
    Operation(OpId),
    Subscribe(Key),
    /// A history request that finds out the epoch, for a subscription from the start.
    Probe(Key),
    Resume(BTreeSet<Key>),
    Unsubscribe(Key),
    GapSync(Key),
    Activity,
}

/// Something to look at when its time comes. Entries may be stale; who fires checks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Deadline(OpId),
    Retry(OpId),
    Ask(Key),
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

/// The client's session, across connections.
#[derive(Debug)]
pub struct ClientMachine {
    config: ClientMachineConfig,
    phase: Phase,
    phase_since_ms: u64,
    /// The welcome of this or the last connection, and when it came.
    welcome: Option<(Welcome, u64)>,
    /// The name of this connection's edge, once it has said it.
    edge: Option<String>,
    /// Those of this connection's edge; empty if it is too old to send any.
    capabilities: Capabilities,
    sends_wait_ms: u64,
    /// The shell has its next link up before it leaves this one.
    moves_first: bool,
    /// A connection that is to be left stays until the shell's next link is up.
    awaits_next: bool,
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
    /// A machine without a connection.
    pub fn new(config: ClientMachineConfig) -> Self {
        Self {
            jitter: Jitter::new(config.seed),
            sends_wait_ms: config.request_deadline_ms,
            config,
            phase: Phase::Disconnected,
            phase_since_ms: 0,
            welcome: None,
            edge: None,
            capabilities: Capabilities::default(),
            moves_first: false,
            awaits_next: false,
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

    /// A connection is up; the control stream is open.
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

    /// The connection is gone. Requests in flight go out again on the next one.
    pub fn handle_disconnected(&mut self, now_ms: u64) {
        self.enter(Phase::Disconnected, now_ms);
        self.transmit.0.clear();
        self.ack_at_ms = None;
        self.orphans.clear();
        self.activity.disconnected();
        let in_flight = std::mem::take(&mut self.in_flight);
        for flight in in_flight.into_values() {
            if let Purpose::Operation(op) = flight.purpose {
                self.operation_lost(op);
            }
        }
        self.subscriptions_lost();
    }

    /// The token asked for by [`ClientEvent::TokenNeeded`], or one that was there before: given right after
    /// [`Self::handle_connected`] it spares a round trip.
    pub fn authenticate(&mut self, token: String) {
        if !self.wants_token() {
            return;
        }
        self.phase = Phase::Authenticating;
        let device = self.config.device.clone();
        let opens = self.opens();
        self.transmit(Authenticate {
            token,
            device,
            opens,
            capabilities: true,
        });
    }

    /// A frame came, on whichever stream.
    pub fn handle_frame(&mut self, now_ms: u64, frame: &Frame) {
        if matches!(self.phase, Phase::Disconnected | Phase::Dead) {
            return;
        }
        self.keepalive.frame_came(now_ms);
        match Message::decode_of_edge(frame) {
            Ok(Some(message)) => self.handle_message(now_ms, message),
            Ok(None) if Request::is_kind(frame.kind) => self.out_of_order(frame.kind),
            Ok(None) => {}
            Err(error) => {
                let code = error.code();
                self.transmit(message::Error::new(0, code, error.to_string()));
                self.die(DisconnectReason::Protocol {
                    code,
                    text: error.to_string(),
                });
            }
        }
        self.pump(now_ms);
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
            (_, Message::Pong(pong)) => self.keepalive.ponged(now_ms, pong.nonce),
            (Phase::Open | Phase::Leaving { .. }, message) => self.handle_session(now_ms, message),
            // On a stream of its own it overtakes `Welcome`.
            (Phase::Authenticating, Message::Signalled(_)) => {}
            (_, message) => self.out_of_order(message.kind()),
        }
    }

    fn handle_session(&mut self, now_ms: u64, message: Message) {
        self.note_pace(now_ms, &message);
        match message {
            Message::Subscribed(subscribed) => self.handle_subscribed(now_ms, subscribed),
            Message::Deliver(deliver) => self.handle_live(now_ms, Live::Deliver(deliver)),
            Message::Skipped(skipped) => self.handle_live(now_ms, Live::Skipped(skipped)),
            Message::Audience(audience) => self.handle_live(now_ms, Live::Audience(audience)),
            Message::Ended(ended) => self.handle_ended(now_ms, ended),
            Message::Signalled(signal) => self.events.push_back(ClientEvent::Signalled(signal)),
            Message::ListChanged(changed) => self.events.push_back(match changed.channels.is_empty() {
                true => ClientEvent::ListChanged,
                false => ClientEvent::ListRowsChanged(changed.channels),
            }),
            Message::ListNews(news) => self.events.push_back(ClientEvent::ListNews(news)),
            Message::ListRead(read) => self.events.push_back(ClientEvent::ListRead(read)),
            Message::ProfilesChanged(changed) => self.events.push_back(ClientEvent::ProfilesChanged(changed)),
            Message::InboxNews(news) => self.events.push_back(ClientEvent::InboxNews(news)),
            Message::Service(service) => self.handle_service(now_ms, service),
            Message::Drain(drain) => {
                if self.phase == Phase::Open {
                    let wait_ms = LEAVE_WAIT_MS.min(u64::from(drain.deadline_ms));
                    self.start_leaving(now_ms + wait_ms);
                    self.events.push_back(ClientEvent::Drain {
                        reason: drain.reason,
                        edges: drain.edges,
                    });
                }
            }
            message => match message.answers() {
                Some(request) => self.handle_answer(now_ms, request, message),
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
        self.subscriptions.resume_all();
    }

    fn handle_answer(&mut self, now_ms: u64, request: RequestId, answer: Message) {
        let Some(flight) = self.in_flight.remove(&request) else {
            return;
        };
        match (flight.purpose, answer) {
            (Purpose::Operation(op), answer) => self.answer_with(op, answer),
            (Purpose::Resume(left), Message::Done(_)) => self.resume_done(left),
            (Purpose::Unsubscribe(key), Message::Done(_)) => self.unsubscribed(&key),
            (Purpose::Activity, Message::Done(_)) => self.activity.answered(),
            (Purpose::Probe(key), Message::Page(page)) => self.probed(&key, page.epoch),
            (Purpose::GapSync(key), Message::Page(page)) => self.gap_page(now_ms, &key, page),
            (_, answer) => {
                let name = Message::kind_name(answer.kind()).unwrap_or("a message");
                self.protocol_error(&format!("{name} is the wrong response type for its request"));
            }
        }
    }

    fn handle_error(&mut self, now_ms: u64, error: message::Error) {
        if error.request == 0 {
            return self.handle_connection_error(error);
        }
        if error.class == Class::Redirect && self.phase == Phase::Open {
            self.start_leaving(now_ms + LEAVE_WAIT_MS);
        }
        let Some(flight) = self.in_flight.get(&error.request) else {
            return;
        };
        if let Purpose::Resume(_) = flight.purpose {
            return self.resume_error(now_ms, &error);
        }
        match self.in_flight.remove(&error.request).map(|flight| flight.purpose) {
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
        let opening = !matches!(self.phase, Phase::Open | Phase::Leaving { .. });
        let closes = error.known_code().is_none_or(Code::closes);
        // After a sign-out, an edge accepts the old token again before it closes the session: reconnecting would never end.
        let is_revoked = error.known_code() == Some(Code::TokenInvalid);
        if is_revoked || opening && error.class == Class::Fatal {
            self.die(DisconnectReason::Refused(error));
        } else if opening || closes {
            self.die(DisconnectReason::Server(error));
        }
    }

    /// Time has passed: call it at the time [`Self::poll_timeout`] names, or later.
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
                Timer::Ask(key) => self.subscriptions.ask_again(&key),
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

    /// When to call [`Self::handle_timeout`] next, and what for.
    pub fn poll_timeout(&self) -> Option<(u64, Reason)> {
        let timer = self.timers.first().map(|(at_ms, timer)| {
            let reason = match timer {
                Timer::Deadline(_) => Reason::Deadline,
                Timer::Retry(_) | Timer::Ask(_) => Reason::Retry,
                Timer::Gap(_) => Reason::Gap,
                Timer::ResumeStall(_) => Reason::Resume,
            };
            (*at_ms, reason)
        });
        let phase = match self.phase {
            Phase::Hello | Phase::Token | Phase::Authenticating => {
                let until_ms = self.phase_since_ms + HANDSHAKE_TIMEOUT_MS;
                let at_ms = self.opening_late_at_ms().unwrap_or(until_ms).min(until_ms);
                Some((at_ms, Reason::Handshake))
            }
            Phase::Leaving { until_ms } => Some((until_ms, Reason::Leave)),
            _ => None,
        };
        let ack = self.ack_at_ms.map(|at_ms| (at_ms, Reason::Ack));
        let alive = self.keepalive_due();
        [timer, phase, ack, alive, self.activity.poll_timeout()]
            .into_iter()
            .flatten()
            .min_by_key(|due| due.0)
    }

    /// The next frame for the control stream.
    pub fn poll_transmit(&mut self) -> Option<Bytes> {
        self.transmit.0.pop_front()
    }

    /// The next event.
    pub fn poll_event(&mut self) -> Option<ClientEvent> {
        self.events.pop_front()
    }

    /// Whether requests go out now.
    pub fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// The cluster's clock as this client knows it, Unix milliseconds; 0 before the first welcome.
    pub fn server_time_ms(&self, now_ms: u64) -> u64 {
        self.welcome.as_ref().map_or(0, |(welcome, at_ms)| {
            welcome
                .server_time_ms
                .saturating_add(now_ms.saturating_sub(*at_ms))
        })
    }

    /// The shell stops (or goes on) reading delivery streams because its application is slow. Gaps
    /// are not asked for meanwhile: what fills them is likely waiting in a stream.
    pub fn set_paused(&mut self, paused: bool) {
        self.paused = paused;
    }

    /// Ends every command with `error`; nothing is sent any more. For a shell that closes for good.
    pub fn abort(&mut self, now_ms: u64, error: &RequestError) {
        self.handle_disconnected(now_ms);
        for op in self.operations.ids() {
            self.answer(op, Err(error.clone()));
        }
    }

    fn enter(&mut self, phase: Phase, now_ms: u64) {
        self.phase = phase;
        self.phase_since_ms = now_ms;
    }

    /// Tells the shell to close; once per connection.
    fn die(&mut self, reason: DisconnectReason) {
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
        self.die(DisconnectReason::Protocol { code, text });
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

    /// Sends what may be sent: resumes, then subscriptions and gaps, then commands, then the activity report.
    fn pump(&mut self, now_ms: u64) {
        while self.phase == Phase::Open && self.has_slot() {
            if !self.start_subscription(now_ms)
                && !self.start_operation(now_ms)
                && !self.start_activity(now_ms)
            {
                break;
            }
        }
        if let Phase::Leaving { until_ms } = self.phase
            && (until_ms <= now_ms || self.in_flight.is_empty() && !self.awaits_next)
        {
            self.flush_acks();
            self.die(DisconnectReason::Drained);
        }
    }
}
