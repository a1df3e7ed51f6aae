//! Who and what there is in a run: groups, channels, users and their clients. The same in every
//! seed; what they do differs. Names are the letter and the number that `history` prints.

use throng_protocol::cluster::Permissions;
use throng_protocol::ids::{ChannelId, DeviceId, GroupId, RoleId, UserGroupId, UserId};

use crate::history::{Channel, Client, Group, User};
use crate::token;

/// The message for `expect` on a name that the simulation has made up.
pub(crate) const VALID_NAME: &str = "invariant: the simulation's names are valid";

/// The groups: the first holds most of the traffic, the second shows that fences of one group are
/// none of another.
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

/// The channel that is private at first, and again and again: who gets in changes all the time.
pub const PRIVATE: Channel = Channel(4);

/// The channel that does not keep everything. It is none of [`channels`], whose logs are judged whole.
pub const RETAINED: Channel = Channel(5);

/// The channel that is deleted and made anew. Nobody waits for it in the end, and it is none of [`all_channels`].
pub const FLEETING: Channel = Channel(6);

/// The channel that is made while the run goes on, as a private one that only the creator gets into. Nobody else ever hears of it, and it is
/// none of [`first_channels`].
pub const SECRET: Channel = Channel(7);

/// The user of each client. User 0 makes the groups and is never fenced; users 1 and 2 have two
/// devices, so that a kick meets sends and deliveries at two edges.
pub const CLIENTS: &[User] = &[User(0), User(1), User(1), User(2), User(2), User(3)];

/// The user who made the groups, and may kick and mute.
pub const CREATOR: User = User(0);

/// Stands for the app itself, which no user is: the sender of what the cluster tells of by itself.
pub const APP: User = User(u8::MAX);

/// Stands for whoever sent what a reader is told nothing of.
pub const NOBODY: User = User(u8::MAX - 1);

/// The role of each group that lets change messages of others.
pub fn moderator() -> RoleId {
    RoleId::new("moderator").expect(VALID_NAME)
}

/// The user group of each group.
pub fn crew() -> UserGroupId {
    UserGroupId::new("crew").expect(VALID_NAME)
}

/// What the role lets do.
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

/// All groups.
pub fn groups() -> impl Iterator<Item = Group> {
    (0..GROUPS).map(Group)
}

/// All channels with which a run begins.
pub fn first_channels() -> impl Iterator<Item = Channel> {
    let all = (0u8..).zip(CHANNELS).map(|(number, _)| Channel(number));
    all.filter(|channel| *channel != SECRET)
}

/// All channels that are there all the time.
pub fn all_channels() -> impl Iterator<Item = Channel> {
    first_channels().filter(|channel| *channel != FLEETING)
}

/// All channels that keep everything.
pub fn channels() -> impl Iterator<Item = Channel> {
    first_channels().filter(|channel| channel.keeps_all())
}

/// All clients.
pub fn clients() -> impl Iterator<Item = Client> {
    (0u8..).zip(CLIENTS).map(|(number, _)| Client(number))
}

/// Whether a client keeps a list of all channels current: one device of each user who has two.
#[must_use]
pub fn keeps_list(client: Client) -> bool {
    client.0.is_multiple_of(2)
}

/// All users.
pub fn users() -> impl Iterator<Item = User> {
    let last = CLIENTS.iter().map(|user| user.0).max().unwrap_or_default();
    (0..=last).map(User)
}

impl Channel {
    /// The group it is in.
    #[must_use]
    pub fn group(self) -> Group {
        CHANNELS[usize::from(self.0)]
    }

    /// Whether everything that is said there is there in the end.
    #[must_use]
    pub fn keeps_all(self) -> bool {
        ![RETAINED, FLEETING, SECRET].contains(&self)
    }

    /// Its name.
    pub fn id(self) -> ChannelId {
        ChannelId::new(&self.to_string()).expect(VALID_NAME)
    }

    /// The names of its group and of itself.
    pub fn names(self) -> (GroupId, ChannelId) {
        (self.group().id(), self.id())
    }

    /// The channel of a name of this world.
    #[must_use]
    pub fn named(name: &ChannelId) -> Option<Self> {
        number_of(name.as_str(), 'c')
            .map(Self)
            .filter(|channel| usize::from(channel.0) < CHANNELS.len())
    }
}

impl Group {
    /// Its name.
    pub fn id(self) -> GroupId {
        GroupId::new(&self.to_string()).expect(VALID_NAME)
    }

    /// The group of a name of this world.
    #[must_use]
    pub fn named(name: &GroupId) -> Option<Self> {
        number_of(name.as_str(), 'g')
            .map(Self)
            .filter(|group| group.0 < GROUPS)
    }

    /// Its channels that keep everything.
    pub fn channels(self) -> impl Iterator<Item = Channel> {
        channels().filter(move |channel| channel.group() == self)
    }
}

impl User {
    /// Its name.
    pub fn id(self) -> UserId {
        UserId::new(&self.to_string()).expect(VALID_NAME)
    }

    /// The user of a name of this world.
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
    /// Whose device it is.
    #[must_use]
    pub fn user(self) -> User {
        CLIENTS[usize::from(self.0)]
    }

    /// The other device of the same user.
    #[must_use]
    pub fn twin(self) -> Option<Self> {
        clients().find(|other| *other != self && other.user() == self.user())
    }

    /// Its device's name.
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
    fn names_are_read_back_and_foreign_ones_are_not() {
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
