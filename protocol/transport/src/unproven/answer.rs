//! Address validation: a Handshake packet that decrypts proves that the client received the server's packets
//! (RFC 9000, 8.1). quinn-proto uses the same rule but does not expose the result.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::BytesMut;
use quinn_proto::crypto::{CryptoError, PacketKey, Session};

/// The marker that a session returns as the peer identity once the client's address is validated.
pub(crate) struct Shown;

/// Whether the address of a session's client is validated.
pub(crate) fn is_shown(session: &dyn Session) -> bool {
    session.peer_identity().is_some_and(|shown| shown.is::<Shown>())
}

/// Wraps `key` so that a successful decryption sets the flag, if one is given.
pub(crate) fn noting(key: Box<dyn PacketKey>, answers: Option<Arc<AtomicBool>>) -> Box<dyn PacketKey> {
    match answers {
        Some(answers) => Box::new(Noting { key, answers }),
        None => key,
    }
}

struct Noting {
    key: Box<dyn PacketKey>,
    answers: Arc<AtomicBool>,
}

impl PacketKey for Noting {
    fn encrypt(&self, packet: u64, buf: &mut [u8], header_len: usize) {
        self.key.encrypt(packet, buf, header_len);
    }

    fn decrypt(&self, packet: u64, header: &[u8], payload: &mut BytesMut) -> Result<(), CryptoError> {
        self.key.decrypt(packet, header, payload)?;
        self.answers.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn tag_len(&self) -> usize {
        self.key.tag_len()
    }

    fn confidentiality_limit(&self) -> u64 {
        self.key.confidentiality_limit()
    }

    fn integrity_limit(&self) -> u64 {
        self.key.integrity_limit()
    }
}
