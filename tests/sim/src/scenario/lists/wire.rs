//! A tap on a device's control stream. It records the list frames, and makes the SDK look like a released client to its edge.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use throng_protocol::frame;
use throng_protocol::message::Message;
use throng_transport::link::BiStream;
use throng_transport::{LinkClosed, ReadError, RecvHalf, SendHalf, WriteError};

use super::layout::{Channel, Style};
use crate::carrier::Tap;
use crate::net::{Network, Us};

const VALID: &str = "invariant: the SDK and the edge send valid frames";

/// The traffic of one device, across its connections.
#[derive(Debug)]
pub(super) struct Wire {
    net: Network,
    name: String,
    style: Style,
    pub record: Mutex<Record>,
}

#[derive(Debug, Default)]
pub(super) struct Record {
    pub connections: usize,
    /// The number of `ReadList` frames.
    pub requests: usize,
    /// Each `ListNews`, `ListRead` and `ListChanged`, with its time of arrival.
    pub updates: Vec<(Us, Message)>,
}

#[derive(Debug)]
struct Outgoing {
    wire: Arc<Wire>,
    half: Box<dyn SendHalf>,
    buffer: BytesMut,
    /// The frames of a cancelled write stay here for the next one.
    unsent: Vec<Bytes>,
}

#[derive(Debug)]
struct Incoming {
    wire: Arc<Wire>,
    half: Box<dyn RecvHalf>,
    buffer: BytesMut,
}

impl Wire {
    pub fn new(net: Network, name: String, style: Style) -> Self {
        Self {
            net,
            name,
            style,
            record: Mutex::default(),
        }
    }

    /// The time of the last `ListNews` with a channel's row. The updates of different shards arrive at different times.
    pub fn last_news_at(&self, channel: Channel) -> Option<Us> {
        let record = self.record.lock();
        let (group, id) = (channel.0.id(), channel.id());
        let mut updates = record.updates.iter();
        let last = updates.rfind(|(_, message)| matches!(message, Message::ListNews(news) if news.group == group && news.rows.iter().any(|row| row.channel == id)));
        last.map(|(at, _)| *at)
    }

    /// The frame as the edge gets it.
    fn send(&self, frame: &frame::Frame) -> Bytes {
        let Ok(Some(Message::ReadList(mut request))) = Message::decode(frame) else {
            return frame::encode(frame.kind, &frame.payload);
        };
        if self.style == Style::Released {
            (request.personal, request.inbox, request.only) = (false, false, Vec::new());
        }
        tracing::trace!("{} us: {} sends {request:?}", self.net.now(), self.name);
        self.record.lock().requests += 1;
        Message::ReadList(request).encode()
    }

    fn receive(&self, frame: &frame::Frame) {
        let now = self.net.now();
        match Message::decode_of_edge(frame).expect(VALID) {
            Some(Message::List(list)) => tracing::trace!("{now} us: {} receives {list:?}", self.name),
            Some(update @ (Message::ListNews(_) | Message::ListRead(_) | Message::ListChanged(_))) => {
                tracing::trace!("{now} us: {} receives {update:?}", self.name);
                self.record.lock().updates.push((now, update));
            }
            _ => {}
        }
    }
}

impl Tap for Wire {
    fn wrap(self: Arc<Self>, (send, recv): BiStream) -> BiStream {
        tracing::debug!("{} us: {} connects", self.net.now(), self.name);
        self.record.lock().connections += 1;
        let outgoing = Outgoing {
            wire: Arc::clone(&self),
            half: send,
            buffer: BytesMut::new(),
            unsent: Vec::new(),
        };
        let incoming = Incoming {
            wire: self,
            half: recv,
            buffer: BytesMut::new(),
        };
        (Box::new(outgoing), Box::new(incoming))
    }
}

impl SendHalf for Outgoing {
    fn write_all_chunks<'a>(&'a mut self, chunks: &'a mut [Bytes]) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            for chunk in chunks {
                self.buffer.extend_from_slice(&std::mem::take(chunk));
            }
            while let Some(frame) = frame::decode(&mut self.buffer).expect(VALID) {
                self.unsent.push(self.wire.send(&frame));
            }
            self.half.write_all_chunks(&mut self.unsent).await?;
            self.unsent.clear();
            Ok(())
        })
    }

    fn finish(&mut self) {
        self.half.finish();
    }

    fn reset(&mut self, code: u32) {
        self.half.reset(code);
    }

    fn set_priority(&mut self, priority: i32) {
        self.half.set_priority(priority);
    }

    fn stopped(&self) -> BoxFuture<'static, Result<Option<u32>, LinkClosed>> {
        self.half.stopped()
    }
}

impl RecvHalf for Incoming {
    fn read_chunk(&mut self, max: usize) -> BoxFuture<'_, Result<Option<Bytes>, ReadError>> {
        Box::pin(async move {
            let chunk = self.half.read_chunk(max).await?;
            self.buffer
                .extend_from_slice(chunk.as_deref().unwrap_or_default());
            while let Some(frame) = frame::decode(&mut self.buffer).expect(VALID) {
                self.wire.receive(&frame);
            }
            Ok(chunk)
        })
    }

    fn stop(&mut self, code: u32) {
        self.half.stop(code);
    }
}
