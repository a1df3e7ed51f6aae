//! The users, groups and channels of the scenario.

use throng_protocol::ids::{ChannelId, GroupId, RoleId, UserGroupId};

pub(super) use crate::history::User;
use crate::requests::GroupRequests;
use crate::world::VALID_NAME;

/// Creates the groups, and never loses access to a channel.
pub(super) const OWNER: User = User(0);

/// The users with live lists. At first each of three has access to one private channel, and the last one to all.
pub(super) const LISTED: User = User(1);
pub(super) const STAFF: User = User(2);
pub(super) const CREW: User = User(3);
pub(super) const INSIDER: User = User(4);
pub(super) const HOLDERS: [User; 4] = [LISTED, STAFF, CREW, INSIDER];

/// A member without a live list, who leaves.
pub(super) const BYSTANDER: User = User(5);

pub(super) const USERS: [User; 6] = [OWNER, LISTED, STAFF, CREW, INSIDER, BYSTANDER];

/// The update interval of [`Group::Slow`].
pub(super) const SLOW_INTERVAL_S: u8 = 4;

/// The frames that a client has opted in to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Style {
    Personal,
    Released,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    Town,
    /// With a longer update interval.
    Slow,
}

/// The channels of each group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Room {
    Lobby,
    Hall,
    ByName,
    ByRole,
    ByUserGroup,
    /// Turns private and public. The role is on its access list.
    Changing,
    /// Is deleted and created again.
    Passing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Channel(pub Group, pub Room);

impl Group {
    pub const ALL: [Self; 2] = [Self::Town, Self::Slow];

    pub fn id(self) -> GroupId {
        GroupId::new(&format!("{self:?}")).expect(VALID_NAME)
    }

    pub fn requests(self) -> GroupRequests {
        GroupRequests::new(self.id())
    }

    pub fn channels(self) -> [Channel; 7] {
        use Room::{ByName, ByRole, ByUserGroup, Changing, Hall, Lobby, Passing};
        [Lobby, Hall, ByName, ByRole, ByUserGroup, Changing, Passing].map(|room| Channel(self, room))
    }
}

impl Room {
    pub fn starts_private(self) -> bool {
        matches!(self, Self::ByName | Self::ByRole | Self::ByUserGroup)
    }

    pub fn admits_role(self) -> bool {
        matches!(self, Self::ByRole | Self::Changing)
    }

    pub fn admits_user_group(self) -> bool {
        self == Self::ByUserGroup
    }
}

impl Channel {
    pub fn all() -> impl Iterator<Item = Self> {
        Group::ALL.into_iter().flat_map(Group::channels)
    }

    pub fn named(group: &GroupId, id: &ChannelId) -> Option<Self> {
        Self::all().find(|channel| channel.0.id() == *group && channel.id() == *id)
    }

    pub fn id(self) -> ChannelId {
        ChannelId::new(&format!("{:?}", self.1)).expect(VALID_NAME)
    }
}

pub(super) fn role() -> RoleId {
    RoleId::new("staff").expect(VALID_NAME)
}

/// The owner's role, which is on every access list.
pub(super) fn owner_role() -> RoleId {
    RoleId::new("keeper").expect(VALID_NAME)
}

pub(super) fn user_group() -> UserGroupId {
    UserGroupId::new("crew").expect(VALID_NAME)
}
