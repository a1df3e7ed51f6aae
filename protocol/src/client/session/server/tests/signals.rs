//! Signals at the server: the `Signal` request, and the server-only `Signalled` frame.

use super::*;
use crate::frames::message::{Signal, Signalled};

#[test]
fn a_signal_is_a_request_and_is_answered_with_done() {
    let mut session = open();
    let signal = Signal {
        request: 5,
        group: GroupId::new("g").expect("valid"),
        channel: None,
        users: Vec::new(),
        content_type: "typing".into(),
        low: false,
        body: Bytes::new(),
    };
    session.handle_frame(NOW, &frame_of(signal.clone()));
    assert_eq!(
        events(&mut session),
        [ServerEvent::Request(ServerRequest::Signal(signal))]
    );
    session.respond(&Done { request: 5 }.into());
    assert_eq!(sent(&mut session), [Done { request: 5 }.into()]);
}

#[test]
fn signalled_from_a_client_is_out_of_order() {
    let mut session = open();
    let forged = Signalled {
        group: GroupId::new("g").expect("valid"),
        channel: None,
        sender: UserId::new("ann").expect("valid"),
        sender_number: UserNumber(1),
        sent_ms: NOW,
        content_type: String::new(),
        body: Bytes::new(),
    };
    session.handle_frame(NOW, &frame_of(forged));
    assert_closed(&mut session, Code::OutOfOrder);
}
