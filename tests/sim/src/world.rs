//! The groups, channels, users and clients of a run, which are the same in every seed. Each is named by the letter and number that
//! `history` prints.

use throng_protocol::cluster::Permissions;
use throng_protocol::ids::{ChannelId, DeviceId, GroupId, RoleId, UserGroupId, UserId};

use crate::history::{Channel, Client, Group, User};
use crate::token;

/// The message for `expect` on a name that the simulation has made up.
pub(crate) const VALID_NAME: &str = "invariant: the simulation's names are valid";

/// The number of groups. The first has most of the traffic, and the second shows that one group's fences do not affect another.
pub const GROUPS: u8 = 2;

/// The group of each channel.
pub const CHANNELS: &[Group] = &[
    Group(0),
    Group(0),
    Group(0),
    Group(1),
    Group(1),
    Group(0),
    Group(1),
    Group(0),
];

/// The channel that starts out private, and whose access changes throughout the run.
pub const PRIVATE: Channel = Channel(4);

/// The channel with retention limits. It is not in [`channels`], whose complete logs are checked.
pub const RETAINED: Channel = Channel(5);

/// The channel that is deleted and recreated. It need not exist when the run settles, and is not in [`all_channels`].
pub const FLEETING: Channel = Channel(6);

/// A private channel that is created during the run. Only the creator has access, and no other user may learn of it. It is not in
/// [`first_channels`].
pub const SECRET: Channel = Channel(7);

/// The user of each client. User 0 creates the groups and is never fenced. Users 1 and 2 have two devices each, so that a kick races with
/// sends and deliveries at two edges.
pub const CLIENTS: &[User] = &[User(0), User(1), User(1), User(2), User(2), User(3)];

/// The user who created the groups, and may kick and mute.
pub const CREATOR: User = User(0);

/// A pseudo-user for the app: the sender of entries that the cluster generates itself.
pub const APP: User = User(u8::MAX);

/// A pseudo-user for the hidden sender of a withheld entry.
pub const NOBODY: User = User(u8::MAX - 1);

/// Each group's role that may change other users' messages.
pub fn moderator() -> RoleId {
    RoleId::new("moderator").expect(VALID_NAME)
}

/// Each group's user group for mentions.
pub fn crew() -> UserGroupId {
    UserGroupId::new("crew").expect(VALID_NAME)
}

/// The moderator role's permissions if `may` is true, and otherwise the empty set.
#[must_use]
pub fn permissions(may: bool) -> Permissions {
    let all = [
        Permissions::MODIFY_OTHERS,
        Permissions::RECALL_OTHERS,
        Permissions::DELETE,
    ];
    match may {
        true => all.into_iter().fold(Permissions::NONE, Permissions::with),
        false => Permissions::NONE,
    }
}

pub fn groups() -> impl Iterator<Item = Group> {
    (0..GROUPS).map(Group)
}

/// The channels that exist at the start of a run.
pub fn first_channels() -> impl Iterator<Item = Channel> {
    let all = (0u8..).zip(CHANNELS).map(|(number, _)| Channel(number));
    all.filter(|channel| *channel != SECRET)
}

/// The channels that exist throughout a run.
pub fn all_channels() -> impl Iterator<Item = Channel> {
    first_channels().filter(|channel| *channel != FLEETING)
}

/// The channels that exist throughout a run and keep all their entries.
pub fn channels() -> impl Iterator<Item = Channel> {
    first_channels().filter(|channel| channel.keeps_all())
}

pub fn clients() -> impl Iterator<Item = Client> {
    (0u8..).zip(CLIENTS).map(|(number, _)| Client(number))
}

/// Whether a client keeps a live channel list: the creator's, and one device of each user who has two.
#[must_use]
pub fn keeps_list(client: Client) -> bool {
    client.0.is_multiple_of(2)
}

pub fn users() -> impl Iterator<Item = User> {
    let last = CLIENTS.iter().map(|user| user.0).max().unwrap_or_default();
    (0..=last).map(User)
}

impl Channel {
    #[must_use]
    pub fn group(self) -> Group {
        CHANNELS[usize::from(self.0)]
    }

    /// Whether the channel exists throughout the run and keeps all its entries.
    #[must_use]
    pub fn keeps_all(self) -> bool {
        ![RETAINED, FLEETING, SECRET].contains(&self)
    }

    pub fn id(self) -> ChannelId {
        ChannelId::new(&self.to_string()).expect(VALID_NAME)
    }

    pub fn names(self) -> (GroupId, ChannelId) {
        (self.group().id(), self.id())
    }

    /// Parses a channel's name; `None` if it is unknown to the world.
    #[must_use]
    pub fn named(name: &ChannelId) -> Option<Self> {
        number_of(name.as_str(), 'c')
            .map(Self)
            .filter(|channel| usize::from(channel.0) < CHANNELS.len())
    }
}

impl Group {
    pub fn id(self) -> GroupId {
        GroupId::new(&self.to_string()).expect(VALID_NAME)
    }

    /// Parses a group's name; `None` if it is unknown to the world.
    #[must_use]
    pub fn named(name: &GroupId) -> Option<Self> {
        number_of(name.as_str(), 'g')
            .map(Self)
            .filter(|group| group.0 < GROUPS)
    }

    /// Its channels that exist throughout a run and keep all their entries.
    pub fn channels(self) -> impl Iterator<Item = Channel> {
        channels().filter(move |channel| channel.group() == self)
    }
}

impl User {
    pub fn id(self) -> UserId {
        UserId::new(&self.to_string()).expect(VALID_NAME)
    }

    /// Parses a user's name, including those of [`APP`] and [`NOBODY`]; `None` if it is unknown to the world.
    #[must_use]
    pub fn named(name: &UserId) -> Option<Self> {
        if name.as_str() == token::APP {
            return Some(APP);
        }
        if name.as_str() == "-" {
            return Some(NOBODY);
        }
        number_of(name.as_str(), 'u')
            .map(Self)
            .filter(|user| users().any(|known| known == *user))
    }
}

impl Client {
    #[must_use]
    pub fn user(self) -> User {
        CLIENTS[usize::from(self.0)]
    }

    /// The other device of the same user.
    #[must_use]
    pub fn twin(self) -> Option<Self> {
        clients().find(|other| *other != self && other.user() == self.user())
    }

    pub fn device(self) -> DeviceId {
        DeviceId::new(&self.to_string()).expect(VALID_NAME)
    }
}

fn number_of(name: &str, letter: char) -> Option<u8> {
    name.strip_prefix(letter)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_unknown_ones_are_rejected() {
        for channel in first_channels() {
            assert_eq!(Channel::named(&channel.id()), Some(channel));
        }
        for group in groups() {
            assert_eq!(Group::named(&group.id()), Some(group));
        }
        for user in users() {
            assert_eq!(User::named(&user.id()), Some(user));
        }
        assert_eq!(User::named(&UserId::new("u99").unwrap()), None);
        assert_eq!(Channel::named(&ChannelId::new("g0").unwrap()), None);
    }

    #[test]
    fn two_users_have_a_second_device() {
        assert_eq!(Client(1).twin(), Some(Client(2)));
        assert_eq!(Client(2).twin(), Some(Client(1)));
        assert_eq!(Client(0).twin(), None);
    }
}
