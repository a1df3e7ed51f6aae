//! The rounds without faults. They guarantee that each rare case occurs.

use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use throng_client::{Draft, Mentions, Position};
use tokio::join;

use super::access::Change;
use super::check::Requests::{Allowed, Forbidden};
use super::check::{AFTER_BURST, PROPAGATION};
use super::layout::Group::{Slow, Town};
use super::layout::{self, BYSTANDER, CREW, Channel, INSIDER, LISTED, Room, SLOW_INTERVAL_S, STAFF, Style};
use super::traffic::Kind;
use super::{MS, SECOND, World, setup, wait};
use crate::net::Us;
use crate::scenario::kit::Traffic;

const LOBBY: Channel = Channel(Town, Room::Lobby);
const CHANGING: Channel = Channel(Town, Room::Changing);
const PASSING: Channel = Channel(Town, Room::Passing);

const MESSAGES: &[Kind] = &[Kind::Send, Kind::Mention, Kind::Mention];

/// The rounds with all kinds of operations.
const MIXED_ROUNDS: usize = 4;

pub(super) async fn run(world: Arc<World>) -> Result<()> {
    world
        .round("first lists", PROPAGATION, Allowed, wait(SECOND))
        .await?;
    without_requests(&world).await?;
    bursts(&world).await?;
    losses(&world).await?;
    between_two_updates(&world).await?;
    slow_group(&world).await?;
    own_state(&world).await?;
    for _ in 0..MIXED_ROUNDS {
        let traffic = mixed(Town.channels().into(), 1_500 * MS);
        world
            .round("all operations", PROPAGATION, Allowed, traffic.run(&world))
            .await?;
    }
    Ok(())
}

/// All kinds of operations, half of them messages.
pub(super) fn mixed(channels: Vec<Channel>, duration: Us) -> Traffic<World> {
    let kinds = [&Kind::ALL[..], &MESSAGES.repeat(4), &[Kind::ChangeAccess]].concat();
    Traffic {
        channels,
        ..steady(&kinds, duration)
    }
}

/// About 30 operations/s in the whole group.
fn steady(kinds: &[Kind], duration: Us) -> Traffic<World> {
    Traffic {
        kinds: kinds.into(),
        channels: Town.channels().into(),
        pause: 5 * MS..=60 * MS,
        duration,
    }
}

/// About 110 operations/s in one channel.
pub(super) fn burst(kinds: &[Kind], channel: Channel, duration: Us) -> Traffic<World> {
    Traffic {
        kinds: kinds.into(),
        channels: vec![channel],
        pause: 4 * MS..=12 * MS,
        duration,
    }
}

/// The common events, from which personal clients derive their rows.
async fn without_requests(world: &Arc<World>) -> Result<()> {
    use Kind::{Delete, Mention, React, ReadToHead, ReadUpdate, Recall, Send, Uncounted};
    let chat = [
        Send, Send, Mention, Mention, Uncounted, Recall, Delete, ReadUpdate, ReadUpdate, ReadUpdate,
    ];
    for (name, kinds, duration) in [
        (
            "messages",
            &[Send, Mention, Mention, Mention, Uncounted][..],
            3 * SECOND,
        ),
        ("removals", &[Recall, Delete, React], 1_500 * MS),
        ("reads", &[ReadToHead], SECOND),
        ("reads among messages", &chat, 3 * SECOND),
    ] {
        world
            .round(name, PROPAGATION, Forbidden, steady(kinds, duration).run(world))
            .await?;
    }
    let others_leave = async {
        let (channel, public) = (PASSING, true);
        world
            .change(&[Change::Delete(channel), Change::Member(Town, BYSTANDER, false)])
            .await;
        world
            .change(&[
                Change::Member(Town, BYSTANDER, true),
                Change::Leave(Town, BYSTANDER),
            ])
            .await;
        steady(MESSAGES, SECOND).run(world).await;
        world.change(&[Change::Create { channel, public }]).await;
        steady(MESSAGES, SECOND).run(world).await;
    };
    world
        .round("a channel after a leave", PROPAGATION, Forbidden, others_leave)
        .await
}

async fn bursts(world: &Arc<World>) -> Result<()> {
    use Kind::{Delete, Mention, ReadPart, ReadToHead, Recall, Send};
    let rooms = [Room::Hall, Room::ByRole, Room::Changing];
    let channel = Channel(Town, rooms[world.seed as usize % rooms.len()]);
    let reading = [
        &MESSAGES.repeat(3),
        &[Send, Mention, Recall, Delete, ReadToHead, ReadPart][..],
    ]
    .concat();
    for (name, kinds, duration) in [
        ("a burst", MESSAGES, 2_200 * MS),
        ("a burst of deletions", &[Delete], 1_500 * MS),
        ("reads in a burst", &reading, 2_200 * MS),
    ] {
        world
            .round(
                name,
                AFTER_BURST,
                Allowed,
                burst(kinds, channel, duration).run(world),
            )
            .await?;
    }
    Ok(())
}

/// Each way of losing access, under traffic. The apps request no list meanwhile, so the edge must notice the loss by itself.
async fn losses(world: &Arc<World>) -> Result<()> {
    let pause = |paused| {
        for device in &world.devices {
            device.paused.send_replace(paused);
        }
    };
    let changes = [
        Change::Listed(Channel(Town, Room::ByName), LISTED, false),
        Change::Role(Town, STAFF, false),
        Change::UserGroup(Town, CREW, false),
        Change::Public(CHANGING, false),
        Change::Member(Town, INSIDER, false),
        Change::Leave(Town, CREW),
    ];
    let lose = async {
        pause(true);
        join!(steady(MESSAGES, 3 * SECOND).run(world), world.change(&changes));
        wait(SECOND).await;
        pause(false);
    };
    world
        .round("losses of access", PROPAGATION, Allowed, lose)
        .await?;
    let rights = [setup::first_rights(Town), vec![Change::Public(CHANGING, true)]].concat();
    let regain = async {
        join!(steady(MESSAGES, 1_500 * MS).run(world), world.change(&rights));
    };
    world.round("rejoins", PROPAGATION, Allowed, regain).await?;
    let removals = steady(&[Kind::Delete, Kind::Recall], 1_500 * MS);
    world
        .round(
            "removals from before a rejoin",
            PROPAGATION,
            Allowed,
            removals.run(world),
        )
        .await
}

/// Changes that follow each other faster than the edge polls, each between two mentions of the role.
async fn between_two_updates(world: &World) -> Result<()> {
    let create = |public| Change::Create {
        channel: PASSING,
        public,
    };
    let role = |user, has| Change::Role(Town, user, has);
    let public = |public| Change::Public(CHANGING, public);
    let delete = Change::Delete(PASSING);
    for (name, channel, changes) in [
        (
            "a role changes hands",
            LOBBY,
            &[role(STAFF, false), role(CREW, true)][..],
        ),
        (
            "a role returns",
            LOBBY,
            &[role(INSIDER, false), role(INSIDER, true), role(STAFF, true)],
        ),
        ("private for a moment", CHANGING, &[public(false), public(true)]),
        (
            "a channel is replaced",
            PASSING,
            &[delete, create(false), delete, create(true)],
        ),
    ] {
        let script = async {
            let roles = vec![layout::role()];
            let mentions = Mentions {
                roles,
                ..Mentions::default()
            };
            mention(world, channel, &mentions).await;
            for change in changes {
                world.change(&[*change]).await;
                mention(world, channel, &mentions).await;
            }
        };
        world.round(name, PROPAGATION, Allowed, script).await?;
    }
    Ok(())
}

/// A longer update interval delays everything but mentions by name.
async fn slow_group(world: &Arc<World>) -> Result<()> {
    let (channel, within) = (
        Channel(Slow, Room::Lobby),
        PROPAGATION + Us::from(SLOW_INTERVAL_S) * SECOND,
    );
    let script = async {
        let channels = Slow.channels().into();
        Traffic {
            channels,
            ..steady(MESSAGES, 1_200 * MS)
        }
        .run(world)
        .await;
        let users = vec![LISTED.id()];
        let sent = mention(
            world,
            channel,
            &Mentions {
                users,
                ..Mentions::default()
            },
        )
        .await;
        wait(PROPAGATION).await;
        let devices = world.devices.iter();
        for device in
            devices.filter(|device| (device.session.user, device.style) == (LISTED, Style::Personal))
        {
            let row = device.row(channel);
            let has_arrived = sent
                .zip(row.as_ref())
                .is_some_and(|(sent, row)| row.head >= sent.seq);
            world.check("prompt mentions by name", has_arrived, || {
                format!("{} has {row:?} after {sent:?}", device.name)
            });
        }
        mixed(Slow.channels().into(), 2 * SECOND).run(world).await;
    };
    world
        .round("a longer update interval", within, Allowed, script)
        .await
}

/// Rows that differ between users, and then changes of the messages behind them.
async fn own_state(world: &Arc<World>) -> Result<()> {
    use Kind::{
        Delete, Edit, HideChannel, HideMessage, KeepDraft, MarkUnread, Mention, Pin, ReadPart, Recall,
        Targeted,
    };
    for (name, kinds) in [
        ("partial reads", &[Mention, Mention, ReadPart, MarkUnread][..]),
        (
            "hiding",
            &[
                Mention,
                Targeted,
                HideMessage,
                HideMessage,
                HideChannel,
                Pin,
                KeepDraft,
            ],
        ),
        ("removals of hidden and targeted messages", &[Recall, Delete]),
        ("edits", &[Edit]),
    ] {
        let channels = vec![LOBBY, Channel(Town, Room::ByRole)];
        let traffic = Traffic {
            channels,
            ..steady(kinds, SECOND)
        };
        world
            .round(name, PROPAGATION, Allowed, traffic.run(world))
            .await?;
    }
    Ok(())
}

async fn mention(world: &World, channel: Channel, mentions: &Mentions) -> Option<Position> {
    let draft = Draft::from(Bytes::from_static(b"look")).mentioning(mentions.clone());
    world.send(world.owner(), channel, draft).await
}
