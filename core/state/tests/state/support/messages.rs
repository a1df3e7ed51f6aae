//! Messages, their options and changes, and positions in a log.

use bytes::Bytes;
use throng_protocol::cluster::{Anchor, Direction};
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Epoch, Position, Seq, Ts, UserId, UserNumber};
use throng_protocol::model::{
    GrantClaims, Mentions, MessageOptions, Permissions, Retention, StoredChange, StoredOptions,
};
use throng_state::command::{AppendMessage, ChangeMessage, MessageCommand};
use throng_state::query::PageQuery;
use throng_state::{Command, Reply};

use super::{NOW, app, group, role, user};

/// The stored form of message options. Each recipient `user-N` resolves to user number N.
pub fn kept(said: MessageOptions) -> StoredOptions {
    let number = |user: &UserId| {
        user.as_str()
            .strip_prefix("user-")
            .and_then(|number| number.parse().ok())
    };
    let numbers = said
        .targets
        .iter()
        .map(|user| UserNumber(number(user).expect("a number")));
    StoredOptions {
        target_numbers: numbers.collect(),
        ..said.into()
    }
}

/// A message of user `sender` to channel 1, first tried and proposed at [`NOW`].
pub fn message(sender: u64, id: u64, body: &str) -> AppendMessage {
    AppendMessage {
        expansion: Vec::new(),
        qualities: None,
        channel: ChannelNumber(1),
        claims: GrantClaims {
            limits: Default::default(),
            roles: Vec::new(),
            user_groups: Vec::new(),
            app: app(),
            group: group("g"),
            user: user(sender),
            number: UserNumber(sender),
            version: 1,
            since: 1,
            issued_ms: NOW,
            muted_until: 0,
            fenced: 0,
            permissions: Permissions::EVERYONE,
        },
        client_message_id: ClientMessageId(id),
        first_attempt_ms: NOW,
        proposed_ms: NOW,
        body: Bytes::copy_from_slice(body.as_bytes()),
    }
}

/// The same message, first tried and proposed at another time.
pub fn at(ms: u64, message: AppendMessage) -> AppendMessage {
    AppendMessage {
        first_attempt_ms: ms,
        proposed_ms: ms,
        ..message
    }
}

pub fn append(message: &AppendMessage) -> Command {
    Command::Message(MessageCommand::Append(message.clone()))
}

pub fn appended(seq: u64, ts: Ts, repeat: bool) -> Reply {
    Reply::Appended {
        epoch: Epoch(1),
        seq: Seq(seq),
        ts,
        repeat,
    }
}

/// A query for the entries on one side of an anchor.
pub fn entries_at(anchor: Anchor, direction: Direction, limit: u32, bytes_target: usize) -> PageQuery {
    PageQuery {
        anchor,
        direction,
        limit,
        bytes_target,
        fences: false,
        reader: None,
    }
}

/// A position in the first epoch.
pub fn at_seq(seq: u64) -> Position {
    in_epoch(1, seq)
}

pub fn in_epoch(epoch: u32, seq: u64) -> Position {
    let (epoch, seq) = (Epoch(epoch), Seq(seq));
    Position { epoch, seq }
}

/// The timestamp of an entry while the leader's clock stays at [`NOW`].
pub fn stamp(seq: u64) -> Ts {
    Ts(Ts::from_millis(NOW).0 + seq - 1)
}

/// A retention policy that limits only the number of entries.
pub fn last_entries(count: u64) -> Retention {
    Retention {
        max_entries: Some(count),
        ..Retention::FOREVER
    }
}

/// The options of a targeted message.
pub fn for_users(numbers: &[u64]) -> MessageOptions {
    MessageOptions {
        targets: numbers.iter().copied().map(user).collect(),
        ..MessageOptions::default()
    }
}

pub fn mentions_of(all: bool, roles: &[&str], users: &[u64]) -> Mentions {
    Mentions {
        all,
        roles: roles.iter().copied().map(role).collect(),
        users: users.iter().copied().map(user).collect(),
        ..Mentions::default()
    }
}

/// A change with the channel, sender, idempotency key and times of the message `by`.
pub fn changing(by: AppendMessage, target: Position, change: StoredChange) -> ChangeMessage {
    ChangeMessage {
        channel: by.channel,
        claims: by.claims,
        client_message_id: by.client_message_id,
        first_attempt_ms: by.first_attempt_ms,
        proposed_ms: by.proposed_ms,
        target,
        change,
        note: None,
        lock: None,
        notify: false,
    }
}

/// A change in channel 1 by user 1, with all permissions.
pub fn moderation(id: u64, target: u64, change: StoredChange) -> ChangeMessage {
    let mut by = message(1, id, "");
    by.claims.permissions = Permissions::ALL;
    changing(by, at_seq(target), change)
}
