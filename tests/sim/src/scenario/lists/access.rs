//! Changes of membership and access, and a model of the periods in which a channel was certainly closed to a client.
//!
//! The model restates the specification and errs towards access: a gain counts from its request, a loss from its complete ack.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{FenceRequest, Reply};
use throng_protocol::code::Code;

use super::layout::{self, Channel, Group, HOLDERS, Style, User};
use super::{RETRY_PAUSE, World, wait};
use crate::history::Answer;
use crate::net::Us;

/// A change. Each flag is true for the state that gives more access.
#[derive(Debug, Clone, Copy)]
pub(super) enum Change {
    /// A join or a kick.
    Member(Group, User, bool),
    /// The user's own request. Its ack lists no pending channels, so it proves completion only without faults.
    Leave(Group, User),
    Role(Group, User, bool),
    UserGroup(Group, User, bool),
    Listed(Channel, User, bool),
    Public(Channel, bool),
    Delete(Channel),
    /// Of a channel that does not exist.
    Create {
        channel: Channel,
        public: bool,
    },
}

#[derive(Debug, Default)]
pub(super) struct Access {
    rights: Rights,
    /// Gains with an attempt of unknown outcome, which may still take effect at any time.
    doubtful: Vec<Change>,
    closed: BTreeMap<(User, Style, Channel), Vec<Range<Us>>>,
}

#[derive(Debug, Clone, Default)]
struct Rights {
    members: BTreeSet<(Group, User)>,
    roles: BTreeSet<(Group, User)>,
    user_groups: BTreeSet<(Group, User)>,
    listed: BTreeSet<(Channel, User)>,
    public: BTreeSet<Channel>,
    existing: BTreeSet<Channel>,
}

impl Rights {
    fn apply(&mut self, change: Change) {
        fn put<T: Ord>(set: &mut BTreeSet<T>, item: T, is_in: bool) {
            let _changed = if is_in {
                set.insert(item)
            } else {
                set.remove(&item)
            };
        }
        match change {
            Change::Member(group, user, true) => put(&mut self.members, (group, user), true),
            Change::Member(group, user, false) | Change::Leave(group, user) => {
                for set in [&mut self.members, &mut self.roles, &mut self.user_groups] {
                    set.remove(&(group, user));
                }
                self.listed
                    .retain(|(channel, of)| (channel.0, *of) != (group, user));
            }
            Change::Role(group, user, has) => put(&mut self.roles, (group, user), has),
            Change::UserGroup(group, user, has) => put(&mut self.user_groups, (group, user), has),
            Change::Listed(channel, user, has) => put(&mut self.listed, (channel, user), has),
            Change::Public(channel, public) => put(&mut self.public, channel, public),
            Change::Delete(channel) => put(&mut self.existing, channel, false),
            Change::Create { channel, public } => {
                self.existing.insert(channel);
                self.listed.retain(|(of, _)| *of != channel);
                put(&mut self.public, channel, public);
            }
        }
    }

    /// Whether list updates for a client may name the channel.
    fn admit(&self, user: User, style: Style, channel: Channel) -> bool {
        let (seat, room) = ((channel.0, user), channel.1);
        let is_on_list = self.listed.contains(&(channel, user))
            || room.admits_role() && self.roles.contains(&seat)
            || room.admits_user_group() && self.user_groups.contains(&seat);
        self.members.contains(&seat)
            && (self.public.contains(&channel) || style == Style::Personal && is_on_list)
    }
}

impl Change {
    fn is_gain(self) -> bool {
        match self {
            Self::Member(.., gain)
            | Self::Role(.., gain)
            | Self::UserGroup(.., gain)
            | Self::Listed(.., gain)
            | Self::Public(_, gain)
            | Self::Create { public: gain, .. } => gain,
            Self::Leave(..) | Self::Delete(_) => false,
        }
    }
}

impl Access {
    /// All channels are closed from time 0.
    pub fn new() -> Self {
        let mut access = Self::default();
        access.record(0, None);
        access
    }

    pub fn exists(&self, channel: Channel) -> bool {
        self.rights.existing.contains(&channel)
    }

    pub fn is_member(&self, group: Group, user: User) -> bool {
        self.rights.members.contains(&(group, user))
    }

    /// The start of the period around `at` in which a channel was closed to a client; 0 if it has never been open.
    pub fn closed_since(&self, user: User, style: Style, channel: Channel, at: Us) -> Option<Us> {
        let periods = self.closed.get(&(user, style, channel))?;
        let period = periods.iter().find(|period| period.contains(&at));
        period.map(|period| period.start)
    }

    /// Starts and ends the closed periods, with a gain in flight.
    fn record(&mut self, now: Us, in_flight: Option<Change>) {
        let mut widest = self.rights.clone();
        for gain in self.doubtful.iter().copied().chain(in_flight) {
            widest.apply(match gain {
                Change::Create { channel, public } => Change::Public(channel, public),
                other => other,
            });
        }
        let styles = |user| [(user, Style::Personal), (user, Style::Released)];
        for (user, style) in HOLDERS.into_iter().flat_map(styles) {
            for channel in Channel::all() {
                let periods = self.closed.entry((user, style, channel)).or_default();
                let current = periods.last_mut().filter(|period| period.end == Us::MAX);
                match (current, widest.admit(user, style, channel)) {
                    (Some(period), true) => period.end = now,
                    (None, false) => periods.push(now..Us::MAX),
                    _ => {}
                }
            }
        }
    }
}

impl World {
    /// Makes changes in order. Each is repeated until it holds in all channels or is refused for good.
    pub(super) async fn change(&self, changes: &[Change]) {
        let mut access = self.access.lock().await;
        for change in changes {
            self.change_locked(&mut access, *change).await;
        }
    }

    pub(super) async fn change_locked(&self, access: &mut Access, change: Change) {
        let (began, gain) = (self.now(), Some(change).filter(|change| change.is_gain()));
        access.record(began, gain);
        let mut is_doubtful = false;
        let is_done = loop {
            match self.attempt(change).await {
                Ok(Reply::Fenced { pending, more, .. } | Reply::Removed { pending, more, .. })
                    if !pending.is_empty() || more > 0 => {}
                Ok(_) => break true,
                Err(Answer::Refused { code, unknown: false }) if code != Code::Unavailable.number() => {
                    break false;
                }
                Err(_) => is_doubtful = true,
            }
            wait(RETRY_PAUSE).await;
        };
        tracing::debug!("{began} to {} us: {change:?}: {is_done}", self.now());
        if is_done {
            access.rights.apply(change);
            self.journal.lock().note_change(change);
        }
        access.doubtful.extend(gain.filter(|_| is_doubtful));
        access.record(self.now(), None);
    }

    async fn attempt(&self, change: Change) -> Result<Reply, Answer> {
        let request = match change {
            Change::Leave(group, user) => {
                let left = self.sessions[usize::from(user.0)].sdk.leave(&group.id()).await;
                return left.map(|()| Reply::Done).map_err(|_| Answer::LOST);
            }
            Change::Member(group, user, false) if user.0 % 2 == 1 => {
                group.requests().fence(FenceRequest::Remove {
                    members: vec![self.member(user)],
                    joined_after_ms: None,
                    note: Note::default(),
                })
            }
            Change::Member(group, user, is_member) => {
                group.requests().set_member(self.member(user), is_member)
            }
            Change::Role(group, user, has) => group
                .requests()
                .assign_role(self.member(user), has.then(layout::role)),
            Change::UserGroup(group, user, has) => {
                group
                    .requests()
                    .set_in_user_group(layout::user_group(), self.member(user), has)
            }
            Change::Listed(channel, user, has) => {
                channel
                    .0
                    .requests()
                    .set_listed(channel.id(), self.member(user), has)
            }
            Change::Public(channel @ Channel(group, room), public) => {
                let mut roles = vec![layout::owner_role()];
                roles.extend(room.admits_role().then(layout::role));
                let user_group = room.admits_user_group().then(layout::user_group);
                group
                    .requests()
                    .set_access_list(channel.id(), !public, roles, user_group)
            }
            Change::Delete(channel) => {
                let group = channel.0.requests();
                match self.back_end.ask(&group.find_channel(channel.id())).await {
                    Ok(Reply::Channel { info, .. }) => group.delete_channel(channel.id(), info.number),
                    Err(Answer::Refused { code, .. }) if code == Code::ChannelUnknown.number() => {
                        return Ok(Reply::Done);
                    }
                    other => return other,
                }
            }
            Change::Create { channel, public } => channel.0.requests().create_channel(channel.id(), !public),
        };
        self.back_end.ask(&request).await
    }
}
