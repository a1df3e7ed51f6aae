//! The back end's operations on channels: archiving, access lists, retention, deletion and creation.

use throng_protocol::cluster::{FenceRequest, Request, Retention};
use throng_protocol::ids::{ChannelNumber, UserGroupId, UserNumber};

use crate::history::{Channel, User};
use crate::requests::GroupRequests;
use crate::world::{self, VALID_NAME};

/// An operation of the back end on a channel.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Placing {
    /// Archives or unarchives the channel.
    Archive(bool),
    /// Makes the channel private or public, and sets the role and the user group on its access list.
    List {
        private: bool,
        /// Whether the moderator role is on the list.
        role: bool,
        /// Whether the user group [`team`] is on the list.
        team: bool,
    },
    /// Adds a member to the access list.
    LetIn(User),
    /// Removes a member from the access list.
    PutOut(User),
    /// Adds a member to the user group [`team`].
    Fill(User),
    /// Removes a member from that user group.
    TakeOut(User),
    /// Sets the retention limits; 0 means unlimited.
    Retain {
        entries: u64,
        age_ms: u64,
    },
    Delete,
    /// Creates the channel unless it exists. Only [`world::SECRET`] is created private.
    Create,
}

/// Makes a channel public.
pub const PUBLIC: Placing = Placing::List {
    private: false,
    role: true,
    team: true,
};

/// The retention that is set at the end of a run.
pub const KEPT: Placing = Placing::Retain {
    entries: 8,
    age_ms: 0,
};

/// The user group for access to the private channel.
pub fn team() -> UserGroupId {
    UserGroupId::new("team").expect(VALID_NAME)
}

impl Placing {
    /// The member that it concerns, if any.
    #[must_use]
    pub fn user(self) -> Option<User> {
        match self {
            Self::LetIn(user) | Self::PutOut(user) | Self::Fill(user) | Self::TakeOut(user) => Some(user),
            Self::Archive(_) | Self::List { .. } | Self::Retain { .. } | Self::Delete | Self::Create => None,
        }
    }

    /// The operation that must follow this one before the run can settle, if any. It unarchives or recreates the channel, makes it public,
    /// or sets the final retention.
    #[must_use]
    pub fn undone_by(self) -> Option<Self> {
        match self {
            Self::Archive(true) => Some(Self::Archive(false)),
            Self::List { private: true, .. } => Some(PUBLIC),
            Self::Retain { .. } if self != KEPT => Some(KEPT),
            Self::Delete => Some(Self::Create),
            _ => None,
        }
    }

    /// Builds the cluster request. The numbers of the member and the channel are used only by operations that need them.
    pub fn request(self, channel: Channel, (number, of): (UserNumber, ChannelNumber)) -> Request {
        let is_secret = channel == world::SECRET;
        let (group, channel, by) = (GroupRequests::new(channel.group().id()), channel.id(), None);
        match self {
            Self::Archive(archived) => group.fence(FenceRequest::ArchiveChannel {
                channel,
                archived,
                by,
            }),
            Self::Retain { entries, age_ms } => group.fence(FenceRequest::SetRetention {
                channel,
                retention: retention(entries, age_ms),
                by,
            }),
            Self::Create => group.create_channel(channel, is_secret),
            Self::Delete => group.delete_channel(channel, of),
            Self::List {
                private,
                role,
                team: has_team,
            } => {
                let roles = Vec::from_iter(role.then(world::moderator));
                group.set_access_list(channel, private, roles, has_team.then(team))
            }
            Self::LetIn(user) => group.set_listed(channel, (user.id(), number), true),
            Self::PutOut(user) => group.set_listed(channel, (user.id(), number), false),
            Self::Fill(user) => group.set_in_user_group(team(), (user.id(), number), true),
            Self::TakeOut(user) => group.set_in_user_group(team(), (user.id(), number), false),
        }
    }
}

/// Converts retention limits, where 0 means unlimited.
fn retention(entries: u64, age_ms: u64) -> Retention {
    Retention {
        max_age_ms: (age_ms > 0).then_some(age_ms),
        max_entries: (entries > 0).then_some(entries),
        max_bytes: None,
    }
}
