//! The scripted edge: an event loop over two listeners, their connections and the adapter's output.
//!
//! It runs only while its case waits, on the case's thread, so nothing is answered between two steps.
use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Deref;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use futures_util::FutureExt;
use futures_util::future::select_all;
use tempfile::NamedTempFile;

use super::adapter::Adapter;
use super::defaults::{CHANNEL, Defaults, GROUP, TOKEN_LIFETIME_MS, USER};
use super::peer::{Peer, is_request};
use crate::net::{self, Certificate, Close, Connection, Event, Listener};
use crate::prelude::*;

/// The memory for a case's frames and lines, each of which counts as at least `INPUT_BYTES_MIN`.
const INPUT_BYTES_MAX: usize = 64 << 20;
const INPUT_BYTES_MIN: usize = 1_024;
const CONNECTIONS_MAX: usize = 256;
const OPERATIONS_WITHOUT_CHANNEL: &[&str] = &[
    "open",
    "close",
    "channel_list",
    "mark_all_read",
    "badge",
    "inbox",
    "parse_push",
    "withdraws",
    "review_notifications",
];

/// A frame of the client. Each place of a `Resume` appears as a `Subscribe`, and the `Done` is automatic.
#[derive(Clone, Debug)]
pub struct Request {
    pub frame: Frame,
    /// The index of its connection.
    pub peer: usize,
}

impl Deref for Request {
    type Target = Frame;

    fn deref(&self) -> &Frame {
        &self.frame
    }
}

enum Ready {
    Peer(usize, Event),
    Accepted(usize, Result<Connection, String>),
    Line(Option<Vec<u8>>),
}

/// The context of a client case.
pub struct Edge {
    context: Context,
    adapter: RefCell<Adapter>,
    /// Whether the adapter has broken its protocol.
    is_broken: Cell<bool>,
    ca_file: NamedTempFile,
    defaults: RefCell<Defaults>,
    input_bytes: Cell<usize>,
    /// The connection that the client has used last.
    current: Cell<usize>,
    unserved: RefCell<VecDeque<Request>>,
    pub(super) listeners: RefCell<Vec<Listener>>,
    pub(super) peers: RefCell<Vec<Peer>>,
    pub(super) failed_handshakes: Cell<usize>,
    /// The adapter's events.
    pub(super) lines: RefCell<Vec<Value>>,
    pub(super) replies: RefCell<BTreeMap<u64, Value>>,
    pub(super) held_types: RefCell<Vec<&'static str>>,
    pub(super) held: RefCell<Vec<Request>>,
}

impl Deref for Edge {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.context
    }
}

impl Edge {
    pub(super) fn run(context: &Context, body: &dyn Fn(&Self) -> Check) -> Check {
        let ca_file = NamedTempFile::new().map_err(Stop::setup)?;
        std::fs::write(&ca_file, net::ca_pem()).map_err(Stop::setup)?;
        let edge = Self {
            context: context.clone(),
            adapter: Adapter::acquire(context.command(), context.deadline)?.into(),
            is_broken: Cell::default(),
            ca_file,
            defaults: Defaults::new().into(),
            input_bytes: Cell::default(),
            current: Cell::default(),
            unserved: RefCell::default(),
            listeners: RefCell::default(),
            peers: RefCell::default(),
            failed_handshakes: Cell::default(),
            lines: RefCell::default(),
            replies: RefCell::default(),
            held_types: RefCell::default(),
            held: RefCell::default(),
        };
        let verdict = edge.check_declaration().and_then(|()| body(&edge));
        if verdict.is_err() {
            edge.note("the case ends here");
        }
        let closed = edge.close_client();
        let adapter = edge.adapter.into_inner();
        adapter
            .stderr()
            .lines()
            .for_each(|line| context.note(format_args!("stderr: {line}")));
        if closed.is_ok() {
            adapter.release(context.command());
        }
        // A broken adapter is a failure, even in a case about a SHOULD.
        match verdict {
            Err(Stop::Fail { reason, .. }) if edge.is_broken.get() => Err(Stop::setup(reason)),
            Err(Stop::Fail {
                clause: Some(clause), ..
            }) if closed.is_err() && spec::is_should(context.case.resolve(&clause)) => closed,
            verdict => verdict.and(closed),
        }
    }

    /// Creates the client unless it exists. The first command or wait does so with a trusted certificate.
    pub fn open(&self, certificate: Certificate) -> Check {
        if !self.listeners.borrow().is_empty() {
            return Ok(());
        }
        let bind = || Listener::bind(self.transport, certificate);
        let listeners = [bind()?, bind()?];
        let trusted = listeners.iter().filter(|_| certificate == Certificate::Trusted);
        let arguments = table! {
            transport: self.transport.name(),
            edges: listeners.each_ref().map(Listener::target),
            ca_file: self.ca_file.path().display().to_string(),
            certificate_hashes: Vec::from_iter(trusted.map(|listener| hex(&listener.certificate_hash()))),
            token: token(),
            user: USER,
        };
        self.listeners.replace(listeners.into());
        let id = self.start("open", arguments)?;
        // Frames stay unread, so that the case can script the handshake.
        let deadline = self.patience();
        while self.reply_to(id).is_none() {
            let line = net::block_until(deadline, self.adapter.borrow_mut().read());
            self.is_broken.set(line.is_none());
            self.record(Ready::Line(
                line.ok_or("timed out waiting for the adapter's reply to open")?,
            ))?;
        }
        self.result(id).map(drop)
    }

    /// Starts a command and returns its id. `group` and `channel` default to [`GROUP`] and [`CHANNEL`].
    pub fn start(&self, op: &str, mut arguments: Value) -> Check<u64> {
        self.open(Certificate::Trusted)?;
        for (field, default) in [("group", GROUP), ("channel", CHANNEL)] {
            if arguments[field].is_null() && !OPERATIONS_WITHOUT_CHANNEL.contains(&op) {
                arguments.set(field, default);
            }
        }
        let id = self.adapter.borrow_mut().send(arguments.clone().with("op", op));
        self.note(format_args!("adapter → {id} {op} {arguments}"));
        Ok(id)
    }

    /// Handles one input, or returns false at the deadline.
    pub(super) fn serve_one(&self, deadline: Instant) -> Check<bool> {
        self.open(Certificate::Trusted)?;
        if self.unserved.borrow().is_empty() {
            let Some(ready) = self.select(deadline) else {
                return Ok(false);
            };
            self.record(ready)?;
        }
        match self.unserved.borrow_mut().pop_front() {
            Some(request) if self.held_types.borrow().contains(&request.name) => {
                self.held.borrow_mut().push(request)
            }
            Some(request) => self.answer(&request),
            None => {}
        }
        // Input that is always ready must not keep the case alive.
        Ok(Instant::now() < self.deadline)
    }

    pub fn defaults(&self) -> RefMut<'_, Defaults> {
        self.defaults.borrow_mut()
    }

    /// Executes a request, and returns its default responses without sending them.
    pub fn execute(&self, request: &Request) -> Vec<Frame> {
        self.defaults()
            .respond(request, &mut self.peers.borrow_mut()[request.peer])
    }

    /// Sends the default responses.
    pub fn answer(&self, request: &Request) {
        for frame in self.execute(request) {
            match frame.name {
                "Deliver" if request.is("Subscribe") => self.send_to(request.peer, Stream::Bulk, &frame),
                "Deliver" => self.send_to(request.peer, stream_of(&frame), &frame),
                _ => self.reply(request, frame),
            }
        }
    }

    /// Sends a response with the request's id, on its connection.
    pub fn reply(&self, request: &Request, mut response: Frame) {
        if is_request(request) {
            response.set("request", request.u64("request"));
        }
        self.send_to(request.peer, Stream::Control, &response);
    }

    /// Sends a frame on the current connection, on the stream of §1.2.
    pub fn send(&self, frame: &Frame) {
        self.send_to(self.current(), stream_of(frame), frame);
    }

    pub fn send_to(&self, peer: usize, stream: Stream, frame: &Frame) {
        self.send_bytes(peer, stream, &frame.encode());
        self.record_sent(peer, frame);
    }

    /// Tracks a frame that was sent with [`Self::send_bytes`].
    pub fn record_sent(&self, peer: usize, frame: &Frame) {
        if self.peers.borrow_mut()[peer].sent(frame) {
            self.send_to(
                peer,
                Stream::Control,
                &frame!(Done {
                    request: frame["request"]
                }),
            );
        }
    }

    pub fn send_bytes(&self, peer: usize, stream: Stream, bytes: &[u8]) {
        self.log_sent(format_args!("connection {peer}"), stream, bytes);
        self.peers.borrow()[peer].connection.send(stream, bytes);
    }

    /// The index of the connection that the client has used last.
    pub fn current(&self) -> usize {
        self.current.get()
    }

    /// Closes the current connection normally, and forgets its unanswered requests.
    pub fn disconnect(&self) {
        self.close(0);
    }

    pub fn close(&self, code: u32) {
        let index = self.current();
        self.note(format_args!("connection {index} → close {code}"));
        let peer = &mut self.peers.borrow_mut()[index];
        peer.connection.close(code, "");
        peer.closed = Some(Close::lost("closed by the suite"));
        self.held.borrow_mut().retain(|request| request.peer != index);
        self.unserved.borrow_mut().retain(|request| request.peer != index);
    }

    fn check_declaration(&self) -> Check {
        let declaration = &self.adapter.borrow().declaration;
        let declares = |list: &str, item: &str| declaration.list(list).contains(&item.to_value());
        if !declares("transports", self.transport.name()) {
            return Err(Stop::OtherTransport);
        }
        match self
            .case
            .features
            .iter()
            .find(|feature| !declares("features", feature))
        {
            Some(feature) => Err(Stop::skip(format_args!(
                "the adapter lacks the feature {feature}"
            ))),
            None => Ok(()),
        }
    }

    fn close_client(&self) -> Check {
        if self.is_broken.get() {
            return Err("the adapter has broken its protocol".into());
        }
        if self.listeners.borrow().is_empty() {
            return Ok(());
        }
        self.release();
        self.call("close", table! {}).map(drop)
    }

    fn select(&self, deadline: Instant) -> Option<Ready> {
        let (peers, listeners) = (self.peers.borrow(), self.listeners.borrow());
        let mut adapter = self.adapter.borrow_mut();
        let mut sources = Vec::new();
        for (index, peer) in peers.iter().enumerate().filter(|(_, peer)| peer.closed.is_none()) {
            sources.push(
                peer.connection
                    .next()
                    .map(move |event| Ready::Peer(index, event))
                    .boxed_local(),
            );
        }
        for (index, listener) in listeners.iter().enumerate() {
            sources.push(
                listener
                    .next()
                    .map(move |accepted| Ready::Accepted(index, accepted))
                    .boxed_local(),
            );
        }
        sources.push(adapter.read().map(Ready::Line).boxed_local());
        net::block_until(deadline, select_all(sources)).map(|(ready, ..)| ready)
    }

    fn record(&self, ready: Ready) -> Check {
        let size = match &ready {
            Ready::Peer(_, Event::Frame(_, bytes)) | Ready::Line(Some(bytes)) => bytes.len(),
            _ => 0,
        };
        self.input_bytes.update(|total| total + size.max(INPUT_BYTES_MIN));
        if self.input_bytes.get() > INPUT_BYTES_MAX || self.peers.borrow().len() > CONNECTIONS_MAX {
            self.is_broken.set(true);
            return Err("the adapter floods the suite with lines, frames or connections".into());
        }
        match ready {
            Ready::Peer(index, event) => return self.record_event(index, event),
            Ready::Accepted(edge, Ok(connection)) => {
                let mut peers = self.peers.borrow_mut();
                self.note(format_args!("connection {} ← opened to edge {edge}", peers.len()));
                peers.push(Peer::new(
                    crate::proxy::interpose(connection, self.rewrite.as_ref()),
                    edge,
                ));
            }
            Ready::Accepted(edge, Err(reason)) => {
                self.note(format_args!("a handshake with edge {edge} failed: {reason}"));
                self.failed_handshakes.update(|count| count + 1);
            }
            Ready::Line(line) => {
                let line = self
                    .adapter
                    .borrow_mut()
                    .parse(line)
                    .inspect_err(|_| self.is_broken.set(true))?;
                self.note(format_args!("adapter ← {line}"));
                match line.u64("id") {
                    0 => self.lines.borrow_mut().push(line),
                    id => drop(self.replies.borrow_mut().insert(id, line)),
                }
            }
        }
        Ok(())
    }

    fn record_event(&self, index: usize, event: Event) -> Check {
        self.log_event(format_args!("connection {index}"), &event);
        let peer = &mut self.peers.borrow_mut()[index];
        match event {
            Event::Frame(stream, bytes) => {
                let frame = peer.receive(self, stream, &bytes)?;
                if is_request(&frame) || frame.is("Authenticate") {
                    self.current.set(index);
                }
                self.unserved.borrow_mut().extend(
                    split_resume(frame)
                        .into_iter()
                        .map(|frame| Request { frame, peer: index }),
                );
            }
            Event::Violation { clause, text } => return Err(Stop::fail(clause, text)),
            Event::Finished(Stream::Control) => peer.connection.close(0, ""),
            Event::Closed(close) => peer.closed = Some(close),
            Event::Opened(_) | Event::Finished(_) => {}
        }
        Ok(())
    }
}

/// The stream on which an edge sends a frame to a subscriber at the head.
pub fn stream_of(frame: &Frame) -> Stream {
    match frame.name {
        "Deliver" | "Skipped" | "Audience" | "Ended" => {
            Stream::Live((frame.u64("channel") % spec::limit("LIVE_LANES")) as u8)
        }
        "Signalled" => Stream::Volatile,
        _ => Stream::Control,
    }
}

fn split_resume(frame: Frame) -> Vec<Frame> {
    if !frame.is("Resume") {
        return vec![frame];
    }
    let subscribe = |place: &Value| Frame {
        name: "Subscribe",
        fields: ["request", "allow_skip", "audience"]
            .iter()
            .fold(place.clone(), |fields, name| fields.with(name, frame.get(name))),
    };
    frame.list("places").iter().map(subscribe).collect()
}

/// A well-formed token, for clients that read its claims. Its signature is not valid.
fn token() -> String {
    let now_s = now_ms() / 1_000;
    let claims =
        json!({"app": "conformance", "sub": USER, "iat": now_s, "exp": now_s + TOKEN_LIFETIME_MS / 1_000});
    let parts = [json!({"alg": "HS256", "kid": "none"}), claims, json!("unsigned")];
    parts
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".")
}
