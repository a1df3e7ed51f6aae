//! Access to a timeline that is either borrowed or shared behind a lock.

use parking_lot::Mutex;
use throng_protocol::timeline::Timeline;

/// A timeline that is read and changed in steps. Nobody waits for the network while it is in use.
pub(crate) trait Held: Send {
    /// Does one step.
    fn with<T>(&mut self, step: impl FnOnce(&mut Timeline) -> T) -> T;
}

impl Held for Timeline {
    fn with<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> T {
        step(self)
    }
}

/// One that is on a screen meanwhile.
impl Held for &Mutex<Timeline> {
    fn with<T>(&mut self, step: impl FnOnce(&mut Timeline) -> T) -> T {
        step(&mut self.lock())
    }
}
