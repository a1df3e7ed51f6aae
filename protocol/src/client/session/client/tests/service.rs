//! Retries when the edge becomes available again.

use super::*;
use crate::frames::message::Service;

fn service(serves: bool) -> Service {
    Service {
        serves,
        reason: String::new(),
        edges: Vec::new(),
    }
}

/// Issues 40 sends and refuses each until its backoff is at least a second. Returns the current time.
fn refused(machine: &mut ClientMachine) -> u64 {
    for id in 0..40 {
        send(machine, 0, &format!("c{id}"), id);
    }
    let mut now_ms = 0;
    for _ in 0..6 {
        let tried = sends(&sent(machine));
        assert_eq!(tried.len(), 40);
        for send in tried {
            feed(
                machine,
                now_ms,
                message::Error::new(send.request, Code::Unavailable, ""),
            );
        }
        now_ms += 2_000;
        machine.handle_timeout(now_ms);
    }
    for send in sends(&sent(machine)) {
        feed(
            machine,
            now_ms,
            message::Error::new(send.request, Code::Unavailable, ""),
        );
    }
    now_ms
}

#[test]
fn retries_are_brought_forward_with_jitter_when_the_edge_is_available_again() {
    let mut machine = machine();
    open(&mut machine, 0);
    let now_ms = refused(&mut machine);
    machine.handle_timeout(now_ms + 900);
    assert_eq!(sends(&sent(&mut machine)).len(), 0, "they wait for longer");
    feed(&mut machine, now_ms + 900, service(true));
    let by = |machine: &mut ClientMachine, after_ms: u64| {
        machine.handle_timeout(now_ms + 900 + after_ms);
        sends(&sent(machine)).len()
    };
    let thirds = [33, 66, 100].map(|after_ms| by(&mut machine, after_ms));
    assert_eq!(thirds.iter().sum::<usize>(), 40);
    assert!(thirds.iter().all(|third| *third >= 5), "{thirds:?}");
}

#[test]
fn backoff_is_reset_when_the_edge_is_available_again() {
    let mut machine = machine();
    open(&mut machine, 0);
    let now_ms = refused(&mut machine);
    feed(&mut machine, now_ms, service(true));
    machine.handle_timeout(now_ms + 100);
    for send in sends(&sent(&mut machine)) {
        feed(
            &mut machine,
            now_ms + 100,
            message::Error::new(send.request, Code::Unavailable, ""),
        );
    }
    machine.handle_timeout(now_ms + 200);
    assert_eq!(sends(&sent(&mut machine)).len(), 40);
}

#[test]
fn retries_are_brought_forward_on_a_new_connection() {
    let mut machine = machine();
    open(&mut machine, 0);
    let now_ms = refused(&mut machine);
    machine.handle_disconnected(now_ms);
    open(&mut machine, now_ms);
    machine.handle_timeout(now_ms + 300);
    assert_eq!(sends(&sent(&mut machine)).len(), 40);
}

#[test]
fn subscription_retries_are_brought_forward_too() {
    let mut machine = machine();
    open(&mut machine, 0);
    machine
        .subscribe(0, group(), channel("a"), SubscribeFrom::Head)
        .unwrap();
    let mut now_ms = 0;
    for _ in 0..6 {
        let asked = sent(&mut machine);
        let [Message::Subscribe(subscribe)] = &asked[..] else {
            panic!("{asked:?}");
        };
        let refusal = message::Error::new(subscribe.request, Code::Unavailable, "");
        feed(&mut machine, now_ms, refusal);
        machine.handle_timeout(now_ms + 2_000);
        now_ms += 2_000;
    }
    let request = match &sent(&mut machine)[..] {
        [Message::Subscribe(subscribe)] => subscribe.request,
        other => panic!("{other:?}"),
    };
    feed(
        &mut machine,
        now_ms,
        message::Error::new(request, Code::Unavailable, ""),
    );
    feed(&mut machine, now_ms, service(true));
    machine.handle_timeout(now_ms + 300);
    assert!(matches!(&sent(&mut machine)[..], [Message::Subscribe(_)]));
}

#[test]
fn an_edge_that_does_not_serve_brings_no_retry_forward() {
    let mut machine = machine();
    open(&mut machine, 0);
    let now_ms = refused(&mut machine);
    feed(&mut machine, now_ms, service(false));
    machine.handle_timeout(now_ms + 900);
    assert_eq!(sends(&sent(&mut machine)).len(), 0);
    machine.handle_timeout(now_ms + 2_000);
    assert_eq!(sends(&sent(&mut machine)).len(), 40);
}
