//! The timer of quinn's connections.
//!
//! tokio postpones a timer lazily: the thread still wakes at the old deadline, only to sleep again. quinn postpones its loss detection and
//! ACK timers with nearly every packet, and on a lightly loaded node those wake-ups would outnumber the useful ones.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use quinn::AsyncTimer;
use tokio::time::{Sleep, sleep_until};

/// A timer that cancels its old deadline when it is reset.
#[derive(Debug)]
pub(crate) struct Timer(Pin<Box<Sleep>>);

impl Timer {
    pub fn new(at: Instant) -> Self {
        Self(Box::pin(sleep_until(at.into())))
    }
}

impl AsyncTimer for Timer {
    fn reset(mut self: Pin<&mut Self>, at: Instant) {
        self.0.set(sleep_until(at.into()));
    }

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        Future::poll(self.0.as_mut(), context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_postponed_timer_wakes_its_thread_once() {
        let parks = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&parks);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .on_thread_park(move || _ = counted.fetch_add(1, Ordering::Relaxed))
            .build();
        runtime.unwrap().block_on(async {
            let after = |ms| tokio::time::Instant::now().into_std() + Duration::from_millis(ms);
            let mut timer = Box::pin(Timer::new(after(10)));
            assert!(poll_fn(|task| timer.as_mut().poll(task)).now_or_never().is_none());
            timer.as_mut().reset(after(20));
            poll_fn(|task| timer.as_mut().poll(task)).await;
        });
        assert_eq!(parks.load(Ordering::Relaxed), 1);
    }
}
