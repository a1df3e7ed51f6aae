//! The task of one client's control stream.
//!
//! It drives the session state machine with frames, request outcomes and the time, and executes its effects.
//! It does not read while a write is blocked, which applies backpressure to a client that does not read its
//! responses. It still detects a drain and a closed link.

use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use futures_util::FutureExt as _;
use throng_fanout::SessionKey;
use throng_protocol::code::{CLOSE_NORMAL, Code};
use throng_protocol::ids::DeviceId;
use throng_protocol::limits::{
    AUTHENTICATE_TIMEOUT_MS, BODY_BYTES_MAX, IDEMPOTENCY_WINDOW_MS, PING_INTERVAL_MS, REQUESTS_IN_FLIGHT_MAX,
    SUBSCRIPTIONS_MAX,
};
use throng_protocol::message::annotated_inbox::InboxNews;
use throng_protocol::message::{Done, ListChanged, Message, Service, Welcome};
use throng_protocol::session::server::{Reason, ServerEvent, ServerRequest, ServerSession};
use throng_transport::overload::Queue;
use throng_transport::{FrameReadError, FrameReader, FrameWriter, Link, Step};
use tokio::sync::watch;
use tokio::time::{Duration, Instant, sleep_until, timeout};

use super::budget::Budget;
use super::egress::Egress;
use super::floods::FloodGuard;
use super::in_flight::{FollowUp, InFlightRequests, Outcome};
use super::login::{self, AuthenticatedClient};
use super::notices::{DrainNotice, spread_time};
use super::subscriptions::PendingSubscriptions;
use super::{Context, Worker};
use crate::cache::auth::{KeyWatch, check_served};
use crate::cache::directory::PrefetchList;
use crate::clock::Clock;
use crate::limits::{CLOSE_GRACE, CONTROL_PRIORITY, FRAMES_PER_POLL_MAX, MEMORY_RETRY_MS};
use crate::live::lists::{Notification, Revocation, Watch};
use crate::live::member::Member;
use crate::memory::Pressure;
use crate::rejection::Rejection;
use crate::requests::{Requests, Response};

/// Waits for a client's control stream; `None` if the client leaves or is late.
pub(crate) async fn accept(
    context: Arc<Context>,
    worker: Arc<Worker>,
    link: Arc<dyn Link>,
) -> Option<Box<Connection>> {
    // Timeouts run from the handshake, so they also cover the wait for the control stream.
    let clock = context.clock.resampled();
    let opened_ms = clock.now_ms();
    let opening = link.accept_bi();
    let (send, recv) = match timeout(Duration::from_millis(AUTHENTICATE_TIMEOUT_MS), opening).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(_)) => return None,
        Err(_) => {
            context.metrics.refused(Code::Timeout);
            close(&*link, Code::Timeout, "no control stream");
            return None;
        }
    };
    let mut writer = FrameWriter::new(send);
    writer.set_priority(CONTROL_PRIORITY);
    // Boxed, because a future that takes it by value would store it twice.
    Some(Box::new(Connection {
        session: ServerSession::new(opened_ms, context.name.clone()),
        flood: context.floods.watch(&link),
        budget: Budget::default(),
        paused_until: None,
        drain: context.drain.subscribe(),
        drain_notice_at: None,
        service: context.service.subscribe(),
        service_notice_at: None,
        link,
        reader: FrameReader::new(recv),
        writer,
        in_flight: None,
        requests: None,
        key: None,
        unwritten: Vec::new(),
        subscriptions: PendingSubscriptions::default(),
        needs_presence: false,
        worker,
        clock,
        context,
    }))
}

fn close(link: &dyn Link, code: Code, reason: &str) {
    link.close(u32::from(code.number()), reason);
}

/// How a connection ends.
enum End {
    /// The client has disconnected, or the link has failed.
    Disconnected,
    /// The client has finished its control stream.
    Finished,
    /// The edge closes the connection with an error.
    Close { code: Code, reason: String },
}

/// A client with a control stream.
pub(crate) struct Connection {
    context: Arc<Context>,
    /// The session's own clock, read when it began and unaffected by later steps of the wall clock.
    clock: Clock,
    link: Arc<dyn Link>,
    reader: FrameReader,
    writer: FrameWriter,
    session: ServerSession,
    flood: FloodGuard,
    budget: Budget,
    /// Backpressure: nothing is read until then, because the session has exceeded a rate.
    paused_until: Option<Instant>,
    drain: watch::Receiver<Option<DrainNotice>>,
    /// When to send the drain notice.
    drain_notice_at: Option<Instant>,
    service: watch::Receiver<Service>,
    /// When to send the availability notice.
    service_notice_at: Option<Instant>,
    /// Allocated only while a request is in flight.
    in_flight: Option<Box<InFlightRequests>>,
    /// Set once the session is open.
    requests: Option<Requests>,
    /// The key that signed the token of the open session.
    key: Option<KeyWatch>,
    /// Frames that may be partly written, and so must precede any others.
    unwritten: Vec<Bytes>,
    /// Channels whose deliveries start after the next flush.
    subscriptions: PendingSubscriptions,
    /// Register with presence after the next flush, so that no event precedes the `Welcome`.
    needs_presence: bool,
    worker: Arc<Worker>,
}

impl Connection {
    /// Serves the client until its connection ends.
    ///
    /// Every client has this future, so its rare states are boxed.
    pub async fn serve(mut self: Box<Self>) {
        // Notice a drain that began before this connection.
        self.drain.mark_changed();
        let end = loop {
            match self.run_once().await {
                Ok(()) => {}
                Err(end) => break end,
            }
        };
        if self.requests.is_some() {
            self.context.metrics.sessions.dec();
            self.context.metrics.transports.add(self.link.kind(), -1);
        }
        match end {
            End::Disconnected => {}
            End::Finished => self.link.close(CLOSE_NORMAL, ""),
            End::Close { code, reason } => Box::pin(self.close_with(code, reason)).await,
        }
    }

    async fn close_with(mut self: Box<Self>, code: Code, reason: String) {
        self.context.metrics.refused(code);
        self.flush_before_close().await;
        close(&*self.link, code, &reason);
        let link = Arc::clone(&self.link);
        drop(self);
        // A WebSocket's own task sends the close frame, and a draining edge stops its workers after the last client's task.
        let _ = timeout(CLOSE_GRACE, link.closed()).await;
    }

    /// Flushes pending frames, then waits for the next event and handles it.
    async fn run_once(&mut self) -> Result<(), End> {
        self.handle_events()?;
        self.flush().await?;
        self.shrink_if_idle();
        let due = self.session.poll_timeout().map(|(at, _)| self.clock.instant(at));
        let wake = [
            due,
            self.paused_until,
            self.service_notice_at,
            self.drain_notice_at,
            self.subscriptions.retry_at(),
        ]
        .into_iter()
        .flatten()
        .min();
        let watch = self.watch();
        tokio::select! {
            step = self.reader.step(), if self.paused_until.is_none() => self.handle_steps(step)?,
            () = self.flood.flooded() => self.on_flooded(),
            () = revoked(&mut self.key) => self.on_key_removed(),
            outcome = next_outcome(&mut self.in_flight) => self.handle_outcomes(outcome),
            () = sleep_until_opt(wake) => self.wake(),
            update = inbox_update(self.requests.as_ref()) => self.inbox_changed(update),
            notification = next_notification(watch) => match notification {
                Notification::ListChanged(channels) => self.list_changed(ListChanged { channels }),
                Notification::Updates(frames) => self.session.list_updates(frames),
                Notification::Profiles => self.profiles_changed(),
                Notification::Receipts => self.receipts_changed(),
                Notification::Revoked(revocation) => self.session.close(revocation.code(), revocation.text()),
            },
            Ok(()) = self.drain.changed() => self.draining(),
            // Add jitter, or all clients would react or reconnect at once.
            Ok(()) = self.service.changed() => {
                let sessions = self.context.metrics.sessions.get();
                let spread = spread_time(sessions).mul_f64(rand::random());
                self.service_notice_at = Some(Instant::now() + spread);
            }
            _ = self.link.closed() => return Err(End::Disconnected),
        }
        Ok(())
    }

    /// Handles one step of the control stream, and the frames that have arrived with it.
    fn handle_steps(&mut self, first: Result<Step, FrameReadError>) -> Result<(), End> {
        self.handle_step(first)?;
        for _ in 1..FRAMES_PER_POLL_MAX {
            self.handle_events()?;
            if self.paused_until.is_some() || !self.reader.has_partial_frame() {
                break;
            }
            let Some(step) = self.reader.step().now_or_never() else {
                break;
            };
            self.handle_step(step)?;
        }
        Ok(())
    }

    /// Handles an outcome. The core's acks arrive in bursts, so those that are ready share one write.
    fn handle_outcomes(&mut self, first: Outcome) {
        let mut next = Some(first);
        while let Some(outcome) = next {
            let is_ack = matches!(
                outcome,
                Outcome::Completed {
                    follow_up: FollowUp::Send(_),
                    ..
                }
            );
            self.handle_outcome(outcome);
            next = is_ack
                .then(|| next_outcome(&mut self.in_flight).now_or_never())
                .flatten();
        }
    }

    fn wake(&mut self) {
        self.paused_until.take_if(|until| *until <= Instant::now());
        self.subscriptions.wake();
        if self.service_notice_at.is_some_and(|at| at <= Instant::now()) {
            self.send_service_notice();
        }
        if self.drain_notice_at.is_some_and(|at| at <= Instant::now()) {
            self.send_drain_notice();
        }
        self.session.handle_timeout(self.clock.now_ms());
    }

    fn handle_step(&mut self, step: Result<Step, FrameReadError>) -> Result<(), End> {
        let now_ms = self.clock.now_ms();
        match step {
            Ok(Step::Begun) => self.session.frame_begun(now_ms),
            Ok(Step::Frame(frame)) => {
                let wait_ms = self.budget.frame(now_ms, frame.kind);
                self.pause_reading(wait_ms);
                self.session.handle_frame(now_ms, &frame);
            }
            Ok(Step::End) => return Err(End::Finished),
            Err(FrameReadError::Frame(error)) => self.session.handle_frame_error(error),
            Err(error @ FrameReadError::Truncated) => {
                self.session.close(Code::MalformedFrame, error.to_string());
            }
            Err(FrameReadError::Stream(_)) => return Err(End::Disconnected),
        }
        Ok(())
    }

    /// Frees the buffers of completed requests at once. Freed later, they would leave holes between other clients' allocations.
    fn shrink_if_idle(&mut self) {
        self.in_flight.take_if(|work| work.is_empty());
        if self.in_flight.is_none() {
            self.session.shrink();
        }
    }

    /// Applies backpressure: stops reading for `wait_ms`.
    fn pause_reading(&mut self, wait_ms: u64) {
        if wait_ms > 0 {
            self.context.metrics.sessions_throttled.inc();
            let until = Instant::now() + Duration::from_millis(wait_ms);
            self.paused_until = Some(self.paused_until.map_or(until, |pause| pause.max(until)));
        }
    }

    fn list_changed(&mut self, changed: ListChanged) {
        self.session.rows_changed(changed);
        let threads = self.watch().and_then(|watch| watch.take_threads_notice());
        self.session
            .list_updates(threads.map(|changed| Message::from(changed).encode()));
    }

    fn profiles_changed(&mut self) {
        let session = self.requests.as_ref().map(|requests| requests.member.key.session);
        if let Some(notice) = session.and_then(|session| self.context.live.profiles.take_notice(session)) {
            self.session.profiles_changed(notice);
        }
    }

    fn receipts_changed(&mut self) {
        let Some(Requests { member, .. }) = &self.requests else {
            return;
        };
        let receipts = &self.context.live.receipts;
        let changes = receipts
            .registry()
            .take_changes(member.key.session, member.identity.number);
        let frames = changes.into_iter().map(|changed| Message::from(changed).encode());
        self.session.list_updates(frames);
    }

    fn inbox_changed(&mut self, update: InboxNews) {
        let metrics = &self.context.metrics.inbox;
        if update.after == update.version {
            metrics.hints.inc()
        } else {
            metrics.news.inc()
        };
        self.session.inbox_update(update);
    }

    fn on_flooded(&mut self) {
        let text = "too many QUIC pings, stream resets or migrations";
        self.session.close(Code::Flooding, text);
    }

    /// Ends the session like an expiry, after which clients of every release fetch a new token and resume.
    /// If the edge no longer serves the app, a new token would not help.
    fn on_key_removed(&mut self) {
        self.key = None;
        if let Some(requests) = &self.requests
            && let Err(error) = check_served(&self.context.settings.borrow(), &requests.member.identity.app)
        {
            return self.session.close(error.code, error.text);
        }
        let text = "the key that signed the token was removed; fetch a new token";
        self.session.close(Code::TokenExpired, text);
    }

    /// The watch of the open session.
    fn watch(&self) -> Option<Arc<Watch>> {
        let requests = self.requests.as_ref()?;
        Some(Arc::clone(&requests.member.watch))
    }

    /// Executes the pending events of the session state machine.
    fn handle_events(&mut self) -> Result<(), End> {
        while let Some(event) = self.session.poll_event() {
            match event {
                ServerEvent::Authenticate {
                    token,
                    device,
                    opens: prefetch,
                } => {
                    let prefetch = prefetch.into_iter().map(|intent| (intent.group, intent.channel));
                    self.authenticate(token, device, prefetch.collect());
                }
                ServerEvent::Request(request) => {
                    self.context.metrics.requested(request.name());
                    let wait_ms = self.budget.request(self.clock.now_ms(), &request);
                    self.pause_reading(wait_ms);
                    if self.is_over_rate(&request) || self.lacks_memory(&request) {
                        continue;
                    }
                    if let Some(requests) = &self.requests {
                        self.in_flight.get_or_insert_default().start(requests, request);
                    }
                }
                ServerEvent::ClientAck(ack) => {
                    if let Some(requests) = &self.requests {
                        requests.member.on_ack(ack.channel, ack.position);
                    }
                }
                ServerEvent::Close { code, reason } => return Err(End::Close { code, reason }),
            }
        }
        Ok(())
    }

    /// Writes all pending frames, then starts the presence and deliveries that waited for them.
    async fn flush(&mut self) -> Result<(), End> {
        loop {
            self.unwritten = std::iter::from_fn(|| self.session.poll_transmit()).collect();
            if self.unwritten.is_empty() {
                break;
            }
            if let Some(requests) = &self.requests {
                requests
                    .member
                    .egress
                    .window()
                    .charge_private(&mut self.unwritten);
            }
            if !self
                .writer
                .try_write(&mut self.unwritten)
                .map_err(|_| End::Disconnected)?
            {
                Box::pin(self.write()).await?;
            }
        }
        if let Some(requests) = &self.requests {
            let member = &requests.member;
            if std::mem::take(&mut self.needs_presence) {
                member.register_presence();
            }
            self.subscriptions.start(member);
        }
        Ok(())
    }

    /// Waits until `unwritten` is written. A client that does not read it in time is disconnected.
    async fn write(&mut self) -> Result<(), End> {
        loop {
            // Only a closed session has no timeout, and this is not called for one.
            let (at_ms, reason) = self.session.poll_timeout().unwrap_or((0, Reason::Idle));
            let until = self.clock.instant(at_ms);
            let watch = self.watch();
            tokio::select! {
                // Cancel-safe: after another event, the write resumes with the remaining frames.
                written = self.writer.write(&mut self.unwritten) => {
                    return written.map_err(|_| End::Disconnected);
                }
                () = sleep_until(until) => match reason {
                    Reason::Idle | Reason::Authenticate | Reason::Frame => {
                        let reason = "the client does not read its answers".to_owned();
                        return Err(End::Close {
                            code: Code::Timeout,
                            reason,
                        });
                    }
                    Reason::TokenExpiry | Reason::Drain => {
                        self.session.handle_timeout(self.clock.now_ms());
                    }
                },
                Ok(()) = self.drain.changed() => self.draining(),
                () = sleep_until_opt(self.drain_notice_at) => self.send_drain_notice(),
                () = self.flood.flooded() => self.on_flooded(),
                () = revoked(&mut self.key) => self.on_key_removed(),
                revocation = revocation(watch) => self.session.close(revocation.code(), revocation.text()),
                _ = self.link.closed() => return Err(End::Disconnected),
            }
            self.handle_events()?;
        }
    }

    fn authenticate(&mut self, token: String, device: DeviceId, prefetch: PrefetchList) {
        let context = Arc::clone(&self.context);
        let now_ms = self.clock.now_ms();
        self.in_flight.get_or_insert_default().run(Box::pin(async move {
            Outcome::Authenticated(login::authenticate(&context, &token, device, prefetch, now_ms).await)
        }));
    }

    fn handle_outcome(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Authenticated(Ok(client)) => self.open(*client),
            Outcome::Authenticated(Err(error)) => self.session.refuse_with(error.code, error.into_error(0)),
            Outcome::Completed {
                request,
                follow_up,
                result,
            } => {
                match *result {
                    Ok(Response { message, attach }) => {
                        self.session.respond(&message);
                        if let Some(channel) = attach {
                            self.subscriptions.push(channel);
                        }
                    }
                    Err(error) => self.refuse(request, error),
                }
                self.follow_up(request, follow_up);
            }
        }
    }

    fn refuse(&mut self, request: u64, error: Rejection) {
        self.context.metrics.refused(error.code);
        self.session.reject(error.into_error(request));
    }

    /// Refuses a signal above its rate.
    fn is_over_rate(&mut self, request: &ServerRequest) -> bool {
        let ServerRequest::Signal(signal) = request else {
            return false;
        };
        let Err(wait_ms) = self.budget.signal(self.clock.now_ms(), signal) else {
            return false;
        };
        let text = "the session exceeded its signal rate limit";
        self.context.metrics.refused(Code::Overloaded);
        self.session
            .error(signal.request, Code::Overloaded, text, wait_ms);
        true
    }

    /// Refuses a read of history while there is no memory for its page.
    fn lacks_memory(&mut self, request: &ServerRequest) -> bool {
        let is_refused = matches!(request, ServerRequest::History(_) | ServerRequest::Sync(_))
            && self.context.live.channels.memory.pressure() == Pressure::Full;
        if is_refused {
            let app = self
                .requests
                .as_ref()
                .map(|requests| &requests.member.identity.app);
            self.context.metrics.overloads.record(Queue::Memory, app);
            let text = "the edge is short of memory; retry after the given delay";
            self.context.metrics.refused(Code::Overloaded);
            self.session.error(
                request.request(),
                Code::Overloaded,
                text,
                rand::random_range(MEMORY_RETRY_MS),
            );
        }
        is_refused
    }

    fn follow_up(&mut self, request: u64, follow_up: FollowUp) {
        let (Some(requests), Some(work)) = (&self.requests, &mut self.in_flight) else {
            return;
        };
        if work.follow_up(requests, request, follow_up) {
            self.session.respond(&Done { request }.into());
        }
    }

    fn open(&mut self, client: AuthenticatedClient) {
        let AuthenticatedClient {
            identity,
            login,
            token_expires_ms,
            key,
            slot,
        } = client;
        self.key = Some(key);
        let now_ms = self.clock.now_ms();
        let session = self.context.new_session_id();
        let number = |limit: usize| u32::try_from(limit).unwrap_or(u32::MAX);
        let welcome = Welcome {
            session,
            user: identity.user.clone(),
            user_number: identity.number,
            server_time_ms: now_ms,
            token_expires_ms,
            idempotency_window_ms: IDEMPOTENCY_WINDOW_MS,
            ping_interval_ms: PING_INTERVAL_MS,
            body_bytes_max: number(BODY_BYTES_MAX),
            requests_in_flight_max: number(REQUESTS_IN_FLIGHT_MAX),
            subscriptions_max: number(SUBSCRIPTIONS_MAX),
        };
        tracing::debug!(%session, app = %identity.app, number = %identity.number, "session opened");
        self.context.metrics.sessions.inc();
        self.context.metrics.transports.add(self.link.kind(), 1);
        let context = &self.context;
        let worker = self.worker.number;
        let session_key = SessionKey { worker, session };
        let member = Member::new(
            Arc::clone(&context.live),
            session_key,
            identity,
            login,
            slot,
            |member| {
                let worker = Arc::clone(&self.worker);
                let link = Arc::clone(&self.link);
                Egress::new(Arc::clone(context), worker, link, session_key, member)
            },
        );
        self.requests = Some(Requests {
            context: Arc::clone(&context.requests),
            member,
            clock: self.clock,
        });
        self.needs_presence = true;
        self.session.authenticated(now_ms, welcome);
        self.send_service_notice();
    }

    fn send_service_notice(&mut self) {
        self.service_notice_at = None;
        self.session.service(&self.service.borrow_and_update());
    }

    /// Schedules the drain notice. Open sessions get it after a random delay, because their clients reconnect elsewhere at once.
    fn draining(&mut self) {
        let spread = self
            .drain
            .borrow_and_update()
            .as_ref()
            .map(|notice| notice.spread);
        match spread {
            Some(spread) if self.session.is_open() => {
                self.drain_notice_at = Some(Instant::now() + spread.mul_f64(rand::random()));
            }
            Some(_) => self.send_drain_notice(),
            None => {}
        }
    }

    fn send_drain_notice(&mut self) {
        self.drain_notice_at = None;
        let Some(notice) = self.drain.borrow_and_update().clone() else {
            return;
        };
        let remaining = notice.until.saturating_duration_since(Instant::now());
        let remaining_ms = u32::try_from(remaining.as_millis()).unwrap_or(u32::MAX);
        let edges = notice.edges.to_vec();
        self.session
            .drain(self.clock.now_ms(), remaining_ms, notice.reason, edges);
    }

    /// Gives the last frames time to arrive, because closing the connection discards data in flight.
    async fn flush_before_close(&mut self) {
        let mut frames = std::mem::take(&mut self.unwritten);
        frames.extend(std::iter::from_fn(|| self.session.poll_transmit()));
        if let Some(requests) = &self.requests {
            requests.member.egress.stop();
        }
        let last = async {
            if self.writer.write(&mut frames).await.is_ok() {
                self.writer.finish();
                // Success or failure, there is nothing more to wait for.
                let _ = self.writer.stopped().await;
            }
        };
        let _ = timeout(CLOSE_GRACE, last).await;
    }
}

/// Waits for the next request to finish; never returns while none is in flight.
async fn next_outcome(work: &mut Option<Box<InFlightRequests>>) -> Outcome {
    match work {
        Some(work) => work.next().await,
        None => std::future::pending().await,
    }
}

/// Waits for the next notification of the session's watch; never returns before the session is open.
async fn next_notification(watch: Option<Arc<Watch>>) -> Notification {
    match watch {
        Some(watch) => watch.next().await,
        None => std::future::pending().await,
    }
}

/// Waits for a change of the user's inbox; never returns unless the client has requested live inbox updates.
fn inbox_update(requests: Option<&Requests>) -> impl Future<Output = InboxNews> {
    std::future::poll_fn(move |task| {
        requests.map_or(Poll::Pending, |requests| requests.member.inbox.poll_next(task))
    })
}

/// Waits for the revocation of the session's token; never returns before the session is open.
async fn revocation(watch: Option<Arc<Watch>>) -> Revocation {
    match watch {
        Some(watch) => watch.revoked().await,
        None => std::future::pending().await,
    }
}

/// Waits for the removal of the session's key; never returns before the session is open.
async fn revoked(key: &mut Option<KeyWatch>) {
    match key {
        Some(key) => key.revoked().await,
        None => std::future::pending().await,
    }
}

/// Sleeps until `instant`; never returns for `None`.
fn sleep_until_opt(instant: Option<Instant>) -> impl Future<Output = ()> {
    match instant {
        Some(instant) => sleep_until(instant).left_future(),
        None => std::future::pending().right_future(),
    }
}
