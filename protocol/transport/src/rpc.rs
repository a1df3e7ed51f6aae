//! RPC over a lane: pipelined and bounded, with responses in any order.
//!
//! A request is `u64 correlation (big endian) · payload`, and its response is `u64 correlation · u8 status ·
//! payload`. Nothing is retried. Losing the lane fails every pending call, and the caller must determine
//! whether a request took effect.

pub(crate) mod batch;

use std::fmt;
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use throng_protocol::cluster::NEWEST_VERSION;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::{self, JoinError, JoinSet};
use tokio::time::Instant;

use self::batch::{Batches, Call, Joint};
use crate::cluster::Chunks;
use crate::cluster::{LaneReadError, LaneReader, LaneWriteError, LaneWriter};
use crate::settings::CLUSTER_FRAME_BYTES_MAX;

/// The maximum number of calls in flight per client; further ones queue. Bounds the backlog that a slow peer causes.
pub const RPC_IN_FLIGHT_MAX: usize = 4_096;
/// Capacity of the writer's queue, which it drains in batches.
const QUEUE_MAX: usize = 1_024;
/// A batch is written once it reaches this size, even if more is queued.
const BATCH_BYTES: usize = 1024 * 1024;
/// A server yields after starting this many handlers, so that other lanes do not wait in the run queue behind a whole burst.
const STARTS_PER_POLL: usize = 128;
/// Bytes of a correlation id.
const ID_BYTES: usize = 8;
/// The longest [`Header`]: a correlation id and a deadline.
const HEADER_BYTES_MAX: usize = ID_BYTES + 10;
/// Response status: the handler's payload follows.
const STATUS_OK: u8 = 0;
/// Response status: the handler panicked or its payload is too large.
const STATUS_FAILED: u8 = 1;
/// Largest payload of a request or a response.
pub const RPC_PAYLOAD_BYTES_MAX: usize = CLUSTER_FRAME_BYTES_MAX - ID_BYTES - 1;

/// Why a call got no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// The lane or its connection ended; the request may have been executed.
    #[error("the connection was lost")]
    Lost,
    /// No response in time; the request may have been executed.
    #[error("the request timed out")]
    Timeout,
    /// The peer's handler panicked, or its response exceeds [`RPC_PAYLOAD_BYTES_MAX`].
    #[error("the peer failed to handle the request; see its log")]
    Failed,
    /// The request is over [`RPC_PAYLOAD_BYTES_MAX`]; nothing was sent.
    #[error("a request of {0} bytes is over the limit of {RPC_PAYLOAD_BYTES_MAX}")]
    TooLarge(usize),
}

/// The fields before a payload, kept apart so that adding one does not copy the payload.
#[derive(Clone, Copy, Default)]
pub(crate) struct Header {
    /// Filled from the end.
    buffer: [u8; HEADER_BYTES_MAX],
    length: usize,
}

impl Header {
    pub fn prepend<const N: usize>(mut self, field: [u8; N]) -> Self {
        self.length += N;
        self.buffer[HEADER_BYTES_MAX - self.length..][..N].copy_from_slice(&field);
        self
    }

    pub fn bytes(&self) -> &[u8] {
        &self.buffer[HEADER_BYTES_MAX - self.length..]
    }
}

/// The calling end of a lane. Clones share it.
#[derive(Clone)]
pub struct RpcClient {
    shared: Arc<Shared>,
    version: u16,
    /// Aborts the reader and the writer when the last clone is dropped.
    _tasks: Arc<JoinSet<()>>,
}

impl fmt::Debug for RpcClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RpcClient")
            .field("is_lost", &self.is_lost())
            .finish_non_exhaustive()
    }
}

/// Pending calls by correlation id.
type PendingCalls = FxHashMap<u64, Waiter>;

/// Sees a response before its caller, and also if the caller has given up.
pub(crate) type ResponseHook = Box<dyn FnOnce(&mut Bytes) + Send>;

struct Waiter {
    caller: oneshot::Sender<Result<Bytes, RpcError>>,
    hook: Option<ResponseHook>,
    _permit: OwnedSemaphorePermit,
}

/// A request that waits for the writer: its id, its header, its payload, and the key of the batch that it may join.
type Queued = (u64, Header, Bytes, Option<u32>);

struct Shared {
    queue: mpsc::Sender<Queued>,
    permits: Arc<Semaphore>,
    opened: Instant,
    next: AtomicU64,
    /// `None` once the lane is lost.
    waiting: Mutex<Option<PendingCalls>>,
}

impl Shared {
    fn mark_lost(&self) {
        // Dropping the senders wakes every caller.
        self.waiting.lock().take();
        self.permits.close();
    }

    fn remove(&self, id: u64) -> Option<Waiter> {
        self.waiting.lock().as_mut()?.remove(&id)
    }
}

impl RpcClient {
    /// Spawns the lane's reader and writer tasks, which end at the latest when the last clone is dropped. Must be called inside a
    /// tokio runtime.
    pub fn new(writer: LaneWriter, reader: LaneReader) -> Self {
        let (queue, queued) = mpsc::channel(QUEUE_MAX);
        let shared = Arc::new(Shared {
            queue,
            permits: Arc::new(Semaphore::new(RPC_IN_FLIGHT_MAX)),
            opened: Instant::now(),
            next: AtomicU64::new(0),
            waiting: Mutex::new(Some(FxHashMap::default())),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(write_requests(shared.clone(), writer, queued));
        tasks.spawn(read_responses(shared.clone(), reader));
        Self {
            shared,
            version: NEWEST_VERSION,
            _tasks: Arc::new(tasks),
        }
    }

    /// Sets the wire version that the lane's connection has negotiated.
    #[must_use]
    pub fn with_version(self, version: u16) -> Self {
        Self { version, ..self }
    }

    /// The wire version from [`Self::with_version`]; the newest by default.
    pub fn version(&self) -> u16 {
        self.version
    }

    /// Sends a request and waits for its response. Calls beyond [`RPC_IN_FLIGHT_MAX`] queue, within the
    /// same timeout. Cancel-safe: the response to an abandoned call is discarded.
    pub async fn call(&self, payload: Bytes, timeout: Duration) -> Result<Bytes, RpcError> {
        match tokio::time::timeout(timeout, self.call_until_dropped(payload)).await {
            Ok(result) => result,
            Err(_) => Err(RpcError::Timeout),
        }
    }

    /// Like [`Self::call`], for callers that enforce their own timeout.
    pub async fn call_until_dropped(&self, payload: Bytes) -> Result<Bytes, RpcError> {
        self.send(payload).await?.response().await
    }

    /// Queues a request. Cancel-safe.
    pub async fn send(&self, payload: Bytes) -> Result<PendingCall, RpcError> {
        self.send_with(Header::default(), payload, None, None).await
    }

    pub(crate) async fn send_with(
        &self,
        header: Header,
        payload: Bytes,
        batch: Option<u32>,
        hook: Option<ResponseHook>,
    ) -> Result<PendingCall, RpcError> {
        let bytes = header.length + payload.len();
        if bytes > RPC_PAYLOAD_BYTES_MAX {
            return Err(RpcError::TooLarge(bytes));
        }
        let shared = &self.shared;
        let permit = Arc::clone(&shared.permits).acquire_owned().await;
        let _permit = permit.map_err(|_| RpcError::Lost)?;
        let slot = shared.queue.reserve().await.map_err(|_| RpcError::Lost)?;
        let id = shared.next.fetch_add(1, Ordering::Relaxed);
        let (caller, response) = oneshot::channel();
        let cleanup_id = hook.is_none().then_some(id);
        let waiter = Waiter {
            caller,
            hook,
            _permit,
        };
        shared
            .waiting
            .lock()
            .as_mut()
            .ok_or(RpcError::Lost)?
            .insert(id, waiter);
        let batch = batch.filter(|_| bytes <= batch::PAYLOAD_BYTES_MAX);
        slot.send((id, header, payload, batch));
        Ok(PendingCall {
            client: self.clone(),
            response,
            cleanup_id,
        })
    }

    pub(crate) fn opened(&self) -> Instant {
        self.shared.opened
    }

    /// Whether the lane is lost: every further call fails.
    pub fn is_lost(&self) -> bool {
        self.shared.permits.is_closed()
    }
}

/// A request that has been queued. Dropping it discards the response.
#[derive(Debug)]
pub struct PendingCall {
    client: RpcClient,
    response: oneshot::Receiver<Result<Bytes, RpcError>>,
    /// The entry to remove on drop. One with a hook stays until its response.
    cleanup_id: Option<u64>,
}

impl PendingCall {
    /// Waits for the response. Cancel-safe, but not to be called again after it has returned.
    pub async fn response(&mut self) -> Result<Bytes, RpcError> {
        let response = (&mut self.response).await;
        self.cleanup_id = None;
        response.unwrap_or(Err(RpcError::Lost))
    }

    /// The wire version of the response.
    pub fn version(&self) -> u16 {
        self.client.version
    }
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        if let Some(id) = self.cleanup_id {
            self.client.shared.remove(id);
        }
    }
}

/// Yields to this thread's ready tasks. tokio's `yield_now` would also poll the IO driver, at the cost of a system call per
/// request and per response.
async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

async fn write_requests(shared: Arc<Shared>, mut writer: LaneWriter, mut queued: mpsc::Receiver<Queued>) {
    while let Some(first) = queued.recv().await {
        // Let other ready callers enqueue first, so that their requests share the packet.
        yield_now().await;
        let mut chunks = Chunks::default();
        let mut push = |(header, payload): (Header, Bytes)| {
            let pushed = chunks.push(header.bytes(), &payload);
            pushed.expect("invariant: `send_with` has checked the size");
        };
        let mut batches = Batches::default();
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some((id, header, payload, batch)) = next {
            // Skip requests whose callers have given up.
            let is_awaited = shared
                .waiting
                .lock()
                .as_ref()
                .and_then(|waiting| waiting.get(&id))
                .is_some_and(|waiter| !waiter.caller.is_closed());
            if is_awaited {
                bytes += payload.len();
                let header = header.prepend(id.to_be_bytes());
                match batch {
                    Some(key) => batches.add(key, header, payload).into_iter().for_each(&mut push),
                    None => push((header, payload)),
                }
            } else {
                shared.remove(id);
            }
            next = if bytes < BATCH_BYTES {
                queued.try_recv().ok()
            } else {
                None
            };
        }
        batches.finish().for_each(push);
        if writer.write_chunks(chunks).await.is_err() {
            break;
        }
    }
    shared.mark_lost();
}

async fn read_responses(shared: Arc<Shared>, mut reader: LaneReader) {
    while let Ok(Some(mut frame)) = reader.next().await {
        if frame.len() <= ID_BYTES {
            tracing::warn!(
                bytes = frame.len(),
                "closing the lane: a response has no correlation id and status"
            );
            break;
        }
        let id = frame.get_u64();
        let status = frame.get_u8();
        // If the id has no entry, the caller has given up, and the response is dropped.
        let Some(waiter) = shared.remove(id) else { continue };
        if let (STATUS_OK, Some(hook)) = (status, waiter.hook) {
            hook(&mut frame);
        }
        let _ = waiter
            .caller
            .send((status == STATUS_OK).then_some(frame).ok_or(RpcError::Failed));
    }
    shared.mark_lost();
}

/// The requests in a frame of a calling lane, for tests.
#[doc(hidden)]
pub fn requests_of(mut frame: Bytes) -> Vec<Bytes> {
    let batch = (frame.try_get_u64() == Ok(batch::MARKER)).then(|| batch::split(frame.clone()));
    batch.flatten().map_or(vec![frame], |calls| {
        calls.into_iter().map(|(_, request)| request).collect()
    })
}

/// Why serving a lane ended before the caller finished it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ServeError {
    /// No further request could be read.
    #[error(transparent)]
    Read(#[from] LaneReadError),
    /// A response could not be written.
    #[error(transparent)]
    Write(#[from] LaneWriteError),
    /// A request without a correlation id, or a malformed batch.
    #[error("a frame of {0} bytes is neither a request with a correlation id nor a valid batch")]
    Malformed(usize),
}

/// Serves a lane's requests until the client finishes it. At most `max_concurrent` handlers run at once,
/// each in a task; further requests stay unread, which applies backpressure. Handlers are cancelled
/// when the lane fails or this future is dropped. If a handler panics, its caller gets
/// [`RpcError::Failed`].
pub async fn serve_rpc<H, F>(
    writer: LaneWriter,
    reader: LaneReader,
    handler: H,
    max_concurrent: usize,
) -> Result<(), ServeError>
where
    H: Fn(Bytes) -> F,
    F: Future<Output = Bytes> + Send + 'static,
{
    let handler = move |request| handler(request).map(|response| (Header::default(), response));
    serve_with_headers(writer, reader, handler, &|_| None, max_concurrent).await
}

/// `join` removes those requests from a batch that it handles together.
pub(crate) async fn serve_with_headers<H, F>(
    mut writer: LaneWriter,
    mut reader: LaneReader,
    handler: H,
    join: &(dyn Fn(&mut Vec<Call>) -> Option<Joint> + Sync),
    max_concurrent: usize,
) -> Result<(), ServeError>
where
    H: Fn(Bytes) -> F,
    F: Future<Output = (Header, Bytes)> + Send + 'static,
{
    let mut running = Running::default();
    let mut reading = true;
    let mut started = 0;
    loop {
        tokio::select! {
            frame = reader.next(), if reading && running.calls < max_concurrent.max(1) => match frame? {
                Some(mut frame) if frame.len() >= ID_BYTES => {
                    let id = frame.get_u64();
                    if id == batch::MARKER {
                        let malformed = ServeError::Malformed(frame.len());
                        let mut calls = batch::split(frame).ok_or(malformed)?;
                        started += calls.len();
                        if let Some(Joint { ids, responses }) = join(&mut calls) {
                            running.start(PerCall::Many(ids), responses.map(PerCall::Many));
                        }
                        for (id, request) in calls {
                            running.start(PerCall::One(id), handler(request).map(PerCall::One));
                        }
                    } else {
                        running.start(PerCall::One(id), handler(frame).map(PerCall::One));
                        started += 1;
                    }
                    if started >= STARTS_PER_POLL {
                        started = 0;
                        yield_now().await;
                    }
                }
                Some(frame) => return Err(ServeError::Malformed(frame.len())),
                None => reading = false,
            },
            Some(first) = running.tasks.join_next_with_id() => {
                started = 0;
                // Let other ready handlers finish first, so that their responses share the packet.
                yield_now().await;
                let mut chunks = Chunks::default();
                let (mut bytes, mut next) = (0, Some(first));
                while let Some(done) = next {
                    bytes += running.push_responses(done, &mut chunks)?;
                    next = if bytes < BATCH_BYTES { running.tasks.try_join_next_with_id() } else { None };
                }
                writer.write_chunks(chunks).await?;
            }
            else => {
                writer.finish();
                return Ok(());
            }
        }
    }
}

/// One value for each call that a task handles.
enum PerCall<T> {
    One(T),
    Many(Vec<T>),
}

impl<T> PerCall<T> {
    fn as_slice(&self) -> &[T] {
        match self {
            Self::One(value) => std::slice::from_ref(value),
            Self::Many(values) => values,
        }
    }
}

type Responses = PerCall<(Header, Bytes)>;

/// The running handlers.
#[derive(Default)]
struct Running {
    tasks: JoinSet<Responses>,
    /// The correlation ids of each task, kept here because a task that panics returns nothing.
    ids: FxHashMap<task::Id, PerCall<u64>>,
    /// The number of those ids.
    calls: usize,
}

impl Running {
    fn start(&mut self, ids: PerCall<u64>, responses: impl Future<Output = Responses> + Send + 'static) {
        let task = self.tasks.spawn(responses);
        self.calls += ids.as_slice().len();
        self.ids.insert(task.id(), ids);
    }

    /// Appends the responses of a finished task to a write, and returns the size of their payloads.
    fn push_responses(
        &mut self,
        done: Result<(task::Id, Responses), JoinError>,
        chunks: &mut Chunks,
    ) -> Result<usize, LaneWriteError> {
        let (task, responses) = match &done {
            Ok((task, responses)) => (*task, responses.as_slice()),
            Err(error) => (error.id(), &[][..]),
        };
        let Some(ids) = self.ids.remove(&task) else {
            return Ok(0);
        };
        self.calls -= ids.as_slice().len();
        let mut bytes = 0;
        for (index, id) in ids.as_slice().iter().enumerate() {
            let response = responses
                .get(index)
                .filter(|(header, payload)| header.length + payload.len() <= RPC_PAYLOAD_BYTES_MAX);
            let failed = (Header::default(), Bytes::new());
            let (status, (header, payload)) =
                response.map_or((STATUS_FAILED, &failed), |response| (STATUS_OK, response));
            if status == STATUS_FAILED {
                let panic = done.as_ref().err().map(tracing::field::display);
                tracing::error!(
                    reason = panic,
                    "a request handler panicked or returned an oversized response"
                );
            }
            chunks.push(
                header.prepend([status]).prepend(id.to_be_bytes()).bytes(),
                payload,
            )?;
            bytes += payload.len();
        }
        Ok(bytes)
    }
}
