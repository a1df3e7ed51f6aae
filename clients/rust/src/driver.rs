//! The client's task: it drives the sans-IO session state machine over the current connection.
//!
//! Its inputs are the handle's commands, frames and timers; each turn ends by executing the machine's effects. The
//! driver owns reconnection, and the machine tracks in-flight requests and subscription positions.

mod backoff;
mod commands;
mod connect;
mod dial;
mod edges;
mod failover;
mod fallback;
mod lifecycle;
mod login;
mod mobility;
mod nat64;
mod online;
mod outbox;
mod race;
mod rate_limits;
mod reactions;
mod receipts;
mod reports;
mod silence;
mod sinks;
mod token;

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::StdRng;
use throng_protocol::cluster::ReadUpTo;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, ClientMessageId, GroupId, Position, Ts};
use throng_protocol::message::{
    AnyOperation, Ban, Mute, Place, React, ReactionChanged, SetNotifications, Welcome,
};
use throng_protocol::session::client::{
    ClientEvent, ClientMachine, ClientMachineConfig, CommandOutput, DisconnectReason, OpId,
    RequestError as MachineError,
};
use throng_protocol::vec_map::VecMap;
use throng_transport::ClientEndpoint;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::address::Transport;
use crate::calls::CallQueue;
use crate::chat::SharedChat;
use crate::client::{Ack, PendingSend};
use crate::config::{ClientConfig, StartOptions};
use crate::error::{CloseReason, ConnectError, RequestError};
use crate::inbox::Inboxes;
use crate::list_updates::{ListUpdates, Update};
use crate::outbox::OutboxHandle;
use crate::profiles::ProfileCache;
use crate::removals::Removals;
use crate::session::{State, StatusSenders};
use crate::signals::{Listeners, TypingThrottle};
use crate::store::StoreLease;
use crate::subscription::{
    CapacityNotify, From, Positions, Progress, Reader, SharedPositions, SubscribeOptions, Subscription,
};
use crate::unsent::UnsentMessage;

use backoff::Backoff;
pub(crate) use dial::DEFAULT_SERVER_NAME;
use dial::Dialler;
use edges::Edges;
use failover::{Failback, Failover};
use fallback::Fallback;
use lifecycle::Lifecycle;
pub(crate) use lifecycle::Transition;
use mobility::Mobility;
use outbox::OutboxDriver;
use rate_limits::RateLimits;
pub(crate) use receipts::ReceiptWatch;
pub(crate) use reports::ReadCalls;
use reports::Reports;
use silence::SilenceDetector;
use sinks::Sink;
use token::Token;

/// The initial timeout of a handshake race; doubles with each failure up to [`DIAL_TIMEOUT_MAX`]. It is short because QUIC retransmits its
/// first packet only after 1, 3 and 7 s, and a new attempt reaches another or a restarted edge sooner.
const DIAL_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// The maximum timeout of a handshake race, equal to the transport's handshake timeout.
const DIAL_TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// The delay between the application's progress and saving the subscription positions.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) type Key = (GroupId, ChannelId);
type Responder<T> = oneshot::Sender<Result<T, RequestError>>;

/// A call from a client handle. It stays queued while the state machine is at its limit of operations.
#[derive(Debug)]
pub(crate) enum Command {
    Send {
        message: Box<UnsentMessage>,
        reply: Responder<Ack>,
    },
    Enqueue {
        message: Box<UnsentMessage>,
        /// The originals of the message's local files.
        sources: Vec<PathBuf>,
        reply: Responder<ClientMessageId>,
    },
    Call {
        operation: AnyOperation,
        reply: Responder<CommandOutput>,
    },
    /// A request of the SDK itself.
    Internal {
        operation: AnyOperation,
        reply: Responder<CommandOutput>,
    },
    /// A request for a mute, a ban or a notification level that expires after `span`, by the cluster's clock.
    Expiring {
        request: ExpiringRequest,
        span: Duration,
        reply: Responder<CommandOutput>,
    },
    /// Like `Call`, and an open chat shows the call.
    React {
        call: React,
        reply: Responder<CommandOutput>,
    },
    /// Reads a channel's receipts once.
    Receipts {
        key: Key,
        reply: Responder<CommandOutput>,
    },
    Subscribe {
        key: Key,
        from: From,
        reader: Reader,
        options: SubscribeOptions,
        reply: Responder<Subscription>,
    },
    Unsubscribe {
        key: Key,
        id: u64,
    },
    /// Wakes the driver for [`Shared::pending_reads`], [`Shared::activity`] or [`Shared::receipts`].
    Report,
}

/// A request whose expiry the driver fills in.
#[derive(Debug)]
pub(crate) enum ExpiringRequest {
    Mute(Mute),
    Ban(Ban),
    Level(SetNotifications),
}

/// A lifecycle request. These have their own channel, so they never wait behind commands.
#[derive(Debug)]
pub(crate) enum Control {
    Rebind(Responder<()>),
    /// Answered with the number of pending messages.
    Lifecycle(Transition, oneshot::Sender<usize>),
    Foreground(Responder<()>),
    DropConnection(oneshot::Sender<Option<usize>>),
    Freeze(Duration, oneshot::Sender<()>),
    Close(oneshot::Sender<()>),
}

/// The state that the client handles and the driver share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) consumed: Mutex<VecMap<Key, SharedPositions>>,
    pub(crate) restored: Mutex<Vec<PendingSend>>,
    pub(crate) outbox: OnceLock<OutboxHandle>,
    pub(crate) signals: Listeners,
    pub(crate) reaction_changes: Listeners<ReactionChanged>,
    pub(crate) typing: TypingThrottle,
    /// Keeps reactions in call order while they wait for the user's name.
    pub(crate) reaction_lock: tokio::sync::Mutex<()>,
    pub(crate) list_updates: ListUpdates,
    pub(crate) inboxes: Inboxes,
    pub(crate) profiles: ProfileCache,
    pub(crate) removals: Removals,
    pub(crate) progress: Arc<Progress>,
    /// The channels with an open `Chat`.
    pub(crate) chats: Mutex<VecMap<Key, Weak<SharedChat>>>,
    /// The channels with a `LiveReceipts`.
    pub(crate) receipts: Mutex<VecMap<Key, ReceiptWatch>>,
    /// Read positions that the driver has not taken over, by channel.
    pub(crate) pending_reads: Mutex<VecMap<Key, ReadCalls>>,
    /// The last activity report that the driver has not taken over.
    pub(crate) activity: Mutex<Option<bool>>,
    /// The number of messages that were pending when the client closed.
    pub(crate) pending_at_close: AtomicUsize,
}

impl Shared {
    pub(crate) fn positions(&self) -> Vec<Place> {
        self.collect_positions(|positions| positions.received)
    }

    /// The position up to which the application has processed each subscription.
    fn processed(&self) -> Vec<Place> {
        self.collect_positions(|positions| positions.processed)
    }

    /// The positions to save when the client closes.
    fn at_close(&self) -> Vec<Place> {
        self.collect_positions(Positions::at_close)
    }

    fn collect_positions(&self, select: impl Fn(Positions) -> Position) -> Vec<Place> {
        let consumed = self.consumed.lock();
        let all = consumed.iter();
        all.map(|((group, channel), positions)| place(group, channel, select(*positions.lock())))
            .collect()
    }
}

fn place(group: &GroupId, channel: &ChannelId, position: Position) -> Place {
    Place {
        group: group.clone(),
        channel: channel.clone(),
        position,
        ts: Ts(0),
    }
}

/// The recipient of the result of a state machine operation.
#[derive(Debug)]
enum Reply {
    Send {
        /// The message's number in the outbox.
        number: u64,
        reply: Responder<Ack>,
    },
    Call(Responder<CommandOutput>),
    Internal(Responder<CommandOutput>),
    React(React, Responder<CommandOutput>),
    Receipts {
        key: Key,
        watch: bool,
        reply: Responder<CommandOutput>,
    },
    Subscribe {
        key: Key,
        reader: Reader,
        reply: Responder<Subscription>,
    },
    Report {
        key: Key,
        read: ReadUpTo,
    },
    Ignored,
}

impl Reply {
    /// Whether the SDK itself made the request, so that its failure is not published as a `StallReason`.
    fn is_background(&self) -> bool {
        matches!(self, Self::Report { .. } | Self::Internal(_))
            || matches!(self, Self::Receipts { reply, .. } if reply.is_closed())
    }
}

/// The reason why the driver ends a connection or a connection attempt.
#[derive(Debug)]
enum ExitReason {
    /// Reconnect with backoff, after this failure.
    Reconnect(String),
    /// Switch to the standby link, which is already up.
    Switch,
    /// Reconnect without backoff: the network has changed, or the app has returned to the foreground.
    ReconnectNow,
    /// Suspend, because the app is in the background or has no network.
    Suspend,
    /// Close permanently, unless [`Driver::should_retry`] the reason.
    Close(CloseReason, Option<oneshot::Sender<()>>),
}

pub(crate) struct Driver {
    config: ClientConfig,
    dialler: Arc<Dialler>,
    machine: ClientMachine,
    epoch: Instant,
    random: StdRng,
    commands: CallQueue,
    controls: mpsc::Receiver<Control>,
    shared: Arc<Shared>,
    status: StatusSenders,
    replies: VecMap<OpId, Reply>,
    outbox: OutboxDriver,
    sinks: VecMap<Key, Sink>,
    last_sink: u64,
    /// Dropped subscriptions whose `Unsubscribe` is waiting for room in the state machine.
    abandoned: Vec<Key>,
    capacity: Arc<CapacityNotify>,
    /// A subscription overflows, so no delivery stream is read.
    stalled: bool,
    /// A subscription waits for its application to make room.
    awaits_capacity: bool,
    save_at: Option<Instant>,
    reports: Reports,
    saved: VecMap<Key, Position>,
    token: Token,
    disconnect: Option<DisconnectReason>,
    edges: Edges,
    failover: Failover,
    fallback: Fallback,
    failback: Failback,
    /// The reason that the edge gave for not serving requests.
    outage_reason: Option<String>,
    edge: Arc<str>,
    address: Arc<str>,
    connection: u32,
    has_session: bool,
    had_session: bool,
    /// Why there is no session, once an attempt has failed or a session has ended.
    failure: Option<String>,
    /// The last error of an application's request that timed out. Cleared by the next response to the application, delivery or session.
    last_timeout: Option<String>,
    /// Failures since the last welcome.
    attempts: u32,
    backoff: Backoff,
    silence: SilenceDetector,
    mobility: Mobility,
    lifecycle: Lifecycle,
    /// Consecutive attempts without a valid token or a trusted certificate.
    login_failures: u32,
    untrusted: usize,
    rate_limits: RateLimits,
}

impl Driver {
    pub(crate) fn new(
        config: ClientConfig,
        options: StartOptions,
        endpoint: Arc<ClientEndpoint>,
        commands: CallQueue,
        controls: mpsc::Receiver<Control>,
        shared: Arc<Shared>,
        status: StatusSenders,
    ) -> Result<Self, ConnectError> {
        let mut machine_config = ClientMachineConfig::new(config.device.clone(), config.seed);
        machine_config.request_deadline_ms =
            u64::try_from(config.request_deadline.as_millis()).unwrap_or(u64::MAX);
        machine_config.operations_max = config.requests_max.max(1);
        let mut machine = ClientMachine::new(machine_config);
        machine.enable_make_before_break();
        machine.keep_annotations();
        if let Some(wait) = config.store.sends_wait() {
            machine.set_send_timeout(u64::try_from(wait.as_millis()).unwrap_or(u64::MAX));
        }
        let mut driver = Self {
            machine,
            random: StdRng::seed_from_u64(config.seed),
            edges: Edges::new(config.edges.clone()),
            outbox: OutboxDriver::new(&shared, &*config.store, options.uploader),
            dialler: Arc::new(Dialler::new(&config, endpoint, options.proxy)),
            silence: SilenceDetector::new(config.seed),
            lifecycle: Lifecycle::new(options.in_background, StoreLease::new(&config.store)),
            login_failures: 0,
            config,
            epoch: Instant::now(),
            commands,
            controls,
            shared,
            status,
            replies: VecMap::default(),
            sinks: VecMap::default(),
            last_sink: 0,
            abandoned: Vec::new(),
            capacity: Arc::default(),
            stalled: false,
            awaits_capacity: false,
            save_at: None,
            reports: Reports::default(),
            saved: VecMap::default(),
            token: Token::None,
            disconnect: None,
            failover: Failover::default(),
            fallback: Fallback::default(),
            failback: Failback::default(),
            outage_reason: None,
            edge: Arc::from(""),
            address: Arc::from(""),
            connection: 0,
            has_session: false,
            had_session: false,
            failure: None,
            last_timeout: None,
            attempts: 0,
            backoff: Backoff::new(),
            mobility: Mobility::default(),
            untrusted: 0,
            rate_limits: RateLimits::default(),
        };
        driver.restore()?;
        if options.in_background {
            driver.start_suspended();
        }
        Ok(driver)
    }

    /// The reconnect loop. Returns when the client is closed.
    pub(crate) async fn run(mut self) {
        let (reason, completion) = loop {
            let exit = match self.connect().await {
                Ok(link) => self.run_online(link).await,
                Err(exit) => exit,
            };
            match exit {
                // A redirect has led to an edge that is restricted to other apps.
                ExitReason::Close(
                    CloseReason::Refused {
                        code: Some(Code::AppUnknown),
                        text,
                        ..
                    },
                    None,
                ) if self.edges.exclude_current() => self.failure = Some(text),
                ExitReason::Close(reason, None) if self.should_retry(&reason) => {}
                ExitReason::Close(reason, completion) => break (reason, completion),
                ExitReason::Suspend => {}
                ExitReason::ReconnectNow => self.reset_backoff(),
                ExitReason::Switch => tracing::debug!(edge = %self.address, "moving to another edge"),
                ExitReason::Reconnect(reason) => {
                    tracing::debug!(%reason, edge = %self.address, "reconnecting");
                    self.has_session = false;
                    self.login_failures = 0;
                    self.failure = Some(reason);
                }
            }
        };
        self.end(&reason);
        if completion.is_some() {
            self.release_sockets(!self.lifecycle.is_suspended).await;
        }
        tracing::info!(code = reason.code_name(), "closed");
        self.status.publish_stall(None);
        self.status.rate_limits.send_replace(Vec::new());
        self.status.state.send_replace(State::Closed(reason));
        if let Some(completion) = completion {
            let _ = completion.send(());
        }
    }

    fn end(&mut self, reason: &CloseReason) {
        // Handle the queued calls that the close has overtaken, so that their messages are stored behind the earlier ones.
        self.handle_commands();
        self.shared
            .pending_at_close
            .store(self.pending_messages(), Ordering::SeqCst);
        let now_ms = self.now_ms();
        self.machine
            .abort(now_ms, &MachineError::Closed(reason.to_string()));
        self.process();
        self.close_outbox();
        for place in self.positions_to_save(Shared::at_close) {
            self.save_position_now(&place);
        }
        self.commands.close();
        self.controls.close();
        self.sinks.clear();
        self.shared.signals.close();
        self.shared.reaction_changes.close();
        self.shared.receipts.lock().clear();
        self.shared.list_updates.close();
        self.shared.profiles.close();
        self.shared.inboxes.session_changed();
        self.lifecycle.store = None;
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.epoch.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The earliest of the timers: the state machine's, the position save, the next read report, handshake race, check of a paused flow
    /// and end of a flush.
    fn wake_at(&self) -> Instant {
        let machine = self
            .machine
            .poll_timeout()
            .map(|(at_ms, _)| self.epoch + Duration::from_millis(at_ms));
        let far = self.epoch + Duration::from_secs(365 * 24 * 3_600);
        [
            machine,
            self.save_at,
            self.reports.next_due(),
            self.failover.next_race_at,
            self.fallback.pause_at,
            self.lifecycle.deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
        .unwrap_or(far)
    }

    /// Starts the timer for saving subscription positions, unless it is running.
    fn schedule_save(&mut self) {
        self.save_at.get_or_insert_with(|| Instant::now() + SAVE_INTERVAL);
    }

    fn handle_wake(&mut self) {
        let now_ms = self.now_ms();
        self.machine.handle_timeout(now_ms);
        // A timer must not lock a suspended store: the process may be frozen at any moment.
        if self.save_at.take_if(|at| *at <= Instant::now()).is_some() && self.lifecycle.store.is_some() {
            self.save_processed();
        }
        self.send_reports();
        self.check_flow();
    }

    /// Processes the state machine's events and the application's read positions, flushes subscriptions and publishes the client's status.
    fn process(&mut self) {
        let activity = self.shared.activity.lock().take();
        if let Some(active) = activity {
            self.machine.set_active(self.now_ms(), active);
        }
        loop {
            while let Some(event) = self.machine.poll_event() {
                self.handle_event(event);
            }
            if !self.update_receipt_watch() && !self.advance_outbox() {
                break;
            }
        }
        self.take_reports();
        self.unsubscribe_abandoned();
        self.flush_sinks();
        self.publish_stall();
        self.publish_rate_limits();
    }

    fn handle_event(&mut self, event: ClientEvent) {
        match event {
            // There is nothing to do: the token fetch began when the link came up, or earlier.
            ClientEvent::TokenNeeded { .. } => {}
            ClientEvent::Welcomed(welcome) => self.handle_welcome(welcome),
            ClientEvent::Attempted { op, first_attempt_ms } => self.save_attempt(op, first_attempt_ms),
            ClientEvent::Answered { op, outcome } => self.on_response(op, outcome),
            ClientEvent::Entries(entries) => {
                self.last_timeout = None;
                self.record_flow(entries.entries.len());
                self.push_entries(entries);
            }
            ClientEvent::Reset {
                group,
                channel,
                from,
                to,
            } => self.push_reset(&(group, channel), from, to),
            ClientEvent::Gone {
                group,
                channel,
                from,
                to,
            } => self.push_removed(&(group, channel), from, to),
            ClientEvent::Skipped { group, channel, skip } => self.push_skip(&(group, channel), skip),
            ClientEvent::Audience {
                group,
                channel,
                audience,
            } => self.set_audience(&(group, channel), audience),
            ClientEvent::SubscriptionEnded {
                group,
                channel,
                error,
            } => self.push_end(&(group, channel), &error),
            ClientEvent::Drain { reason, edges } => {
                tracing::debug!(%reason, "the edge is draining");
                self.backoff.expedite();
                self.edges.set_alternatives(edges);
            }
            ClientEvent::Disconnect(reason) => self.disconnect = Some(reason),
            ClientEvent::Signalled(signal) => self.shared.signals.publish(signal),
            ClientEvent::ListChanged => self.shared.list_updated(Update::Changed),
            ClientEvent::ListRowsChanged(rows) => self.shared.list_updated(Update::Rows(rows)),
            ClientEvent::ListNews(update) => self.shared.list_updated(Update::Group(update)),
            ClientEvent::ListRead(read) => self.shared.list_updated(Update::Read(read)),
            ClientEvent::ThreadsChanged(changed) => {
                self.shared.list_updated(Update::Threads(changed.channels))
            }
            ClientEvent::ProfilesChanged(changed) => self.shared.profiles.changed(changed),
            ClientEvent::InboxNews(update) => self.shared.inboxes.push(&update.into()),
            ClientEvent::AnnotatedInboxNews(update) => self.shared.inboxes.push(&update),
            ClientEvent::ReactionChanged(changed) => self.shared.reaction_changed(changed),
            ClientEvent::ReceiptsChanged(changed) => self.shared.receipts_changed(changed),
            ClientEvent::Service {
                serves: is_serving,
                reason,
                edges,
            } => self.handle_service(is_serving, reason, edges),
        }
    }

    /// Publishes why the application's requests wait.
    fn publish_stall(&self) {
        let counts = |op| !self.replies.get(&op).is_some_and(Reply::is_background);
        let refusal = self
            .machine
            .refusal_of(counts)
            .map(|refusal| refusal.message.as_str());
        self.status.publish_stall(match self.has_session {
            true => {
                let silent = self.machine.is_silent().then_some("the edge is not responding");
                let outage = self.outage_reason.as_deref();
                refusal.or(outage).or(self.last_timeout.as_deref()).or(silent)
            }
            false if !self.lifecycle.has_network => Some("the device has no network"),
            false => self.failure.as_deref(),
        });
    }

    fn handle_welcome(&mut self, welcome: Welcome) {
        self.has_session = true;
        self.edge = Arc::from(self.machine.edge());
        self.failure = None;
        self.last_timeout = None;
        self.rate_limits.connection = None;
        let user = Some((welcome.user, welcome.user_number));
        self.status.user.send_if_modified(|current| {
            let is_changed = *current != user;
            *current = user;
            is_changed
        });
        if self.had_session {
            self.shared.profiles.reconnected();
            self.shared.renew_receipt_watches();
            self.shared.reread_own_reactions(welcome.server_time_ms);
            self.shared.inboxes.session_changed();
        }
        self.had_session = true;
        self.shared.list_updated(Update::Changed);
        self.attempts = 0;
        self.backoff.reset();
        self.untrusted = 0;
        self.login_failures = 0;
        tracing::info!(edge = %self.edge, transport = %Transport::for_address(&self.address), "connected");
        self.connection += 1;
        self.reset_failover();
        self.status.state.send_replace(State::Open {
            edge: self.edge.clone(),
            address: self.address.clone(),
            connection: self.connection,
        });
    }
}
