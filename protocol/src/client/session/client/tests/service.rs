//! Retries while the edge is unavailable or overloaded, and when it becomes available again.

use super::*;
use crate::frames::message::Service;

fn service(serves: bool) -> Service {
    Service {
        serves,
        reason: String::new(),
        edges: Vec::new(),
    }
}

fn delayed(request: RequestId, code: Code, retry_after_ms: u32) -> message::Error {
    message::Error {
        retry_after_ms,
        ..error(request, code)
    }
}

/// Issues 40 sends and refuses each until its backoff is at its maximum, last with a wait of a second. Returns the current time.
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
        feed(machine, now_ms, delayed(send.request, Code::Unavailable, 1_000));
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

/// Asserts that the next frame is sent at `at_ms`, and returns it.
fn sent_at(machine: &mut ClientMachine, at_ms: u64) -> Message {
    machine.handle_timeout(at_ms - 1);
    assert_eq!(sent(machine), []);
    machine.handle_timeout(at_ms);
    sent(machine).remove(0)
}

#[test]
fn the_backoff_has_full_jitter() {
    let mut jitter = Jitter::new(1);
    let mut quarters = [0; 4];
    for _ in 0..400 {
        quarters[usize::try_from(jitter.wait_ms(9) - 1).unwrap() / 500] += 1;
    }
    assert!(quarters.iter().all(|quarter| *quarter > 70), "{quarters:?}");
}

#[test]
fn the_wait_after_overloaded_survives_a_notice_and_a_new_connection() {
    let mut machine = machine();
    open(&mut machine, 0);
    send(&mut machine, 0, "a", 1);
    let request = request_of(&sent(&mut machine)[0]);
    feed(&mut machine, 0, delayed(request, Code::Overloaded, 20_000));
    feed(&mut machine, 1, service(true));
    machine.handle_disconnected(2);
    open(&mut machine, 3);
    assert!(matches!(sent_at(&mut machine, 20_000), Message::Send(_)));
}

#[test]
fn the_wait_after_overloaded_delays_the_repeat_of_a_command_that_has_timed_out() {
    let commands: [fn(&mut ClientMachine, u64, GroupId) -> _; 2] =
        [ClientMachine::join, |machine, now_ms, group| {
            machine.subscribe(now_ms, group, channel("a"), SubscribeFrom::Head)
        }];
    for command in commands {
        let mut machine = machine();
        machine.config.request_deadline_ms = 15_000;
        open(&mut machine, 0);
        command(&mut machine, 0, group()).unwrap();
        let first = sent(&mut machine).remove(0);
        feed(
            &mut machine,
            0,
            delayed(request_of(&first), Code::Overloaded, 20_000),
        );
        machine.handle_timeout(15_000);
        assert_eq!(answers(&events(&mut machine)).len(), 1);
        command(&mut machine, 15_000, group()).unwrap();
        command(&mut machine, 19_999, GroupId::new("other").unwrap()).unwrap();
        assert_eq!(sent(&mut machine).len(), 1, "another group does not wait");
        assert_eq!(sent_at(&mut machine, 20_000).kind(), first.kind());
    }
}

#[test]
fn a_channel_that_a_resume_has_refused_waits_for_the_retry_delay() {
    let mut machine = subscribed_machine(5);
    machine.handle_disconnected(0);
    open(&mut machine, 0);
    let request = request_of(&sent(&mut machine)[0]);
    feed(&mut machine, 0, delayed(request, Code::Overloaded, 20_000));
    feed(&mut machine, 0, Done { request });
    assert!(matches!(sent_at(&mut machine, 20_000), Message::Subscribe(_)));
}
