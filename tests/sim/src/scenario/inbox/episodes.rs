//! The rounds without faults. They guarantee that each rare case occurs.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use futures_util::future::join_all;
use throng_client::Code;
use tokio::join;

use super::check::PROPAGATION;
use super::device::Style;
use super::model::Fact::{Blocked, Capped, Exists, Listed, Member, Private, Role};
use super::model::Group::{Club, Direct, Team, Town};
use super::model::{Action, CUSTOMERS, Channel, Fact, Group, LOBBY, MEMBERS, OWNER, Room, USERS};
use super::traffic::Kind;
use super::{MS, SECOND, World, wait};
use crate::history::User;
use crate::net::Us;
use crate::scenario::kit::Traffic;

/// Starts with the role, and gets the many chats.
const ANN: User = MEMBERS[0];
/// Starts on the access lists.
const BOB: User = MEMBERS[1];
const EVE: User = MEMBERS[2];

const CHAT: Channel = Channel(Direct(ANN, BOB), Room::Chat);

pub(super) const WRITES: &[Kind] = &[
    Kind::Send,
    Kind::Send,
    Kind::Send,
    Kind::Targeted,
    Kind::Edit,
    Kind::Recall,
];

/// A read position is stored within this time.
const READ_STORED: Us = 1_500 * MS;

pub(super) async fn run(world: Arc<World>) -> Result<()> {
    world.settle("the first lists", PROPAGATION).await;
    direct_chat(&world).await?;
    quiet_changes(&world).await;
    losses(&world).await;
    absence(&world).await;
    for _ in 0..2 {
        mixed(1_500 * MS).run(&world).await;
        world.settle("all operations", PROPAGATION).await;
    }
    Ok(())
}

/// About 40 operations/s of all kinds in all channels.
pub(super) fn mixed(duration: Us) -> Traffic<World> {
    use Kind::{Convert, Manage, Pin, Read, Refresh, Roam};
    let pairs = USERS.into_iter().flat_map(|one| USERS.map(|other| (one, other)));
    let chats = pairs
        .filter(|(one, other)| one < other)
        .map(|(one, other)| Direct(one, other));
    Traffic {
        kinds: [
            WRITES,
            WRITES,
            &[Read, Read, Pin, Refresh, Roam, Manage, Manage, Manage, Convert],
        ]
        .concat(),
        channels: [Team, Team, Club, Club, Town]
            .into_iter()
            .chain(chats)
            .flat_map(Group::channels)
            .collect(),
        pause: 0..=50 * MS,
        duration,
    }
}

/// About 60 operations/s in one group.
pub(super) fn within(group: Group, kinds: &[Kind], duration: Us) -> Traffic<World> {
    Traffic {
        kinds: kinds.into(),
        channels: group.channels().collect(),
        pause: 0..=32 * MS,
        duration,
    }
}

/// Opening, a block, and a read position from another device.
async fn direct_chat(world: &World) -> Result<()> {
    world.open_chat(ANN, BOB).await;
    world.set(CHAT.0, Blocked(BOB), true).await;
    world.write(BOB, CHAT, Action::Send, None).await;
    let opened = world.session(BOB).open_direct(&ANN.id()).await;
    let is_refused = opened
        .as_ref()
        .is_err_and(|error| error.code == Some(Code::Forbidden));
    world.check("a blocked user cannot open the chat", is_refused, || {
        format!("{opened:?}")
    });
    world.set(CHAT.0, Blocked(BOB), false).await;
    world.settle("a direct chat", PROPAGATION).await;

    let read = world
        .write(BOB, CHAT, Action::Send, None)
        .await
        .context("an unblocked user cannot write")?;
    for sender in [BOB, BOB, ANN] {
        world.write(sender, CHAT, Action::Send, None).await;
    }
    world.settle("unread messages", PROPAGATION).await;
    let (group, channel) = (world.group_id(CHAT.0), CHAT.1.id());
    world.session(ANN).mark_read_to(&group, &channel, read).await?;
    wait(READ_STORED).await;
    world.settle("a read position", PROPAGATION).await;
    let list = world.refresh(ANN).await?;
    let row = list.get(&group, &channel);
    let is_right = row.is_some_and(|row| (row.read.position, row.unread) == (read, 2));
    world.check("a read position reaches the lists", is_right, || {
        format!("{row:?} after reading {read:?}")
    });
    Ok(())
}

/// Changes that no message follows, so only their own references update the lists.
async fn quiet_changes(world: &World) {
    write_to_all(world, Club).await;
    for (fact, holds) in [
        (Capped, true),
        (Member(EVE), false),
        (Member(EVE), true),
        (Capped, false),
        (Capped, true),
    ] {
        world.set(Club, fact, holds).await;
        world
            .settle(&format!("{fact:?} quietly becomes {holds}"), PROPAGATION)
            .await;
    }
}

/// Each way of losing and regaining access, under traffic.
async fn losses(world: &Arc<World>) {
    for (name, gains) in [("losses of access", false), ("gains of access", true)] {
        let changes = [
            (Member(EVE), gains),
            (Listed(BOB), gains),
            (Private(Room::Changing), !gains),
            (Role(ANN), gains),
        ];
        let (began, traffic) = (
            world.now(),
            within(Team, &[Kind::Send, Kind::Send, Kind::Targeted], SECOND),
        );
        join!(traffic.run(world), change_between_writes(world, Team, &changes));
        world.settle(name, PROPAGATION).await;
        world.check_live_delivery(began);
    }
}

/// Changes that a returning device finds merged into one record, and more bytes than a frame holds.
async fn absence(world: &World) {
    world.set_present(Style::Roaming, false);
    join_all(
        [Action::SendLarge, Action::SendLarge, Action::Send]
            .map(|action| world.write(OWNER, LOBBY, action, None)),
    )
    .await;
    rejoin(world).await;
    let changes = [
        (Capped, false),
        (Member(EVE), false),
        (Member(EVE), true),
        (Capped, true),
    ];
    change_between_writes(world, Club, &changes).await;
    world.settle("an absence", PROPAGATION).await;
}

/// A kick, an edit of an earlier message, a replaced channel and a rejoin.
pub(super) async fn rejoin(world: &World) {
    world.set(Team, Member(EVE), true).await;
    let sent = world.write(OWNER, LOBBY, Action::Send, None).await;
    world.set(Team, Member(EVE), false).await;
    if let Some(sent) = sent {
        world.write(OWNER, LOBBY, Action::Edit(sent), None).await;
    }
    let changes = [
        (Exists(Room::Passing), false),
        (Exists(Room::Passing), true),
        (Member(EVE), true),
    ];
    change_between_writes(world, Team, &changes).await;
}

/// A new device, and in some seeds passes of several pages over chats that change meanwhile.
pub(super) async fn new_device(world: Arc<World>) {
    let mut traffic = within(Team, WRITES, SECOND);
    if super::has_many_chats(world.seed) {
        world.set_present(Style::Roaming, false);
        join_all(CUSTOMERS.map(|customer| world.open_chat(ANN, User(customer)))).await;
        traffic.channels = CUSTOMERS
            .map(|customer| Channel(Direct(ANN, User(customer)), Room::Chat))
            .collect();
    }
    world.set_present(Style::Roaming, true);
    world.set_present(Style::Late, true);
    traffic.run(&world).await;
    world.settle("a new device", PROPAGATION).await;
}

async fn change_between_writes(world: &World, group: Group, changes: &[(Fact, bool)]) {
    write_to_all(world, group).await;
    for (fact, holds) in changes {
        world.set(group, *fact, *holds).await;
        write_to_all(world, group).await;
    }
}

/// Writes one message to each channel of a group.
pub(super) async fn write_to_all(world: &World, group: Group) {
    join_all(
        group
            .channels()
            .map(|channel| world.write(OWNER, channel, Action::Send, None)),
    )
    .await;
}
