//! Convenience methods for the common requests. [`ClientMachine::ask`] sends any other request.

use super::{ClientMachine, CommandError, Draft, Key, OpId, Signal, SyncFrom};
use crate::frames::message::{
    self, Anchor, Changes, CreateChannel, CreateGroup, Direction, Hide, History, Join, Kick, Leave, Mute,
    QuerySend, ReadChannels, ReadExpansion, ReadHidden, ReadMentions, ReadMessages, ReadVersions, Sync,
    UNSENT,
};
use crate::model::Change;
use crate::model::ids::{ChannelId, ClientMessageId, Epoch, GroupId, Position, Seq, UserId};

impl ClientMachine {
    /// Sends a message. The answer comes once, however often it has to be tried.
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

    /// Changes a message. The answer comes once, however often it has to be tried.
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
        self.ask(now_ms, change)
    }

    /// Asks which messages of a range have changed after an entry.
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
        self.ask(now_ms, changes)
    }

    /// Asks for the keys of a message's expansion after one; after the empty one for the first.
    pub fn expansion(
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
        self.ask(now_ms, read)
    }

    /// Asks what became of a send or a change under a key.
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
        self.ask(now_ms, query)
    }

    /// Asks for messages by their places, ascending.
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
        self.ask(now_ms, read)
    }

    /// Creates a group; succeeds again for its creator.
    pub fn create_group(&mut self, now_ms: u64, group: GroupId) -> Result<OpId, CommandError> {
        let request = UNSENT;
        self.ask(now_ms, CreateGroup { request, group })
    }

    /// Creates a channel.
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
        self.ask(now_ms, create)
    }

    /// Joins a group; succeeds again for a member.
    pub fn join(&mut self, now_ms: u64, group: GroupId) -> Result<OpId, CommandError> {
        let request = UNSENT;
        self.ask(now_ms, Join { request, group })
    }

    /// Leaves a group.
    pub fn leave(&mut self, now_ms: u64, group: GroupId) -> Result<OpId, CommandError> {
        let request = UNSENT;
        self.ask(now_ms, Leave { request, group })
    }

    /// Ends a user's membership.
    pub fn kick(&mut self, now_ms: u64, group: GroupId, user: UserId) -> Result<OpId, CommandError> {
        let request = UNSENT;
        self.ask(now_ms, Kick { request, group, user })
    }

    /// Takes a user's right to send away until a moment of the cluster's clock, Unix milliseconds;
    /// 0 gives it back.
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
        };
        self.ask(now_ms, mute)
    }

    /// Asks for a page of history.
    pub fn history(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
        anchor: impl Into<Anchor>,
        direction: Direction,
        limit: u32,
    ) -> Result<OpId, CommandError> {
        self.ask(now_ms, History::at(group, channel, anchor, direction, limit))
    }

    /// Asks for the entries after a position, or with a time stamp later than one.
    pub fn sync(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
        from: impl Into<SyncFrom>,
        limit: u32,
    ) -> Result<OpId, CommandError> {
        self.ask(now_ms, Sync::after(group, channel, from, limit))
    }

    /// Sends a signal to whoever is online in a channel, or in a whole group. It is tried once.
    pub fn signal(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: Option<ChannelId>,
        signal: Signal,
    ) -> Result<OpId, CommandError> {
        self.ask(now_ms, signal.into_request(group, channel))
    }

    /// Hides messages of a channel from the user; 1 to `HIDDEN_SEQS_MAX`, in any order.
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
        self.ask(now_ms, hide)
    }

    /// Asks what the user has hidden of a channel after a place; after 0 for the first.
    pub fn hidden(&mut self, now_ms: u64, (group, channel): Key, after: Seq) -> Result<OpId, CommandError> {
        let read = ReadHidden {
            request: UNSENT,
            group,
            channel,
            after,
        };
        self.ask(now_ms, read)
    }

    /// Asks where the user was mentioned in a group: the newest first with an empty `since`, what follows an earlier
    /// answer with its `next`, and with `newer` only what came after the first of those answers.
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
        self.ask(now_ms, read)
    }

    /// Asks which blocks of a range have changed after an entry.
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
        self.ask(now_ms, read)
    }

    /// Asks which channels of a group the user is in, those with a name after another; after none for the first.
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
        self.ask(now_ms, read)
    }
}
