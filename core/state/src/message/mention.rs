//! Mention indexing: fan-out on read for wide mentions, fan-out on write for mentions by name. Each message
//! uses exactly one of the two, so no user finds it twice.
//!
//! A mention of everybody, a role or a user group is one record stored with the group's logs, regardless of
//! group size; the query determines whether it applies to the reader. A message that mentions only individual
//! users is sent to their inboxes on session shards. If the outbox to one of those shards is full, or the
//! cluster has no session shards, the message is recorded here like a wide mention. An unavailable session
//! shard therefore neither blocks messages nor loses mentions.

use std::collections::{BTreeMap, BTreeSet};

use throng_planted::planted;
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, Position, Seq, ShardId, Ts, UserId, UserNumber};
use throng_protocol::model::{ChannelInfo, Found, GrantClaims, KeptMentions, KeptQualities, Mentions};

use super::admit::NextEntry;
use super::{At, fence};
use crate::effect::Effects;
use crate::limits::UNMENTIONS_PENDING_MAX;
use crate::outbox::{self, Delivery, Slot};
use crate::outcome::{Outcome, Stop};
use crate::record::{EntryRecord, LogRecord, MentionRecord};
use crate::{ApplyError, View, keys};

/// What a message says when it mentions somebody.
struct MentioningMessage<'a> {
    log: &'a LogRecord,
    position: Position,
    /// When it does so: when it was sent, or modified.
    ts: Ts,
    sender: &'a UserId,
    sender_number: UserNumber,
}

/// Users by their session shards.
type ByShard = BTreeMap<ShardId, Vec<UserId>>;

/// Records whom a message that is being appended mentions, and says in its qualities how.
pub(super) fn record(
    at: &At<'_>,
    place: &NextEntry,
    claims: &GrantClaims,
    qualities: &mut KeptQualities,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if qualities.said.mentions.is_empty() {
        return Ok(());
    }
    let position = Position {
        epoch: place.log.epoch,
        seq: place.head().next(),
    };
    let said = MentioningMessage {
        log: &place.log,
        position,
        ts: place.ts,
        sender: &claims.user,
        sender_number: claims.number,
    };
    write(at, &said, claims, ByShard::new(), qualities, effects)
}

/// Records whom a message mentions that is being modified, as if it were sent now: if that changes, whoever it meant and
/// still does finds it among the newest. Refused while somebody cannot be told that it means them no more.
pub(super) fn rewrite(
    at: &At<'_>,
    place: &NextEntry,
    claims: &GrantClaims,
    seq: Seq,
    entry: &mut EntryRecord,
    new: KeptMentions,
    effects: &mut Effects,
) -> Outcome<()> {
    let mut qualities = entry.qualities.as_deref().cloned().unwrap_or_default();
    if qualities.said.mentions.are_of(&new.said) {
        return Ok(());
    }
    for shard in told(entry).into_keys() {
        if outbox::reserve(at.view, shard)?.is_none() {
            let text = "too many records wait for a shard of users whom the message mentions";
            return Err(Stop::refused(Code::Unavailable, text));
        }
    }
    let before = match planted!("mention_outlives_edit") {
        true => ByShard::new(),
        false => take_back(&place.log, entry, effects),
    };
    let position = Position {
        epoch: place.log.epoch,
        seq,
    };
    if new.said.is_empty() {
        qualities.mention(KeptMentions::default());
        entry.qualities = qualities.boxed();
        unmention(at.view, &place.log.info, position, before, effects)?;
        return Ok(());
    }
    qualities.mention(new);
    let said = MentioningMessage {
        log: &place.log,
        position,
        ts: place.ts,
        sender: &entry.sender,
        sender_number: entry.sender_number,
    };
    write(at, &said, claims, before, &mut qualities, effects)?;
    entry.qualities = qualities.boxed();
    Ok(())
}

/// Removes what was recorded of a message whose content is taken away.
pub(super) fn forget(
    view: &dyn View,
    log: &LogRecord,
    seq: Seq,
    entry: &EntryRecord,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if planted!("mention_outlives_message") {
        return Ok(());
    }
    let told = take_back(log, entry, effects);
    let position = Position {
        epoch: log.epoch,
        seq,
    };
    unmention(view, &log.info, position, told, effects)
}

/// Removes the record beside the logs of whom a message means; returns whose inboxes were told instead.
fn take_back(log: &LogRecord, entry: &EntryRecord, effects: &mut Effects) -> ByShard {
    let ChannelInfo { app, group, .. } = &log.info;
    forget_swept(app, group, entry, effects);
    told(entry)
}

/// The users whose inboxes were told of a message.
fn told(entry: &EntryRecord) -> ByShard {
    let qualities = entry.qualities.as_deref();
    let qualities = qualities.filter(|qualities| !qualities.found.inboxes.is_empty());
    let named = qualities.map(|qualities| named(qualities, &entry.sender, entry.sender_number));
    named.and_then(|named| by_shard(&named)).unwrap_or_default()
}

/// Tells inboxes that a message does not mention their users any more.
fn unmention(
    view: &dyn View,
    info: &ChannelInfo,
    position: Position,
    told: ByShard,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    for (shard, users) in told {
        // A recall is not refused for want of room: what it is for is done already.
        if let Some(slot) = outbox::reserve_within(view, shard, UNMENTIONS_PENDING_MAX)? {
            let delivery = Delivery::Unmention {
                app: info.app.clone(),
                group: info.group.clone(),
                message: (info.number, position),
                users,
            };
            slot.fill(delivery, effects);
        }
    }
    Ok(())
}

/// Records whom a message mentions: in inboxes, of which some may have been told `before`, or beside the logs.
fn write(
    at: &At<'_>,
    said: &MentioningMessage<'_>,
    claims: &GrantClaims,
    before: ByShard,
    qualities: &mut KeptQualities,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let info = &said.log.info;
    qualities.found.as_of = as_of(at.view, info, claims, qualities.found.as_of)?;
    let named = named(qualities, said.sender, said.sender_number);
    let record = |users| MentionRecord {
        channel: info.channel.clone(),
        number: info.number,
        position: said.position,
        ts: said.ts,
        sender_number: said.sender_number,
        sender: said.sender.clone(),
        mentions: KeptMentions {
            said: Mentions {
                users,
                ..qualities.said.mentions.clone()
            },
            found: Found {
                inboxes: Vec::new(),
                ..qualities.found
            },
        },
    };
    // Who gets into a private channel is known here alone, and is looked at when the mention is read.
    let stays = qualities.said.mentions.is_wide() || said.log.private > 0;
    let told = match stays {
        true => None,
        false => reserve(at.view, &named, before.clone())?,
    };
    let Some(told) = told else {
        let key = keys::mention(&info.app, &info.group, at.index);
        if !(planted!("wide_mention_lost") && at.index.is_multiple_of(8)) {
            effects.put(key, &record(named.into_keys().collect()));
        }
        (qualities.found.place, qualities.found.inboxes) = (at.index, Vec::new());
        return unmention(at.view, info, said.position, before, effects);
    };
    for MentionNews {
        slot,
        users,
        no_longer,
    } in told
    {
        let delivery = Delivery::Mention {
            app: info.app.clone(),
            group: info.group.clone(),
            mention: Box::new(record(Vec::new())),
            users,
            no_longer,
        };
        slot.fill(delivery, effects);
    }
    Ok(())
}

/// Removes the record of a message that means many, which retention or the end of its channel removes. Inboxes keep theirs, and whoever follows one
/// is told that the message is gone: a sweep has one place in each outbox, and passes hundreds of messages.
pub(crate) fn forget_swept(app: &AppId, group: &GroupId, entry: &EntryRecord, effects: &mut Effects) {
    let beside = |kept: &&KeptQualities| !kept.said.mentions.is_empty() && kept.found.inboxes.is_empty();
    if let Some(kept) = entry.qualities.as_deref().filter(beside) {
        effects.delete(keys::mention(app, group, kept.found.place));
    }
}

/// The greatest version of its group that is known to have been there before a message: what whoever forwarded it had
/// asked for, what its sender's grant was made at, and what this shard was told of.
fn as_of(
    view: &dyn View,
    info: &ChannelInfo,
    claims: &GrantClaims,
    forwarded: u64,
) -> Result<u64, ApplyError> {
    let ends = fence::ends(view, info.group_ref())?;
    // The app's own right is of no version.
    let of_grant = match claims.number {
        UserNumber(0) => 0,
        _ => claims.version,
    };
    Ok(forwarded.max(of_grant).max(ends.last).max(ends.rights))
}

/// The users that a message means by name, each once, with their session shards: those who may read it, and not who
/// sent it.
pub(super) fn named(
    qualities: &KeptQualities,
    sender: &UserId,
    number: UserNumber,
) -> BTreeMap<UserId, Option<ShardId>> {
    let (users, inboxes) = (&qualities.said.mentions.users, &qualities.found.inboxes);
    let targets = &qualities.said.targets;
    let means = |user: &UserId| {
        let sent = user == sender && number != UserNumber(0);
        !sent && (targets.is_empty() || targets.contains(user))
    };
    let shards = inboxes.iter().copied().map(Some).chain(std::iter::repeat(None));
    let named = users.iter().cloned().zip(shards);
    named.filter(|(user, _)| means(user)).collect()
}

/// Users by their session shards; `None` if one has none.
fn by_shard(named: &BTreeMap<UserId, Option<ShardId>>) -> Option<ByShard> {
    let mut by_shard = ByShard::new();
    for (user, shard) in named {
        by_shard.entry((*shard)?).or_default().push(user.clone());
    }
    Some(by_shard)
}

/// What a session shard is told.
struct MentionNews {
    slot: Slot,
    /// Who is mentioned.
    users: Vec<UserId>,
    /// Who was, and is not any more.
    no_longer: Vec<UserId>,
}

/// A place in the outbox towards each shard of users who are or were mentioned; `None` if one cannot be told.
fn reserve(
    view: &dyn View,
    named: &BTreeMap<UserId, Option<ShardId>>,
    mut before: ByShard,
) -> Result<Option<Vec<MentionNews>>, ApplyError> {
    let Some(mut now) = by_shard(named) else {
        return Ok(None);
    };
    let shards: BTreeSet<ShardId> = now.keys().chain(before.keys()).copied().collect();
    let mut told = Vec::new();
    for shard in shards {
        let Some(slot) = outbox::reserve(view, shard)? else {
            return Ok(None);
        };
        let users = now.remove(&shard).unwrap_or_default();
        let mut no_longer = before.remove(&shard).unwrap_or_default();
        no_longer.retain(|user| !users.contains(user));
        told.push(MentionNews {
            slot,
            users,
            no_longer,
        });
    }
    Ok(Some(told))
}
