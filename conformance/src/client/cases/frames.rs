//! Framing, verification and extensions (§2, §10), with the malformed vectors that can reach a client.
use super::{entries, pending, pending_send, publish, round_trip, sees, subscribe};
use crate::client::edge::stream_of;
use crate::client::{EPOCH, Edge, NUMBER, deliver};
use crate::net;
use crate::prelude::*;

const STREAMS: &[Transport] = &[Transport::Quic, Transport::WebTransport];
/// Keeps fragments in separate packets.
const FRAGMENT_INTERVAL: Duration = Duration::from_millis(2);

pub fn cases(cases: &mut Cases) {
    for (_, vector) in spec::vectors("malformed") {
        malformed(cases, &vector.to_value());
    }
    framing(cases);
    extensions(cases);
}

fn malformed(cases: &mut Cases, vector: &Value) {
    let (name, code) = (
        vector.str("name").replace('_', "-"),
        vector.str("error").to_owned(),
    );
    let mut bytes = unhex(vector.str("hex"));
    let clause = match (vector.str("layer"), code.as_str()) {
        ("field", _) => return invalid_field(cases, &name, &bytes),
        ("type", "skip") => {
            cases.client(format!("VE-10.1-M1/client-skips-{name}"), move |e| {
                e.send_bytes(e.session()?, Stream::Control, &bytes);
                e.under(THIS, e.barrier())
            });
            return;
        }
        ("type", _) => "VE-10.1-M2",
        ("frame", "frame_too_large") => "FR-2.1-M3",
        ("frame", _) if name.starts_with("the-stream-ends") => "TR-1.2-M3",
        ("frame", _) => "FR-2.1-M1",
        _ => {
            // These are requests, which a client may reject unread. `Drain` has the same layout as `Join`.
            match net::split(&bytes) {
                Some((kind, payload)) if kind != frame!(Resume).kind() => {
                    bytes = net::join(frame!(Drain).kind(), payload)
                }
                _ => return,
            }
            "MS-2.3-M1"
        }
    };
    let case = cases.client(format!("{clause}/client-rejects-{name}"), move |e| {
        let peer = e.session()?;
        e.barrier()?;
        e.send_bytes(peer, Stream::Control, &bytes);
        if clause == "TR-1.2-M3" {
            e.peers.borrow()[peer].connection.finish(Stream::Control);
        }
        e.rejects(THIS, peer, &[&code]).map(drop)
    });
    if matches!(clause, "TR-1.2-M3" | "FR-2.1-M3") {
        case.only(STREAMS);
    }
}

/// The limits of fields bind their sender, so a client's reaction is a SHOULD. A client may ignore a response
/// unread (RQ-4.1-M5), which leaves the frames that are unsolicited or that an adapter can request.
fn invalid_field(cases: &mut Cases, name: &str, bytes: &[u8]) {
    let Ok(frame) = Frame::decode(bytes) else { return };
    let (feature, op, request) = match frame.name {
        "HelloOk" => (None, "join", "Hello"),
        "Error" | "Drain" | "Service" | "Subscribed" | "Deliver" | "Ended" => {
            (None, "subscribe", "Subscribe")
        }
        "Signalled" => (Some("signals"), "subscribe", "Subscribe"),
        "Skipped" | "Audience" => (Some("chat"), "chat", "Subscribe"),
        "Page" => (Some("history"), "history", "History"),
        "Mentioned" => (Some("mentions"), "mentions", "ReadMentions"),
        "Members" => (Some("members"), "member_count", "FindMembers"),
        "List" | "ListChanged" | "ListNews" | "ListRead" => (Some("list"), "channel_list", "ReadList"),
        "Inbox" | "InboxNews" => (Some("inbox"), "inbox", "ReadInbox"),
        _ => return,
    };
    let case = cases.client(format!("CL-7.3-S1/{name}"), move |e| {
        let (_, request) = pending(e, op, table! {}, request)?;
        if spec::frame_type(request.name).is_some_and(|known| known.response == frame.name) {
            e.reply(&request, frame.clone());
        } else {
            e.answer(&request);
            e.barrier()?;
            match stream_of(&frame) {
                Stream::Live(_) => e.send(&frame.clone().with("channel", NUMBER)),
                _ => e.send(&frame),
            }
        }
        closes_with(e, request.peer, "invalid_field")
    });
    case.features.extend(feature);
}

fn closes_with(e: &Edge, peer: usize, code: &str) -> Check {
    e.check(
        THIS,
        e.rejects(THIS, peer, &[code])?,
        format_args!("the client closed without naming {code}"),
    )
}

fn framing(cases: &mut Cases) {
    cases
        .client("FR-2.1-M1/client-writes-lengths-of-all-sizes", |e| {
            for size in [1, 200, 20_000, spec::limit("BODY_BYTES_MAX") as usize] {
                let text = "x".repeat(size);
                let (send, request) = pending(e, "send", table! { text }, "Send")?;
                e.fields(THIS, &request, table! { body: text })?;
                e.answer(&request);
                e.result(send)?;
            }
            Ok(())
        })
        .also(&["MS-2.3-M3"]);
    cases.client("FR-2.1-M2/client-sends-no-oversized-frame", |e| {
        let send = e.start(
            "send",
            table! { text: "x".repeat(spec::limit("FRAME_BYTES_MAX") as usize) },
        )?;
        e.check(THIS, !e.outcome(send)?["error"].is_null(), "the send succeeded")?;
        round_trip(e)
    });
    cases.client("FR-2.1-M2/client-accepts-the-largest-frame", |e| {
        e.session()?;
        e.send(&Frame::unknown(
            127,
            &vec![0; spec::limit("FRAME_BYTES_MAX") as usize],
        ));
        e.under(THIS, e.barrier())
    });
    cases.client("FR-2.1-M2/client-rejects-one-byte-more", |e| {
        let peer = e.session()?;
        e.send(&Frame::unknown(
            127,
            &vec![0; spec::limit("FRAME_BYTES_MAX") as usize + 1],
        ));
        e.rejects(THIS, peer, &["frame_too_large"]).map(drop)
    });
    for (name, size) in [("single-bytes", 1), ("fragments-that-span-frames", 101)] {
        cases
            .client(format!("FR-2.1-M4/client-reassembles-{name}"), move |e| {
                let peer = subscribe(e)?.peer;
                for fragment in [deliver(10, 11).encode(), deliver(11, 12).encode()]
                    .concat()
                    .chunks(size)
                {
                    e.send_bytes(peer, Stream::Live(0), fragment);
                    e.pause(FRAGMENT_INTERVAL);
                }
                sees(e, THIS, &entries(11..=12))
            })
            .only(STREAMS);
    }
    cases.client("MS-2.3-M1/client-rejects-1025-tables", |e| {
        let peer = subscribe(e)?.peer;
        e.send(&deliver(10, 10 + spec::limit("VERIFIER_TABLES_MAX")));
        e.rejects(THIS, peer, &["malformed_frame"])?;
        sees(e, THIS, &[])
    });
    cases.client("MS-2.3-M3/client-receives-the-largest-body", |e| {
        subscribe(e)?;
        let text = "x".repeat(spec::limit("BODY_BYTES_MAX") as usize);
        e.send(&deliver(10, 11).with("entries.0.body", &text));
        sees(e, THIS, &[table! { seq: 11, text }])
    });
}

fn extensions(cases: &mut Cases) {
    cases.client("VE-10.1-M1/client-skips-a-frame-before-welcome", |e| {
        let authenticate = e.next_frame("Authenticate")?;
        e.send(&Frame::unknown(120, b"later"));
        e.answer(&authenticate);
        e.under(THIS, e.barrier())
    });
    cases.client("VE-10.1-M1/client-skips-a-frame-on-a-lane", |e| {
        let peer = subscribe(e)?.peer;
        e.send_to(
            peer,
            stream_of(&deliver(10, 11)),
            &Frame::unknown(120, &deliver(10, 12).encode()),
        );
        publish(e, 10, 11);
        sees(e, THIS, &entries([11]))?;
        e.check(THIS, e.ping(peer)?.is_none(), "the client closed the connection")
    });
    cases.client("VE-10.1-M2/client-rejects-a-critical-frame-on-a-lane", |e| {
        let peer = subscribe(e)?.peer;
        e.send_to(peer, Stream::Bulk, &Frame::unknown(200, b"later"));
        e.rejects(THIS, peer, &["unknown_critical_frame"]).map(drop)
    });
    cases.client("VE-10.1-M3/client-ignores-new-fields-of-entries", |e| {
        let peer = subscribe(e)?.peer;
        let frame = deliver(10, 12).with("entries.0.qualities.content_type", "text/plain");
        e.send_bytes(peer, stream_of(&frame), &frame.encode_extended());
        sees(e, THIS, &entries(11..=12))
    });
    cases.client("VE-10.1-M3/client-ignores-new-fields-of-a-response", |e| {
        let (send, request) = pending_send(e)?;
        let ack = frame!(Ack {
            request: request["request"],
            channel: NUMBER,
            epoch: EPOCH,
            seq: 42
        });
        e.send_bytes(request.peer, Stream::Control, &ack.encode_extended());
        e.record_sent(request.peer, &ack);
        e.fields(
            THIS,
            &e.under(THIS, e.result(send))?,
            table! { epoch: EPOCH, seq: 42 },
        )
    });
}
