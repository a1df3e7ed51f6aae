//! A slowed clock, for tests that must act before a fixed timeout of the product ends.
//!
//! Tokio's clock is paused and advanced in steps of a millisecond. Every step lasts a minimum of real time, for the disks' threads,
//! and at least one turn of the scheduler. A busy machine therefore makes the test longer, and does not make its timeouts shorter.

use std::cell::Cell;
use std::thread;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::{advance, pause};

const STEP: Duration = Duration::from_millis(1);

thread_local! {
    /// The least real time of a step, in steps; 0 until [`start`].
    static FACTOR: Cell<u32> = const { Cell::new(0) };
}

/// Takes over the clock of the runtime, which must have a single thread. From now on it is no faster than real time.
pub fn start() {
    pause();
    FACTOR.set(1);
    tokio::spawn(async {
        loop {
            let real = STEP * FACTOR.get();
            // Tokio does not skip to the next timer while a blocking task runs.
            let _ = spawn_blocking(move || thread::sleep(real)).await;
            advance(STEP).await;
        }
    });
}

/// Runs a future while the clock is at least `factor` times slower than real time.
pub async fn slowed<T>(factor: u32, future: impl Future<Output = T>) -> T {
    let before = FACTOR.replace(factor);
    assert_ne!(before, 0, "call `slow_motion::start` first");
    let output = future.await;
    FACTOR.set(before);
    output
}
