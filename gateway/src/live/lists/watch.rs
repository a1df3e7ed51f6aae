//! Per-session state of list updates: the pending updates and when to send them. It also wakes the session for profile notices,
//! for receipts and for the revocation of its token.

mod admission;
mod frames;
mod inbox;
mod notices;
mod pacing;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use parking_lot::Mutex;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::message::{ChannelName, ThreadsChanged};
use tokio::sync::{Mutex as AsyncMutex, MutexGuard, Notify};
use tokio::time::{Duration, Instant, sleep_until};

use admission::AdmissionState;
pub(crate) use admission::ListAttempt;
use frames::Frames;
use inbox::{InboxProgress, OmittedRuns};
use notices::{Notices, ThreadNotice};
pub(super) use pacing::SharedPacers;

use super::Cause;
use crate::limits::{LIST_EXPIRY_WAIT_MAX, LIST_UPDATE_INTERVAL_MIN};

/// A session's pending notifications. List updates are queued only once the client has requested them.
#[derive(Debug)]
pub(crate) struct Watch {
    pacers: Arc<SharedPacers>,
    state: Mutex<LazyState>,
    changed: Arc<Notify>,
    /// Locked while a `List` is being built.
    list_lock: AsyncMutex<()>,
    /// Locked while a request waits for the budget: a session that pipelines requests gets no larger share.
    admission_lock: AsyncMutex<()>,
}

/// A [`State`] that is allocated by its first mutable access, so that a session without notifications has none.
#[derive(Debug, Default)]
struct LazyState(Option<Box<State>>);

impl Deref for LazyState {
    type Target = State;

    fn deref(&self) -> &State {
        static EMPTY: LazyLock<State> = LazyLock::new(State::default);
        self.0.as_deref().unwrap_or_else(|| &EMPTY)
    }
}

impl DerefMut for LazyState {
    fn deref_mut(&mut self) -> &mut State {
        self.0.get_or_insert_default()
    }
}

#[derive(Debug, Default)]
struct State {
    /// The [salts](Watch::salt) of the followed groups, by their marks.
    groups: BTreeMap<u64, u64>,
    inbox: InboxProgress,
    omitted: OmittedRuns,
    enabled: bool,
    /// The client takes personal updates.
    personal: bool,
    /// The client has requested titles or levels in a live list.
    details: bool,
    /// Set when the session's token is revoked, which overrides all other notifications.
    revoked: Option<Revocation>,
    /// When the first notification setting of a list expires.
    expiry: Option<Instant>,
    /// When to notify the client that profiles which it watches have changed.
    profiles: Option<Instant>,
    /// Whether watched receipts may have changed.
    receipts: bool,
    notices: Notices,
    /// `None` unless the client has requested notices of its threads.
    threads: Option<ThreadNotice>,
    admission: AdmissionState,
    updates: Frames,
    /// When the queued frames are due.
    updates_due: Option<Instant>,
    /// When the last batch of them was sent.
    updates_sent: Option<Instant>,
}

impl State {
    /// Takes the notification that is due. Queued frames go before a `ListChanged`, so that they cannot overwrite the newer `List` that
    /// the client then requests.
    fn take_due(&mut self, now: Instant) -> Notification {
        if self.updates.is_empty()
            && let Some(notice) = self.notices.take(now)
        {
            self.admission.on_notified(notice.cause);
            return Notification::ListChanged(if self.personal {
                notice.channels
            } else {
                Vec::new()
            });
        }
        self.updates_due = None;
        self.updates_sent = Some(now);
        Notification::Updates(self.updates.take())
    }
}

/// Added to a salt to invalidate it: far above any version of a group, so that the result is not the salt of a later session.
const SALT_STEP: u64 = 1 << 40;

/// A notification for the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Notification {
    /// Request these rows, or the list if there are none.
    ListChanged(Vec<ChannelName>),
    /// Encoded list updates and reaction notices.
    Updates(VecDeque<Bytes>),
    /// Watched profiles have changed.
    Profiles,
    /// Watched receipts may have changed.
    Receipts,
    /// The token is revoked, and the connection closes.
    Revoked(Revocation),
}

/// Why a session's token is no longer valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Revocation {
    Erased,
    SignedOut,
    Suspended {
        until_ms: u64,
    },
    /// The token is still valid, but a shard recovery may have lost the user's number.
    Unregistered,
}

impl Revocation {
    /// The code with which the session is closed.
    pub fn code(self) -> Code {
        match self {
            Self::Erased | Self::SignedOut => Code::TokenInvalid,
            Self::Suspended { .. } => Code::Suspended,
            Self::Unregistered => Code::Unavailable,
        }
    }

    /// The error message for the client.
    pub fn text(self) -> String {
        let text = match self {
            Self::Erased => "the user was erased",
            Self::SignedOut => "the user was signed out after the token was issued; sign in again",
            Self::Suspended { until_ms } => {
                return throng_protocol::cluster::suspensions::refusal_text(until_ms);
            }
            Self::Unregistered => "the user directory was recovered; reconnect",
        };
        text.to_owned()
    }
}

impl Watch {
    pub(super) fn new(pacers: Arc<SharedPacers>) -> Self {
        Self {
            pacers,
            state: Mutex::default(),
            changed: Arc::default(),
            list_lock: AsyncMutex::new(()),
            admission_lock: AsyncMutex::new(()),
        }
    }

    /// Enables list updates.
    pub fn enable(&self, personal: bool) {
        let mut state = self.state.lock();
        state.enabled = true;
        state.personal = personal;
    }

    /// Whether the client takes personal updates.
    pub fn is_personal(&self) -> bool {
        self.state.lock().personal
    }

    /// Drops the queued frames of a group.
    pub(super) fn discard(&self, hash: u64) {
        self.state.lock().updates.retain_groups(|group| group != hash);
    }

    /// Makes the client request its list.
    pub fn request_refetch(&self, cause: Cause) {
        self.add_notice(cause, None, cause.may_change_threads());
    }

    /// Makes the client request one row, or its list if it takes no personal updates.
    pub fn request_row(&self, cause: Cause, group: &GroupId, channel: &ChannelId) {
        self.add_notice(cause, Some((group, channel)), cause.may_change_threads());
    }

    /// Makes a client that follows its threads request those of a channel, or all. The notice takes the turn of a `ListChanged`.
    pub(super) fn request_threads(&self, cause: Cause, channel: Option<(&GroupId, &ChannelId)>) {
        if self.state.lock().threads.is_some() {
            self.add_notice(cause, channel, true);
        }
    }

    fn add_notice(&self, cause: Cause, channel: Option<(&GroupId, &ChannelId)>, changes_threads: bool) {
        let mut state = self.state.lock();
        if !state.enabled {
            return;
        }
        let name = || channel.map(|(group, channel)| (group.clone(), channel.clone()));
        if let Some(threads) = state.threads.as_mut().filter(|_| changes_threads) {
            threads.add(name());
        }
        let row = if state.personal { name() } else { None };
        if state.notices.add(cause, row) {
            drop(state);
            self.changed.notify_one();
        }
    }

    /// Enables notices of the user's threads.
    pub fn enable_threads(&self) {
        self.state.lock().threads.get_or_insert_default();
    }

    /// Takes the `ThreadsChanged` that follows a `ListChanged`, if there is one.
    pub fn take_threads_notice(&self) -> Option<ThreadsChanged> {
        let channels = self.state.lock().threads.as_mut()?.take()?;
        Some(ThreadsChanged { channels })
    }

    /// Whether the client has requested list updates. They stay enabled until its connection ends.
    pub fn is_enabled(&self) -> bool {
        self.state.lock().enabled
    }

    /// Holds back notifications, and other lists of the session, while a `List` is being built: nothing newer may overtake it.
    pub async fn lock_list(&self) -> MutexGuard<'_, ()> {
        self.list_lock.lock().await
    }

    /// The salt for a followed group's hash in list versions.
    ///
    /// A channel that is announced by `ListNews` and then disappears leaves the set of channels as it was, so the set alone cannot show
    /// that the client holds a stale row. The group's version can, but it also changes with every join. The salt is therefore the version
    /// at which the session began to follow the group, and changes only with [`Self::invalidate`].
    pub fn salt(&self, hash: u64) -> Option<u64> {
        self.state.lock().groups.get(&hash).copied()
    }

    /// Makes the next `List` carry all rows of a group: its channels have changed.
    pub(super) fn invalidate(&self, hash: u64) {
        if let Some(salt) = self.state.lock().groups.get_mut(&hash) {
            *salt = salt.wrapping_add(SALT_STEP);
        }
    }

    /// Ends the session, even if the client follows no list.
    pub fn revoke(&self, revocation: Revocation) {
        self.state.lock().revoked = Some(revocation);
        self.changed.notify_one();
    }

    /// Waits for a revocation alone. Cancel-safe. Never poll it concurrently with [`Self::next`]: there is one wake-up for both.
    pub async fn revoked(&self) -> Revocation {
        loop {
            let revoked = self.state.lock().revoked;
            match revoked {
                Some(revocation) => return revocation,
                None => self.changed.notified().await,
            }
        }
    }

    /// Schedules a notification for when a notification setting in the client's list expires. A timer that is due earlier is kept, because
    /// the client may hold other lists.
    pub fn expires_in(&self, wait: Duration) {
        let at = Instant::now() + wait.min(LIST_EXPIRY_WAIT_MAX);
        let mut state = self.state.lock();
        if state.expiry.is_none_or(|earlier| at < earlier) {
            state.expiry = Some(at);
            drop(state);
            self.changed.notify_one();
        }
    }

    /// Schedules the notice that watched profiles have changed. Notices are paced, because each makes a client read the profiles again.
    pub fn profiles_changed(&self) {
        let now = Instant::now();
        self.state.lock().profiles = Some(now + self.pacers.profiles.reserve(now));
        self.changed.notify_one();
    }

    pub fn receipts_changed(&self) {
        self.state.lock().receipts = true;
        self.changed.notify_one();
    }

    pub fn enable_details(&self) {
        self.state.lock().details = true;
    }

    /// A title or a notification default in a followed group may have changed.
    pub(super) fn details_changed(&self) {
        let enabled = self.state.lock().details;
        if enabled {
            self.request_refetch(Cause::Details);
        }
    }

    /// Queues a `ListRead`, which is sent at once with all queued frames.
    pub fn queue_urgent(&self, frame: &Bytes) {
        if self.is_enabled() && !self.try_queue(frame) {
            self.request_refetch(Cause::User);
        }
    }

    /// Like [`Self::queue_urgent`], for a frame that a client gets even if it follows no list. Returns whether the frame had room.
    pub fn try_queue(&self, frame: &Bytes) -> bool {
        let mut state = self.state.lock();
        if !state.updates.push(None, frame) {
            return false;
        }
        state.updates_due = Some(Instant::now());
        drop(state);
        self.changed.notify_one();
        true
    }

    /// Queues a `ListNews` of the group with this mark.
    pub(super) fn queue_update(&self, hash: u64, frame: &Bytes) {
        self.queue_list_update(Some(hash), frame);
    }

    /// Queues a `ListNews` of the group with this mark. `hash` is `None` for a capped group, because those are not followed.
    fn queue_list_update(&self, hash: Option<u64>, frame: &Bytes) {
        let mut state = self.state.lock();
        if !state.enabled || hash.is_some_and(|hash| !state.groups.contains_key(&hash)) {
            return;
        }
        if !state.updates.push(hash, frame) {
            // The queue is full. Drop the queued updates, and make the client request its list instead.
            state.updates.retain_groups(|_| false);
            drop(state);
            return self.request_refetch(Cause::Resync);
        }
        if state.updates_due.is_none() {
            let now = Instant::now();
            let spaced = state
                .updates_sent
                .map_or(now, |sent| now.max(sent + LIST_UPDATE_INTERVAL_MIN));
            state.updates_due = Some(spaced + self.pacers.updates.reserve(now));
            drop(state);
            self.changed.notify_one();
        }
    }

    /// Waits until the next notification is due. Cancel-safe.
    pub async fn next(&self) -> Notification {
        'wait: loop {
            let changed = self.changed.notified();
            let now = Instant::now();
            let due = 'due: {
                let mut state = self.state.lock();
                // The checks below would allocate it.
                if state.0.is_none() {
                    break 'due None;
                }
                if let Some(revocation) = state.revoked {
                    return Notification::Revoked(revocation);
                }
                if state.expiry.take_if(|due| *due <= now).is_some() {
                    drop(state);
                    self.request_refetch(Cause::User);
                    continue 'wait;
                }
                if state.profiles.take_if(|due| *due <= now).is_some() {
                    return Notification::Profiles;
                }
                if std::mem::take(&mut state.receipts) {
                    return Notification::Receipts;
                }
                let notice = state.notices.poll(now, &self.pacers.budget, &self.changed);
                [notice, state.updates_due, state.profiles, state.expiry]
                    .into_iter()
                    .flatten()
                    .min()
            };
            // Boxed, because every idle session holds this future.
            match due {
                Some(due) if due <= now => tokio::select! {
                    biased;
                    _no_list = Box::pin(self.lock_list()) => return self.state.lock().take_due(Instant::now()),
                    // A revocation does not wait for a list.
                    () = changed => {}
                },
                Some(due) => tokio::select! {
                    () = Box::pin(sleep_until(due)) => {}
                    () = changed => {}
                },
                None => changed.await,
            }
        }
    }

    /// The marks of the followed groups, with their salts.
    pub(super) fn subscribed(&self) -> BTreeMap<u64, u64> {
        self.state.lock().groups.clone()
    }

    /// Follows exactly these groups, given as marks with their versions. Returns the marks of the groups that it no longer follows, whose
    /// queued frames are dropped.
    pub(super) fn subscribe(&self, mut groups: BTreeMap<u64, u64>) -> Vec<u64> {
        let mut state = self.state.lock();
        let mut unsubscribed = Vec::new();
        if groups.is_empty() && state.0.is_none() {
            return unsubscribed;
        }
        for (hash, salt) in std::mem::take(&mut state.groups) {
            match groups.get_mut(&hash) {
                Some(stored) => *stored = salt,
                None => unsubscribed.push(hash),
            }
        }
        state.updates.retain_groups(|hash| groups.contains_key(&hash));
        state.groups = groups;
        unsubscribed
    }
}
