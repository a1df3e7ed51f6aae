//! Requests in the encoding of release `f3a9132`: one flat list of variants, with the same fields as at level 1 today.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::super::{ClusterDecodeError, Request};
use super::{decode, encode};

/// Like the tables below, this maps each variant of a request enum, by position, to its index in the flat list. Newer ones have no entry.
const META: &[u8] = &[0, 1, 2, 18, 19, 25];
const GROUP: &[u8] = &[4, 5, 6, 7, 8, 9, 21, 22, 23, 24, 36, 39, 42, 47, 48, 49];
const FENCE: &[u8] = &[16, 17, 32, 33, 34, 35, 38, 41, 46];
const CHANNEL: &[u8] = &[11, 28, 29, 30, 31, 43];
const SHARD: &[u8] = &[10, 20, 27, 37, 40];
const USER: &[u8] = &[3, 26, 44, 45];
const NODE: &[u8] = &[12, 13, 14, 15];

/// Splits a request into its index in the flat list (if any), its encoded address (such as app and group), and its encoded inner enum.
fn parts(request: &Request) -> (Option<u8>, Bytes, Bytes) {
    let (indexes, address, request) = match request {
        Request::Meta(request) => (META, Bytes::new(), encode(request)),
        Request::Group { app, group, request } => (GROUP, encode(&(app, group)), encode(request)),
        Request::Fence { app, group, request } => (FENCE, encode(&(app, group)), encode(request)),
        Request::Channel {
            shard,
            channel,
            request,
        } => (CHANNEL, encode(&(shard, channel)), encode(request)),
        Request::Shard { shard, request } => (SHARD, encode(shard), encode(request)),
        Request::User(request) => (USER, Bytes::new(), encode(request)),
        Request::Node(request) => (NODE, Bytes::new(), encode(request)),
        Request::Erasure(_)
        | Request::Profile(_)
        | Request::Limits(_)
        | Request::Moderation(_)
        | Request::Notify(_)
        | Request::Devices(_)
        | Request::Push(_)
        | Request::Reports(_)
        | Request::Reactions(_)
        | Request::Threads(_)
        | Request::Receipts(_)
        | Request::Files(_)
        | Request::Search(_)
        | Request::Import(_)
        | Request::Importer(_)
        | Request::Audit(_)
        | Request::Suspensions(_)
        | Request::Names(_)
        | Request::Events(_) => {
            return (None, Bytes::new(), Bytes::new());
        }
    };
    // An encoded enum starts with its variant index, which takes one byte if it is below 128.
    let index = request.first().and_then(|index| indexes.get(usize::from(*index)));
    (index.copied(), address, request)
}

/// Encodes a request for the first release; `None` if that release does not have it.
pub(in super::super) fn encode_request(request: &Request) -> Option<Bytes> {
    let (index, address, request) = parts(request);
    Some([&[index?], &address[..], &request[1..]].concat().into())
}

pub(in super::super) fn decode_request(bytes: &[u8]) -> Result<Request, ClusterDecodeError> {
    let unknown = || ClusterDecodeError("there is no such request".to_owned());
    let (index, rest) = bytes.split_first().ok_or_else(unknown)?;
    let lookup = |indexes: &[u8]| {
        let variant = indexes.iter().position(|other| other == index)?;
        u8::try_from(variant).ok()
    };
    if let Some(variant) = lookup(META) {
        return Ok(Request::Meta(request(variant, rest)?));
    }
    if let Some(variant) = lookup(GROUP) {
        let ((app, group), rest) = decode_address(rest)?;
        let request = request(variant, rest)?;
        return Ok(Request::Group { app, group, request });
    }
    if let Some(variant) = lookup(FENCE) {
        let ((app, group), rest) = decode_address(rest)?;
        let request = request(variant, rest)?;
        return Ok(Request::Fence { app, group, request });
    }
    if let Some(variant) = lookup(CHANNEL) {
        let ((shard, channel), rest) = decode_address(rest)?;
        let request = request(variant, rest)?;
        return Ok(Request::Channel {
            shard,
            channel,
            request,
        });
    }
    if let Some(variant) = lookup(SHARD) {
        let (shard, rest) = decode_address(rest)?;
        let request = request(variant, rest)?;
        return Ok(Request::Shard { shard, request });
    }
    if let Some(variant) = lookup(USER) {
        return Ok(Request::User(request(variant, rest)?));
    }
    let variant = lookup(NODE).ok_or_else(unknown)?;
    Ok(Request::Node(request(variant, rest)?))
}

/// Decodes an inner enum from its variant index and encoded fields.
fn request<T: DeserializeOwned>(variant: u8, fields: &[u8]) -> Result<T, ClusterDecodeError> {
    decode(&[&[variant], fields].concat())
}

/// Decodes a request's address, and returns it with the remaining bytes.
fn decode_address<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), ClusterDecodeError> {
    postcard::take_from_bytes(bytes).map_err(|error| ClusterDecodeError(error.to_string()))
}
