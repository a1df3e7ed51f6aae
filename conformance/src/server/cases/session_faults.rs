//! Self-test faults for the server clauses of §2 to §4 and §7 to §10.
use crate::prelude::*;
use crate::rewrite::Wire;

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault(
        "FR-2.1-M1/vector-length-0",
        "bad framing closes normally",
        |_, _| {},
    )
    .closing(|close| close.code = Some(0)),
    Rewrite::fault(
        "MS-2.3-M2/name-with-a-c1",
        "C1 controls pass as names",
        |frame, _| recode(frame, "invalid_field", "group_unknown"),
    ),
    Rewrite::fault(
        "MS-2.3-M6/vector-sync-limit",
        "a field error has no request id",
        |frame, _| edit(frame, "Error", "request", 0),
    ),
    Rewrite::fault(
        "HS-3.1-M3/one-common",
        "an unsupported version is chosen",
        |frame, _| edit(frame, "HelloOk", "version", 60_015),
    ),
    Rewrite::fault(
        "AU-3.2-M2/alg-none",
        "an unsigned token is accepted",
        |frame, wire| {
            if frame.is("Authenticate") {
                wire.discard();
                wire.reply(frame!(Welcome {
                    user: "alice",
                    user_number: 1
                }));
            }
        },
    ),
    Rewrite::fault(
        "AU-3.2-M5/user-and-expiry",
        "Welcome has no expiry",
        |frame, _| edit(frame, "Welcome", "token_expires_ms", 0),
    ),
    Rewrite::fault("AU-3.2-M14/", "a suspension only revokes tokens", |frame, _| {
        recode(frame, "suspended", "token_invalid")
    }),
    Rewrite::fault(
        "CP-3.3-M1/only-on-request",
        "Capabilities is unsolicited",
        |frame, _| edit(frame, "Authenticate", "capabilities", true),
    ),
    Rewrite::fault(
        "RQ-4.1-M3/one-response",
        "a response is sent twice",
        |frame, wire| {
            if frame.is("Done") {
                wire.also(frame.clone());
            }
        },
    ),
    Rewrite::fault("GR-4.2-M5/history", "a non-member gets forbidden", |frame, _| {
        recode(frame, "not_member", "forbidden")
    }),
    Rewrite::fault(
        "RI-4.3-M2/kicked-user-cannot-read",
        "a kick has no effect",
        |frame, _| {
            if frame.is("Kick") {
                frame.name = "Mute";
            }
        },
    ),
    Rewrite::fault(
        "RI-4.3-M3/muted-user-cannot",
        "a mute has no effect",
        |frame, _| edit(frame, "Mute", "until_ms", 0),
    ),
    Rewrite::fault(
        "AC-4.4-M1/same-errors",
        "an error reveals a private channel",
        |frame, wire| {
            if !wire.earlier("Ack").is_empty() {
                edit(frame, "Error", "message", "the channel is private");
            }
        },
    ),
    Rewrite::fault(
        "AC-4.4-M3/loses-access-by-name",
        "lost access is fatal",
        |frame, _| edit(frame, "Ended", "code", spec::code("forbidden")),
    ),
    Rewrite::fault("LC-4.5-M1/byte-order", "after_name is ignored", |frame, _| {
        edit(frame, "ReadChannels", "after_name", "")
    }),
    Rewrite::fault(
        "MB-4.8-M2/members-of-a",
        "the channel filter is ignored",
        |frame, _| edit(frame, "ReadMembers", "channel", ""),
    ),
    Rewrite::fault(
        "PF-4.9-M3/selected-user",
        "unselected fields are written",
        |frame, _| edit(frame, "SetProfile", "fields", 7),
    ),
    Rewrite::fault("DI-4.10-M5/block-and", "a block has no effect", |frame, _| {
        edit(frame, "SetBlock", "blocked", false)
    }),
    Rewrite::fault("DI-4.10-M7/blocker-is", "a block stops no mention", |frame, _| {
        edit(frame, "SetBlock", "blocked", false)
    }),
    Rewrite::fault("KA-7.1-M1/pong-echoes", "Pong has no nonce", |frame, _| {
        edit(frame, "Pong", "nonce", 0)
    }),
    Rewrite::fault(
        "CL-7.3-M2/session-survives",
        "every error closes",
        |frame, wire| {
            if frame.is("Error") {
                wire.close(frame.u64("code") as u32);
            }
        },
    ),
    Rewrite::fault(
        "RL-8.2-M1/channel-message",
        "rate_limited has no kind",
        |frame, _| edit(frame, "Error", "kind", ""),
    ),
    Rewrite::fault(
        "VE-10.1-M1/payload-is-not",
        "an unknown frame closes",
        |frame, wire| {
            if frame.is("Unknown") {
                wire.close(spec::code("malformed_frame"));
            }
        },
    ),
    Rewrite::fault(
        "RQ-4.1-M2/id-in-flight",
        "an id in flight is accepted",
        queue_sends,
    ),
    Rewrite::fault("RQ-4.1-M4/burst", "requests in flight are unlimited", queue_sends),
];

/// Accepts every `Send`, and acknowledges them after the next `Pong`.
fn queue_sends(frame: &mut Frame, wire: &mut Wire<'_>) {
    if frame.is("Send") {
        wire.discard();
    } else if frame.is("Pong") {
        for send in wire.seen("Send") {
            wire.also(frame!(Ack {
                request: send["request"]
            }));
        }
    }
}

fn edit(frame: &mut Frame, name: &str, field: &str, value: impl ToValue) {
    if frame.is(name) {
        frame.set(field, value);
    }
}

fn recode(frame: &mut Frame, from: &str, to: &str) {
    if frame.error() == Some(from) {
        *frame = Frame::error_for(frame.u64("request"), to);
    }
}
