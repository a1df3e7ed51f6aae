//! Sends the HTTP/3 settings to a browser before its handshake completes, which saves a round trip.

use quinn::crypto::rustls::HandshakeData;
use quinn_proto::{Connection, Dir};

use crate::web_transport;

/// Sends the HTTP/3 settings as soon as ALPN selects `h3`. A browser requests its session only after receiving them, and
/// the end of the handshake is a round trip away.
pub(super) fn send_http3_settings(quic: &mut Connection) {
    if !quic.side().is_server() {
        return;
    }
    let data = quic.crypto_session().handshake_data();
    let data = data.and_then(|data| data.downcast::<HandshakeData>().ok());
    if data.and_then(|data| data.protocol).as_deref() != Some(web_transport::ALPN) {
        return;
    }
    quic.set_max_concurrent_streams(Dir::Uni, web_transport::UNI_STREAMS.into());
    // The control stream is never finished: closing it is a connection error in HTTP/3.
    if let Some(stream) = quic.streams().open(Dir::Uni) {
        // If the browser grants no credit for these few bytes, its handshake times out.
        let _ = quic.send_stream(stream).write(&web_transport::settings());
    }
}
