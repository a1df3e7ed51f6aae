//! The random traffic: messages of all kinds, edits, recalls, reads, and changes of rights and levels.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use throng_protocol::notify::NotifyLevel;
use tokio::task::JoinSet;

use super::hosting::Health;
use super::journal::{Content, Draft, Mentioned, Op, Standing};
use super::layout::{Channel, Group, Provider, RANDOM, SPEAKERS, User};
use super::{MS, SECOND, World, wait};
use crate::net::Us;

/// The groups with traffic, as often as they are chosen.
const GROUPS: [Group; 5] = [Group::Team, Group::Team, Group::Forum, Group::Forum, Group::Crowd];

/// Edits, recalls and reads concern one of so many last messages, whose rounds may still be pending.
const RECENT: usize = 12;

#[derive(Debug)]
enum Action {
    Send(Draft),
    Change(usize, Option<Mentioned>),
    Read(User, usize),
    Reseat(Group, User, Standing),
}

/// Starts operations for some time, with an @all to the large group every second, and waits for their acks.
pub(super) async fn run(world: Arc<World>, duration: Us) -> Result<()> {
    let (mut random, mut tasks) = (world.random("workload"), JoinSet::new());
    let (end, mut all_due) = (world.now() + duration, world.now());
    let first = world.journal.lock().messages.len();
    while world.now() < end {
        let action = if world.now() >= all_due {
            all_due += SECOND;
            let [open, ..] = Group::Crowd.channels();
            Some(Action::Send(Draft::new(open, Mentioned::everybody())))
        } else {
            any_action(&world, &mut random, first)
        };
        if let Some(action) = action {
            tasks.spawn(perform(Arc::clone(&world), action));
        }
        wait(random.random_range(20 * MS..=220 * MS)).await;
    }
    tasks.join_all().await.into_iter().collect()
}

/// Makes the providers slow and fail at random for some time.
pub(super) async fn disturb_providers(world: &World, duration: Us) {
    let (mut random, end) = (world.random("providers"), world.now() + duration);
    while world.now() < end {
        let health = match random.random_range(0..10) {
            0..4 => Health::Healthy,
            4..8 => Health::Slow(random.random_range(200 * MS..=4 * SECOND)),
            8 => Health::Down(None),
            _ => Health::Down(Some(Duration::from_secs(2))),
        };
        world.set_health(&[Provider::ALL[random.random_range(0..2)]], health);
        wait(random.random_range(300 * MS..=1_500 * MS)).await;
    }
    world.set_health(&Provider::ALL, Health::Healthy);
}

pub(super) fn any_level(random: &mut StdRng) -> Option<NotifyLevel> {
    let level = NotifyLevel::LEVELS.choose(random).copied();
    level.filter(|_| random.random_bool(0.6))
}

async fn perform(world: Arc<World>, action: Action) -> Result<()> {
    match action {
        Action::Send(draft) => drop(world.send(draft).await),
        Action::Change(id, edited) => world.change(id, edited).await,
        Action::Read(user, id) => world.read(user, id).await?,
        Action::Reseat(group, user, after) => world.reseat(group, user, |standing| *standing = after).await,
    }
    Ok(())
}

/// Changes only the messages from the id `first` on, so that the scripted ones keep their purpose.
fn any_action(world: &World, random: &mut StdRng, first: usize) -> Option<Action> {
    let journal = world.journal.lock();
    let (group, user) = (*GROUPS.choose(random)?, User(random.random_range(RANDOM)));
    let exists = |channel: &Channel| journal.deletion(*channel) == Op::NEVER;
    let recent = journal.messages[first..].iter().rev().take(RECENT);
    let recent = recent.filter(|message| {
        message.stored.is_some()
            && GROUPS.contains(&message.draft.channel.0)
            && exists(&message.draft.channel)
    });
    Some(match random.random_range(0..100) {
        0..58 => {
            let channel = group.channels().into_iter().filter(exists).choose(random)?;
            Action::Send(any_draft(random, channel))
        }
        58..72 => {
            let message = recent.choose(random)?;
            Action::Change(message.id, Some(any_edit(random, &message.draft)))
        }
        72..77 => Action::Change(recent.choose(random)?.id, None),
        77..88 => Action::Read(user, recent.choose(random)?.id),
        _ => Action::Reseat(
            group,
            user,
            any_change(random, journal.seats.get(&(group, user))?.before),
        ),
    })
}

fn any_users(random: &mut StdRng, most: usize) -> Vec<User> {
    let count = random.random_range(1..=most);
    (0..RANDOM.end).map(User).sample(random, count)
}

fn any_draft(random: &mut StdRng, channel: Channel) -> Draft {
    let mut draft = Draft::new(channel, Mentioned::default());
    match random.random_range(0..10) {
        0 => draft.mentioned.all = true,
        1 => draft.mentioned.role = true,
        2 => draft.mentioned.user_group = true,
        3 => draft.targets = any_users(random, 12),
        _ => {}
    }
    if random.random_bool(0.4) {
        draft.mentioned.users = any_users(random, 5);
    }
    if !draft.mentioned.is_wide() && random.random_bool(0.6) {
        draft.sender = SPEAKERS.choose(random).copied();
    }
    draft.content = match random.random_range(0..20) {
        0 => Content::Silent,
        1 => Content::Uncounted,
        2..4 => Content::Binary,
        4..7 => Content::PushText,
        _ => Content::Text,
    };
    draft
}

/// The mentions after an edit. Those of a targeted message stay, because a target whom an edit mentions is notified again.
fn any_edit(random: &mut StdRng, draft: &Draft) -> Mentioned {
    let mut mentioned = draft.mentioned.clone();
    match random.random_range(0..10) {
        _ if !draft.targets.is_empty() => {}
        0..5 => {
            mentioned.users.extend(any_users(random, 5));
            mentioned.users.sort_unstable();
            mentioned.users.dedup();
        }
        5 => mentioned.all = true,
        6 => mentioned.role = true,
        7 => mentioned = Mentioned::default(),
        _ => {}
    }
    mentioned
}

fn any_change(random: &mut StdRng, mut standing: Standing) -> Standing {
    match random.random_range(0..6) {
        _ if !standing.member => standing.member = true,
        0 => standing.member = false,
        1 => standing.role ^= true,
        2 => standing.user_group ^= true,
        3 => standing.listed ^= true,
        _ => standing.level = any_level(random),
    }
    standing
}
