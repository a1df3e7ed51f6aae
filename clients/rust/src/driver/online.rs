//! The event loop of one connection, from opening its control stream to its close.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::{FuturesUnordered, StreamExt};
use throng_protocol::code::{Class, Code};
use throng_protocol::frame::Frame;
use throng_protocol::limits::{FRAME_BYTES_MAX, TOKEN_BYTES_MAX};
use throng_protocol::session::client::DisconnectReason;
use throng_protocol::session::{STREAM_BULK, STREAM_LIVE, STREAM_VOLATILE};
use throng_transport::{FrameReadError, FrameReader, FrameWriter, Link, LinkClosed, RecvHalf};
use tokio::time::Instant;

use super::failover::Failover;
use super::race::RaceResult;
use super::token::Token;
use super::{Control, Driver, ExitReason};
use crate::config::TokenError;
use crate::error::CloseReason;

/// The maximum size of a token that the client sends, so that the token fits into its frame.
const TOKEN_SENT_BYTES_MAX: usize = FRAME_BYTES_MAX / 2;

/// The maximum number of frames read from one stream per turn, for fairness.
const FRAMES_PER_POLL: usize = 64;
/// A stream's turn also ends after this many bytes, which bounds the overflow of a slow subscription.
const BYTES_PER_POLL: usize = 128 * 1024;
/// The maximum number of frames per write to the control stream.
const FRAMES_PER_WRITE: usize = 64;
/// The maximum number of further calls handled in one turn. Each send may block on the local store.
const CALLS_PER_POLL: usize = 16;
/// The maximum number of delivery streams read concurrently: the live lanes, bulk, the volatile lane and some spare.
const STREAMS_MAX: usize = 8;
/// How long a disconnecting client waits for its last frames to be acknowledged, or for the edge's close code.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// The time that the upload of a byte may take on a slow network: 64 kbit/s (KA-7.1-S3).
const UPLOAD_PER_BYTE: Duration = Duration::from_micros(125);
/// The size from which a frame delays a ping noticeably at that rate.
const LARGE_FRAME_BYTES: usize = 2 * 1024;

/// A delivery stream and the frames read in one turn; no frames means that the stream has ended.
type StreamBatch = (FrameReader, Result<Vec<Frame>, FrameReadError>);

struct ActiveLink {
    link: Arc<dyn Link>,
    /// The link's count of received bytes at the last check.
    received: u64,
    /// The time until which a WebSocket may still be uploading. TCP does not show its acknowledgements.
    uploads_until: Instant,
    /// The upload times of the latest large frames, at most one per unanswered request.
    uploads: VecDeque<Duration>,
    writer: FrameWriter,
    control: FrameReader,
    streams: FuturesUnordered<BoxFuture<'static, StreamBatch>>,
    outgoing: Vec<Bytes>,
}

enum Input {
    Control(Option<Control>),
    Command(super::Command),
    Frame(Result<Option<Frame>, FrameReadError>),
    Stream(Option<StreamBatch>),
    Opened(Result<Box<dyn RecvHalf>, LinkClosed>),
    Datagram(Result<Bytes, LinkClosed>),
    Written(bool),
    Token,
    /// The application has processed entries.
    Progress,
    RaceFinished(RaceResult),
    Wake,
    Capacity,
    Outbox,
}

impl Driver {
    /// Runs the state machine over a link until the connection ends, and returns the reason.
    pub(super) async fn run_online(&mut self, link: Arc<dyn Link>) -> ExitReason {
        self.has_session = false;
        self.outage_reason = None;
        self.disconnect = None;
        let opened = {
            let link = link.clone();
            self.run_offline(async move { link.open_bi().await }).await
        };
        let (send, recv) = match opened {
            Ok(Ok(halves)) => halves,
            Ok(Err(closed)) => return ExitReason::Reconnect(closed.to_string()),
            Err(exit) => return exit,
        };
        let mut online = ActiveLink {
            received: link.stats().bytes_received,
            uploads_until: Instant::now(),
            uploads: VecDeque::new(),
            link,
            writer: FrameWriter::new(send),
            control: FrameReader::new(recv),
            streams: FuturesUnordered::new(),
            outgoing: Vec::new(),
        };
        let now_ms = self.now_ms();
        self.machine.handle_connected(now_ms);
        self.token.fetch(&*self.config.tokens);
        let exit = self.drive(&mut online).await;
        self.mobility.attempt_started = None;
        if !matches!(exit, ExitReason::Switch) {
            self.token = Token::None;
        }
        let now_ms = self.now_ms();
        self.machine.handle_disconnected(now_ms);
        online.link.close(throng_protocol::code::CLOSE_NORMAL, "");
        if self.is_on_web_socket() && matches!(exit, ExitReason::Close(..) | ExitReason::Suspend) {
            // The process may end or be frozen before the link's task has written the last frames.
            let _ = tokio::time::timeout(FLUSH_TIMEOUT, online.link.closed()).await;
        }
        exit
    }

    async fn drive(&mut self, online: &mut ActiveLink) -> ExitReason {
        loop {
            if let Err(exit) = self.check_lifecycle() {
                if self.lifecycle.has_network {
                    self.flush_before_close(online).await;
                }
                return exit;
            }
            if let Some(exit) = self.authenticate() {
                return exit;
            }
            self.poll_failover();
            while online.outgoing.len() < FRAMES_PER_WRITE
                && let Some(frame) = self.machine.poll_transmit()
            {
                if frame.len() >= LARGE_FRAME_BYTES && self.is_on_web_socket() {
                    let upload = UPLOAD_PER_BYTE * u32::try_from(frame.len()).unwrap_or(u32::MAX);
                    online.uploads_until = online.uploads_until.max(Instant::now()) + upload;
                    online.uploads.push_back(upload);
                }
                online.outgoing.push(frame);
            }
            if let Some(reason) = self.disconnect.take() {
                return self.disconnected(online, reason).await;
            }
            let input = self.next_input(online).await;
            if let Some(exit) = self.handle_input(online, input).await {
                return exit;
            }
        }
    }

    async fn next_input(&mut self, online: &mut ActiveLink) -> Input {
        let wake_at = self.wake_at();
        let ActiveLink {
            link,
            writer,
            control,
            streams,
            outgoing,
            ..
        } = online;
        tokio::select! {
            control = self.controls.recv() => Input::Control(control),
            command = self.commands.next(), if self.machine.has_capacity() => Input::Command(command),
            frame = control.next() => Input::Frame(frame),
            batch = streams.next(), if !self.stalled && !streams.is_empty() => Input::Stream(batch),
            opened = link.accept_uni(), if streams.len() < STREAMS_MAX => Input::Opened(opened),
            datagram = link.recv_datagram() => Input::Datagram(datagram),
            written = writer.write(outgoing), if !outgoing.is_empty() => Input::Written(written.is_ok()),
            () = self.token.fetched() => Input::Token,
            () = self.lifecycle.abandoned() => Input::Wake,
            () = self.outbox.wait_for_work() => Input::Outbox,
            () = self.shared.progress.advanced() => Input::Progress,
            result = self.failover.wait_race() => Input::RaceFinished(result),
            () = tokio::time::sleep_until(wake_at) => Input::Wake,
            () = self.capacity.freed.notified(), if self.awaits_capacity => Input::Capacity,
        }
    }

    async fn handle_input(&mut self, online: &mut ActiveLink, input: Input) -> Option<ExitReason> {
        if let Input::Frame(Ok(Some(_))) | Input::Stream(Some((_, Ok(_)))) | Input::Datagram(Ok(_)) = input {
            self.silence.on_response();
        }
        match input {
            Input::Control(control) => return self.online_control(online, control).await,
            Input::Command(command) => {
                self.handle_command(command);
                // The calls that are queued behind it share its write.
                self.handle_commands_up_to(CALLS_PER_POLL);
            }
            Input::Frame(Ok(Some(frame))) => {
                if let Some(reason) = self.refuse_other_user(&frame) {
                    return Some(ExitReason::Close(reason, None));
                }
                if let Err(error) = self.handle_responses(online, &frame) {
                    return Some(self.stream_failed(online, &error).await);
                }
            }
            Input::Stream(Some((reader, Ok(frames)))) => {
                let now_ms = self.now_ms();
                for frame in &frames {
                    self.machine.handle_frame(now_ms, frame);
                }
                if !frames.is_empty() {
                    online.streams.push(read_stream(reader));
                }
            }
            Input::Opened(Ok(half)) => online.streams.push(begin_stream(half)),
            Input::Datagram(Ok(datagram)) => {
                let now_ms = self.now_ms();
                self.machine.handle_datagram(now_ms, datagram);
            }
            Input::Written(true) => online.outgoing.clear(),
            Input::RaceFinished(result) => {
                self.check_link_activity(online);
                return self.on_race(result);
            }
            Input::Wake => {
                self.check_link_activity(online);
                self.handle_wake();
            }
            Input::Progress => self.schedule_save(),
            Input::Token | Input::Capacity | Input::Outbox | Input::Stream(None) => {}
            Input::Frame(Err(error)) | Input::Stream(Some((_, Err(error)))) => {
                return Some(self.stream_failed(online, &error).await);
            }
            Input::Frame(Ok(None))
            | Input::Opened(Err(_))
            | Input::Datagram(Err(_))
            | Input::Written(false) => {
                return Some(self.link_ended(online).await);
            }
        }
        None
    }

    /// Handles a frame of the control stream, and the frames that have arrived with it.
    fn handle_responses(&mut self, online: &mut ActiveLink, first: &Frame) -> Result<(), FrameReadError> {
        let now_ms = self.now_ms();
        self.machine.handle_frame(now_ms, first);
        for _ in 1..FRAMES_PER_POLL {
            // The driver must act on each frame of the handshake.
            let Some(frame) = self
                .has_session
                .then(|| online.control.buffered())
                .transpose()?
                .flatten()
            else {
                break;
            };
            self.machine.handle_frame(now_ms, &frame);
        }
        let responded = online
            .uploads
            .len()
            .saturating_sub(self.machine.requests_in_flight());
        if responded > 0 {
            online.uploads.drain(..responded);
            let left: Duration = online.uploads.iter().sum();
            online.uploads_until = online.uploads_until.min(Instant::now() + left);
        }
        Ok(())
    }

    /// Notifies the state machine if the link has received bytes since the last check. Called before timers and race results are handled,
    /// because both depend on whether the edge is silent.
    fn check_link_activity(&mut self, online: &mut ActiveLink) {
        let received = online.link.stats().bytes_received;
        if std::mem::replace(&mut online.received, received) != received
            || online.uploads_until > Instant::now()
        {
            self.mobility.moved = false;
            let now_ms = self.now_ms();
            self.machine.on_link_activity(now_ms);
        }
    }

    /// Passes the token to the state machine once it is fetched. If it was ready before the link, it is sent with the `Hello`.
    fn authenticate(&mut self) -> Option<ExitReason> {
        if !self.machine.wants_token() {
            return None;
        }
        // A token that exceeds `TOKEN_BYTES_MAX` but still fits into its frame is sent, and the edge refuses it.
        let token = self.token.take()?.and_then(|token| match token.len() {
            ..=TOKEN_SENT_BYTES_MAX => Ok(token),
            bytes => Err(TokenError(format!(
                "the token has {bytes} bytes, at most {TOKEN_BYTES_MAX} are allowed"
            ))),
        });
        match token {
            Ok(token) => {
                self.machine.authenticate(token);
                None
            }
            Err(error) => Some(ExitReason::Close(error.into(), None)),
        }
    }

    async fn online_control(
        &mut self,
        online: &mut ActiveLink,
        control: Option<Control>,
    ) -> Option<ExitReason> {
        if let Some(Control::Foreground(_)) = control {
            self.lifecycle.enter_foreground();
        }
        match control {
            None => {
                self.flush_before_close(online).await;
                Some(ExitReason::Close(CloseReason::Local, None))
            }
            Some(Control::Close(completion)) => {
                self.flush_before_close(online).await;
                Some(ExitReason::Close(CloseReason::Local, Some(completion)))
            }
            Some(Control::DropConnection(reply)) => {
                let _ = reply.send(Some(self.machine.requests_in_flight()));
                Some(ExitReason::Reconnect(
                    "connection dropped by the application".to_owned(),
                ))
            }
            Some(Control::Rebind(reply)) if self.has_session && self.is_on_web_socket() => {
                self.rebind(reply);
                Some(ExitReason::ReconnectNow)
            }
            Some(Control::Rebind(reply) | Control::Foreground(reply)) => {
                if !self.has_session {
                    return self.rebind_opening(reply);
                }
                self.rebind(reply);
                // Bytes received earlier do not prove that the new path works.
                online.received = online.link.stats().bytes_received;
                let now_ms = self.now_ms();
                self.machine.handle_moved(now_ms);
                None
            }
            Some(Control::Lifecycle(transition, reply)) => {
                self.transition(transition, reply);
                None
            }
            Some(Control::Freeze(duration, reply)) => self.freeze(duration, reply).await.err(),
        }
    }

    /// Closes the link at the state machine's request, and decides whether to move, reconnect or give up.
    async fn disconnected(&mut self, online: &mut ActiveLink, reason: DisconnectReason) -> ExitReason {
        if reason == DisconnectReason::Drained && self.failover.has_standby() {
            return ExitReason::Switch;
        }
        let code = match &reason {
            DisconnectReason::Protocol { code, .. } => u32::from(code.number()),
            _ => throng_protocol::code::CLOSE_NORMAL,
        };
        if !matches!(reason, DisconnectReason::Silent | DisconnectReason::Handshake) {
            self.flush_before_close(online).await;
        }
        online.link.close(code, &reason.to_string());
        match reason {
            DisconnectReason::Refused(error) => ExitReason::Close(
                CloseReason::Refused {
                    code: error.known_code(),
                    number: error.code,
                    text: error.message,
                },
                None,
            ),
            DisconnectReason::Server(error) => {
                self.backoff.not_before = Instant::now() + Duration::from_millis(error.wait_ms());
                if error.wait_ms() > 0 {
                    // A slow login may have started a race, whose winner would bypass the wait.
                    self.failover = Failover::default();
                }
                if error.is_rate_limited() {
                    return self.connection_capped(&error.message, error.wait_ms());
                }
                ExitReason::Reconnect(format!("error from {}: {}", self.address, error.message))
            }
            other => ExitReason::Reconnect(other.to_string()),
        }
    }

    async fn stream_failed(&mut self, online: &mut ActiveLink, error: &FrameReadError) -> ExitReason {
        if let Some(code) = error.code() {
            online.link.close(u32::from(code.number()), &error.to_string());
            return ExitReason::Reconnect(error.to_string());
        }
        self.link_ended(online).await
    }

    /// Classifies the end of the link or of its control stream. A refusal may arrive only as a close code, because the connection close
    /// can overtake the `Error` frame.
    async fn link_ended(&mut self, online: &mut ActiveLink) -> ExitReason {
        // Frames may still wait to be read: those before a WebSocket's close, or the refusal of a login with its `retry_after_ms`.
        while (self.is_on_web_socket() || !self.has_session)
            && let Some(Ok(Some(frame))) = tokio::task::unconstrained(online.control.next()).now_or_never()
        {
            self.machine.handle_frame(self.now_ms(), &frame);
            self.process();
            if let Some(reason) = self.disconnect.take() {
                return self.disconnected(online, reason).await;
            }
        }
        let Ok(closed) = tokio::time::timeout(FLUSH_TIMEOUT, online.link.closed()).await else {
            return ExitReason::Reconnect("the edge closed the control stream".to_owned());
        };
        let LinkClosed::Peer { code, reason } = &closed else {
            return ExitReason::Reconnect(closed.to_string());
        };
        let code = u16::try_from(*code).ok().and_then(Code::from_number);
        match code {
            Some(code)
                if matches!(code, Code::TokenInvalid | Code::Suspended)
                    || !self.has_session && code.class() == Class::Fatal =>
            {
                ExitReason::Close(
                    CloseReason::Refused {
                        code: Some(code),
                        number: code.number(),
                        text: if reason.is_empty() {
                            code.name().to_owned()
                        } else {
                            reason.clone()
                        },
                    },
                    None,
                )
            }
            Some(Code::RateLimited) => self.connection_capped(reason, 0),
            _ => ExitReason::Reconnect(closed.to_string()),
        }
    }

    /// Flushes read positions, delivery acks and queued frames before a disconnect, for at most [`FLUSH_TIMEOUT`].
    async fn flush_before_close(&mut self, online: &mut ActiveLink) {
        self.take_reports();
        self.send_all_reports();
        self.machine.flush_acks();
        let rest = std::iter::from_fn(|| self.machine.poll_transmit());
        online.outgoing.extend(rest);
        let writer = &mut online.writer;
        let outgoing = &mut online.outgoing;
        let written = async {
            if writer.write(outgoing).await.is_ok() {
                writer.finish();
                let _ = writer.stopped().await;
            }
        };
        let _ = tokio::time::timeout(FLUSH_TIMEOUT, written).await;
    }
}

/// Reads a stream's kind byte and its first frames. A stream of an unknown kind is stopped: a newer edge sends nothing on it that
/// this client needs.
fn begin_stream(mut half: Box<dyn RecvHalf>) -> BoxFuture<'static, StreamBatch> {
    async move {
        match half.read_chunk(1).await {
            Ok(Some(kind)) if matches!(kind[..], [STREAM_LIVE | STREAM_BULK | STREAM_VOLATILE]) => {
                read_stream(FrameReader::new(half)).await
            }
            Ok(kind) => {
                if kind.is_some() {
                    half.stop(0);
                }
                (FrameReader::new(half), Ok(Vec::new()))
            }
            Err(error) => (FrameReader::new(half), Err(error.into())),
        }
    }
    .boxed()
}

/// Waits for a stream's next frame, and also takes those that are already buffered, up to the limits of a turn.
fn read_stream(mut reader: FrameReader) -> BoxFuture<'static, StreamBatch> {
    async move {
        let mut frames = Vec::new();
        let first = match reader.next().await {
            Ok(Some(frame)) => frame,
            Ok(None) => return (reader, Ok(frames)),
            Err(error) => return (reader, Err(error)),
        };
        let mut bytes = first.payload.len();
        frames.push(first);
        while frames.len() < FRAMES_PER_POLL
            && bytes < BYTES_PER_POLL
            && let Some(Ok(Some(frame))) = reader.next().now_or_never()
        {
            bytes += frame.payload.len();
            frames.push(frame);
        }
        (reader, Ok(frames))
    }
    .boxed()
}
