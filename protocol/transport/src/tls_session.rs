//! A server-side TLS session that drops everything but its keys after the handshake, to save memory.
//!
//! quinn's own session keeps the rustls connection for the lifetime of the QUIC connection: handshake
//! buffers, record keys that QUIC never uses, and the packet keys for the next key update (which quinn
//! performs after ten to a thousand packets, and then once in millions). That is a quarter of an idle
//! client's memory on an edge.
//!
//! After the handshake a server needs TLS only to derive key updates. Clients have no certificates here, and
//! QUIC forbids their post-handshake messages (RFC 9001, 4.4 and 6). Certificates and settings are in `tls`.

use std::any::Any;
use std::io::Cursor;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use quinn::crypto::rustls::{HandshakeData, QuicServerConfig};
use quinn_proto::crypto::{
    self, CryptoError, ExportKeyingMaterialError, HeaderKey, KeyPair, Keys, PacketKey, UnsupportedVersion,
};
use quinn_proto::transport_parameters::TransportParameters;
use quinn_proto::{ConnectionId, Side, TransportError, TransportErrorCode};
use rand::RngExt as _;
use rustls::PeerIncompatible::NoKxGroupsInCommon;
use rustls::quic::{KeyChange, PacketKeySet, Secrets, ServerConnection, Version};

use crate::ack_frequency::{Acks, client_parameters};
use crate::amplification::validation;
use crate::connection_ids;
use crate::settings::CLIENT_ACK_DELAY;

/// The only QUIC version that [`TlsSession`] handles; connections of other versions use quinn's own session.
const QUIC_V1: u32 = 1;

/// The alert `unexpected_message` of TLS (RFC 8446, 6).
const UNEXPECTED_MESSAGE: u8 = 10;

/// The crypto configuration of the client-facing listener, which creates [`TlsSession`]s.
pub(crate) struct ServerCrypto {
    quinn: Arc<QuicServerConfig>,
    tls: Arc<rustls::ServerConfig>,
    /// For clients that have none of the faster key exchanges.
    with_p384: Arc<rustls::ServerConfig>,
    /// The range from which each client's ACK delay is drawn; `None` leaves the delay to quinn.
    ack_delay: Option<Range<Duration>>,
}

impl ServerCrypto {
    /// Combines quinn's and rustls's configurations. `quinn` must have been built from `with_p384`.
    pub fn new(
        quinn: QuicServerConfig,
        tls: Arc<rustls::ServerConfig>,
        with_p384: Arc<rustls::ServerConfig>,
    ) -> Self {
        Self {
            quinn: Arc::new(quinn),
            tls,
            with_p384,
            ack_delay: Some(CLIENT_ACK_DELAY),
        }
    }

    /// A copy with another ACK frequency.
    pub fn with_acks(&self, acks: Acks) -> Self {
        Self {
            quinn: Arc::clone(&self.quinn),
            tls: Arc::clone(&self.tls),
            with_p384: Arc::clone(&self.with_p384),
            ack_delay: match acks {
                Acks::OfQuinn => None,
                Acks::OfThrong => Some(CLIENT_ACK_DELAY),
                #[cfg(test)]
                Acks::After(delay) => Some(delay..delay + Duration::from_nanos(1)),
            },
        }
    }

    /// Starts a session for QUIC version 1.
    fn begin(self: Arc<Self>, params: &TransportParameters) -> Result<TlsSession, rustls::Error> {
        let mut parameters = Vec::new();
        params.write(&mut parameters);
        crate::ack_frequency::advertise_local_ack_delay(&mut parameters);
        let tls = ServerConnection::new(Arc::clone(&self.tls), Version::V1, parameters.clone())?;
        let ack_delay = self
            .ack_delay
            .clone()
            .map(|delays| rand::rng().random_range(delays));
        Ok(TlsSession {
            crypto: self,
            phase: Phase::Handshake {
                tls: Box::new(tls),
                start: Some(Box::new(Start {
                    parameters,
                    hello: Vec::new(),
                })),
                validated: Arc::default(),
                ack_delay,
            },
            has_data: false,
            limits: Limits::default(),
            next: KeySource::None,
        })
    }
}

impl crypto::ServerConfig for ServerCrypto {
    fn initial_keys(&self, version: u32, dst_cid: &ConnectionId) -> Result<Keys, UnsupportedVersion> {
        self.quinn.initial_keys(version, dst_cid)
    }

    fn retry_tag(&self, version: u32, orig_dst_cid: &ConnectionId, packet: &[u8]) -> [u8; 16] {
        self.quinn.retry_tag(version, orig_dst_cid, packet)
    }

    fn start_session(
        self: Arc<Self>,
        version: u32,
        params: &TransportParameters,
    ) -> Box<dyn crypto::Session> {
        let quinn = Arc::clone(&self.quinn);
        if version != QUIC_V1 {
            return quinn.start_session(version, params);
        }
        match self.begin(params) {
            Ok(session) => Box::new(session),
            // Fails only without TLS 1.3 or its cipher suites; leave that case to quinn.
            Err(_) => quinn.start_session(version, params),
        }
    }
}

enum Phase {
    Handshake {
        tls: Box<ServerConnection>,
        /// Kept until the `ClientHello` is answered.
        start: Option<Box<Start>>,
        /// Set once a Handshake packet from the client decrypts, which validates its address.
        validated: Arc<AtomicBool>,
        /// The ACK delay to request from the client.
        ack_delay: Option<Duration>,
    },
    /// The handshake is complete; only the ALPN result remains.
    Complete { protocol: Option<Vec<u8>> },
}

/// The input of a handshake, to repeat it with P-384. Over QUIC, rustls cannot choose a configuration by the `ClientHello`.
struct Start {
    parameters: Vec<u8>,
    /// rustls ends a handshake whose message exceeds 64 KiB, which bounds this copy.
    hello: Vec<u8>,
}

/// The session of one connection.
struct TlsSession {
    crypto: Arc<ServerCrypto>,
    phase: Phase,
    /// quinn has been notified that handshake data is available.
    has_data: bool,
    /// The properties of the packet keys, cached so that reading them derives no key. They are equal for all keys of a cipher suite.
    limits: Limits,
    next: KeySource,
}

/// The source of the keys for the next key update.
enum KeySource {
    None,
    Secrets(Box<Secrets>),
    /// The key update that was returned last, from which the next secrets are derived.
    After(Arc<KeyUpdate>),
}

impl TlsSession {
    fn tls(&self) -> Option<&ServerConnection> {
        match &self.phase {
            Phase::Handshake { tls, .. } => Some(tls),
            Phase::Complete { .. } => None,
        }
    }
}

impl crypto::Session for TlsSession {
    fn initial_keys(&self, dst_cid: &ConnectionId, _: Side) -> Keys {
        // Cannot fail: these sessions are all of version 1.
        match crypto::ServerConfig::initial_keys(&*self.crypto, QUIC_V1, dst_cid) {
            Ok(keys) => keys,
            Err(_) => unreachable!("invariant: version 1 is supported"),
        }
    }

    fn handshake_data(&self) -> Option<Box<dyn Any>> {
        if !self.has_data {
            return None;
        }
        let (protocol, server_name) = match &self.phase {
            Phase::Handshake { tls, .. } => (
                tls.alpn_protocol().map(Vec::from),
                tls.server_name().map(str::to_owned),
            ),
            // The server name is never used, so it is not kept.
            Phase::Complete { protocol } => (protocol.clone(), None),
        };
        Some(Box::new(HandshakeData {
            protocol,
            server_name,
        }))
    }

    /// Clients have no certificates, so this method reports address validation instead; see [`validation`].
    fn peer_identity(&self) -> Option<Box<dyn Any>> {
        match &self.phase {
            Phase::Handshake { validated, .. } if !validated.load(Ordering::Relaxed) => None,
            _ => Some(Box::new(validation::ValidatedMarker)),
        }
    }

    fn early_crypto(&self) -> Option<(Box<dyn HeaderKey>, Box<dyn PacketKey>)> {
        None
    }

    fn early_data_accepted(&self) -> Option<bool> {
        None
    }

    fn is_handshaking(&self) -> bool {
        self.tls().is_some_and(|tls| tls.is_handshaking())
    }

    #[expect(
        deprecated,
        reason = "quinn does not pass the packet number space that the replacement needs"
    )]
    fn read_handshake(&mut self, buf: &[u8]) -> Result<bool, TransportError> {
        let Phase::Handshake { tls, start, .. } = &mut self.phase else {
            return Err(TransportError {
                code: TransportErrorCode::crypto(UNEXPECTED_MESSAGE),
                frame: None,
                reason: "TLS message after the handshake".to_owned(),
            });
        };
        if let Some(start) = start {
            start.hello.extend_from_slice(buf);
        }
        let mut result = tls.read_hs(buf);
        if result == Err(NoKxGroupsInCommon.into())
            && let Some(Start { parameters, hello }) = start.take().map(|start| *start)
            && let Ok(slower) =
                ServerConnection::new(Arc::clone(&self.crypto.with_p384), Version::V1, parameters)
        {
            **tls = slower;
            result = tls.read_hs(&hello);
        }
        result.map_err(|error| TransportError {
            code: match tls.alert() {
                Some(alert) => TransportErrorCode::crypto(alert.into()),
                None => TransportErrorCode::PROTOCOL_VIOLATION,
            },
            frame: None,
            reason: format!("TLS: {error}"),
        })?;
        let has_data = tls.alpn_protocol().is_some() || tls.server_name().is_some() || !tls.is_handshaking();
        Ok(has_data && !std::mem::replace(&mut self.has_data, has_data))
    }

    fn transport_parameters(&self) -> Result<Option<TransportParameters>, TransportError> {
        let Phase::Handshake { tls, ack_delay, .. } = &self.phase else {
            return Ok(None);
        };
        let Some(parameters) = tls.quic_transport_parameters() else {
            return Ok(None);
        };
        let parameters = connection_ids::limit_connection_ids(parameters);
        Ok(Some(match *ack_delay {
            Some(delay) => client_parameters(&parameters, delay)?,
            None => TransportParameters::read(Side::Server, &mut Cursor::new(parameters))?,
        }))
    }

    fn write_handshake(&mut self, buf: &mut Vec<u8>) -> Option<Keys> {
        let Phase::Handshake {
            tls,
            start,
            validated,
            ..
        } = &mut self.phase
        else {
            return None;
        };
        let key_change = tls.write_hs(buf);
        if !buf.is_empty() {
            *start = None;
        }
        let (keys, validated) = match key_change {
            Some(KeyChange::Handshake { keys }) => (keys, Some(Arc::clone(validated))),
            Some(KeyChange::OneRtt { keys, next }) => {
                self.limits = Limits::from_key(&keys.local.packet);
                self.next = KeySource::Secrets(Box::new(next));
                (keys, None)
            }
            None => {
                if buf.is_empty() && !tls.is_handshaking() {
                    // The session ticket was the last message to write, so the rustls connection can be dropped.
                    let protocol = tls.alpn_protocol().map(Vec::from);
                    self.phase = Phase::Complete { protocol };
                }
                return None;
            }
        };
        Some(Keys {
            header: KeyPair {
                local: Box::new(keys.local.header),
                remote: Box::new(keys.remote.header),
            },
            packet: KeyPair {
                local: Box::new(keys.local.packet),
                remote: validation::flag_on_decrypt(Box::new(keys.remote.packet), validated),
            },
        })
    }

    fn next_1rtt_keys(&mut self) -> Option<KeyPair<Box<dyn PacketKey>>> {
        let secrets = match std::mem::replace(&mut self.next, KeySource::None) {
            KeySource::None => return None,
            KeySource::Secrets(secrets) => secrets,
            KeySource::After(update) => update.derive_next(),
        };
        let update = KeyUpdate::new(secrets);
        self.next = KeySource::After(Arc::clone(&update));
        Some(update.key_pair(self.limits))
    }

    fn is_valid_retry(&self, _: &ConnectionId, _: &[u8], _: &[u8]) -> bool {
        // Only clients receive Retry packets.
        false
    }

    fn export_keying_material(
        &self,
        _: &mut [u8],
        _: &[u8],
        _: &[u8],
    ) -> Result<(), ExportKeyingMaterialError> {
        // The exporter secret is not kept.
        Err(ExportKeyingMaterialError)
    }
}

/// The packet keys of a key update, derived when they are first used.
struct KeyUpdate {
    /// The secrets of these keys. Deriving the keys advances them to those of the next update.
    secrets: Mutex<Option<Box<Secrets>>>,
    keys: OnceLock<PacketKeySet>,
}

impl KeyUpdate {
    fn new(secrets: Box<Secrets>) -> Arc<Self> {
        Arc::new(Self {
            secrets: Mutex::new(Some(secrets)),
            keys: OnceLock::new(),
        })
    }

    fn keys(&self) -> &PacketKeySet {
        self.keys.get_or_init(|| {
            let mut secrets = self.secrets.lock();
            secrets
                .as_mut()
                .expect("invariant: the keys are derived before the secrets are taken")
                .next_packet_keys()
        })
    }

    /// Derives this update's keys and takes the secrets of the next one. Panics if it is called twice.
    fn derive_next(&self) -> Box<Secrets> {
        self.keys();
        let secrets = self.secrets.lock().take();
        secrets.expect("invariant: a session takes an update's secrets once")
    }

    fn key_pair(self: Arc<Self>, limits: Limits) -> KeyPair<Box<dyn PacketKey>> {
        let half = |direction| {
            let update = Arc::clone(&self);
            Box::new(UpdateKey {
                update,
                direction,
                limits,
            })
        };
        KeyPair {
            local: half(Direction::Local),
            remote: half(Direction::Remote),
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Direction {
    Local,
    Remote,
}

/// The packet key of one direction of an update.
struct UpdateKey {
    update: Arc<KeyUpdate>,
    direction: Direction,
    limits: Limits,
}

impl UpdateKey {
    fn key(&self) -> &impl PacketKey {
        let keys = self.update.keys();
        match self.direction {
            Direction::Local => &keys.local,
            Direction::Remote => &keys.remote,
        }
    }
}

impl PacketKey for UpdateKey {
    fn encrypt(&self, packet: u64, buf: &mut [u8], header_len: usize) {
        PacketKey::encrypt(self.key(), packet, buf, header_len);
    }

    fn decrypt(&self, packet: u64, header: &[u8], payload: &mut BytesMut) -> Result<(), CryptoError> {
        PacketKey::decrypt(self.key(), packet, header, payload)
    }

    fn tag_len(&self) -> usize {
        self.limits.tag_len
    }

    fn confidentiality_limit(&self) -> u64 {
        self.limits.confidentiality
    }

    fn integrity_limit(&self) -> u64 {
        self.limits.integrity
    }
}

/// The properties of a packet key that quinn reads before using it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Limits {
    tag_len: usize,
    confidentiality: u64,
    integrity: u64,
}

impl Limits {
    fn from_key(key: &(impl PacketKey + ?Sized)) -> Self {
        Self {
            tag_len: key.tag_len(),
            confidentiality: key.confidentiality_limit(),
            integrity: key.integrity_limit(),
        }
    }
}

#[cfg(test)]
mod tests {
    use quinn_proto::crypto::Session as _;
    use rustls::crypto::CryptoProvider;
    use rustls::crypto::ring::kx_group::SECP384R1;
    use rustls::quic::ClientConnection;

    use super::*;
    use crate::dev_ca::DevCa;
    use crate::tls::{self, Identity};

    const ALPN: &[u8] = b"test";

    /// The default transport parameters.
    fn parameters() -> TransportParameters {
        TransportParameters::read(Side::Server, &mut Cursor::new(&[])).unwrap()
    }

    /// Both ends of a completed handshake, with their keys.
    struct Pair {
        server: TlsSession,
        client: ClientConnection,
        keys: Keys,
        client_keys: rustls::quic::Keys,
        client_next: Secrets,
    }

    fn pair() -> Pair {
        pair_with(tls::keyless())
    }

    fn pair_with(provider: Arc<CryptoProvider>) -> Pair {
        let dir = tempfile::tempdir().unwrap();
        let leaf = DevCa::open(dir.path()).unwrap().server("server", &[]).unwrap();
        let identity = Identity::load(&leaf.cert, &leaf.key).unwrap();
        let crypto = Arc::new(tls::server_config(&identity, &[ALPN]).unwrap());
        let mut server = crypto.begin(&parameters()).unwrap();
        let mut config = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_root_certificates(tls::load_roots(&leaf.ca).unwrap())
            .with_no_client_auth();
        config.alpn_protocols = vec![ALPN.to_vec()];
        let mut ours = Vec::new();
        parameters().write(&mut ours);
        let name = "localhost".try_into().unwrap();
        let mut client = ClientConnection::new(Arc::new(config), Version::V1, name, ours).unwrap();
        let mut keys = None;
        let mut client_keys = None;
        let mut notifications = 0;
        assert!(server.is_handshaking() && server.handshake_data().is_none());
        loop {
            let mut sent = Vec::new();
            if let Some(KeyChange::OneRtt { keys, next }) = client.write_hs(&mut sent) {
                client_keys = Some((keys, next));
            }
            let mut moved = !sent.is_empty();
            // A message can span several packets.
            for part in sent.chunks(100) {
                notifications += usize::from(server.read_handshake(part).unwrap());
            }
            let mut response = Vec::new();
            if let Some(new) = server.write_handshake(&mut response) {
                keys = Some(new);
                moved = true;
            }
            if !response.is_empty() {
                #[expect(deprecated, reason = "as in quinn")]
                client.read_hs(&response).unwrap();
                moved = true;
            }
            if !moved && !client.is_handshaking() {
                break;
            }
        }
        assert_eq!(notifications, 1, "handshake data is announced once");
        assert_eq!(
            client.handshake_kind(),
            Some(rustls::HandshakeKind::Full),
            "the first key share is accepted"
        );
        let (client_keys, client_next) = client_keys.unwrap();
        Pair {
            server,
            client,
            keys: keys.unwrap(),
            client_keys,
            client_next,
        }
    }

    fn assert_keys_match(server: &KeyPair<Box<dyn PacketKey>>, client: &PacketKeySet) {
        let (header, text) = (b"header", b"a message");
        let tag = server.local.tag_len();
        let mut packet = [&header[..], &text[..], &vec![0; tag][..]].concat();
        server.local.encrypt(7, &mut packet, header.len());
        let plain = client
            .remote
            .decrypt_in_place(7, header, &mut packet[header.len()..]);
        assert_eq!(plain.unwrap(), text);

        let mut body = text.to_vec();
        let tag = client.local.encrypt_in_place(8, header, &mut body).unwrap();
        body.extend_from_slice(tag.as_ref());
        let mut body = BytesMut::from(&body[..]);
        server.remote.decrypt(8, header, &mut body).unwrap();
        assert_eq!(&body[..], text);
        assert!(
            server
                .remote
                .decrypt(9, header, &mut BytesMut::from(&packet[..]))
                .is_err()
        );
    }

    #[test]
    fn only_the_alpn_protocol_and_the_keys_outlive_the_handshake() {
        let mut pair = pair();
        assert!(matches!(pair.server.phase, Phase::Complete { .. }));
        assert!(!pair.server.is_handshaking());
        let data = pair.server.handshake_data().unwrap();
        let data = data.downcast::<HandshakeData>().unwrap();
        assert_eq!(data.protocol.as_deref(), Some(ALPN));
        let set = PacketKeySet {
            local: pair.client_keys.local.packet,
            remote: pair.client_keys.remote.packet,
        };
        assert_keys_match(&pair.keys.packet, &set);
        let mut more = Vec::new();
        assert!(pair.server.write_handshake(&mut more).is_none() && more.is_empty());
        assert!(!pair.client.is_handshaking());
    }

    #[test]
    fn a_client_that_has_only_p384_is_accepted() {
        let mut pair = pair_with(Arc::new(CryptoProvider {
            kx_groups: vec![SECP384R1],
            ..tls::ring_provider()
        }));
        let keys = pair.server.next_1rtt_keys().unwrap();
        assert_keys_match(&keys, &pair.client_next.next_packet_keys());
    }

    #[test]
    fn a_message_after_the_handshake_is_an_error() {
        let mut pair = pair();
        // A TLS KeyUpdate message, which QUIC forbids.
        let error = pair.server.read_handshake(&[24, 0, 0, 1, 0]).unwrap_err();
        assert_eq!(u64::from(error.code), 0x0100 + u64::from(UNEXPECTED_MESSAGE));
    }

    #[test]
    fn updated_keys_match_the_peers_and_are_derived_lazily() {
        let mut pair = pair();
        for _ in 0..3 {
            let keys = pair.server.next_1rtt_keys().unwrap();
            let KeySource::After(update) = &pair.server.next else {
                panic!("an update was handed out");
            };
            assert_eq!(
                Limits::from_key(&*pair.keys.packet.local),
                Limits::from_key(&*keys.local)
            );
            assert!(update.keys.get().is_none(), "the keys are not derived before use");
            assert_keys_match(&keys, &pair.client_next.next_packet_keys());
        }
    }

    #[test]
    fn an_unused_key_update_still_advances_the_secrets() {
        let mut pair = pair();
        pair.server.next_1rtt_keys().unwrap();
        pair.client_next.next_packet_keys();
        let keys = pair.server.next_1rtt_keys().unwrap();
        assert_keys_match(&keys, &pair.client_next.next_packet_keys());
    }

    #[test]
    fn an_invalid_handshake_message_is_a_tls_error() {
        let dir = tempfile::tempdir().unwrap();
        let leaf = DevCa::open(dir.path()).unwrap().server("server", &[]).unwrap();
        let identity = Identity::load(&leaf.cert, &leaf.key).unwrap();
        let crypto = Arc::new(tls::server_config(&identity, &[ALPN]).unwrap());
        let mut server = crypto.begin(&parameters()).unwrap();
        let error = server.read_handshake(&[0xff, 0, 0, 1, 0]).unwrap_err();
        assert!(error.reason.starts_with("TLS"), "{error}");
        assert!(server.is_handshaking() && server.next_1rtt_keys().is_none());
    }
}
