//! Notification settings, devices, activity reports and sign-out.

use super::*;
use crate::frames::message::{RegisterDevice, RemoveDevice, SetQuietHours, UNSENT};
use crate::model::device::{Device, IDLE_AFTER_MS};
use crate::model::notify::QuietHours;

/// The activity reports sent since the last call.
fn reports(machine: &mut ClientMachine) -> Vec<(RequestId, bool)> {
    let report = |message| match message {
        Message::SetActivity(set) => Some((set.request, set.active)),
        _ => None,
    };
    sent(machine).into_iter().filter_map(report).collect()
}

/// Confirms the only report, and returns its state.
fn confirm(machine: &mut ClientMachine, now_ms: u64) -> bool {
    let [(request, active)] = reports(machine)[..] else {
        panic!("expected one report");
    };
    feed(machine, now_ms, Done { request });
    active
}

#[test]
fn only_changes_of_activity_are_sent_and_input_lapses() {
    let mut machine = machine();
    open_current(&mut machine, 0);
    machine.set_active(0, false);
    assert_eq!(reports(&mut machine), []);
    machine.set_active(0, true);
    assert!(confirm(&mut machine, 0));
    machine.set_active(10, true);
    machine.handle_timeout(IDLE_AFTER_MS);
    assert_eq!(reports(&mut machine), []);
    assert_eq!(machine.poll_timeout().unwrap().0, IDLE_AFTER_MS + 10);
    machine.handle_timeout(IDLE_AFTER_MS + 10);
    assert!(!confirm(&mut machine, IDLE_AFTER_MS + 10));
}

#[test]
fn activity_is_sent_again_after_a_reconnect_or_a_refusal() {
    let mut machine = machine();
    machine.set_active(0, true);
    open_current(&mut machine, 0);
    assert!(confirm(&mut machine, 0));
    machine.handle_disconnected(1);
    open_current(&mut machine, 2);
    let (request, active) = reports(&mut machine)[0];
    assert!(active);
    machine.set_active(3, false);
    feed(&mut machine, 3, error(request, Code::Unavailable));
    assert_eq!(reports(&mut machine), []);
    let (at_ms, _) = machine.poll_timeout().unwrap();
    machine.handle_timeout(at_ms);
    assert!(!confirm(&mut machine, at_ms));
}

#[test]
fn an_older_edge_gets_no_activity_report() {
    let mut machine = machine();
    open(&mut machine, 0);
    machine.set_active(0, true);
    assert_eq!(sent(&mut machine), []);
}

fn register(token: &str) -> RegisterDevice {
    RegisterDevice {
        request: UNSENT,
        name: None,
        device: Device::new("fcm", token),
    }
}

#[test]
fn invalid_fields_fail_at_once_and_a_push_token_is_never_printed() {
    let mut machine = machine();
    let refused = machine.call(0, register("secret with spaces")).unwrap_err();
    assert!(refused.to_string().starts_with("token: "), "{refused}");
    machine.call(0, register("secret-0123456789abcdef")).unwrap();
    assert!(!format!("{refused:?} {machine:?}").contains("secret"));
    open_current(&mut machine, 0);
    assert!(!format!("{machine:?}").contains("secret"));
    let hours = Some(QuietHours::daily(0, 24 * 60, "UTC"));
    let refused = machine.call(
        0,
        SetQuietHours {
            request: UNSENT,
            hours,
        },
    );
    assert!(matches!(refused, Err(CommandError::Field { field: "end", .. })));
}

#[test]
fn the_removal_of_a_device_does_not_overtake_its_registration() {
    let mut machine = machine();
    open_current(&mut machine, 0);
    machine.call(0, register("token")).unwrap();
    machine
        .call(
            0,
            RemoveDevice {
                request: UNSENT,
                name: None,
            },
        )
        .unwrap();
    let [Message::RegisterDevice(RegisterDevice { request, .. })] = sent(&mut machine)[..] else {
        panic!("expected only the registration");
    };
    feed(&mut machine, 1, Done { request });
    assert!(matches!(sent(&mut machine)[..], [Message::RemoveDevice(_)]));
}

#[test]
fn a_revoked_token_or_a_suspension_ends_the_session_permanently() {
    for code in [Code::TokenInvalid, Code::Suspended] {
        let mut machine = machine();
        open_current(&mut machine, 0);
        events(&mut machine);
        let revoked = error(0, code);
        feed(&mut machine, 1, revoked.clone());
        let refused = ClientEvent::Disconnect(DisconnectReason::Refused(revoked));
        assert_eq!(events(&mut machine), [refused]);
    }
}
