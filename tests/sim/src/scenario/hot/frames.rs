//! Checks the frames that the edges have sent against the log and the periods without access.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use throng_client::{Code, Entry, EntryKind, Seq, UserId};
use throng_protocol::limits::SKIPPED_CHANGES_MAX;
use throng_protocol::message::{Message, SkipReason, Skipped};

use super::access::Access;
use super::device::{Device, Style};
use super::traffic::{Journal, Kind};
use super::views::is_withheld;
use super::wire::Received;
use super::{GUEST, Log, MS, MUTED, OUTCAST, World, targets};
use crate::history::User;
use crate::host::EPOCH_MS;
use crate::scenario::kit::Operations as _;

/// Before the random faults, no node's clock is further ahead.
const CLOCK_SKEW_MS: u64 = 200;

const BUSY: &str = "skips of a busy channel";
const SLOW: &str = "skips of a slow reader";
const RECALLS: &str = "skipped recalls of earlier messages";
const SECRETS: &str = "skipped changes that the reader may not see";
const FENCES: &str = "subscriptions ended by a fence";
const NAMED: &str = "typists named in an Audience";
const SIGNALLED: &str = "typists named in a signal";
const REFUSED: &str = "typing signals without the right";

/// The cases that a run must include.
const CASES: [&str; 8] = [BUSY, SLOW, RECALLS, SECRETS, FENCES, NAMED, SIGNALLED, REFUSED];

/// The operations that must have succeeded.
const OPERATIONS: [Kind; 5] = [Kind::Send, Kind::Targeted, Kind::Edit, Kind::React, Kind::Recall];

struct Checker<'a> {
    world: &'a World,
    access: &'a Access,
    journal: &'a Journal,
    log: &'a Log,
}

/// Checks all recorded frames, and counts the cases that a run must include.
pub(super) fn check(world: &World) -> Result<()> {
    world.tallies.require(&CASES);
    OPERATIONS
        .into_iter()
        .for_each(|kind| world.count_successes(kind, 0));
    let (access, journal, log) = (world.access.try_lock()?, world.journal.lock(), world.log.lock());
    let checker = Checker {
        world,
        access: &access,
        journal: &journal,
        log: &log,
    };
    for device in &world.devices {
        let received = device.wire.received.lock();
        received.iter().for_each(|frame| checker.frame(device, frame));
        checker.fences(device, &received);
    }
    checker.refusals();
    Ok(())
}

/// After the guest's first kick: she could not fetch the rest, so her devices have received it (EN-6.5-M1).
pub(super) fn check_guest_reached_fence(world: &World) {
    for device in world.devices.iter().filter(|device| device.user == GUEST) {
        let received = device.wire.received.lock();
        let fence = received.iter().find_map(fence_of);
        // They were stalled long before the kick, so no skip can end at the fence.
        let delivered = received
            .iter()
            .filter(|frame| matches!(frame.message, Message::Deliver(_)));
        let last = delivered.filter_map(reach).max();
        world.check("delivery up to a fence", fence.is_some() && last == fence, || {
            format!(
                "{} has entries up to {last:?}, and the fence {fence:?}",
                device.name
            )
        });
    }
}

/// The last entry that a frame delivers or skips.
fn reach(frame: &Received) -> Option<Seq> {
    match &frame.message {
        Message::Deliver(deliver) => deliver.entries.last().map(|entry| entry.seq),
        Message::Skipped(skipped) => Some(skipped.seq),
        _ => None,
    }
}

/// The position at which a frame ends a membership.
fn fence_of(frame: &Received) -> Option<Seq> {
    match &frame.message {
        Message::Ended(ended) if ended.known_code() == Some(Code::NotMember) => Some(ended.position.seq),
        _ => None,
    }
}

fn describe(device: &Device, frame: &Received) -> String {
    format!("{} received at {} us {:?}", device.name, frame.at, frame.message)
}

impl Checker<'_> {
    fn frame(&self, device: &Device, frame: &Received) {
        let (world, seen) = (self.world, || describe(device, frame));
        match &frame.message {
            Message::Deliver(deliver) => {
                for entry in &deliver.entries {
                    let Some(may_read) = self.log.may_read(device.user, entry.seq) else {
                        continue;
                    };
                    world.check(
                        "targeted entries for their readers",
                        may_read != is_withheld(entry),
                        seen,
                    );
                }
            }
            Message::Skipped(skipped) => {
                world.check("no skip without consent", device.style == Style::Screen, seen);
                self.skip(device, skipped, seen);
            }
            Message::Audience(audience) => {
                world.check("no Audience without consent", device.style == Style::Screen, seen);
                for typist in &audience.typists {
                    self.typist(NAMED, &typist.user, typist.sent_ms, seen);
                }
            }
            Message::Signalled(signal) => self.typist(SIGNALLED, &signal.sender, signal.sent_ms, seen),
            _ => {}
        }
    }

    /// SK-6.8-M3 and M4.
    fn skip(&self, device: &Device, skipped: &Skipped, seen: impl Fn() -> String + Copy) {
        let (world, log) = (self.world, self.log);
        let is_slow = skipped.reason == SkipReason::Slow;
        world.tallies.count(if is_slow { SLOW } else { BUSY }, 1);
        let entries: Vec<&Entry> = log
            .0
            .range(skipped.prev.next()..=skipped.seq)
            .map(|(_, entry)| entry)
            .collect();
        if entries.len() as u64 != skipped.seq.0 - skipped.prev.0 {
            // Retention has overtaken the owner's stream, or the run was cut short.
            return;
        }
        let changes = entries
            .iter()
            .filter(|entry| (Seq(1)..=skipped.prev).contains(&entry.target));
        let (visible, secret): (Vec<&Entry>, Vec<&Entry>) =
            changes.partition(|change| log.may_read(device.user, change.seq) != Some(false));
        let expected: BTreeSet<Seq> = visible.iter().map(|change| change.target).collect();
        let listed: BTreeSet<Seq> = skipped.changed.iter().copied().collect();
        let seen = || format!("{}, but {expected:?} have changed", seen());
        // An edge that no longer holds the range gives its length as the count. An exact count is lower if it has a change.
        let is_unknown = skipped.messages as usize == entries.len();
        let may_revalidate = is_unknown || expected.len() > SKIPPED_CHANGES_MAX;
        let is_discreet = listed.is_subset(&expected) && (may_revalidate || !skipped.revalidate);
        world.check("a skip reveals only visible changes", is_discreet, seen);
        if skipped.revalidate {
            return;
        }
        world.check(
            "a skip lists all visible changes",
            listed.is_superset(&expected),
            seen,
        );
        let is_public =
            |entry: &&&Entry| entry.kind == EntryKind::Message.number() && targets(entry).is_empty();
        let public = entries.iter().filter(is_public).count();
        world.check(
            "a skip counts the public messages",
            skipped.messages as usize == public,
            seen,
        );
        let recalls = visible
            .iter()
            .filter(|change| change.kind == EntryKind::Recall.number());
        self.world.tallies.count(RECALLS, recalls.count());
        self.world.tallies.count(SECRETS, secret.len());
    }

    /// SK-6.8-M2, by the edge's own `Ended` and by the acks of kicks.
    fn fences(&self, device: &Device, received: &[Received]) {
        const SUBJECT: &str = "nothing past a fence";
        let mut reached: BTreeMap<Option<usize>, &Received> = BTreeMap::new();
        for frame in received {
            if let Some(fence) = fence_of(frame) {
                self.world.tallies.count(FENCES, 1);
                let last = reached.remove(&frame.lane);
                let holds = last.and_then(reach).is_none_or(|last| last <= fence);
                self.world.check(SUBJECT, holds, || {
                    format!("{} after {last:?}", describe(device, frame))
                });
            }
            let Some(last) = reach(frame) else { continue };
            reached.insert(frame.lane, frame);
            let absence = self
                .access
                .absences
                .iter()
                .find(|absence| absence.contains(&frame.at));
            if let Some(absence) = absence.filter(|_| device.user == GUEST) {
                let mut covered = self.journal.began.range(..=last);
                let holds = covered.all(|(_, began)| *began <= absence.start);
                self.world.check(SUBJECT, holds, || describe(device, frame));
            }
        }
    }

    /// AU-6.9-M2.
    fn typist(&self, case: &'static str, user: &UserId, sent_ms: u64, seen: impl FnOnce() -> String) {
        self.world.tallies.count(case, 1);
        if let Some(since) = self.access.silenced
            && [MUTED, OUTCAST].map(User::id).contains(user)
        {
            let was_allowed = sent_ms <= EPOCH_MS + since / MS + CLOCK_SKEW_MS;
            self.world.check("no typist without the right", was_allowed, seen);
        }
    }

    /// SG-5.6-M1.
    fn refusals(&self) {
        let (journal, silenced) = (self.journal, self.access.silenced);
        for (began, accepted) in &journal.silenced_signals {
            if silenced.is_some_and(|since| *began >= since) {
                self.world.tallies.count(REFUSED, 1);
                let seen = || format!("a signal of {began} us was accepted");
                self.world
                    .check("typing without the right is refused", !accepted, seen);
            }
        }
    }
}
