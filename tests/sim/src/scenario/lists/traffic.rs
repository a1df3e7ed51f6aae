//! The random operations of users, and the journal of those that were acked.
//!
//! Any client may try any operation, so refusals are normal. A run fails if one kind of operation has never succeeded.

use std::collections::BTreeMap;

use bytes::Bytes;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use throng_client::{Draft, Mentions, Position, ReadUpTo, Seq, UserId};

use super::access::Change;
use super::device::{Device, Session};
use super::layout::{self, Channel, HOLDERS, OWNER, Room, Style, User};
use super::{MS, World};
use crate::net::Us;
use crate::scenario::kit::{Operations, pick_recent};

/// Half of the operations on a message pick one of the newest ones, and the others any.
const RECENT: usize = 6;

/// So soon after an update, a device is at most one update behind the user's other devices.
const JUST_UPDATED: Us = 500 * MS;

/// A read is stored and reported to all devices within this time.
const READ_STORED: Us = 1_500 * MS;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Send,
    Mention,
    Uncounted,
    Targeted,
    React,
    /// Replaces the mentions.
    Edit,
    Recall,
    Delete,
    ReadToHead,
    /// A personal client reads to the head right after an update, unless an earlier read of its user is still unstored. Either
    /// race may cost a row request.
    ReadUpdate,
    ReadPart,
    MarkUnread,
    MarkAllRead,
    KeepDraft,
    Pin,
    HideChannel,
    HideMessage,
    ChangeAccess,
}

#[derive(Debug, Default)]
pub(super) struct Journal {
    /// The acked entries of each channel name, in the order of their acks.
    pub entries: BTreeMap<Channel, Vec<Entry>>,
    /// The messages of the current channels whose removal has not begun.
    messages: BTreeMap<Channel, Vec<(Position, User)>>,
    /// The start of the last [`Kind::ReadUpdate`].
    reads: BTreeMap<(User, Channel), Us>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    pub position: Position,
    /// The start of its request.
    pub began: Us,
    /// `None` for a change of a message.
    pub sender: Option<User>,
}

impl Kind {
    pub const ALL: [Self; 18] = [
        Self::Send,
        Self::Mention,
        Self::Uncounted,
        Self::Targeted,
        Self::React,
        Self::Edit,
        Self::Recall,
        Self::Delete,
        Self::ReadToHead,
        Self::ReadUpdate,
        Self::ReadPart,
        Self::MarkUnread,
        Self::MarkAllRead,
        Self::KeepDraft,
        Self::Pin,
        Self::HideChannel,
        Self::HideMessage,
        Self::ChangeAccess,
    ];
}

impl Journal {
    pub fn note_change(&mut self, change: Change) {
        if let Change::Delete(channel) = change {
            self.messages.remove(&channel);
        }
    }

    /// Records a read, unless the previous one may be unstored.
    fn begin_read(&mut self, user: User, channel: Channel, now: Us) -> bool {
        let last = self.reads.entry((user, channel)).or_default();
        let is_stored = now >= *last + READ_STORED;
        if is_stored {
            *last = now;
        }
        is_stored
    }
}

impl Operations for World {
    type Kind = Kind;
    type Channel = Channel;

    async fn perform(&self, kind: Kind, channel: Channel, random: &mut StdRng) -> Option<()> {
        let with_row = self.devices.iter().filter(|device| device.row(channel).is_some());
        let device = with_row.collect::<Vec<_>>().choose(random).copied();
        let writer = device.filter(|_| random.random_bool(0.8));
        let writer = writer.map_or(self.owner(), |device| &device.session);
        let plain = Draft::from(Bytes::from(format!("at {}", self.now())));
        let draft = match kind {
            Kind::Send => plain,
            Kind::Mention => plain.mentioning(any_mentions(random)),
            Kind::Uncounted => plain.mentioning(any_mentions(random)).uncounted(),
            Kind::Targeted => {
                let users = any_users(random);
                let mentions = Mentions {
                    users,
                    ..Mentions::default()
                };
                plain.mentioning(mentions).only_for(any_users(random))
            }
            Kind::React | Kind::Edit | Kind::Recall | Kind::Delete => {
                return self.change_message(kind, writer, channel, random).await;
            }
            Kind::ChangeAccess => return self.change_any_access(channel, random).await,
            _ => {
                let (began, device) = (self.now(), device?);
                let done = self.change_row(kind, device, channel, random).await;
                tracing::debug!(
                    "{began} to {} us: {kind:?} of {} in {channel:?}: {done:?}",
                    self.now(),
                    device.name
                );
                return done.map(drop);
            }
        };
        self.send(writer, channel, draft).await.map(drop)
    }
}

impl World {
    pub(super) fn owner(&self) -> &Session {
        &self.sessions[usize::from(OWNER.0)]
    }

    pub(super) async fn send(&self, session: &Session, channel: Channel, draft: Draft) -> Option<Position> {
        let (began, user) = (self.now(), session.user);
        let qualities = draft.qualities.clone();
        let sent = session
            .sdk
            .send_message(&channel.0.id(), &channel.id(), draft.into())
            .await;
        let position = sent.map(|ack| Position {
            epoch: ack.epoch,
            seq: ack.seq,
        });
        tracing::debug!(
            "{began} to {} us: {user} sends to {channel:?} {qualities:?}: {position:?}",
            self.now()
        );
        let (position, mut journal) = (position.ok()?, self.journal.lock());
        let sender = Some(user);
        journal.entries.entry(channel).or_default().push(Entry {
            position,
            began,
            sender,
        });
        journal
            .messages
            .entry(channel)
            .or_default()
            .push((position, user));
        Some(position)
    }

    async fn change_message(
        &self,
        kind: Kind,
        any: &Session,
        channel: Channel,
        random: &mut StdRng,
    ) -> Option<()> {
        let (began, group, id) = (self.now(), channel.0.id(), channel.id());
        let removes = matches!(kind, Kind::Recall | Kind::Delete);
        let (target, sender) = pick_recent(
            self.journal.lock().messages.get_mut(&channel)?,
            RECENT,
            removes,
            random,
        )?;
        let author = &self.sessions[usize::from(sender.0)].sdk;
        let changed = match kind {
            #[expect(deprecated, reason = "it covers changes of extension keys")]
            Kind::React => any.sdk.react(&group, &id, target, "+1").await,
            Kind::Recall => author.recall(&group, &id, target).await,
            Kind::Delete => any.sdk.delete(&group, &id, target).await,
            _ => {
                let mentions = if random.random_bool(0.7) {
                    any_mentions(random)
                } else {
                    Mentions::default()
                };
                tracing::debug!("{began} us: {target:?} of {channel:?} is to mention {mentions:?}");
                author
                    .modify_mentioning(&group, &id, target, format!("edited at {began}"), mentions)
                    .await
            }
        };
        let position = changed.map(|changed| changed.position);
        tracing::debug!(
            "{began} to {} us: {kind:?} of {target:?} in {channel:?}: {position:?}",
            self.now()
        );
        let entry = Entry {
            position: position.ok()?,
            began,
            sender: None,
        };
        self.journal
            .lock()
            .entries
            .entry(channel)
            .or_default()
            .push(entry);
        Some(())
    }

    /// Changes the user's own state of a channel, starting from the row that the device shows. Returns the position that it chose.
    async fn change_row(
        &self,
        kind: Kind,
        device: &Device,
        channel: Channel,
        random: &mut StdRng,
    ) -> Option<Seq> {
        let (sdk, row, group, id) = (
            &device.session.sdk,
            device.row(channel)?,
            channel.0.id(),
            channel.id(),
        );
        let is_updated = device.style == Style::Personal
            && device
                .wire
                .last_news_at(channel)
                .is_some_and(|at| self.now() < at + JUST_UPDATED);
        let begin_read = || {
            self.journal
                .lock()
                .begin_read(device.session.user, channel, self.now())
        };
        let seq = match kind {
            Kind::ReadUpdate if !is_updated || !begin_read() => return None,
            Kind::ReadPart | Kind::MarkUnread | Kind::HideMessage => Seq(row
                .head
                .0
                .saturating_sub(random.random_range(0..2 * RECENT as u64))),
            _ => row.head,
        };
        let (epoch, generation) = (row.epoch, row.read.generation);
        let position = Position { epoch, seq };
        let read = ReadUpTo { position, generation };
        let done = match (kind, random.random::<bool>()) {
            (Kind::MarkUnread, true) => sdk.mark_unread(&group, &id, read).await.map(drop),
            (Kind::MarkUnread, false) => sdk.mark_unread_after(&group, &id, position).await,
            (Kind::MarkAllRead, _) => {
                let list = device.list.lock().clone();
                sdk.mark_all_read(&list).await
            }
            (Kind::KeepDraft, has) => sdk.keep_draft(&group, &id, if has { "draft" } else { "" }).await,
            (Kind::Pin, pinned) => sdk.pin(&group, &id, pinned).await,
            (Kind::HideChannel, _) => sdk.hide_channel(&group, &id, position).await,
            (Kind::HideMessage, _) => sdk.hide(&group, &id, epoch, vec![seq.max(Seq(1))]).await,
            (_, true) => sdk.mark_read(&group, &id, read).await.map(drop),
            (_, false) => sdk.mark_read_to(&group, &id, position).await,
        };
        done.ok().map(|()| seq)
    }

    /// Does nothing while another change is in flight.
    async fn change_any_access(&self, channel: Channel, random: &mut StdRng) -> Option<()> {
        let mut access = self.access.try_lock().ok()?;
        let (group, user, gain) = (channel.0, *HOLDERS.choose(random)?, random.random_bool(0.6));
        let changes = match channel.1 {
            _ if !access.is_member(group, user) => vec![Change::Member(group, user, true)],
            Room::Lobby => vec![Change::Member(group, user, false)],
            Room::Hall | Room::ByRole => vec![Change::Role(group, user, gain)],
            Room::ByName => vec![Change::Listed(channel, user, gain)],
            Room::ByUserGroup => vec![Change::UserGroup(group, user, gain)],
            Room::Changing => vec![Change::Public(channel, gain)],
            Room::Passing if access.exists(channel) => vec![Change::Delete(channel)],
            Room::Passing => vec![
                Change::Create {
                    channel,
                    public: gain,
                },
                Change::Public(channel, gain),
                Change::Listed(channel, user, true),
            ],
        };
        for change in changes {
            self.change_locked(&mut access, change).await;
        }
        Some(())
    }
}

fn any_users(random: &mut StdRng) -> Vec<UserId> {
    let count = random.random_range(1..=2);
    HOLDERS.sample(random, count).copied().map(User::id).collect()
}

/// One or two ways of mentioning, which may both concern the same user.
fn any_mentions(random: &mut StdRng) -> Mentions {
    let mut mentions = Mentions::default();
    for _ in 0..random.random_range(1..=2) {
        match random.random_range(0..4) {
            0 => mentions.all = true,
            1 => mentions.roles = vec![layout::role()],
            2 => mentions.user_groups = vec![layout::user_group()],
            _ => mentions.users = any_users(random),
        }
    }
    mentions
}
