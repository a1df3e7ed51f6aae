//! SPEC §1 for clients: certificates, streams, datagrams and WebSocket messages.

use super::Edge;
use crate::net::Transport::{Quic, WebSocket, WebTransport};
use crate::net::{self, Certificate};
use crate::prelude::*;

const WITH_STREAMS: &[Transport] = &[Quic, WebTransport];

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault(
        "TR-1.2-M1/",
        "sends a request on a second stream",
        |frame, wire| {
            if frame.is("Send") {
                wire.stream = Stream::SecondBidi;
            }
        },
    ),
    Rewrite::fault(
        "TR-1.2-M3/end-inside-the-payload",
        "takes a truncated frame for a timeout",
        |_, _| {},
    )
    .closing(|close| close.code = Some(spec::code("timeout"))),
];

pub fn cases(cases: &mut Cases) {
    cases.client("TR-1.1-M2/rejects-another-authority", |e| {
        distrusts(e, Certificate::Untrusted)
    });
    // A browser trusts the scripted edge by hash, which ignores the name.
    cases
        .client("TR-1.1-M2/rejects-another-name", |e| {
            distrusts(e, Certificate::WrongName)
        })
        .only(&[Quic, WebSocket]);
    cases
        .client("TR-1.1-M2/accepts-its-trust-anchor", |e| {
            e.under(THIS, e.session()).map(drop)
        })
        .only(WITH_STREAMS);
    streams(cases);
    web_sockets(cases);
}

fn distrusts(e: &Edge, certificate: Certificate) -> Check {
    e.open(certificate)?;
    let has_connected = || !e.peers.borrow().is_empty();
    e.wait("a handshake", || {
        (has_connected() || e.failed_handshakes.get() > 0).then_some(())
    })?;
    e.check(THIS, !has_connected(), "the client completed the handshake")
}

fn streams(cases: &mut Cases) {
    cases
        .client("TR-1.2-M1/sends-only-on-the-control-stream", burst)
        .only(WITH_STREAMS);
    for (name, bytes) in [("length", 1), ("payload", 202)] {
        cases
            .client(
                format!("TR-1.2-M3/end-inside-the-{name}-is-malformed"),
                move |e| {
                    let peer = e.session()?;
                    e.barrier()?;
                    e.send_bytes(peer, Stream::Control, &net::join(35, &[0; 200])[..bytes]);
                    e.peers.borrow()[peer].connection.finish(Stream::Control);
                    e.rejects(THIS, peer, &["malformed_frame"]).map(drop)
                },
            )
            .only(WITH_STREAMS);
    }
    let ignorable = [
        (
            "TR-1.2-S1/ignores-a-stream-of-an-unknown-kind",
            Stream::Unknown(99),
            vec![0xff; 8],
        ),
        (
            "TR-1.2-S2/ignores-a-malformed-datagram",
            Stream::Datagram,
            vec![0xff; 8],
        ),
        (
            "TR-1.2-S2/ignores-an-error-in-a-datagram",
            Stream::Datagram,
            Frame::error_for(0, "token_invalid").encode(),
        ),
    ];
    for (name, stream, bytes) in ignorable {
        cases
            .client(name, move |e| {
                let peer = e.session()?;
                e.barrier()?;
                e.send_bytes(peer, stream, &bytes);
                // Streams are unordered, so one round trip is no barrier.
                (0..3).try_for_each(|_| e.under(THIS, e.barrier()))
            })
            .only(WITH_STREAMS);
    }
    cases
        .client("TR-1.2-S4/accepts-datagrams", |e| {
            let peer = e.session()?;
            e.check(
                THIS,
                e.peers.borrow()[peer].connection.has_datagrams(),
                "the client sent no max_datagram_frame_size",
            )
        })
        .only(WITH_STREAMS);
}

fn web_sockets(cases: &mut Cases) {
    cases
        .client("TR-1.4-M1/sends-one-message-per-frame", burst)
        .only(&[WebSocket]);
    let ping = frame!(Ping { nonce: 7 }).encode();
    let messages = [
        ("two-frames-in-a-message", Some(ping.repeat(2))),
        ("a-partial-frame", Some(ping[..ping.len() - 1].to_vec())),
        ("an-empty-message", Some(Vec::new())),
        ("a-text-message", None),
    ];
    for (name, message) in messages {
        cases
            .client(format!("TR-1.4-M1/closes-on-{name}"), move |e| {
                let peer = e.session()?;
                match &message {
                    Some(bytes) => e.send_bytes(peer, Stream::Control, bytes),
                    // As a binary message, this would be an empty frame of the skippable type 35.
                    None => e.peers.borrow()[peer].connection.send_text("\0#"),
                }
                e.rejects(THIS, peer, &["malformed_frame", "frame_too_large"])
                    .map(drop)
            })
            .only(&[WebSocket]);
    }
    cases
        .client("TR-1.4-M4/adds-4000-to-the-error", |e| {
            let (peer, code) = (e.session()?, "unknown_critical_frame");
            e.send(&Frame::unknown(200, &[]));
            let names_error = e.rejects("VE-10.1-M2", peer, &[code])?;
            let status = e.peers.borrow()[peer]
                .closed
                .as_ref()
                .and_then(|close| close.status);
            let expected = if names_error {
                4000 + spec::code(code)
            } else {
                1000
            };
            e.equal(THIS, "the status code", status.map_or(1000, u32::from), expected)
        })
        .only(&[WebSocket]);
}

/// Concurrent small and large requests. The edge checks the stream and the framing of each frame.
fn burst(e: &Edge) -> Check {
    e.session()?;
    let sends = [1, 100_000, 2, 3].map(|bytes| e.start("send", table! { text: "x".repeat(bytes) }));
    for send in sends {
        e.under(THIS, e.result(send?))?;
    }
    e.under(THIS, e.barrier())
}
