//! Subscribing to a channel while its previous subscription is still closing.

use super::*;

#[test]
fn a_queued_subscription_that_timed_out_does_not_start_later() {
    let mut machine = machine();
    open(&mut machine, 0);
    let from = SubscribeFrom::Head;
    machine.subscribe(0, group(), channel("a"), from).unwrap();
    let request = request_of(&sent(&mut machine)[0]);
    feed(&mut machine, 0, subscribed(request, at(1, 10), Start::Head));
    // The edge never answers the `Unsubscribe`, so the next subscription stays queued.
    machine.unsubscribe(0, group(), channel("a")).unwrap();
    let late = machine.subscribe(1, group(), channel("a"), from).unwrap();
    events(&mut machine);
    machine.handle_timeout(120_001);
    let reported = events(&mut machine);
    let failed = reported.iter().any(|event| {
        matches!(event, ClientEvent::Answered { op, outcome: Err(RequestError::Deadline { .. }) } if *op == late)
    });
    assert!(failed, "{reported:?}");
    machine.handle_disconnected(120_002);
    sent(&mut machine);
    open(&mut machine, 120_003);
    let outgoing = sent(&mut machine);
    let asked = outgoing
        .iter()
        .any(|message| matches!(message, Message::Subscribe(_) | Message::Resume(_)));
    assert!(!asked, "the subscription has already failed: {outgoing:?}");
    assert!(machine.positions().is_empty());
    assert!(machine.subscribe(120_004, group(), channel("a"), from).is_ok());
}
