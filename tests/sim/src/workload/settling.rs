//! The end of a run: each client rejoins, completes its pending operations, and sends a final message to each permanent channel.

use super::known::Known;
use super::player::Player;
use super::{Numbers, Step};
use crate::history::{Ask, Channel, From};
use crate::world;

/// The polling interval of a client that waits for others.
const LOOK_US: u64 = 50_000;

impl Player {
    /// A client's next step after the faults. It waits for each request other than a send or a change, so that a slowly recovering cluster
    /// is not flooded.
    pub(super) fn settle(&mut self, now_us: u64, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        if let Some(step) = self.take_due(now_us, numbers) {
            return step;
        }
        let wait = Step::Wait(now_us + LOOK_US);
        if self
            .in_flight
            .values()
            .any(|ask| !matches!(ask, Ask::Send { .. } | Ask::Change { .. }))
        {
            return wait;
        }
        if self.client.user() == world::CREATOR
            && let Some(step) = self.open(now_us, known, numbers)
        {
            return step;
        }
        if let Some(group) = self.out.keys().next().copied() {
            return self.ask(numbers, Ask::Join { group });
        }
        if let Some(channel) = world::all_channels().find(|channel| !self.follows(*channel)) {
            if now_us < self.refused_us + LOOK_US {
                return wait;
            }
            return self.follow(numbers, channel, From::Start);
        }
        match world::all_channels().find(|channel| !self.sent_final.contains(channel)) {
            Some(channel) => {
                self.sent_final.push(channel);
                self.send_final(numbers, channel)
            }
            None => wait,
        }
    }

    fn follows(&self, channel: Channel) -> bool {
        self.following
            .values()
            .any(|following| following.channel == channel)
    }

    /// Checks that the client has no pending work, and has received the permanent channels up to their highest acked seq.
    pub(super) fn settled(&self, known: &Known) -> Result<(), String> {
        let client = self.client;
        if let Some((op, ask)) = self.in_flight.first_key_value() {
            return Err(format!("{client} waits for the answer to {op:?}, {ask:?}"));
        }
        if let Some((_, step)) = self.deferred.front() {
            return Err(format!("{client} has yet to perform {step:?}"));
        }
        if let Some(group) = self.out.keys().next() {
            return Err(format!("{client} is not back in {group}"));
        }
        if let Some((channel, placing)) = known.closed() {
            return Err(format!("{channel} waits for {placing:?}"));
        }
        for channel in world::all_channels() {
            if !self.sent_final.contains(&channel) {
                return Err(format!("{client} has not sent its final message to {channel}"));
            }
            let reached = self
                .following
                .values()
                .find(|following| following.channel == channel);
            let reached = reached
                .and_then(|following| following.reached)
                .map(|position| position.seq);
            if reached.is_none_or(|seq| seq < known.head(channel)) {
                return Err(format!(
                    "{client} has {reached:?} of {channel}, of which {} was acked",
                    known.head(channel)
                ));
            }
        }
        Ok(())
    }
}
