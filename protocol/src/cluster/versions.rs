//! Version negotiation of the cluster wire: the supported versions, the level of each, and per-connection encoding.
//!
//! A connection encodes the fields of its version's [`ClusterVersion`]. Data that outlives the connection, such as grants and outbox
//! deliveries, travels as opaque bytes and is encoded at the level of the shard instead.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::push::{PushReply, Skip};
use super::{
    ClusterDecodeError, FeedEvent, Refusal, Reply, ReplyResult, Request, ShardRequest, StoredOptions, wire8,
};
use crate::cluster::encoding;
use crate::model::ClusterVersion;
use crate::model::code::Code;
use crate::model::ids::ShardId;

/// The version of release `f3a9132`. It called its messages "wire 8" but offered this number.
pub const FIRST_VERSION: u16 = 1;

/// The version between two nodes of this build.
pub const NEWEST_VERSION: u16 = 13;

/// The supported versions, newest first. Release `524a827` offers 10, 9 and 1.
pub const VERSIONS: &[u16] = &[13, 12, 11, 10, 9, FIRST_VERSION];

/// The first version of nodes that support level 2.
pub const CLUSTER_V2_SINCE: u16 = 9;

/// The first version of nodes that support level 3.
const CLUSTER_V3_SINCE: u16 = 11;

/// The first version of nodes that support level 4.
const CLUSTER_V4_SINCE: u16 = 12;

/// The first version of nodes that support level 5.
const CLUSTER_V5_SINCE: u16 = 13;

/// The first version that encodes error codes by number.
const CODES_SINCE: u16 = 9;

/// The first version that groups requests by destination.
const REQUESTS_SINCE: u16 = 9;

/// The first version in which a replica with an empty store can query its peers and request to join their Raft group.
pub const JOIN_SINCE: u16 = 10;

/// The first version in which both sides send their [`BUILD`] in a frame after the hello.
pub const BUILD_SINCE: u16 = 9;

/// The version string of this build.
pub const BUILD: &str = env!("CARGO_PKG_VERSION");

/// The peer's wire version lacks the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("it runs an older release, which does not support this request: upgrade it")]
pub struct OlderNode;

/// The highest level that a node with this wire version supports.
#[inline]
pub fn max_level_for_wire(version: u16) -> ClusterVersion {
    match version {
        CLUSTER_V5_SINCE.. => ClusterVersion::V5,
        CLUSTER_V4_SINCE.. => ClusterVersion::V4,
        CLUSTER_V3_SINCE.. => ClusterVersion::V3,
        CLUSTER_V2_SINCE.. => ClusterVersion::V2,
        _ => ClusterVersion::V1,
    }
}

/// The wire versions of nodes that support `level`, newest first.
pub fn versions_at(level: ClusterVersion) -> &'static [u16] {
    &VERSIONS[..VERSIONS.partition_point(|version| max_level_for_wire(*version) >= level)]
}

/// Encodes a message for a connection of wire `version`.
pub fn encode_at<T: Serialize>(message: &T, version: u16) -> Bytes {
    encoding::encode(&[], message, max_level_for_wire(version))
}

/// Decodes a message from a connection of wire `version`. Trailing bytes are an error.
pub fn decode_at<'a, T: Deserialize<'a>>(bytes: &'a [u8], version: u16) -> Result<T, ClusterDecodeError> {
    match encoding::decode(bytes, max_level_for_wire(version)) {
        Ok((message, [])) => Ok(message),
        Ok((_, rest)) => Err(ClusterDecodeError(format!("{} bytes are left over", rest.len()))),
        Err(error) => Err(ClusterDecodeError(error.to_string())),
    }
}

impl Request {
    /// The first wire version that can carry the request.
    pub fn since(&self) -> u16 {
        self.spec().since
    }

    /// The shard, if this is a message that may share a request and a log entry with others for that shard.
    #[doc(hidden)]
    pub fn batch_shard(&self) -> Option<ShardId> {
        let Self::Shard {
            shard,
            request: ShardRequest::Append(append),
        } = self
        else {
            return None;
        };
        let options = append.qualities.as_deref();
        options
            .is_none_or(StoredOptions::is_self_contained)
            .then_some(*shard)
    }

    /// Encodes the request for a connection of wire `version`, unless that version lacks it.
    pub fn encode(&self, version: u16) -> Result<Bytes, OlderNode> {
        if version < self.since() {
            return Err(OlderNode);
        }
        match version < REQUESTS_SINCE {
            true => wire8::encode_request(self).ok_or(OlderNode),
            false => Ok(encode_at(self, version)),
        }
    }

    /// Decodes a request from a connection of wire `version`.
    pub fn decode(bytes: &[u8], version: u16) -> Result<Self, ClusterDecodeError> {
        match version < REQUESTS_SINCE {
            true => wire8::decode_request(bytes),
            false => decode_at(bytes, version),
        }
    }
}

/// Encodes an answer for a connection of wire `version`.
pub fn encode_reply(response: &ReplyResult, version: u16) -> Bytes {
    match response {
        Err(refusal) if version < CODES_SINCE => wire8::encode_refused(refusal),
        Err(Refusal::RateLimited(limited)) if version < CLUSTER_V3_SINCE => {
            let code = Code::RateLimited;
            let text = limited.to_string();
            encode_at(&ReplyResult::Err(Refusal::Code { code, text }), version)
        }
        Ok(Reply::Limits(reply)) if version < CLUSTER_V4_SINCE => {
            encode_at(&reply.clone().without_uploads(), version)
        }
        Ok(Reply::Push(reply)) if version < CLUSTER_V4_SINCE => match &**reply {
            // An older `throng ctl` cannot decode this reason, so it gets the closest one.
            PushReply::Explain(explanation) if explanation.skip == Some(Skip::Blocked) => {
                let mut older = explanation.clone();
                older.skip = Some(Skip::Hidden);
                encode_at(&ReplyResult::Ok(PushReply::Explain(older).into()), version)
            }
            _ => encode_at(response, version),
        },
        _ => encode_at(response, version),
    }
}

/// Decodes an answer from a connection of wire `version`.
pub fn decode_reply(bytes: &[u8], version: u16) -> Result<ReplyResult, ClusterDecodeError> {
    if version < CODES_SINCE && wire8::is_refused(bytes) {
        Ok(Err(wire8::decode_refused(bytes)?))
    } else {
        decode_at(bytes, version)
    }
}

impl FeedEvent {
    /// Encodes the event for a connection of wire `version`.
    pub fn encode(&self, version: u16) -> Bytes {
        match self {
            Self::Refused { channel, refusal } if version < CODES_SINCE => {
                wire8::encode_feed_refused(*channel, refusal)
            }
            _ => encode_at(self, version),
        }
    }

    /// Decodes an event from a connection of wire `version`.
    pub fn decode(bytes: &[u8], version: u16) -> Result<Self, ClusterDecodeError> {
        match version < CODES_SINCE && wire8::is_feed_refused(bytes) {
            true => wire8::decode_feed_refused(bytes),
            false => decode_at(bytes, version),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{ChannelRequest, ShardRequest};
    use crate::model::ids::{ChannelNumber, Epoch, Seq, ShardId};

    #[test]
    fn a_request_is_not_sent_to_a_node_that_lacks_it() {
        let range = ChannelRequest::Stretch {
            epoch: Epoch(1),
            from: Seq(1),
            to: Seq(2),
        };
        let pages = ShardRequest::Pages {
            questions: Vec::new(),
        };
        for request in [
            range.for_channel(ShardId(101), ChannelNumber(1)),
            pages.to(ShardId(101)),
        ] {
            for version in [FIRST_VERSION, CLUSTER_V2_SINCE] {
                assert_eq!(request.encode(version), Err(OlderNode), "{request:?}");
            }
            assert!(request.encode(10).is_ok());
        }
    }

    #[test]
    fn a_level_admits_only_the_wire_versions_that_support_it() {
        let admitted: Vec<&[u16]> = ClusterVersion::all().map(versions_at).collect();
        assert_eq!(
            admitted,
            [
                &[13, 12, 11, 10, 9, 1][..],
                &[13, 12, 11, 10, 9],
                &[13, 12, 11],
                &[13, 12],
                &[13]
            ]
        );
        assert_eq!(
            (VERSIONS[0], max_level_for_wire(NEWEST_VERSION)),
            (NEWEST_VERSION, ClusterVersion::NEWEST)
        );
    }
}
