//! The command that appends messages from cluster version 5 on: several in one log entry, each with the hash that its leader computed.

use bytes::Bytes;
use serde::de::Error as _;
use serde::ser::SerializeSeq as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use throng_protocol::encoding::{self, As, encoded};
use throng_protocol::fair::Flow;
use throng_protocol::ids::{ChannelNumber, ClientMessageId};
use throng_protocol::model::{ClusterVersion, GrantClaims, StoredOptions};

use super::{AppendMessage, Command};
use crate::codec::{self, DecodeError, Stored as _};

/// The position of [`Command::AppendBatch`] among the variants.
const VARIANT: u8 = 10;

/// More than the numbers, the hashes and the names of a message take in the encoding.
const FIXED_BYTES: usize = 256;

/// Messages that are appended in order, with the same result as if each were a command of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendBatch(pub Vec<HashedMessage>);

/// A message that is ready for a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HashedMessage {
    pub message: AppendMessage,
    pub(crate) hashes: Hashes,
    /// Whether the sender's app has events on.
    pub records_event: bool,
}

/// The hashes by which a retry is recognised: 128 bits of SHA-256 over the fields that it must repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hashes {
    /// Over all fields. This one is stored.
    pub all: [u8; 16],
    /// Without the push options, if there are any. It matches too, because an older edge or cluster version may have dropped them
    /// from the first attempt.
    pub without_push: Option<[u8; 16]>,
}

impl From<[u8; 16]> for Hashes {
    fn from(all: [u8; 16]) -> Self {
        Self {
            all,
            without_push: None,
        }
    }
}

impl AppendMessage {
    /// Whether the message may share a log entry. It must write only to its own channel, and nothing that is keyed by the log index.
    #[doc(hidden)]
    pub fn is_batchable(&self) -> bool {
        self.qualities
            .as_deref()
            .is_none_or(StoredOptions::is_self_contained)
    }

    /// Its queue at the shard's leader.
    #[doc(hidden)]
    pub fn flow(&self) -> Option<Flow> {
        let spec = self.spec(ClusterVersion::V1);
        spec.queue_owner.flow(spec.priority)
    }

    /// Its approximate size in a log entry, in bytes.
    #[doc(hidden)]
    pub fn size(&self) -> usize {
        let options = self.qualities.as_deref().map_or(0, |_| {
            let options = encoded::<encoding::MessageOptions, _>(&self.qualities);
            encoding::encode(&[], &options, ClusterVersion::NEWEST).len()
        });
        let extensions = self.expansion.iter().map(|(key, value)| key.len() + value.len());
        FIXED_BYTES + self.body.len() + options + extensions.sum::<usize>()
    }
}

impl AppendBatch {
    /// The bytes of [`Command::encode`] for a batch of these messages.
    pub fn encode(messages: &[&HashedMessage]) -> Bytes {
        let version = Command::VERSIONS[Command::VERSIONS.len() - 1];
        encoding::encode(&[version, VARIANT], &Messages(messages), ClusterVersion::NEWEST)
    }

    /// The number of messages of an encoded batch, and 1 for any other command.
    pub fn count(command: &[u8]) -> usize {
        let count = payload(command).and_then(|(level, payload)| codec::decode_prefix(payload, level).ok());
        count.unwrap_or(1)
    }

    /// Decodes a command if it is a batch. The bodies share its memory.
    pub(crate) fn decode(command: &Bytes) -> Option<Result<Self, DecodeError>> {
        let (level, payload) = payload(command)?;
        Some(codec::decode(payload, level).and_then(|items: Vec<Item<&[u8]>>| {
            Self::from_items(items, |body| command.slice_ref(body))
                .map_err(|text| DecodeError::Malformed(text.into()))
        }))
    }

    fn from_items<B>(items: Vec<Item<B>>, body: impl Fn(B) -> Bytes) -> Result<Self, &'static str> {
        let mut messages: Vec<HashedMessage> = Vec::with_capacity(items.len());
        for item in items {
            let previous = || messages.last().map(|last| last.message.claims.clone());
            let message = AppendMessage {
                channel: item.channel,
                claims: item
                    .claims
                    .or_else(previous)
                    .ok_or("the first message has no claims")?,
                client_message_id: item.client_message_id,
                first_attempt_ms: item.first_attempt_ms,
                proposed_ms: item.proposed_ms,
                body: body(item.body),
                qualities: item.options,
                expansion: item.expansion,
            };
            messages.push(HashedMessage {
                message,
                hashes: item.hashes,
                records_event: item.records_event,
            });
        }
        Ok(Self(messages))
    }
}

/// The level and the messages of an encoded batch.
fn payload(command: &[u8]) -> Option<(ClusterVersion, &[u8])> {
    let (level, payload) = Command::split(command).ok()?;
    let messages = payload.strip_prefix(&[VARIANT])?;
    level.batches_messages().then_some((level, messages))
}

/// The encoding of one message, which [`Messages`] writes from references.
#[derive(Deserialize)]
struct Item<B> {
    /// `None` repeats those of the previous message.
    #[serde(with = "As::<Option<encoding::GrantClaims>>")]
    claims: Option<GrantClaims>,
    channel: ChannelNumber,
    client_message_id: ClientMessageId,
    first_attempt_ms: u64,
    proposed_ms: u64,
    body: B,
    #[serde(with = "As::<encoding::MessageOptions>")]
    options: Option<Box<StoredOptions>>,
    expansion: Vec<(String, String)>,
    hashes: Hashes,
    records_event: bool,
}

struct Messages<'a>(&'a [&'a HashedMessage]);

impl Serialize for Messages<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut items = serializer.serialize_seq(Some(self.0.len()))?;
        let mut previous = None;
        for hashed in self.0 {
            let message = &hashed.message;
            let is_repeat = previous.replace(&message.claims) == Some(&message.claims);
            items.serialize_element(&(
                (!is_repeat).then(|| encoded::<encoding::GrantClaims, _>(&message.claims)),
                message.channel,
                message.client_message_id,
                message.first_attempt_ms,
                message.proposed_ms,
                &message.body,
                encoded::<encoding::MessageOptions, _>(&message.qualities),
                &message.expansion,
                hashed.hashes,
                hashed.records_event,
            ))?;
        }
        items.end()
    }
}

impl Serialize for AppendBatch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Messages(&Vec::from_iter(&self.0)).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for AppendBatch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_items(Vec::<Item<Bytes>>::deserialize(deserializer)?, |body| body)
            .map_err(D::Error::custom)
    }
}
