//! The back-end operations of the creator's client: it archives and unarchives channels, deletes and recreates one, sets retention, and
//! changes the access to the private one.

use rand::RngExt;
use rand::seq::IndexedRandom;

use super::known::Known;
use super::player::Player;
use super::{Numbers, Step};
use crate::history::{Ask, Channel, Op};
use crate::places::{PUBLIC, Placing};
use crate::world;

/// The time from archiving a channel to the request that unarchives it.
const ARCHIVED_US: std::ops::RangeInclusive<u64> = 100_000..=800_000;
/// The time from deleting a channel to the request that recreates it.
const DELETED_US: std::ops::RangeInclusive<u64> = 10_000..=400_000;
/// The range from which limits for retention by count are drawn, in entries.
const KEPT_ENTRIES: std::ops::RangeInclusive<u64> = 2..=12;
/// The range from which limits for retention by age are drawn. It lies above the maximum error after an ordinary clock jump (2 s).
const KEPT_MS: std::ops::RangeInclusive<u64> = 2_500..=5_000;
/// The time from removing a member from the access list to the request that adds them again.
const OUT_US: std::ops::RangeInclusive<u64> = 100_000..=900_000;
/// The time of the first operations, by which the other users have joined.
const FIRST_US: std::ops::RangeInclusive<u64> = 1_600_000..=2_600_000;
/// When the secret channel is created: late enough for other clients to have live lists, which need the upgraded cluster version.
const SECRET_US: std::ops::RangeInclusive<u64> = 6_000_000..=13_000_000;
/// The time from making the private channel public to the request that makes it private again.
const PUBLIC_US: std::ops::RangeInclusive<u64> = 100_000..=900_000;
/// The retry interval while the run settles.
const AGAIN_US: u64 = 200_000;

impl Player {
    /// Archives a channel for a while.
    pub(super) fn archive(&mut self, now_us: u64, numbers: &mut Numbers<'_>) -> Step {
        let channels: Vec<Channel> = world::channels().collect();
        let channel = channels.choose(&mut self.rng).copied().unwrap_or(Channel(0));
        let until_us = now_us + self.rng.random_range(ARCHIVED_US);
        self.later(until_us, channel, Placing::Archive(false));
        self.decide(channel, Placing::Archive(true), numbers)
    }

    /// Deletes [`world::FLEETING`], and schedules its recreation.
    pub(super) fn recreate(&mut self, now_us: u64, numbers: &mut Numbers<'_>) -> Step {
        let until_us = now_us + self.rng.random_range(DELETED_US);
        self.later(until_us, world::FLEETING, Placing::Create);
        self.decide(world::FLEETING, Placing::Delete, numbers)
    }

    /// Sets a random retention for [`world::RETAINED`].
    pub(super) fn retain(&mut self, numbers: &mut Numbers<'_>) -> Step {
        let (entries, age_ms) = (
            self.rng.random_range(KEPT_ENTRIES),
            self.rng.random_range(KEPT_MS),
        );
        let placing = match self.rng.random_range(0..6) {
            0..3 => Placing::Retain { entries, age_ms: 0 },
            3 => Placing::Retain { entries: 0, age_ms },
            4 => Placing::Retain { entries, age_ms },
            _ => Placing::Retain {
                entries: 0,
                age_ms: 0,
            },
        };
        self.decide(world::RETAINED, placing, numbers)
    }

    /// Schedules the initial operations: access to the private channel, retention, and the creation of the secret channel.
    pub(super) fn plan(&mut self) {
        for user in world::users().filter(|user| *user != world::CREATOR) {
            let due_us = self.rng.random_range(FIRST_US);
            self.later(due_us, world::PRIVATE, Placing::LetIn(user));
        }
        let (entries, due_us) = (
            self.rng.random_range(KEPT_ENTRIES),
            self.rng.random_range(FIRST_US),
        );
        self.later(due_us, world::RETAINED, Placing::Retain { entries, age_ms: 0 });
        let due_us = self.rng.random_range(SECRET_US);
        self.later(due_us, world::SECRET, Placing::Create);
    }

    /// Continues after an operation on the secret channel: the creator joins its access list, and then sends a message.
    pub(super) fn write_secretly(&mut self, now_us: u64, done: Placing) {
        match done {
            Placing::Create => self.later(now_us, world::SECRET, Placing::LetIn(world::CREATOR)),
            _ => self.send_soon(now_us, world::SECRET),
        }
    }

    /// Grants or revokes a member's access to the private channel, or changes its access list.
    pub(super) fn admit(&mut self, now_us: u64, numbers: &mut Numbers<'_>) -> Step {
        let channel = world::PRIVATE;
        let user = self.member();
        let placing = match self.rng.random_range(0..12) {
            0..2 => Placing::LetIn(user),
            2..7 => {
                let until_us = now_us + self.rng.random_range(OUT_US);
                self.later(until_us, channel, Placing::LetIn(user));
                Placing::PutOut(user)
            }
            7 => Placing::Fill(user),
            8 => Placing::TakeOut(user),
            9..11 => self.list(),
            _ => {
                let until_us = now_us + self.rng.random_range(PUBLIC_US);
                let list = self.list();
                self.later(until_us, channel, list);
                PUBLIC
            }
        };
        self.decide(channel, placing, numbers)
    }

    fn list(&mut self) -> Placing {
        Placing::List {
            private: true,
            role: self.rng.random(),
            team: self.rng.random(),
        }
    }

    pub(super) fn decide(&mut self, channel: Channel, placing: Placing, numbers: &mut Numbers<'_>) -> Step {
        self.ask(numbers, Ask::Place { channel, placing })
    }

    fn later(&mut self, due_us: u64, channel: Channel, placing: Placing) {
        // The real id is allocated when the step is due.
        let step = Step::Ask(Op(0), Ask::Place { channel, placing });
        self.deferred.push_back((due_us, step));
    }

    /// Performs the next operation that the run needs in order to settle, such as reopening a channel.
    pub(super) fn open(&mut self, now_us: u64, known: &Known, numbers: &mut Numbers<'_>) -> Option<Step> {
        let (channel, placing) = known.closed()?;
        if now_us < self.due_us {
            return Some(Step::Wait(self.due_us));
        }
        self.due_us = now_us + AGAIN_US;
        Some(self.decide(channel, placing, numbers))
    }
}
