//! The groups, channels, users and devices of the scenario.

use std::ops::Range;

use rand::RngExt as _;
use throng_protocol::ids::{ChannelId, GroupId, RoleId, UserGroupId, UserId};
use throng_protocol::notify::NotifyLevel;
use throng_protocol::push::RoundKind;

use crate::requests::GroupRequests;
use crate::rng;
use crate::world::VALID_NAME;

/// Members who send. Their rights never change, and they chose `all` everywhere.
pub(super) const SPEAKERS: [User; 2] = [User(0), User(1)];

/// Members of [`Group::Team`] whose rights the script changes while rounds are paused.
pub(super) const KICKED: User = User(2);
pub(super) const EVICTED: User = User(3);
pub(super) const NEWCOMER: User = User(4);
pub(super) const MUTED: User = User(5);

/// Users with random rights and levels, which the workload changes.
pub(super) const RANDOM: Range<u16> = 6..32;

/// The members of [`Group::Desk`]: active throughout, idle later, idle later with the message read, and offline.
pub(super) const WORKING: User = User(32);
pub(super) const LEAVING: User = User(33);
pub(super) const READING: User = User(34);
pub(super) const OFFLINE: User = User(35);

/// The users who fill the large groups beyond one page.
pub(super) const CROWD: Range<u16> = 36..636;

/// The provider with withdrawals.
pub(super) const WITHDRAWING: Provider = Provider::Alpha;

/// The window of wide and ordinary rounds in the large groups, in [`Group::Forum`], and of named rounds in [`Group::Desk`].
pub(super) const LARGE_WINDOW_S: u32 = 2;
pub(super) const FORUM_WINDOW_S: u32 = 5;
pub(super) const DESK_WINDOW_S: u32 = 600;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct User(pub u16);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    /// Small, with the app's policy.
    Team,
    /// Small, at `mentions`, with windows, one notification per channel, and pushes of text only.
    Forum,
    /// Large.
    Crowd,
    /// Large, and deleted during a walk.
    Doomed,
    /// For re-checks.
    Desk,
}

/// The channels of each group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Room {
    Open,
    /// Its default differs from the group's.
    Special,
    /// For the role, and for listed members.
    Private,
    /// May be deleted.
    Doomed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Channel(pub Group, pub Room);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Provider {
    Alpha,
    Beta,
}

/// How a provider answers for a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Token {
    Valid,
    /// `unregistered`.
    Dead,
    /// `retry`, once per message.
    Busy,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Device {
    /// Its place among all devices, which is also its name.
    pub index: usize,
    pub user: User,
    pub provider: Provider,
    pub token: Token,
    pub hides_previews: bool,
}

impl User {
    pub fn all() -> impl Iterator<Item = Self> {
        (0..CROWD.end).map(Self)
    }

    pub fn id(self) -> UserId {
        UserId::new(&format!("u{}", self.0)).expect(VALID_NAME)
    }
}

impl Group {
    pub const ALL: [Self; 5] = [Self::Team, Self::Forum, Self::Crowd, Self::Doomed, Self::Desk];

    pub fn id(self) -> GroupId {
        GroupId::new(&format!("{self:?}")).expect(VALID_NAME)
    }

    pub fn requests(self) -> GroupRequests {
        GroupRequests::new(self.id())
    }

    pub fn is_large(self) -> bool {
        matches!(self, Self::Crowd | Self::Doomed)
    }

    pub fn channels(self) -> [Channel; 4] {
        [Room::Open, Room::Special, Room::Private, Room::Doomed].map(|room| Channel(self, room))
    }

    pub fn window_s(self, kind: RoundKind) -> u32 {
        match (self, kind) {
            (Self::Desk, RoundKind::Named) => DESK_WINDOW_S,
            (Self::Team | Self::Desk, _) | (_, RoundKind::Named) => 0,
            (Self::Forum, _) => FORUM_WINDOW_S,
            (Self::Crowd | Self::Doomed, _) => LARGE_WINDOW_S,
        }
    }
}

impl Channel {
    pub fn id(self) -> ChannelId {
        ChannelId::new(&format!("{:?}", self.1)).expect(VALID_NAME)
    }

    /// The level of members without a setting.
    pub fn default_level(self) -> NotifyLevel {
        match (
            matches!(self.0, Group::Team | Group::Desk),
            self.1 == Room::Special,
        ) {
            (true, false) | (false, true) => NotifyLevel::All,
            (true, true) | (false, false) => NotifyLevel::Mentions,
        }
    }

    /// The first channel of those that share a notification with this one.
    pub fn thread(self) -> Self {
        match self.0 {
            Group::Forum => self,
            group => Self(group, Room::Open),
        }
    }
}

impl Provider {
    pub const ALL: [Self; 2] = [Self::Alpha, Self::Beta];

    pub fn name(self) -> &'static str {
        match self {
            Self::Alpha => "alpha",
            Self::Beta => "beta",
        }
    }
}

pub(super) fn role() -> RoleId {
    RoleId::new("staff").expect(VALID_NAME)
}

pub(super) fn user_group() -> UserGroupId {
    UserGroupId::new("crew").expect(VALID_NAME)
}

/// Whether the crowd has 3,000 devices instead of 120, so that a crash could repeat more than 2,000 pushes.
pub(super) fn has_many_devices(seed: u64) -> bool {
    seed % 3 == 1
}

/// All devices of a seed.
pub(super) fn devices(seed: u64) -> Vec<Device> {
    use Provider::{Alpha, Beta};
    let (mut random, mut devices) = (rng::stream(seed, "push: devices"), Vec::new());
    let mut add = |user, provider, token| {
        let device = Device {
            index: devices.len(),
            user,
            provider,
            token,
            hides_previews: random.random_bool(0.2),
        };
        devices.push(device);
    };
    for user in (0..CROWD.start).map(User) {
        add(user, Alpha, Token::Valid);
        if user.0 % 3 == 1 {
            add(user, Beta, Token::Valid);
        }
    }
    add(SPEAKERS[0], Alpha, Token::Dead);
    add(SPEAKERS[1], Beta, Token::Dead);
    add(SPEAKERS[1], Alpha, Token::Busy);
    add(OFFLINE, Alpha, Token::Busy);
    for user in CROWD.map(User) {
        let providers: &[Provider] = match (has_many_devices(seed), user.0 % 10) {
            (true, _) => &[Alpha, Beta, Beta, Beta, Beta],
            (false, 0) => &[Alpha, Beta],
            (false, _) => &[],
        };
        for provider in providers {
            add(user, *provider, Token::Valid);
        }
    }
    devices
}
