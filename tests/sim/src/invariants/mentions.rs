//! A user's mentions match a naive model of the logs and requests: every message that mentioned the user, by their membership, role and
//! user group at the time of sending, except for removed messages, their own, and those targeted at others.
//!
//! The model knows the earliest and the latest start of a membership, role or user group. A message in between may or may not count. The
//! same holds for a message that its edge may have forwarded without a response from the group's management shard.
//!
//! No mention is excused for being late: the workload sends its final queries only when all mentions are due.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::{ClientMessageId, Seq};
use throng_protocol::placement::SHARDS_PER_PLANE_MAX;

use super::access::Access;
use super::edits::{Edit, Edits};
use super::fences::first_seen;
use super::{Violation, log, roles};
use crate::history::{Answer, Ask, Channel, Group, Mention, User, What};
use crate::qualities::{self, SimQualities};
use crate::run::{Asked, Run};
use crate::world::{self, PRIVATE};

/// If a send is acked within this time, its edge is assumed to have had a response from the management shard. An edge waits longer before
/// it forwards without one, unless it already regards that shard as down.
const PROMPT_US: u64 = 1_000_000;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let edits = Edits::of(run)?;
    let messages = messages(run, &edits)?;
    for asked in run.ops.values() {
        let (Ask::Mentions { group, whole: true }, Some(Answer::Mentioned { found, .. })) =
            (asked.ask, asked.answer())
        else {
            continue;
        };
        let reported: BTreeMap<(Channel, Seq), u8> = found
            .iter()
            .map(|mention| ((mention.channel, mention.seq), mention.how))
            .collect();
        let event = asked.answer_event();
        if reported.len() != found.len() {
            let text = format!("{} received a mention twice: {found:?}", asked.client);
            return Err(Violation::at(event, text));
        }
        let model = Model::new(run, group, asked.client.user(), asked.span());
        check_answer(&messages, &model, &reported).map_err(|text| Violation::at(event, text))?;
    }
    check_incremental(run, &messages, &edits)
}

/// A message with mentions. If an edit has changed them, it counts as sent by that edit.
#[derive(Debug)]
struct Message {
    channel: Channel,
    seq: Seq,
    sender: User,
    key: ClientMessageId,
    /// Its options after all edits.
    options: SimQualities,
    /// It was recalled or deleted.
    gone: bool,
    /// The time of its first request.
    asked_us: u64,
    /// The time by which it certainly existed.
    known_us: u64,
    /// The first attempt stored it within [`PROMPT_US`], so the management shard is assumed to have responded.
    prompt: bool,
}

/// Whether an edge may have regarded a management shard as down, because it elected a leader around that time.
fn is_management_down(run: &Run, at_us: u64) -> bool {
    run.history.events().iter().any(|event| {
        matches!(event.what, What::LeaderChanged { shard, .. } if (1..=SHARDS_PER_PLANE_MAX).contains(&shard.0))
            && event.at_us.abs_diff(at_us) < PROMPT_US
    })
}

/// All stored messages that have mentions.
fn messages(run: &Run, edits: &Edits) -> Result<Vec<Message>, Violation> {
    let mut sends: BTreeMap<_, &Asked> = BTreeMap::new();
    for (key, _, asked) in run.sends() {
        let first = sends.entry(key).or_insert(asked);
        if asked.at_us < first.at_us {
            *first = asked;
        }
    }
    let mut messages = Vec::new();
    for channel in world::channels() {
        let seen = first_seen(run, channel);
        for stored in &log(run, channel)?.entries {
            let (sender, key) = (stored.seen.sender, stored.seen.key);
            let edits = edits.of_message(channel, stored.seen.seq);
            let (options, (at, by)) = as_edited(
                qualities::of(channel, (sender, key)),
                (stored.seen.seq, (sender, key)),
                edits,
            );
            let send = sends.get(&(channel, by.0, by.1));
            if let (1, true, Some(send)) = (stored.shown.kind, mentions(&options), send) {
                let stored_at_once = matches!(send.answer(), Some(Answer::Acked { repeat: false, .. }));
                let known_us = seen.get(&at).map_or(u64::MAX, |(at_us, _)| *at_us);
                messages.push(Message {
                    channel,
                    seq: stored.seen.seq,
                    sender,
                    key,
                    options,
                    gone: stored.shown.hole != 0,
                    asked_us: send.at_us,
                    known_us,
                    prompt: stored_at_once
                        && send.answered_us() - send.at_us < PROMPT_US
                        && !is_management_down(run, send.at_us),
                });
            }
        }
    }
    Ok(messages)
}

/// The entry that set a message's mentions: its seq, sender and idempotency key.
type Source = (Seq, (User, ClientMessageId));

/// Applies edits to a message's mentions, and also returns the last entry that changed them.
fn as_edited(mut options: SimQualities, mut source: Source, edits: &[Edit]) -> (SimQualities, Source) {
    for edit in edits {
        if is_wide(&options) || options.users != edit.users {
            (options.all, options.role, options.crew) = (false, false, false);
            options.users.clone_from(&edit.users);
            source = (edit.seq, (edit.by, edit.key));
        }
    }
    (options, source)
}

fn is_wide(options: &SimQualities) -> bool {
    options.all || options.role || options.crew
}

fn mentions(options: &SimQualities) -> bool {
    is_wide(options) || !options.users.is_empty()
}

/// The earliest and latest time at which a state that still holds can have begun; `u64::MAX` if no request or answer gives such a bound.
#[derive(Debug, Clone, Copy)]
struct Begun {
    earliest_us: u64,
    latest_us: u64,
}

impl Begun {
    const ALWAYS: Self = Self {
        earliest_us: 0,
        latest_us: 0,
    };

    /// The start of the period in which both states hold.
    fn and(self, other: Self) -> Self {
        Self {
            earliest_us: self.earliest_us.max(other.earliest_us),
            latest_us: self.latest_us.max(other.latest_us),
        }
    }

    /// The start of a state that holds at `to_us`, given the operations that begin and end it.
    fn between(
        run: &Run,
        to_us: u64,
        begins: impl Fn(&Asked) -> bool,
        ends: impl Fn(&Asked) -> bool,
    ) -> Self {
        let all = || {
            run.ops
                .values()
                .filter(|asked| asked.may_have_happened() && asked.at_us <= to_us)
        };
        let done = |asked: &&Asked| {
            let answered = matches!(asked.answer(), Some(Answer::Done | Answer::Fenced { .. }));
            answered && asked.answered_us() <= to_us
        };
        let ended_us = all()
            .filter(|asked| ends(asked))
            .filter(done)
            .map(|end| end.at_us);
        let ended_us = ended_us.max().unwrap_or(0);
        let may_hold = all().filter(|asked| begins(asked) && roles::ends_us(asked) >= ended_us);
        let holds = all().filter(|asked| begins(asked)).filter(done).filter(|begin| {
            all()
                .filter(|asked| ends(asked))
                .all(|end| roles::ends_us(end) < begin.at_us)
        });
        Self {
            earliest_us: may_hold
                .map(|begin| begin.at_us.max(ended_us))
                .min()
                .unwrap_or(u64::MAX),
            latest_us: holds.map(Asked::answered_us).min().unwrap_or(u64::MAX),
        }
    }
}

/// A user's membership, role and user group at the time of a query, each with its start.
struct Model {
    group: Group,
    user: User,
    member: Begun,
    role: Begun,
    crew: Begun,
    /// Whether the user may have had access to the private channel, which is evaluated at query time.
    may_enter: bool,
    /// Whether the user certainly had access.
    enters: bool,
}

impl Model {
    fn new(run: &Run, of: Group, whom: User, span: (u64, u64)) -> Self {
        let (access, to_us) = (Access::of(run, whom), span.1);
        let left = |asked: &Asked| match asked.ask {
            Ask::Kick { group, user } => (group, user) == (of, whom),
            Ask::Leave { group } => (group, asked.client.user()) == (of, whom),
            _ => false,
        };
        let assigned = |asked: &Asked, wanted: bool| matches!(asked.ask, Ask::Assign { group, user, has } if (group, user, has) == (of, whom, wanted));
        let joined = |asked: &Asked| asked.ask == Ask::Join { group: of } && asked.client.user() == whom;
        let enlisted = |asked: &Asked| {
            asked.ask
                == Ask::Enlist {
                    group: of,
                    user: whom,
                }
        };
        Self {
            group: of,
            user: whom,
            member: match whom == world::CREATOR {
                true => Begun::ALWAYS,
                false => Begun::between(run, to_us, joined, left),
            },
            role: Begun::between(
                run,
                to_us,
                |asked| assigned(asked, true),
                |asked| assigned(asked, false) || left(asked),
            ),
            crew: Begun::between(run, to_us, enlisted, left),
            may_enter: !access.certainly_not(span),
            enters: access.certainly(span),
        }
    }

    /// The ways in which a message may mention the user, each as its bit of [`Mention::how`] and the time since which it applies.
    fn ways(&self, message: &Message) -> Vec<(u8, Begun)> {
        let options = &message.options;
        let readable = qualities::is_for(message.channel, message.sender, message.key, self.user);
        let is_open = message.channel != PRIVATE || self.may_enter;
        if message.gone || message.sender == self.user || !readable || !is_open {
            return Vec::new();
        }
        let named = options.users.contains(&self.user);
        let ways = [
            (options.all, 1, Begun::ALWAYS),
            (options.role, 2, self.role),
            (options.crew, 4, self.crew),
            (named, 8, Begun::ALWAYS),
        ];
        let ways = ways.into_iter().filter(|(is_set, ..)| *is_set);
        ways.map(|(_, bit, since)| (bit, since.and(self.member)))
            .collect()
    }
}

fn check_answer(
    messages: &[Message],
    model: &Model,
    reported: &BTreeMap<(Channel, Seq), u8>,
) -> Result<(), String> {
    let mut known = 0;
    for message in messages
        .iter()
        .filter(|message| message.channel.group() == model.group)
    {
        let place = (message.channel, message.seq);
        let how = reported.get(&place).copied().unwrap_or(0);
        known += usize::from(how != 0);
        let ways = model.ways(message);
        let may = ways
            .iter()
            .filter(|(_, since)| since.earliest_us <= message.known_us);
        let may = may.fold(0, |bits, (bit, _)| bits | bit);
        let must = ways
            .iter()
            .filter(|(_, since)| message.prompt && since.latest_us < message.asked_us)
            .filter(|_| message.channel != PRIVATE || model.enters);
        let must = must.fold(0, |bits, (bit, _)| bits | bit);
        if how & !may != 0 || must & !how != 0 {
            let user = model.user;
            return Err(format!(
                "{user} got the mention {place:?} as {how:04b}; expected at least {must:04b} and at most {may:04b} for {message:?}"
            ));
        }
    }
    match known == reported.len() {
        true => Ok(()),
        false => Err(format!(
            "{} received a message that has no mentions: {reported:?}",
            model.user
        )),
    }
}

/// The mentions that a device has read incrementally in a group.
#[derive(Debug, Default)]
struct Read<'a> {
    reported: BTreeSet<(Channel, Seq)>,
    /// Whether the last answer reported no more pages, so that the next answer has only new mentions.
    caught_up: bool,
    /// The device's last query, if it confirmed that no mention is left to read.
    last: Option<&'a Asked>,
}

/// Checks the incremental reads, which race with sends, recalls and revocations: no mention comes twice unless an edit has set the
/// message's mentions, and a device that has read to the end after the faults has received all that remain outside the private channel.
fn check_incremental(run: &Run, messages: &[Message], edits: &Edits) -> Result<(), Violation> {
    let mut read: BTreeMap<_, Read<'_>> = BTreeMap::new();
    for asked in run.ops.values() {
        let (Ask::Mentions { group, whole: false }, Some(Answer::Mentioned { found, more })) =
            (asked.ask, asked.answer())
        else {
            continue;
        };
        let read = read.entry((asked.client, group)).or_default();
        read.last = (read.caught_up && !more && found.is_empty()).then_some(asked);
        read.caught_up = !more;
        // An edit can mention a user again.
        let twice = |mention: &&Mention| {
            let reported = !read.reported.insert((mention.channel, mention.seq));
            reported && edits.of_message(mention.channel, mention.seq).is_empty()
        };
        if let Some(mention) = found.iter().find(twice) {
            let text = format!("{} has already received {mention:?}", asked.client);
            return Err(Violation::at(asked.event, text));
        }
    }
    for ((client, group), read) in read {
        let Some(last) = read.last.filter(|last| last.at_us >= run.liveness_us) else {
            continue;
        };
        let model = Model::new(run, group, client.user(), last.span());
        // Skip the private channel: mentions that were passed over while the user had no access are not reported later.
        let open = messages.iter().filter(|message| message.channel != PRIVATE);
        for message in open.filter(|message| message.channel.group() == group) {
            let ways = model.ways(message);
            let must = ways
                .iter()
                .any(|(_, since)| message.prompt && since.latest_us < message.asked_us);
            if must && !read.reported.contains(&(message.channel, message.seq)) {
                let text = format!("{client} has read all mentions and never received {message:?}");
                return Err(Violation::at(last.event, text));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
