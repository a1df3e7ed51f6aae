//! This edge's online users on one session shard, and the delivery of that shard's events to their sessions.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use throng_fanout::{Signal, WorkerNumber};
use throng_protocol::cluster::inbox::InboxUpdate;
use throng_protocol::cluster::{DeviceRead, DeviceReads, ReactionNotice, RowChange};
use throng_protocol::ids::{SessionId, UserNumber};
use throng_protocol::message::{ListRead, Message, ReactionChanged};
use tokio::sync::Notify;

use super::users::{PresenceReport, Users};
use crate::cache::Cache;
use crate::limits::SIGN_OUTS_CACHED_MAX;
use crate::live::inbox::InboxChange;
use crate::live::lists::{Cause, Revocation, Watch};
use crate::live::member::{Member, Sink};

/// The users of one session shard.
#[derive(Debug)]
pub(super) struct ShardPresence {
    users: Mutex<Users<Weak<Member>>>,
    /// Read positions that have yet to be forwarded to the users' devices at other edges.
    reads: Mutex<DeviceReads>,
    /// The times of recent sign-outs, also of users who have left.
    sign_outs: Cache<UserNumber, u64>,
    /// Whether the lane requests the changes that may affect read receipts.
    follows_reads: AtomicBool,
    changed: Notify,
}

impl Default for ShardPresence {
    fn default() -> Self {
        Self {
            users: Mutex::default(),
            reads: Mutex::default(),
            sign_outs: Cache::new(SIGN_OUTS_CACHED_MAX),
            follows_reads: AtomicBool::new(false),
            changed: Notify::new(),
        }
    }
}

impl ShardPresence {
    pub fn add_session(&self, member: &Arc<Member>) {
        let user = member.identity.number;
        let mut users = self.users.lock();
        let is_new = users.add_session(user, member.key.session, Arc::downgrade(member));
        // The shard reports an earlier sign-out only for a user's first session at this edge, so apply the cached one to later sessions.
        let signed_out_ms = users.signed_out_ms(user);
        drop(users);
        if is_new {
            self.changed.notify_one();
        }
        if let Some(at_ms) = signed_out_ms {
            member.on_signed_out(at_ms);
        }
    }

    pub fn set_active(&self, user: UserNumber, session: SessionId, active: bool) {
        if self.users.lock().set_active(user, session, active) {
            self.changed.notify_one();
        }
    }

    /// The time of a user's last sign-out, if this edge knows it.
    pub fn signed_out_ms(&self, user: UserNumber) -> Option<u64> {
        let online_ms = self.users.lock().signed_out_ms(user);
        online_ms.max(self.sign_outs.get(&user))
    }

    /// Records sign-outs, each a user and a time. Closes the user's current and future sessions whose tokens were issued up to that time.
    pub fn on_signed_out(&self, signed_out: &[(UserNumber, u64)]) {
        for &(user, at_ms) in signed_out {
            self.sign_outs.insert(user, at_ms);
            let mut users = self.users.lock();
            users.sign_out(user, at_ms);
            let members = upgrade(users.sessions(user));
            drop(users);
            members.iter().for_each(|member| member.on_signed_out(at_ms));
        }
    }

    pub fn remove_session(&self, user: UserNumber, session: SessionId) {
        if self.users.lock().remove_session(user, session) {
            self.changed.notify_one();
        }
    }

    /// Starts tracking changes for a new lane, and returns the full state as its first report.
    pub fn begin_lane(&self) -> PresenceReport {
        self.users.lock().begin_lane()
    }

    /// Stops tracking changes, because the lane has ended.
    pub fn end_lane(&self) {
        self.users.lock().end_lane();
    }

    /// Waits until there may be something to report. Cancel-safe.
    pub async fn changes(&self) {
        self.changed.notified().await;
    }

    /// Takes the changes since the last report.
    pub fn take(&self) -> PresenceReport {
        self.users.lock().take()
    }

    /// Forwards a session's read position to the user's sessions: directly at this edge and, while there is a lane, through the shard
    /// at other edges.
    pub fn forward_read(&self, device_read: DeviceRead, session: SessionId) {
        self.notify_read(&device_read, Some(session));
        if self.users.lock().has_lane() && self.reads.lock().push(device_read) {
            self.changed.notify_one();
        }
    }

    pub fn follow_reads(&self) {
        if !self.follows_reads.swap(true, Ordering::AcqRel) {
            self.changed.notify_one();
        }
    }

    pub fn follows_reads(&self) -> bool {
        self.follows_reads.load(Ordering::Acquire)
    }

    /// Takes the read positions that have yet to be sent to the shard.
    pub fn take_reads(&self) -> Vec<DeviceRead> {
        self.reads.lock().drain()
    }

    /// Sends a read position that is not stored yet to the user's sessions. The `reporter` gets it only with personal updates.
    pub fn notify_read(&self, device_read: &DeviceRead, reporter: Option<SessionId>) {
        let mut members = self.members_of(&[device_read.user]);
        members.retain(|member| Some(member.key.session) != reporter || member.watch.is_personal());
        if members.is_empty() {
            return;
        }
        let read = ListRead {
            group: device_read.group.clone(),
            channel: device_read.channel.clone(),
            read: device_read.read,
            stored: false,
        };
        let frame = Message::from(read).encode();
        for member in members {
            member.watch.queue_urgent(&frame);
        }
    }

    /// Notifies the sessions of a user of a committed change in one row.
    pub fn row_changed(&self, change: &RowChange) {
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
        for member in self.members_of(&[change.user]) {
            match &frame {
                Some(frame) if member.watch.is_personal() => member.watch.queue_urgent(frame),
                _ => member.watch.request_row(Cause::User, group, channel),
            }
        }
    }

    /// Tells a user's sessions of a reaction that the user has added or removed.
    pub fn on_reaction(&self, notice: ReactionNotice) {
        let changed = ReactionChanged {
            group: notice.group,
            channel: notice.channel,
            position: notice.position,
            reaction: notice.reaction,
            own: notice.own,
            revision: notice.revision,
            count: notice.count,
        };
        let frame = Message::from(changed).encode();
        for member in self.members_of(&[notice.user]) {
            member.watch.try_queue(&frame);
        }
    }

    /// Passes the changes of inboxes to their users' sessions.
    pub fn inboxes_changed(&self, update: &InboxUpdate) {
        for user in &update.users {
            let change = InboxChange::of(update, user);
            for member in self.members_of(&[user.user]) {
                member.inbox.push(&change);
                member.watch.inbox_changed(&change);
            }
        }
    }

    /// Notifies the sessions of users that their lists have changed.
    pub fn notify_lists(&self, users: &[UserNumber]) {
        for member in self.members_of(users) {
            member.watch.request_refetch(Cause::User);
        }
    }

    /// Like [`Self::notify_lists`], for all users. Needed because notifications are lost while there is no lane.
    pub fn notify_all_lists(&self) {
        self.watches()
            .iter()
            .for_each(|watch| watch.request_refetch(Cause::Resync));
    }

    /// Closes the sessions of some users.
    pub fn end_sessions(&self, users: &[UserNumber], revocation: Revocation) {
        for member in self.members_of(users) {
            member.watch.revoke(revocation);
        }
    }

    /// The watches of all sessions.
    pub fn watches(&self) -> Vec<Arc<Watch>> {
        watches(&self.members())
    }

    /// All sessions.
    pub fn members(&self) -> Vec<Arc<Member>> {
        upgrade(self.users.lock().all())
    }

    /// The watches of some users' sessions.
    pub fn watches_of(&self, users: &[UserNumber]) -> Vec<Arc<Watch>> {
        watches(&self.members_of(users))
    }

    /// Queues a signal for the sessions of some users, in one batch per worker.
    pub fn signal(&self, recipients: &[UserNumber], signal: &Arc<Signal>) {
        let members = upgrade(self.users.lock().recipients(recipients));
        let mut workers: BTreeMap<WorkerNumber, Vec<Arc<dyn Sink>>> = BTreeMap::new();
        for member in members {
            let receivers = workers.entry(member.key.worker).or_default();
            receivers.push(Arc::clone(&member.egress));
        }
        for sessions in workers.into_values() {
            if let Some(first) = sessions.first().cloned() {
                first.forward_to(sessions, signal);
            }
        }
    }

    fn members_of(&self, numbers: &[UserNumber]) -> Vec<Arc<Member>> {
        let users = self.users.lock();
        upgrade(numbers.iter().flat_map(|user| users.sessions(*user)))
    }
}

/// The members that have not ended. Drop them only after unlocking [`ShardPresence::users`]: the last reference takes that lock to leave.
fn upgrade<'a>(members: impl Iterator<Item = &'a Weak<Member>>) -> Vec<Arc<Member>> {
    members.filter_map(Weak::upgrade).collect()
}

fn watches(members: &[Arc<Member>]) -> Vec<Arc<Watch>> {
    members.iter().map(|member| Arc::clone(&member.watch)).collect()
}
