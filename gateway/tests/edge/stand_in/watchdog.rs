//! Ends a test that hangs.

use std::io::Write;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// In real time: many times the longest test on a loaded machine.
const TEST_DURATION_MAX: Duration = Duration::from_secs(180);

/// Aborts the process and names the test, unless it is dropped in time. No thread can make another one panic.
pub struct Watchdog {
    _alive: mpsc::Sender<()>,
}

impl Watchdog {
    pub fn start() -> Self {
        let test = thread::current().name().unwrap_or("a test").to_owned();
        let (alive, dropped) = mpsc::channel();
        thread::spawn(move || {
            if dropped.recv_timeout(TEST_DURATION_MAX) == Err(RecvTimeoutError::Timeout) {
                // The harness would capture `eprintln!`, and lose it.
                let _ = writeln!(std::io::stderr(), "{test} has hung for {TEST_DURATION_MAX:?}");
                std::process::abort();
            }
        });
        Self { _alive: alive }
    }
}
