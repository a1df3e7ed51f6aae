//! Selects the subscribers of a channel that receive a signal.

use throng_protocol::ids::{SessionId, UserNumber};

use super::ChannelFanout;
use crate::partition::{Seat, WorkerNumber};
use crate::signal::{NAMED_SESSIONS_MAX, Signal};
use crate::subscriber::Subscriber;

impl ChannelFanout {
    /// Whether a signal may be delivered here. All fences that its shard knew must have arrived, so that it cannot
    /// reach a former member.
    pub fn hears(&self, signal: &Signal) -> bool {
        self.knows_fences(signal.fenced)
    }

    /// Whether the feed has delivered all fences up to a version.
    pub fn knows_fences(&self, version: u64) -> bool {
        let fed = self.open.as_ref().is_some_and(|open| !open.out_of_sync);
        fed && self.fences.known_version() >= version
    }

    /// Whether a session is attached, and its subscription is not capped (by a fence or an expired grant, for example).
    pub fn is_live(&self, seat: Seat) -> bool {
        self.partitions.get(seat).is_some_and(Subscriber::is_live)
    }

    /// Calls `each` for a worker's recipients of a signal. A broadcast visits at most `most` sessions, starting at `from`, and
    /// returns where to continue, or `None` at the end. Capped subscriptions are excluded, even before their `Ended` is delivered.
    pub fn hearers(
        &self,
        worker: WorkerNumber,
        signal: &Signal,
        from: SessionId,
        most: usize,
        mut each: impl FnMut(SessionId),
    ) -> Option<SessionId> {
        if signal.users.is_empty() {
            return self.partitions.live_sessions(worker, from, most, each);
        }
        let of_worker = |session| Seat { worker, session };
        let (first, last) = (of_worker(SessionId(0)), of_worker(SessionId(u64::MAX)));
        // Newest first: older sessions may belong to connections that have died unnoticed.
        let of_user = |user: &UserNumber| self.seats.range((*user, first)..=(*user, last)).rev();
        let is_live = |seat: &Seat| self.partitions.get(*seat).is_some_and(Subscriber::is_live);
        for user in &signal.users {
            let live = of_user(user).filter(|(_, seat)| is_live(seat));
            for (_, seat) in live.take(NAMED_SESSIONS_MAX) {
                each(seat.session);
            }
        }
        None
    }
}
