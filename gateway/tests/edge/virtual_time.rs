//! Virtual time over real sockets: the clock counts turns of the scheduler, so the machine's speed and pauses cannot cause a timeout.
//!
//! The edge, the core and the clients must all run on the test's single-threaded runtime. The clock does not wait for other threads,
//! so a test with worker threads or a disk cache runs in real time.

use std::cell::Cell;
use std::net::UdpSocket;
use std::time::{SystemTime, UNIX_EPOCH};

use tokio::time::{Duration, Instant};

/// The duration of one turn, in which the runtime polls its sockets and runs the tasks that are ready. It is also the latency of
/// loopback. Tokio's own advance stops while any task is busy, so a test that polls for a timer's effect would never end.
const TURN: Duration = Duration::from_micros(250);

/// Turns between two flushes of loopback: one millisecond, the resolution of timers.
const TURNS_PER_FLUSH: usize = 4;

thread_local! {
    /// The start of virtual time on this thread, by the wall clock and by the runtime's.
    static ORIGIN: Cell<Option<(SystemTime, Instant)>> = const { Cell::new(None) };
}

/// Switches the current runtime to virtual time, unless that has been done.
pub fn start() {
    if is_on() {
        return;
    }
    tokio::time::pause();
    ORIGIN.set(Some((SystemTime::now(), Instant::now())));
    let probe = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
    probe.connect(probe.local_addr().unwrap()).unwrap();
    tokio::spawn(Ticker { probe }.run());
}

/// Whether this thread runs in virtual time.
pub fn is_on() -> bool {
    ORIGIN.get().is_some()
}

/// The wall clock in Unix milliseconds. In virtual time it keeps pace with the runtime's clock.
pub fn unix_ms() -> u64 {
    let virtual_now = |(wall, start): (SystemTime, Instant)| wall + start.elapsed();
    let now = ORIGIN.get().map_or_else(SystemTime::now, virtual_now);
    u64::try_from(now.duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap()
}

struct Ticker {
    /// Connected to itself.
    probe: UdpSocket,
}

impl Ticker {
    /// This task is always ready, so Tokio never jumps to the next timer.
    async fn run(self) {
        loop {
            self.flush_loopback();
            for _ in 0..TURNS_PER_FLUSH {
                tokio::time::advance(TURN).await;
            }
        }
    }

    /// Stops the clock while packets are in the kernel, which may defer their delivery under load: the probe queues behind them.
    fn flush_loopback(&self) {
        self.probe.send(&[0]).unwrap();
        self.probe.recv(&mut [0]).unwrap();
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        ORIGIN.set(None);
    }
}
