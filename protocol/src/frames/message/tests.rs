//! Round trips and refusals of single frames, and the fixtures of all unit tests that use frames.

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::frames::frame::{self, Frame};
use crate::model;
use crate::model::code::Code;
use crate::model::ids::*;
use crate::model::limits::{BODY_BYTES_MAX, PAGE_ENTRIES_MAX};

pub(crate) fn frame_of(message: impl Into<Message>) -> Frame {
    let mut bytes = message.into().encode().into();
    frame::decode(&mut bytes).expect("a frame").expect("whole")
}

pub(crate) fn decode(bytes: &Bytes) -> Message {
    let frame = frame::decode(&mut bytes.clone().into()).expect("a frame");
    Message::decode(&frame.expect("whole"))
        .expect("valid")
        .expect("known")
}

pub(crate) fn send_of_size(request: RequestId, body_bytes: usize) -> Send {
    Send {
        request,
        group: GroupId::new("g").expect("valid"),
        channel: ChannelId::new("c").expect("valid"),
        client_message_id: ClientMessageId(1),
        first_attempt_ms: 0,
        body: Bytes::from(vec![7; body_bytes]),
        qualities: None,
        expansion: Vec::new(),
        push_text: String::new(),
        silent: false,
        thread: None,
        attachments: Vec::new(),
    }
}

pub(crate) fn entry(seq: u64, body: &'static [u8]) -> Entry {
    Entry {
        seq: Seq(seq),
        ts: Ts(seq << 16),
        kind: 1,
        sender: UserId::new("ann").expect("valid"),
        sender_number: UserNumber(3),
        client_message_id: ClientMessageId(u64::MAX - seq),
        body: Bytes::from_static(body),
        target: Seq(0),
        version: Seq(0),
        hole: 0,
        expansion: Vec::new(),
        removed: Vec::new(),
        keys_elsewhere: false,
        counted: 0,
        qualities: None,
    }
}

#[test]
fn changes_and_all_entry_fields_round_trip() {
    let group = GroupId::new("g").expect("valid");
    let channel = ChannelId::new("c").expect("valid");
    let target = Position {
        epoch: Epoch(1),
        seq: Seq(4),
    };
    let body = Bytes::from_static(b"new");
    for change in [
        model::Change::Modify { body, mentions: None },
        model::Change::Recall,
        model::Change::Delete,
    ] {
        let message = Message::from(Change {
            request: 1,
            group: group.clone(),
            channel: channel.clone(),
            client_message_id: ClientMessageId(5),
            first_attempt_ms: 9,
            target,
            change,
        });
        assert_eq!(Message::decode(&frame_of(message.clone())), Ok(Some(message)));
    }
    let changed = Entry {
        kind: EntryKind::Expand.number(),
        target: Seq(4),
        version: Seq(9),
        hole: Hole::Deleted.number(),
        expansion: vec![("k".to_owned(), "v".to_owned())],
        removed: vec!["r".to_owned()],
        keys_elsewhere: true,
        ..entry(11, b"")
    };
    let page = Message::from(Page {
        oldest: Seq(1),
        request: 3,
        channel: ChannelNumber(6),
        epoch: Epoch(1),
        prev: Seq(10),
        head: Seq(11),
        entries: vec![changed],
    });
    assert_eq!(Message::decode(&frame_of(page.clone())), Ok(Some(page)));
}

#[test]
fn unknown_types_are_skipped_below_128_and_refused_from_there() {
    let frame = |kind| Frame {
        kind,
        payload: Bytes::from_static(b"anything"),
    };
    assert_eq!(Message::decode(&frame(90)), Ok(None));
    assert_eq!(Message::decode(&frame(127)), Ok(None));
    assert_eq!(Message::decode(&frame(0)), Ok(None));
    let refused = Message::decode(&frame(128)).expect_err("critical");
    assert_eq!(refused.code(), Code::UnknownCriticalFrame);
}

#[test]
fn a_body_over_the_limit_is_refused_for_its_request_alone() {
    assert!(Message::decode(&frame_of(send_of_size(5, BODY_BYTES_MAX))).is_ok());
    let refused = Message::decode(&frame_of(send_of_size(5, BODY_BYTES_MAX + 1))).expect_err("too large");
    assert_eq!((refused.code(), refused.request()), (Code::MessageTooLarge, 5));
    assert!(!refused.code().closes());
}

#[test]
fn a_body_is_a_slice_of_its_frame() {
    let frame = frame_of(Deliver {
        channel: ChannelNumber(6),
        epoch: Epoch(1),
        prev: Seq(41),
        entries: vec![entry(42, b"one")],
        oldest: Seq(0),
    });
    let Ok(Some(Message::Deliver(deliver))) = Message::decode(&frame) else {
        panic!("a deliver")
    };
    let range = frame.payload.as_ptr_range();
    assert!(range.contains(&deliver.entries[0].body.as_ptr()));
}

#[test]
fn out_of_range_fields_are_refused_with_their_request() {
    let refused = |message: Message| {
        let error = Message::decode(&frame_of(message)).expect_err("refused");
        (error.code(), error.request())
    };
    let group = GroupId::new("g").expect("valid");
    let channel = ChannelId::new("c").expect("valid");
    let position = Position::default();
    assert_eq!(
        refused(
            Join {
                request: 0,
                group: group.clone()
            }
            .into()
        ),
        (Code::InvalidField, 0)
    );
    let both = Subscribe {
        request: 4,
        group: group.clone(),
        channel: channel.clone(),
        position: Position {
            epoch: Epoch(1),
            ..position
        },
        ts: Ts(1),
        options: Default::default(),
    };
    assert_eq!(refused(both.into()), (Code::InvalidField, 4));
    let sync = Sync {
        request: 4,
        group,
        channel,
        position,
        limit: PAGE_ENTRIES_MAX + 1,
        ts: Ts(0),
    };
    assert_eq!(refused(sync.into()), (Code::InvalidField, 4));
    assert_eq!(
        refused(
            Resume {
                request: 6,
                places: Vec::new(),
                options: Default::default()
            }
            .into()
        ),
        (Code::InvalidField, 6)
    );
    assert_eq!(
        refused(
            Hello {
                versions: Vec::new(),
                client: String::new()
            }
            .into()
        ),
        (Code::InvalidField, 0)
    );
    let backwards = Deliver {
        oldest: Seq(0),
        channel: ChannelNumber(1),
        epoch: Epoch(1),
        prev: Seq(0),
        entries: vec![entry(2, b""), entry(1, b"")],
    };
    assert_eq!(refused(backwards.into()), (Code::InvalidField, 0));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(throng_tools::cases(2_000)))]
    #[test]
    fn no_payload_makes_the_decoder_panic(kind: u8, payload in proptest::collection::vec(any::<u8>(), 0..256)) {
        let _ = Message::decode(&Frame { kind, payload: Bytes::from(payload) });
    }
}
