//! UDP sockets and the QUIC endpoint shared by all kinds of connection.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use quinn::{ConnectionId, ConnectionIdGenerator, EndpointConfig};
use rand::Rng;
use ring::hmac;
use socket2::{Domain, Protocol, Socket, Type};

use crate::gso::GsoRuntime;
use crate::settings::RESET_INTERVAL;

/// The kernel buffer per socket and direction, which absorbs the burst of a whole fan-out. Linux
/// caps it at `net.core.rmem_max` and `wmem_max`.
pub(crate) const SOCKET_BUFFER: usize = 4 * 1024 * 1024;
/// The smallest buffer worth requesting; below it the system's default stays.
const SOCKET_BUFFER_MIN: usize = 256 * 1024;
/// The length of a connection id: enough to make random collisions negligible.
pub(crate) const CID_BYTES: usize = 8;

/// Why an address could not be bound.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// Another process listens there.
    #[error("UDP {addr} is in use by another process; stop it or choose another port")]
    InUse { addr: SocketAddr },
    /// The address is not local, or the system refuses it.
    #[error("cannot listen on UDP {addr}: {source}")]
    Io { addr: SocketAddr, source: io::Error },
}

impl BindError {
    pub(crate) fn new(addr: SocketAddr, source: io::Error) -> Self {
        if source.kind() == io::ErrorKind::AddrInUse {
            Self::InUse { addr }
        } else {
            Self::Io { addr, source }
        }
    }
}

/// Binds a UDP socket; `[::]` includes IPv4.
pub(crate) fn bind(addr: SocketAddr) -> Result<UdpSocket, BindError> {
    open(addr, false).map_err(|source| BindError::new(addr, source))
}

fn open(addr: SocketAddr, shared: bool) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, Some(Protocol::UDP))?;
    if addr.is_ipv6() {
        socket.set_only_v6(!addr.ip().is_unspecified())?;
    }
    grow_buffers(&socket);
    if shared {
        socket.set_reuse_port(true)?;
    }
    socket.bind(&addr.into())?;
    Ok(socket.into())
}

pub(crate) fn grow_buffers(socket: &Socket) {
    grow_buffer(|bytes| socket.set_recv_buffer_size(bytes));
    grow_buffer(|bytes| socket.set_send_buffer_size(bytes));
}

/// Sets the largest buffer that the system accepts: macOS and iOS can refuse a size above `kern.ipc.maxsockbuf`, where Linux
/// caps it.
fn grow_buffer(mut set: impl FnMut(usize) -> io::Result<()>) {
    let mut bytes = SOCKET_BUFFER;
    while bytes >= SOCKET_BUFFER_MIN && set(bytes).is_err() {
        bytes /= 2;
    }
}

/// Binds sockets to one address with `SO_REUSEPORT`, so that the kernel spreads peers over them. The first binds
/// without the option and sets it afterwards, so that an address in use by another process is still an error.
#[cfg(feature = "server")]
pub(crate) fn bind_many(addr: SocketAddr, sockets: usize) -> Result<Vec<UdpSocket>, BindError> {
    let first = bind(addr)?;
    let addr = local_addr(&first)?;
    let failed = |source| BindError::new(addr, source);
    if sockets > 1 {
        socket2::SockRef::from(&first)
            .set_reuse_port(true)
            .map_err(failed)?;
    }
    let mut bound = vec![first];
    while bound.len() < sockets {
        bound.push(open(addr, true).map_err(failed)?);
    }
    Ok(bound)
}

/// Binds a free port on all interfaces, dual-stack if the machine has IPv6.
pub(crate) fn bind_any() -> Result<UdpSocket, BindError> {
    bind(SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 0)).or_else(|_| bind(unspecified()))
}

/// The secret of stateless reset tokens. It is derived from the private key, so it survives restarts.
#[derive(Clone)]
pub(crate) struct ResetSecret(Arc<hmac::Key>);

impl ResetSecret {
    #[cfg(feature = "server")]
    pub(crate) fn new(private_key: &[u8]) -> Self {
        let root = hmac::Key::new(hmac::HMAC_SHA256, private_key);
        let derived = hmac::sign(&root, b"throng stateless reset");
        Self(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref())))
    }

    /// Derives the secret of one node, because nodes can have the same private key and listen on the same wildcard address.
    #[cfg(feature = "server")]
    pub(crate) fn for_node(&self, node: throng_protocol::cluster::PeerId) -> Self {
        let derived = hmac::sign(&self.0, node.to_string().as_bytes());
        Self(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref())))
    }

    /// Derives the key for one address. If endpoints shared a key, an observer of a connection id could
    /// obtain a valid reset from the wrong one (RFC 9000, section 21.11).
    fn key_for(&self, addr: SocketAddr) -> hmac::Key {
        let derived = hmac::sign(&self.0, addr.to_string().as_bytes());
        hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref())
    }
}

/// Creates an endpoint on a socket. With a secret, the peers of a previous process at this address get
/// a valid stateless reset instead of waiting for their idle timeout.
#[cfg(feature = "server")]
pub(crate) fn endpoint(
    socket: UdpSocket,
    secret: Option<&ResetSecret>,
    server: Option<quinn::ServerConfig>,
) -> Result<quinn::Endpoint, BindError> {
    let addr = local_addr(&socket)?;
    let runtime = GsoRuntime {
        _watched: secret.and_then(|_| crate::metrics::watch_drops(&socket)),
    };
    quinn::Endpoint::new(config(secret, addr), server, socket, Arc::new(runtime))
        .map_err(|source| BindError::new(addr, source))
}

/// Creates an endpoint that only connects.
pub(crate) fn client_endpoint(
    socket: Arc<dyn quinn::AsyncUdpSocket>,
    addr: SocketAddr,
) -> Result<quinn::Endpoint, BindError> {
    let runtime = Arc::new(GsoRuntime { _watched: None });
    quinn::Endpoint::new_with_abstract_socket(config(None, addr), None, socket, runtime)
        .map_err(|source| BindError::new(addr, source))
}

/// The endpoint configuration, with the reset key for the socket's address.
#[cfg(feature = "server")]
pub(crate) fn config_for(socket: &UdpSocket, secret: &ResetSecret) -> Result<EndpointConfig, BindError> {
    Ok(config(Some(secret), local_addr(socket)?))
}

pub(crate) fn local_addr(socket: &UdpSocket) -> Result<SocketAddr, BindError> {
    socket
        .local_addr()
        .map_err(|source| BindError::new(unspecified(), source))
}

fn config(secret: Option<&ResetSecret>, addr: SocketAddr) -> EndpointConfig {
    let mut config = match secret {
        Some(secret) => EndpointConfig::new(Arc::new(secret.key_for(addr))),
        None => EndpointConfig::default(),
    };
    // A restarted edge must reset thousands of clients; quinn's default of one reset per 20 ms would leave
    // most of them waiting. A reset is smaller than the packet it answers, so there is no amplification.
    config.min_reset_interval(RESET_INTERVAL);
    // With quinn's default generator, the endpoint would drop packets with the ids of a previous process without sending a reset.
    config.cid_generator(|| Box::new(RandomCids));
    config
}

/// A placeholder for an unknown address; also the IPv4 wildcard with port 0.
pub(crate) fn unspecified() -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0)
}

/// Converts the IPv4-mapped address that a dual-stack socket reports back to IPv4.
pub(crate) fn canonical(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}

/// A random connection id, which reveals nothing to an observer.
pub(crate) fn random_id() -> ConnectionId {
    let mut bytes = [0; CID_BYTES];
    rand::rng().fill_bytes(&mut bytes);
    ConnectionId::new(&bytes)
}

struct RandomCids;

impl ConnectionIdGenerator for RandomCids {
    fn generate_cid(&mut self) -> ConnectionId {
        random_id()
    }

    fn cid_len(&self) -> usize {
        CID_BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(feature = "server")]
    fn edges_with_one_key_and_listen_address_cannot_reset_each_others_connections() {
        use throng_protocol::{cluster::PeerId, ids::EdgeId};
        let token = |edge| {
            let secret = ResetSecret::new(b"key").for_node(PeerId::Edge(EdgeId(edge)));
            hmac::sign(&secret.key_for(unspecified()), b"connection id")
                .as_ref()
                .to_vec()
        };
        assert_eq!(token(1), token(1), "a restart keeps the key");
        assert_ne!(token(1), token(2));
    }

    #[test]
    fn a_refused_buffer_size_is_halved_until_the_system_accepts_it() {
        for (limit, expected) in [(usize::MAX, Some(4 << 20)), (3_700_000, Some(2 << 20)), (0, None)] {
            let mut granted = None;
            grow_buffer(|bytes| {
                granted = (bytes <= limit).then_some(bytes);
                granted.map(drop).ok_or(io::ErrorKind::OutOfMemory.into())
            });
            assert_eq!(granted, expected, "{limit}");
        }
    }
}
