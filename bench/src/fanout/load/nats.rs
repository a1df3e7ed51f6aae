//! Minimal NATS clients over TLS.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::tls::{Stream, Tls};
use super::{TOPIC, run_bounded};
use crate::fanout::meter::Meter;
use crate::fanout::scenario::Scenario;

/// The size limit of the `INFO` line, which precedes the TLS handshake.
const GREETING_MAX: usize = 4_096;

pub struct Publisher(Connection);

impl Publisher {
    pub async fn publish(&mut self, body: &[u8]) -> Result<()> {
        let head = format!("PUB {TOPIC} {}\r\n", body.len());
        self.0
            .write_bytes(&[head.as_bytes(), body, b"\r\n"].concat())
            .await
    }
}

/// Connects all subscribers and publishers, and returns the publishers.
pub async fn connect(
    scenario: &Scenario,
    addr: SocketAddr,
    ca: &Path,
    meter: &Arc<Meter>,
) -> Result<Vec<Publisher>> {
    let tls = Tls::new(ca)?;
    run_bounded(scenario.subscribers, |_| {
        let (tls, meter) = (tls.clone(), meter.clone());
        async move {
            let mut client = Connection::open(&tls, addr).await?;
            client
                .write_bytes(format!("SUB {TOPIC} 1\r\n").as_bytes())
                .await?;
            client.confirm().await?;
            tokio::spawn(client.receive(meter));
            Ok(())
        }
    })
    .await?;
    run_bounded(scenario.publishers, |_| {
        let tls = tls.clone();
        async move { Ok(Publisher(Connection::open(&tls, addr).await?)) }
    })
    .await
}

pub struct Connection {
    stream: Stream,
    buffer: BytesMut,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Operation {
    Message { subject: Bytes, body: Bytes },
    Ping,
    Pong,
    Other(String),
}

impl Connection {
    pub async fn open(tls: &Tls, addr: SocketAddr) -> Result<Self> {
        let mut stream = Tls::tcp(addr).await?;
        // Read byte by byte, so that no byte of the TLS handshake is consumed.
        let mut greeting = Vec::new();
        while !greeting.ends_with(b"\r\n") {
            ensure!(greeting.len() < GREETING_MAX, "the server's greeting is too long");
            greeting.push(stream.read_u8().await?);
        }
        ensure!(
            greeting.starts_with(b"INFO "),
            "the server does not greet as NATS does"
        );
        let mut connection = Self {
            stream: tls.over(stream).await?,
            buffer: BytesMut::with_capacity(4_096),
        };
        connection
            .write_bytes(
                b"CONNECT {\"verbose\":false,\"pedantic\":false,\"tls_required\":true,\"headers\":true}\r\n",
            )
            .await?;
        connection.confirm().await?;
        Ok(connection)
    }

    /// Waits for a PING's round trip, after which the server has processed all earlier commands.
    pub async fn confirm(&mut self) -> Result<()> {
        self.write_bytes(b"PING\r\n").await?;
        loop {
            match self.read_operation().await? {
                Operation::Pong => return Ok(()),
                Operation::Other(line) if line.starts_with("-ERR") => bail!("the server refuses: {line}"),
                _ => {}
            }
        }
    }

    async fn receive(mut self, meter: Arc<Meter>) -> Result<()> {
        loop {
            match self.read_operation().await? {
                Operation::Message { body, .. } => meter.received(&body),
                Operation::Ping => self.write_bytes(b"PONG\r\n").await?,
                Operation::Pong | Operation::Other(_) => {}
            }
        }
    }

    pub async fn write_bytes(&mut self, bytes: &[u8]) -> Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await.context("writing to the server")
    }

    /// Cancel-safe.
    pub async fn read_operation(&mut self) -> Result<Operation> {
        loop {
            if let Some(found) = next(&mut self.buffer)? {
                return Ok(found);
            }
            let read = self.stream.read_buf(&mut self.buffer).await?;
            ensure!(read > 0, "the server has closed");
        }
    }
}

/// Takes the next operation from the buffer, if it is complete.
fn next(buffer: &mut BytesMut) -> Result<Option<Operation>> {
    let Some(end) = buffer.windows(2).position(|pair| pair == b"\r\n") else {
        return Ok(None);
    };
    let line = str::from_utf8(&buffer[..end]).context("a protocol line is not text")?;
    let Some((subject, _)) = line.strip_prefix("MSG ").and_then(|rest| rest.split_once(' ')) else {
        let operation = match line {
            "PING" => Operation::Ping,
            "PONG" => Operation::Pong,
            _ => Operation::Other(line.to_owned()),
        };
        buffer.advance(end + 2);
        return Ok(Some(operation));
    };
    let subject = "MSG ".len().."MSG ".len() + subject.len();
    let length = line
        .rsplit(' ')
        .next()
        .and_then(|length| length.parse::<usize>().ok());
    let length = length.with_context(|| format!("no length in `{line}`"))?;
    if buffer.len() < end + 2 + length + 2 {
        return Ok(None);
    }
    let message = buffer.split_to(end + 2 + length + 2).freeze();
    Ok(Some(Operation::Message {
        subject: message.slice(subject),
        body: message.slice(end + 2..end + 2 + length),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_reassembled_byte_by_byte() {
        let (mut buffer, mut found) = (BytesMut::new(), Vec::new());
        for byte in b"PING\r\nMSG fanout 1 4\r\na\r\nb\r\n+OK\r\n" {
            buffer.extend_from_slice(&[*byte]);
            found.extend(next(&mut buffer).unwrap());
        }
        let message = Operation::Message {
            subject: "fanout".into(),
            body: "a\r\nb".into(),
        };
        assert_eq!(
            found,
            [Operation::Ping, message, Operation::Other("+OK".to_owned())]
        );
        assert!(next(&mut BytesMut::from("MSG fanout 1 x\r\n")).is_err());
    }
}
