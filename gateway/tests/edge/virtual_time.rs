//! Virtual time over real sockets, for tests that spend most of a request's budget on a slow link or a dead node.

use tokio::time::Duration;

/// The step of the clock. A packet on loopback takes at most one.
const TICK: Duration = Duration::from_millis(1);

/// The real time of a step, in which the kernel delivers what was sent.
const TICK_REAL: Duration = Duration::from_micros(250);

/// From now on, time passes only while all tasks are idle, so a busy machine cannot cause a timeout. The edge, the core and the
/// clients must all run on the test's single-threaded runtime.
pub fn start() {
    tokio::time::pause();
    // Without a near timer, a paused clock would jump to the next timeout while a packet is in a socket.
    tokio::spawn(async {
        loop {
            tokio::time::sleep(TICK).await;
            std::thread::sleep(TICK_REAL);
        }
    });
}
