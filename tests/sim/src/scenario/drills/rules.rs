//! Drills for fences, rights, unread counts and retention.

use anyhow::{Result, ensure};
use throng_protocol::ids::Seq;

use super::{CHANNEL, Drill, GROUP, MEMBER, OWNER, TWIN, USER, page};
use crate::changes::Deed;
use crate::history::{Answer, Ask, From, Group, Sub};
use crate::host::EPOCH_MS;
use crate::net::Us;
use crate::places::Placing;
use crate::scenario::kit::{MS, SECOND};
use crate::world::{PRIVATE, RETAINED};

/// Longer than the invariants allow for a late copy of a join, which would excuse a send after a kick.
const AFTER_JOIN: Us = 5_200 * MS;

/// Puts an answer strictly before the next request, and lets deliveries arrive.
const PAUSE: Us = 200 * MS;

const KICK: Ask = Ask::Kick {
    group: GROUP,
    user: USER,
};

/// A kick cannot reach the channel's shard, the member keeps sending, and then the kick's outbox gets a new leader.
pub(super) fn late_fence(drill: &mut Drill) -> Result<()> {
    let (manager, others) = (0, 1);
    drill.run_for(AFTER_JOIN);
    drill.lead(drill.management, manager, others)?;
    drill.send(MEMBER)?;
    drill.cut(manager, others);
    drill.achieve(OWNER, KICK)?;
    for _ in 0..3 {
        drill.start_send(MEMBER);
        drill.run_for(SECOND);
    }
    drill.restart_core(manager);
    drill.heal();
    drill.send(OWNER)
}

/// A member's messages are proposed while the fence of a kick awaits its commit.
pub(super) fn kick_in_flight(drill: &mut Drill) -> Result<()> {
    drill.run_for(AFTER_JOIN);
    drill.send(MEMBER)?;
    (0..drill.cores.len()).for_each(|node| drill.slow_disk(node, 200));
    let kick = drill.order(OWNER, KICK);
    for _ in 0..25 {
        drill.start_send(MEMBER);
        drill.run_for(40 * MS);
    }
    (0..drill.cores.len()).for_each(|node| drill.slow_disk(node, 0));
    drill.answer(kick).map(drop)
}

/// A kick is answered once its fence is in place, without waiting for the management shard to commit the acknowledgement.
pub(super) fn prompt_kick(drill: &mut Drill) -> Result<()> {
    let manager = 0;
    drill.lead(drill.management, manager, manager)?;
    drill.run_for(AFTER_JOIN);
    let applied = |drill: &Drill| {
        let mut shards = drill.cores[manager].applied().into_iter();
        shards
            .find(|(shard, _)| *shard == drill.management)
            .map_or(0, |(_, index)| index)
    };
    let before = applied(drill);
    (0..drill.cores.len()).for_each(|node| drill.slow_disk(node, 100));
    drill.achieve(OWNER, KICK)?;
    let entries = applied(drill) - before;
    (0..drill.cores.len()).for_each(|node| drill.slow_disk(node, 0));
    ensure!(entries == 1, "the answer waited for {entries} entries");
    let send = drill.start_send(MEMBER);
    drill.answer(send).map(drop)
}

/// A member uses each right just after gaining it, and tries again just after losing it.
pub(super) fn rights(drill: &mut Drill) -> Result<()> {
    let (group, channel, user) = (GROUP, CHANNEL, USER);
    let archive = |on| Ask::Place {
        channel,
        placing: Placing::Archive(on),
    };
    let expand = drill.send_for(Deed::Set(0))?;
    drill.achieve(OWNER, archive(true))?;
    drill.attempt(MEMBER, expand)?;
    drill.achieve(OWNER, archive(false))?;

    let recall = drill.send_for(Deed::Recall)?;
    drill.attempt(MEMBER, recall)?;
    let delete = drill.send_for(Deed::Delete)?;
    drill.achieve(
        OWNER,
        Ask::Assign {
            group,
            user,
            has: true,
        },
    )?;
    drill.achieve(MEMBER, delete)?;
    kick_and_rejoin(drill, group)?;
    let delete = drill.send_for(Deed::Delete)?;
    drill.attempt(MEMBER, delete)?;
    drill.achieve(MEMBER, page(channel))?;
    let (sub, from) = (Sub(1), From::Start);
    drill.achieve(MEMBER, Ask::Subscribe { sub, channel, from })?;

    let until_ms = EPOCH_MS + 3_600_000;
    drill.achieve(
        OWNER,
        Ask::Mute {
            group,
            user,
            until_ms,
        },
    )?;
    kick_and_rejoin(drill, group)?;
    let send = drill.start_send(MEMBER);
    drill.answer(send)?;

    let list = |placing| Ask::Place {
        channel: PRIVATE,
        placing,
    };
    for is_kicked in [false, true] {
        drill.achieve(OWNER, list(Placing::LetIn(user)))?;
        use_private(drill)?;
        match is_kicked {
            true => kick_and_rejoin(drill, PRIVATE.group())?,
            false => drop(drill.achieve(OWNER, list(Placing::PutOut(user)))?),
        }
        use_private(drill)?;
    }
    Ok(())
}

/// The owner writes in between.
fn kick_and_rejoin(drill: &mut Drill, group: Group) -> Result<()> {
    drill.achieve(OWNER, Ask::Kick { group, user: USER })?;
    drill.send(OWNER)?;
    drill.achieve(MEMBER, Ask::Join { group }).map(drop)
}

/// The owner writes to the private channel, and the member tries to read it, list it and write to it.
fn use_private(drill: &mut Drill) -> Result<()> {
    let [news, reply] = [OWNER, MEMBER].map(|client| drill.message(client, PRIVATE));
    drill.achieve(OWNER, news)?;
    for ask in [page(PRIVATE), Ask::Listed { channel: PRIVATE }, reply] {
        drill.attempt(MEMBER, ask)?;
    }
    Ok(())
}

/// A member is removed from the access list of the private channel while subscribed to it, and the owner keeps writing.
pub(super) fn lost_access(drill: &mut Drill) -> Result<()> {
    let (sub, channel, from) = (Sub(1), PRIVATE, From::Start);
    let list = |placing| Ask::Place { channel, placing };
    let [before, after] = [OWNER; 2].map(|client| drill.message(client, channel));
    for (client, ask) in [
        (OWNER, list(Placing::LetIn(USER))),
        (MEMBER, Ask::Subscribe { sub, channel, from }),
        (OWNER, before),
        (OWNER, list(Placing::PutOut(USER))),
        (OWNER, after),
    ] {
        drill.achieve(client, ask)?;
        drill.run_for(PAUSE);
    }
    Ok(())
}

/// Counts follow the recall of an own message, a read position from before a mark as unread, and hidden messages.
pub(super) fn unread_counts(drill: &mut Drill) -> Result<()> {
    let channel = CHANNEL;
    // The invariant sets a lower bound only for messages after a first count.
    drill.achieve(OWNER, Ask::Unread { channel })?;
    (0..3).try_for_each(|_| drill.send(MEMBER))?;
    let recall = drill.send_for(Deed::Recall)?;
    let hide = |seq| Ask::Hide {
        channel,
        from: Seq(seq),
        more: 0,
    };
    let read = |seq| Ask::MarkRead {
        channel,
        upto: Seq(seq),
    };
    for (client, ask) in [
        (OWNER, recall),
        (MEMBER, read(2)),
        (
            MEMBER,
            Ask::MarkUnread {
                channel,
                upto: Seq(1),
            },
        ),
        (TWIN, read(3)),
        (OWNER, hide(1)),
        (OWNER, hide(2)),
        (OWNER, Ask::Hidden { channel }),
    ] {
        drill.achieve(client, ask)?;
        drill.achieve(client, Ask::Unread { channel })?;
    }
    Ok(())
}

/// Only messages change between the refreshes of a list. A new group version or read position would have the row sent regardless.
pub(super) fn refreshed_list(drill: &mut Drill) -> Result<()> {
    for _ in 0..3 {
        drill.send(OWNER)?;
        drill.run_for(PAUSE);
        drill.achieve(MEMBER, Ask::Listed { channel: CHANNEL })?;
    }
    Ok(())
}

/// A member's other device retries a message that retention has removed.
pub(super) fn retry_after_removal(drill: &mut Drill) -> Result<()> {
    let channel = RETAINED;
    let placing = Placing::Retain {
        entries: 2,
        age_ms: 0,
    };
    drill.achieve(OWNER, Ask::Place { channel, placing })?;
    let messages = [MEMBER; 4].map(|client| drill.message(client, channel));
    for message in messages {
        drill.achieve(MEMBER, message)?;
    }
    // Long enough for several retention passes.
    drill.run_for(2 * SECOND);
    let answer = drill.achieve(MEMBER, page(channel))?;
    ensure!(
        matches!(answer, Answer::Page(kept) if kept.oldest > Seq(1)),
        "retention has not removed the first message"
    );
    drill.achieve(TWIN, messages[0]).map(drop)
}
