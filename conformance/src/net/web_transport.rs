//! The HTTP/3 parts of WebTransport (SPEC §1.3): settings, the CONNECT request and the close capsule.

use anyhow::{Result, ensure};
use quinn::{RecvStream, SendStream};
use url::Url;
use web_transport_proto::http::StatusCode;
use web_transport_proto::{
    Capsule, ConnectRequest, ConnectResponse, Frame, Http3CapsuleReader, Settings, VarInt,
};

use super::Close;

/// The stream types of a session. The session id follows, which is always 0.
pub(super) const BIDI: u8 = 0x41;
pub(super) const UNI: u8 = 0x54;

/// The QUIC close code after a session has ended.
pub(super) const H3_NO_ERROR: u32 = 0x100;

/// The stream of the CONNECT request.
pub(super) type Session = (SendStream, RecvStream);

pub(super) async fn connect(link: &quinn::Connection, url: Url, origin: Option<&str>) -> Result<Session> {
    send_settings(link).await?;
    // A client may ask for a session only after the server's settings, which are on the stream of type 0.
    loop {
        let mut stream = link.accept_uni().await?;
        let kind = VarInt::read(&mut stream).await.map(VarInt::into_inner);
        tokio::spawn(ignore(stream));
        if matches!(kind, Ok(0)) {
            break;
        }
    }
    let (mut send, mut recv) = link.open_bi().await?;
    let mut request = ConnectRequest::new(url);
    if let Some(origin) = origin {
        request.headers.insert("origin", origin.parse()?);
    }
    request.write(&mut send).await?;
    let status = ConnectResponse::read(&mut recv).await?.status;
    ensure!(
        status.is_success(),
        "the session was refused with status {status}"
    );
    Ok((send, recv))
}

pub(super) async fn accept(link: &quinn::Connection) -> Result<Session> {
    send_settings(link).await?;
    let (mut send, mut recv) = link.accept_bi().await?;
    ConnectRequest::read(&mut recv).await?;
    ConnectResponse::new(StatusCode::OK).write(&mut send).await?;
    Ok((send, recv))
}

/// Reads a stream's header, and returns the stream if it belongs to the session.
pub(super) async fn strip_header(mut stream: RecvStream, kind: u8) -> Option<RecvStream> {
    for expected in [kind, 0] {
        if VarInt::read(&mut stream).await.ok()?.into_inner() != u64::from(expected) {
            tokio::spawn(ignore(stream));
            return None;
        }
    }
    Some(stream)
}

/// Waits for the peer to end the session.
pub(super) async fn closed(stream: &mut RecvStream) -> Close {
    let mut capsules = Http3CapsuleReader::new(stream);
    loop {
        match capsules.read().await {
            Ok(Some(Capsule::CloseWebTransportSession { code, reason })) => {
                return Close::with_code(code, reason);
            }
            Ok(Some(_)) => {}
            Ok(None) => return Close::with_code(0, ""),
            Err(_) => return Close::lost("the session ended without a close capsule"),
        }
    }
}

/// Sends the close capsule, and waits for its acknowledgement.
pub(super) async fn close(stream: &mut SendStream, code: u32, reason: String) -> Result<()> {
    let (mut capsule, mut frame) = (Vec::new(), Vec::new());
    Capsule::CloseWebTransportSession { code, reason }.encode(&mut capsule);
    Frame::DATA.encode(&mut frame);
    VarInt::from_u32(capsule.len().try_into()?).encode(&mut frame);
    stream.write_all(&[frame, capsule].concat()).await?;
    stream.finish()?;
    stream.stopped().await?;
    Ok(())
}

async fn send_settings(link: &quinn::Connection) -> Result<()> {
    let (mut settings, mut stream) = (Settings::default(), link.open_uni().await?);
    settings.enable_webtransport(1);
    settings.write(&mut stream).await?;
    // Ending this stream would be a connection error.
    tokio::spawn(async move { stream.stopped().await });
    Ok(())
}

/// Discards a stream of HTTP/3 itself; stopping it would be a connection error.
async fn ignore(mut stream: RecvStream) {
    let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
}
