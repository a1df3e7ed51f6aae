//! Each test changes one thing in a passing round, and checks the verdict.

use super::*;
use crate::linearizable::recording::{Head, Led};

const CREATOR: UserIndex = 0;
const ANN: UserIndex = 1;
const BOB: UserIndex = 2;

fn stored(seq: u64) -> Stored {
    Stored {
        seq,
        user: Some(CREATOR),
        key: seq,
        body: seq * 7,
    }
}

fn call(user: UserIndex, from_us: u64, to_us: u64, ask: Ask, answer: Answer) -> Call {
    Call {
        user,
        edge: 0,
        from_us,
        to_us: Some(to_us),
        ask,
        answer,
    }
}

fn send(user: UserIndex, from_us: u64, to_us: u64, key: u64, answer: Answer) -> Call {
    let ask = Ask::Send {
        channel: 0,
        key,
        body: key * 7,
    };
    call(user, from_us, to_us, ask, answer)
}

fn read(user: UserIndex, from_us: u64, to_us: u64, head: u64) -> Call {
    let shown = (1..=head).map(stored).collect();
    call(
        user,
        from_us,
        to_us,
        Ask::Read {
            channel: 0,
            behind: None,
        },
        Answer::Page { head, shown },
    )
}

/// The time of the response to Ann's kick.
const KICKED_US: u64 = 100_100;

/// Ann and Bob join, and Ann reads the log after each message. A leader is killed during a send, and Ann is kicked during a read.
fn recording() -> Recording {
    let join = |user| {
        call(
            user,
            10 * user as u64,
            10 * user as u64 + 5,
            Ask::Join,
            Answer::Done,
        )
    };
    let mut all = vec![join(ANN), join(BOB)];
    let messages = SENDS_MIN.max(READS_MIN) as u64;
    for seq in 1..=messages {
        all.push(send(
            CREATOR,
            seq * 1_000,
            seq * 1_000 + 400,
            seq,
            Answer::Sent { seq },
        ));
        all.push(read(ANN, seq * 1_000 + 500, seq * 1_000 + 900, seq));
    }
    let kicked = Answer::Kicked {
        pending: Vec::new(),
        more: 0,
    };
    all.push(read(ANN, 100_000, 100_050, messages));
    all.push(call(CREATOR, 100_010, KICKED_US, Ask::Kick { user: ANN }, kicked));
    all.push(send(ANN, 101_000, 101_100, 1, Answer::NotMember));
    all.push(read(BOB, 102_000, 102_100, messages));
    Recording {
        head: Head {
            seed: 3,
            users: 3,
            channels: vec!["c".to_owned()],
            stopped: None,
        },
        calls: all,
        kills: vec![Kill {
            node: 2,
            at_us: 7_100,
            gone_us: 7_200,
            led: vec![Led {
                channel: 0,
                term: 3,
                term_after: 4,
            }],
        }],
        faults: Vec::new(),
        logs: vec![(1..=messages).map(stored).collect()],
    }
}

fn last(recording: &mut Recording) -> &mut Call {
    recording.calls.last_mut().expect("the last read")
}

fn verdict(change: impl FnOnce(&mut Recording)) -> RoundVerdict {
    let mut recording = recording();
    change(&mut recording);
    check_round(&recording)
}

fn is_violated(change: impl FnOnce(&mut Recording)) -> bool {
    matches!(verdict(change), RoundVerdict::Violated(_))
}

fn is_faultless(change: impl FnOnce(&mut Recording)) -> bool {
    matches!(verdict(change), RoundVerdict::Faultless(_))
}

#[test]
fn a_linearizable_round_with_the_required_faults_passes() {
    assert_eq!(verdict(|_| {}), RoundVerdict::Linearizable);
    let expected = Faults {
        kills: 1,
        kills_in_flight: 1,
        operations_in_flight: 1,
        kicks: 1,
        kicks_in_flight: 1,
    };
    assert_eq!(faults(&recording()), expected);
}

#[test]
fn a_read_that_misses_an_acked_message_is_a_violation() {
    assert!(is_violated(|recording| {
        let Answer::Page { head, shown } = &mut last(recording).answer else {
            panic!("a page")
        };
        *head -= 1;
        shown.pop();
    }));
}

#[test]
fn a_page_with_a_gap_is_a_violation() {
    assert!(is_violated(|recording| {
        let Answer::Page { shown, .. } = &mut last(recording).answer else {
            panic!("a page")
        };
        shown.remove(4);
    }));
}

#[test]
fn a_send_acked_after_a_kick_is_a_violation_unless_the_fence_was_pending() {
    let acked = |recording: &mut Recording| {
        let log = &mut recording.logs[0];
        let seq = log.len() as u64 + 1;
        log.push(Stored {
            user: Some(ANN),
            ..stored(seq)
        });
        recording.calls.pop();
        *last(recording) = send(ANN, 101_000, 101_100, seq, Answer::Sent { seq });
    };
    assert!(is_violated(acked));
    let pending = |recording: &mut Recording| {
        let kick = recording.calls.iter_mut().find(|call| call.ask.name() == "kick");
        kick.expect("a kick").answer = Answer::Kicked {
            pending: vec!["c".to_owned()],
            more: 0,
        };
        acked(recording);
    };
    assert_eq!(verdict(pending), RoundVerdict::Linearizable);
}

#[test]
fn a_lost_or_altered_message_is_a_violation() {
    assert!(is_violated(|recording| recording.logs[0].truncate(39)));
    assert!(is_violated(|recording| recording.logs[0][4].user = None));
    assert!(is_violated(|recording| recording.logs[0][4].body += 1));
    assert!(is_violated(|recording| recording.logs[0][4].seq += 1));
}

#[test]
fn refusing_a_member_as_not_member_is_a_violation() {
    assert!(is_violated(|recording| last(recording).answer = Answer::NotMember));
}

#[test]
fn a_not_member_response_to_the_kick_of_a_member_is_a_violation() {
    let kick = |recording: &mut Recording, user| {
        *last(recording) = call(CREATOR, 102_000, 102_100, Ask::Kick { user }, Answer::NotMember);
    };
    assert!(is_violated(|recording| kick(recording, BOB)));
    assert_eq!(
        verdict(|recording| kick(recording, ANN)),
        RoundVerdict::Linearizable
    );
}

#[test]
fn an_unexpected_fatal_refusal_is_a_violation() {
    assert!(is_violated(|recording| {
        last(recording).answer = Answer::Refused { code: 301 };
    }));
}

#[test]
fn a_page_must_begin_after_its_anchor_or_end_at_the_head() {
    let of = |behind, from: u64, to: u64| {
        verdict(move |recording| {
            let read = last(recording);
            read.ask = Ask::Read { channel: 0, behind };
            let Answer::Page { shown, .. } = &mut read.answer else {
                panic!("a page")
            };
            *shown = (from..=to).map(stored).collect();
        })
    };
    let end = SENDS_MIN.max(READS_MIN) as u64;
    for (behind, from, to) in [
        (None, 30, end),
        (Some(20), 21, 30),
        (Some(end), 1, 0),
        (Some(0), 1, end),
    ] {
        assert_eq!(
            of(behind, from, to),
            RoundVerdict::Linearizable,
            "{behind:?} {from}"
        );
    }
    for (behind, from, to) in [
        (None, 30, end - 1),
        (None, 1, 0),
        (Some(20), 22, 30),
        (Some(20), 1, 0),
    ] {
        assert!(
            matches!(of(behind, from, to), RoundVerdict::Violated(_)),
            "{behind:?} {from}"
        );
    }
}

#[test]
fn a_slow_operation_may_take_effect_twice() {
    // Ann's join took so long that a retry of it may take effect after the kick.
    let rejoined = |took_us: u64| {
        move |recording: &mut Recording| {
            for call in &mut recording.calls {
                let is_join = call.user == ANN && call.ask == Ask::Join;
                (call.from_us, call.to_us) = if is_join {
                    (0, Some(took_us))
                } else {
                    (call.from_us + took_us, call.to_us.map(|to_us| to_us + took_us))
                };
            }
            for kill in &mut recording.kills {
                (kill.at_us, kill.gone_us) = (kill.at_us + took_us, kill.gone_us + took_us);
            }
            let messages = recording.logs[0].len() as u64;
            let from_us = last(recording).from_us;
            recording.calls.push(read(ANN, from_us, from_us + 100, messages));
        }
    };
    assert!(is_violated(rejoined(RETRIED_US - 1)));
    assert_eq!(verdict(rejoined(RETRIED_US)), RoundVerdict::Linearizable);
}

#[test]
fn a_round_without_the_required_faults_fails() {
    assert!(is_faultless(|recording| recording.kills.clear()));
    assert!(is_faultless(|recording| recording.kills[0].led.clear()));
    // The term did not change, so no election took place.
    assert!(is_faultless(|recording| recording.kills[0].led[0].term_after = 3));
    // Two kills that hit no operation: one falls between operations, and in the other the response arrives before the process exits.
    assert!(is_faultless(|recording| {
        (recording.kills[0].at_us, recording.kills[0].gone_us) = (7_420, 7_480);
    }));
    assert!(is_faultless(|recording| recording.kills[0].gone_us = 7_450));
    assert!(is_faultless(|recording| recording.kills[0].led[0].channel = 1));
    assert!(is_faultless(|recording| {
        recording
            .calls
            .retain(|call| !overlaps(call, 100_000, KICKED_US) || call.ask.name() == "kick");
    }));
    assert!(is_faultless(|recording| {
        recording.head.stopped = Some("a node does not start".to_owned());
    }));
}

#[test]
fn a_round_with_too_few_operations_fails() {
    assert!(is_faultless(|recording| {
        recording
            .calls
            .retain(|call| call.ask.name() != "read" || call.from_us > 90_000);
        recording.calls.push(read(ANN, 99_000, 100_020, SENDS_MIN as u64));
    }));
    assert!(is_faultless(|recording| {
        recording.calls[0].answer = Answer::Unknown {
            text: "it".to_owned(),
        };
    }));
}

#[test]
fn an_exhausted_search_budget_is_inconclusive() {
    let verdict = check_round_within(&recording(), 5);
    assert!(matches!(verdict, RoundVerdict::Unknown(_)), "{verdict:?}");
}

#[test]
fn a_saved_history_gets_the_same_verdict() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("history.jsonl");
    recording().write(&file).expect("written");
    assert_eq!(Recording::read(&file).expect("read"), recording());
    let report = crate::linearizable::judge(&file).expect("checked");
    assert!(report.holds(1), "{report:?}");
    let mut broken = recording();
    last(&mut broken).answer = Answer::NotMember;
    broken.write(&file).expect("written");
    let report = crate::linearizable::judge(&file).expect("checked");
    assert!(!report.holds(1) && report.violated == 1, "{report:?}");
    std::fs::write(&file, b"{}\n").expect("written");
    assert!(crate::linearizable::judge(&file).is_err());
}
