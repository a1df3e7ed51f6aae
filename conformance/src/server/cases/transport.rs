//! SPEC §1: handshakes, streams, and the mappings to WebTransport and WebSocket.

use crate::net::Transport::{Quic, WebSocket, WebTransport};
use crate::net::{self, Close, Dial};
use crate::prelude::*;

const WITH_STREAMS: &[Transport] = &[Quic, WebTransport];

/// A reserved name (RFC 2606), which only a wildcard allows.
const FOREIGN_ORIGIN: &str = "https://conformance.invalid";

/// The nonce of pings that an edge must not read.
const STRAY: u64 = 7;

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("TR-1.2-M1/datagram", "reads frames from datagrams", |_, wire| {
        wire.stream = Stream::Control
    }),
    Rewrite::fault(
        "TR-1.2-M2/live",
        "marks a live lane as volatile",
        |frame, wire| {
            if frame.is("Deliver") {
                wire.stream = Stream::Volatile;
            }
        },
    ),
    Rewrite::fault(
        "TR-1.2-M3/end-inside-the-payload",
        "takes a truncated frame for a normal close",
        |_, _| {},
    )
    .closing(|close| close.code = Some(0)),
    Rewrite::fault("TR-1.3-M2/", "closes without a capsule", |_, _| {})
        .closing(|close| *close = Close::lost("")),
    Rewrite::fault(
        "TR-1.4-M4/status-of-out-of-order",
        "closes with a status of RFC 6455",
        |_, _| {},
    )
    .closing(|close| close.status = Some(1002)),
];

pub fn cases(cases: &mut Cases) {
    handshakes(cases);
    origins(cases);
    streams(cases);
    messages(cases);
    closes(cases);
}

fn handshakes(cases: &mut Cases) {
    for (name, offer) in [
        ("another-alpn", &["smtp"][..]),
        ("a-longer-alpn", &["throng/1x"]),
        ("no-alpn", &[]),
    ] {
        cases
            .server(format!("TR-1.1-M1/refuses-{name}"), move |t| {
                refuses(
                    t,
                    &Dial {
                        alpn: owned(offer),
                        ..t.dial()
                    },
                )
            })
            .only(&[Quic]);
    }
    cases
        .server("TR-1.1-M1/selects-its-alpn-among-others", |t| {
            accepts(
                t,
                &Dial {
                    alpn: [owned(&["smtp"]), t.dial().alpn].concat(),
                    ..t.dial()
                },
            )
        })
        .only(WITH_STREAMS);
    cases
        .server("TR-1.1-M1/accepts-h3-with-any-path", |t| {
            accepts(
                t,
                &Dial {
                    path: Some("/any/path".to_owned()),
                    ..t.dial()
                },
            )
        })
        .only(&[WebTransport]);
    for (name, offer) in [
        ("another", &["chat"][..]),
        ("a-longer", &["throng.1x"]),
        ("no", &[]),
    ] {
        cases
            .server(format!("TR-1.4-M2/refuses-{name}-subprotocol"), move |t| {
                refuses(
                    t,
                    &Dial {
                        subprotocols: owned(offer),
                        ..t.dial()
                    },
                )
            })
            .only(&[WebSocket]);
    }
    cases
        .server("TR-1.4-M2/selects-its-subprotocol-among-others", |t| {
            accepts(
                t,
                &Dial {
                    subprotocols: owned(&["chat", "throng.1"]),
                    ..t.dial()
                },
            )
        })
        .only(&[WebSocket]);
}

fn origins(cases: &mut Cases) {
    for (clause, transport) in [("TR-1.3-M1", WebTransport), ("TR-1.4-M3", WebSocket)] {
        cases
            .server(format!("{clause}/foreign-origin-is-forbidden"), |t| {
                accepts(
                    t,
                    &Dial {
                        origin: t.target.origin.clone(),
                        ..t.dial()
                    },
                )?;
                let session = t.under(
                    THIS,
                    t.connect(&Dial {
                        origin: Some(FOREIGN_ORIGIN.to_owned()),
                        ..t.dial()
                    }),
                )?;
                session.closed_with(THIS, "forbidden").map(drop)
            })
            .only(&[transport]);
    }
}

fn streams(cases: &mut Cases) {
    for (name, stream) in [
        ("second-stream", Stream::SecondBidi),
        ("unidirectional-stream", Stream::Live(0)),
        ("datagram", Stream::Datagram),
    ] {
        cases
            .server(format!("TR-1.2-M1/{name}-is-not-read"), move |t| {
                let (ann, ping) = (t.user("ann")?, frame!(Ping { nonce: STRAY }).encode());
                t.log_sent("#1", stream, &ping);
                ann.connection.send(stream, &ping);
                // Streams are unordered, so one round trip is no barrier. The edge may also close the connection.
                if (0..3).try_for_each(|_| ann.barrier()).is_err() {
                    ann.closed(THIS)?;
                }
                let pongs = ann.take(|frame| frame.is("Pong") && frame["nonce"] == STRAY);
                t.check(
                    THIS,
                    pongs.is_empty(),
                    "the edge responded to a Ping outside the control stream",
                )
            })
            .only(WITH_STREAMS);
    }
    for (name, catches_up) in [("live", false), ("catch-up", true)] {
        cases
            .server(
                format!("TR-1.2-M2/{name}-deliveries-follow-a-stream-kind"),
                move |t| lanes(t, catches_up),
            )
            .only(WITH_STREAMS);
    }
    for (name, bytes) in [
        ("inside-the-length", 1),
        ("before-the-type", 2),
        ("before-the-payload", 3),
        ("inside-the-payload", 202),
    ] {
        cases
            .server(format!("TR-1.2-M3/end-{name}-is-malformed"), move |t| {
                let ann = t.user("ann")?;
                ann.send_bytes(&net::join(35, &[0; 200])[..bytes]);
                ann.connection.finish(Stream::Control);
                ann.closed_with(THIS, "malformed_frame").map(drop)
            })
            .only(WITH_STREAMS);
    }
    cases
        .server("TR-1.2-M3/end-between-frames-is-a-normal-close", |t| {
            let ann = t.user("ann")?;
            ann.connection.finish(Stream::Control);
            t.equal(THIS, "the close code", ann.closed(THIS)?.code, 0)
        })
        .only(WITH_STREAMS);
}

fn lanes(t: &Server, catches_up: bool) -> Check {
    let ann = t.user("ann")?;
    let room = t.room(&ann, &[])?;
    let epoch = if catches_up {
        ann.post(&room, "old")?.u64("epoch")
    } else {
        0
    };
    let subscribed = ann.ok(room.at(frame!(Subscribe { epoch })))?;
    ann.delivered(THIS, &subscribed, ann.post(&room, "new")?.u64("seq"))?;
    for (stream, _) in ann.received().iter().filter(|(_, frame)| frame.is("Deliver")) {
        let is_lane = matches!(stream, Stream::Live(_) | Stream::Bulk);
        t.check(
            THIS,
            is_lane,
            format_args!("a Deliver arrived on the {stream} stream"),
        )?;
    }
    Ok(())
}

fn messages(cases: &mut Cases) {
    let ping = frame!(Ping { nonce: STRAY }).encode();
    let messages = [
        ("two-frames-in-a-message", Some(ping.repeat(2))),
        ("a-partial-frame", Some(ping[..ping.len() - 1].to_vec())),
        ("a-trailing-byte", Some([&ping[..], &[0]].concat())),
        ("an-empty-message", Some(Vec::new())),
        ("a-text-message", None),
    ];
    for (name, message) in messages {
        cases
            .server(format!("TR-1.4-M1/rejects-{name}"), move |t| {
                let ann = t.user("ann")?;
                match &message {
                    Some(bytes) => ann.send_bytes(bytes),
                    // As a binary message, this would be an empty frame of the skippable type 35.
                    None => ann.connection.send_text("\0#"),
                }
                let close = ann.closed(THIS)?;
                let codes = ["malformed_frame", "frame_too_large"].map(|code| Some(spec::code(code)));
                t.check(
                    THIS,
                    codes.contains(&close.code),
                    format_args!("expected a framing error, got {close:?}"),
                )
            })
            .only(&[WebSocket]);
    }
    cases
        .server("TR-1.4-M1/a-burst-has-one-message-per-frame", |t| {
            let ann = t.user("ann")?;
            (1..=10).for_each(|nonce| ann.send(&frame!(Ping { nonce })));
            (1..=10).try_for_each(|_| ann.wait(THIS, "Pong").map(drop))
        })
        .only(&[WebSocket]);
}

fn closes(cases: &mut Cases) {
    let offences = [
        ("out_of_order", frame!(Hello { versions: [1] })),
        (
            "token_invalid",
            frame!(Authenticate {
                token: "nonsense",
                device: "conformance"
            }),
        ),
    ];
    for (code, offence) in offences {
        let name = code.replace('_', "-");
        let provoke = move |t: &Server| -> Check<Session> {
            let session = t.greeted()?;
            session.send(&offence);
            Ok(session)
        };
        let provoke_again = provoke.clone();
        cases
            .server(format!("TR-1.3-M2/capsule-of-{name}"), move |t| {
                let session = provoke(t)?;
                let reason = session.closed_with(THIS, code)?.reason;
                session
                    .take(|frame| frame.is("Error"))
                    .iter()
                    .try_for_each(|error| {
                        let text = error.str("message");
                        let matches = text.starts_with(&reason) && text.is_empty() == reason.is_empty();
                        t.check(
                            THIS,
                            matches,
                            format_args!("the reason {reason:?} is not the error's text {text:?}"),
                        )
                    })
            })
            .only(&[WebTransport]);
        cases
            .server(format!("TR-1.4-M4/status-of-{name}"), move |t| {
                let status = provoke_again(t)?.closed(THIS)?.status;
                t.equal(
                    THIS,
                    "the status code",
                    status.map(u32::from),
                    4000 + spec::code(code),
                )
            })
            .only(&[WebSocket]);
    }
}

fn accepts(t: &Server, dial: &Dial) -> Check {
    t.under(
        THIS,
        t.connect(dial).and_then(|session| session.greet()).map(drop),
    )
}

fn refuses(t: &Server, dial: &Dial) -> Check {
    // A target that is down would refuse too.
    t.greeted()?;
    let refusal = dial
        .connect(t.patience())
        .err()
        .inspect(|refusal| t.note(refusal));
    t.check(THIS, refusal.is_some(), "the edge completed the handshake")
}

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}
