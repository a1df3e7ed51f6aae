//! This edge's online users on one session shard, and the delivery of that shard's events to their sessions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use throng_fanout::{Signal, WorkerNumber};
use throng_protocol::cluster::inbox::InboxUpdate;
use throng_protocol::cluster::{DeviceRead, DeviceReads, RowChange};
use throng_protocol::ids::{SessionId, UserNumber};
use throng_protocol::message::{ListRead, Message};
use tokio::sync::Notify;

use super::users::{Untold, Users};
use crate::cache::Cache;
use crate::limits::SIGN_OUTS_CACHED_MAX;
use crate::live::inbox::InboxChange;
use crate::live::lists::{Cause, Watch};
use crate::session::Outbox;

/// The users of one session shard.
#[derive(Debug)]
pub(super) struct Online {
    users: Mutex<Users<Arc<Outbox>>>,
    /// What users have read here and devices at other edges were not told.
    reads: Mutex<DeviceReads>,
    /// The times of recent sign-outs, also of users who have left.
    sign_outs: Cache<UserNumber, u64>,
    changed: Notify,
}

impl Default for Online {
    fn default() -> Self {
        Self {
            users: Mutex::default(),
            reads: Mutex::default(),
            sign_outs: Cache::new(SIGN_OUTS_CACHED_MAX),
            changed: Notify::new(),
        }
    }
}

impl Online {
    pub fn enter(&self, user: UserNumber, session: &Arc<Outbox>) {
        let mut users = self.users.lock();
        let is_news = users.enter(user, session.seat().session, Arc::clone(session));
        // The shard repeats a sign-out only for a user's first session here.
        let signed_out_ms = users.signed_out_ms(user);
        drop(users);
        if is_news {
            self.changed.notify_one();
        }
        if let Some(at_ms) = signed_out_ms {
            session.user_signed_out(at_ms);
        }
    }

    pub fn set_active(&self, user: UserNumber, session: SessionId, active: bool) {
        if self.users.lock().set_active(user, session, active) {
            self.changed.notify_one();
        }
    }

    /// The time of a user's last sign-out, if this edge knows it.
    pub fn signed_out_ms(&self, user: UserNumber) -> Option<u64> {
        let of_online = self.users.lock().signed_out_ms(user);
        of_online.max(self.sign_outs.get(&user))
    }

    /// Closes the sessions whose tokens were issued up to their user's time, also those that begin later.
    pub fn signed_out(&self, signed_out: &[(UserNumber, u64)]) {
        for &(user, at_ms) in signed_out {
            self.sign_outs.insert(user, at_ms);
            let mut users = self.users.lock();
            users.sign_out(user, at_ms);
            let sessions: Vec<Arc<Outbox>> = users.of(user).cloned().collect();
            drop(users);
            sessions.iter().for_each(|session| session.user_signed_out(at_ms));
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
        self.users.lock().end();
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
        if self.users.lock().has_lane() && self.reads.lock().push(told) {
            self.changed.notify_one();
        }
    }

    /// What the shard was not told of that.
    pub fn take_reads(&self) -> Vec<DeviceRead> {
        self.reads.lock().take()
    }

    /// Sends a read position that is not stored yet to the user's sessions. The `reporter` gets it only with personal updates.
    pub fn tell_read(&self, told: &DeviceRead, reporter: Option<SessionId>) {
        let mut sessions: Vec<Arc<Outbox>> = self.users.lock().of(told.user).cloned().collect();
        sessions.retain(|session| Some(session.seat().session) != reporter || session.has_personal_list());
        if sessions.is_empty() {
            return;
        }
        let read = ListRead {
            group: told.group.clone(),
            channel: told.channel.clone(),
            read: told.read,
            stored: false,
        };
        let frame = Message::from(read).encode();
        sessions.iter().for_each(|session| session.list_read(&frame));
    }

    /// Notifies the sessions of a user of a committed change in one row.
    pub fn row_changed(&self, change: &RowChange) {
        let sessions: Vec<Arc<Outbox>> = self.users.lock().of(change.user).cloned().collect();
        let (group, channel) = &change.channel;
        let frame = change.read.map(|read| {
            let read = ListRead {
                group: group.clone(),
                channel: channel.clone(),
                read,
                stored: true,
            };
            Message::from(read).encode()
        });
        for session in sessions {
            match &frame {
                Some(frame) if session.has_personal_list() => session.list_read(frame),
                _ => session.row_changed(group, channel),
            }
        }
    }

    /// Passes the changes of inboxes to their users' sessions.
    pub fn inboxes_changed(&self, update: &InboxUpdate) {
        for user in &update.users {
            let change = InboxChange::of(update, user);
            let sessions: Vec<Arc<Outbox>> = self.users.lock().of(user.user).cloned().collect();
            sessions.iter().for_each(|session| session.inbox_changed(&change));
        }
    }

    /// Tells the sessions of users that something in their lists has changed.
    pub fn listed(&self, listed: &[UserNumber]) {
        let users = self.users.lock();
        let sessions = listed.iter().flat_map(|user| users.of(*user));
        let sessions: Vec<Arc<Outbox>> = sessions.cloned().collect();
        // A session may end by being told, and leaves then.
        drop(users);
        sessions
            .iter()
            .for_each(|session| session.list_changed(Cause::User));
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
        let sessions: Vec<Arc<Outbox>> = self.users.lock().all().cloned().collect();
        sessions
            .iter()
            .for_each(|session| session.list_changed(Cause::Resync));
    }

    /// The watches of all sessions.
    pub fn watches(&self) -> Vec<Arc<Watch>> {
        let sessions: Vec<Arc<Outbox>> = self.users.lock().all().cloned().collect();
        sessions.iter().filter_map(|session| session.watch()).collect()
    }

    /// The watches of some users' sessions.
    pub fn watches_of(&self, wanted: &[UserNumber]) -> Vec<Arc<Watch>> {
        let users = self.users.lock();
        let sessions: Vec<Arc<Outbox>> = wanted.iter().flat_map(|user| users.of(*user)).cloned().collect();
        // A session that ends meanwhile takes the lock to leave.
        drop(users);
        sessions.iter().filter_map(|session| session.watch()).collect()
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
