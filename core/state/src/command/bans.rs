//! The commands about bans.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::bans::BanUsers;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::encoding::Since;
use throng_protocol::fair::Priority;
use throng_protocol::ids::{AppId, GroupId, UserNumber};
use throng_protocol::model::ClusterVersion;

use super::spec::{Events, Spec};

/// A command to a management shard. `proposed_ms` is the leader's clock, Unix milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanCommand {
    /// Reply: [`BanOutcome::Banned`](super::BanOutcome::Banned).
    Ban {
        app: AppId,
        group: GroupId,
        request: BanUsers,
        proposed_ms: u64,
    },
    /// Reply: [`BanOutcome::Lifted`](super::BanOutcome::Lifted).
    Unban {
        app: AppId,
        group: GroupId,
        number: UserNumber,
        /// The requesting member; `None` for the app's back end.
        by: Option<UserNumber>,
        proposed_ms: u64,
        #[serde(with = "Since::<5>")]
        note: Note,
    },
    /// Removes the next expired bans of any group. Reply: [`Purged`](crate::reply::Reply::Purged).
    Expire { proposed_ms: u64 },
}

impl BanCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        match self {
            Self::Ban { app, group, .. } | Self::Unban { app, group, .. } => {
                let spec = Spec::group(ClusterVersion::V4, app, group);
                spec.events(Events::Derived).priority(Priority::Moderation)
            }
            Self::Expire { .. } => Spec::internal(ClusterVersion::V4),
        }
    }
}
