//! A signal reaches only its intended recipients, at most once per session and within a bounded time. It is never invented or stored, and a
//! user who was kicked before it neither sends nor receives it.

use std::collections::{BTreeMap, BTreeSet};

use super::Violation;
use super::fences::{departures, joins};
use crate::history::{Answer, Ask, BodyHash, Channel, Client, Group, Host, Op, User, What};
use crate::run::{Asked, Run};
use crate::{qualities, world};

/// The maximum latency of a signal. The sender's edge tries to forward it for 1.5 s, and it waits up to 2 s each at the core and at the
/// recipient's edge. In addition, a connection between nodes may hang for 5 s before it times out, and the client may stop reading.
const LATENCY_MAX_US: u64 = 12_000_000;

/// The assumed maximum time until an edge learns of an unsubscribe: 1.5 s for a client's pause, and about 5 s for a hanging connection.
const LEAVING_US: u64 = 7_000_000;

/// A signal as a client received it.
#[derive(Debug, Clone, Copy)]
struct Received {
    event: usize,
    at_us: u64,
    client: Client,
    group: Option<Group>,
    channel: Option<Channel>,
    sender: Option<User>,
    connection: u32,
}

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let (mut known, mut sessions) = (BTreeSet::new(), BTreeMap::new());
    // `from` holds the number of the connection on which each signal was sent.
    let mut from: BTreeMap<Op, u32> = BTreeMap::new();
    for (event, at) in run.history.events().iter().enumerate() {
        let Host::Client(client) = at.host else { continue };
        match at.what {
            What::Connected { connection, .. } => {
                sessions.insert(client, connection);
            }
            What::Crash => {
                // Connection numbers restart after a crash.
                known.retain(|(of, _, _)| *of != client);
            }
            What::Asked(op, Ask::Signal { .. }) => {
                from.insert(op, sessions.get(&client).copied().unwrap_or_default());
            }
            What::Heard {
                op,
                group,
                channel,
                sender,
                connection,
            } => {
                let received = Received {
                    event,
                    at_us: at.at_us,
                    client,
                    group,
                    channel,
                    sender,
                    connection,
                };
                let asked = op.and_then(|op| run.ops.get(&op));
                let Some(asked) = asked else {
                    return Err(Violation::at(
                        event,
                        format!("{client} received a signal that no client sent: {received:?}"),
                    ));
                };
                check_receipt(run, asked, &received, from.get(&asked.op).copied()).map_err(|why| {
                    let text = format!("{client} received {asked:?} as {received:?}: {why}");
                    Violation::at(event, text)
                })?;
                if !known.insert((client, connection, asked.op)) {
                    let text = format!(
                        "{client} received {:?} twice over connection {connection}",
                        asked.ask
                    );
                    return Err(Violation::at(event, text));
                }
            }
            _ => {}
        }
    }
    check_senders(run)?;
    check_not_stored(run)
}

fn check_receipt(
    run: &Run,
    asked: &Asked,
    received: &Received,
    from: Option<u32>,
) -> Result<(), &'static str> {
    let Ask::Signal {
        group, channel, to, ..
    } = asked.ask
    else {
        return Err("that operation is not a signal");
    };
    let recipient = received.client.user();
    if (received.group, received.channel, received.sender)
        != (Some(group), channel, Some(asked.client.user()))
    {
        return Err("its group, channel or sender differs");
    }
    if to.is_some_and(|user| user != recipient) {
        return Err("it is for another user");
    }
    if received.client == asked.client
        && from == Some(received.connection)
        && asked.at_us > started_us(run, received)
    {
        return Err("it sent this itself");
    }
    if received.at_us > asked.at_us + LATENCY_MAX_US {
        return Err("it comes far too late");
    }
    // A signal to one user without a channel needs no subscription, only membership.
    match (to, channel) {
        (Some(_), None) if is_out(run, group, recipient, (asked.at_us, received.at_us)) => {
            return Err("the user was no member");
        }
        (Some(_), None) => {}
        _ if !follows(run, (group, channel), (asked, received)) => {
            return Err("it has no matching subscription");
        }
        _ => {}
    }
    match out_since(run, group, recipient, received.at_us) {
        Some(since_us) if since_us < asked.at_us => Err("the user had been removed before"),
        _ => Ok(()),
    }
}

/// Whether the recipient may have had a matching subscription while the signal was in transit: to the signal's channel or, for a signal to
/// the whole group, to any channel of the group.
fn follows(
    run: &Run,
    (group, channel): (Group, Option<Channel>),
    (asked, received): (&Asked, &Received),
) -> bool {
    let of = |followed: Channel| match channel {
        Some(channel) => followed == channel,
        None => followed.group() == group,
    };
    let then = |asked_us: u64, ended_us: u64| {
        asked_us <= received.at_us && ended_us.saturating_add(LEAVING_US) >= asked.at_us
    };
    let stretches = run.stretches.iter().chain(&run.retained).chain(&run.fleeting);
    let listed = stretches.into_iter().any(|stretch| {
        stretch.client == received.client && of(stretch.channel) && then(stretch.asked_us, stretch.ended_us)
    });
    // A subscription that the client abandoned may still have started at its edge.
    let given_up = |ask: &Asked| match (ask.ask, ask.answer()) {
        (Ask::Subscribe { channel, .. }, None | Some(Answer::Refused { code: 0, .. })) => of(channel),
        _ => false,
    };
    listed
        || run
            .ops
            .values()
            .any(|ask| ask.client == received.client && given_up(ask) && then(ask.at_us, ask.answered_us()))
}

/// Whether a user was certainly not a member throughout a span: they never joined, or a departure completed before the span and no join can
/// have taken effect after it. The creator is always a member.
fn is_out(run: &Run, group: Group, user: User, (from_us, to_us): (u64, u64)) -> bool {
    let joined_us = joins(run, group, user)
        .filter(|join| join.at_us <= to_us)
        .map(Asked::ends_us)
        .max();
    let ended =
        |end: &&Asked| end.answered_us() < from_us && !matches!(end.answer(), Some(Answer::Refused { .. }));
    let ended_us = departures(run, group, user)
        .filter(ended)
        .map(|end| end.at_us)
        .max();
    user != world::CREATOR
        && joined_us.is_none_or(|joined_us| ended_us.is_some_and(|ended_us| joined_us < ended_us))
}

/// The time of the client's last crash before it received the signal; 0 if there was none.
fn started_us(run: &Run, received: &Received) -> u64 {
    let events = run.history.events()[..received.event].iter().rev();
    let mut crashes =
        events.filter(|event| event.host == Host::Client(received.client) && event.what == What::Crash);
    crashes.next().map_or(0, |crash| crash.at_us)
}

/// The time since which a user has certainly been out of a group at `at_us`: the answer to a kick that reached all shards, unless a join
/// may have taken effect after it.
fn out_since(run: &Run, group: Group, user: User, at_us: u64) -> Option<u64> {
    let kicks = run.ops.values().filter(|asked| {
        asked.ask == Ask::Kick { group, user } && asked.is_fenced_everywhere() && asked.answered_us() < at_us
    });
    let joins: Vec<&Asked> = joins(run, group, user)
        .filter(|join| join.at_us <= at_us)
        .collect();
    let lasting = kicks.filter(|kick| joins.iter().all(|join| join.ends_us() < kick.at_us));
    lasting.map(Asked::answered_us).min()
}

/// A kicked user's signals are not accepted.
fn check_senders(run: &Run) -> Result<(), Violation> {
    for asked in run.ops.values() {
        let Ask::Signal { group, .. } = asked.ask else {
            continue;
        };
        let (user, at_us) = (asked.client.user(), asked.answered_us());
        let out = out_since(run, group, user, at_us).is_some_and(|since_us| since_us < asked.at_us);
        if out && asked.answer() == Some(&Answer::Done) {
            let text = format!("{} was removed and still signals: {asked:?}", asked.client);
            return Err(Violation::at(asked.event, text));
        }
    }
    Ok(())
}

/// No signal is stored in a log or received as an entry.
fn check_not_stored(run: &Run) -> Result<(), Violation> {
    let signals: BTreeSet<u64> = run
        .ops
        .values()
        .filter(|asked| matches!(asked.ask, Ask::Signal { .. }))
        .map(|asked| BodyHash::of(&qualities::signal_body(asked.op)).0)
        .collect();
    if let Some(sighting) = run
        .sightings()
        .find(|sighting| signals.contains(&sighting.entry.hash.0))
    {
        let text = format!(
            "{} was shown a signal as entry {:?}",
            sighting.client, sighting.entry
        );
        return Err(Violation::at(sighting.event, text));
    }
    for channel in world::channels() {
        for (replica, log) in run.logs.copies(channel) {
            let stored = log
                .entries
                .iter()
                .find(|stored| signals.contains(&stored.seen.hash.0));
            if let Some(stored) = stored {
                let text = format!(
                    "node {} has stored a signal in {channel}: {:?}",
                    replica.node, stored.seen
                );
                return Err(Violation::in_logs(text));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D0, D1, D2, Story, keyed};
    use super::*;
    use crate::history::{From, Start};
    use throng_protocol::ids::ClientMessageId;

    const GROUP: Group = Group(0);

    fn signal(to: Option<User>) -> Ask {
        Ask::Signal {
            group: GROUP,
            channel: Some(C0),
            to,
            low: false,
        }
    }

    /// A story in which the creator sends a signal while a client of user 1 is subscribed to the channel.
    fn sent(to: Option<User>) -> (Story, Op) {
        let mut story = Story::new();
        story.join(D1);
        story.subscribed(D1, 1, From::Head, (Start::Head, 0));
        let op = story.ask(D0, signal(to));
        story.answer(D0, op, Answer::Done);
        (story, op)
    }

    fn receives(story: &mut Story, client: Client, op: Option<Op>, connection: u32) {
        let what = What::Heard {
            op,
            group: Some(GROUP),
            channel: Some(C0),
            sender: Some(world::CREATOR),
            connection,
        };
        story.event(Host::Client(client), what);
    }

    fn is_fine(to: Option<User>, play: impl Fn(&mut Story, Op)) -> bool {
        let (mut story, op) = sent(to);
        play(&mut story, op);
        story.check_with(check).is_ok()
    }

    #[test]
    fn a_signal_may_reach_only_its_recipients_and_once_per_session() {
        assert!(is_fine(None, |story, op| receives(story, D1, Some(op), 1)));
        assert!(is_fine(Some(D1.user()), |story, op| receives(
            story,
            D1,
            Some(op),
            1
        )));
        assert!(!is_fine(Some(User(3)), |story, op| receives(
            story,
            D1,
            Some(op),
            1
        )));
        for (again, fine) in [(1, false), (2, true)] {
            let received = is_fine(None, |story, op| {
                receives(story, D1, Some(op), 1);
                receives(story, D1, Some(op), again);
            });
            assert_eq!(received, fine, "{again}");
        }
    }

    #[test]
    fn invented_echoed_and_unsubscribed_signals_are_violations() {
        assert!(!is_fine(None, |story, _| receives(story, D1, None, 1)));
        assert!(!is_fine(None, |story, _| receives(story, D1, Some(Op(99)), 1)));
        assert!(!is_fine(None, |story, op| receives(story, D2, Some(op), 1)));
        let itself = |story: &mut Story, op| {
            story.subscribed(D0, 2, From::Head, (Start::Head, 0));
            receives(story, D0, Some(op), 0);
        };
        assert!(!is_fine(None, itself));
    }

    #[test]
    fn a_signal_to_one_user_needs_membership_but_no_subscription() {
        for (joins, kicked, fine) in [(true, false, true), (false, false, false), (true, true, false)] {
            let mut story = Story::new();
            if joins {
                story.join(D1);
            }
            if kicked {
                story.kicked(D1.user(), 3);
            }
            let ask = Ask::Signal {
                group: GROUP,
                channel: None,
                to: Some(D1.user()),
                low: false,
            };
            let op = story.ask(D0, ask);
            let what = What::Heard {
                op: Some(op),
                group: Some(GROUP),
                channel: None,
                sender: Some(world::CREATOR),
                connection: 1,
            };
            story.event(Host::Client(D1), what);
            assert_eq!(story.check_with(check).is_ok(), fine, "{joins} {kicked}");
        }
    }

    #[test]
    fn a_kicked_user_must_neither_receive_nor_send_signals() {
        for (back, fine) in [(false, false), (true, true)] {
            let mut story = Story::new();
            story.join(D1);
            story.subscribed(D1, 1, From::Head, (Start::Head, 0));
            story.kicked(D1.user(), 3);
            if back {
                story.join(D1);
            }
            let op = story.ask(D0, signal(None));
            receives(&mut story, D1, Some(op), 1);
            assert_eq!(story.check_with(check).is_ok(), fine, "{back}");
            let mut sends = Story::new();
            sends.kicked(D1.user(), 3);
            if back {
                sends.join(D1);
            }
            let op = sends.ask(D1, signal(None));
            sends.answer(D1, op, Answer::Done);
            assert_eq!(sends.check_with(check).is_ok(), fine, "{back}");
        }
    }

    #[test]
    fn a_signal_that_is_stored_is_a_violation() {
        let (mut story, op) = sent(None);
        let mut entry = keyed(world::CREATOR, 1, 0);
        entry.hash = BodyHash::of(&qualities::signal_body(op));
        entry.key = ClientMessageId(0);
        story.logged(&[entry]);
        assert!(story.check_with(check).is_err());
    }
}
