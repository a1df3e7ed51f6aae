//! Turns a trace into changes of the world, and adds the events that traces lack: settings, absences, rights, edits and faults.

mod messages;
mod settings;

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::push::{Audience, ReadState};
use throng_protocol::ids::{ChannelId, GroupId, RoleId, Seq, UserGroupId, UserId};
use throng_protocol::notify::{GroupDefaults, UserSettings};
use throng_protocol::push::PushPolicy;

use super::world::{Channel, Group, User, World};

/// The minimum number of users. Silent users are added to the trace's, so that a walk over all users has at least three pages.
const USERS_MIN: usize = 1_100;
/// The target number of times that each kind of added event occurs. The resulting rate is clamped, so a long trace gets more.
const ADDITIONS: f64 = 300.0;
/// All times are multiples of this, so that events often coincide with polls, pages and the ends of windows.
const STEP_MS: u64 = 100;
/// The number of groups. The first is large, and the others are small.
const GROUPS: usize = 3;
/// The year 2500, well within the range of a timestamp.
const TIME_S_MAX: u64 = 16_725_225_600;

/// A message of a trace.
#[derive(Debug, Deserialize)]
pub struct Line {
    /// In Unix seconds.
    t: u64,
    ch: ChannelId,
    u: UserId,
    /// The mentioned users; `*` stands for @all.
    #[serde(default)]
    m: Vec<String>,
}

/// Counts of the events that the script has added to the trace.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Added {
    everybody: u64,
    roles: u64,
    /// Messages in private channels.
    private: u64,
    targets: u64,
    edits: u64,
    recalls: u64,
    outages: u64,
    pauses: u64,
    takeovers: u64,
}

/// A change of the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Takeover {
    /// The old leader saves its progress before the new one takes over.
    Transfer,
    Crash,
}

#[derive(Debug)]
enum Event {
    Send {
        channel: usize,
        sender: usize,
        mentions: Vec<Audience>,
    },
    Edit {
        channel: usize,
        seq: Seq,
    },
    Recall {
        channel: usize,
        seq: Seq,
    },
    /// A user opens the app, and may read or hide messages of a channel.
    Visit {
        user: usize,
        channel: usize,
    },
    Idle {
        user: usize,
    },
    Setting {
        user: usize,
        channel: usize,
    },
    Rights {
        user: usize,
        channel: usize,
    },
    Policy {
        channel: usize,
    },
    Outage,
    Pause {
        provider: usize,
        paused: bool,
    },
    Takeover(Takeover),
}

#[derive(Debug)]
pub struct Script {
    rng: StdRng,
    /// By time, then by order of creation.
    events: BTreeMap<(u64, u64), Event>,
    created: u64,
    /// The probability of each kind of added event, per message.
    rate: f64,
    /// The roles and user groups.
    audiences: Vec<Audience>,
    roles: Vec<RoleId>,
    /// For each group, the user that added mentions and targets name. It rarely changes, so that a round often has several for one user.
    addressed: [usize; GROUPS],
    pub added: Added,
}

impl Added {
    pub fn features(&self) -> [(&'static str, u64); 6] {
        [
            ("everybody", self.everybody),
            ("roles", self.roles),
            ("private", self.private),
            ("targets", self.targets),
            ("edits", self.edits),
            ("recalls", self.recalls),
        ]
    }

    pub fn faults(&self) -> [(&'static str, u64); 3] {
        [
            ("outages", self.outages),
            ("pauses", self.pauses),
            ("takeovers", self.takeovers),
        ]
    }
}

impl Script {
    /// The script of a trace, and the world before its first message.
    pub fn new(lines: &[Line], seed: u64) -> Result<(Self, World)> {
        let is_valid = lines.iter().all(|line| (1..TIME_S_MAX).contains(&line.t));
        ensure!(is_valid, "`t` must be a time in Unix seconds");
        let roles = vec![RoleId::new("staff")?, RoleId::new("regular")?];
        let audiences = roles.iter().cloned().map(Audience::Role);
        let mut script = Self {
            rng: StdRng::seed_from_u64(seed),
            events: BTreeMap::new(),
            created: 0,
            rate: (ADDITIONS / lines.len() as f64).clamp(0.005, 0.3),
            audiences: audiences
                .chain([Audience::UserGroup(UserGroupId::new("team")?)])
                .collect(),
            roles,
            addressed: [0; GROUPS],
            added: Added::default(),
        };
        let mut world = script.empty_world(lines)?;
        world.now_ms = lines.iter().map(|line| line.t * 1_000 - 1).min().unwrap_or(0);
        script.populate(&mut world);
        let users: BTreeMap<_, _> = world.users.iter().map(|user| &user.id).zip(0..).collect();
        let channels: BTreeMap<_, _> = world
            .channels
            .iter()
            .map(|channel| &channel.id)
            .zip(0..)
            .collect();
        let mut at_ms = 0;
        for line in lines {
            at_ms = at_ms.max(line.t * 1_000 + script.rng.random_range(0..1_000 / STEP_MS) * STEP_MS);
            let mentions = line.m.iter().map(|name| match name.as_str() {
                "*" => Ok(Audience::Everybody),
                name => UserId::new(name).map(Audience::User),
            });
            let event = Event::Send {
                channel: channels[&line.ch],
                sender: users[&line.u],
                mentions: mentions.collect::<Result<_, _>>()?,
            };
            script.schedule(at_ms, event);
        }
        Ok((script, world))
    }

    /// The users, groups and channels, without settings and members.
    fn empty_world(&mut self, lines: &[Line]) -> Result<World> {
        let (mut world, mut channels, mut users) = (World::default(), BTreeMap::new(), BTreeMap::new());
        for line in lines {
            channels.insert(line.ch.clone(), ());
            users.insert(line.u.clone(), ());
            for name in line.m.iter().filter(|name| *name != "*") {
                users.insert(UserId::new(name)?, ());
            }
        }
        for number in users.len()..USERS_MIN {
            users.insert(UserId::new(&format!("silent-{number}"))?, ());
        }
        for group in 0..GROUPS {
            world.groups.push(Group {
                id: GroupId::new(&format!("group-{group}"))?,
                policy: PushPolicy::default(),
                defaults: GroupDefaults::default(),
                members: BTreeMap::new(),
                entries: Vec::new(),
            });
        }
        let mut channels: Vec<_> = channels.into_keys().collect();
        channels.shuffle(&mut self.rng);
        // Of five channels, three are in the large group. Each group also has a private channel.
        let public = channels.into_iter().zip([0, 1, 0, 2, 0].into_iter().cycle());
        let mut channels: Vec<_> = public.map(|(id, group)| (id, group, None)).collect();
        for group in 0..GROUPS {
            channels.insert(
                group,
                (
                    ChannelId::new(&format!("private-{group}"))?,
                    group,
                    Some(BTreeMap::new()),
                ),
            );
        }
        world
            .channels
            .extend(channels.into_iter().map(|(id, group, readers)| Channel {
                id,
                group,
                readers,
                log: Vec::new(),
                messages: BTreeMap::new(),
            }));
        let mut users: Vec<_> = users.into_keys().collect();
        users.shuffle(&mut self.rng);
        let devices: [&[usize]; 6] = [&[], &[0], &[0], &[1], &[0, 1], &[1, 0, 1]];
        world.users.extend(users.into_iter().map(|id| User {
            id,
            devices: self.pick(&devices).to_vec(),
            active: false,
            settings: UserSettings::default(),
            east_minutes: self.rng.random_range(0..48) * 30,
            seen: vec![ReadState::default(); world.channels.len()],
        }));
        Ok(world)
    }

    pub fn next_ms(&self) -> Option<u64> {
        self.events.first_key_value().map(|((at_ms, _), _)| *at_ms)
    }

    /// Applies the events of the world's current time.
    pub fn apply(&mut self, world: &mut World) -> Option<Takeover> {
        let mut takeover = None;
        while let Some(first) = self
            .events
            .first_entry()
            .filter(|first| first.key().0 <= world.now_ms)
        {
            world.version += 1;
            match first.remove() {
                Event::Send {
                    channel,
                    sender,
                    mentions,
                } => self.send(world, channel, sender, mentions),
                Event::Edit { channel, seq } => self.edit(world, channel, seq),
                Event::Recall { channel, seq } => self.recall(world, channel, seq),
                Event::Visit { user, channel } => self.visit(world, user, channel),
                Event::Idle { user } => world.users[user].active = false,
                Event::Setting { user, channel } => self.change_setting(world, user, channel),
                Event::Rights { user, channel } => self.change_rights(world, user, channel),
                Event::Policy { channel } => self.change_policy(world, channel),
                Event::Outage => self.begin_outage(world),
                Event::Pause { provider, paused } => self.pause(world, provider, paused),
                Event::Takeover(kind) => takeover = Some(kind),
            }
        }
        self.added.takeovers += u64::from(takeover.is_some());
        takeover
    }

    fn begin_outage(&mut self, world: &mut World) {
        self.added.outages += 1;
        let provider = &mut world.providers[1];
        provider.down_until_ms = world.now_ms + self.pick(&[1_000, 10_000, 100_000, 900_000]);
        provider.retry_after_ms = self.pick(&[None, None, None, Some(5_000), Some(3_600_000)]);
    }

    fn pause(&mut self, world: &mut World, provider: usize, paused: bool) {
        let was_paused = std::mem::replace(&mut world.providers[provider].paused, paused);
        if paused && !was_paused {
            self.added.pauses += 1;
            // A long pause ends at about the time when its first messages expire. Long pauses are less likely in a short trace, which
            // would otherwise lose most of its rounds.
            let length_s = match self.rng.random_bool(0.002 / self.rate) {
                true => self.rng.random_range(5 * 3_600..8 * 3_600),
                false => self.pick(&[1, 30, 600]),
            };
            self.schedule(
                world.now_ms + length_s * 1_000,
                Event::Pause {
                    provider,
                    paused: false,
                },
            );
        }
    }

    fn schedule(&mut self, at_ms: u64, event: Event) {
        self.created += 1;
        self.events.insert((at_ms, self.created), event);
    }

    /// Schedules an event that may fall into the walk, the re-check or the window that follows a message.
    fn soon(&mut self, world: &World, event: Event) {
        let most_ms: u64 = self.pick(&[2_500, 2_500, 80_000, 400_000]);
        let delay_ms = self.rng.random_range(1..=most_ms / STEP_MS) * STEP_MS;
        self.schedule(world.now_ms + delay_ms, event);
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices.choose(&mut self.rng).expect("there are choices").clone()
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.rng.random_ratio(1, count)
    }
}
