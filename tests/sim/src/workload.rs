//! The standard workload: a pure generator of client operations, and the rules by which clients react to events.
//!
//! Each client's driver gets its steps from [`Workload::next`] and executes them with the real SDK. Every recorded event goes to
//! [`Workload::observe`]. This module neither reads a clock nor waits: it takes the time as an argument, and returns the time to wait for.
//! Each client has its own random stream, so that one client's draws do not change another's.
//!
//! During the faults, clients send in bursts and provoke races: keys reused from the other device, retries at the other edge after a
//! timeout, kicks, mutes and archiving while sends are in flight, subscriptions from any position, pages in both directions, dropped
//! connections, pauses and restarts. Then the run settles: every client rejoins, completes its pending operations, subscribes to each
//! permanent channel, and sends a final message to it.

mod known;
mod places;
mod player;
mod settling;

use throng_protocol::ids::ClientMessageId;

use crate::history::{Answer, Ask, BodyHash, Client, Event, Host, Op, Phase, Sub, What};
use crate::invariants::EDGE_LAG_US;
use crate::workload::known::Known;
use crate::workload::player::Player;
use crate::world;

/// How long all clients must have been idle before the final queries, whose results may lag.
const MOMENT_US: u64 = 600_000;

/// How long outboxes may take to deliver their backlog after an election.
const RESENT_US: u64 = 2_000_000;

/// The next action of a client's driver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Perform an operation, and record its request and its answer.
    Ask(Op, Ask),
    /// Drop a subscription.
    Drop(Sub),
    /// Drop the connection, so that the client reconnects.
    DropConnection,
    /// Stop reading from the connection for a time.
    Freeze { ms: u64 },
    /// Kill the client and restart it from its local store. Pending operations get an unknown outcome, and subscriptions are dropped. Sends
    /// that the store still holds are resumed with new ids from [`Workload::op`].
    Restart,
    /// Wait until this time, in microseconds, or until the next observed event.
    Wait(u64),
}

#[derive(Debug)]
pub struct Workload {
    players: Vec<Player>,
    known: Known,
    ops: u32,
    subs: u32,
    settling: bool,
    /// Since when all clients have been idle, in microseconds.
    idle_since_us: Option<u64>,
    /// When the latest leader of any shard was elected, in microseconds.
    elected_us: u64,
}

/// The counters from which players allocate ids.
#[derive(Debug)]
struct Numbers<'a> {
    ops: &'a mut u32,
    subs: &'a mut u32,
}

impl Numbers<'_> {
    fn op(&mut self) -> Op {
        *self.ops += 1;
        Op(*self.ops)
    }

    fn sub(&mut self) -> Sub {
        *self.subs += 1;
        Sub(*self.subs)
    }
}

impl Workload {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            players: world::clients().map(|client| Player::new(seed, client)).collect(),
            known: Known::default(),
            ops: 0,
            subs: 0,
            settling: false,
            idle_since_us: None,
            elected_us: 0,
        }
    }

    /// Allocates an operation id outside the generator, as for a send that is restored after a restart.
    pub fn op(&mut self) -> Op {
        self.ops += 1;
        Op(self.ops)
    }

    /// A client's next step. The driver starts it at once and, unless it is a wait, calls this again.
    pub fn next(&mut self, client: Client, now_us: u64) -> Step {
        let in_final_queries = self.settling && self.has_rested(now_us);
        let mentions_due = self.are_mentions_due(now_us);
        let mut numbers = Numbers {
            ops: &mut self.ops,
            subs: &mut self.subs,
        };
        let player = &mut self.players[usize::from(client.0)];
        if in_final_queries {
            player.in_final_queries = true;
            let wait = player.settle(now_us, &self.known, &mut numbers);
            player
                .start_final_query(&self.known, mentions_due, &mut numbers)
                .unwrap_or(wait)
        } else if self.settling {
            player.settle(now_us, &self.known, &mut numbers)
        } else {
            player.next(now_us, &mut self.known, &mut numbers)
        }
    }

    /// Whether all clients have been idle for [`MOMENT_US`].
    fn has_rested(&mut self, now_us: u64) -> bool {
        let rested = self
            .idle_since_us
            .is_some_and(|since_us| since_us + MOMENT_US <= now_us);
        if !rested {
            self.idle_since_us = match self.all_idle() {
                Ok(()) => self.idle_since_us.or(Some(now_us)),
                Err(_) => None,
            };
        }
        rested
    }

    /// Whether every mention of the run must have reached its inbox: outboxes deliver them asynchronously.
    fn are_mentions_due(&self, now_us: u64) -> bool {
        let delivered = self
            .idle_since_us
            .is_some_and(|since_us| since_us + EDGE_LAG_US <= now_us);
        delivered && self.elected_us + RESENT_US <= now_us
    }

    /// Updates the clients' state with a recorded event.
    pub fn observe(&mut self, event: &Event) {
        if let Some((group, user)) = self.known.kicked(event) {
            // The kick has reached all shards. The user's devices try to send, which must fail.
            let devices = self.players.iter_mut();
            for player in devices.filter(|player| player.client.user() == user) {
                player.send_after_kick(event.at_us, group);
            }
        }
        self.known.observe(event);
        match (event.host, &event.what) {
            (Host::World, What::Phase(Phase::Liveness)) => self.settling = true,
            (_, What::LeaderChanged { .. }) => self.elected_us = event.at_us,
            (Host::Client(client), what) => {
                self.players[usize::from(client.0)].observe(event.at_us, what, &self.known)
            }
            _ => {}
        }
    }

    /// Checks that every client has rejoined, has all its answers and all acked entries, and has completed its final queries. The error
    /// describes the first unmet condition.
    pub fn settled(&self) -> Result<(), String> {
        if !self.settling {
            return Err("faults still happen".to_owned());
        }
        self.all_idle()?;
        let mut players = self.players.iter();
        players.try_for_each(|player| player.final_queries_done(&self.known))
    }

    /// Checks that no client has anything left to send or receive.
    fn all_idle(&self) -> Result<(), String> {
        self.players
            .iter()
            .try_for_each(|player| player.settled(&self.known))
    }

    #[must_use]
    pub fn acked(&self) -> u64 {
        self.known.acked()
    }
}

/// Derives a message's body from its idempotency key, so that all devices of a user send the same body for a key. Variant 0 is the normal
/// body, and any other one provokes an idempotency conflict.
#[must_use]
pub fn body(key: ClientMessageId, variant: u8) -> Vec<u8> {
    // Mostly short, and sometimes long enough for a page to reach its byte limit.
    let filler = match key.0 % 16 {
        0 => 6_000,
        1..=3 => 500,
        _ => 24,
    };
    let mut body = key.0.to_be_bytes().to_vec();
    body.push(variant);
    body.resize(body.len() + filler, b'.');
    body
}

/// The variant of a key's body that has this hash, if any.
#[must_use]
pub fn body_of(key: ClientMessageId, hash: BodyHash) -> Option<Vec<u8>> {
    (0..=1)
        .map(|variant| body(key, variant))
        .find(|body| BodyHash::of(body) == hash)
}

/// Whether a retry may succeed: the request failed with an unknown outcome or a non-fatal error, or the client gave up.
fn may_succeed_later(answer: &Answer) -> bool {
    use throng_protocol::code::{Class, Code};
    match *answer {
        Answer::Refused { unknown: true, .. } | Answer::Refused { code: 0, .. } => true,
        Answer::Refused { code, .. } => {
            Code::from_number(code).is_some_and(|code| code.class() != Class::Fatal)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests;
