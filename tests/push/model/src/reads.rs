//! Feeds the real selection and decider from the world, in place of the shards' replies.

use std::collections::BTreeSet;
use std::ops::Range;

use throng_protocol::cluster::push::{Audience, AudienceMember, ChannelActivity, ChannelMessages, Recipient};
use throng_protocol::ids::{AppId, ChannelNumber, Epoch, Seq};
use throng_protocol::notify::{LocalTime, NotifyLevel, UserSettings};
use throng_protocol::push::{Grouping, RoundKind};
use throng_push::decide::{Decider, Decision, Notice, Rules};
use throng_push::scheduler::Turn;
use throng_push::select::{Filter, Selection, Subject};

use super::world::{Channel, World, channel_number, user_number};

/// A round with its messages.
#[derive(Debug)]
pub struct Loaded {
    pub group: usize,
    selection: Selection,
}

/// The reply to a poll for one channel; `None` without new entries. It names all kinds, so many rounds turn out to be empty.
pub fn activity(world: &World, app: &AppId, channel: usize, after: Seq) -> Option<ChannelActivity> {
    let log = &world.channels[channel];
    (after < log.head()).then(|| ChannelActivity {
        app: app.clone(),
        group: world.groups[log.group].id.clone(),
        channel: channel_number(channel),
        after,
        through: log.head(),
        kinds: RoundKind::ALL.into(),
    })
}

pub fn window_ms(world: &World, group: usize, kind: RoundKind) -> u64 {
    let group = &world.groups[group];
    u64::from(
        group
            .policy
            .merged_over(&world.policy)
            .window_s(kind, group.members.len() as u64),
    ) * 1_000
}

/// Whether an entry may give work to a kind of round. It admits more than a shard does, and leaves the rest to the selection.
fn may_be_due(channel: &Channel, seq: Seq, kind: RoundKind) -> bool {
    let message = &channel.messages[&channel.entry(seq).message];
    let mut added = message.mentions.iter().filter(|mention| mention.seq == seq);
    match kind {
        RoundKind::Named if seq == message.seq && !message.targets.is_empty() => true,
        RoundKind::Named => added.any(|mention| matches!(mention.audience, Audience::User(_))),
        RoundKind::Wide => added.any(|mention| !matches!(mention.audience, Audience::User(_))),
        RoundKind::Ordinary => seq == message.seq,
    }
}

impl Loaded {
    /// `None` if the round has no message to push.
    pub fn new(world: &World, group: usize, turn: &Turn) -> Option<Self> {
        let (kind, policy) = (
            turn.key.kind,
            world.groups[group].policy.merged_over(&world.policy),
        );
        let mut selection = Selection::new(kind);
        for (&number, &span) in turn.spans.iter() {
            let channel = &world.channels[index(number)];
            let entries = (span.after.0 + 1..=span.through.0).rev().map(Seq);
            let due = entries.filter(|seq| may_be_due(channel, *seq, kind));
            let found = messages(channel, due.map(|seq| channel.entry(seq).message));
            let senders = found
                .messages
                .iter()
                .filter_map(|message| message.sender_number.0.checked_sub(1));
            let senders: Vec<_> = senders
                .filter_map(|user| member(world, group, user as usize, &[]))
                .collect();
            let filter = Filter {
                policy: &policy,
                senders: &senders,
                now_ms: world.now_ms,
            };
            selection.offer((number, span), found, &filter);
        }

        (!selection.is_empty()).then_some(Self { group, selection })
    }

    pub fn kind(&self) -> RoundKind {
        self.selection.kind()
    }

    /// The members among some users whom the round walks.
    pub fn audience(&self, world: &World, users: Range<usize>) -> Vec<usize> {
        let group = &world.groups[self.group];
        let is_default_all = self.selection.channels().iter().any(|channel| {
            let nobody = UserSettings::default();
            let preferences =
                nobody.preferences(world.default, (&group.id, &group.defaults), Some(channel.number));
            preferences.level(0, None).level == NotifyLevel::All
        });
        let follows = |user: usize| {
            let own = world.users[user].settings.groups.get(&group.id).into_iter();
            let mut settings = own.flat_map(|own| own.group.iter().chain(own.channels.values()));
            settings.any(|setting| setting.level == NotifyLevel::All)
        };
        let subjects: BTreeSet<&Subject> = self.selection.subjects().collect();
        let members = group.members.range(users).filter(|(user, member)| {
            subjects.iter().any(|subject| match subject {
                Subject::Ordinary => is_default_all || follows(**user),
                Subject::Mention(Audience::Everybody) => true,
                Subject::Mention(Audience::User(id)) | Subject::Follower(id) => *id == world.users[**user].id,
                Subject::Mention(held) => member.held.contains_key(held),
                Subject::Target(number) => *number == user_number(**user),
            })
        });
        members.map(|(user, _)| *user).collect()
    }

    /// Reads the messages again and decides a page. Returns each notice with its user, and whether it is deferred.
    pub fn decide(&mut self, world: &World, users: &[usize]) -> (Grouping, Vec<(usize, Notice, bool)>) {
        let channels = self.selection.channels().iter();
        let listed: Vec<(_, Vec<_>)> = channels
            .map(|channel| (channel.number, channel.seqs().rev().collect()))
            .collect();
        for (number, seqs) in &listed {
            let found = messages(&world.channels[index(*number)], seqs.iter().copied());
            self.selection.refresh(*number, seqs, Some(found));
        }
        let channels: Vec<usize> = listed.iter().map(|(number, _)| index(*number)).collect();
        let group = &world.groups[self.group];
        let policy = group.policy.merged_over(&world.policy);
        let rules = Rules {
            group: &group.id,
            defaults: &group.defaults,
            app_default: world.default,
            now_ms: world.now_ms,
        };
        let (decider, mut decided) = (Decider::new(&self.selection, &policy, rules), Vec::new());
        for &user in users {
            let Some(member) = member(world, self.group, user, &channels) else {
                continue;
            };
            let (notices, is_deferred) = match decider.decide(&member, &recipient(world, user, &channels)) {
                Decision::NotDue | Decision::Skip(_) => continue,
                Decision::Notify(notices) => (notices, false),
                Decision::Defer(notices) => (notices, true),
            };
            decided.extend(notices.into_iter().map(|notice| (user, notice, is_deferred)));
        }
        (policy.grouping.unwrap_or_default(), decided)
    }
}

fn index(number: ChannelNumber) -> usize {
    number.0 as usize - 1
}

fn messages(channel: &Channel, seqs: impl Iterator<Item = Seq>) -> ChannelMessages {
    ChannelMessages {
        channel: channel.id.clone(),
        epoch: Epoch(1),
        messages: seqs.map(|seq| channel.messages[&seq].clone()).collect(),
        next: None,
    }
}

fn member(world: &World, group: usize, user: usize, channels: &[usize]) -> Option<AudienceMember> {
    let member = world.groups[group].members.get(&user)?;
    let access_ms = channels
        .iter()
        .map(|channel| match &world.channels[*channel].readers {
            Some(readers) => readers
                .get(&user)
                .map(|granted_ms| member.since_ms.max(*granted_ms)),
            None => Some(member.since_ms),
        });
    Some(AudienceMember {
        user: world.users[user].id.clone(),
        number: user_number(user),
        since: member.since,
        held: member.held.clone().into_iter().collect(),
        access_ms: access_ms.collect(),
    })
}

/// Without devices, which play no part in the decision.
fn recipient(world: &World, user: usize, channels: &[usize]) -> Recipient {
    let state = &world.users[user];
    // 1970-01-01 was a Thursday.
    let minute = world.now_ms / 60_000 + state.east_minutes + 3 * 1_440;
    Recipient {
        number: user_number(user),
        active: state.active,
        devices: Vec::new(),
        settings: state.settings.clone(),
        local: Some(LocalTime::new(
            (minute / 1_440 % 7) as u8,
            (minute % 1_440) as u16,
        )),
        channels: channels
            .iter()
            .map(|channel| state.seen[*channel].clone())
            .collect(),
    }
}
