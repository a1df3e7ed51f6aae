//! Requests for the stand-in's group, with the fields that most tests do not vary.

use bytes::Bytes;
use throng_protocol::ids::{ClientMessageId, Position, Seq, Ts};
use throng_protocol::message::{
    Direction, History, Join, Place, ReadList, RequestId, Resume, Send, Signal, Subscribe, Sync,
};

use crate::stand_in::{channel, group};

/// Unwraps a `Message` of one variant, and fails on any other.
macro_rules! expect_frame {
    ($variant:ident, $message:expr) => {
        match $message {
            throng_protocol::message::Message::$variant(frame) => frame,
            other => panic!("expected {}, got {other:?}", stringify!($variant)),
        }
    };
}
pub(crate) use expect_frame;

pub fn send(request: RequestId, number: u64, key: u64) -> Send {
    Send {
        request,
        group: group(),
        channel: channel(number),
        client_message_id: ClientMessageId(key),
        first_attempt_ms: 1,
        body: Bytes::from_static(b"x"),
        qualities: None,
        expansion: Vec::new(),
        push_text: String::new(),
        silent: false,
        thread: None,
        attachments: Vec::new(),
    }
}

pub fn subscribe(request: RequestId, number: u64, position: Position) -> Subscribe {
    Subscribe {
        request,
        group: group(),
        channel: channel(number),
        position,
        ts: Ts(0),
        options: Default::default(),
    }
}

pub fn place(number: u64, position: Position) -> Place {
    Place {
        group: group(),
        channel: channel(number),
        position,
        ts: Ts(0),
    }
}

pub fn resume(request: RequestId, places: Vec<Place>) -> Resume {
    Resume {
        request,
        places,
        options: Default::default(),
    }
}

pub fn sync(request: RequestId, number: u64, position: Position, limit: u32) -> Sync {
    Sync {
        request,
        ..Sync::after(group(), channel(number), position, limit)
    }
}

pub fn history(request: RequestId, number: u64, anchor: u64, direction: Direction, limit: u32) -> History {
    History {
        request,
        ..History::at(group(), channel(number), Seq(anchor), direction, limit)
    }
}

pub fn signal(request: RequestId, number: u64, content_type: &str) -> Signal {
    Signal {
        request,
        group: group(),
        channel: Some(channel(number)),
        users: Vec::new(),
        content_type: content_type.to_owned(),
        low: false,
        body: Bytes::new(),
    }
}

pub fn join(request: RequestId) -> Join {
    let group = group();
    Join { request, group }
}

/// The whole list, without any option.
pub fn read_list(request: RequestId) -> ReadList {
    ReadList {
        request,
        version: Bytes::new(),
        live: false,
        titles: false,
        levels: false,
        personal: false,
        only: Vec::new(),
        partial: false,
        inbox: false,
    }
}
