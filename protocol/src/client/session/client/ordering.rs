//! Ordering keys: which commands execute in call order, across retries and edges.

use std::ops::Range;

use super::operations::{Operations, Task};
use super::{ClientMachine, Key, OpId};
use crate::frames::message::{self, Ban, Change, CreateGroup, Join, Leave, MarkRead, Request, Send, Unban};
use crate::model::ids::{ChannelId, Epoch, GroupId, Position, UserId};
use crate::model::{ChannelPrefsChange, ReactionName};

/// The maximum number of channels whose marks as unread are remembered. A caller learns the new generation from the result or from its
/// list, so only the latest marks matter.
const LOCAL_UNREAD_MARKS_MAX: usize = 64;

/// Records this client's consecutive marks as unread in one channel. Each such mark ends one generation of the read position, and
/// `superseded` is the range of those generations.
#[derive(Debug)]
pub(super) struct LocalUnreadMarks {
    key: Key,
    /// The epoch that the generations belong to: a channel that is created again counts them from 0.
    epoch: Epoch,
    superseded: Range<u32>,
}

/// An ordering key: commands with the same key execute one at a time, in call order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OrderingKey {
    /// Messages and changes of a channel.
    Channel(Key),
    /// Mutes and unmutes of a member, of which the last wins. A kick overrides both, so it needs no ordering.
    Mute(GroupId, UserId),
    /// Bans and unbans of a user, of which the last wins: a retried ban must not undo a later unban.
    Ban(GroupId, UserId),
    /// Reporting a message and closing its report.
    Report(Key, Position),
    /// Changes of one reaction to a message, of which the last wins.
    Reaction(Key, Position, ReactionName),
    /// Whether a message is pinned.
    PinMessage(Key, Position),
    /// Following a thread, and reading it.
    Thread(Key, Position),
    /// Reads of a channel's receipts, of which the last decides whether they are watched.
    Receipts(Key),
    /// Writes and reads of whether the user shares receipts.
    ReceiptSharing,
    /// Creating, joining, leaving and handing over a group, which change the user's own membership. Also closing and opening it.
    OwnMembership(GroupId),
    /// Whether a channel is pinned.
    Pin(Key),
    /// Whether a channel is hidden from the list.
    Hide(Key),
    /// Writes and reads of a channel's draft.
    Draft(Key),
    /// Marking a channel as unread, and the changes of its read position that follow.
    Unread(Key),
    /// Marking all channels as read, and the marks as unread that follow.
    AllRead,
    /// Writes of the user's own profile.
    Profile,
    /// Writes of the title and topic of a group or channel.
    GroupProfile(GroupId, Option<ChannelId>),
    /// Writes and reads of the notification settings in a group, or of the global ones.
    Notifications(Option<GroupId>),
    /// Writes and reads of the user's devices.
    Devices,
    /// Writes and reads of the user's blocks.
    Blocks,
    /// Reads of the inbox, of which the last decides whether the edge sends updates.
    Inbox,
}

impl Operations {
    /// The ordering keys of a new command. It is sent when it is first in the queues of all of them.
    pub(super) fn ordering_keys_for(&self, task: &Task) -> Vec<OrderingKey> {
        let Task::Call(request) = task else {
            return Vec::new();
        };
        vec![match request {
            Request::Send(Send { group, channel, .. }) | Request::Change(Change { group, channel, .. }) => {
                OrderingKey::Channel((group.clone(), channel.clone()))
            }
            Request::Mute(mute) => OrderingKey::Mute(mute.group.clone(), mute.user.clone()),
            Request::Ban(Ban { group, user, .. }) | Request::Unban(Unban { group, user, .. }) => {
                OrderingKey::Ban(group.clone(), user.clone())
            }
            Request::Report(report) => {
                OrderingKey::Report((report.group.clone(), report.channel.clone()), report.position)
            }
            Request::CloseReport(close) => {
                OrderingKey::Report((close.group.clone(), close.channel.clone()), close.position)
            }
            Request::React(react) => {
                let key = (react.group.clone(), react.channel.clone());
                OrderingKey::Reaction(key, react.position, react.reaction.clone())
            }
            Request::PinMessage(pin) => {
                OrderingKey::PinMessage((pin.group.clone(), pin.channel.clone()), pin.position)
            }
            Request::UpdateThread(update) => {
                OrderingKey::Thread((update.group.clone(), update.channel.clone()), update.root)
            }
            Request::ReadReceipts(read) => OrderingKey::Receipts((read.group.clone(), read.channel.clone())),
            Request::ShareReceipts(_) => OrderingKey::ReceiptSharing,
            Request::CreateGroup(CreateGroup { group, .. })
            | Request::Join(Join { group, .. })
            | Request::Leave(Leave { group, .. }) => OrderingKey::OwnMembership(group.clone()),
            Request::CreateGroupWithPolicy(message::CreateGroupWithPolicy { group, .. })
            | Request::AcceptInvitation(message::AcceptInvitation { group, .. })
            | Request::SetJoinPolicy(message::SetJoinPolicy { group, .. })
            | Request::HandOver(message::HandOver { group, .. }) => OrderingKey::OwnMembership(group.clone()),
            Request::KeepChannel(update) => {
                let key = (update.group.clone(), update.channel.clone());
                match update.change {
                    ChannelPrefsChange::Pin(_) => OrderingKey::Pin(key),
                    ChannelPrefsChange::Hide(_) => OrderingKey::Hide(key),
                    ChannelPrefsChange::Draft(_) => OrderingKey::Draft(key),
                }
            }
            Request::ReadDraft(read) => OrderingKey::Draft((read.group.clone(), read.channel.clone())),
            Request::MarkRead(mark) => return self.ordering_keys_for_mark(mark),
            Request::MarkAllRead(_) => {
                let unread = self
                    .queues
                    .keys()
                    .filter(|ordering_key| matches!(ordering_key, OrderingKey::Unread(_)));
                return unread.cloned().chain([OrderingKey::AllRead]).collect();
            }
            Request::SetProfile(_) => OrderingKey::Profile,
            Request::SetGroupProfile(set) => {
                OrderingKey::GroupProfile(set.group.clone(), set.channel.clone())
            }
            Request::SetNotifications(set) => OrderingKey::Notifications(set.group.clone()),
            Request::ReadNotifications(read) => OrderingKey::Notifications(read.group.clone()),
            Request::SetQuietHours(_) => OrderingKey::Notifications(None),
            Request::RegisterDevice(_) | Request::ReadDevices(_) | Request::RemoveDevice(_) => {
                OrderingKey::Devices
            }
            Request::SetBlock(_) | Request::ReadBlocks(_) => OrderingKey::Blocks,
            Request::ReadInbox(_) => OrderingKey::Inbox,
            _ => return Vec::new(),
        }]
    }

    /// Read positions that move forward commute, and an edge may take a second for each, so they wait only for a mark as unread. A position
    /// with the wildcard generation would undo a later mark as unread that overtook it, so it is ordered like such a mark.
    fn ordering_keys_for_mark(&self, mark: &MarkRead) -> Vec<OrderingKey> {
        let ordering_key = OrderingKey::Unread((mark.group.clone(), mark.channel.clone()));
        if mark.back || mark.read.is_always_current() {
            let all_read = self
                .queues
                .contains_key(&OrderingKey::AllRead)
                .then_some(OrderingKey::AllRead);
            return all_read.into_iter().chain([ordering_key]).collect();
        }
        let regresses =
            |op: &OpId| matches!(self.task(*op), Some(Task::Call(Request::MarkRead(mark))) if mark.back);
        if self
            .queues
            .get(&ordering_key)
            .is_some_and(|queued| queued.iter().any(regresses))
        {
            vec![ordering_key]
        } else {
            Vec::new()
        }
    }

    /// If a new `MarkRead` names a generation that this client has itself ended by a mark as unread, moves it to the generation after
    /// those marks. That way, only another device's mark can make a call stale.
    pub(super) fn apply_local_unread_marks(&self, task: &mut Task) {
        if let Task::Call(Request::MarkRead(mark)) = task
            && let Some(marks) = self
                .local_unread_marks
                .iter()
                .find(|marks| marks.key.0 == mark.group && marks.key.1 == mark.channel)
            && marks.epoch == mark.read.position.epoch
            && marks.superseded.contains(&mark.read.generation)
        {
            mark.read.generation = marks.superseded.end;
        }
    }

    fn record_mark(&mut self, key: Key, epoch: Epoch, mut ended: Range<u32>) {
        let index = self.local_unread_marks.iter().position(|marks| marks.key == key);
        if let Some(earlier) = index.and_then(|index| self.local_unread_marks.remove(index))
            && (earlier.epoch, earlier.superseded.end) == (epoch, ended.start)
        {
            ended.start = earlier.superseded.start;
        }
        self.local_unread_marks.push_front(LocalUnreadMarks {
            key,
            epoch,
            superseded: ended,
        });
        self.local_unread_marks.truncate(LOCAL_UNREAD_MARKS_MAX);
    }

    /// If `op` was a mark as unread that has begun a new generation, moves the calls queued behind it into that generation. They could not
    /// know it when they were issued, and the cluster would ignore them as stale although they came later.
    pub(super) fn propagate_generation(&mut self, op: OpId, response: &message::ReadUpTo) {
        let Some(Task::Call(Request::MarkRead(mark))) = self.task(op) else {
            return;
        };
        let current = response.read;
        let before = if mark.read.is_always_current() {
            current.generation.saturating_sub(1)
        } else {
            mark.read.generation
        };
        if !mark.back
            || current.position != mark.read.position
            || current.generation != before.saturating_add(1)
        {
            return;
        }
        let key = (mark.group.clone(), mark.channel.clone());
        self.record_mark(key.clone(), current.position.epoch, before..current.generation);
        for queued in self
            .queues
            .get(&OrderingKey::Unread(key))
            .cloned()
            .unwrap_or_default()
        {
            if let Some(Task::Call(Request::MarkRead(next))) = self.task_mut(queued)
                && next.read.generation == before
            {
                next.read.generation = current.generation;
            }
        }
    }
}

impl ClientMachine {
    /// The last error of the oldest command that is being retried, or else of a subscription that is being retried; `None` if there is
    /// none. It lets an application show why it is waiting. Rate limits are in [`Self::rate_limits`] instead, and a pending
    /// review is no problem.
    pub fn refusal(&self) -> Option<&message::Error> {
        self.refusal_of(|_| true)
    }

    /// Like [`Self::refusal`], but considers only the commands that `filter` accepts, and all subscriptions.
    pub fn refusal_of(&self, filter: impl Fn(OpId) -> bool) -> Option<&message::Error> {
        let operations = self.operations.refusals().filter(|(op, _)| filter(*op));
        let all = operations
            .map(|(_, refusal)| refusal)
            .chain(self.subscriptions.refused.values());
        all.map(|refusal| &refusal.error)
            .find(|error| !error.is_deferral())
    }
}
