//! Measures delivery latency from the core to clients: one sample per message, regardless of the number of
//! subscribers.

use throng_protocol::ids::Ts;
use tokio::time::Duration;

use super::Channel;

/// Time stamps kept until a worker writes: as many messages as a channel has in some tenths of a second. Those of a burst beyond
/// are not measured.
const UNWRITTEN_MAX: usize = 256;

/// Time stamps kept room for while nothing waits: a channel that is quiet again does not keep that of a burst.
const ROOM: usize = 16;

/// The time stamps of entries that no worker has begun to write.
#[derive(Debug, Default)]
pub(super) struct Unwritten(Vec<Ts>);

impl Unwritten {
    pub fn add(&mut self, stamps: impl Iterator<Item = Ts>) {
        let room = UNWRITTEN_MAX - self.0.len();
        self.0.extend(stamps.take(room));
    }

    /// Hands them to the worker that comes first.
    pub fn take(&mut self, into: &mut Vec<Ts>) {
        if !self.0.is_empty() {
            into.append(&mut self.0);
            self.0.shrink_to(ROOM);
        }
    }
}

impl Channel {
    /// A worker has written entries with these time stamps to the first of its clients.
    pub fn written(&self, stamps: &mut Vec<Ts>) {
        if stamps.is_empty() {
            return;
        }
        // As the machine's clock is now: the core's stamps follow theirs.
        let now_ms = self.clock.again().now_ms();
        for ts in stamps.drain(..) {
            let passed = Duration::from_millis(now_ms.saturating_sub(ts.millis()));
            self.metrics.delivery.observe(passed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_measured_up_to_a_bound_and_leaves_no_room_taken() {
        let (mut unwritten, mut taken) = (Unwritten::default(), Vec::new());
        unwritten.add((0..1_000).map(Ts));
        unwritten.add([Ts(7)].into_iter());
        unwritten.take(&mut taken);
        assert_eq!(taken.len(), UNWRITTEN_MAX);
        assert!(unwritten.0.capacity() < UNWRITTEN_MAX);
        unwritten.take(&mut taken);
        assert_eq!(taken.len(), UNWRITTEN_MAX, "each once");
        unwritten.add([Ts(7)].into_iter());
        taken.clear();
        unwritten.take(&mut taken);
        assert_eq!(taken, [Ts(7)]);
    }
}
