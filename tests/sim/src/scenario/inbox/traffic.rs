//! The random operations of users and of the back end. Refusals are normal, because rights change meanwhile.

use bytes::Bytes;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use throng_client::{Change, Class, ClientMessageId, Code, OutgoingMessage, Position, RequestError};
use throng_protocol::limits::BODY_BYTES_MAX;

use super::device::Style;
use super::model::{Action, Channel, Fact, Group, MEMBERS, Room, USERS, Write};
use super::{RETRY_PAUSE, World, wait};
use crate::history::User;
use crate::scenario::kit::Operations;

/// Edits, recalls and reads pick one of so many newest messages.
const RECENT: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Send,
    Targeted,
    Edit,
    Recall,
    Read,
    Pin,
    /// Refreshes an incremental list.
    Refresh,
    /// A roaming device goes away or returns.
    Roam,
    /// Changes access or a block, or opens a chat.
    Manage,
    /// Changes the kind of [`Group::Club`].
    Convert,
}

/// The body of a write, which starts with its key.
pub(super) fn body(key: ClientMessageId, action: Action) -> Bytes {
    let key = key.0.to_be_bytes();
    let repeats = if action == Action::SendLarge {
        BODY_BYTES_MAX / key.len()
    } else {
        1
    };
    key.repeat(repeats).into()
}

impl Operations for World {
    type Kind = Kind;
    type Channel = Channel;

    async fn perform(&self, kind: Kind, channel: Channel, random: &mut StdRng) -> Option<()> {
        let Channel(group, room) = channel;
        let has_access = |user: &User| {
            self.model
                .lock()
                .currently(group, |state| state.admits(*user, room))
        };
        let user = USERS.into_iter().filter(has_access).choose(random);
        let (id, name) = (self.group_id(group), room.id());
        match kind {
            Kind::Send => self.write(user?, channel, Action::Send, None).await.map(drop),
            Kind::Targeted => {
                let target = USERS
                    .into_iter()
                    .filter(|other| Some(*other) != user)
                    .choose(random)?;
                self.write(user?, channel, Action::Send, Some(vec![user?, target]))
                    .await
                    .map(drop)
            }
            Kind::Edit | Kind::Recall => {
                let (target, message) = self.recent_message(channel, random)?;
                let action = if kind == Kind::Edit {
                    Action::Edit(target)
                } else {
                    Action::Recall(target)
                };
                self.write(message.sender, channel, action, message.only)
                    .await
                    .map(drop)
            }
            Kind::Read => {
                let (position, _) = self.recent_message(channel, random)?;
                tracing::debug!("{} us: {user:?} reads {channel:?} to {position:?}", self.now());
                // Other devices show a position before it is stored, and keep it if its reporter gives up.
                loop {
                    match self.session(user?).mark_read_to(&id, &name, position).await {
                        Err(error) if error.class != Class::Fatal => {
                            tracing::debug!("{} us: {user:?} retries {channel:?}: {error}", self.now());
                            wait(RETRY_PAUSE).await;
                        }
                        marked => return marked.ok(),
                    }
                }
            }
            Kind::Pin => {
                let pinned = random.random();
                tracing::debug!("{} us: {user:?} pins {channel:?}: {pinned}", self.now());
                self.session(user?).pin(&id, &name, pinned).await.ok()
            }
            Kind::Refresh => self.refresh(user?).await.ok().map(drop),
            Kind::Roam => {
                let roaming = self
                    .devices
                    .iter()
                    .filter(|device| device.style == Style::Roaming);
                roaming
                    .choose(random)
                    .map(|device| device.present.send_modify(|present| *present = !*present))
            }
            Kind::Manage => self.toggle(group, self.any_fact(channel, random)?).await,
            Kind::Convert => self.toggle(Group::Club, Fact::Capped).await,
        }
    }
}

impl World {
    /// Appends an entry, and records it in the model.
    pub(super) async fn write(
        &self,
        sender: User,
        channel: Channel,
        action: Action,
        only: Option<Vec<User>>,
    ) -> Option<Position> {
        let (began, ack) = (self.now(), None);
        let mut write = Write {
            channel,
            sender,
            action,
            only,
            began,
            ack,
        };
        let key = ClientMessageId(self.model.lock().writes.len() as u64 + 1);
        self.model.lock().writes.insert(key, write.clone());
        let (outcome, now) = (self.append(key, &write).await, self.now());
        let seen = || format!("{key:?} {write:?}: {outcome:?}");
        tracing::debug!("{now} us: {}", seen());

        let mut model = self.model.lock();
        let blocks = || {
            model
                .during(channel.0, began..=now)
                .map(|state| state.has(Fact::Blocked(sender)))
        };
        if blocks().all(|is_blocked| is_blocked) && !matches!(action, Action::Recall(_)) {
            self.check("a blocked user cannot write", outcome.is_err(), seen);
        }
        if outcome
            .as_ref()
            .is_err_and(|error| error.code == Some(Code::Forbidden))
            && channel.1 == Room::Chat
        {
            // Any target can have blocked the sender, also one who is not in the chat.
            let targets = write.only.iter().flatten();
            let chats = targets.flat_map(|&user| [Group::Direct(sender, user), Group::Direct(user, sender)]);
            let mut states = chats
                .chain([channel.0])
                .flat_map(|chat| model.during(chat, began..=now));
            self.check(
                "only a block forbids a write to a chat",
                states.any(|state| state.has(Fact::Blocked(sender))),
                seen,
            );
        }
        let position = outcome.ok()?;
        write.ack = Some((now, position));
        model.writes.insert(key, write);
        Some(position)
    }

    async fn append(&self, key: ClientMessageId, write: &Write) -> Result<Position, RequestError> {
        let (group, channel) = (self.group_id(write.channel.0), write.channel.1.id());
        let (sdk, body) = (self.session(write.sender), body(key, write.action));
        let (target, change) = match write.action {
            Action::Edit(target) => (target, Change::Modify { body, mentions: None }),
            Action::Recall(target) => (target, Change::Recall),
            Action::Send | Action::SendLarge => {
                let mut message = OutgoingMessage::new(body).id(key);
                if let Some(users) = &write.only {
                    message = message.targets(
                        users
                            .iter()
                            .copied()
                            .filter(|user| *user != write.sender)
                            .map(User::id),
                    );
                }
                let ack = sdk.send_message(&group, &channel, message).await?;
                return Ok(Position {
                    epoch: ack.epoch,
                    seq: ack.seq,
                });
            }
        };
        Ok(sdk
            .change_with_id(&group, &channel, key, target, change)
            .await?
            .position)
    }

    fn recent_message(&self, channel: Channel, random: &mut StdRng) -> Option<(Position, Write)> {
        let model = self.model.lock();
        let messages: Vec<_> = model
            .acked(channel)
            .filter(|(_, write)| write.action == Action::Send)
            .collect();
        let (position, write) = *messages.iter().rev().take(RECENT).choose(random)?;
        Some((position, write.clone()))
    }

    fn any_fact(&self, Channel(group, room): Channel, random: &mut StdRng) -> Option<Fact> {
        let user = *MEMBERS.choose(random)?;
        let is_member = self
            .model
            .lock()
            .currently(group, |state| state.has(Fact::Member(user)));
        Some(match (group, room) {
            (Group::Direct(one, other), _) => Fact::Blocked(*[one, other].choose(random)?),
            (_, Room::Staff) if is_member => *[Fact::Role(user), Fact::Listed(user)].choose(random)?,
            (_, Room::Changing) if is_member => Fact::Private(room),
            (_, Room::Passing) if is_member => Fact::Exists(room),
            _ => Fact::Member(user),
        })
    }

    /// Inverts a fact, unless the group is busy. A chat that does not exist is opened instead.
    async fn toggle(&self, group: Group, fact: Fact) -> Option<()> {
        self.busy.lock().insert(group).then_some(())?;
        let exists = self.model.lock().currently(group, |_| true);
        let holds = self.model.lock().currently(group, |state| state.has(fact));
        match group {
            // The SDK hides its retries, so a chat stays busy for the round.
            Group::Direct(one, other) if !exists => self.open_chat(one, other).await,
            _ => {
                if self.set(group, fact, !holds).await && !matches!(group, Group::Direct(..)) {
                    self.busy.lock().remove(&group);
                }
            }
        }
        Some(())
    }
}
