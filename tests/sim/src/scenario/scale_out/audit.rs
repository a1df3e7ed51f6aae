//! Compares the clients' journals with each replica's disk.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use bytes::Bytes;
use throng_protocol::ids::{ChannelId, ChannelNumber, ShardId};
use throng_protocol::placement::Plane;
use throng_raft_store::inspect::{self, Replica};
use throng_state::keys;
use throng_state::record::{EntryRecord, LogRecord, Record as _};

use super::{SECOND, World};

/// The sequence numbers and bodies of a channel's entries.
type Log = Vec<(u64, Bytes)>;

impl World {
    /// Audits a settled cluster, and returns the shard of each channel.
    pub(super) fn audit(&mut self) -> Result<BTreeMap<ChannelId, ShardId>> {
        self.traffic.set_paused(true);
        self.eventually(|world| world.is_drained())?;
        let journals = self.traffic.journals();
        let mut homes = BTreeMap::new();
        self.run_for(SECOND);
        for shard in self.report.map.shards.clone() {
            let replicas = self.eventually(|world| world.flushed_replicas(shard.id))?;
            let are_equal = replicas.iter().all(|replica| replica.state == replicas[0].state);
            self.check("replicas are equal", are_equal, || format!("shard {}", shard.id));
            if shard.plane != Plane::Message {
                continue;
            }
            for (channel, log) in logs(&replicas[0])? {
                let acked = journals.get(&channel).map(|journal| &journal.acked);
                self.check(
                    "acked messages are stored once and in order",
                    acked == Some(&log),
                    || format!("{log:?} is stored, and {acked:?} was acked"),
                );
                let other = homes.insert(channel.clone(), shard.id);
                self.check("a channel has one shard", other.is_none(), || {
                    format!("{channel} has two")
                });
            }
        }
        for (channel, journal) in &journals {
            self.check("a channel has one shard", homes.contains_key(channel), || {
                format!("{channel} has none")
            });
            self.check(
                "acked messages are delivered once and in order",
                journal.delivered == journal.acked,
                || format!("{journal:?}"),
            );
        }
        self.traffic.set_paused(false);
        Ok(homes)
    }

    fn is_drained(&self) -> Result<()> {
        for (channel, journal) in self.traffic.journals() {
            let (sent, acked, delivered) = (journal.sent, journal.acked.len(), journal.delivered.len());
            ensure!(
                sent > 0 && acked == sent && delivered >= sent,
                "{channel} has {sent} messages sent, {acked} acked and {delivered} delivered"
            );
        }
        Ok(())
    }

    /// The replicas of a shard, once all of them have their whole log applied on disk.
    fn flushed_replicas(&self, shard: ShardId) -> Result<Vec<Replica>> {
        let holders = self.holders(shard).into_iter();
        let replicas = holders.map(|node| inspect::shard(&*self.core(node).disk.durable(), shard));
        let replicas: Vec<Replica> = replicas.collect::<Result<_, _>>()?;
        let last = replicas.iter().filter_map(Replica::last).max();
        let applied: Vec<_> = replicas.iter().map(|replica| replica.applied).collect();
        ensure!(
            applied.iter().all(|applied| *applied == last),
            "shard {shard} ends at {last:?}, and its replicas have applied {applied:?}"
        );
        Ok(replicas)
    }
}

fn logs(replica: &Replica) -> Result<Vec<(ChannelId, Log)>> {
    let (mut logs, first) = (Vec::new(), keys::log(ChannelNumber(0)));
    for (key, value) in replica
        .state
        .iter()
        .filter(|(key, _)| key.first() == first.first())
    {
        let (info, mut log) = (LogRecord::decode(key, value)?.info, Log::new());
        for (key, value) in &replica.state {
            if let Some(seq) =
                keys::entry_seq(key).filter(|seq| key[..] == keys::entry(info.number, *seq)[..])
            {
                log.push((seq.0, EntryRecord::decode(key, value)?.body));
            }
        }
        logs.push((info.channel, log));
    }
    Ok(logs)
}
