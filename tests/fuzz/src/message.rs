//! Payloads of the client wire: a decoded message must survive a round trip, an error must have a protocol code, and decoding must be fast.
//!
//! The input is `[frame type][payload]`. The query and the cursor of a `Search` are parsed too.

use bytes::{Bytes, BytesMut};
use rustix::time::{ClockId, clock_gettime};
use throng_protocol::cluster::search::Cursor;
use throng_protocol::frame::{self, Frame};
use throng_protocol::limits::FRAME_BYTES_MAX;
use throng_protocol::message::{Annotated, Deliver, Message, Page, Search};
use throng_search::Query;

/// The CPU time limit for decoding one frame: a thousand times that of a large frame, to allow for sanitizers. A payload that makes the
/// FlatBuffers verifier traverse the same bytes repeatedly takes far longer.
const CPU_NANOS_MAX: i64 = 50_000_000;

/// Runs the target.
pub fn run(data: &[u8]) {
    let Some((&kind, payload)) = data.split_first() else {
        return;
    };
    if payload.len() > FRAME_BYTES_MAX {
        return;
    }
    let frame = Frame {
        kind,
        payload: Bytes::copy_from_slice(payload),
    };
    let before = cpu_nanos();
    let decoded = Message::decode(&frame);
    let (deliver, page) = (
        Annotated::<Deliver>::decode(&frame),
        Annotated::<Page>::decode(&frame),
    );
    let took = cpu_nanos() - before;
    assert!(took < CPU_NANOS_MAX, "decoding took {took} ns");
    if let Ok(deliver) = deliver {
        assert_eq!(
            Annotated::<Deliver>::decode(&framed(&deliver.encode())),
            Ok(deliver)
        );
    }
    if let Ok(page) = page {
        assert_eq!(Annotated::<Page>::decode(&framed(&page.encode())), Ok(page));
    }
    if let Ok(Some(Message::Search(search))) = &decoded {
        check_search(search);
    }
    match decoded {
        Ok(Some(message)) => round_trip(&message),
        Ok(None) => assert!(
            kind < 128 && Message::kind_name(kind).is_none(),
            "a known or critical type is not skipped"
        ),
        Err(error) => {
            // Every error has a message, and a code from the protocol's table.
            assert!(!error.to_string().is_empty());
            let number = error.code().number();
            assert_eq!(
                throng_protocol::code::Code::from_number(number),
                Some(error.code())
            );
        }
    }
}

fn check_search(search: &Search) {
    if let Ok(Some(cursor)) = Cursor::decode(&search.cursor) {
        assert_eq!(cursor.encode(), search.cursor, "a cursor has one text");
    }
    if let Ok(query) = Query::parse(&search.query) {
        let texts = std::slice::from_ref(&search.query);
        assert!(query.matches(texts), "a query finds its own text");
        let terms = query.phrases.concat().concat() + &query.prefixes.concat();
        let is_plain = |c: char| !c.is_ascii() || c.is_ascii_lowercase() || c.is_ascii_digit();
        assert!(terms.chars().all(is_plain), "no operator reaches an engine");
    }
}

fn framed(bytes: &[u8]) -> Frame {
    frame::decode(&mut BytesMut::from(bytes))
        .expect("an encoded message is a valid frame")
        .expect("the frame is complete")
}

fn round_trip(message: &Message) {
    let read = Message::decode(&framed(&message.encode())).expect("the frame decodes");
    assert_eq!(read.as_ref(), Some(message), "the message survives a round trip");
}

fn cpu_nanos() -> i64 {
    let now = clock_gettime(ClockId::ThreadCPUTime);
    now.tv_sec * 1_000_000_000 + now.tv_nsec
}
