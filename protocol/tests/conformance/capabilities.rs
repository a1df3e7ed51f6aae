//! Capability negotiation: its vectors, and its rules for both sides.

use serde_json::{Value as Json, json};
use throng_protocol::code::Code;
use throng_protocol::limits::CAPABILITIES_MAX;
use throng_protocol::message::{Authenticate, Capabilities, FindMembers, HelloOk, Message, UNSENT};
use throng_protocol::session::client::{ClientEvent, OpId, RequestError};
use throng_protocol::session::server::ServerSession;

use super::malformed::{Malformed, field};
use super::raw::Value;
use super::samples::{Sample, group};
use super::support::{Client, authenticate, drain_frames, frame_of, hello, welcome};

pub fn samples() -> Vec<Sample> {
    let listed = |requests| Capabilities { requests }.into();
    let authenticate = Authenticate {
        capabilities: true,
        ..authenticate()
    };
    vec![
        ("authenticate_with_capabilities", authenticate.into()),
        (
            "capabilities",
            listed(vec![68, 70, 71, 73, 74, 76, 78, 80, 81, 82, 83, 85, 86]),
        ),
        ("capabilities_of_a_later_release", listed(vec![68, 127, 300])),
        ("no_capabilities", listed(Vec::new())),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    match message {
        Message::Capabilities(m) => Some(json!({"requests": m.requests})),
        _ => None,
    }
}

pub fn malformed() -> Vec<Malformed> {
    let many = Value::Numbers(vec![68; CAPABILITIES_MAX + 1]);
    vec![field("capabilities_257", 67, 0, &vec![(0, many)])]
}

/// The edge's frames after `HelloOk`.
fn opening(capabilities: bool) -> Vec<Message> {
    let mut session = ServerSession::new(0, "edge");
    session.handle_frame(0, &frame_of(hello()));
    drain_frames(&mut session);
    let authenticate = Authenticate {
        capabilities,
        ..authenticate()
    };
    session.handle_frame(0, &frame_of(authenticate));
    session.authenticated(0, welcome());
    drain_frames(&mut session)
}

/// Opens a session at an edge with these capabilities; `None` for an edge that does not know the frame.
pub fn connect(client: &mut Client, capabilities: Option<Capabilities>) {
    client.machine.handle_connected(0);
    client.machine.authenticate("token".to_owned());
    assert!(matches!(&client.transmitted()[..], [_, Message::Authenticate(sent)] if sent.capabilities));
    let hello = HelloOk {
        version: 1,
        edge: "edge".to_owned(),
        server_time_ms: 0,
    };
    client.feed(0, hello);
    if let Some(capabilities) = capabilities {
        client.feed(0, capabilities);
    }
    client.feed(0, welcome());
}

fn count_members(client: &mut Client) -> OpId {
    let find = FindMembers {
        request: UNSENT,
        group: group(),
        users: Vec::new(),
    };
    client.machine.call(0, find).expect("taken")
}

#[test]
fn an_edge_lists_its_newer_requests_directly_before_welcome() {
    let requests = vec![
        68, 70, 71, 73, 74, 76, 78, 80, 81, 82, 83, 85, 86, 89, 92, 95, 97, 98, 101, 102, 104, 105, 107, 108,
        109, 111, 113, 116, 117, 118, 121, 129, 131, 133, 135, 136, 139, 140, 141, 143, 144, 145, 147, 148,
        150, 151,
    ];
    assert_eq!(
        opening(true),
        [Capabilities { requests }.into(), welcome().into()]
    );
}

#[test]
fn a_client_that_has_not_requested_capabilities_gets_none() {
    assert_eq!(opening(false), [welcome().into()]);
}

#[test]
fn a_listed_request_waits_for_the_session_and_is_sent() {
    let mut client = Client::new();
    count_members(&mut client);
    connect(&mut client, Some(Capabilities::all()));
    assert!(matches!(&client.transmitted()[..], [Message::FindMembers(_)]));
}

#[test]
fn an_unlisted_request_fails_at_once_without_being_sent() {
    for capabilities in [None, Some(Capabilities { requests: vec![68] })] {
        let mut client = Client::new();
        connect(&mut client, capabilities);
        let op = count_members(&mut client);
        let answers = client.answers();
        let [(answered, Err(RequestError::Refused(error)))] = &answers[..] else {
            panic!("{answers:?}");
        };
        assert_eq!((*answered, error.known_code()), (op, Some(Code::NotSupported)));
        client.send(0, 1);
        assert!(matches!(&client.transmitted()[..], [Message::Send(_)]));
    }
}

#[test]
fn capabilities_end_with_their_connection() {
    let mut client = Client::new();
    connect(&mut client, Some(Capabilities::all()));
    count_members(&mut client);
    client.machine.handle_disconnected(0);
    connect(&mut client, None);
    assert_eq!(client.transmitted(), []);
    let answers = client.answers();
    let [(_, Err(RequestError::RefusedLater(error)))] = &answers[..] else {
        panic!("{answers:?}");
    };
    assert_eq!(error.known_code(), Some(Code::NotSupported));
}

#[test]
fn capabilities_after_welcome_are_out_of_order() {
    let mut client = Client::open(0, welcome());
    client.feed(0, Capabilities::all());
    assert!(matches!(&client.events()[..], [ClientEvent::Disconnect(_)]));
}
