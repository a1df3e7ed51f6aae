//! Polling, for states of which there is no notification.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use throng_cluster::system::blocking;
use tokio::time::interval;

use crate::{START, pause};

/// How long a response or a change of state may take on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Repeats a blocking read until its value meets a condition, and returns that value. It may take as long as a cluster's start.
#[track_caller]
pub fn until<T: Debug>(read: impl Fn() -> T, holds: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + START;
    loop {
        let value = read();
        if holds(&value) {
            return value;
        }
        assert!(Instant::now() < deadline, "still {value:?}");
        blocking(pause);
    }
}

/// [`until`] for an asynchronous read, within [`PATIENCE`].
pub async fn eventually<T: Debug>(read: impl AsyncFn() -> T, holds: impl Fn(&T) -> bool) -> T {
    let (deadline, mut ticks) = (Instant::now() + PATIENCE, interval(Duration::from_millis(100)));
    loop {
        let value = read().await;
        if holds(&value) {
            return value;
        }
        assert!(Instant::now() < deadline, "still {value:?}");
        ticks.tick().await;
    }
}
