//! What the back end of the app decides about channels in a run: which are archived, and who gets into private ones.

use throng_protocol::cluster::{FenceRequest, Request, Retention};
use throng_protocol::ids::{ChannelNumber, UserGroupId, UserNumber};

use crate::history::{Channel, User};
use crate::requests::GroupRequests;
use crate::world::{self, VALID_NAME};

/// What is decided about a channel.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Placing {
    /// Whether it is archived.
    Archive(bool),
    /// Whether only those get in who are on its access list, and what is on that beside members.
    List {
        /// Whether only they get in.
        private: bool,
        /// Whether the group's role is on it.
        role: bool,
        /// Whether the group's user group is.
        team: bool,
    },
    /// A member comes onto the access list.
    LetIn(User),
    /// A member goes off it.
    PutOut(User),
    /// A member comes into the user group.
    Fill(User),
    /// A member goes out of it.
    TakeOut(User),
    /// How many entries it keeps, and for how long; 0 for all and for ever.
    Retain {
        /// How many.
        entries: u64,
        /// For how many milliseconds.
        age_ms: u64,
    },
    /// The channel is deleted.
    Delete,
    /// A channel of its name is made, unless there is one; as a private one if it is to be secret.
    Create,
}

/// Everybody is let into a channel.
pub const PUBLIC: Placing = Placing::List {
    private: false,
    role: true,
    team: true,
};

/// What is kept when all is to come to an end.
pub const KEPT: Placing = Placing::Retain {
    entries: 8,
    age_ms: 0,
};

/// The user group of each group.
pub fn team() -> UserGroupId {
    UserGroupId::new("team").expect(VALID_NAME)
}

impl Placing {
    /// Whom it names.
    #[must_use]
    pub fn user(self) -> Option<User> {
        match self {
            Self::LetIn(user) | Self::PutOut(user) | Self::Fill(user) | Self::TakeOut(user) => Some(user),
            Self::Archive(_) | Self::List { .. } | Self::Retain { .. } | Self::Delete | Self::Create => None,
        }
    }

    /// What opens again what it closes to somebody, when all is to come to an end.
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

    /// The request to a core node, with the numbers of whom it names and of the channel, where it takes them.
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

/// How long a channel keeps what is in it; 0 for no limit.
fn retention(entries: u64, age_ms: u64) -> Retention {
    Retention {
        max_age_ms: (age_ms > 0).then_some(age_ms),
        max_entries: (entries > 0).then_some(entries),
        max_bytes: None,
    }
}
