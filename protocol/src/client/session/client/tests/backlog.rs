//! Resubscribing after a long absence.

use super::*;
use crate::model::limits::ABSENCE_ENTRIES_MAX;

/// The smallest backlog that is skipped.
const FAR: u64 = ABSENCE_ENTRIES_MAX + 1;

/// A machine that is subscribing newest-first to channel `a` after (1, 10), and the requests that it has sent.
fn subscribing() -> (ClientMachine, Vec<Message>) {
    let mut machine = machine();
    open(&mut machine, 0);
    machine
        .subscribe_newest_first(0, group(), channel("a"), SubscribeFrom::Position(at(1, 10)))
        .unwrap();
    events(&mut machine);
    let asked = sent(&mut machine);
    (machine, asked)
}

/// A `Subscribed` response for a log that ends at `head`.
fn begun(asked: &Message, position: Position, start: Start, head: u64) -> Subscribed {
    Subscribed {
        head: Seq(head),
        ..subscribed(request_of(asked), position, start)
    }
}

/// The positions of the `Subscribe` requests among `messages`.
fn subscribes(messages: &[Message]) -> Vec<Position> {
    let asked = messages.iter().filter_map(|message| match message {
        Message::Subscribe(subscribe) => Some(subscribe.position),
        _ => None,
    });
    asked.collect()
}

fn resets(events: &[ClientEvent]) -> Vec<(Position, Position)> {
    let resets = events.iter().filter_map(|event| match event {
        ClientEvent::Reset { from, to, .. } => Some((*from, *to)),
        _ => None,
    });
    resets.collect()
}

/// The start of each subscription, from the results of the commands.
fn begins(events: &[ClientEvent]) -> Vec<(Position, Start)> {
    let answers = answers(events).into_iter();
    let begun = answers.map(|(_, outcome)| match outcome {
        Ok(CommandOutput::Subscribed(at)) => (at.position, at.start),
        other => panic!("{other:?}"),
    });
    begun.collect()
}

#[test]
fn a_newest_first_subscription_skips_a_large_backlog() {
    let (mut machine, asked) = subscribing();
    feed(
        &mut machine,
        1,
        begun(&asked[0], at(1, 10), Start::Resumed, 10 + FAR),
    );
    let again = sent(&mut machine);
    assert_eq!(subscribes(&again), [Position::default()]);
    // The old subscription's entries are dropped. Entries after the head may overtake the response.
    feed(&mut machine, 2, deliver(1, 10, &[11, 12]));
    feed(&mut machine, 2, deliver(1, 12 + FAR, &[13 + FAR]));
    assert_eq!(events(&mut machine), []);
    feed(
        &mut machine,
        3,
        begun(&again[0], at(1, 12 + FAR), Start::Head, 12 + FAR),
    );
    let events = events(&mut machine);
    assert_eq!(begins(&events), [(at(1, 12 + FAR), Start::Head)]);
    assert_eq!((resets(&events), emitted(&events)), (vec![], vec![13 + FAR]));
    machine.handle_timeout(3 + GAP_TIMEOUT_MS);
    assert_eq!(sent(&mut machine), [], "the skipped backlog is not a gap");
}

#[test]
fn a_newest_first_subscription_receives_a_backlog_of_up_to_one_page() {
    let (mut machine, asked) = subscribing();
    let head = 10 + ABSENCE_ENTRIES_MAX;
    feed(&mut machine, 1, begun(&asked[0], at(1, 10), Start::Resumed, head));
    feed(&mut machine, 2, deliver(1, 10, &[11]));
    let events = events(&mut machine);
    assert_eq!(begins(&events), [(at(1, 10), Start::Resumed)]);
    assert_eq!((emitted(&events), sent(&mut machine)), (vec![11], vec![]));
}

#[test]
fn a_reconnect_after_a_long_absence_skips_to_the_head_and_emits_a_reset() {
    let (mut machine, asked) = subscribing();
    feed(&mut machine, 1, begun(&asked[0], at(1, 10), Start::Resumed, 10));
    feed(&mut machine, 2, deliver(1, 10, &[11]));
    machine.handle_disconnected(3);
    events(&mut machine);
    open(&mut machine, 4);
    let resume = sent(&mut machine);
    feed(
        &mut machine,
        5,
        begun(&resume[0], at(1, 11), Start::Resumed, 11 + FAR),
    );
    let again = sent(&mut machine);
    assert_eq!(subscribes(&again), [Position::default()]);
    feed(
        &mut machine,
        5,
        Done {
            request: request_of(&resume[0]),
        },
    );
    feed(
        &mut machine,
        6,
        begun(&again[0], at(1, 11 + FAR), Start::Head, 11 + FAR),
    );
    assert_eq!(resets(&events(&mut machine)), [(at(1, 11), at(1, 11 + FAR))]);
    assert_eq!(machine.positions()[0].position, at(1, 11 + FAR));
}

#[test]
fn a_plain_subscription_receives_a_backlog_of_any_size() {
    let mut machine = subscribed_machine(10);
    machine.handle_disconnected(1);
    open(&mut machine, 2);
    let resume = sent(&mut machine);
    feed(
        &mut machine,
        3,
        begun(&resume[0], at(1, 10), Start::Resumed, 10 + FAR),
    );
    feed(&mut machine, 4, deliver(1, 10, &[11]));
    let events = events(&mut machine);
    assert_eq!((resets(&events), emitted(&events)), (vec![], vec![11]));
    assert_eq!(subscribes(&sent(&mut machine)), []);
}

#[test]
fn a_skip_to_the_head_restarts_after_a_disconnect() {
    let (mut machine, asked) = subscribing();
    feed(
        &mut machine,
        1,
        begun(&asked[0], at(1, 10), Start::Resumed, 10 + FAR),
    );
    assert_eq!(subscribes(&sent(&mut machine)), [Position::default()]);
    machine.handle_disconnected(2);
    open(&mut machine, 3);
    let again = sent(&mut machine);
    assert_eq!(subscribes(&again), [at(1, 10)]);
    feed(
        &mut machine,
        4,
        begun(&again[0], at(1, 10), Start::Resumed, 10 + FAR),
    );
    assert_eq!(subscribes(&sent(&mut machine)), [Position::default()]);
}

#[test]
fn a_refused_skip_to_the_head_is_retried_and_cancelling_it_unsubscribes() {
    let (mut machine, asked) = subscribing();
    feed(
        &mut machine,
        1,
        begun(&asked[0], at(1, 10), Start::Resumed, 10 + FAR),
    );
    let again = sent(&mut machine);
    feed(&mut machine, 2, error(request_of(&again[0]), Code::Unavailable));
    machine.handle_timeout(60_000);
    let again = sent(&mut machine);
    assert_eq!(subscribes(&again), [Position::default()]);
    let subscribe = again.iter().find(|asked| matches!(asked, Message::Subscribe(_)));
    feed(
        &mut machine,
        60_001,
        error(request_of(subscribe.unwrap()), Code::Unavailable),
    );
    machine.unsubscribe(60_002, group(), channel("a")).unwrap();
    let left = sent(&mut machine);
    assert!(matches!(&left[..], [Message::Unsubscribe(left)] if left.channel == ChannelNumber(7)));
}

#[test]
fn a_paged_subscription_resumes_after_a_quick_failover_and_otherwise_restarts_at_the_head() {
    let mut machine = machine();
    open(&mut machine, 0);
    let options = message::SubscribeOptions::default();
    machine
        .subscribe_paged(0, (group(), channel("a")), options)
        .unwrap();
    let request = sent(&mut machine);
    feed(&mut machine, 1, begun(&request[0], at(1, 10), Start::Head, 10));
    // The second connection is lost before its response, so the interruption goes on.
    for now_ms in [100, 2_900] {
        machine.handle_disconnected(now_ms);
        open(&mut machine, now_ms);
        assert!(matches!(sent(&mut machine)[..], [Message::Resume(_)]));
    }
    machine.handle_disconnected(3_100);
    open(&mut machine, 3_100);
    let request = sent(&mut machine);
    assert_eq!(subscribes(&request), [Position::default()]);
    feed(
        &mut machine,
        3_101,
        begun(&request[0], at(1, 12), Start::Head, 12),
    );
    assert_eq!(resets(&events(&mut machine)), [(at(1, 10), at(1, 12))]);
}
