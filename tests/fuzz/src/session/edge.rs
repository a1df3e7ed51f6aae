//! The edge's side: its session state machine, and a fake request handler around it.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::message::{Done, Message, Place};
use throng_protocol::session::server::{ServerEvent, ServerRequest, ServerSession};

use super::model::{self, Cluster, ack, of_name, of_number, subscribed, welcome};

/// The entries per page: few, so that clients have to fetch several pages.
const PAGE: usize = 5;

/// The injected outcome of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Success,
    /// Refused with a retryable error.
    Retry,
    /// A send is stored, but the core's reply is lost, so the client gets a retryable error.
    Lost,
    /// Refused with a fatal error, unless the request is an unsubscribe.
    Fatal,
}

impl Outcome {
    fn of(luck: u8) -> Self {
        match luck % 16 {
            1 => Self::Retry,
            2 => Self::Lost,
            3 => Self::Fatal,
            _ => Self::Success,
        }
    }
}

/// One connection at the edge.
#[derive(Debug)]
pub struct Edge {
    pub machine: ServerSession,
    /// Requests that are not answered yet.
    pub waiting: Vec<ServerRequest>,
    /// The last entry handed to each subscription.
    pub cursors: BTreeMap<usize, u64>,
    /// Frames in flight on the control stream.
    pub control: VecDeque<Bytes>,
    /// Frames in flight on the delivery lanes.
    pub lanes: [VecDeque<Bytes>; 2],
    pub is_verifying: bool,
    /// The close code, once the state machine has closed the connection.
    pub closed: Option<Code>,
}

impl Edge {
    pub fn new(now_ms: u64) -> Self {
        Self {
            machine: ServerSession::new(now_ms, "edge"),
            waiting: Vec::new(),
            cursors: BTreeMap::new(),
            control: VecDeque::new(),
            lanes: Default::default(),
            is_verifying: false,
            closed: None,
        }
    }

    /// Drains the state machine's events and output. If `honest`, also asserts that the client follows the protocol.
    pub fn drain(&mut self, honest: bool) {
        while let Some(event) = self.machine.poll_event() {
            assert!(self.closed.is_none(), "an event after the end: {event:?}");
            match event {
                ServerEvent::Authenticate { .. } => {
                    assert!(!self.is_verifying, "two tokens are being verified");
                    self.is_verifying = true;
                }
                ServerEvent::Request(request) => {
                    let id = request.request();
                    assert!(id != 0 && self.waiting.iter().all(|other| other.request() != id));
                    if honest {
                        self.check_one_send_per_channel(&request);
                    }
                    self.waiting.push(request);
                }
                ServerEvent::ClientAck(_) => {}
                ServerEvent::Close { code, reason } => {
                    let benign = [
                        Code::Timeout,
                        Code::TokenExpired,
                        Code::Draining,
                        Code::Unavailable,
                    ];
                    assert!(
                        !honest || benign.contains(&code),
                        "an honest client is blamed: {reason}"
                    );
                    self.closed = Some(code);
                }
            }
        }
        while let Some(frame) = self.machine.poll_transmit() {
            self.control.push_back(frame);
        }
        let waiting = if self.closed.is_some() {
            0
        } else {
            self.waiting.len()
        };
        assert_eq!(self.machine.requests_in_flight(), waiting);
        assert_eq!(self.machine.is_closed(), self.closed.is_some());
    }

    /// Asserts that the client has at most one send per channel in flight.
    fn check_one_send_per_channel(&self, request: &ServerRequest) {
        let ServerRequest::Send(send) = request else {
            return;
        };
        let other = self
            .waiting
            .iter()
            .find(|other| matches!(other, ServerRequest::Send(other) if other.channel == send.channel));
        assert!(other.is_none(), "two sends of one channel are in flight");
    }

    pub fn verify_token(&mut self, now_ms: u64, good: bool) {
        if std::mem::take(&mut self.is_verifying) {
            match good {
                true => self.machine.authenticated(now_ms, welcome(now_ms)),
                false => self.machine.refuse(Code::Unavailable, "later"),
            }
        }
    }

    /// Answers one of the pending requests.
    pub fn answer(&mut self, cluster: &mut Cluster, which: u8, luck: u8) {
        if self.waiting.is_empty() || self.closed.is_some() {
            return;
        }
        let request = self.waiting.remove(usize::from(which) % self.waiting.len());
        let id = request.request();
        if let ServerRequest::Resume(resume) = request {
            for (place, luck) in resume.places.iter().zip(luck..=u8::MAX) {
                let begun = self.begin(cluster, id, place, Outcome::of(luck));
                self.reply(id, begun);
            }
            return self.machine.respond(&Done { request: id }.into());
        }
        let answer = self.execute(cluster, request, Outcome::of(luck));
        self.reply(id, answer);
    }

    fn reply(&mut self, request: u64, answer: Result<Message, Code>) {
        match answer {
            Ok(message) => self.machine.respond(&message),
            Err(code) => self.machine.error(request, code, "so it is", 0),
        }
    }

    fn execute(
        &mut self,
        cluster: &mut Cluster,
        request: ServerRequest,
        luck: Outcome,
    ) -> Result<Message, Code> {
        let id = request.request();
        match (luck, &request) {
            (Outcome::Retry, _) => return Err(Code::Unavailable),
            (Outcome::Fatal, ServerRequest::Unsubscribe(_)) => {}
            (Outcome::Fatal, _) => return Err(Code::NotMember),
            _ => {}
        }
        match request {
            ServerRequest::Send(send) => {
                let channel = of_name(&send.channel).ok_or(Code::ChannelUnknown)?;
                let (seq, repeat) = cluster.store(channel, send.client_message_id.0);
                match luck {
                    Outcome::Lost => Err(Code::Unavailable),
                    _ => Ok(ack(id, channel, seq, repeat).into()),
                }
            }
            ServerRequest::Subscribe(m) => {
                let channel = of_name(&m.channel).ok_or(Code::ChannelUnknown)?;
                self.subscribe(cluster, id, channel, cluster.begin(channel, m.position))
            }
            ServerRequest::Unsubscribe(m) => {
                let channel = of_number(m.channel).ok_or(Code::NotSubscribed)?;
                match self.cursors.remove(&channel) {
                    Some(_) => Ok(Done { request: id }.into()),
                    None => Err(Code::NotSubscribed),
                }
            }
            ServerRequest::Sync(m) => {
                let channel = of_name(&m.channel).ok_or(Code::ChannelUnknown)?;
                let entries = cluster.entries(channel, m.position.seq.0, PAGE);
                Ok(cluster.page(id, channel, m.position.seq.0, entries).into())
            }
            ServerRequest::History(m) => {
                let channel = of_name(&m.channel).ok_or(Code::ChannelUnknown)?;
                let anchor = m.anchor.0;
                let entries = match m.direction {
                    throng_protocol::message::Direction::After => cluster.entries(channel, anchor, PAGE),
                    throng_protocol::message::Direction::Before => cluster.before(channel, anchor, PAGE),
                };
                Ok(cluster.page(id, channel, anchor, entries).into())
            }
            _ => Ok(Done { request: id }.into()),
        }
    }

    fn begin(&mut self, cluster: &Cluster, id: u64, place: &Place, luck: Outcome) -> Result<Message, Code> {
        let channel = of_name(&place.channel).ok_or(Code::ChannelUnknown)?;
        match luck {
            Outcome::Retry | Outcome::Lost => Err(Code::Unavailable),
            Outcome::Fatal => Err(Code::NotMember),
            Outcome::Success => self.subscribe(cluster, id, channel, cluster.begin(channel, place.position)),
        }
    }

    fn subscribe(
        &mut self,
        cluster: &Cluster,
        id: u64,
        channel: usize,
        begun: (u64, throng_protocol::message::Start),
    ) -> Result<Message, Code> {
        self.cursors.insert(channel, begun.0);
        Ok(subscribed(id, channel, begun, cluster.head(channel)).into())
    }

    /// Delivers a subscription's next entries. Depending on `luck`, it repeats earlier ones, or loses or skips the new ones.
    pub fn deliver(&mut self, cluster: &Cluster, channel: usize, count: u8, luck: u8) {
        if self.closed.is_some() {
            return;
        }
        let Some(&cursor) = self.cursors.get(&channel) else {
            return;
        };
        let from = if luck % 8 == 1 {
            cursor.saturating_sub(2)
        } else {
            cursor
        };
        let entries = cluster.entries(channel, from, usize::from(count));
        let Some(last) = entries.last().map(|entry| entry.seq.0) else {
            return;
        };
        self.cursors.insert(channel, last.max(cursor));
        // The skip is sent even if the subscription does not allow skips, like a frame left over from an earlier subscription.
        if luck % 32 >= 26 {
            let frame = Message::from(model::skipped(channel, from, last)).encode();
            self.lanes[usize::from(luck & 1)].push_back(frame);
            self.lanes[0].push_back(Message::from(model::audience(channel, last)).encode());
        } else if luck % 16 != 2 {
            let frame = Message::from(model::deliver(channel, from, entries)).encode();
            self.lanes[usize::from(luck & 1)].push_back(frame);
        }
    }
}
