//! Per-session flow control under memory pressure, for all transports.
//!
//! A transport drops a frame when the client has acknowledged it (QUIC) or the socket has taken it (WebSocket). A guard on the last frame
//! of a write therefore reports when the whole write has left the send buffer.

use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use throng_fanout::{footprint, guarded};
use throng_protocol::code::Code;
use throng_transport::Link;
use tokio::sync::{Mutex, Notify};
use tokio::time::timeout;

use super::{Memory, Pressure};
use crate::limits::{SEND_WINDOW_POLL, STALLED_SWEEPS};

/// A send buffer's entry for a shared frame: 32 bytes, in a queue that doubles as it grows.
const HANDLE_BYTES: usize = 48;

/// Without pressure, handles are charged in batches of this size, because a charge costs an allocation.
const HANDLES_PER_CHARGE: usize = 32;

/// Smaller private writes, such as an ack or a pong, are not charged: a client gets them only for its own requests.
const PRIVATE_BYTES_MIN: usize = 128;

/// Charges one connection's writes to the budget.
#[derive(Debug)]
pub(crate) struct SendWindow {
    memory: Arc<Memory>,
    link: Weak<dyn Link>,
    /// Frames written since the last charge. A lost update only delays a charge.
    handles: AtomicUsize,
    /// Allocated under pressure.
    account: OnceLock<Arc<Account>>,
}

/// The bytes that were written to a connection under pressure, and are still in its send buffer.
#[derive(Debug)]
pub(super) struct Account {
    link: Weak<dyn Link>,
    bytes: AtomicUsize,
    /// Sweeps since a write last left the buffer.
    sweeps: AtomicU32,
    released: Notify,
    /// Makes the connection's streams wait in FIFO order, so that a hot channel starves no other.
    turn: Mutex<()>,
}

/// One write's part of an [`Account`].
struct Hold(Arc<Account>, usize);

impl SendWindow {
    pub fn new(memory: &Arc<Memory>, link: &Arc<dyn Link>) -> Self {
        Self {
            memory: Arc::clone(memory),
            link: Arc::downgrade(link),
            handles: AtomicUsize::new(0),
            account: OnceLock::new(),
        }
    }

    /// Whether the session may take further frames.
    pub fn is_open(&self) -> bool {
        self.account.get().map_or(0, |account| account.bytes()) < footprint(0, self.memory.window())
    }

    /// Waits until the window is open, or the connection has ended.
    pub async fn opened(&self) {
        if self.memory.pressure() == Pressure::Calm {
            return;
        }
        let account = self.account();
        let _turn = account.turn.lock().await;
        while !self.is_open() && account.open_link().is_some() {
            let poll = SEND_WINDOW_POLL.mul_f64(0.5 + rand::random::<f64>());
            let _ = timeout(poll, account.released.notified()).await;
        }
    }

    /// Accounts for a write of a ring's frames, which the meter counts already.
    pub fn charge_shared(&self, frames: &mut [Bytes]) {
        self.charge(frames, 0);
    }

    /// Accounts for a write of frames that were encoded for this session.
    pub fn charge_private(&self, frames: &mut [Bytes]) {
        match frames.iter().map(Bytes::len).sum() {
            ..PRIVATE_BYTES_MIN => {}
            bytes => self.charge(frames, footprint(frames.len(), bytes)),
        }
    }

    fn charge(&self, frames: &mut [Bytes], private: usize) {
        let handles = self.handles.load(Ordering::Relaxed) + frames.len();
        let is_calm = self.memory.pressure() == Pressure::Calm;
        if is_calm && private == 0 && handles < HANDLES_PER_CHARGE {
            return self.handles.store(handles, Ordering::Relaxed);
        }
        self.handles.store(0, Ordering::Relaxed);
        let hold = (!is_calm).then(|| {
            let (account, bytes) = (self.account(), frames.iter().map(Bytes::len).sum());
            account.bytes.fetch_add(bytes, Ordering::Relaxed);
            Hold(Arc::clone(account), bytes)
        });
        // The guard takes about as much as two handles.
        let charge = self.memory.used.charge(private + (handles + 2) * HANDLE_BYTES);
        if let Some(last) = frames.last_mut() {
            *last = guarded(std::mem::take(last), (charge, hold));
        }
    }

    fn account(&self) -> &Arc<Account> {
        self.account.get_or_init(|| {
            let account = Arc::new(Account {
                link: self.link.clone(),
                bytes: AtomicUsize::new(0),
                sweeps: AtomicU32::new(0),
                released: Notify::new(),
                turn: Mutex::new(()),
            });
            self.memory.register(&account);
            account
        })
    }
}

impl Account {
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Counts a sweep, and returns whether the client has received none of its writes for [`STALLED_SWEEPS`].
    pub fn check_stalled(&self) -> bool {
        self.bytes() > 0 && self.sweeps.fetch_add(1, Ordering::Relaxed) >= STALLED_SWEEPS
    }

    /// Closes the connection, and returns whether it was open. The client resumes at its positions.
    pub fn disconnect(&self) -> bool {
        let Some(link) = self.open_link() else {
            return false;
        };
        let reason = "the client does not read its deliveries, and the edge is short of memory";
        link.close(Code::Timeout.number().into(), reason);
        true
    }

    fn open_link(&self) -> Option<Arc<dyn Link>> {
        self.link.upgrade().filter(|link| link.ended().is_none())
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let Self(account, bytes) = self;
        account.bytes.fetch_sub(*bytes, Ordering::Relaxed);
        account.sweeps.store(0, Ordering::Relaxed);
        account.released.notify_one();
    }
}
