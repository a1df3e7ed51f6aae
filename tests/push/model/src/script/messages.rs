//! The script's messages, edits and recalls, and the events that follow a message.

use std::collections::BTreeSet;

use rand::RngExt;
use throng_protocol::cluster::push::{AddedMention, Audience, Candidate, Exclusion};
use throng_protocol::ids::{Seq, Ts, UserNumber};

use super::{Event, Script, Takeover};
use crate::world::{Entry, World, user_number};

impl Script {
    pub(super) fn send(
        &mut self,
        world: &mut World,
        mut channel: usize,
        sender: usize,
        mentions: Vec<Audience>,
    ) {
        let group = world.channels[channel].group;
        if self.rng.random_bool(self.rate.max(0.03)) {
            // The private channels come first, in the order of their groups.
            channel = group;
            self.added.private += 1;
        }
        self.join(world, group, sender);
        let (mut mentions, mut targets) = (BTreeSet::from_iter(mentions), BTreeSet::new());
        if self.is_added() {
            self.added.everybody += 1;
            mentions.insert(Audience::Everybody);
        }
        if self.is_added() {
            self.added.roles += 1;
            mentions.extend([Audience::Role(self.pick(&self.roles.clone())), self.any_held()]);
        }
        if self.one_in(4) {
            self.addressed[group] = self.any_user(world, group);
        }
        let other = self.addressed[group];
        if self.rng.random_bool(self.rate.max(0.05)) {
            mentions.insert(Audience::User(world.users[other].id.clone()));
        }
        if self.rng.random_bool(self.rate.max(0.02)) {
            self.added.targets += 1;
            targets.extend([other, self.any_user(world, group)].map(user_number));
        }
        let seq = world.channels[channel].head().next();
        let ts = append(world, channel, seq);
        let exclusion = self.pick(&[Exclusion::Silent, Exclusion::Uncounted]);
        let message = Candidate {
            seq,
            index: world.version,
            ts,
            sender: world.users[sender].id.clone(),
            sender_number: if self.one_in(50) {
                UserNumber(0)
            } else {
                user_number(sender)
            },
            content_type: self
                .pick(&["", "", "text/plain", "text/markdown", "image/png"])
                .to_owned(),
            text: String::new(),
            mentions: mentions
                .into_iter()
                .map(|audience| AddedMention { audience, seq, ts })
                .collect(),
            as_of: world.version,
            targets: targets.into_iter().collect(),
            excluded: self.one_in(50).then_some(exclusion),
            named_only: false,
            attachment: None,
            thread: None,
            announced: None,
        };
        world.channels[channel].messages.insert(seq, message);
        if self.one_in(2) {
            self.visit(world, sender, channel);
        }
        self.follow_up(world, (channel, seq), other);
    }

    /// Schedules changes that race with the pushes of a message. `user` is one whom it may concern.
    fn follow_up(&mut self, world: &World, (channel, seq): (usize, Seq), user: usize) {
        let provider = self.rng.random_range(0..world.providers.len());
        let takeover = self.pick(&[Takeover::Transfer, Takeover::Crash]);
        let events = [
            (self.rate.max(0.02), Event::Edit { channel, seq }),
            (self.rate / 2.0, Event::Edit { channel, seq }),
            (self.rate.max(0.02), Event::Recall { channel, seq }),
            (0.5, Event::Visit { user, channel }),
            (0.1, Event::Setting { user, channel }),
            (0.1, Event::Rights { user, channel }),
            (self.rate.min(0.05), Event::Policy { channel }),
            (self.rate.min(0.02), Event::Outage),
            (
                self.rate.min(0.02) / 2.0,
                Event::Pause {
                    provider,
                    paused: true,
                },
            ),
            (self.rate.clamp(0.01, 0.05), Event::Takeover(takeover)),
        ];
        for (probability, event) in events {
            if self.rng.random_bool(probability) {
                self.soon(world, event);
            }
        }
    }

    /// Drops some mentions, and adds at most one.
    pub(super) fn edit(&mut self, world: &mut World, channel: usize, seq: Seq) {
        self.added.edits += 1;
        let (edit, ts) = (world.channels[channel].head().next(), append(world, channel, seq));
        let mut user = self.any_user(world, world.channels[channel].group);
        let message = world.channels[channel]
            .messages
            .get_mut(&seq)
            .expect("it was sent");
        if let Some(target) = message.targets.first() {
            user = target.0 as usize - 1;
        }
        let (named, held) = (Audience::User(world.users[user].id.clone()), self.any_held());
        let added = self.pick(&[
            None,
            Some(&named),
            Some(&named),
            Some(&held),
            Some(&Audience::Everybody),
        ]);
        let before = message.mentions.clone();
        message
            .mentions
            .retain(|mention| Some(&mention.audience) == added || !self.one_in(3));
        if let Some(audience) = added.filter(|added| before.iter().all(|mention| mention.audience != **added))
        {
            let audience = audience.clone();
            message.mentions.push(AddedMention {
                audience,
                seq: edit,
                ts,
            });
        }
        if message.mentions != before {
            message.as_of = world.version;
        }
    }

    pub(super) fn recall(&mut self, world: &mut World, channel: usize, seq: Seq) {
        self.added.recalls += 1;
        append(world, channel, seq);
        let message = world.channels[channel]
            .messages
            .get_mut(&seq)
            .expect("it was sent");
        message.excluded = Some(Exclusion::Removed);
    }

    fn is_added(&mut self) -> bool {
        self.rng.random_bool(self.rate)
    }

    fn any_held(&mut self) -> Audience {
        self.pick(&self.audiences.clone())
    }

    /// Mostly a member of a group.
    fn any_user(&mut self, world: &World, group: usize) -> usize {
        let user = self.rng.random_range(0..world.users.len());
        let member = world.groups[group].members.range(user..).next();
        member
            .filter(|_| !self.one_in(10))
            .map_or(user, |(member, _)| *member)
    }
}

/// Appends an entry for a message, and returns its timestamp.
fn append(world: &mut World, channel: usize, message: Seq) -> Ts {
    let log = &mut world.channels[channel];
    let entries = &mut world.groups[log.group].entries;
    let last = log.log.last().map_or(Ts(0), |last| last.ts);
    let (ts, position) = (last.advance(Ts::from_millis(world.now_ms)), entries.len());
    log.log.push(Entry {
        ts,
        message,
        position,
    });
    entries.push((channel, log.head()));
    ts
}
