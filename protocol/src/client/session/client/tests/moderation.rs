//! Bans, reports, and sends that a pre-send hook reviews.

use super::*;
use crate::frames::message::{
    Ban, CloseReport, Fenced, Kick, ReadReports, Report, ReportReason, UNSENT, Unban,
};
use crate::model::limits::{
    DELETE_MESSAGES_S_MAX, REPORTERS_MAX, REPORTS_CURSOR_BYTES_MAX, SANCTION_REASON_BYTES_MAX,
};

fn ban(user: &str) -> Ban {
    Ban {
        request: UNSENT,
        group: group(),
        user: UserId::new(user).unwrap(),
        until_ms: 0,
        delete_messages_s: DELETE_MESSAGES_S_MAX,
        reason: "r".repeat(SANCTION_REASON_BYTES_MAX),
    }
}

/// The request id and the idempotency key of the one send that has gone out.
#[track_caller]
fn only_send(machine: &mut ClientMachine) -> (RequestId, u64) {
    let out = sends(&sent(machine));
    assert_eq!(out.len(), 1, "{out:?}");
    (out[0].request, out[0].client_message_id.0)
}

#[test]
fn a_send_under_review_is_retried_without_backoff_and_its_rejection_frees_the_channel() {
    // Below the shortest backoff.
    const WAIT_MS: u32 = 20;
    let mut machine = machine();
    open_current(&mut machine, 0);
    let first = send(&mut machine, 0, "a", 1);
    send(&mut machine, 0, "a", 2);
    let mut now_ms = 0;
    for _ in 0..10 {
        let (request, key) = only_send(&mut machine);
        assert_eq!(key, 1);
        let pending = message::Error {
            retry_after_ms: WAIT_MS,
            ..error(request, Code::UnderReview)
        };
        feed(&mut machine, now_ms, pending);
        assert_eq!((machine.refusal(), machine.rate_limits()), (None, Vec::new()));
        now_ms += u64::from(WAIT_MS);
        machine.handle_timeout(now_ms - 1);
        assert_eq!(sends(&sent(&mut machine)), []);
        machine.handle_timeout(now_ms);
    }
    let rejected = error(only_send(&mut machine).0, Code::Rejected);
    feed(&mut machine, now_ms, rejected.clone());
    // Not `RefusedLater`: no attempt was stored.
    let refused = RequestError::Refused(rejected);
    assert_eq!(answers(&events(&mut machine)), [(first, Err(refused))]);
    assert_eq!(only_send(&mut machine).1, 2);
}

#[test]
fn an_unban_waits_for_a_ban_of_the_same_user_that_is_retried_after_a_reconnect() {
    let mut machine = machine();
    open_current(&mut machine, 0);
    let unban = Unban {
        request: UNSENT,
        group: group(),
        user: UserId::new("bob").unwrap(),
    };
    machine.call(0, ban("bob")).unwrap();
    machine.call(0, unban).unwrap();
    machine.call(0, ban("eve")).unwrap();
    machine.handle_disconnected(1);
    open_current(&mut machine, 2);
    let [Message::Ban(bob), Message::Ban(_)] = &sent(&mut machine)[..] else {
        panic!("expected both bans, and no unban");
    };
    let fenced = Fenced {
        request: bob.request,
        version: 1,
        pending: Vec::new(),
        more: 0,
    };
    feed(&mut machine, 3, fenced);
    assert!(matches!(sent(&mut machine)[..], [Message::Unban(_)]));
}

#[test]
fn closing_a_report_waits_for_the_report_of_the_same_message() {
    let mut machine = machine();
    open_current(&mut machine, 0);
    let report = Report {
        request: UNSENT,
        group: group(),
        channel: channel("a"),
        position: at(1, 1),
        reason: ReportReason::Spam,
    };
    machine.call(0, report).unwrap();
    for seq in [1, 2] {
        let close = CloseReport {
            request: UNSENT,
            group: group(),
            channel: channel("a"),
            position: at(1, seq),
        };
        machine.call(0, close).unwrap();
    }
    let out = sent(&mut machine);
    assert!(
        matches!(&out[..], [Message::Report(_), Message::CloseReport(close)] if close.position == at(1, 2))
    );
}

#[test]
fn a_long_deletion_period_reason_filter_or_report_cursor_is_refused_locally() {
    let mut machine = machine();
    let mut long = ban("bob");
    long.delete_messages_s += 1;
    assert!(matches!(machine.call(0, long), Err(CommandError::Count { .. })));
    let mut long = ban("bob");
    long.reason.push('r');
    let Ban {
        request,
        user,
        reason,
        ..
    } = long.clone();
    let kick = Kick {
        request,
        group: group(),
        user,
        reason,
    };
    assert!(matches!(machine.call(0, kick), Err(CommandError::Count { .. })));
    assert!(matches!(machine.call(0, long), Err(CommandError::Count { .. })));
    let read = |bytes: usize| ReadReports {
        request: UNSENT,
        group: group(),
        cursor: "c".repeat(bytes),
        reasons: vec![ReportReason::Spam; REPORTERS_MAX],
        sender: None,
    };
    let mut long = read(0);
    long.reasons.push(ReportReason::Spam);
    assert!(matches!(machine.call(0, long), Err(CommandError::Count { .. })));
    machine.call(0, read(REPORTS_CURSOR_BYTES_MAX)).unwrap();
    let refused = machine.call(0, read(REPORTS_CURSOR_BYTES_MAX + 1));
    assert!(matches!(refused, Err(CommandError::Cursor(_))));
}
