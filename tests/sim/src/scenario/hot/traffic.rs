//! The random operations of users, and the journal of those that were acked.
//!
//! Any client may try any operation, so refusals are normal. A run fails if one kind of operation has never succeeded.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use throng_client::{Draft, Position, Seq, Signal};
use tokio::task::JoinSet;

use super::{ALICE, BOB, GUEST, MUTED, OUTCAST, OWNER, USERS, World, user_id, wait};
use crate::history::User;
use crate::net::Us;

/// Half of the changes pick one of so many newest messages, and the others any.
const RECENT: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Send,
    Targeted,
    Edit,
    React,
    Recall,
    /// A screen loads a range that it lacks, so that pages race with skips.
    Scroll,
    Type,
    /// Only the muted user and the outcast type.
    TypeSilenced,
    /// The guest is kicked, or rejoins.
    ToggleGuest,
}

/// Random operations for some time.
#[derive(Debug, Clone)]
pub(super) struct Traffic {
    /// As often as they are chosen.
    pub kinds: Vec<Kind>,
    /// Between the starts of two operations.
    pub pause: RangeInclusive<Us>,
    pub duration: Us,
}

#[derive(Debug, Default)]
pub(super) struct Journal {
    /// When the request of each acked entry began.
    pub began: BTreeMap<Seq, Us>,
    /// The messages whose recall has not begun, with their senders.
    messages: Vec<(Position, User)>,
    /// The typing signals of the muted user and the outcast: their start, and whether they were accepted.
    pub silenced_signals: Vec<(Us, bool)>,
    pub succeeded: BTreeMap<Kind, usize>,
}

impl Traffic {
    /// Starts the operations, and waits for their responses.
    pub async fn run(self, world: &Arc<World>) {
        let (mut random, mut tasks) = (world.random("traffic"), JoinSet::new());
        let end = world.now() + self.duration;
        while world.now() < end
            && let Some(&kind) = self.kinds.choose(&mut random)
        {
            let (world, mut own) = (Arc::clone(world), StdRng::from_rng(&mut random));
            tasks.spawn(async move {
                if world.perform(kind, &mut own).await.is_some() {
                    *world.journal.lock().succeeded.entry(kind).or_default() += 1;
                }
            });
            wait(random.random_range(self.pause.clone())).await;
        }
        tasks.join_all().await;
    }
}

impl Journal {
    /// Picks a message with its sender. With `removes`, it is never picked again.
    fn pick(&mut self, removes: bool, random: &mut StdRng) -> Option<(Position, User)> {
        let last = self.messages.len().checked_sub(1)?;
        let first = if random.random() {
            last.saturating_sub(RECENT)
        } else {
            0
        };
        let index = random.random_range(first..=last);
        Some(if removes {
            self.messages.remove(index)
        } else {
            self.messages[index]
        })
    }
}

impl World {
    /// `None` if the operation was not possible, was refused or timed out.
    async fn perform(&self, kind: Kind, random: &mut StdRng) -> Option<()> {
        match kind {
            Kind::Send | Kind::Targeted => self.send(kind, random).await,
            Kind::Edit | Kind::React | Kind::Recall => self.change(kind, random).await,
            Kind::Scroll => {
                let chat = self.devices.choose(random)?.chat()?;
                let gap = *chat.show(|timeline| timeline.not_loaded()).choose(random)?;
                chat.load_newer(gap).await.ok()
            }
            Kind::Type => self.signal_typing(*USERS.choose(random)?).await,
            Kind::TypeSilenced => self.signal_typing(*[MUTED, OUTCAST].choose(random)?).await,
            Kind::ToggleGuest => self.toggle_guest().await,
        }
    }

    pub(super) async fn signal_typing(&self, user: User) -> Option<()> {
        let (began, sdk) = (self.now(), self.session(user));
        let done = sdk
            .signal(&self.group, Some(&self.channel), Signal::typing())
            .await;
        tracing::debug!("{began} to {} us: {user} types: {done:?}", self.now());
        if [MUTED, OUTCAST].contains(&user) {
            self.journal.lock().silenced_signals.push((began, done.is_ok()));
        }
        done.ok()
    }

    async fn send(&self, kind: Kind, random: &mut StdRng) -> Option<()> {
        let (began, device) = (self.now(), self.devices.choose(random)?);
        let mut draft = Draft::from(Bytes::from(format!("at {began}")));
        if kind == Kind::Targeted {
            let other = *[ALICE, BOB, GUEST].choose(random)?;
            draft = draft.only_for(vec![user_id(OWNER), user_id(other)]);
        }
        let sent = device.sdk.send(&self.group, &self.channel, draft).await;
        let position = sent.map(|ack| Position {
            epoch: ack.epoch,
            seq: ack.seq,
        });
        tracing::debug!(
            "{began} to {} us: {kind:?} of {}: {position:?}",
            self.now(),
            device.name
        );
        let (position, mut journal) = (position.ok()?, self.journal.lock());
        journal.began.insert(position.seq, began);
        journal.messages.push((position, device.user));
        Some(())
    }

    async fn change(&self, kind: Kind, random: &mut StdRng) -> Option<()> {
        let (began, group, channel) = (self.now(), &self.group, &self.channel);
        let (target, sender) = self.journal.lock().pick(kind == Kind::Recall, random)?;
        let (author, any) = (self.session(sender), &self.devices.choose(random)?.sdk);
        let changed = match kind {
            Kind::React => any.react(group, channel, target, "+1").await,
            Kind::Recall => author.recall(group, channel, target).await,
            _ => {
                author
                    .modify(group, channel, target, format!("edited at {began}"))
                    .await
            }
        };
        let seq = changed.map(|changed| changed.position.seq);
        tracing::debug!(
            "{began} to {} us: {kind:?} of {}: {seq:?}",
            self.now(),
            target.seq
        );
        self.journal.lock().began.insert(seq.ok()?, began);
        Some(())
    }
}
