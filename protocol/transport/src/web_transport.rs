//! WebTransport over HTTP/3 for browsers: the same streams as on plain QUIC, each prefixed with a header.
//!
//! ```text
//!  browser                                      edge
//!    control, QPACK (one way) ──►               ◄── SETTINGS (one way)
//!    CONNECT ══► the origin is checked          ══► 200
//!    0x41, session, frames … ══► the control stream of the protocol
//!                                               ◄── 0x54, session, kind, frames …: lanes
//! ```
//!
//! After its header, a stream is passed through to the underlying link. The browser's own HTTP/3 streams are
//! never accepted from that link, because stopping one would close the connection.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use throng_protocol::code::Code;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Duration, timeout};
use web_transport_proto::http::StatusCode;
use web_transport_proto::{
    Capsule, CapsuleError, ConnectError, ConnectRequest, ConnectResponse, Frame, Settings, VarInt,
};

use crate::link::{
    BiStream, DatagramError, Link, LinkClosed, LinkKind, LinkStats, RecvHalf, SendHalf, WriteError,
};
use crate::origins::Origins;
use crate::server::HandshakeError;

/// The ALPN id of HTTP/3 (RFC 9114).
pub(crate) const ALPN: &[u8] = b"h3";

/// The maximum number of unidirectional streams that a browser may open: the three of HTTP/3, and spares for its GREASE streams.
pub(crate) const UNI_STREAMS: u32 = 8;

/// The prefix of a bidirectional stream. Like the two prefixes below, it ends with the id of the connection's only session, 0.
const BIDI_HEADER: [u8; 3] = [0x40, 0x41, 0];
const UNI_HEADER: [u8; 3] = [0x40, 0x54, 0];
const DATAGRAM_HEADER: u8 = 0;

/// The size limit of a CONNECT request; browsers send a few hundred bytes.
const REQUEST_BYTES_MAX: usize = 16_384;

/// The size limit of a capsule: the longest close reason, with headroom.
const CAPSULE_BYTES_MAX: usize = 2_048;

/// How long a browser has to acknowledge the close capsule before the connection is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// `H3_NO_ERROR`.
const NO_ERROR: u32 = 0x100;

/// A WebTransport session as a [`Link`].
#[derive(Debug)]
struct WebTransport {
    link: Arc<dyn Link>,
    /// The CONNECT stream, which carries the close capsule; `None` after a local close.
    connect: Mutex<Option<Box<dyn SendHalf>>>,
    /// The browser's first stream, until `accept_bi` takes it.
    first: Mutex<Option<BiStream>>,
    close_reason: watch::Sender<Option<LinkClosed>>,
    capsule_reader: AbortHandle,
}

/// Accepts a browser's session. The worker has already sent the HTTP/3 settings.
pub(crate) async fn accept(link: Arc<dyn Link>, origins: &Origins) -> Result<Arc<dyn Link>, HandshakeError> {
    let (mut connect, mut capsules) = link.accept_bi().await?;
    let (request, rest) = read_request(&mut *capsules).await?;
    let mut response = Vec::new();
    ConnectResponse::new(StatusCode::OK)
        .encode(&mut response)
        .map_err(http_error)?;
    write(&mut *connect, &response).await?;
    let ended = watch::Sender::new(None);
    let capsule_reader = tokio::spawn(read_capsules(capsules, rest, ended.clone())).abort_handle();
    let session = WebTransport {
        link,
        connect: Mutex::new(Some(connect)),
        first: Mutex::default(),
        close_reason: ended,
        capsule_reader,
    };
    let origin = request.headers.get("origin").map(|origin| origin.as_bytes());
    if !origins.allow(origin) {
        // A page cannot read the response status, but it can read a close reason.
        let text = Origins::refusal(origin);
        session.close(u32::from(Code::Forbidden.number()), &text);
        return Err(HandshakeError::Origin(text));
    }
    let first = session.next_bi().await?;
    *session.first.lock() = Some(first);
    Ok(Arc::new(session))
}

/// The encoded HTTP/3 settings that start the edge's first unidirectional stream.
pub(crate) fn settings() -> Vec<u8> {
    let (mut settings, mut bytes) = (Settings::default(), Vec::new());
    settings.enable_webtransport(1);
    settings.encode(&mut bytes);
    bytes
}

fn http_error(error: impl ToString) -> HandshakeError {
    HandshakeError::Http(error.to_string())
}

async fn write(stream: &mut dyn SendHalf, bytes: &[u8]) -> Result<(), LinkClosed> {
    let written = stream
        .write_all_chunks(&mut [Bytes::copy_from_slice(bytes)])
        .await;
    written.map_err(|error| match error {
        WriteError::Closed(closed) => closed,
        other => LinkClosed::Lost(other.to_string()),
    })
}

/// Reads the CONNECT request, and returns it with the bytes that followed it.
async fn read_request(stream: &mut dyn RecvHalf) -> Result<(ConnectRequest, BytesMut), HandshakeError> {
    let mut bytes = BytesMut::new();
    while stream
        .read(&mut bytes, REQUEST_BYTES_MAX)
        .await
        .map_err(http_error)?
    {
        let mut rest = &bytes[..];
        match ConnectRequest::decode(&mut rest) {
            Ok(request) => return Ok((request, BytesMut::from(rest))),
            Err(ConnectError::UnexpectedEnd) if bytes.len() < REQUEST_BYTES_MAX => {}
            Err(error) => return Err(http_error(error)),
        }
    }
    Err(http_error("the session request is incomplete"))
}

/// Reads capsules until the session ends, and records the reason.
async fn read_capsules(
    mut stream: Box<dyn RecvHalf>,
    mut bytes: BytesMut,
    ended: watch::Sender<Option<LinkClosed>>,
) {
    let closed = loop {
        match find_close(&mut bytes) {
            Ok(Some(closed)) => break closed,
            Ok(None) if bytes.len() < CAPSULE_BYTES_MAX => {}
            _ => break LinkClosed::Lost("a capsule of the session cannot be read".to_owned()),
        }
        match stream.read(&mut bytes, CAPSULE_BYTES_MAX).await {
            Ok(true) => {}
            // Finishing the stream also closes the session, without a reason.
            Ok(false) => {
                break LinkClosed::Peer {
                    code: 0,
                    reason: String::new(),
                };
            }
            Err(error) => break LinkClosed::Lost(error.to_string()),
        }
    };
    end(&ended, closed);
}

/// Records the close reason; the first one wins.
fn end(ended: &watch::Sender<Option<LinkClosed>>, closed: LinkClosed) {
    ended.send_if_modified(|ended| {
        let is_first = ended.is_none();
        ended.get_or_insert(closed);
        is_first
    });
}

/// Consumes complete frames until it finds a close capsule. Other frames are discarded.
fn find_close(bytes: &mut BytesMut) -> Result<Option<LinkClosed>, CapsuleError> {
    while let Some((kind, mut payload)) = take_frame(bytes) {
        if kind == Frame::DATA
            && let Capsule::CloseWebTransportSession { code, reason } = Capsule::decode(&mut payload)?
        {
            return Ok(Some(LinkClosed::Peer { code, reason }));
        }
    }
    Ok(None)
}

/// Splits off the first HTTP/3 frame, if it is complete.
fn take_frame(bytes: &mut BytesMut) -> Option<(Frame, BytesMut)> {
    let mut rest = &bytes[..];
    let kind = Frame::decode(&mut rest).ok()?;
    let length = usize::try_from(VarInt::decode(&mut rest).ok()?.into_inner()).ok()?;
    let header = bytes.len() - rest.len();
    if rest.len() < length {
        return None;
    }
    drop(bytes.split_to(header));
    Some((kind, bytes.split_to(length)))
}

impl WebTransport {
    /// Accepts the next bidirectional stream of the session.
    async fn next_bi(&self) -> Result<BiStream, LinkClosed> {
        loop {
            let (send, mut recv) = self.link.accept_bi().await?;
            let (mut header, mut left) = (BytesMut::new(), BIDI_HEADER.len());
            while left > 0 && matches!(recv.read(&mut header, left).await, Ok(true)) {
                left = BIDI_HEADER.len() - header.len();
            }
            if header[..] == BIDI_HEADER {
                return Ok((send, recv));
            }
            // Any other HTTP/3 request is dropped unanswered.
        }
    }

    /// Waits until the session or its connection ends.
    async fn wait_closed(&self) -> LinkClosed {
        let mut ended = self.close_reason.subscribe();
        tokio::select! {
            closed = ended.wait_for(Option::is_some) => match closed.as_deref() {
                Ok(Some(closed)) => closed.clone(),
                _ => LinkClosed::Local,
            },
            closed = self.link.closed() => closed,
        }
    }
}

impl Link for WebTransport {
    fn kind(&self) -> LinkKind {
        LinkKind::WebTransport
    }

    fn open_bi(&self) -> BoxFuture<'_, Result<BiStream, LinkClosed>> {
        Box::pin(async {
            let (mut send, recv) = self.link.open_bi().await?;
            write(&mut *send, &BIDI_HEADER).await?;
            Ok((send, recv))
        })
    }

    fn accept_bi(&self) -> BoxFuture<'_, Result<BiStream, LinkClosed>> {
        Box::pin(async {
            let first = self.first.lock().take();
            match first {
                Some(first) => Ok(first),
                None => Err(self.wait_closed().await),
            }
        })
    }

    fn open_uni(&self) -> BoxFuture<'_, Result<Box<dyn SendHalf>, LinkClosed>> {
        Box::pin(async {
            let mut send = self.link.open_uni().await?;
            write(&mut *send, &UNI_HEADER).await?;
            Ok(send)
        })
    }

    fn accept_uni(&self) -> BoxFuture<'_, Result<Box<dyn RecvHalf>, LinkClosed>> {
        Box::pin(async { Err(self.wait_closed().await) })
    }

    fn send_datagram(&self, data: Bytes) -> Result<(), DatagramError> {
        let mut datagram = BytesMut::with_capacity(data.len() + 1);
        datagram.put_u8(DATAGRAM_HEADER);
        datagram.put(data);
        self.link.send_datagram(datagram.freeze())
    }

    fn recv_datagram(&self) -> BoxFuture<'_, Result<Bytes, LinkClosed>> {
        Box::pin(async {
            loop {
                let datagram = self.link.recv_datagram().await?;
                if datagram.first() == Some(&DATAGRAM_HEADER) {
                    return Ok(datagram.slice(1..));
                }
            }
        })
    }

    fn max_datagram_size(&self) -> Option<usize> {
        let size = self.link.max_datagram_size();
        size.and_then(|size| size.checked_sub(1))
    }

    fn close(&self, code: u32, reason: &str) {
        let Some(mut connect) = self.connect.lock().take() else {
            return;
        };
        end(&self.close_reason, LinkClosed::Local);
        let mut capsule = Vec::new();
        let mut frame = Vec::new();
        let reason = reason.to_owned();
        Capsule::CloseWebTransportSession { code, reason }.encode(&mut capsule);
        Frame::DATA.encode(&mut frame);
        // Cannot overflow: reasons are short.
        VarInt::from_u32(u32::try_from(capsule.len()).unwrap_or(0)).encode(&mut frame);
        frame.extend(capsule);
        let link = Arc::clone(&self.link);
        tokio::spawn(async move {
            let delivered = async {
                if write(&mut *connect, &frame).await.is_ok() {
                    connect.finish();
                    // The connection is closed whatever the result.
                    let _ = connect.stopped().await;
                }
            };
            let _ = timeout(CLOSE_TIMEOUT, delivered).await;
            link.close(NO_ERROR, "");
        });
    }

    fn closed(&self) -> BoxFuture<'_, LinkClosed> {
        Box::pin(self.wait_closed())
    }

    fn ended(&self) -> Option<LinkClosed> {
        self.close_reason.borrow().clone().or_else(|| self.link.ended())
    }

    fn remote_address(&self) -> SocketAddr {
        self.link.remote_address()
    }

    fn stats(&self) -> LinkStats {
        self.link.stats()
    }

    fn signals(&self) -> u64 {
        self.link.signals()
    }
}

impl Drop for WebTransport {
    fn drop(&mut self) {
        self.capsule_reader.abort();
    }
}
