//! The reference model: Bob's rows, recounted from all messages, and the random steps that change them.
//!
//! Steps depend only on the seed. Where the SPEC leaves a value open, a step sets it explicitly.
use super::{ListClient, Scope};
use crate::prelude::*;
use crate::server::cases::user_state::scene::*;

/// In byte order. The first exists from the start.
const CHANNELS: [&str; 2] = ["general", "generic"];
/// Steps choose among this many newest messages.
const RECENT: u64 = 3;

pub struct World<'a> {
    pub scope: Scope,
    s: &'a Scene,
    random: Random,
    channels: Vec<Channel>,
}

struct Channel {
    room: Room,
    /// Bob is a member of its group.
    member: bool,
    log: Log,
}

/// Everything that is deleted with a channel.
#[derive(Default)]
struct Log {
    /// 0 while the channel does not exist.
    epoch: u64,
    head: u64,
    /// Those that are visible to Bob.
    messages: Vec<Message>,
    private: bool,
    /// Bob is on the access list.
    listed: bool,
    /// The head when Bob's uninterrupted access began.
    admitted_at: u64,
    read: u64,
    /// The winner among the `MarkRead`s alone.
    reported: u64,
    generation: u64,
    /// A `MarkAllRead` may have advanced the position while Bob had no access.
    read_is_open: bool,
    pinned: bool,
    draft: bool,
    hidden_at: Option<u64>,
}

#[derive(Default)]
struct Message {
    seq: u64,
    body: String,
    own: bool,
    uncounted: bool,
    mention: bool,
    gone: bool,
    hidden: bool,
}

/// SplitMix64, so that a seed means the same steps in every build.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }
}

impl<'a> World<'a> {
    pub fn new(s: &'a Scene, scope: Scope, seed: u64) -> Check<Self> {
        if scope == Scope::Inbox {
            s.set_capped(&s.room, true)?;
        }
        let mut channels = Vec::new();
        for group in [s.room.group.clone(), s.group()?.group] {
            let [mut first, second] = CHANNELS.map(|name| Channel {
                room: Room {
                    group: group.clone(),
                    channel: name.to_owned(),
                },
                member: true,
                log: Log::default(),
            });
            first.create(s)?;
            channels.extend([first, second]);
        }
        Ok(Self {
            scope,
            s,
            random: Random(seed),
            channels,
        })
    }

    /// One room for each of Bob's groups.
    pub fn joined(&self) -> impl Iterator<Item = &Room> {
        self.channels
            .iter()
            .step_by(CHANNELS.len())
            .filter(|channel| channel.member)
            .map(|channel| &channel.room)
    }

    pub fn rows(&self) -> impl Iterator<Item = (&Room, Value)> {
        self.channels
            .iter()
            .filter(|channel| channel.is_accessible())
            .map(|channel| (&channel.room, channel.row()))
    }

    pub fn steps(&mut self, count: u64) -> Check {
        for _ in 0..count {
            let before = Vec::from_iter(self.channels.iter().map(Channel::is_accessible));
            self.step()?;
            for (channel, was_accessible) in self.channels.iter_mut().zip(before) {
                if channel.is_accessible() && !was_accessible {
                    channel.admit(self.s)?;
                }
            }
        }
        Ok(())
    }

    /// Two messages in each of Bob's channels. Sometimes a `List` comes between them, so that the next updates overlap it.
    pub fn traffic(&mut self, live: &mut ListClient<'_>) -> Check {
        for refresh in [self.random.below(2) == 0, false] {
            for channel in self.channels.iter_mut().filter(|channel| channel.is_accessible()) {
                channel.post(self.s, &mut self.random, false)?;
            }
            if refresh {
                live.refresh()?;
            }
        }
        Ok(())
    }

    fn step(&mut self) -> Check {
        let (s, random) = (self.s, &mut self.random);
        let index = random.below(self.channels.len() as u64) as usize;
        let channel = &mut self.channels[index];
        let manages = self.scope != Scope::Public;
        match random.below(100) {
            _ if channel.log.epoch == 0 => channel.create(s),
            0..50 if !channel.member => self.toggle_membership(index),
            0..50 if !channel.is_accessible() => channel.change_access(s, random),
            0..3 => self.toggle_membership(index),
            3..6 => self.mark_all_read(),
            6..10 if manages => {
                channel.log = Log::default();
                s.delete(&channel.room)
            }
            10..18 if manages => channel.change_access(s, random),
            18..29 => channel.mark(s, random.below(RECENT), random.below(3) == 0),
            29..36 => channel.keep(s, random),
            36..58 => channel.change_message(s, random),
            _ => channel.post(s, random, true),
        }
    }

    fn toggle_membership(&mut self, index: usize) -> Check {
        let (s, room, member) = (
            self.s,
            self.channels[index].room.clone(),
            !self.channels[index].member,
        );
        let channels = self
            .channels
            .iter_mut()
            .filter(|channel| channel.room.group == room.group);
        for channel in channels {
            // Whether an entry by name outlasts the membership is the back end's concern.
            if std::mem::take(&mut channel.log.listed) {
                s.revoke(&channel.room)?;
            }
            channel.member = member;
        }
        match (member, self.random.below(2)) {
            (true, _) => s.admitting(|| s.as_bob(room.at(frame!(Join)))),
            (false, 0) => s.as_bob(room.at(frame!(Leave))),
            (false, _) => s.kick(&room),
        }
    }

    fn mark_all_read(&mut self) -> Check {
        for channel in &mut self.channels {
            channel.log.read = channel.log.head;
            channel.log.read_is_open = !channel.is_accessible() && channel.log.head > 0;
        }
        self.s.as_bob(self.s.list()?.mark_all_read())
    }
}

impl Channel {
    fn is_accessible(&self) -> bool {
        self.log.epoch != 0 && self.member && (!self.log.private || self.log.listed)
    }

    fn row(&self) -> Value {
        let log = &self.log;
        let shown = || log.messages.iter().filter(|message| !message.hidden);
        let unread = || {
            shown()
                .filter(|it| it.seq > log.read.max(log.admitted_at) && !(it.own || it.uncounted || it.gone))
        };
        let last = shown().next_back();
        let last_seq = last.map_or(0, |message| message.seq);
        table! {
            channel: self.room.channel, private: log.private, pinned: log.pinned,
            hidden: log.hidden_at.is_some_and(|seq| last_seq <= seq), draft: log.draft,
            epoch: log.epoch, head: log.head,
            unread: unread().count(), mentions: unread().filter(|message| message.mention).count(),
            read_seq: log.read, generation: log.generation,
            last: last_seq, gone: last.is_some_and(|message| message.gone),
            content: last.filter(|message| !message.gone).map(|message| table! { body: message.body }),
        }
    }

    fn create(&mut self, s: &Scene) -> Check {
        s.admitting(|| s.as_ann(self.room.at(frame!(CreateChannel))))?;
        self.log.epoch = s.ann.ok(self.room.at(frame!(History { limit: 1 })))?.u64("epoch");
        Ok(())
    }

    fn admit(&mut self, s: &Scene) -> Check {
        self.log.admitted_at = self.log.head;
        if std::mem::take(&mut self.log.read_is_open) {
            self.mark(s, 0, false)?;
        }
        self.unhide(s)
    }

    fn unhide(&mut self, s: &Scene) -> Check {
        if self.is_accessible() && self.log.hidden_at.take().is_some() {
            s.as_bob(self.room.at(hide_channel(&table! { epoch: self.log.epoch })))?;
        }
        Ok(())
    }

    fn change_access(&mut self, s: &Scene, random: &mut Random) -> Check {
        let (log, room) = (&mut self.log, &self.room);
        if !log.private {
            log.private = true;
            s.set_private(room, true)?;
            s.grant(room, &s.ann)
        } else if log.listed {
            log.listed = false;
            s.revoke(room)
        } else if random.below(3) == 0 {
            log.private = false;
            s.set_private(room, false)
        } else {
            log.listed = true;
            s.grant(room, &s.bob)
        }
    }

    fn mark(&mut self, s: &Scene, behind: u64, back: bool) -> Check {
        let log = &mut self.log;
        let seq = log.head.saturating_sub(behind);
        let request = self.room.at(frame!(MarkRead {
            epoch: log.epoch,
            seq,
            generation: log.generation,
            back
        }));
        let counts = |it: &&Message| it.seq > seq && !(it.own || it.uncounted || it.gone || it.hidden);
        if back
            && log
                .messages
                .iter()
                .rfind(counts)
                .is_some_and(|it| it.seq <= log.admitted_at)
        {
            return s.bob.rejected("UN-5.9-M9", request, "target_unknown").map(drop);
        }
        let read = s.bob.ok(request)?;
        log.read = if back { seq } else { seq.max(log.read) };
        log.reported = if back { seq } else { seq.max(log.reported) };
        log.generation += u64::from(back);
        let seq = if read["seq"] == log.reported {
            log.reported
        } else {
            log.read
        };
        s.t.fields(
            if back { "UN-5.9-M3" } else { "UN-5.9-M2" },
            &read,
            table! { seq, generation: log.generation },
        )
    }

    fn keep(&mut self, s: &Scene, random: &mut Random) -> Check {
        let log = &mut self.log;
        let request = match random.below(3) {
            0 if log.head > 0 => {
                log.hidden_at = Some(log.head);
                hide_channel(&table! { epoch: log.epoch, seq: log.head })
            }
            1 => {
                log.draft = !log.draft;
                frame!(KeepChannel {
                    change: DRAFT,
                    draft: log.draft.then_some("unsent")
                })
            }
            _ => {
                log.pinned = !log.pinned;
                frame!(KeepChannel {
                    change: if log.pinned { PIN } else { UNPIN }
                })
            }
        };
        s.as_bob(self.room.at(request))
    }

    fn post(&mut self, s: &Scene, random: &mut Random, may_name_users: bool) -> Check {
        let (ann, bob) = ([&s.ann.user], [&s.bob.user]);
        let qualities = match random.below(12) {
            0 => table! { uncounted: true },
            1 => table! { mention_all: true },
            _ if !may_name_users => Value::Null,
            2 => table! { mentioned_users: bob },
            3 => table! { mentioned_users: ann },
            4 => table! { targets: bob },
            5 => table! { targets: ann },
            _ => Value::Null,
        };
        self.log.head += 1;
        let message = Message {
            seq: self.log.head,
            body: format!("message {}", self.log.head),
            own: qualities.is_null() && self.is_accessible() && random.below(4) == 0,
            uncounted: qualities.bool("uncounted"),
            mention: qualities.bool("mention_all") || qualities["mentioned_users"] == bob,
            ..Message::default()
        };
        let (sender, send) = (
            if message.own { &s.bob } else { &s.ann },
            self.room.message(&message.body),
        );
        if qualities["targets"] == ann {
            self.unhide(s)?;
        } else {
            self.log.messages.push(message);
        }
        sender.ok(send.with("qualities", qualities)).map(drop)
    }

    fn change_message(&mut self, s: &Scene, random: &mut Random) -> Check {
        let is_accessible = self.is_accessible();
        let mut recent = self.log.messages.iter_mut().rev().filter(|message| !message.gone);
        let Some(message) = recent.nth(random.below(RECENT).min(random.below(RECENT)) as usize) else {
            return self.post(s, random, true);
        };
        let position = table! { epoch: self.log.epoch, seq: message.seq };
        let change = match random.below(7) {
            0 | 1 if is_accessible => {
                message.hidden = true;
                self.unhide(s)?;
                return s.as_bob(self.room.at(hide_message(&position)));
            }
            kind @ (RECALL | DELETE) => {
                message.gone = true;
                self.room.change(kind, &position)
            }
            EXPAND => self
                .room
                .change(EXPAND, &position)
                .with("keys", ["likes"])
                .with("values", [self.log.head.to_string()]),
            _ => {
                message.body = format!("edit {}", self.log.head);
                self.room.change(MODIFY, &position).with("body", &message.body)
            }
        };
        self.log.head += 1;
        s.as_ann(change)
    }
}
