//! A tap on the lanes and datagrams that a device receives. It records their frames, and can stop reading the lanes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use throng_protocol::frame;
use throng_protocol::message::Message;
use throng_transport::{ReadError, RecvHalf};
use tokio::sync::watch;

use crate::carrier::Tap;
use crate::net::{Network, Us};

const VALID: &str = "invariant: the edge sends valid frames";

/// The traffic of one device, across its connections.
#[derive(Debug)]
pub(super) struct Wire {
    net: Network,
    name: String,
    lanes: AtomicUsize,
    /// While it is set, the device reads only its control stream and datagrams.
    pub stalled: watch::Sender<bool>,
    pub received: Mutex<Vec<Received>>,
}

#[derive(Debug)]
pub(super) struct Received {
    pub at: Us,
    /// The ordinal of the stream; `None` for a datagram.
    pub lane: Option<usize>,
    pub message: Message,
}

#[derive(Debug)]
struct Lane {
    wire: Arc<Wire>,
    ordinal: usize,
    half: Box<dyn RecvHalf>,
    /// `None` before the byte with the stream's kind.
    buffer: Option<BytesMut>,
}

impl Wire {
    pub fn new(net: Network, name: String) -> Self {
        Self {
            net,
            name,
            lanes: AtomicUsize::new(0),
            stalled: watch::Sender::new(false),
            received: Mutex::default(),
        }
    }

    /// Records the complete frames in `buffer`, and removes them.
    fn record(&self, lane: Option<usize>, buffer: &mut BytesMut) {
        while let Some(frame) = frame::decode(buffer).expect(VALID) {
            let (at, message) = (self.net.now(), Message::decode_of_edge(&frame).expect(VALID));
            tracing::trace!("{at} us: {} receives on {lane:?} {message:?}", self.name);
            let received = message.map(|message| Received { at, lane, message });
            self.received.lock().extend(received);
        }
    }
}

impl Tap for Wire {
    fn wrap_lane(self: Arc<Self>, half: Box<dyn RecvHalf>) -> Box<dyn RecvHalf> {
        Box::new(Lane {
            ordinal: self.lanes.fetch_add(1, Ordering::Relaxed),
            wire: self,
            half,
            buffer: None,
        })
    }

    fn see_datagram(&self, datagram: &Bytes) {
        self.record(None, &mut BytesMut::from(&datagram[..]));
    }
}

impl RecvHalf for Lane {
    fn read_chunk(&mut self, max: usize) -> BoxFuture<'_, Result<Option<Bytes>, ReadError>> {
        Box::pin(async move {
            // It cannot fail: the wire holds the sender.
            let _ = self.wire.stalled.subscribe().wait_for(|stalled| !stalled).await;
            let chunk = self.half.read_chunk(max).await?;
            let bytes = chunk.as_deref().unwrap_or_default();
            match &mut self.buffer {
                Some(buffer) => buffer.extend_from_slice(bytes),
                None => self.buffer = bytes.get(1..).map(BytesMut::from),
            }
            if let Some(buffer) = &mut self.buffer {
                self.wire.record(Some(self.ordinal), buffer);
            }
            Ok(chunk)
        })
    }

    fn stop(&mut self, code: u32) {
        self.half.stop(code);
    }
}
