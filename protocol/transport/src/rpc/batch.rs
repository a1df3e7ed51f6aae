//! Batches: several requests in one frame, which a server can handle in one task.
//!
//! A batch is `u64::MAX`, and then the frame of each request with its `u32` length. Each request still has its own response, so a slow
//! one delays no other.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use futures_util::future::BoxFuture;

use super::{Header, ID_BYTES};

/// In place of a correlation id, marks a batch.
pub(super) const MARKER: u64 = u64::MAX;

/// The most requests of a batch.
const BATCH_REQUESTS_MAX: usize = 128;

/// The size at which a batch is complete. Its first request waits for the transfer of the whole.
const BATCH_BYTES: usize = 64 * 1024;

/// The largest payload that joins a batch. Larger ones gain nothing, and would be copied.
pub(super) const PAYLOAD_BYTES_MAX: usize = 4 * 1024;

/// A request with its correlation id.
pub(crate) type Call = (u64, Bytes);

/// The requests of a batch that one task handles.
pub(crate) struct Joint {
    pub ids: Vec<u64>,
    /// In the order of `ids`.
    pub responses: BoxFuture<'static, Vec<(Header, Bytes)>>,
}

/// The open batches of one write, by their keys.
#[derive(Default)]
pub(super) struct Batches(Vec<Open>);

struct Open {
    key: u32,
    requests: Vec<(Header, Bytes)>,
    bytes: usize,
}

impl Batches {
    /// Adds a request, whose header has its id. Returns the frame of its batch if that is complete.
    pub fn add(&mut self, key: u32, header: Header, payload: Bytes) -> Option<(Header, Bytes)> {
        let index = self.0.iter().position(|open| open.key == key).unwrap_or_else(|| {
            let (requests, bytes) = (Vec::new(), 0);
            self.0.push(Open { key, requests, bytes });
            self.0.len() - 1
        });
        let open = &mut self.0[index];
        open.bytes += size_of::<u32>() + header.length + payload.len();
        open.requests.push((header, payload));
        let is_complete = open.requests.len() >= BATCH_REQUESTS_MAX || open.bytes >= BATCH_BYTES;
        is_complete.then(|| self.0.remove(index).into_frame())
    }

    /// The frames of the remaining batches.
    pub fn finish(self) -> impl Iterator<Item = (Header, Bytes)> {
        self.0.into_iter().map(Open::into_frame)
    }
}

impl Open {
    /// A lone request is sent as it is.
    fn into_frame(mut self) -> (Header, Bytes) {
        if self.requests.len() == 1 {
            return self.requests.remove(0);
        }
        let mut frames = BytesMut::with_capacity(self.bytes);
        for (header, payload) in self.requests {
            let length = u32::try_from(header.length + payload.len());
            frames.put_u32(length.expect("invariant: only small requests join a batch"));
            frames.put_slice(header.bytes());
            frames.put_slice(&payload);
        }
        (Header::default().prepend(MARKER.to_be_bytes()), frames.freeze())
    }
}

/// The requests after the marker; `None` if they are malformed or too many.
pub(super) fn split(mut frames: Bytes) -> Option<Vec<Call>> {
    let mut calls = Vec::new();
    while !frames.is_empty() {
        let length = usize::try_from(frames.try_get_u32().ok()?).ok()?;
        if !(ID_BYTES..=frames.len()).contains(&length) || calls.len() == BATCH_REQUESTS_MAX {
            return None;
        }
        let mut frame = frames.split_to(length);
        calls.push((frame.get_u64(), frame));
    }
    Some(calls)
}
