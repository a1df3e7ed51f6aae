//! Checks a recorded round: each channel's history must be linearizable, and the faults must have hit operations in flight.
//! The recording is its only input.

use std::collections::BTreeMap;

use throng_lin::{ChannelHistory, Entry, Operation, Outcome, STEPS_MAX, Timed, User, Verdict, check_within};

use super::recording::{Answer, Ask, Call, Kill, Recording, Stored, UserIndex};

/// An operation that took this long may have been retried, by its client on another connection or by its edge at another node.
/// An edge waits at least 25 ms before it retries a request that may have been executed.
const RETRIED_US: u64 = 20_000;

/// The minimum number of successful sends per channel in a meaningful round.
const SENDS_MIN: usize = 40;
/// The minimum number of successful reads per channel in a meaningful round.
const READS_MIN: usize = 20;
/// The minimum number of successful joins in the whole round.
const JOINS_MIN: usize = 2;

/// The result of a round. Only `Linearizable` passes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoundVerdict {
    /// Every history is linearizable, and the required faults occurred.
    Linearizable,
    Violated(String),
    /// The search was inconclusive.
    Unknown(String),
    /// The round was aborted, or lacked the required faults or operations.
    Faultless(String),
}

/// Counts of the kills and kicks in a round.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Faults {
    /// Leaders that were killed and replaced.
    pub kills: u64,
    /// Kills while a channel that the node led had operations in flight.
    pub kills_in_flight: u64,
    /// Operations in flight at those kills.
    pub operations_in_flight: u64,
    /// Successful kicks.
    pub kicks: u64,
    /// Kicks whose target had a send or a read in flight.
    pub kicks_in_flight: u64,
}

pub fn faults(recording: &Recording) -> Faults {
    let mut faults = Faults::default();
    for kill in recording.kills.iter().filter(|kill| was_replaced(kill)) {
        let is_affected = |call: &&Call| {
            let channel = call.ask.channel();
            let led = kill.led.iter().any(|led| channel == Some(led.channel));
            led && is_open(call, kill.at_us) && is_open(call, kill.gone_us)
        };
        let open = recording.calls.iter().filter(is_affected).count() as u64;
        faults.kills += 1;
        faults.kills_in_flight += u64::from(open > 0);
        faults.operations_in_flight += open;
    }
    for kick in &recording.calls {
        let (Ask::Kick { user }, Answer::Kicked { .. }, Some(to_us)) = (&kick.ask, &kick.answer, kick.to_us)
        else {
            continue;
        };
        let busy = |call: &Call| {
            call.user == *user && call.ask.channel().is_some() && overlaps(call, kick.from_us, to_us)
        };
        faults.kicks += 1;
        faults.kicks_in_flight += u64::from(recording.calls.iter().any(busy));
    }
    faults
}

/// Whether the killed node led some channel's shard, and each of those shards had a higher term afterwards.
fn was_replaced(kill: &Kill) -> bool {
    !kill.led.is_empty() && kill.led.iter().all(|led| led.term_after > led.term)
}

/// Whether the operation was in flight at `at_us`.
fn is_open(call: &Call, at_us: u64) -> bool {
    overlaps(call, at_us, at_us)
}

fn overlaps(call: &Call, from_us: u64, to_us: u64) -> bool {
    call.from_us <= to_us && call.to_us.is_none_or(|answered| answered >= from_us)
}

pub fn check_round(recording: &Recording) -> RoundVerdict {
    check_round_within(recording, STEPS_MAX)
}

/// `steps` is the search budget per channel.
pub fn check_round_within(recording: &Recording, steps: u64) -> RoundVerdict {
    if let Some(why) = &recording.head.stopped {
        return RoundVerdict::Faultless(format!("the round was aborted: {why}"));
    }
    if let Some(why) = recording.calls.iter().find_map(unexpected_refusal) {
        return RoundVerdict::Violated(why);
    }
    let mut unknown = None;
    for channel in 0..recording.logs.len() {
        let name = &recording.head.channels[channel];
        if let Err(why) = check_contiguous(recording, channel) {
            return RoundVerdict::Violated(format!("{name}: {why}"));
        }
        match check_within(&history(recording, channel), steps) {
            Verdict::Linearizable => {}
            Verdict::Violated(why) => return RoundVerdict::Violated(format!("{name}: {why}")),
            Verdict::Unknown(why) => unknown = Some(format!("{name}: {why}")),
        }
    }
    if let Some(why) = unknown {
        return RoundVerdict::Unknown(why);
    }
    match missing_coverage(recording) {
        Some(why) => RoundVerdict::Faultless(why),
        None => RoundVerdict::Linearizable,
    }
}

/// Describes a fatal refusal other than `not_member`. None is expected: no user is muted, no idempotency key is reused for
/// another message, and the group and its channels exist.
fn unexpected_refusal(call: &Call) -> Option<String> {
    let Answer::Refused { code } = call.answer else {
        return None;
    };
    Some(format!(
        "`{}` of user {} at {} got the fatal error {code}",
        call.ask.name(),
        call.user,
        call.from_us
    ))
}

/// Describes a required fault or number of operations that the round lacks.
fn missing_coverage(recording: &Recording) -> Option<String> {
    let faults = faults(recording);
    if faults.kills_in_flight == 0 {
        return Some("no leader was killed with operations of its channels in flight".to_owned());
    }
    if faults.kicks_in_flight == 0 {
        return Some("no user was kicked with operations in flight".to_owned());
    }
    let done = |kind: &str, channel: Option<usize>| {
        let all = recording.calls.iter().filter(|call| {
            call.ask.name() == kind && call.ask.channel() == channel && call.answer.name() == "done"
        });
        all.count()
    };
    for (channel, name) in recording.head.channels.iter().enumerate() {
        for (kind, least) in [("send", SENDS_MIN), ("read", READS_MIN)] {
            let count = done(kind, Some(channel));
            if count < least {
                return Some(format!(
                    "{name}: {count} operations `{kind}` were done, fewer than {least}"
                ));
            }
        }
    }
    let joins = done("join", None);
    (joins < JOINS_MIN).then(|| format!("{joins} joins were done, fewer than {JOINS_MIN}"))
}

/// Checks that the final log, and every page read from it, has consecutive seqs.
fn check_contiguous(recording: &Recording, channel: usize) -> Result<(), String> {
    let log = &recording.logs[channel];
    if let Some((stored, seq)) = log.iter().zip(1..).find(|(stored, seq)| stored.seq != *seq) {
        return Err(format!("entry {} is at position {seq} of the log", stored.seq));
    }
    for call in &recording.calls {
        let (Ask::Read { channel: of, behind }, Answer::Page { head, shown }) = (&call.ask, &call.answer)
        else {
            continue;
        };
        if *of == channel {
            check_page(*behind, *head, shown)?;
        }
    }
    Ok(())
}

/// Checks that a page has consecutive seqs, and begins right after its anchor or, without an anchor, ends at the head.
fn check_page(behind: Option<u64>, head: u64, shown: &[Stored]) -> Result<(), String> {
    if let Some(hole) = shown.windows(2).find(|pair| pair[0].seq + 1 != pair[1].seq) {
        return Err(format!("a page has {} after {}", hole[1].seq, hole[0].seq));
    }
    let (first, last) = (shown.first(), shown.last());
    let (first, last) = (first.map(|first| first.seq), last.map(|last| last.seq));
    let right = match behind {
        Some(anchor) => first == (anchor < head).then_some(anchor + 1),
        None => last == (head > 0).then_some(head),
    };
    right.then_some(()).ok_or_else(|| {
        format!("a page after {behind:?} of a log that ends at {head} is from {first:?} to {last:?}")
    })
}

/// The history of one channel, with a possible second attempt of each operation that may have been retried.
fn history(recording: &Recording, channel: usize) -> ChannelHistory {
    let mut operations = Vec::new();
    for call in &recording.calls {
        let Some(timed) = timed(call, channel, &recording.head.channels[channel]) else {
            continue;
        };
        let took = call.to_us.map(|to_us| to_us.saturating_sub(call.from_us));
        if call.answer.name() == "unknown" || took.is_none_or(|took| took >= RETRIED_US) {
            operations.extend(timed.again());
        }
        operations.extend(implied_read(&timed));
        operations.push(timed);
    }
    let members = (0..recording.head.users).map(|number| (user(Some(number)), number == 0));
    ChannelHistory {
        log: recording.logs[channel].iter().map(entry).collect(),
        members: members.collect(),
        operations,
    }
}

/// A leave or kick that fails with `not_member` shows that its target was no member, which is modelled as a refused read.
/// The kicker is always a member, so the refusal of a kick is about the target.
fn implied_read(timed: &Timed) -> Option<Timed> {
    let refused = |user: &User| Operation::Read {
        user: Some(*user),
        outcome: Outcome::NotMember,
    };
    let operation = match &timed.operation {
        Operation::Leave {
            user,
            outcome: Outcome::NotMember,
        } => refused(user),
        Operation::Kick {
            user,
            outcome: Outcome::NotMember,
        } => refused(user),
        _ => return None,
    };
    Some(Timed {
        operation,
        ..timed.clone()
    })
}

/// The checker's id for a user. All senders from outside the round share one id.
fn user(number: Option<UserIndex>) -> User {
    User(number.map_or(u64::MAX, |number| number as u64))
}

fn entry(stored: &Stored) -> Entry {
    Entry {
        user: user(stored.user),
        key: stored.key,
        body: stored.body,
    }
}

/// Converts an operation for the checker; `None` for a send or read in another channel.
fn timed(call: &Call, channel: usize, name: &String) -> Option<Timed> {
    let caller = user(Some(call.user));
    let operation = match call.ask {
        Ask::Send {
            channel: to,
            key,
            body,
        } if to == channel => Operation::Send {
            entry: Entry {
                user: caller,
                key,
                body,
            },
            outcome: outcome(call, |answer| match answer {
                Answer::Sent { seq } => Some(*seq),
                _ => None,
            }),
        },
        Ask::Read { channel: of, .. } if of == channel => Operation::Read {
            user: Some(caller),
            outcome: outcome(call, |answer| match answer {
                Answer::Page { head, shown } => {
                    let shown: BTreeMap<u64, Entry> =
                        shown.iter().map(|stored| (stored.seq, entry(stored))).collect();
                    Some((*head, shown))
                }
                _ => None,
            }),
        },
        Ask::Send { .. } | Ask::Read { .. } => return None,
        Ask::Join => Operation::Join {
            user: caller,
            outcome: outcome(call, done),
        },
        Ask::Leave => Operation::Leave {
            user: caller,
            outcome: outcome(call, done),
        },
        Ask::Kick { user: target } => Operation::Kick {
            user: user(Some(target)),
            outcome: outcome(call, |answer| match answer {
                // If the list of pending channels is truncated, this channel may be among the omitted ones.
                Answer::Kicked { pending, more } => Some(*more == 0 && !pending.contains(name)),
                _ => None,
            }),
        },
    };
    Some(Timed {
        start: call.from_us,
        end: call.to_us.unwrap_or(u64::MAX),
        operation,
    })
}

fn done(answer: &Answer) -> Option<()> {
    matches!(answer, Answer::Done).then_some(())
}

fn outcome<T>(call: &Call, done: impl Fn(&Answer) -> Option<T>) -> Outcome<T> {
    match &call.answer {
        Answer::NotMember => Outcome::NotMember,
        Answer::Refused { .. } => Outcome::Refused,
        // A response of the wrong kind counts as an unknown outcome.
        answer => done(answer).map_or(Outcome::Unknown, Outcome::Done),
    }
}

#[cfg(test)]
mod tests;
