//! App-wide suspensions of users. The meta shard stores them with a change log, which every core node and edge follows.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::sanctions::Note;
use super::{Reply, Request};
use crate::model::ids::{AppId, ShardId, Ts, UserId, UserNumber};

/// The `until_ms` of a permanent suspension.
pub const PERMANENT: u64 = u64::MAX;

/// A request about suspensions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SuspensionRequest {
    /// Suspends a user, or lifts the suspension. Answered with `Set` when the live core nodes enforce it. Not from edges.
    Set(SuspensionUpdate),
    /// The app's suspensions in effect, by ascending user number. Linearizable. Answered with `Page`; not from edges.
    List {
        app: AppId,
        after: UserNumber,
        limit: u32,
    },
    /// A page of the change log after a position, from any node. Answered with `Changes`.
    Changes { after: Ts },
    /// Answered with `Done` when the node enforces the change at a position. Core nodes only.
    Await { position: Ts },
    /// Whether a message shard has yet to delete messages of a suspended user. Answered with `IsDeleting`; not from edges.
    IsDeleting {
        shard: ShardId,
        app: AppId,
        number: UserNumber,
    },
}

/// A new suspension, which replaces any earlier one, or its lifting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspensionUpdate {
    pub app: AppId,
    pub user: UserId,
    pub number: UserNumber,
    /// The end in Unix milliseconds, or [`PERMANENT`]; 0 lifts the suspension.
    pub until_ms: u64,
    /// Deletes the user's messages of this many past seconds in all groups and direct chats.
    pub delete_messages_s: u32,
    pub note: Note,
}

/// A suspension that is in effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspension {
    pub user: UserId,
    pub number: UserNumber,
    /// When it was imposed, Unix milliseconds.
    pub at_ms: u64,
    /// Its end in Unix milliseconds, or [`PERMANENT`].
    pub until_ms: u64,
    pub note: Note,
}

/// Consecutive suspensions of an app. A page may be short without being the last.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspensionPage {
    pub suspensions: Vec<Suspension>,
    /// The `after` of the next page, if there may be one.
    pub next: Option<UserNumber>,
}

/// Consecutive entries of the change log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspensionChanges {
    /// Each has its position, the user, and the new end of the user's suspension.
    pub changes: Vec<(Ts, UserNumber, u64)>,
    pub has_more: bool,
}

/// The payload of [`Reply::Suspensions`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SuspensionReply {
    /// Whether the user was suspended before.
    Set(bool),
    Page(SuspensionPage),
    Changes(SuspensionChanges),
    IsDeleting(bool),
}

/// A follower's copy of the suspensions of all apps.
#[derive(Debug, Default)]
pub struct SuspendedUsers {
    until_ms: BTreeMap<UserNumber, u64>,
    position: Ts,
}

impl SuspendedUsers {
    /// The position of the last change that it has.
    pub fn position(&self) -> Ts {
        self.position
    }

    /// Applies the changes that it does not have yet.
    pub fn apply(&mut self, page: &SuspensionChanges) {
        for &(position, number, until_ms) in &page.changes {
            if position > self.position {
                self.position = position;
                match until_ms {
                    0 => self.until_ms.remove(&number),
                    _ => self.until_ms.insert(number, until_ms),
                };
            }
        }
    }

    /// The end of a user's suspension, if that is in effect at `now_ms`.
    pub fn until_ms(&self, number: UserNumber, now_ms: u64) -> Option<u64> {
        self.until_ms
            .get(&number)
            .copied()
            .filter(|until_ms| now_ms < *until_ms)
    }

    /// The error message for a user who is suspended at `now_ms`; `None` for any other.
    pub fn refusal(&self, number: UserNumber, now_ms: u64) -> Option<String> {
        self.until_ms(number, now_ms).map(refusal_text)
    }
}

/// The error message for a user who is suspended until a time.
pub fn refusal_text(until_ms: u64) -> String {
    match until_ms {
        PERMANENT => "the user is suspended".to_owned(),
        _ => format!("the user is suspended until {until_ms} (Unix milliseconds)"),
    }
}

impl From<SuspensionRequest> for Request {
    fn from(request: SuspensionRequest) -> Self {
        Self::Suspensions(Box::new(request))
    }
}

impl From<SuspensionReply> for Reply {
    fn from(reply: SuspensionReply) -> Self {
        Self::Suspensions(Box::new(reply))
    }
}
