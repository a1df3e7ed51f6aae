//! Deferred wake-ups. Wakers are called only after the network's lock is released, because a woken task may be dropped at once and re-enter
//! the network.

use std::task::{Context, Waker};

/// The tasks that wait for one condition.
#[derive(Debug, Default)]
pub(super) struct Wakers(Vec<Waker>);

impl Wakers {
    /// Registers the task of `context`, unless it is already waiting.
    pub fn add(&mut self, context: &Context<'_>) {
        if !self.0.iter().any(|waker| waker.will_wake(context.waker())) {
            self.0.push(context.waker().clone());
        }
    }

    /// Moves all wakers to `due`, which is woken after the lock is released.
    pub fn wake(&mut self, due: &mut Vec<Waker>) {
        due.append(&mut self.0);
    }
}
