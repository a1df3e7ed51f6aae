//! Selects the subscribers of a channel that receive a signal.

use throng_protocol::ids::{SessionId, UserNumber};

use super::ChannelFanout;
use crate::crew::{Seat, WorkerNumber};
use crate::signal::{NAMED_SESSIONS_MAX, Signal};
use crate::subscriber::Subscriber;

impl ChannelFanout {
    /// Whether a signal can be told here: only when every fence that its shard knew of is known, so that nobody
    /// hears it whose membership had ended.
    pub fn hears(&self, signal: &Signal) -> bool {
        self.knows_fences(signal.fenced)
    }

    /// Whether the feed has delivered all fences up to a version.
    pub fn knows_fences(&self, version: u64) -> bool {
        let fed = self.open.as_ref().is_some_and(|open| !open.apart);
        fed && self.fences.told() >= version
    }

    /// Whether a session is attached, and no fence has ended its subscription.
    pub fn is_live(&self, seat: Seat) -> bool {
        self.crews.get(seat).is_some_and(Subscriber::hears)
    }

    /// Names the sessions of a worker that hear a signal, from `from` on, about `most` of them. Returns where to go on;
    /// `None` when all were named. Whoever is ended by a fence hears nothing, also before the end was delivered.
    pub fn hearers(
        &self,
        worker: WorkerNumber,
        signal: &Signal,
        from: SessionId,
        most: usize,
        mut each: impl FnMut(SessionId),
    ) -> Option<SessionId> {
        if signal.users.is_empty() {
            return self.crews.hearers(worker, from, most, each);
        }
        let of_worker = |session| Seat { worker, session };
        let (first, last) = (of_worker(SessionId(0)), of_worker(SessionId(u64::MAX)));
        // The newest first: the others may be of connections that have died unnoticed.
        let of_user = |user: &UserNumber| self.seats.range((*user, first)..=(*user, last)).rev();
        let hears = |seat: &Seat| self.crews.get(*seat).is_some_and(Subscriber::hears);
        for user in &signal.users {
            let hearing = of_user(user).filter(|(_, seat)| hears(seat));
            for (_, seat) in hearing.take(NAMED_SESSIONS_MAX) {
                each(seat.session);
            }
        }
        None
    }
}
