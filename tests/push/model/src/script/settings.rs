//! The script's members, rights, absences, notification settings and policies.

use rand::RngExt;
use rand::seq::IteratorRandom;
use throng_protocol::ids::Seq;
use throng_protocol::notify::{NotifyLevel, NotifySetting, QuietHours};
use throng_protocol::push::{Grouping, PushPolicy};

use super::{Event, STEP_MS, Script};
use crate::world::{Member, World, channel_number};

/// The size at which a join to a small group first kicks a random member.
const SMALL_GROUP_MEMBERS: usize = 60;
/// A user has settings for at most this many channels of a group, so that they do not accumulate for all channels in a long trace.
const CHANNEL_SETTINGS_MAX: usize = 3;

impl Script {
    pub(super) fn populate(&mut self, world: &mut World) {
        world.groups[0].defaults.large = true;
        for user in 0..world.users.len() {
            for group in 0..world.groups.len() {
                self.join(world, group, user);
            }
            for _ in 0..self.rng.random_range(0..4) {
                let channel = self.rng.random_range(0..world.channels.len());
                self.change_setting(world, user, channel);
            }
        }
    }

    /// Adds a user to a group, unless the user is already a member.
    pub(super) fn join(&mut self, world: &mut World, group: usize, user: usize) {
        let members = &mut world.groups[group].members;
        if members.contains_key(&user) {
            return;
        }
        if group > 0 && members.len() >= SMALL_GROUP_MEMBERS {
            let kicked = members.keys().copied().choose(&mut self.rng);
            members.remove(&kicked.unwrap_or(user));
        }
        let held = self.audiences.iter().filter(|_| self.rng.random_ratio(1, 4));
        let member = Member {
            since: world.version,
            since_ms: world.now_ms,
            held: held.map(|audience| (audience.clone(), world.version)).collect(),
        };
        members.insert(user, member);
        if let Some(readers) = world.channels[group].readers.as_mut().filter(|_| self.one_in(3)) {
            readers.insert(user, world.now_ms);
        }
    }

    /// A kick or join, a change of a role or user group, or one of access to the private channel.
    pub(super) fn change_rights(&mut self, world: &mut World, user: usize, channel: usize) {
        let group = world.channels[channel].group;
        let Some(member) = world.groups[group].members.get_mut(&user) else {
            return self.join(world, group, user);
        };
        match self.rng.random_range(0..3) {
            0 => {
                world.groups[group].members.remove(&user);
                self.soon(world, Event::Rights { user, channel });
            }
            1 => {
                let audience = self.pick(&self.audiences.clone());
                if member.held.remove(&audience).is_none() {
                    member.held.insert(audience, world.version);
                }
            }
            _ => {
                let readers = world.channels[group].readers.get_or_insert_default();
                if readers.remove(&user).is_none() {
                    readers.insert(user, world.now_ms);
                }
            }
        }
    }

    pub(super) fn visit(&mut self, world: &mut World, user: usize, channel: usize) {
        self.soon(world, Event::Idle { user });
        let state = &mut world.users[user];
        state.active = true;
        let seq = Seq(world.channels[channel]
            .head()
            .0
            .saturating_sub(self.rng.random_range(0..3)));
        let seen = &mut state.seen[channel];
        match self.rng.random_range(0..10) {
            0..=2 => seen.read = seen.read.max(seq),
            3 => seen.hidden_through = seen.hidden_through.max(seq),
            4 if seen.hidden.last() < Some(&seq) => seen.hidden.push(seq),
            5 => state
                .seen
                .iter_mut()
                .for_each(|seen| seen.read_index = world.version),
            _ => {}
        }
        let seen = &mut state.seen[channel];
        seen.hidden.retain(|hidden| *hidden > seen.read);
    }

    pub(super) fn change_setting(&mut self, world: &mut World, user: usize, channel: usize) {
        let until_ms = world.now_ms + self.pick(&[10 * STEP_MS, 100_000, 3_600_000, 30 * 86_400_000]);
        let setting = NotifySetting::until(self.pick(&NotifyLevel::LEVELS), self.pick(&[0, until_ms]));
        let setting = (!self.one_in(3)).then_some(setting);
        let (settings, group) = (
            &mut world.users[user].settings,
            &world.groups[world.channels[channel].group],
        );
        match self.rng.random_range(0..6) {
            0 => settings.global = setting,
            1 => settings.quiet_hours = setting.map(|setting| self.quiet_hours(setting.level)),
            2 => settings.groups.entry(group.id.clone()).or_default().group = setting,
            _ => {
                let channels = &mut settings.groups.entry(group.id.clone()).or_default().channels;
                channels.remove(&channel_number(channel));
                if channels.len() == CHANNEL_SETTINGS_MAX {
                    channels.pop_first();
                }
                channels.extend(setting.map(|setting| (channel_number(channel), setting)));
            }
        }
    }

    fn quiet_hours(&mut self, level: NotifyLevel) -> QuietHours {
        let [start, end] = [(); 2].map(|()| self.rng.random_range(0..48) * 30);
        let mut hours = QuietHours::daily(start, end, "UTC");
        (hours.days, hours.level) = (self.rng.random_range(1..=QuietHours::EVERY_DAY), level);
        hours
    }

    /// Replaces a push policy or a default notification level. Most values are left unset, so that the built-in ones apply, because the
    /// level `all` in a large group makes a run slow.
    pub(super) fn change_policy(&mut self, world: &mut World, channel: usize) {
        let level = self.pick(&NotifyLevel::LEVELS);
        let level = self.one_in(5).then_some(level);
        let group = &mut world.groups[world.channels[channel].group];
        match self.rng.random_range(0..6) {
            0 => world.default = level,
            1 => group.defaults.level = level,
            2 => {
                group.defaults.channels = level
                    .map(|level| (channel_number(channel), level))
                    .into_iter()
                    .collect()
            }
            3 => world.policy = self.policy(),
            _ => group.policy = self.policy(),
        }
    }

    fn policy(&mut self) -> PushPolicy {
        let [
            named_window_s,
            wide_window_s,
            ordinary_window_s,
            large_group_window_s,
        ] = [(); 4].map(|()| {
            let window_s = self.pick(&[0, 1, 20, 120, 900, 3_600]);
            self.one_in(4).then_some(window_s)
        });
        let content_types = self
            .pick(&[["", "text/*"], ["text/plain", "image/*"]])
            .map(str::to_owned);
        PushPolicy {
            named_window_s,
            wide_window_s,
            ordinary_window_s,
            large_group_window_s,
            grouping: self.pick(&[None, Some(Grouping::Group), Some(Grouping::Channel)]),
            content_types: self.one_in(8).then(|| content_types.into()),
            sender_roles: self.one_in(8).then(|| self.roles.clone()),
            ..PushPolicy::default()
        }
    }
}
