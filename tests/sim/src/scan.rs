//! Reads the durable state of every replica at the end of a run.

use std::collections::BTreeMap;
use std::hash::Hasher;

use throng_protocol::cluster;
use throng_protocol::ids::{ChannelNumber, ShardId};
use throng_raft_store::inspect;
use throng_state::command::{Command, MessageCommand};
use throng_state::keys;
use throng_state::record::{
    ChangeStateRecord, EntryRecord, FenceRecord, FencesRecord, LogRecord, Record, TailRecord,
};

use crate::changes::{self, Shown};
use crate::cluster::Core;
use crate::history::{Channel, FenceKind, Seen, StableHasher, User};
use crate::logs::{ChannelLog, Fence, FinalLogs, GroupFences, Replica, Stored};
use crate::remains::Remains;
use crate::{quotes, token, world};

/// Reads the disks of all nodes. The error names the node and the data that is unreadable or inconsistent.
pub fn logs(cores: &[Core]) -> Result<FinalLogs, String> {
    let mut logs = FinalLogs::default();
    for core in cores {
        let image = core.disk.durable();
        let of_node = |error: String| format!("the disk of node {}: {error}", core.id);
        let shards = inspect::shards(&*image).map_err(|error| of_node(error.to_string()))?;
        for shard in shards {
            let found = inspect::shard(&*image, shard).map_err(|error| of_node(error.to_string()))?;
            found.check().map_err(of_node)?;
            logs.replicas
                .push(replica(core.id, shard, &found).map_err(of_node)?);
        }
    }
    Ok(logs)
}

/// For each node, the durable applied index of each shard. An unreadable disk has no shards.
pub fn applied(cores: &[Core]) -> Vec<Vec<(ShardId, u64)>> {
    let of_node = |core: &Core| {
        let image = core.disk.durable();
        let shards = inspect::shards(&*image).unwrap_or_default();
        let applied = shards.into_iter().map(|shard| {
            let found = inspect::shard(&*image, shard).ok();
            let applied = found.and_then(|found| found.applied);
            (shard, applied.map_or(0, |applied| applied.index))
        });
        applied.collect()
    };
    cores.iter().map(of_node).collect()
}

fn replica(node: u8, shard: ShardId, found: &inspect::Replica) -> Result<Replica, String> {
    let mut hasher = StableHasher::default();
    for (key, value) in &found.state {
        hasher.write(key);
        hasher.write(value);
    }
    let mut channels = Vec::new();
    let first = keys::log(ChannelNumber(0));
    let logs = found.state.iter().filter(|(key, _)| key.first() == first.first());
    for (key, value) in logs {
        let log = LogRecord::decode(key, value).map_err(|error| error.to_string())?;
        channels.extend(channel(found, &log)?);
    }
    Ok(Replica {
        node,
        shard,
        applied: found.applied.map_or(0, |applied| applied.index),
        records: hasher.finish(),
        channels,
        fences: fences(found)?,
        remains: Remains::of(found),
        sweep_waits: found
            .log
            .iter()
            .any(|entry| is_sweep(entry) && Some(entry.at) > found.applied),
    })
}

fn is_sweep(entry: &inspect::LogEntry) -> bool {
    let sweep = Command::decode(&entry.payload);
    matches!(sweep, Ok(Command::Message(MessageCommand::Sweep { .. })))
}

/// The fence table of each group that has one on this shard.
fn fences(found: &inspect::Replica) -> Result<Vec<GroupFences>, String> {
    let app = token::app();
    let mut tables = Vec::new();
    for group in world::groups() {
        let id = group.id();
        let ends_key = keys::fences(&app, &id);
        let Some((key, value)) = found.state.iter().find(|(key, _)| key[..] == ends_key[..]) else {
            continue;
        };
        let ends = FencesRecord::decode(key, value).map_err(|error| error.to_string())?;
        let mut fences = Vec::new();
        for (key, value) in &found.state {
            let version = keys::fence_version(key);
            let Some(version) = version.filter(|version| key[..] == keys::fence(&app, &id, *version)[..])
            else {
                continue;
            };
            let record = FenceRecord::decode(key, value).map_err(|error| error.to_string())?;
            let user = User::named(&record.user);
            fences.push(Fence {
                version,
                user: user.ok_or_else(|| format!("a fence for {}, who is an unknown user", record.user))?,
                kind: kind(record.kind)?,
                index: record.index,
            });
        }
        tables.push(GroupFences {
            group,
            floor: ends.floor,
            last: ends.last,
            fences,
        });
    }
    Ok(tables)
}

fn kind(kind: cluster::FenceKind) -> Result<FenceKind, String> {
    match kind {
        cluster::FenceKind::Kick => Ok(FenceKind::Kick),
        cluster::FenceKind::Left => Ok(FenceKind::Left),
        cluster::FenceKind::Mute => Ok(FenceKind::Mute),
        cluster::FenceKind::Rights => Ok(FenceKind::Rights),
        cluster::FenceKind::Access | cluster::FenceKind::Channel(_) => Ok(FenceKind::Access),
        other => Err(format!("a fence of an unknown kind: {other:?}")),
    }
}

/// Reads a channel's log; `None` if the channel is unknown to the world.
fn channel(found: &inspect::Replica, log: &LogRecord) -> Result<Option<ChannelLog>, String> {
    let Some(channel) = Channel::named(&log.info.channel) else {
        return Ok(None);
    };
    let number = log.info.number;
    let tail_key = keys::tail(number);
    let tail = found.state.iter().find(|(key, _)| key[..] == tail_key[..]);
    let (key, value) = tail.ok_or_else(|| format!("channel {channel} has no tail record"))?;
    let tail = TailRecord::decode(key, value).map_err(|error| error.to_string())?;
    let mut changed = BTreeMap::new();
    for (key, value) in &found.state {
        if let Some(seq) = keys::entry_seq(key).filter(|seq| **key == *keys::change_state(number, *seq)) {
            let record = ChangeStateRecord::decode(key, value).map_err(|error| error.to_string())?;
            changed.insert(seq, record);
        }
    }
    let (mut entries, mut bytes) = (Vec::new(), 0);
    for (key, value) in &found.state {
        let Some(seq) = keys::entry_seq(key).filter(|seq| key[..] == keys::entry(number, *seq)[..]) else {
            continue;
        };
        let entry = EntryRecord::decode(key, value).map_err(|error| error.to_string())?;
        let sender = User::named(&entry.sender)
            .ok_or_else(|| format!("a message of {}, who is an unknown user", entry.sender))?;
        let changed = changed.get(&seq).cloned().unwrap_or_default();
        if entry.kind == cluster::EntryKind::Message && seq >= tail.oldest {
            bytes += entry.body.len() as u64;
        }
        entries.push(Stored {
            seen: Seen {
                seq,
                ts: entry.ts,
                sender,
                key: quotes::key(
                    entry.kind.number(),
                    entry.client_message_id,
                    entry.before,
                    entry.qualities.as_deref().map(|kept| &kept.said),
                ),
                hash: changes::told_from(
                    entry.kind.number(),
                    entry.target,
                    changed.hole.number(),
                    &entry.body,
                ),
            },
            shown: Shown {
                kind: entry.kind.number(),
                target: entry.target,
                version: changed.version.max(entry.before),
                hole: changed.hole.number(),
                counted: entry.counted,
                ..Shown::default()
            },
            index: entry.index,
        });
    }
    if bytes != tail.bytes {
        let counted = tail.bytes;
        return Err(format!("{channel} has {bytes} bytes, and {counted} are counted"));
    }
    Ok(Some(ChannelLog {
        channel,
        epoch: log.epoch,
        head: tail.head,
        last_ts: tail.last_ts,
        oldest: tail.oldest,
        exempt_from: tail.exempt_from,
        entries,
    }))
}
