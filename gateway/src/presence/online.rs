//! This edge's online users on one session shard, and the changes not yet reported to that shard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use throng_fanout::{NAMED_SESSIONS_MAX, Signal, WorkerNumber};
use throng_protocol::cluster::{DeviceRead, DeviceReads};
use throng_protocol::ids::{SessionId, UserNumber};
use throng_protocol::message::{ListRead, Message};
use tokio::sync::Notify;

use crate::session::Outbox;

/// The users of one session shard.
#[derive(Debug, Default)]
pub(super) struct Online {
    users: Mutex<Users<Arc<Outbox>>>,
    /// What users have read here and devices at other edges were not told.
    reads: Mutex<DeviceReads>,
    changed: Notify,
}

/// Users and their sessions.
#[derive(Debug)]
struct Users<T> {
    /// By user, so that one with very many costs no more than others.
    sessions: BTreeMap<(UserNumber, SessionId), T>,
    /// Users who have come or gone since the shard was told; `None` while there is no lane to tell it by.
    untold: Option<BTreeSet<UserNumber>>,
}

/// What a shard is to be told.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Untold {
    pub online: Vec<UserNumber>,
    pub offline: Vec<UserNumber>,
}

impl Online {
    pub fn enter(&self, user: UserNumber, session: &Arc<Outbox>) {
        if self
            .users
            .lock()
            .enter(user, session.seat().session, Arc::clone(session))
        {
            self.changed.notify_one();
        }
    }

    pub fn leave(&self, user: UserNumber, session: &Outbox) {
        if self.users.lock().leave(user, session.seat().session) {
            self.changed.notify_one();
        }
    }

    /// A lane begins: whoever is there now is told first, and changes from then on.
    pub fn begin(&self) -> Untold {
        self.users.lock().begin()
    }

    /// The lane has ended.
    pub fn end(&self) {
        self.users.lock().untold = None;
    }

    /// Waits until something has changed. Cancel-safe.
    pub async fn changes(&self) {
        self.changed.notified().await;
    }

    /// What has changed since the shard was told last.
    pub fn take(&self) -> Untold {
        self.users.lock().take()
    }

    /// A user has read something here: tells the user's other sessions, and those at other edges by way of the shard.
    pub fn has_read(&self, told: DeviceRead, session: SessionId) {
        self.tell_read(&told, Some(session));
        if self.users.lock().untold.is_some() && self.reads.lock().push(told) {
            self.changed.notify_one();
        }
    }

    /// What the shard was not told of that.
    pub fn take_reads(&self) -> Vec<DeviceRead> {
        self.reads.lock().take()
    }

    /// Tells the sessions of a user what was read on another device, the one of the session `but`.
    pub fn tell_read(&self, told: &DeviceRead, but: Option<SessionId>) {
        let sessions: Vec<Arc<Outbox>> = {
            let users = self.users.lock();
            let others = users
                .of(told.user)
                .filter(|other| Some(other.seat().session) != but);
            others.cloned().collect()
        };
        if sessions.is_empty() {
            return;
        }
        let read = ListRead {
            group: told.group.clone(),
            channel: told.channel.clone(),
            read: told.read,
        };
        let frame = Message::from(read).encode();
        sessions.iter().for_each(|session| session.list_read(&frame));
    }

    /// Tells the sessions of users that something in their lists has changed.
    pub fn listed(&self, listed: &[UserNumber]) {
        let users = self.users.lock();
        let sessions = listed.iter().flat_map(|user| users.of(*user));
        let sessions: Vec<Arc<Outbox>> = sessions.cloned().collect();
        // A session may end by being told, and leaves then.
        drop(users);
        sessions.iter().for_each(|session| session.list_changed());
    }

    /// Closes the sessions of erased users.
    pub fn end_sessions(&self, erased: &BTreeSet<UserNumber>) {
        let users = self.users.lock();
        let sessions: Vec<Arc<Outbox>> = erased.iter().flat_map(|user| users.of(*user)).cloned().collect();
        drop(users);
        sessions.iter().for_each(|session| session.user_erased());
    }

    /// The same of all users: the shard may have told of changes while there was no lane.
    pub fn all_listed(&self) {
        let sessions: Vec<Arc<Outbox>> = self.users.lock().sessions.values().cloned().collect();
        sessions.iter().for_each(|session| session.list_changed());
    }

    /// Hands a signal to the sessions of some users, by way of their workers.
    pub fn signal(&self, named: &[UserNumber], signal: &Arc<Signal>) {
        let mut workers: BTreeMap<WorkerNumber, Vec<Arc<Outbox>>> = BTreeMap::new();
        {
            let users = self.users.lock();
            for session in users.named(named) {
                let of_worker = workers.entry(session.seat().worker).or_default();
                of_worker.push(Arc::clone(session));
            }
        }
        for sessions in workers.into_values() {
            Outbox::pass_to(sessions, signal);
        }
    }
}

impl<T> Default for Users<T> {
    fn default() -> Self {
        Self {
            sessions: BTreeMap::new(),
            untold: None,
        }
    }
}

impl<T> Users<T> {
    /// A session begins; whether there is something to tell.
    fn enter(&mut self, user: UserNumber, id: SessionId, session: T) -> bool {
        let first = !self.is_online(user);
        self.sessions.insert((user, id), session);
        first && self.note(user)
    }

    /// A session is over; whether there is something to tell.
    fn leave(&mut self, user: UserNumber, id: SessionId) -> bool {
        let known = self.sessions.remove(&(user, id)).is_some();
        known && !self.is_online(user) && self.note(user)
    }

    fn note(&mut self, user: UserNumber) -> bool {
        self.untold.as_mut().is_some_and(|untold| {
            untold.insert(user);
            true
        })
    }

    fn is_online(&self, user: UserNumber) -> bool {
        self.of(user).next().is_some()
    }

    fn of(&self, user: UserNumber) -> impl DoubleEndedIterator<Item = &T> {
        let sessions = self
            .sessions
            .range((user, SessionId(0))..=(user, SessionId(u64::MAX)));
        sessions.map(|(_, session)| session)
    }

    fn begin(&mut self) -> Untold {
        self.untold = Some(BTreeSet::new());
        let mut online: Vec<UserNumber> = self.sessions.keys().map(|(user, _)| *user).collect();
        online.dedup();
        Untold {
            online,
            offline: Vec::new(),
        }
    }

    fn take(&mut self) -> Untold {
        let untold = self.untold.as_mut().map(std::mem::take).unwrap_or_default();
        let (online, offline) = untold.into_iter().partition(|user| self.is_online(*user));
        Untold { online, offline }
    }

    /// The sessions of some users that a signal to these is told: the newest, since the others may be of connections that
    /// have died unnoticed.
    fn named(&self, users: &[UserNumber]) -> impl Iterator<Item = &T> {
        users
            .iter()
            .flat_map(|user| self.of(*user).rev().take(NAMED_SESSIONS_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANN: UserNumber = UserNumber(1);
    const BOB: UserNumber = UserNumber(2);

    fn untold(online: &[UserNumber], offline: &[UserNumber]) -> Untold {
        Untold {
            online: online.to_vec(),
            offline: offline.to_vec(),
        }
    }

    #[test]
    fn the_first_session_of_a_user_and_the_last_are_told() {
        let mut users = Users::default();
        assert!(!users.enter(ANN, SessionId(1), 1), "there is no lane");
        assert!(!users.enter(ANN, SessionId(2), 2));
        assert_eq!(users.begin(), untold(&[ANN], &[]));
        assert!(users.enter(BOB, SessionId(3), 3));
        assert!(!users.leave(ANN, SessionId(1)), "another is there");
        assert_eq!(users.take(), untold(&[BOB], &[]));
        assert!(users.leave(ANN, SessionId(2)));
        assert!(!users.leave(ANN, SessionId(2)), "it had left");
        assert_eq!(users.take(), untold(&[], &[ANN]));
        assert_eq!(users.take(), untold(&[], &[]));
    }

    #[test]
    fn a_user_with_many_sessions_takes_no_signal_from_others() {
        let mut users = Users::default();
        for session in 0..2_000 {
            users.enter(ANN, SessionId(session), session);
        }
        users.enter(BOB, SessionId(2_000), 2_000);
        let told: Vec<_> = users.named(&[ANN, BOB]).copied().collect();
        assert_eq!(told.len(), NAMED_SESSIONS_MAX + 1);
        assert_eq!(
            (told.first(), told.last()),
            (Some(&1_999), Some(&2_000)),
            "the newest"
        );
    }
}
