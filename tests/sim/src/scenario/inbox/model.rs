//! The users and groups, and a model of their rights and writes that shares no code with the product.
//!
//! A change takes effect at some time between its request and its ack, so the states before and after it overlap in time. An entry is
//! *due* if all states during its write deliver it, and *forbidden* if none does.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use throng_client::{ChannelId, ClientMessageId, Position};

use crate::history::User;
use crate::net::Us;

/// Creates the groups, and never loses access.
pub(super) const OWNER: User = User(0);
/// The users whose rights change.
pub(super) const MEMBERS: [User; 3] = [User(1), User(2), User(3)];
/// The users who have sessions.
pub(super) const USERS: [User; 4] = [OWNER, MEMBERS[0], MEMBERS[1], MEMBERS[2]];
/// The further peers of the user with many chats.
pub(super) const CUSTOMERS: RangeInclusive<u8> = 4..=223;

pub(super) const LOBBY: Channel = Channel(Group::Team, Room::Lobby);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    /// Always capped.
    Team,
    /// Starts as a super group, and changes its kind.
    Club,
    /// Always a super group.
    Town,
    /// The lower user comes first.
    Direct(User, User),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Room {
    Lobby,
    /// Private: open by role or by name.
    Staff,
    /// Switches between public and private.
    Changing,
    /// Is deleted and created again.
    Passing,
    Chat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Channel(pub Group, pub Room);

/// A statement about a group. A change makes one true or false.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fact {
    Capped,
    Member(User),
    /// The role opens all private channels.
    Role(User),
    /// On the access list of [`Room::Staff`].
    Listed(User),
    Exists(Room),
    Private(Room),
    /// By the other user of the chat.
    Blocked(User),
}

/// A state of a group, and the period in which it may have been in effect.
#[derive(Debug, Clone)]
pub(super) struct State {
    facts: BTreeSet<Fact>,
    from: Us,
    until: Us,
}

/// An attempt to append an entry.
#[derive(Debug, Clone)]
pub(super) struct Write {
    pub channel: Channel,
    pub sender: User,
    pub action: Action,
    /// For a targeted message and its changes, the targets and the sender.
    pub only: Option<Vec<User>>,
    pub began: Us,
    pub ack: Option<(Us, Position)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Send,
    SendLarge,
    Edit(Position),
    Recall(Position),
}

#[derive(Debug, Default)]
pub(super) struct Model {
    states: BTreeMap<Group, Vec<State>>,
    pub writes: BTreeMap<ClientMessageId, Write>,
}

impl Group {
    pub fn rooms(self) -> &'static [Room] {
        match self {
            Self::Team => &[Room::Lobby, Room::Staff, Room::Changing, Room::Passing],
            Self::Club => &[Room::Lobby, Room::Staff, Room::Passing],
            Self::Town => &[Room::Lobby],
            Self::Direct(..) => &[Room::Chat],
        }
    }

    pub fn channels(self) -> impl Iterator<Item = Channel> {
        self.rooms().iter().map(move |room| Channel(self, *room))
    }

    /// The other user of a direct chat.
    pub fn peer(self, user: User) -> Option<User> {
        match self {
            Self::Direct(one, other) => Some(if user == one { other } else { one }),
            _ => None,
        }
    }
}

impl Room {
    pub fn id(self) -> ChannelId {
        ChannelId::new(&format!("{self:?}").to_lowercase()).expect("invariant: a valid name")
    }
}

impl State {
    pub fn has(&self, fact: Fact) -> bool {
        self.facts.contains(&fact)
    }

    pub fn admits(&self, user: User, room: Room) -> bool {
        let is_open = !self.has(Fact::Private(room))
            || self.has(Fact::Role(user))
            || room == Room::Staff && self.has(Fact::Listed(user));
        is_open && self.has(Fact::Member(user)) && self.has(Fact::Exists(room))
    }

    pub fn delivers(&self, user: User, room: Room) -> bool {
        self.has(Fact::Capped) && self.admits(user, room)
    }
}

impl Write {
    pub fn is_for(&self, user: User) -> bool {
        self.only.as_ref().is_none_or(|users| users.contains(&user))
    }

    /// The period in which it was appended, if at all.
    pub fn period(&self) -> RangeInclusive<Us> {
        self.began..=self.ack.map_or(Us::MAX, |(at, _)| at)
    }
}

impl Model {
    pub fn add_group(&mut self, group: Group, facts: BTreeSet<Fact>) {
        let (from, until) = (0, Us::MAX);
        self.states.insert(group, vec![State { facts, from, until }]);
    }

    /// Starts a change. The group must have no other in flight.
    pub fn begin(&mut self, group: Group, fact: Fact, holds: bool, now: Us) {
        let states = self.states.entry(group).or_default();
        let mut facts = states.last().map(|state| state.facts.clone()).unwrap_or_default();
        match fact {
            _ if holds => facts.extend([fact]),
            Fact::Member(user) => {
                facts.retain(|kept| ![fact, Fact::Role(user), Fact::Listed(user)].contains(kept))
            }
            _ => facts.retain(|kept| *kept != fact),
        }
        let (from, until) = (now, Us::MAX);
        states.push(State { facts, from, until });
    }

    /// The change in flight has reached all shards.
    pub fn complete(&mut self, group: Group, now: Us) {
        if let Some([.., before, _]) = self.states.get_mut(&group).map(Vec::as_mut_slice) {
            before.until = now;
        }
    }

    /// The states that may have been in effect during a period.
    pub fn during(&self, group: Group, period: RangeInclusive<Us>) -> impl Iterator<Item = &State> {
        let states = self.states.get(&group).into_iter().flatten();
        states.filter(move |state| state.from <= *period.end() && *period.start() < state.until)
    }

    /// Whether the group exists, and a condition holds after its last change.
    pub fn currently(&self, group: Group, condition: impl FnOnce(&State) -> bool) -> bool {
        self.states
            .get(&group)
            .and_then(|states| states.last())
            .is_some_and(condition)
    }

    /// The position of an acked write that must reach a connected inbox.
    pub fn due_live(&self, user: User, write: &Write) -> Option<Position> {
        let (Channel(group, room), (_, position)) = (write.channel, write.ack?);
        let is_due = self
            .during(group, write.period())
            .all(|state| state.delivers(user, room));
        (is_due && write.is_for(user)).then_some(position)
    }

    /// The same for any inbox. Rights are checked when an entry is read, so the user must not have lost access since.
    pub fn due(&self, user: User, write: &Write) -> Option<Position> {
        let Channel(group, room) = write.channel;
        let mut since = self.during(group, write.began..=Us::MAX);
        self.due_live(user, write)
            .filter(|_| since.all(|state| state.admits(user, room)))
    }

    /// The acked writes of a channel's name.
    pub fn acked(&self, channel: Channel) -> impl Iterator<Item = (Position, &Write)> {
        let writes = self.writes.values().filter(move |write| write.channel == channel);
        writes.filter_map(|write| Some((write.ack?.1, write)))
    }
}
