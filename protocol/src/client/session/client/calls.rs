//! Convenience methods for the common requests. [`ClientMachine::call`] sends any other request.

use super::{ClientMachine, CommandError, Draft, Key, OpId, Signal, SyncFrom};
use crate::frames::message::{
    self, Anchor, Changes, CreateChannel, CreateGroup, Direction, Hide, History, Join, Kick, Leave, Mute,
    QuerySend, ReadChannels, ReadExpansion, ReadHidden, ReadMentions, ReadMessages, ReadVersions, Sync,
    UNSENT,
};
use crate::model::Change;
use crate::model::ids::{ChannelId, ClientMessageId, Epoch, GroupId, Position, Seq, UserId};

impl ClientMachine {
    /// Sends a message, with `id` as its idempotency key. The command has exactly one result, however often it is retried.
    pub fn send(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
        id: ClientMessageId,
        draft: impl Into<Draft>,
    ) -> Result<OpId, CommandError> {
        self.send_since(now_ms, group, channel, id, draft, None)
    }

    /// Changes the message at `target`, with `id` as the idempotency key. The command has exactly one result, however often it is retried.
    pub fn change(
        &mut self,
        now_ms: u64,
        (group, channel): Key,
        id: ClientMessageId,
        target: Position,
        change: Change,
    ) -> Result<OpId, CommandError> {
        let change = message::Change {
            request: UNSENT,
            group,
            channel,
            client_message_id: id,
            first_attempt_ms: 0,
            target,
            change,
        };
        self.call(now_ms, change)
    }

    /// Fetches the messages in `from..=to` that have changed after the seq `since`.
    pub fn changes(
        &mut self,
        now_ms: u64,
        (group, channel): Key,
        from: Position,
        to: Seq,
        since: Seq,
    ) -> Result<OpId, CommandError> {
        let changes = Changes {
            request: UNSENT,
            group,
            channel,
            from,
            to,
            since,
        };
        self.call(now_ms, changes)
    }

    /// Fetches a page of a message's key-value extensions, starting after the key `after`; empty for the first page.
    pub fn extensions(
        &mut self,
        now_ms: u64,
        (group, channel): Key,
        target: Position,
        after: String,
    ) -> Result<OpId, CommandError> {
        let read = ReadExpansion {
            request: UNSENT,
            group,
            channel,
            target,
            after,
        };
        self.call(now_ms, read)
    }

    /// Looks up the outcome of an earlier send or change by its idempotency key.
    pub fn query_send(
        &mut self,
        now_ms: u64,
        (group, channel): Key,
        id: ClientMessageId,
    ) -> Result<OpId, CommandError> {
        let query = QuerySend {
            request: UNSENT,
            group,
            channel,
            client_message_id: id,
        };
        self.call(now_ms, query)
    }

    /// Fetches messages by seq. `seqs` must be ascending.
    pub fn messages(
        &mut self,
        now_ms: u64,
        (group, channel): Key,
        epoch: Epoch,
        seqs: Vec<Seq>,
    ) -> Result<OpId, CommandError> {
        let read = ReadMessages {
            request: UNSENT,
            group,
            channel,
            epoch,
            seqs,
        };
        self.call(now_ms, read)
    }

    /// Creates a group. Repeating the call succeeds for the group's creator.
    pub fn create_group(&mut self, now_ms: u64, group: GroupId) -> Result<OpId, CommandError> {
        let request = UNSENT;
        self.call(now_ms, CreateGroup { request, group })
    }

    /// Creates a channel in an existing group.
    pub fn create_channel(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
    ) -> Result<OpId, CommandError> {
        let create = CreateChannel {
            request: UNSENT,
            group,
            channel,
        };
        self.call(now_ms, create)
    }

    /// Joins a group. The call also succeeds if the user is already a member.
    pub fn join(&mut self, now_ms: u64, group: GroupId) -> Result<OpId, CommandError> {
        let request = UNSENT;
        self.call(now_ms, Join { request, group })
    }

    /// Leaves a group. On success, the active subscriptions to its channels end.
    pub fn leave(&mut self, now_ms: u64, group: GroupId) -> Result<OpId, CommandError> {
        let request = UNSENT;
        self.call(now_ms, Leave { request, group })
    }

    /// Removes another user from a group.
    pub fn kick(&mut self, now_ms: u64, group: GroupId, user: UserId) -> Result<OpId, CommandError> {
        let request = UNSENT;
        self.call(
            now_ms,
            Kick {
                request,
                group,
                user,
                reason: String::new(),
            },
        )
    }

    /// Mutes a member until `until_ms`, in Unix milliseconds on the cluster's clock; 0 unmutes.
    pub fn mute(
        &mut self,
        now_ms: u64,
        group: GroupId,
        user: UserId,
        until_ms: u64,
    ) -> Result<OpId, CommandError> {
        let mute = Mute {
            request: UNSENT,
            group,
            user,
            until_ms,
            reason: String::new(),
        };
        self.call(now_ms, mute)
    }

    /// Fetches a page of history before or after `anchor`.
    pub fn history(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
        anchor: impl Into<Anchor>,
        direction: Direction,
        limit: u32,
    ) -> Result<OpId, CommandError> {
        self.call(now_ms, History::at(group, channel, anchor, direction, limit))
    }

    /// Fetches the entries after a position or a timestamp.
    pub fn sync(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
        from: impl Into<SyncFrom>,
        limit: u32,
    ) -> Result<OpId, CommandError> {
        self.call(now_ms, Sync::after(group, channel, from, limit))
    }

    /// Sends a signal to a channel's subscribers, or to the group if `channel` is `None`; see [`message::Signal`]. It is never retried.
    pub fn signal(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: Option<ChannelId>,
        signal: Signal,
    ) -> Result<OpId, CommandError> {
        self.call(now_ms, signal.into_request(group, channel))
    }

    /// Hides messages of a channel for this user only: 1 to `HIDDEN_SEQS_MAX` seqs, in any order.
    pub fn hide(
        &mut self,
        now_ms: u64,
        (group, channel): Key,
        epoch: Epoch,
        seqs: Vec<Seq>,
    ) -> Result<OpId, CommandError> {
        let hide = Hide {
            request: UNSENT,
            group,
            channel,
            epoch,
            seqs,
        };
        self.call(now_ms, hide)
    }

    /// Fetches a page of the seqs that the user has hidden in a channel, starting after `after`; 0 for the first page.
    pub fn hidden(&mut self, now_ms: u64, (group, channel): Key, after: Seq) -> Result<OpId, CommandError> {
        let read = ReadHidden {
            request: UNSENT,
            group,
            channel,
            after,
        };
        self.call(now_ms, read)
    }

    /// Fetches the user's mentions in a group, newest first. `since` is empty for the first page, or the `next` of an earlier response to
    /// continue from there. With `newer`, the remaining older mentions are skipped and only new ones are returned.
    pub fn mentions(
        &mut self,
        now_ms: u64,
        group: GroupId,
        since: String,
        newer: bool,
        limit: u32,
    ) -> Result<OpId, CommandError> {
        let read = ReadMentions {
            request: UNSENT,
            group,
            since,
            newer,
            limit,
        };
        self.call(now_ms, read)
    }

    /// Fetches the versions of the blocks in `from..=to` that have changed after the seq `since`.
    pub fn versions(
        &mut self,
        now_ms: u64,
        (group, channel): Key,
        from: Position,
        to: Seq,
        since: Seq,
    ) -> Result<OpId, CommandError> {
        let read = ReadVersions {
            request: UNSENT,
            group,
            channel,
            from,
            to,
            since,
        };
        self.call(now_ms, read)
    }

    /// Fetches a page of the group's channels that the user can access, starting after the name `after`; `None` for the first page.
    pub fn channels(
        &mut self,
        now_ms: u64,
        group: GroupId,
        after: Option<ChannelId>,
    ) -> Result<OpId, CommandError> {
        let read = ReadChannels {
            request: UNSENT,
            group,
            after,
        };
        self.call(now_ms, read)
    }
}
