//! The state of every replica at the end of a run: the ground truth with which the invariants compare the history. It is read from the
//! durable data on the nodes' disks.

use std::collections::BTreeMap;

use throng_protocol::ids::{Epoch, Seq, ShardId, Ts};

use crate::changes::Shown;
use crate::dumps::Dump;
use crate::history::{Channel, FenceKind, Group, Seen, User};
use crate::remains::Remains;

/// A channel's entry, and the index of the Raft entry that appended it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stored {
    pub seen: Seen,
    /// Its kind, target, version, hole and unread count. The content and options are not read.
    pub shown: Shown,
    pub index: u64,
}

/// A channel's log on one replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ChannelLog {
    pub channel: Channel,
    pub epoch: Epoch,
    /// The last seq, according to the log's tail record.
    pub head: Seq,
    /// The last timestamp, according to the tail record.
    pub last_ts: Ts,
    /// The oldest retained entry, according to the tail record. Earlier entries may remain as tombstones.
    pub oldest: Seq,
    /// The first change that was appended at cluster version 5, according to the tail record; 0 for none.
    pub exempt_from: Seq,
    /// The stored entries, in ascending order of seq.
    pub entries: Vec<Stored>,
}

impl ChannelLog {
    /// The entry at `seq`.
    #[must_use]
    pub fn at(&self, seq: Seq) -> Option<&Stored> {
        let place = self
            .entries
            .binary_search_by_key(&seq, |stored| stored.seen.seq)
            .ok()?;
        self.entries.get(place)
    }

    /// Entries after `seq`.
    #[must_use]
    pub fn behind(&self, seq: Seq) -> &[Stored] {
        let start = self.entries.partition_point(|stored| stored.seen.seq <= seq);
        &self.entries[start..]
    }

    /// The seq of the last entry whose timestamp is at most `ts`; 0 if there is none.
    #[must_use]
    pub fn until(&self, ts: Ts) -> Seq {
        let behind = self.entries.partition_point(|stored| stored.seen.ts <= ts);
        behind
            .checked_sub(1)
            .map_or(Seq(0), |last| self.entries[last].seen.seq)
    }

    /// The seq of the last entry that was appended before Raft index `index`; 0 if there is none.
    #[must_use]
    pub fn place(&self, index: u64) -> Seq {
        let behind = self.entries.partition_point(|stored| stored.index < index);
        behind
            .checked_sub(1)
            .map_or(Seq(0), |last| self.entries[last].seen.seq)
    }
}

/// A fence on one replica of a message shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fence {
    /// The group version that created it.
    pub version: u64,
    pub user: User,
    pub kind: FenceKind,
    /// The Raft index in the shard at which it was applied.
    pub index: u64,
}

/// A group's fences on one replica of a message shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupFences {
    pub group: Group,
    /// Grants below this version are void.
    pub floor: u64,
    /// The version of the last fence or floor that the shard has received.
    pub last: u64,
    /// The fences that are kept, ascending by version.
    pub fences: Vec<Fence>,
}

/// One replica of one shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Replica {
    pub node: u8,
    pub shard: ShardId,
    /// The index of the last applied Raft entry.
    pub applied: u64,
    /// A hash of all records of its state.
    pub records: u64,
    pub channels: Vec<ChannelLog>,
    /// The fence table of each group that has one on this shard.
    pub fences: Vec<GroupFences>,
    /// The data for finding leftovers of deleted channels.
    pub remains: Remains,
    /// Whether its Raft log has a retention pass whose effects are not in its durable state yet.
    pub sweep_waits: bool,
}

/// The state of all replicas at the end of a run.
#[derive(Clone, Default, Debug)]
pub struct FinalLogs {
    pub replicas: Vec<Replica>,
    /// The dumps from each crash of a node and from the end of the run, in the order of time.
    pub dumps: Vec<Dump>,
}

impl FinalLogs {
    /// A channel's log on the replica with the highest applied index.
    #[must_use]
    pub fn log(&self, channel: Channel) -> Option<&ChannelLog> {
        self.copies(channel)
            .max_by_key(|(replica, _)| replica.applied)
            .map(|(_, log)| log)
    }

    /// Every replica's log of a channel.
    pub fn copies(&self, channel: Channel) -> impl Iterator<Item = (&Replica, &ChannelLog)> {
        self.replicas.iter().flat_map(move |replica| {
            let logs = replica.channels.iter().filter(move |log| log.channel == channel);
            logs.map(move |log| (replica, log))
        })
    }

    /// For each shard, the replica with the highest applied index.
    #[must_use]
    pub fn newest(&self) -> Vec<&Replica> {
        let mut newest: BTreeMap<ShardId, &Replica> = BTreeMap::new();
        for replica in &self.replicas {
            let best = newest.entry(replica.shard).or_insert(replica);
            if replica.applied > best.applied {
                *best = replica;
            }
        }
        newest.into_values().collect()
    }

    /// The fences of a channel's group on the channel's shard, from the replica with the highest applied index.
    #[must_use]
    pub fn fences(&self, channel: Channel) -> Option<&GroupFences> {
        let (replica, _) = self.copies(channel).max_by_key(|(replica, _)| replica.applied)?;
        replica
            .fences
            .iter()
            .find(|fences| fences.group == channel.group())
    }
}
