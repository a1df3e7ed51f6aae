//! Fences: the points in a group's history at which a user's right is revoked.

use crate::model::ids::{ChannelNumber, UserNumber};

/// Most pending channels that the response to a kick or mute names: enough for a person to read, and bounded.
pub const PENDING_CHANNELS_MAX: usize = 100;

/// How a fence changed what its user may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum FenceKind {
    /// The membership was ended by another: no sends, no reads.
    Kick,
    /// The user has left: no sends, no reads.
    Left,
    /// The user may not send until a moment; reading goes on.
    Mute,
    /// The user may do less than before; reading goes on.
    Rights,
    /// The user has lost a role, a user group or a place on an access list, and maybe private channels with it;
    /// of number 0: everybody may have. Reading of public channels goes on.
    Access,
    /// Whoever is in this channel may be no more: it has become private, or something went off its access list.
    Channel(ChannelNumber),
}

impl FenceKind {
    /// The name in exports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kick => "kick",
            Self::Left => "left",
            Self::Mute => "mute",
            Self::Rights => "rights",
            Self::Access => "access",
            Self::Channel(_) => "channel",
        }
    }

    /// Whether the user reads nothing after the fence.
    pub fn ends_reading(self) -> bool {
        matches!(self, Self::Kick | Self::Left)
    }
}

/// A fence as followers of a channel are told of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fence {
    /// The version of the group's management state that made it; ascending per group.
    pub version: u64,
    /// Whom it touches; 0 for everybody.
    pub number: UserNumber,
    /// What it does.
    pub kind: FenceKind,
}
