//! JetStream writers that share a connection. Their publishes are coalesced into one write, as NATS's own clients do.

use std::io::Write as _;
use std::sync::{Arc, OnceLock};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use tokio::sync::{Notify, mpsc};

use crate::commit::load::Writer;
use crate::fanout::load::nats::{Connection, Operation};

/// The header block of a publish, with an id of 32 hexadecimal digits.
const HEADER_BYTES: usize = "NATS/1.0\r\nNats-Msg-Id: \r\n\r\n".len() + 32;

/// Publishes one message at a time, each with a new id for deduplication.
#[derive(Clone)]
pub struct Publisher {
    /// The writer's index on its connection, and the last token of its reply subject.
    slot: usize,
    requests: mpsc::Sender<usize>,
    shared: Arc<Shared>,
}

struct Shared {
    /// Random. It prefixes the connection's reply subjects and message ids.
    id: u64,
    subject: String,
    body: Bytes,
    /// By slot.
    acks: Vec<Notify>,
    failure: OnceLock<anyhow::Error>,
}

impl Publisher {
    /// Returns `count` writers. The connection closes when all are dropped.
    pub async fn share(
        mut connection: Connection,
        subject: String,
        body: Bytes,
        count: usize,
    ) -> Result<Vec<Self>> {
        let id: u64 = rand::random();
        connection
            .write_bytes(format!("SUB {id:x}.* 1\r\n").as_bytes())
            .await?;
        connection.confirm().await?;
        let acks = (0..count).map(|_| Notify::new()).collect();
        let shared = Arc::new(Shared {
            id,
            subject,
            body,
            acks,
            failure: OnceLock::new(),
        });
        let (requests, queue) = mpsc::channel(count);
        let writer = |slot| Self {
            slot,
            requests: requests.clone(),
            shared: Arc::clone(&shared),
        };
        let writers = (0..count).map(writer).collect();
        tokio::spawn(async move {
            if let Err(error) = shared.serve(connection, queue).await {
                shared.failure.get_or_init(|| error);
            }
            shared.acks.iter().for_each(Notify::notify_one);
        });
        Ok(writers)
    }
}

impl Writer for Publisher {
    async fn write(&mut self) -> Result<()> {
        let queued = self.requests.send(self.slot).await;
        if queued.is_ok() {
            self.shared.acks[self.slot].notified().await;
        }
        if let Some(error) = self.shared.failure.get() {
            bail!("{error:#}");
        }
        queued.context("the connection is closed")
    }
}

impl Shared {
    async fn serve(&self, mut connection: Connection, mut queue: mpsc::Receiver<usize>) -> Result<()> {
        let Self {
            id, subject, body, ..
        } = self;
        let (mut out, mut number, total) = (Vec::new(), 0u64, HEADER_BYTES + body.len());
        loop {
            tokio::select! {
                biased;
                operation = connection.read_operation() => match operation? {
                    Operation::Message { subject, body } => self.acked(&subject, &body)?,
                    Operation::Ping => connection.write_bytes(b"PONG\r\n").await?,
                    Operation::Other(line) => ensure!(!line.starts_with("-ERR"), "the server refuses: {line}"),
                    Operation::Pong => {}
                },
                first = queue.recv() => {
                    let Some(first) = first else { return Ok(()) };
                    if self.acks.len() > 1 {
                        // Lets the other writers that were just acked join this write.
                        tokio::task::yield_now().await;
                    }
                    out.clear();
                    for slot in [first].into_iter().chain(std::iter::from_fn(|| queue.try_recv().ok())) {
                        number += 1;
                        write!(out, "HPUB {subject} {id:x}.{slot} {HEADER_BYTES} {total}\r\n")?;
                        write!(out, "NATS/1.0\r\nNats-Msg-Id: {id:016x}{number:016x}\r\n\r\n")?;
                        out.extend_from_slice(body);
                        out.extend_from_slice(b"\r\n");
                    }
                    connection.write_bytes(&out).await?;
                }
            }
        }
    }

    fn acked(&self, subject: &[u8], ack: &[u8]) -> Result<()> {
        // A refusal starts with the key `error`.
        ensure!(
            ack.starts_with(b"{\"stream\""),
            "a publish failed: {}",
            String::from_utf8_lossy(ack)
        );
        let slot = str::from_utf8(subject)?.rsplit('.').next();
        let writer = slot.and_then(|slot| self.acks.get(slot.parse::<usize>().ok()?));
        writer.context("an ack matches no writer")?.notify_one();
        Ok(())
    }
}
