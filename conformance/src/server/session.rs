//! A blocking client connection. It keeps every frame, so a case can await frames in any order.
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::net::{Close, Connection, Event};
use crate::prelude::*;

/// Bounds on the memory that a flooding target can occupy.
const EVENTS_MAX: usize = 50_000;
const BYTES_MAX: usize = 128 << 20;
/// Every edge serves the requests up to this type (§3.3).
const BASE_TYPE_MAX: u8 = 66;
const BACKOFF_MIN_MS: u64 = 100;
const BACKOFF_MAX_MS: u64 = 2000;
/// Leaves the small ids to cases that choose their own.
const FIRST_ID: u64 = 1001;

pub struct Session {
    /// Empty before `Welcome`, like `number` and `welcome`.
    pub user: String,
    pub number: u64,
    pub welcome: Frame,
    pub connection: Connection,
    context: Context,
    label: String,
    /// The optional request types of the edge, if the session has requested them.
    capabilities: Option<Vec<Value>>,
    next_id: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    frames: Vec<Received>,
    events: usize,
    bytes: usize,
    close: Option<Close>,
}

struct Received {
    stream: Stream,
    frame: Frame,
    bytes: usize,
    taken: bool,
}

impl Session {
    pub(super) fn new(context: &Context, label: String, connection: Connection) -> Self {
        Self {
            user: String::new(),
            number: 0,
            welcome: frame!(Welcome),
            connection,
            context: context.clone(),
            label,
            capabilities: None,
            next_id: AtomicU64::new(FIRST_ID),
            state: Mutex::default(),
        }
    }

    /// Negotiates version 1, and returns the `HelloOk`.
    pub fn greet(&self) -> Check<Frame> {
        self.send(&frame!(Hello {
            versions: [1],
            client: "throng-conformance"
        }));
        let response = self.handshake_response("HelloOk")?;
        if response["version"] != 1 {
            return Err(Stop::fail(
                "HS-3.1-M3",
                format!("the target does not speak version 1: {response}"),
            ));
        }
        Ok(response)
    }

    /// Returns the `Welcome` or the `Error`.
    pub fn authenticate(&mut self, authenticate: &Frame) -> Check<Frame> {
        self.send(authenticate);
        let response = self.handshake_response("Welcome")?;
        if response.is("Welcome") {
            self.user = response.str("user").to_owned();
            self.number = response.u64("user_number");
            self.welcome = response.clone();
            let listed = self
                .received()
                .into_iter()
                .filter(|(_, frame)| frame.is("Capabilities"));
            let listed = listed.flat_map(|(_, frame)| frame.list("requests").to_vec());
            self.capabilities = authenticate.bool("capabilities").then(|| listed.collect());
        }
        Ok(response)
    }

    pub fn send(&self, frame: &Frame) {
        self.send_bytes(&frame.encode());
    }

    pub fn send_bytes(&self, bytes: &[u8]) {
        self.context.log_sent(&self.label, Stream::Control, bytes);
        self.connection.send(Stream::Control, bytes);
    }

    /// Sends a request, with a fresh id unless it has one, and returns the id.
    pub fn start(&self, mut request: Frame) -> u64 {
        if request["request"].is_null() {
            request.set("request", self.next_id.fetch_add(1, Ordering::Relaxed));
        }
        self.send(&request);
        request.u64("request")
    }

    pub fn response(&self, id: u64) -> Check<Frame> {
        self.next(&format!("the response to request {id}"), &mut |frame| {
            frame["request"] == id && !frame.is("Ended")
        })
    }

    /// Skips the case if the edge has not listed this optional request.
    pub fn require(&self, kind: u8) -> Check {
        match &self.capabilities {
            Some(listed) if kind > BASE_TYPE_MAX && !listed.contains(&kind.to_value()) => Err(Stop::skip(
                format!("the target's Capabilities do not list request type {kind}"),
            )),
            _ => Ok(()),
        }
    }

    /// The response or `Error` of a single attempt. Skips the case if it needs a file store, which is optional (§5.20).
    pub fn attempt(&self, request: Frame) -> Check<Frame> {
        self.require(request.kind())?;
        let (is_upload, response) = (request.is("PrepareUpload"), self.response(self.start(request))?);
        if is_upload && response.error() == Some("not_supported") {
            return Err(Stop::skip("the target accepts no uploads"));
        }
        Ok(response)
    }

    /// The response or `Error`, after retrying transient errors.
    pub fn call(&self, request: Frame) -> Check<Frame> {
        self.call_until(&request, "")
    }

    /// A preparatory request, which must get the response of §2.2.
    pub fn ok(&self, request: Frame) -> Check<Frame> {
        let name = request.name;
        let expected = spec::frame_type(name).map_or("", |known| known.response);
        let response = self.call(request)?;
        if !response.is(expected) {
            return Err(Stop::setup(format!(
                "{name}: expected {expected}, got {response}"
            )));
        }
        Ok(response)
    }

    pub fn accepted(&self, clause: &str, request: Frame) -> Check<Frame> {
        self.context.under(clause, self.ok(request))
    }

    /// Asserts an `Error` with this code and its class.
    pub fn rejected(&self, clause: &str, request: Frame, code: &str) -> Check<Frame> {
        let response = self.context.under(clause, self.call_until(&request, code))?;
        let reason = format_args!("{}: expected {code}, got {response}", request.name);
        self.context
            .check(clause, response.error() == Some(code), reason)?;
        self.context.equal(
            clause,
            "the error's class",
            &response["class"],
            &Frame::error_for(0, code)["class"],
        )?;
        Ok(response)
    }

    /// Takes the next frame of a type.
    pub fn wait(&self, clause: &str, name: &str) -> Check<Frame> {
        self.wait_for(clause, name, |frame| frame.is(name))
    }

    /// Takes the next matching frame, and leaves the others.
    pub fn wait_for(
        &self,
        clause: &str,
        awaited: &str,
        mut matches: impl FnMut(&Frame) -> bool,
    ) -> Check<Frame> {
        self.context.under(clause, self.next(awaited, &mut matches))
    }

    /// Takes the next matching frame, unless the deadline or the close comes first.
    pub fn poll(&self, deadline: Instant, mut matches: impl FnMut(&Frame) -> bool) -> Check<Option<Frame>> {
        self.find(deadline, &mut matches)
    }

    /// Takes the matching frames that have arrived.
    pub fn take(&self, mut matches: impl FnMut(&Frame) -> bool) -> Vec<Frame> {
        std::iter::from_fn(|| self.find(Instant::now(), &mut matches).ok().flatten()).collect()
    }

    /// All frames so far in the order of arrival, including those taken.
    pub fn received(&self) -> Vec<(Stream, Frame)> {
        self.take(|_| false);
        self.state
            .lock()
            .frames
            .iter()
            .map(|received| (received.stream, received.frame.clone()))
            .collect()
    }

    /// The wire size of the largest frame of a type so far.
    pub fn largest(&self, name: &str) -> usize {
        let state = self.state.lock();
        let matching = state.frames.iter().filter(|received| received.frame.is(name));
        matching.map(|received| received.bytes).max().unwrap_or(0)
    }

    /// A round trip on the control stream.
    pub fn barrier(&self) -> Check {
        let nonce = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.send(&frame!(Ping { nonce }));
        self.next("Pong", &mut |frame| frame.is("Pong") && frame["nonce"] == nonce)
            .map(drop)
    }

    /// Asserts that the edge closes the connection. For a long timeout, `poll` first.
    pub fn closed(&self, clause: &str) -> Check<Close> {
        self.poll(self.context.patience(), |_| false)?;
        let close = self.state.lock().close.clone();
        self.context.under(
            clause,
            close.ok_or_else(|| Stop::setup("the connection stayed open")),
        )
    }

    /// Asserts the code of the close. The `Error` itself may be overtaken by it (CL-7.3-S2).
    pub fn closed_with(&self, clause: &str, code: &str) -> Check<Close> {
        let close = self.closed(clause)?;
        let reason = format_args!("expected a close with {code}, got {close:?}");
        self.context
            .check(clause, close.code == Some(spec::code(code)), reason)?;
        Ok(close)
    }

    /// Sends a message, and returns its `Ack`.
    pub fn post(&self, room: &Room, body: impl ToValue) -> Check<Frame> {
        self.ok(room.message(body))
    }

    /// Subscribes at the head.
    pub fn subscribe(&self, room: &Room) -> Check<Frame> {
        self.ok(room.at(frame!(Subscribe)))
    }

    /// Awaits a subscription's deliveries from its start through `seq`, in any batching and order, and acknowledges them.
    pub fn delivered(&self, clause: &str, subscribed: &Value, seq: u64) -> Check<Vec<Value>> {
        let (channel, epoch, start) = (
            &subscribed["channel"],
            &subscribed["epoch"],
            subscribed.u64("seq"),
        );
        let deadline = self.context.patience();
        let mut state = self.state.lock();
        // Each entry by seq, with the seq that precedes it for this subscription.
        let mut entries = BTreeMap::new();
        let (mut scanned, mut position) = (0, start);
        while position < seq {
            if scanned == state.frames.len() && !self.receive(&mut state, deadline)? {
                return Err(Stop::fail(
                    clause,
                    state.missing(&format!("the deliveries after seq {position}, up to {seq}")),
                ));
            }
            for Received { frame, taken, .. } in &mut state.frames[scanned..] {
                if frame.is("Deliver") && frame["channel"] == channel && frame["epoch"] == epoch {
                    let mut prev = frame.u64("prev");
                    for entry in frame.list("entries") {
                        entries.insert(entry.u64("seq"), (prev, entry.clone()));
                        prev = entry.u64("seq");
                    }
                    *taken |= prev <= seq;
                }
            }
            scanned = state.frames.len();
            let before = position;
            for (next, (prev, _)) in entries.range(before + 1..) {
                if *prev <= position {
                    position = *next;
                }
            }
            if position > before {
                self.send(&frame!(ClientAck {
                    channel,
                    epoch,
                    seq: position
                }));
            }
        }
        let due = entries.into_iter().filter(|(at, _)| start < *at && *at <= seq);
        self.context
            .under(clause, Ok(due.map(|(_, (_, entry))| entry).collect()))
    }

    /// The whole log as this user sees it, however short the pages are.
    pub fn history(&self, room: &Room) -> Check<Vec<Value>> {
        let (mut entries, mut anchor) = (Vec::new(), 0);
        loop {
            let page = self.ok(room.at(frame!(History {
                anchor,
                direction: "After"
            })))?;
            entries.extend_from_slice(page.list("entries"));
            match page.seqs().last() {
                Some(&last) if anchor < last && last < page.u64("head") => anchor = last,
                _ => return Ok(entries),
            }
        }
    }

    /// Waits before a retry, and returns whether one is due. An app's rate limit is a result, not a transient error.
    pub fn back_off(&self, response: &Frame, deadline: Instant) -> bool {
        let retry =
            response["class"] == "Retryable" && response.str("scope").is_empty() && Instant::now() < deadline;
        if retry {
            self.context.pause(Duration::from_millis(
                response
                    .u64("retry_after_ms")
                    .clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS),
            ));
        }
        retry
    }

    fn call_until(&self, request: &Frame, code: &str) -> Check<Frame> {
        let deadline = self.context.patience();
        loop {
            let response = self.attempt(request.clone())?;
            if response.error() == Some(code) || !self.back_off(&response, deadline) {
                return Ok(response);
            }
        }
    }

    /// The named frame or an `Error`, which is taken from the close if that has overtaken it.
    fn handshake_response(&self, name: &str) -> Check<Frame> {
        self.next(name, &mut |frame| frame.is(name) || frame.is("Error"))
            .or_else(|stop| {
                let code = self
                    .state
                    .lock()
                    .close
                    .as_ref()
                    .and_then(|close| spec::error(close.code?));
                code.map(|code| Frame::error_for(0, code.name)).ok_or(stop)
            })
    }

    fn next(&self, awaited: &str, matches: &mut dyn FnMut(&Frame) -> bool) -> Check<Frame> {
        self.find(self.context.patience(), matches)?
            .ok_or_else(|| Stop::setup(self.state.lock().missing(awaited)))
    }

    fn find(&self, deadline: Instant, matches: &mut dyn FnMut(&Frame) -> bool) -> Check<Option<Frame>> {
        let mut state = self.state.lock();
        let mut scanned = 0;
        loop {
            if let Some(found) = state.frames[scanned..]
                .iter_mut()
                .find(|next| !next.taken && matches(&next.frame))
            {
                found.taken = true;
                return Ok(Some(found.frame.clone()));
            }
            scanned = state.frames.len();
            if !self.receive(&mut state, deadline)? {
                return Ok(None);
            }
        }
    }

    /// Processes one event. Returns false at the deadline and after the close.
    fn receive(&self, state: &mut State, deadline: Instant) -> Check<bool> {
        if self.context.violation.get().is_none() {
            let event = state
                .close
                .is_none()
                .then(|| self.connection.recv(deadline.min(self.context.deadline)));
            let Some(event) = event.flatten() else {
                return Ok(false);
            };
            self.context.log_event(&self.label, &event);
            if let Err(violation) = self.record(state, event) {
                self.context.violation.get_or_init(|| violation);
            }
        }
        self.context.violation.get().cloned().map_or(Ok(true), Err)
    }

    fn record(&self, state: &mut State, event: Event) -> Check {
        state.events += 1;
        if state.events > EVENTS_MAX || state.bytes > BYTES_MAX {
            return Err(Stop::setup("the target floods the connection"));
        }
        match event {
            Event::Frame(stream, bytes) => {
                state.bytes += bytes.len();
                let frame = Frame::decode(&bytes)
                    .map_err(|why| Stop::fail("MS-2.3-M1", format!("the target sent {why}")))?;
                if spec::frame_type(frame.name).is_some_and(|known| known.sender == "client") {
                    return Err(Stop::fail(
                        "RQ-4.1-M6",
                        format!("the target sent a client's frame: {frame}"),
                    ));
                }
                if frame.is("Ping") {
                    self.send(&frame!(Pong {
                        nonce: frame["nonce"]
                    }));
                }
                state.frames.push(Received {
                    stream,
                    frame,
                    bytes: bytes.len(),
                    taken: false,
                });
            }
            Event::Violation { clause, text } => return Err(Stop::fail(clause, text)),
            Event::Closed(close) => state.close = Some(close),
            Event::Opened(_) | Event::Finished(_) => {}
        }
        Ok(())
    }
}

impl State {
    fn missing(&self, awaited: &str) -> String {
        match &self.close {
            Some(close) => format!("the connection closed before {awaited}: {close:?}"),
            None => format!("timed out waiting for {awaited}"),
        }
    }
}
