//! The checks after a run: every received entry against the model and the stored fences, and the journals on all disks.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use throng_client::{ClientMessageId, Hole};
use throng_protocol::cluster::inbox::JournalPosition;
use throng_protocol::model::FenceKind;
use throng_protocol::placement::Plane;
use throng_raft_store::inspect;
use throng_state::keys;
use throng_state::record::{EntryRecord, FenceRecord, Record as _};

use super::World;
use super::device::{Device, Receipt};
use super::model::{Action, Channel, Fact, Model, Write};
use super::traffic::body;
use crate::cluster::Core;

/// The records of a message shard.
type Records = BTreeMap<Bytes, Bytes>;

pub(super) fn run(world: &World, cores: &[Core]) -> Result<()> {
    let mut shards = BTreeMap::new();
    for shard in world.map.shard_ids(Plane::Message) {
        for core in cores {
            let records = Records::from_iter(inspect::shard(&*core.disk.durable(), shard)?.state);
            let (from, to) = keys::journal_after(JournalPosition::default());
            let left = records.range(from..to).count();
            world.check("journals drain", left == 0, || {
                format!("node {} has {left} records of shard {shard}", core.id)
            });
            shards.insert(shard, records);
        }
    }
    let model = world.model.lock();
    for device in &world.devices {
        check_jumps(world, &model, device);
        for receipt in &device.stream.lock().receipts {
            let write = model.writes.get(&receipt.entry.client_message_id);
            let write = write.with_context(|| format!("nobody has written {receipt:?}"))?;
            let audit = Audit {
                world,
                model: &model,
                device,
                receipt,
                write,
            };
            audit.check_rights();
            audit.check_content();
            shards
                .values()
                .try_for_each(|records| audit.check_kicks(records))?;
        }
    }
    Ok(())
}

/// Within one period of access, a stream omits an entry only with `Gone` or `Ended`, even if its reader is kicked later.
fn check_jumps(world: &World, model: &Model, device: &Device) {
    let (stream, user) = (device.stream.lock(), device.user);
    for (&(channel, epoch), log) in &stream.logs {
        let acked = model
            .acked(channel)
            .filter(|(position, _)| position.epoch == epoch);
        let acked: BTreeMap<_, _> = acked
            .map(|(position, write)| (position.seq, (position, write)))
            .collect();
        for (last, next) in &log.jumps {
            let until = acked
                .get(next)
                .map_or(u64::MAX, |(_, write)| *write.period().end());
            for (_, (position, write)) in acked.range(last.next()..*next) {
                let is_due = write.is_for(user)
                    && model
                        .during(channel.0, write.began..=until)
                        .all(|state| state.delivers(user, channel.1));
                let is_gone = stream
                    .gone
                    .iter()
                    .any(|(of, from, to)| *of == channel && from < position && position <= to);
                world.check("no silent gap", !is_due || is_gone, || {
                    format!("{} skips {write:?}", device.name)
                });
            }
        }
    }
}

/// Counts the cases that a run must include.
pub(super) fn count_cases(world: &World) {
    let model = world.model.lock();
    let streams: Vec<_> = world.devices.iter().map(|device| device.stream.lock()).collect();
    let count = |case: &str, is_case: fn(&Write) -> bool| {
        let receipts = streams.iter().flat_map(|stream| &stream.receipts);
        let writes = receipts.filter_map(|receipt| model.writes.get(&receipt.entry.client_message_id));
        world
            .tallies
            .count(case, writes.filter(|write| is_case(write)).count());
    };
    count("received edits", |write| matches!(write.action, Action::Edit(_)));
    count("received recalls", |write| {
        matches!(write.action, Action::Recall(_))
    });
    count("received large messages", |write| {
        write.action == Action::SendLarge
    });
    count("received targeted entries", |write| write.only.is_some());
    count("received entries of direct chats", |write| {
        write.channel.0.peer(write.sender).is_some()
    });
    let returns = streams.iter().map(|stream| stream.returns).sum();
    world.tallies.count("returns with a cursor", returns);
}

/// A received entry, and the write with its key.
struct Audit<'a> {
    world: &'a World,
    model: &'a Model,
    device: &'a Device,
    receipt: &'a Receipt,
    write: &'a Write,
}

impl Audit<'_> {
    fn check_rights(&self) {
        let (user, Channel(group, room)) = (self.device.user, self.write.channel);
        self.check("no entry targeted at others", self.write.is_for(user));
        let during = || self.model.during(group, self.write.period());
        self.check(
            "no entry from a time without access",
            during().any(|state| state.admits(user, room)),
        );
        self.check(
            "no entry of a super group",
            during().any(|state| state.has(Fact::Capped)),
        );
    }

    fn check_content(&self) {
        let (
            Receipt {
                at,
                channel,
                position,
                entry,
                ..
            },
            write,
        ) = (self.receipt, self.write);
        let message = match write.action {
            Action::Edit(target) | Action::Recall(target) => target,
            Action::Send | Action::SendLarge => *position,
        };
        let is_same = (write.channel, &write.sender.id()) == (*channel, &entry.sender);
        self.check(
            "entries match their acks",
            is_same && write.ack.is_none_or(|(_, acked)| acked == *position),
        );
        let Some(key) = entry
            .body
            .first_chunk()
            .map(|key| ClientMessageId(u64::from_be_bytes(*key)))
        else {
            let is_recalled = self
                .model
                .writes
                .values()
                .any(|other| (other.channel, other.action) == (*channel, Action::Recall(message)));
            return self.check(
                "only a recall removes a body",
                is_recalled && entry.hole != Hole::None.number(),
            );
        };
        let source = self.model.writes.get(&key).filter(|source| {
            key == entry.client_message_id
                || (source.channel, source.action) == (*channel, Action::Edit(message))
        });
        self.check(
            "bodies are intact",
            source.is_some_and(|source| entry.body == body(key, source.action)),
        );
        if let Some(source) = source {
            let mut since = self.model.during(channel.0, source.began..=*at);
            self.check(
                "no body from an edit after a fence",
                since.any(|state| state.admits(self.device.user, channel.1)),
            );
        }
    }

    /// Decides the entries that raced with a kick by their log index: each earlier fence of the user needs a rejoin.
    fn check_kicks(&self, records: &Records) -> Result<()> {
        let key = keys::entry(self.receipt.number, self.receipt.position.seq);
        let Some(value) = records.get(&key[..]) else {
            return Ok(());
        };
        let (index, group, user) = (
            EntryRecord::decode(&key, value)?.index,
            self.write.channel.0,
            self.device.user,
        );
        let (from, to) = keys::fences_through(&self.world.app, &self.world.group_id(group), u64::MAX);
        let mut kicks = 0;
        for (key, value) in records.range(from..to) {
            let fence = FenceRecord::decode(key, value)?;
            kicks +=
                usize::from(fence.kind == FenceKind::Kick && fence.index < index && fence.user == user.id());
        }
        let states = self.model.during(group, 0..=*self.write.period().end());
        let mut memberships: Vec<bool> = states.map(|state| state.has(Fact::Member(user))).collect();
        memberships.dedup();
        self.check(
            "no entry after a stored kick",
            memberships.into_iter().filter(|is_member| *is_member).count() > kicks,
        );
        Ok(())
    }

    fn check(&self, subject: &'static str, holds: bool) {
        let Receipt { at, position, .. } = self.receipt;
        let seen = || format!("{} receives {position:?} of {:?}", self.device.name, self.write);
        self.world.tallies.check(subject, *at, holds, seen);
    }
}
