//! Access to a timeline that is either borrowed or shared behind a lock.

use parking_lot::Mutex;
use throng_protocol::timeline::Timeline;

/// Scoped access to a timeline, so that no lock is held across an await.
pub(crate) trait TimelineAccess: Send {
    fn with<T>(&mut self, step: impl FnOnce(&mut Timeline) -> T) -> T;
}

impl TimelineAccess for Timeline {
    fn with<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> T {
        step(self)
    }
}

/// A timeline that `Chat`s read concurrently.
impl TimelineAccess for &Mutex<Timeline> {
    fn with<T>(&mut self, step: impl FnOnce(&mut Timeline) -> T) -> T {
        step(&mut self.lock())
    }
}
