//! The generator of one client's operations, and its reactions to their answers.

mod qualities;

use std::collections::{BTreeMap, VecDeque};

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use throng_protocol::code::Code;
use throng_protocol::ids::{ClientMessageId, Epoch, Position, Seq, Ts};

use super::known::Known;
use super::{Numbers, Step, body, may_succeed_later};
use crate::changes::{Changing, Deed};
use crate::history::{
    Anchor, Answer, Ask, BodyHash, Channel, Client, Direction, From, Group, Op, Seen, Sub, User, What,
};
use crate::places::Placing;
use crate::rng;
use crate::world;

/// A client starts no new random operation while this many requests are in flight. Retries and other deferred steps ignore the limit.
const IN_FLIGHT_MAX: usize = 6;
/// The number of steps in a burst.
const BURST: std::ops::RangeInclusive<u32> = 3..=9;
/// The pause between two steps of a burst.
const STEP_US: std::ops::RangeInclusive<u64> = 4_000..=40_000;
/// The pause between two bursts.
const PAUSE_US: std::ops::RangeInclusive<u64> = 200_000..=500_000;
/// The delay before a failed request is retried.
const RETRY_US: std::ops::RangeInclusive<u64> = 30_000..=300_000;
/// The time until a removed user rejoins. Meanwhile the client keeps making requests, which are refused.
const AWAY_US: std::ops::RangeInclusive<u64> = 200_000..=1_500_000;
/// How long a mute lasts.
const MUTE_MS: std::ops::RangeInclusive<u64> = 300..=2_500;
/// How long a client stops reading.
const FREEZE_MS: std::ops::RangeInclusive<u64> = 50..=1_500;

/// A client's view of one of its subscriptions.
#[derive(Debug, Clone, Copy)]
pub(super) struct Following {
    pub channel: Channel,
    /// The position that it has reached; `None` until it has started.
    pub reached: Option<Position>,
}

/// One client of the workload.
#[derive(Debug)]
pub(super) struct Player {
    pub client: Client,
    pub rng: StdRng,
    pub due_us: u64,
    burst: u32,
    pub in_flight: BTreeMap<Op, Ask>,
    pub following: BTreeMap<Sub, Following>,
    /// Deferred steps and retries, with their due times.
    pub deferred: VecDeque<(u64, Step)>,
    /// The groups that the client believes it is not a member of, with the time at which it will rejoin.
    pub out: BTreeMap<Group, u64>,
    /// The last position that it reached in each channel.
    held: BTreeMap<Channel, Position>,
    /// The channels to resume from the local store after a restart.
    restarted: Vec<Channel>,
    pub sent_final: Vec<Channel>,
    /// The time of its last refused subscription.
    pub refused_us: u64,
    /// Whether the final queries have begun.
    pub in_final_queries: bool,
    /// The final queries that are completed or skipped.
    completed_queries: Vec<Ask>,
    /// The mentions query whose last answer had no more pages.
    caught_up: Option<Ask>,
}

impl Player {
    pub fn new(seed: u64, client: Client) -> Self {
        let mut rng = rng::stream(seed, &format!("client {client}"));
        let joins = world::groups().filter(|_| client.user() != world::CREATOR);
        let mut player = Self {
            client,
            due_us: rng.random_range(0..100_000),
            burst: 0,
            in_flight: BTreeMap::new(),
            following: BTreeMap::new(),
            deferred: VecDeque::new(),
            out: joins.map(|group| (group, 0)).collect(),
            held: BTreeMap::new(),
            restarted: Vec::new(),
            sent_final: Vec::new(),
            refused_us: 0,
            in_final_queries: false,
            completed_queries: Vec::new(),
            caught_up: None,
            rng,
        };
        if client.user() == world::CREATOR {
            player.plan();
        }
        player
    }

    /// Takes a deferred step that is due.
    pub fn take_due(&mut self, now_us: u64, numbers: &mut Numbers<'_>) -> Option<Step> {
        let place = self.deferred.iter().position(|(due_us, _)| *due_us <= now_us)?;
        let (_, step) = self.deferred.remove(place)?;
        match step {
            Step::Ask(_, ask) => Some(self.ask(numbers, ask)),
            other => Some(other),
        }
    }

    pub fn ask(&mut self, numbers: &mut Numbers<'_>, ask: Ask) -> Step {
        let op = numbers.op();
        self.in_flight.insert(op, ask);
        if let Ask::Subscribe { sub, channel, .. } = ask {
            let reached = None;
            self.following.insert(sub, Following { channel, reached });
        }
        Step::Ask(op, ask)
    }

    pub fn next(&mut self, now_us: u64, known: &mut Known, numbers: &mut Numbers<'_>) -> Step {
        if let Some(step) = self.take_due(now_us, numbers) {
            return step;
        }
        let wake_us = self
            .deferred
            .iter()
            .map(|(due_us, _)| *due_us)
            .min()
            .unwrap_or(u64::MAX);
        if now_us < self.due_us {
            return Step::Wait(self.due_us.min(wake_us));
        }
        if self.in_flight.len() >= IN_FLIGHT_MAX {
            return Step::Wait(wake_us);
        }
        let pause = if self.burst == 0 {
            self.burst = self.rng.random_range(BURST);
            PAUSE_US
        } else {
            self.burst -= 1;
            STEP_US
        };
        self.due_us = now_us + self.rng.random_range(pause);
        self.pick(now_us, known, numbers)
    }

    fn pick(&mut self, now_us: u64, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let back = self
            .out
            .iter()
            .find(|(_, at_us)| **at_us <= now_us)
            .map(|(group, _)| *group);
        if let Some(group) = back {
            // Suspend further joins until this one is answered. The answer removes or reschedules the entry in `out`.
            self.out.insert(group, u64::MAX);
            return self.ask(numbers, Ask::Join { group });
        }
        if self.client.user() == world::CREATOR {
            if self.rng.random_bool(0.16) {
                return self.moderate(known, numbers);
            }
            if self.rng.random_bool(0.12) {
                return self.change_role(numbers);
            }
            if self.rng.random_bool(0.06) {
                return self.archive(now_us, numbers);
            }
            if self.rng.random_bool(0.05) {
                return self.retain(numbers);
            }
            if self.rng.random_bool(0.06) {
                return self.recreate(now_us, numbers);
            }
            if self.rng.random_bool(0.15) {
                return self.admit(now_us, numbers);
            }
        }
        if self.rng.random_bool(qualities::SHARE) {
            return self.pick_extra(known, numbers);
        }
        match self.rng.random_range(0..100) {
            0..12 => self.subscribe(known, numbers),
            12..24 => self.page(known, numbers),
            24..32 => self.repeat(known, numbers),
            96..100 => self.change(known, numbers),
            32..34 => self.unsubscribe().unwrap_or_else(|| self.send(numbers)),
            34..36 => Step::DropConnection,
            36..37 => Step::Freeze {
                ms: self.rng.random_range(FREEZE_MS),
            },
            37..38 => self.restart(),
            38..39 if self.client.user() != world::CREATOR => {
                let group = self.channel().group();
                self.ask(numbers, Ask::Leave { group })
            }
            _ => self.send(numbers),
        }
    }

    /// Any user but the creator.
    pub fn member(&mut self) -> User {
        let users: Vec<User> = world::users().filter(|user| *user != world::CREATOR).collect();
        users.choose(&mut self.rng).copied().unwrap_or(User(1))
    }

    /// A random permanent channel. The first one is the busiest, so that its shard takes snapshots and purges its log.
    fn channel(&mut self) -> Channel {
        let channels: Vec<Channel> = world::all_channels().collect();
        if self.rng.random_bool(0.4) {
            return channels[0];
        }
        channels.choose(&mut self.rng).copied().unwrap_or(Channel(0))
    }

    /// Like [`Self::channel`], but sometimes returns [`world::FLEETING`], which may not exist.
    fn any_channel(&mut self) -> Channel {
        match self.rng.random_bool(0.06) {
            true => world::FLEETING,
            false => self.channel(),
        }
    }

    fn send(&mut self, numbers: &mut Numbers<'_>) -> Step {
        let (channel, key) = (self.any_channel(), ClientMessageId(self.rng.random()));
        self.send_as(numbers, channel, key, 0)
    }

    /// Schedules a send as one of the client's next steps.
    pub fn send_soon(&mut self, now_us: u64, channel: Channel) {
        let key = ClientMessageId(self.rng.random());
        let hash = BodyHash::of(&body(key, 0));
        // The real id is allocated when the step is due.
        let step = Step::Ask(Op(0), Ask::Send { channel, key, hash });
        self.deferred.push_back((now_us, step));
    }

    /// Schedules a send in a group from which the user was just kicked.
    pub fn send_after_kick(&mut self, now_us: u64, group: Group) {
        let channels: Vec<Channel> = group.channels().collect();
        if let Some(channel) = channels.choose(&mut self.rng) {
            self.send_soon(now_us, *channel);
        }
    }

    pub fn send_final(&mut self, numbers: &mut Numbers<'_>, channel: Channel) -> Step {
        let key = ClientMessageId(self.rng.random());
        self.send_as(numbers, channel, key, 0)
    }

    fn send_as(
        &mut self,
        numbers: &mut Numbers<'_>,
        channel: Channel,
        key: ClientMessageId,
        variant: u8,
    ) -> Step {
        let hash = BodyHash::of(&body(key, variant));
        self.ask(numbers, Ask::Send { channel, key, hash })
    }

    /// Sends with a key that one of the user's devices has used before, sometimes with a different body.
    fn repeat(&mut self, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let keys = known.keys(self.client.user());
        let Some((channel, key)) = keys.choose(&mut self.rng).copied() else {
            return self.send(numbers);
        };
        let variant = u8::from(self.rng.random_bool(0.1));
        self.send_as(numbers, channel, key, variant)
    }

    /// Changes a recent message, whether or not the user is permitted to.
    fn change(&mut self, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let channel = self.channel();
        self.change_in(channel, known, numbers)
    }

    fn change_in(&mut self, channel: Channel, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let Some((epoch, seen)) = known.entries(channel).choose(&mut self.rng).copied() else {
            return self.send(numbers);
        };
        let deed = match self.rng.random_range(0..10) {
            0..2 => Deed::Modify,
            2 if channel.keeps_all() => Deed::Mention(self.rng.random_range(0..16)),
            2 => Deed::Modify,
            3 => Deed::Recall,
            4 => Deed::Delete,
            5..8 => Deed::Set(self.rng.random_range(0..4)),
            _ => Deed::Unset(self.rng.random_range(0..4)),
        };
        let change = Changing {
            target: Position { epoch, seq: seen.seq },
            owner: seen.sender,
            key: seen.key,
            hash: seen.hash,
            deed,
        };
        let key = ClientMessageId(self.rng.random());
        self.ask(numbers, Ask::Change { channel, key, change })
    }

    fn moderate(&mut self, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let user = self.member();
        let group = self.channel().group();
        let until_ms = match self.rng.random_range(0..10) {
            0..6 => return self.ask(numbers, Ask::Kick { group, user }),
            6..9 => known.now_ms() + self.rng.random_range(MUTE_MS),
            _ => 0,
        };
        self.ask(
            numbers,
            Ask::Mute {
                group,
                user,
                until_ms,
            },
        )
    }

    /// Assigns or removes the moderator role, or changes its permissions.
    fn change_role(&mut self, numbers: &mut Numbers<'_>) -> Step {
        let user = self.member();
        let group = self.channel().group();
        let roll = self.rng.random_range(0..10);
        let has = roll < 6;
        let ask = match roll {
            0..8 => Ask::Assign { group, user, has },
            8 => Ask::Permit { group, may: false },
            _ => Ask::Permit { group, may: true },
        };
        self.ask(numbers, ask)
    }

    fn subscribe(&mut self, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let followed: Vec<Channel> = self
            .following
            .values()
            .map(|following| following.channel)
            .collect();
        let free: Vec<Channel> = world::first_channels()
            .filter(|channel| !followed.contains(channel))
            .collect();
        // Prefer the private channel, so that its frequent access changes race with deliveries.
        let private = free.iter().find(|channel| **channel == world::PRIVATE);
        let private = private.filter(|_| self.rng.random_bool(0.4));
        let Some(channel) = private.or_else(|| free.choose(&mut self.rng)).copied() else {
            return self.send(numbers);
        };
        let from = self.place(known, channel);
        self.follow(numbers, channel, from)
    }

    pub fn follow(&mut self, numbers: &mut Numbers<'_>, channel: Channel, from: From) -> Step {
        let sub = numbers.sub();
        self.ask(numbers, Ask::Subscribe { sub, channel, from })
    }

    /// Chooses the start of a subscription.
    fn place(&mut self, known: &Known, channel: Channel) -> From {
        if let Some(restarted) = self.restarted.iter().position(|stored| *stored == channel) {
            self.restarted.remove(restarted);
            return From::Stored;
        }
        let held = self.held.get(&channel).copied();
        let recent = known.entries(channel).choose(&mut self.rng).copied();
        match (self.rng.random_range(0..10), held, recent) {
            (0..4, Some(position), _) => From::Position(position),
            (0..6, _, Some((epoch, Seen { seq, .. }))) => From::Position(Position { epoch, seq }),
            (6..8, _, Some((_, Seen { ts, .. }))) => From::Ts(self.beside(ts)),
            (8, _, _) => From::Head,
            _ => From::Start,
        }
    }

    /// A timestamp within one tick of `ts`.
    fn beside(&mut self, ts: Ts) -> Ts {
        Ts(ts.0.saturating_add(self.rng.random_range(0..3)).saturating_sub(1))
    }

    fn page(&mut self, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let channel = self.any_channel();
        let recent = known.entries(channel).choose(&mut self.rng).copied();
        if let Some((epoch, Seen { seq, .. })) = recent
            && channel != world::FLEETING
            && self.rng.random_bool(0.25)
        {
            let at = Position { epoch, seq };
            return self.ask(numbers, Ask::Original { channel, at });
        }
        let anchor = match recent {
            Some((_, Seen { ts, .. })) if self.rng.random_bool(0.3) => Anchor::Ts(self.beside(ts)),
            Some((_, Seen { seq, .. })) if self.rng.random_bool(0.8) => Anchor::Seq(seq),
            _ => Anchor::Seq(Seq(0)),
        };
        let direction = if self.rng.random_bool(0.5) {
            Direction::After
        } else {
            Direction::Before
        };
        let limit = self.rng.random_range(0..12);
        let ask = Ask::Page {
            channel,
            anchor,
            direction,
            limit,
        };
        self.ask(numbers, ask)
    }

    fn unsubscribe(&mut self) -> Option<Step> {
        let begun = self
            .following
            .iter()
            .filter(|(_, following)| following.reached.is_some());
        let subs: Vec<Sub> = begun.map(|(sub, _)| *sub).collect();
        subs.choose(&mut self.rng).copied().map(Step::Drop)
    }

    fn restart(&mut self) -> Step {
        let begun = self
            .following
            .values()
            .filter(|following| following.reached.is_some());
        self.restarted = begun.map(|following| following.channel).collect();
        Step::Restart
    }

    pub fn observe(&mut self, at_us: u64, what: &What, known: &Known) {
        match what {
            What::Asked(op, ask) => {
                // Sends that the SDK restored after a restart are not tracked yet.
                self.in_flight.entry(*op).or_insert(*ask);
            }
            What::Answered(op, answer) => {
                if let Some(ask) = self.in_flight.remove(op) {
                    self.answered(at_us, ask, answer, known);
                }
            }
            What::Delivered {
                sub, epoch, entry, ..
            } => self.moved(*sub, *epoch, entry.seq),
            What::Reset { sub, to, .. } => self.moved(*sub, to.epoch, to.seq),
            What::Ended { sub, code } => {
                if let Some(following) = self.following.remove(sub)
                    && *code == Code::NotMember.number()
                {
                    self.stay_out(at_us, following.channel.group());
                }
            }
            What::Dropped { sub } => {
                self.following.remove(sub);
            }
            _ => {}
        }
    }

    fn moved(&mut self, sub: Sub, epoch: Epoch, seq: Seq) {
        if let Some(following) = self.following.get_mut(&sub) {
            let position = Position { epoch, seq };
            following.reached = Some(position);
            self.held.insert(following.channel, position);
        }
    }

    fn stay_out(&mut self, at_us: u64, group: Group) {
        if self.client.user() != world::CREATOR {
            let back_us = at_us + self.rng.random_range(AWAY_US);
            self.out.entry(group).or_insert(back_us);
        }
    }

    fn answered(&mut self, at_us: u64, ask: Ask, answer: &Answer, known: &Known) {
        if let (Ask::Subscribe { sub, .. }, Answer::Subscribed { at, .. }) = (ask, answer) {
            return self.moved(sub, at.epoch, at.seq);
        }
        if let Ask::Subscribe { sub, .. } = ask {
            self.following.remove(&sub);
            self.refused_us = at_us;
        }
        self.record_final_answer(ask, answer, known);
        match (ask, answer) {
            (Ask::Join { group }, Answer::Done) => {
                self.out.remove(&group);
            }
            (Ask::Join { group }, _) => {
                self.out.insert(group, at_us + self.rng.random_range(RETRY_US));
            }
            (Ask::Leave { group }, Answer::Done) => self.stay_out(at_us, group),
            (
                Ask::Place {
                    channel: world::SECRET,
                    placing,
                },
                Answer::Fenced { .. },
            ) => self.write_secretly(at_us, placing),
            (_, Answer::Refused { code, unknown: false })
                if *code == Code::NotMember.number() && !matches!(ask, Ask::Hidden { .. }) =>
            {
                if let Some(channel) = ask.channel() {
                    self.stay_out(at_us, channel.group());
                }
            }
            (
                Ask::Send { .. }
                | Ask::Change { .. }
                | Ask::Kick { .. }
                | Ask::Mute { .. }
                | Ask::Leave { .. }
                | Ask::Place {
                    placing: Placing::Archive(false) | Placing::Create | Placing::LetIn(world::CREATOR),
                    ..
                },
                answer,
            ) if may_succeed_later(answer) => {
                self.retry(at_us, ask, answer);
            }
            _ => {}
        }
    }

    /// Schedules a retry. After an unknown outcome, half of the retries first drop the connection, so that they can reach the other edge.
    fn retry(&mut self, at_us: u64, ask: Ask, answer: &Answer) {
        let due_us = at_us + self.rng.random_range(RETRY_US);
        if matches!(answer, Answer::Refused { unknown: true, .. }) && self.rng.random_bool(0.5) {
            self.deferred.push_back((due_us, Step::DropConnection));
        }
        // The real id is allocated when the step is due.
        self.deferred.push_back((due_us, Step::Ask(Op(0), ask)));
    }
}
