//! The edge's rules of SPEC.md that the unit tests of `ServerSession` do not cover individually.

use bytes::{BufMut, Bytes, BytesMut};
use throng_protocol::code::Code;
use throng_protocol::frame;
use throng_protocol::ids::{ChannelNumber, DeviceId, Ts};
use throng_protocol::limits::{
    FRAME_BYTES_MAX, IDLE_TIMEOUT_MS, REQUESTS_IN_FLIGHT_MAX, RESUME_POSITIONS_MAX,
};
use throng_protocol::message::{
    ClientAck, Done, Error, Hello, Join, Message, Ping, Place, Resume, Start, Welcome,
};
use throng_protocol::session::server::{ServerEvent, ServerSession};

use super::raw::{Value, framed, text};
use super::samples::{channel, group};
use super::support::{
    at, authenticate, drain_events, drain_frames, frame_of, hello, open_server, subscribed, welcome,
};

fn places(count: usize) -> Vec<Place> {
    vec![
        Place {
            group: group(),
            channel: channel(),
            position: at(1, 1),
            ts: Ts(0),
        };
        count
    ]
}

fn only_error(session: &mut ServerSession) -> Error {
    match drain_frames(session).as_slice() {
        [Message::Error(error)] => error.clone(),
        other => panic!("expected one error, not {other:?}"),
    }
}

#[test]
fn the_largest_payload_is_accepted_and_one_more_byte_fails_at_the_header() {
    let mut header = BytesMut::new();
    frame::encode_header(100, FRAME_BYTES_MAX, &mut header);
    let mut whole = header.clone();
    assert_eq!(
        frame::decode(&mut header),
        Ok(None),
        "the payload is still to come"
    );
    whole.put_bytes(0, FRAME_BYTES_MAX);
    let frame = frame::decode(&mut whole).expect("allowed").expect("whole");
    assert_eq!(frame.payload.len(), FRAME_BYTES_MAX);
    // The input is only a length prefix: the varint 196,609, which is one byte over the frame limit.
    let refused = frame::decode(&mut BytesMut::from(&[0x81, 0x80, 0x0c][..]));
    assert_eq!(refused.map_err(|error| error.code()), Err(Code::FrameTooLarge));
}

#[test]
fn a_client_ack_never_gets_a_response() {
    let mut session = open_server();
    for (channel, position) in [(7, at(1, 9)), (7, at(1, 3)), (99, at(5, 1)), (0, at(0, 0))] {
        let ack = ClientAck {
            channel: ChannelNumber(channel),
            position,
        };
        session.handle_frame(1, &frame_of(ack));
        assert_eq!(drain_frames(&mut session), vec![]);
        assert_eq!(drain_events(&mut session), vec![ServerEvent::ClientAck(ack)]);
    }
    assert!(session.is_open());
}

#[test]
fn a_resume_gets_one_response_per_position_and_then_done() {
    let mut session = open_server();
    session.handle_frame(
        1,
        &frame_of(Resume {
            request: 4,
            places: places(2),
            options: Default::default(),
        }),
    );
    session.respond(&subscribed(4, at(1, 1), Start::Resumed).into());
    session.error(4, Code::NotMember, "no", 0);
    session.respond(&Done { request: 4 }.into());
    // After `Done`, further responses to the request are dropped.
    session.respond(&subscribed(4, at(1, 1), Start::Resumed).into());
    let names: Vec<u8> = drain_frames(&mut session).iter().map(Message::kind).collect();
    assert_eq!(names, [13, 23, 9]);
}

#[test]
fn a_resume_refused_as_a_whole_gets_only_that_error() {
    let mut session = open_server();
    for (count, allowed) in [
        (0, false),
        (RESUME_POSITIONS_MAX, true),
        (RESUME_POSITIONS_MAX + 1, false),
    ] {
        session.handle_frame(
            1,
            &frame_of(Resume {
                request: 4,
                places: places(count),
                options: Default::default(),
            }),
        );
        if allowed {
            session.respond(&Done { request: 4 }.into());
            assert_eq!(drain_frames(&mut session), vec![Done { request: 4 }.into()]);
        } else {
            let error = only_error(&mut session);
            assert_eq!((error.request, error.known_code()), (4, Some(Code::InvalidField)));
            session.respond(&Done { request: 4 }.into());
            assert_eq!(drain_frames(&mut session), vec![], "nothing is in flight");
        }
    }
    for request in 10..10 + u64::try_from(REQUESTS_IN_FLIGHT_MAX).expect("small") {
        session.handle_frame(
            1,
            &frame_of(Join {
                request,
                group: group(),
            }),
        );
    }
    session.handle_frame(
        1,
        &frame_of(Resume {
            request: 4,
            places: places(1),
            options: Default::default(),
        }),
    );
    assert_eq!(only_error(&mut session).known_code(), Some(Code::TooManyRequests));
    session.respond(&Done { request: 4 }.into());
    assert_eq!(drain_frames(&mut session), vec![], "nothing is in flight");
}

#[test]
fn an_error_in_one_session_does_not_affect_another() {
    let (mut bad, mut good) = (open_server(), open_server());
    bad.handle_frame_error(frame::FrameError::Length);
    assert!(bad.is_closed());
    good.handle_frame(1, &frame_of(Ping { nonce: 5 }));
    assert!(good.is_open());
    assert!(matches!(&drain_frames(&mut good)[..], [Message::Pong(pong)] if pong.nonce == 5));
}

#[test]
fn invalid_handshake_frames_are_refused_and_may_be_resent() {
    let mut session = ServerSession::new(0, "edge");
    let empty = framed(1, &vec![(1, text("no versions"))]);
    let crowd = framed(1, &vec![(0, Value::Numbers((1..=17).collect()))]);
    for bytes in [empty, crowd] {
        let frame = frame::decode(&mut BytesMut::from(&bytes[..]))
            .expect("a frame")
            .expect("whole");
        session.handle_frame(0, &frame);
        let error = only_error(&mut session);
        assert_eq!((error.request, error.known_code()), (0, Some(Code::InvalidField)));
    }
    session.handle_frame(0, &frame_of(hello()));
    assert!(matches!(&drain_frames(&mut session)[..], [Message::HelloOk(_)]));
    let nameless = framed(3, &vec![(0, text("token"))]);
    let frame = frame::decode(&mut BytesMut::from(&nameless[..]))
        .expect("a frame")
        .expect("whole");
    session.handle_frame(0, &frame);
    assert_eq!(only_error(&mut session).known_code(), Some(Code::InvalidField));
    assert!(DeviceId::new("").is_err());
    assert_eq!(drain_events(&mut session), vec![], "no token was handed on");
}

#[test]
fn responses_carry_their_request_ids_in_completion_order() {
    let mut session = open_server();
    for request in [30, 10, 20] {
        session.handle_frame(
            1,
            &frame_of(Join {
                request,
                group: group(),
            }),
        );
    }
    for request in [20, 30, 10] {
        session.respond(&Done { request }.into());
        // A second response to the same request is dropped.
        session.respond(&Done { request }.into());
    }
    let answered: Vec<Message> = [20, 30, 10].map(|request| Done { request }.into()).into();
    assert_eq!(drain_frames(&mut session), answered);
}

#[test]
fn a_binary_body_reaches_the_io_layer_unchanged() {
    let mut session = open_server();
    for body in [
        Bytes::new(),
        Bytes::from_static(&[0, 0xff, 0x80]),
        Bytes::from(vec![7; 131_072]),
    ] {
        let table = vec![(0, Value::U64(1)), (1, text("g")), (2, text("c"))];
        let mut send = match super::support::read(&framed(10, &table)) {
            Message::Send(send) => send,
            other => panic!("{other:?}"),
        };
        send.body = body.clone();
        session.handle_frame(1, &frame_of(send));
        let events = drain_events(&mut session);
        let [ServerEvent::Request(request)] = events.as_slice() else {
            panic!("{events:?}")
        };
        let throng_protocol::session::server::ServerRequest::Send(send) = request else {
            panic!("{request:?}")
        };
        assert_eq!(send.body, body);
        session.error(1, Code::NotMember, "no", 0);
        drain_frames(&mut session);
    }
}

#[test]
fn any_hello_that_includes_a_supported_version_is_accepted() {
    for versions in [vec![1], vec![1, 900], vec![900, 1], (1..=16).collect()] {
        let mut session = ServerSession::new(0, "edge");
        session.handle_frame(
            0,
            &frame_of(Hello {
                versions,
                client: String::new(),
            }),
        );
        assert!(matches!(&drain_frames(&mut session)[..], [Message::HelloOk(ok)] if ok.version == 1));
    }
}

#[test]
fn a_session_stays_open_until_its_token_expires() {
    let expires_ms = 30_000;
    let mut session = ServerSession::new(0, "edge");
    session.handle_frame(0, &frame_of(hello()));
    session.handle_frame(0, &frame_of(authenticate()));
    session.authenticated(
        0,
        Welcome {
            token_expires_ms: expires_ms,
            ..welcome()
        },
    );
    drain_frames(&mut session);
    drain_events(&mut session);
    session.handle_timeout(expires_ms - 1);
    session.handle_frame(
        expires_ms - 1,
        &frame_of(Join {
            request: 1,
            group: group(),
        }),
    );
    assert_eq!(drain_events(&mut session).len(), 1);
    assert!(session.is_open());
}

#[test]
fn a_request_id_can_be_reused_after_its_response() {
    let mut session = open_server();
    for _ in 0..3 {
        session.handle_frame(
            1,
            &frame_of(Join {
                request: 9,
                group: group(),
            }),
        );
        assert_eq!(drain_events(&mut session).len(), 1);
        session.respond(&Done { request: 9 }.into());
        assert_eq!(drain_frames(&mut session), vec![Done { request: 9 }.into()]);
    }
}

#[test]
fn all_requests_up_to_the_in_flight_limit_are_served() {
    let mut session = open_server();
    let most = u64::try_from(REQUESTS_IN_FLIGHT_MAX).expect("small");
    for request in 1..=most {
        session.handle_frame(
            1,
            &frame_of(Join {
                request,
                group: group(),
            }),
        );
    }
    assert_eq!(drain_events(&mut session).len(), REQUESTS_IN_FLIGHT_MAX);
    // A request over the limit does not affect those in flight.
    session.handle_frame(
        1,
        &frame_of(Join {
            request: most + 1,
            group: group(),
        }),
    );
    assert_eq!(only_error(&mut session).request, most + 1);
    for request in 1..=most {
        session.respond(&Done { request }.into());
    }
    let served = (1..=most)
        .map(|request| Done { request }.into())
        .collect::<Vec<Message>>();
    assert_eq!(drain_frames(&mut session), served);
}

#[test]
fn a_ping_restarts_the_idle_timeout() {
    let mut session = open_server();
    let step = u64::from(IDLE_TIMEOUT_MS) - 1;
    for turn in 1..=10 {
        session.handle_timeout(turn * step);
        assert!(session.is_open());
        session.handle_frame(turn * step, &frame_of(Ping { nonce: turn }));
        assert!(matches!(&drain_frames(&mut session)[..], [Message::Pong(pong)] if pong.nonce == turn));
    }
}

#[test]
fn a_drained_connection_ends_at_its_deadline_with_draining() {
    let mut session = open_server();
    session.drain(0, 500, "restart", Vec::new());
    drain_frames(&mut session);
    session.handle_timeout(499);
    assert!(session.is_open());
    session.handle_timeout(500);
    let error = only_error(&mut session);
    assert_eq!((error.request, error.known_code()), (0, Some(Code::Draining)));
    session.handle_frame(
        501,
        &frame_of(Join {
            request: 1,
            group: group(),
        }),
    );
    let events = drain_events(&mut session);
    assert!(
        matches!(
            &events[..],
            [ServerEvent::Close {
                code: Code::Draining,
                ..
            }]
        ),
        "{events:?}"
    );
}
