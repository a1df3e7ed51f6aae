//! Compares the recorded pushes with the rules, after the run.

use std::collections::BTreeMap;

use throng_protocol::ids::Ts;
use throng_protocol::push::RoundKind;
use throng_protocol::sort;
use throng_push::PushedMessage;

use super::journal::{Attempt, Journal, Message, Op};
use super::layout::Channel;
use super::{MS, SECOND, World};
use crate::history::What;
use crate::net::Us;
use crate::run::Run;
use crate::scenario::kit::Tallies;

mod forbidden;
mod missed;
mod pace;
mod withdrawn;

/// A push respects everything that was acked this long before: 3 s on a clock that drifts.
const PAGE_AGE: Us = 3_020 * MS;

/// Without faults of nodes, a message is acked within this time, whatever happens to push.
const ACK_MAX: Us = 1_500 * MS;

/// A new leader's worker claims the progress within this time.
const CLAIM_MAX: Us = 3 * SECOND;

/// A push with the message that it shows.
#[derive(Clone, Copy)]
struct Shown<'a> {
    attempt: &'a Attempt,
    pushed: &'a PushedMessage,
    message: &'a Message,
}

/// The pushes by device, [thread](Channel::thread) and kind, each in the order of time.
type Streams<'a> = BTreeMap<(usize, Channel, RoundKind), Vec<Shown<'a>>>;

pub(super) fn run(world: &World, journal: &Journal, run: &Run, tallies: &Tallies) {
    let streams = streams(world, journal, tallies);
    forbidden::check(journal, &streams, tallies);
    missed::check(journal, &world.devices, &streams, tallies);
    pace::check(journal, &streams, tallies);
    withdrawn::check(journal, &streams, tallies);
    for message in &journal.messages {
        let Op { began, acked } = message.sent;
        if !journal.had_faults(began..began + ACK_MAX) {
            let is_prompt = acked <= began + ACK_MAX;
            tallies.check("prompt acks", began, is_prompt, || format!("{message:?}"));
        }
    }
    // Otherwise a worker that restarts without cause would excuse its own repeats.
    for at in &journal.claims {
        let elected = run.history.events().iter().any(|event| {
            let is_management =
                matches!(event.what, What::LeaderChanged { shard, .. } if shard == world.management_shard());
            is_management && event.at_us.abs_diff(*at) <= CLAIM_MAX
        });
        let has_cause = elected || journal.had_faults(*at..*at);
        tallies.check("causes of takeovers", *at, has_cause, || "none".to_owned());
    }
}

fn streams<'a>(world: &World, journal: &'a Journal, tallies: &Tallies) -> Streams<'a> {
    let channels = world.channels.iter();
    let channels: BTreeMap<_, _> = channels
        .map(|(channel, info)| ((&info.group, &info.channel), *channel))
        .collect();
    let stored = |message: &'a Message| Some(((message.draft.channel, message.stored?.0.seq), message));
    let messages: BTreeMap<_, _> = journal.messages.iter().filter_map(stored).collect();
    let mut streams = Streams::new();
    for attempt in &journal.attempts {
        let pushed = attempt.notification.message.as_ref();
        let channel = pushed.and_then(|pushed| channels.get(&(&pushed.group, &pushed.channel)).copied());
        let shown = pushed.zip(channel).and_then(|(pushed, channel)| {
            let message = *messages.get(&(channel, pushed.position.seq))?;
            Some(Shown {
                attempt,
                pushed,
                message,
            })
        });

        tallies.check("known messages", attempt.at, shown.is_some(), || {
            format!("{attempt:?}")
        });
        if let Some(shown) = shown {
            let thread = shown.message.draft.channel.thread();
            let key = (attempt.device.index, thread, attempt.notification.kind);
            streams.entry(key).or_default().push(shown);
        }
    }
    for stream in streams.values_mut() {
        sort::sort_by_key(stream, |shown| shown.attempt.at);
    }
    streams
}

impl Shown<'_> {
    fn describe(&self) -> String {
        format!("{:?} of {:?}", self.attempt, self.message)
    }
}

/// A notification shows the greatest of its messages in this order: mentions first, then by time.
fn rank(is_mention: bool, message: &Message) -> (bool, Option<Ts>) {
    (is_mention, message.stored.map(|(_, ts)| ts))
}
