//! Sends the HTTP/3 settings to a browser before its handshake completes, which saves a round trip.

use quinn::crypto::rustls::HandshakeData;
use quinn_proto::{Connection, Dir};

use crate::web_transport;

/// Begins HTTP/3 with a client that speaks it, as soon as its first packets say so: it asks for a session only after these settings, and
/// the end of the handshake is a round trip away.
pub(super) fn greet(quic: &mut Connection) {
    if !quic.side().is_server() {
        return;
    }
    let data = quic.crypto_session().handshake_data();
    let data = data.and_then(|data| data.downcast::<HandshakeData>().ok());
    if data.and_then(|data| data.protocol).as_deref() != Some(web_transport::ALPN) {
        return;
    }
    quic.set_max_concurrent_streams(Dir::Uni, web_transport::UNI_STREAMS.into());
    // It stays open for as long as the connection: to end it would end that.
    if let Some(stream) = quic.streams().open(Dir::Uni) {
        // A browser that gives no credit for a few bytes waits in vain, and the handshake has a time limit.
        let _ = quic.send_stream(stream).write(&web_transport::settings());
    }
}
