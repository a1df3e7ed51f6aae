//! Changes of kind, membership, access and channels; direct chats and blocks.

use futures_util::future::join_all;
use throng_client::{ChannelId, Class, Code, GroupId, RoleId, UserId, UserNumber};
use throng_protocol::cluster::{AccessChange, CappedRequest, FenceRequest, GroupRequest, Reply, Request};

use super::model::{Action, Channel, Fact, Group, Room, USERS, user_id};
use super::{RETRY_PAUSE, World, wait};
use crate::history::{Answer, User};

/// The groups are full, so a rejoin needs the seat that the kick has freed.
pub(super) const CAP: u32 = USERS.len() as u32;

pub(super) fn role() -> RoleId {
    RoleId::new("staff").expect("invariant: a valid name")
}

impl World {
    pub(super) fn member(&self, user: User) -> (UserId, UserNumber) {
        (user_id(user), self.numbers[usize::from(user.0)])
    }

    pub(super) fn group_id(&self, group: Group) -> GroupId {
        let name = match group {
            Group::Direct(one, other) => {
                let [one, other] = [one, other].map(|user| self.numbers[usize::from(user.0)].0);
                format!("~direct~{}~{}", one.min(other), one.max(other))
            }
            // The seed varies the shards of the channels.
            _ => format!("{group:?}{}", self.dialer.seed),
        };
        GroupId::new(&name).expect("invariant: a valid name")
    }

    pub(super) fn channel_named(&self, group: &GroupId, name: &ChannelId) -> Option<Channel> {
        let group = *self.groups.lock().get(group)?;
        group.channels().find(|channel| channel.1.id() == *name)
    }

    pub(super) fn add_group(&self, group: Group, facts: impl IntoIterator<Item = Fact>) {
        self.groups.lock().insert(self.group_id(group), group);
        self.model.lock().add_group(group, facts.into_iter().collect());
    }

    /// Both users open their chat at once, and each writes as soon as it is open.
    pub(super) async fn open_chat(&self, one: User, other: User) {
        let group = Group::Direct(one, other);
        self.add_group(
            group,
            [
                Fact::Capped,
                Fact::Exists(Room::Chat),
                Fact::Member(one),
                Fact::Member(other),
            ],
        );
        let sides = [(one, other), (other, one)]
            .into_iter()
            .filter(|(user, _)| USERS.contains(user));
        join_all(sides.map(|(user, peer)| self.open_side(group, user, peer))).await;
    }

    async fn open_side(&self, group: Group, user: User, peer: User) {
        let opened = loop {
            match self.session(user).open_direct(&user_id(peer)).await {
                Err(error) if error.class != Class::Fatal => wait(RETRY_PAUSE).await,
                opened => break opened,
            }
        };
        let is_right = opened.as_ref().ok() == Some(&(self.group_id(group), Room::Chat.id()));
        self.check("both users open the same chat", is_right, || {
            format!("{user} gets {opened:?} for {group:?}")
        });
        self.write(user, Channel(group, Room::Chat), Action::Send, None)
            .await;
    }

    /// Repeats a change until it holds on all shards. Returns whether every attempt had a known outcome.
    pub(super) async fn set(&self, group: Group, fact: Fact, holds: bool) -> bool {
        let (began, mut is_certain) = (self.now(), true);
        self.model.lock().begin(group, fact, holds, began);
        loop {
            match self.attempt(group, fact, holds).await {
                Ok(Reply::Fenced { pending, more, .. }) if !pending.is_empty() || more > 0 => {}
                Ok(_) => break,
                Err(answer) => {
                    tracing::debug!("{} us: {group:?} {fact:?} {holds}: {answer:?}", self.now());
                    is_certain = false;
                }
            }
            wait(RETRY_PAUSE).await;
        }
        tracing::debug!("{began} to {} us: {group:?} {fact:?} becomes {holds}", self.now());
        self.model.lock().complete(group, self.now());
        is_certain
    }

    async fn attempt(&self, group: Group, fact: Fact, holds: bool) -> Result<Reply, Answer> {
        let (app, id) = (&self.app, &self.group_id(group));
        let request = match (fact, holds) {
            (Fact::Capped, _) => CappedRequest::SetCap(holds.then_some(CAP)).of(app, id),
            (Fact::Member(user), true) => {
                let members = vec![self.member(user)];
                GroupRequest::JoinAll { members }.of(app, id)
            }
            (Fact::Member(user), false) => {
                let ((user, number), by, since) = (self.member(user), None, None);
                FenceRequest::Kick {
                    user,
                    number,
                    by,
                    since,
                }
                .of(app, id)
            }
            (Fact::Role(user), _) => {
                let ((user, number), roles) = (self.member(user), holds.then(role).into_iter().collect());
                FenceRequest::AssignRoles { user, number, roles }.of(app, id)
            }
            (Fact::Listed(user), true) => {
                let (channel, members) = (Room::Staff.id(), vec![self.member(user)]);
                self.of_access(id, AccessChange::LetIn { channel, members })
            }
            (Fact::Listed(user), false) => {
                let (channel, (user, number)) = (Room::Staff.id(), self.member(user));
                self.of_access(
                    id,
                    AccessChange::PutOut {
                        channel,
                        user,
                        number,
                    },
                )
            }
            (Fact::Private(room), private) => {
                let (channel, roles, user_groups) = (room.id(), vec![role()], Vec::new());
                self.of_access(
                    id,
                    AccessChange::SetList {
                        channel,
                        private,
                        roles,
                        user_groups,
                    },
                )
            }
            (Fact::Exists(room), true) => {
                let (channel, by, private) = (room.id(), None, room == Room::Staff);
                GroupRequest::CreateChannel { channel, by, private }.of(app, id)
            }
            (Fact::Exists(room), false) => return self.delete_channel(id, room).await,
            (Fact::Blocked(user), _) => return self.set_block(group, user, holds).await,
        };
        self.back_end.ask(&request).await
    }

    async fn delete_channel(&self, group: &GroupId, room: Room) -> Result<Reply, Answer> {
        let find = GroupRequest::Channel { channel: room.id() }.of(&self.app, group);
        let request = match self.back_end.ask(&find).await {
            Ok(Reply::Channel { info, .. }) => {
                let (channel, number) = (room.id(), info.number);
                self.of_access(group, AccessChange::DeleteChannel { channel, number })
            }
            // An earlier attempt has deleted it. A repeated change waits for all earlier ones.
            Err(Answer::Refused { code, .. }) if code == Code::ChannelUnknown.number() => {
                self.put_role(group)
            }
            other => return other,
        };
        self.back_end.ask(&request).await
    }

    async fn set_block(&self, group: Group, user: User, blocked: bool) -> Result<Reply, Answer> {
        let blocker = self.session(group.peer(user).expect("invariant: only chats have blocks"));
        let done = match blocked {
            true => blocker.block(&user_id(user)).await,
            false => blocker.unblock(&user_id(user)).await,
        };
        done.map(|()| Reply::Done).map_err(|error| Answer::Refused {
            code: error.number,
            unknown: error.outcome_unknown,
        })
    }

    fn of_access(&self, group: &GroupId, change: AccessChange) -> Request {
        FenceRequest::ChangeAccess { change, by: None }.of(&self.app, group)
    }
}
