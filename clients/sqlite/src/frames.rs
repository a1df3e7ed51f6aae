//! Entries encoded as frames of the client protocol.

use bytes::{Bytes, BytesMut};
use throng_client::{ChannelNumber, Entry, Epoch, Seq, StoreError};
use throng_protocol::frame::{self, Frame};
use throng_protocol::message::{Message, Page};

use crate::failed;

/// The request id of a stored frame. A `Page` needs one, but its value is irrelevant here.
const REQUEST: u64 = 1;

fn frame(bytes: &[u8]) -> Result<Frame, StoreError> {
    let frame = frame::decode(&mut BytesMut::from(bytes)).map_err(failed)?;
    frame.ok_or_else(|| failed("a cached frame is truncated"))
}

pub fn of_entry(entry: &Entry) -> Bytes {
    let page = Page {
        request: REQUEST,
        channel: ChannelNumber(1),
        epoch: Epoch(1),
        prev: Seq(0),
        head: entry.seq,
        entries: vec![entry.clone()],
        oldest: Seq(1),
    };
    Message::Page(page).encode()
}

pub fn entry(bytes: &[u8]) -> Result<Entry, StoreError> {
    let page = Page::decode(&frame(bytes)?).map_err(failed)?;
    let entry = page.entries.into_iter().next();
    entry.ok_or_else(|| failed("a cached frame has no entry"))
}
