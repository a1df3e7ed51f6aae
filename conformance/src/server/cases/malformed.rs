//! The malformed vectors of frames that a client may send (Appendix B), one case each.
use super::handshake::authenticate;
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    for (file, vector) in spec::vectors("malformed") {
        let vector = vector.to_value();
        let bytes = unhex(vector.str("hex"));
        let kind = bytes.iter().skip_while(|byte| **byte > 127).nth(1);
        let known = spec::frame_types().iter().find(|known| Some(&known.kind) == kind);
        if known.is_some_and(|known| known.sender == "edge") {
            continue;
        }
        let name = format!(
            "{}/vector-{}",
            clause(file, &vector),
            vector.str("name").replace('_', "-")
        );
        // An incomplete frame in a WebSocket message falls under TR-1.4-M1.
        let truncated = is_truncated(&vector) || vector["error"] == "frame_too_large";
        let case = cases.server(name, move |t| match known {
            Some(known) if vector["layer"] == "field" => invalid_field(t, known, &bytes, &vector),
            _ => invalid_frame(t, &bytes, &vector),
        });
        if truncated {
            case.only(&[Transport::Quic, Transport::WebTransport]);
        }
    }
}

fn is_truncated(vector: &Value) -> bool {
    vector.str("name").starts_with("the_stream_ends")
}

fn clause(file: &str, vector: &Value) -> &'static str {
    match (vector.str("layer"), vector.str("error"), vector.str("name")) {
        _ if is_truncated(vector) => "TR-1.2-M3",
        (_, "frame_too_large", _) => "FR-2.1-M3",
        ("frame", ..) => "FR-2.1-M1",
        ("type", "skip", _) => "VE-10.1-M1",
        ("type", ..) => "VE-10.1-M2",
        ("verify", ..) => "MS-2.3-M1",
        (.., "history_direction_2") => "MS-2.3-M5",
        (.., "authenticate_with_17_to_open") => "AU-3.2-M10",
        (.., "authenticate_token_too_long" | "hello_client_too_long" | "error_message_too_long") => {
            "MS-2.3-M4"
        }
        (.., name) if file == "names" || name.starts_with("authenticate_") => "MS-2.3-M2",
        (.., name) if name.starts_with("hello_") => "HS-3.1-M2",
        (.., name) if file == "profiles" && name.starts_with("set_") => "PF-4.9-M3",
        _ if vector["request"] == "0" => "RQ-4.1-M1",
        _ => "MS-2.3-M6",
    }
}

fn invalid_frame(t: &Server, bytes: &[u8], vector: &Value) -> Check {
    let alice = t.user("alice")?;
    alice.send_bytes(bytes);
    if vector["error"] == "skip" {
        t.under(THIS, alice.barrier())?;
        return t.equal(THIS, "errors", alice.take(|frame| frame.is("Error")).len(), 0);
    }
    if is_truncated(vector) {
        alice.connection.finish(Stream::Control);
    }
    alice.closed_with(THIS, vector.str("error")).map(drop)
}

/// The connection stays usable, and a rejected handshake frame counts as not sent (§3.2).
fn invalid_field(t: &Server, known: &spec::FrameType, bytes: &[u8], vector: &Value) -> Check {
    let mut session = match known.name {
        "Hello" => t.raw()?,
        "Authenticate" => t.greeted()?,
        _ => t.user("alice")?,
    };
    session.require(known.kind)?;
    if Frame::decode(bytes).is_ok_and(|frame| !frame.list("attachments").is_empty()) {
        session.require(frame!(PrepareUpload).kind())?;
    }
    let response = t.eventually(THIS, "a final response", || {
        session.send_bytes(bytes);
        let response = session.wait_for(THIS, "Error", |frame| {
            frame.is("Error") || frame.is(known.response)
        })?;
        Ok((response["class"] != "Retryable").then_some(response))
    })?;
    t.equal(THIS, "the error", response.error(), &vector["error"])?;
    t.equal(
        THIS,
        "the request id",
        response.u64("request").to_string(),
        &vector["request"],
    )?;
    t.fields(THIS, &response, table! { class: "Fatal" })?;
    match known.name {
        "Hello" => t.under(THIS, session.greet()).map(drop),
        "Authenticate" => {
            let response = t.under(THIS, session.authenticate(&authenticate(t)))?;
            t.check(
                THIS,
                response["class"] != "Fatal",
                format!("a corrected frame got {response}"),
            )
        }
        _ => t.under(THIS, session.barrier()),
    }
}
