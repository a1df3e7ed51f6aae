//! The commands about bans.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::bans::BanUsers;
use throng_protocol::fair::Priority;
use throng_protocol::ids::{AppId, GroupId, UserNumber};
use throng_protocol::model::Level;

use super::spec::{Events, Spec};
use crate::Outgoing;

/// A command to a management shard. `proposed_ms` is the leader's clock, Unix milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanCommand {
    /// Reply: [`BanOutcome::Banned`].
    Ban {
        app: AppId,
        group: GroupId,
        request: BanUsers,
        proposed_ms: u64,
    },
    /// Reply: [`BanOutcome::Lifted`].
    Unban {
        app: AppId,
        group: GroupId,
        number: UserNumber,
        /// The requesting member; `None` for the app's back end.
        by: Option<UserNumber>,
        proposed_ms: u64,
    },
    /// Removes the next expired bans of any group. Reply: [`Purged`](crate::reply::Reply::Purged).
    Expire { proposed_ms: u64 },
}

impl BanCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        match self {
            Self::Ban { app, group, .. } | Self::Unban { app, group, .. } => {
                let spec = Spec::group(Level::FOURTH, app, group);
                spec.events(Events::Derived).priority(Priority::Moderation)
            }
            Self::Expire { .. } => Spec::internal(Level::FOURTH),
        }
    }
}

/// The payload of [`Reply::Bans`](crate::reply::Reply::Bans).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanOutcome {
    /// To `Ban`.
    Banned {
        /// The number of bans that are new or have a new end.
        banned: u32,
        /// The number of memberships that it ended.
        removed: u32,
        /// The group's version afterwards.
        version: u64,
        /// The outbox records of the last kick, by target; none if it removed nobody.
        sent: Vec<Outgoing>,
    },
    /// To `Unban`.
    Lifted { existed: bool },
    /// To `JoinAll` in place of `Joined`, if it has skipped banned users.
    Joined { joined: u32, banned: u32 },
    /// To `ScanMessages`.
    Scanned {
        /// The number of messages that the step deleted.
        deleted: u32,
    },
}
