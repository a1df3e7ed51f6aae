//! An unacknowledged message, as the driver holds it and a local store persists it.

use bytes::{Bytes, BytesMut};
use throng_protocol::frame;
use throng_protocol::ids::{ChannelId, ClientMessageId, GroupId};
use throng_protocol::message::{self, Message};
use throng_protocol::model::Attachment;
use throng_protocol::session::client::Draft;

use crate::store::{StoreError, StoredSend};

/// The request id of a stored frame. Any valid id would do: each attempt gets its own.
const STORED_REQUEST: u64 = 1;

/// An unacknowledged message with all its options, for [`LocalStore::save_unsent`](crate::LocalStore::save_unsent).
///
/// Group, channel and idempotency key identify it. A store that persists the bytes of [`Self::encode`] needs no change
/// when messages gain an option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnsentMessage {
    pub(crate) request: message::Send,
    pub(crate) first_attempt_ms: Option<u64>,
}

impl UnsentMessage {
    /// The destination group.
    pub fn group(&self) -> &GroupId {
        &self.request.group
    }

    /// The destination channel.
    pub fn channel(&self) -> &ChannelId {
        &self.request.channel
    }

    /// The idempotency key.
    pub fn id(&self) -> ClientMessageId {
        self.request.client_message_id
    }

    /// The time of the first attempt in Unix milliseconds, by the cluster's clock; `None` before that attempt.
    pub fn first_attempt_ms(&self) -> Option<u64> {
        self.first_attempt_ms
    }

    /// The attached files.
    pub fn attachments(&self) -> &[Attachment] {
        &self.request.attachments
    }

    /// Whether the message uses an option that a [`StoredSend`] cannot hold.
    pub(crate) fn exceeds_stored_send(&self) -> bool {
        let send = &self.request;
        send.silent || !send.push_text.is_empty() || send.thread.is_some() || !send.attachments.is_empty()
    }

    /// Serializes the message as a `Send` frame of the client protocol, which every later release can decode. Fails if
    /// the message exceeds a protocol limit.
    pub fn encode(&self) -> Result<Bytes, StoreError> {
        self.request.check().map_err(invalid)?;
        let request = message::Send {
            request: STORED_REQUEST,
            first_attempt_ms: self.first_attempt_ms.unwrap_or(0),
            ..self.request.clone()
        };
        Ok(Message::Send(request).encode())
    }

    /// Deserializes the output of [`Self::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, StoreError> {
        let frame = frame::decode(&mut BytesMut::from(bytes)).map_err(invalid)?;
        let frame = frame.ok_or_else(|| invalid("the frame is truncated"))?;
        let mut request = message::Send::decode(&frame).map_err(invalid)?;
        request.request = message::UNSENT;
        let first_attempt_ms = std::mem::take(&mut request.first_attempt_ms);
        Ok(Self {
            request,
            first_attempt_ms: (first_attempt_ms > 0).then_some(first_attempt_ms),
        })
    }
}

fn invalid(error: impl std::fmt::Display) -> StoreError {
    StoreError(format!("invalid unsent message: {error}"))
}

impl From<StoredSend> for UnsentMessage {
    fn from(send: StoredSend) -> Self {
        let key = (send.group, send.channel);
        Self {
            request: send.draft.into_request(key, send.client_message_id),
            first_attempt_ms: send.first_attempt_ms,
        }
    }
}

impl From<UnsentMessage> for StoredSend {
    /// Drops the push text, `silent`, the root of a reply and the attachments.
    fn from(message: UnsentMessage) -> Self {
        // Exhaustive on purpose. A new option has no place in a `Draft`, so `exceeds_stored_send` must report it: a retry
        // after a restart would otherwise differ from the first attempt.
        let message::Send {
            request: _,
            group,
            channel,
            client_message_id,
            first_attempt_ms: _,
            body,
            qualities,
            expansion,
            push_text: _,
            silent: _,
            thread: _,
            attachments: _,
        } = message.request;
        Self {
            group,
            channel,
            client_message_id,
            first_attempt_ms: message.first_attempt_ms,
            draft: Draft {
                body,
                qualities,
                expansion,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{LocalStore, MemoryStore, Stored};

    fn stored(draft: Draft, first_attempt_ms: Option<u64>) -> StoredSend {
        StoredSend {
            group: GroupId::new("town").unwrap(),
            channel: ChannelId::new("hall").unwrap(),
            client_message_id: ClientMessageId(7),
            first_attempt_ms,
            draft,
        }
    }

    #[test]
    fn a_message_survives_encoding_and_a_truncated_one_is_refused() {
        for first_attempt_ms in [None, Some(99)] {
            let send = stored(Draft::from("hi").of_type("text").uncounted(), first_attempt_ms);
            let message = UnsentMessage::from(send.clone());
            let bytes = message.encode().unwrap();
            assert_eq!(UnsentMessage::decode(&bytes).as_ref(), Ok(&message));
            assert_eq!(StoredSend::from(message), send);
            assert!((0..bytes.len()).all(|end| UnsentMessage::decode(&bytes[..end]).is_err()));
        }
    }

    /// A store written for an earlier release.
    #[derive(Debug, Default)]
    struct OlderStore(MemoryStore);

    impl LocalStore for OlderStore {
        fn load(&self) -> Result<Stored, StoreError> {
            self.0.load()
        }

        fn save_send(&self, send: &StoredSend) -> Result<(), StoreError> {
            self.0.save_send(send)
        }

        fn remove_send(
            &self,
            group: &GroupId,
            channel: &ChannelId,
            id: ClientMessageId,
        ) -> Result<(), StoreError> {
            self.0.remove_send(group, channel, id)
        }

        fn save_position(&self, place: &message::Place) -> Result<(), StoreError> {
            self.0.save_position(place)
        }
    }

    #[test]
    fn a_store_that_would_drop_an_option_refuses_the_message() {
        let (store, plain) = (
            OlderStore::default(),
            UnsentMessage::from(stored("hi".into(), None)),
        );
        let (epoch, seq) = (crate::Epoch(1), crate::Seq(5));
        let root = Some(crate::Position { epoch, seq });
        let mut messages = [(); 4].map(|()| plain.clone());
        messages[0].request.push_text = "ping".to_owned();
        messages[1].request.silent = true;
        messages[2].request.thread = root;
        messages[3].request.attachments =
            vec![Attachment::new(crate::FileId::new(1), "a.txt", "text/plain", 3)];
        for message in messages {
            assert_eq!(
                UnsentMessage::decode(&message.encode().unwrap()).as_ref(),
                Ok(&message)
            );
            assert!(store.save_unsent(&message).unwrap_err().0.contains("save_unsent"));
        }
        assert_eq!(store.load_unsent(), Ok(Vec::new()));
        store.save_unsent(&plain).unwrap();
        assert_eq!(store.load_unsent(), Ok(vec![plain]));
    }

    #[test]
    fn a_message_over_a_limit_is_not_encoded() {
        let send = stored(Draft::from("hi").of_type("t".repeat(65)), None);
        assert!(UnsentMessage::from(send).encode().is_err());
    }
}
