//! In any span of time, a limited channel, or a member in slow mode, stores at most burst + rate × time messages, plus one burst for
//! each new leader of the channel's shard.
//!
//! A message is admitted between its first send and its first ack, so it counts for the spans that contain both.

use std::collections::BTreeMap;

use throng_protocol::rate_limit::Kind;
use throng_protocol::sort;

use super::Violation;
use crate::history::{Answer, Ask, User, What};
use crate::net::Us;
use crate::rate_limits::Fixed;
use crate::run::{Key, Run};
use crate::world;

/// The maximum time that a node may take to load a limit that it has applied.
const LOADED_US: Us = 500_000;

/// The maximum delay from a new leader's first ack until the history records that leader.
const NOTICED_US: Us = 100_000;

/// The tolerance for the length of a span, because a leader's clock may be fast by 0.3 % and counts whole milliseconds.
const CLOCK_ERROR_PERCENT: u64 = 1;

/// The times of a stored message's first request and first ack.
#[derive(Clone, Copy)]
struct Admitted {
    sent_us: Us,
    acked_us: Us,
    /// The index of the ack in the history.
    event: usize,
}

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for event in run.history.events() {
        let What::RateLimited(limit) = event.what else {
            continue;
        };
        let elections = elections(run, limit);
        for (member, mut messages) in buckets(run, limit) {
            messages.retain(|message| message.sent_us >= event.at_us + LOADED_US);
            sort::sort_by_key(&mut messages, |message| message.acked_us);
            within(limit, &messages, &elections).map_err(|(event, why)| {
                let from = member.map(|member| format!(" from {member}")).unwrap_or_default();
                Violation::at(event, format!("{} stored{from} {why}; {limit:?}", limit.channel))
            })?;
        }
    }
    Ok(())
}

/// The times at which the channel's shard got a leader.
fn elections(run: &Run, limit: Fixed) -> Vec<Us> {
    let of_channel = run
        .logs
        .copies(limit.channel)
        .next()
        .map(|(replica, _)| replica.shard);
    let events = run.history.events().iter();
    let elected = events
        .filter(|event| matches!(event.what, What::LeaderChanged { shard, .. } if Some(shard) == of_channel));
    elected.map(|event| event.at_us).collect()
}

/// The acked messages of each of a limit's buckets: one per member for slow mode, and otherwise one.
fn buckets(run: &Run, limit: Fixed) -> BTreeMap<Option<User>, Vec<Admitted>> {
    let mut sent: BTreeMap<Key, Us> = BTreeMap::new();
    let mut acked: BTreeMap<Key, (Us, usize)> = BTreeMap::new();
    for (key, _, asked) in run.sends() {
        if !matches!(asked.ask, Ask::Send { channel, .. } if channel == limit.channel) {
            continue;
        }
        sent.entry(key)
            .and_modify(|first| *first = asked.at_us.min(*first))
            .or_insert(asked.at_us);
        if let Some(&(at_us, event, Answer::Acked { .. })) = asked.answers.first() {
            let ack = (at_us, event);
            acked
                .entry(key)
                .and_modify(|first| *first = ack.min(*first))
                .or_insert(ack);
        }
    }
    let mut buckets: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key @ (_, sender, _), (acked_us, event)) in acked {
        let member = (limit.kind == Kind::SlowMode).then_some(sender);
        // The creator has the permission `manage`, and is therefore exempt from slow mode.
        if member != Some(world::CREATOR) {
            let sent_us = sent[&key];
            buckets.entry(member).or_default().push(Admitted {
                sent_us,
                acked_us,
                event,
            });
        }
    }
    buckets
}

/// Checks the limit for every span from one message's send to a message's ack. `messages` must be ordered by their acks.
fn within(limit: Fixed, messages: &[Admitted], elections: &[Us]) -> Result<(), (usize, String)> {
    for from_us in messages.iter().map(|message| message.sent_us) {
        let later = messages.iter().filter(|message| message.sent_us >= from_us);
        for (count, last) in (1..).zip(later) {
            let span = from_us..=last.acked_us + NOTICED_US;
            let leaders = elections.iter().filter(|at_us| span.contains(at_us)).count() as u64;
            let span_us = last.acked_us - from_us;
            let measured_us = span_us + span_us * CLOCK_ERROR_PERCENT / 100;
            let refilled = measured_us * u64::from(limit.rate) / (u64::from(limit.per_seconds) * 1_000_000);
            let most = u64::from(limit.burst) * (1 + leaders) + refilled;
            if count > most {
                let why =
                    format!("{count} messages in {span_us} µs with {leaders} new leaders, more than {most}");
                return Err((last.event, why));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::ShardId;

    use super::super::story::{D0, D1, D2, Story};
    use super::*;
    use crate::history::{Channel, Client, Host};

    /// A story under a limit of one message a second, in which a message of the first member has emptied the bucket.
    fn limited(kind: Kind) -> Story {
        let mut story = Story::new();
        let limit = Fixed {
            channel: Channel(0),
            kind,
            rate: 1,
            per_seconds: 1,
            burst: 1,
        };
        story.event(Host::World, What::RateLimited(limit));
        story.wait(LOADED_US);
        story.sent(D1, 1);
        story
    }

    #[test]
    fn a_further_message_needs_time_or_a_new_leader_of_its_shard() {
        let leader = |shard| What::LeaderChanged {
            shard: ShardId(shard),
            term: 2,
            node: 1,
        };
        for (wait_us, what, is_fine) in [
            (1_000_000, What::Heal, true),
            (900_000, What::Heal, false),
            (0, leader(100), true),
            (0, leader(1), false),
        ] {
            let mut story = limited(Kind::Message);
            story.wait(wait_us);
            story.event(Host::World, what.clone());
            story.sent(D0, 2);
            assert_eq!(story.check_with(check).is_ok(), is_fine, "{wait_us} {what:?}");
        }
    }

    #[test]
    fn slow_mode_counts_each_member_on_all_devices_and_neither_managers_nor_retries() {
        let mut story = limited(Kind::SlowMode);
        story.sent(D2, 1);
        story.sent(Client(5), 2);
        story.sent(D0, 3);
        story.sent(D0, 4);
        assert_eq!(story.check_with(check), Ok(()));
        let mut story = limited(Kind::SlowMode);
        story.sent(D2, 2);
        assert!(story.check_with(check).is_err());
    }
}
