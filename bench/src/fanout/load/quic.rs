//! Clients of the bare quinn server. Each has one bidirectional stream of length-prefixed bodies.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::{Bytes, BytesMut};
use throng_transport::{Trust, bare};

use super::run_bounded;
use super::throng::SOCKETS;
use crate::fanout::meter::Meter;
use crate::fanout::scenario::Scenario;

/// The first byte of a publisher's stream, which declares its role.
pub const PUBLISHER: u8 = b'p';
/// The first byte of a subscriber's stream.
pub const SUBSCRIBER: u8 = b's';

pub struct Publisher {
    _connection: quinn::Connection,
    stream: quinn::SendStream,
}

impl Publisher {
    pub async fn publish(&mut self, body: Bytes) -> Result<()> {
        self.stream.write_chunk(framed(&body)).await.context("publishing")
    }
}

/// Prefixes a body with its length.
pub fn framed(body: &[u8]) -> Bytes {
    let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
    [&length.to_be_bytes(), body].concat().into()
}

/// Takes the next body from the buffer, if it is complete.
pub fn next(buffer: &mut BytesMut) -> Option<Bytes> {
    let length = u32::from_be_bytes(*buffer.first_chunk()?) as usize;
    if buffer.len() < 4 + length {
        return None;
    }
    let mut frame = buffer.split_to(4 + length);
    Some(frame.split_off(4).freeze())
}

/// Connects all subscribers and publishers, and returns the publishers.
pub async fn connect(
    scenario: &Scenario,
    addr: SocketAddr,
    ca: &Path,
    meter: &Arc<Meter>,
) -> Result<Vec<Publisher>> {
    let trust = Trust::ca_file(ca)?;
    let endpoint = |_| bare::client(&trust).context("opening a socket");
    let endpoints: Vec<quinn::Endpoint> = (0..SOCKETS).map(endpoint).collect::<Result<_>>()?;
    run_bounded(scenario.subscribers, |number| {
        let (endpoint, meter) = (endpoints[number % SOCKETS].clone(), meter.clone());
        async move {
            let (connection, hello, mut stream) = open(&endpoint, addr, SUBSCRIBER).await?;
            tokio::spawn(async move {
                let mut buffer = BytesMut::new();
                while let Ok(Some(chunk)) = stream.read_chunk(usize::MAX, true).await {
                    buffer.extend_from_slice(&chunk.bytes);
                    while let Some(body) = next(&mut buffer) {
                        meter.received(&body);
                    }
                }
                drop((connection, hello));
            });
            Ok(())
        }
    })
    .await?;
    run_bounded(scenario.publishers, |number| {
        let endpoint = endpoints[number % SOCKETS].clone();
        async move {
            let (connection, stream, _) = open(&endpoint, addr, PUBLISHER).await?;
            Ok(Publisher {
                _connection: connection,
                stream,
            })
        }
    })
    .await
}

/// Connects, sends the role, and waits until the server echoes it.
async fn open(
    endpoint: &quinn::Endpoint,
    addr: SocketAddr,
    role: u8,
) -> Result<(quinn::Connection, quinn::SendStream, quinn::RecvStream)> {
    let connection = endpoint.connect(addr, "localhost")?.await.context("connecting")?;
    let (mut send, mut receive) = connection.open_bi().await?;
    send.write_all(&[role]).await?;
    let mut echo = [0];
    receive
        .read_exact(&mut echo)
        .await
        .context("waiting for the server")?;
    Ok((connection, send, receive))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_are_reassembled_byte_by_byte() {
        let whole = [framed(b"one"), framed(b""), framed(b"three")].concat();
        let (mut buffer, mut found) = (BytesMut::new(), Vec::new());
        for byte in whole {
            buffer.extend_from_slice(&[byte]);
            found.extend(next(&mut buffer));
        }
        assert_eq!(found, [&b"one"[..], b"", b"three"]);
    }
}
