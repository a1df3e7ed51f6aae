//! Frames, field limits and extensibility (§2, §10), at the boundaries that the vectors leave out.
use super::groups::solo;
use super::handshake::authenticate;
use crate::prelude::*;

const STREAMS: &[Transport] = &[Transport::Quic, Transport::WebTransport];
/// A type that is not used (§2.2).
const UNUSED_TYPE: u8 = 35;
/// Long enough for a fragment to leave in its own packet.
const FRAGMENT_GAP: Duration = Duration::from_millis(5);

pub fn cases(cases: &mut Cases) {
    cases.server("FR-2.1-M1/varint-boundaries", varint_boundaries);
    cases.server("FR-2.1-M2/largest-payload", largest_payload);
    cases.server("FR-2.1-M2/oversized-payload", oversized_payload);
    cases.server("FR-2.1-M4/byte-by-byte", byte_by_byte).only(STREAMS);
    cases
        .server("FR-2.1-M4/split-length-prefix", split_length_prefix)
        .only(STREAMS);
    cases
        .server("FR-2.1-M5/trickled-frame", trickled_frame)
        .slow()
        .only(STREAMS);
    cases.server("MS-2.3-M2/shortest-and-longest-names", shortest_and_longest_names);
    cases.server("MS-2.3-M2/names-are-not-normalised", names_are_not_normalised);
    invalid_names(cases);
    cases.server("MS-2.3-M3/empty-and-largest-bodies", empty_and_largest_bodies);
    cases.server("MS-2.3-M3/oversized-body", oversized_body);
    cases.server("MS-2.3-M4/longest-texts", longest_texts);
    cases.server("VE-10.1-M1/skipped-in-the-handshake", skipped_in_the_handshake);
    cases.server("VE-10.1-M1/payload-is-not-parsed", payload_is_not_parsed);
    cases.server("VE-10.1-M2/critical-before-hello", critical_before_hello);
    cases.server("VE-10.1-M3/extended-hello", extended_hello);
    cases.server("VE-10.1-M3/extended-nested-table", extended_nested_table);
}

fn varint_boundaries(t: &Server) -> Check {
    let alice = t.user("alice")?;
    for length in [0, 127, 128, 16_383, 16_384] {
        alice.send(&padding(length));
    }
    t.under(THIS, alice.barrier())
}

fn largest_payload(t: &Server) -> Check {
    let alice = t.user("alice")?;
    alice.send(&padding(spec::limit("FRAME_BYTES_MAX")));
    t.under(THIS, alice.barrier())
}

fn oversized_payload(t: &Server) -> Check {
    let alice = t.user("alice")?;
    alice.send(&padding(spec::limit("FRAME_BYTES_MAX") + 1));
    alice.closed_with(THIS, "frame_too_large")?;
    Ok(())
}

fn byte_by_byte(t: &Server) -> Check {
    let alice = t.user("alice")?;
    for byte in frame!(Ping { nonce: 7 }).encode() {
        alice.send_bytes(&[byte]);
        t.pause(FRAGMENT_GAP);
    }
    t.fields(THIS, &alice.wait(THIS, "Pong")?.fields, table! { nonce: 7 })
}

fn split_length_prefix(t: &Server) -> Check {
    let alice = t.user("alice")?;
    let [first, long, last] = [
        frame!(Ping { nonce: 1 }),
        padding(20_001),
        frame!(Ping { nonce: 2 }),
    ]
    .map(|frame| frame.encode());
    alice.send_bytes(&[&first[..], &long[..1]].concat());
    alice.wait(THIS, "Pong")?;
    alice.send_bytes(&[&long[1..], &last[..]].concat());
    t.fields(THIS, &alice.wait(THIS, "Pong")?.fields, table! { nonce: 2 })
}

/// Further bytes of the frame do not restart the timeout.
fn trickled_frame(t: &Server) -> Check {
    let alice = t.user("alice")?;
    let started = Instant::now();
    let timeout = Duration::from_millis(spec::limit("FRAME_TIMEOUT_MS"));
    for byte in &padding(100).encode()[..6] {
        alice.send_bytes(&[*byte]);
        alice.poll(Instant::now() + timeout / 6, |_| false)?;
    }
    super::lifecycle::closed_after(t, &alice, "timeout", started + timeout)
}

fn shortest_and_longest_names(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    for channel in [
        "x".to_owned(),
        "x".repeat(64),
        "😀".repeat(16),
        " /%.\u{a0}\u{2028}".to_owned(),
    ] {
        alice.accepted(THIS, room.at(frame!(CreateChannel { channel })))?;
        let subscribed = alice.accepted(THIS, room.at(frame!(Subscribe { channel })))?;
        t.fields(THIS, &subscribed, table! { channel_name: channel })?;
    }
    Ok(())
}

fn names_are_not_normalised(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    t.channel(&alice, &room, "caf\u{e9}")?;
    for channel in ["cafe\u{301}", "Caf\u{e9}", "caf\u{e9} "] {
        alice.rejected(THIS, room.at(frame!(History { channel })), "channel_unknown")?;
    }
    Ok(())
}

fn invalid_names(cases: &mut Cases) {
    for (label, group) in [
        ("66-bytes-in-22-characters", "語".repeat(22)),
        ("nul", "a\0b".to_owned()),
        ("delete", "a\u{7f}".to_owned()),
        ("a-c1-control", "a\u{9f}".to_owned()),
    ] {
        cases.server(format!("MS-2.3-M2/name-with-{label}"), move |t| {
            t.user("alice")?
                .rejected(THIS, frame!(Join { group }), "invalid_field")
                .map(drop)
        });
    }
}

fn empty_and_largest_bodies(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let largest = alice.welcome.u64("body_bytes_max");
    t.check(
        THIS,
        largest <= spec::limit("BODY_BYTES_MAX"),
        "Welcome allows larger bodies than §9",
    )?;
    let bodies: [Vec<u8>; 2] = [Vec::new(), (0..=250).cycle().take(largest as usize).collect()];
    let subscribed = alice.subscribe(&room)?;
    for body in &bodies {
        alice.accepted(THIS, room.message(body))?;
    }
    let expected = bodies.map(|body| table! { body }).to_value();
    for entries in [alice.delivered(THIS, &subscribed, 2)?, alice.history(&room)?] {
        t.fields(THIS, &entries.to_value(), expected.clone())?;
    }
    Ok(())
}

fn oversized_body(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let ack = alice.post(&room, "short")?;
    let body = "x".repeat(spec::limit("BODY_BYTES_MAX") as usize + 1);
    alice.rejected(THIS, room.message(&body), "message_too_large")?;
    alice.rejected(THIS, room.change(2, &ack).with("body", body), "message_too_large")?;
    t.equal(THIS, "entries", alice.history(&room)?.len(), 1)
}

fn longest_texts(t: &Server) -> Check {
    let session = t.raw()?;
    session.send(&frame!(Hello {
        versions: [1],
        client: "x".repeat(1024)
    }));
    session.wait(THIS, "HelloOk")?;
    session.send(&authenticate(t).with("token", "x".repeat(4096)));
    session.closed_with(THIS, "token_invalid")?;
    Ok(())
}

fn skipped_in_the_handshake(t: &Server) -> Check {
    let session = t.raw()?;
    session.send(&padding(3));
    t.under(THIS, session.greet())?;
    session.send(&padding(3));
    t.under(THIS, session.barrier())
}

fn payload_is_not_parsed(t: &Server) -> Check {
    let alice = t.user("alice")?;
    alice.send(&Frame::unknown(UNUSED_TYPE, &frame!(Ping { nonce: 1 }).encode()));
    t.under(THIS, alice.barrier())?;
    t.equal(
        THIS,
        "responses",
        alice
            .take(|frame| frame.is("Error") || frame.is("Pong") && frame["nonce"] == 1)
            .len(),
        0,
    )
}

fn critical_before_hello(t: &Server) -> Check {
    let session = t.raw()?;
    session.send(&Frame::unknown(200, b""));
    session.closed_with(THIS, "unknown_critical_frame")?;
    Ok(())
}

fn extended_hello(t: &Server) -> Check {
    let session = t.raw()?;
    session.send_bytes(&frame!(Hello { versions: [1] }).encode_extended());
    session.wait(THIS, "HelloOk")?;
    Ok(())
}

fn extended_nested_table(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let qualities = table! { content_type: "text/plain" };
    let send = room
        .message("hello")
        .with("qualities", &qualities)
        .with("request", 1);
    t.eventually(THIS, "a final response", || {
        alice.send_bytes(&send.encode_extended());
        Ok((alice.response(1)?["class"] != "Retryable").then_some(()))
    })?;
    t.fields(
        THIS,
        &alice.history(&room)?.to_value(),
        [table! { body: "hello", qualities }].to_value(),
    )
}

/// A frame that every edge skips.
fn padding(length: u64) -> Frame {
    Frame::unknown(UNUSED_TYPE, &vec![0xff; length as usize])
}
