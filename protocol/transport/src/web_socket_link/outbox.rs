//! Writes an edge's messages below tungstenite, straight from their shared frames.
//!
//! tungstenite copies each message into a buffer that never shrinks, so one large message would cost its size per subscriber for the
//! life of the connection. Here a frame stays shared, and within the edge's memory budget, until the socket has taken it.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BufMut as _, Bytes};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{BUFFER_BYTES, Stream};

/// The first byte of an unfragmented binary message (RFC 6455, 5.2).
const FINAL_BINARY: u8 = 0x82;

/// The headers and payloads that the next flush of the stream writes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Outbox(Arc<Mutex<VecDeque<Bytes>>>);

impl Outbox {
    /// Wraps the stream to which this outbox is written.
    pub fn attach(&self, stream: Box<dyn Stream>) -> Box<dyn Stream> {
        let outbox = self.clone();
        Box::new(OutboxStream { outbox, stream })
    }

    /// Queues a message for each frame. tungstenite must be flushed first, or they could split one of its pongs.
    pub fn push(&self, frames: Vec<Bytes>) {
        let messages = frames.into_iter().flat_map(|frame| [header(frame.len()), frame]);
        self.0.lock().extend(messages);
    }
}

fn header(length: usize) -> Bytes {
    match (u8::try_from(length), u16::try_from(length)) {
        (Ok(short @ ..126), _) => vec![FINAL_BINARY, short],
        (_, Ok(medium)) => [[FINAL_BINARY, 126], medium.to_be_bytes()].concat(),
        _ => [&[FINAL_BINARY, 127][..], &(length as u64).to_be_bytes()].concat(),
    }
    .into()
}

#[derive(Debug)]
struct OutboxStream {
    outbox: Outbox,
    stream: Box<dyn Stream>,
}

impl AsyncWrite for OutboxStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.as_mut().poll_flush(context))?;
        Pin::new(&mut self.stream).poll_write(context, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { outbox, stream } = self.get_mut();
        let mut parts = outbox.0.lock();
        loop {
            // Before each write, so that TLS buffers one chunk at most.
            ready!(Pin::new(&mut *stream).poll_flush(context))?;
            if parts.is_empty() {
                parts.shrink_to_fit();
                return Poll::Ready(Ok(()));
            }
            let mut chunk = Vec::with_capacity(BUFFER_BYTES);
            for part in &*parts {
                chunk.put_slice(&part[..part.len().min(BUFFER_BYTES - chunk.len())]);
            }
            let mut written = ready!(Pin::new(&mut *stream).poll_write(context, &chunk))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            while let Some(part) = parts.pop_front_if(|part| part.len() <= written) {
                written -= part.len();
            }
            if let Some(part) = parts.front_mut() {
                part.advance(written);
            }
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl AsyncRead for OutboxStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buf)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{SinkExt as _, StreamExt as _};
    use tokio_tungstenite::WebSocketStream;
    use tokio_tungstenite::tungstenite::Message;
    use tokio_tungstenite::tungstenite::protocol::Role;

    use super::*;

    #[tokio::test]
    async fn messages_of_any_length_survive_partial_writes_and_precede_a_later_pong() {
        let ((near, far), outbox) = (tokio::io::duplex(101), Outbox::default());
        let mut edge =
            WebSocketStream::from_raw_socket(outbox.attach(Box::new(near)), Role::Server, None).await;
        let client = WebSocketStream::from_raw_socket(far, Role::Client, None).await;
        let frames =
            [1, 125, 126, 65_535, 65_536].map(|length| (0..=250_u8).cycle().take(length).collect::<Bytes>());
        outbox.push(frames.to_vec());
        let pong = Message::Pong(Bytes::new());
        let received = client
            .take(frames.len() + 1)
            .map(Result::unwrap)
            .collect::<Vec<_>>();
        let (sent, mut received) = tokio::join!(edge.send(pong.clone()), received);
        sent.unwrap();
        assert_eq!(received.pop(), Some(pong));
        assert_eq!(received, frames.map(Message::Binary));
    }
}
