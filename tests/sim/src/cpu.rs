//! A core node's finite service rate: a single-server queue in front of its request lanes.
//!
//! Each request occupies the server for a fixed time before the node can read it, and the lanes take turns. The backlog therefore stays in
//! the streams, where the node cannot see it, as with a starved process or a slow link. A request costs the same if the node then refuses
//! or drops it, and if it is part of a batch. Raft, feeds and presence are free.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use throng_protocol::cluster::{CORE_LANES, FEED_LANE, PRESENCE_LANE};
use throng_transport::cluster::CONTROL_LANE;
use throng_transport::link::BiStream;
use throng_transport::rpc::requests_of;
use throng_transport::{ReadError, RecvHalf};
use tokio::time::{Instant, sleep_until};

use crate::carrier::Tap;

/// The size of a frame's length prefix.
const LENGTH_BYTES: usize = 4;

/// Infinitely fast by default.
#[derive(Debug, Default)]
pub(crate) struct Cpu(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    service_time: Duration,
    busy_until: Option<Instant>,
    marker: Option<&'static [u8]>,
    marked: usize,
}

impl Cpu {
    /// Sets the time per request. Timers have no finer resolution than milliseconds.
    pub fn set_service_ms(&self, ms: u64) {
        self.0.lock().service_time = Duration::from_millis(ms);
    }

    /// Drops the work of the previous process, whose instants belong to another clock.
    pub fn reset(&self) {
        self.0.lock().busy_until = None;
    }

    /// Starts counting the requests that contain `marker`.
    pub fn count_marked(&self, marker: &'static [u8]) {
        self.0.lock().marker = Some(marker);
    }

    pub fn marked(&self) -> usize {
        self.0.lock().marked
    }

    /// Queues a request, and returns the end of its service.
    fn enqueue(&self, request: &[u8]) -> Instant {
        let (mut state, now) = (self.0.lock(), Instant::now());
        if let Some(marker) = state.marker {
            state.marked += usize::from(request.windows(marker.len()).any(|bytes| bytes == marker));
        }
        let end = state.busy_until.unwrap_or(now).max(now) + state.service_time;
        *state.busy_until.insert(end)
    }
}

impl Tap for Cpu {
    fn wrap_accepted(self: Arc<Self>, (send, stream): BiStream) -> BiStream {
        let lane = Lane {
            cpu: self,
            stream,
            kind: None,
            unread: BytesMut::new(),
            in_service: None,
            unserved: Default::default(),
        };
        (send, Box::new(lane))
    }
}

/// The receiving half of a lane: a byte with its kind, and then frames. All state is in fields, because reads get cancelled.
#[derive(Debug)]
struct Lane {
    cpu: Arc<Cpu>,
    stream: Box<dyn RecvHalf>,
    kind: Option<u8>,
    unread: BytesMut,
    /// The rest of the current frame, and the end of the service of its current request.
    in_service: Option<(Bytes, Instant)>,
    /// The frame's later requests. It becomes readable once each has had a turn.
    unserved: std::vec::IntoIter<Bytes>,
}

impl Lane {
    async fn read_request(&mut self, max: usize) -> Result<Option<Bytes>, ReadError> {
        loop {
            if let Some((frame, end)) = self.in_service.as_mut().filter(|(frame, _)| !frame.is_empty()) {
                if *end > Instant::now() {
                    sleep_until(*end).await;
                }
                if let Some(request) = self.unserved.next() {
                    *end = self.cpu.enqueue(&request);
                    continue;
                }
                return Ok(Some(frame.split_to(max.min(frame.len()))));
            }
            let prefix = self.unread.first_chunk::<LENGTH_BYTES>();
            let length = prefix.map(|prefix| LENGTH_BYTES + u32::from_be_bytes(*prefix) as usize);
            if let Some(length) = length.filter(|length| *length <= self.unread.len()) {
                let frame = self.unread.split_to(length).freeze();
                self.unserved = requests_of(frame.slice(LENGTH_BYTES..)).into_iter();
                self.in_service = Some((frame, Instant::now()));
            } else if !self.stream.read(&mut self.unread, max).await? {
                return Ok(None);
            }
        }
    }
}

impl RecvHalf for Lane {
    fn read_chunk(&mut self, max: usize) -> BoxFuture<'_, Result<Option<Bytes>, ReadError>> {
        match self.kind {
            Some(CONTROL_LANE | FEED_LANE | PRESENCE_LANE | CORE_LANES..) => self.stream.read_chunk(max),
            Some(_) => Box::pin(self.read_request(max)),
            None => Box::pin(async move {
                let byte = self.stream.read_chunk(1).await?;
                self.kind = byte.as_ref().and_then(|byte| byte.first().copied());
                Ok(byte)
            }),
        }
    }

    fn stop(&mut self, code: u32) {
        self.stream.stop(code);
    }
}
