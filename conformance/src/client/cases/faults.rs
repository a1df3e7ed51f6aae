//! Self-test faults. A rewrite of the edge's frames makes a correct client act like one that misreads them.
use crate::client::EPOCH;
use crate::prelude::*;

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault(
        "HS-3.1-M1/begins",
        "omits Hello when it reconnects",
        |frame, wire| {
            if frame.is("Hello") && !wire.earlier("Send").is_empty() {
                *frame = frame!(Ping);
            }
        },
    ),
    Rewrite::fault("HS-3.1-M2/offers", "offers 17 versions", |frame, _| {
        set(frame, "Hello", "versions", [1; 17])
    }),
    Rewrite::fault("HS-3.1-M4/does-not-repeat", "sends Hello twice", |frame, wire| {
        if frame.is("Hello") {
            wire.also(frame.clone());
        }
    }),
    Rewrite::fault(
        "AU-3.2-M1/requests-wait",
        "sends a request before Welcome",
        |frame, wire| {
            if frame.is("Authenticate") {
                wire.also(frame!(Join {
                    request: 900,
                    group: "early"
                }));
            }
        },
    ),
    Rewrite::fault("CP-3.3-M2/edge-that-lists", "assumes a capability", |frame, _| {
        set(frame, "Capabilities", "requests", [70])
    }),
    Rewrite::fault("RQ-4.1-M1/client-never", "counts requests from 0", |frame, _| {
        set(frame, "Join", "request", 0)
    }),
    Rewrite::fault(
        "RQ-4.1-M2/client-gives",
        "uses one id for all requests",
        |frame, _| set(frame, "Join", "request", 1),
    ),
    Rewrite::fault(
        "RQ-4.1-M5/responses-in-reverse",
        "matches responses by their order",
        |frame, wire| {
            if let Some(send) = wire.seen("Send").get(wire.seen("Ack").len()) {
                set(frame, "Ack", "request", send.u64("request"));
            }
        },
    ),
    Rewrite::fault(
        "RQ-4.1-M7/last-draft-wins-after-unavailable",
        "retries an overwritten draft",
        |frame, wire| {
            if frame["draft"] == "new" {
                wire.also(frame.clone().with("request", 900).with("draft", "old"));
            }
        },
    ),
    Rewrite::fault(
        "SE-5.1-M1/same-send-after-a-lost",
        "gives a retry a new key",
        |frame, wire| set(frame, "Send", "client_message_id", wire.earlier("Send").len()),
    ),
    Rewrite::fault(
        "SE-5.1-M1/same-send-after-a-rate",
        "gives a retry a new time",
        |frame, _| set(frame, "Send", "first_attempt_ms", now_ms()),
    ),
    Rewrite::fault(
        "SU-6.1-M2/log-is-rebuilt",
        "keeps its seq in a new epoch",
        |frame, _| {
            if frame["start"] == "FullEpoch" {
                frame.set("seq", 11);
            }
        },
    ),
    Rewrite::fault(
        "SU-6.1-M8/reconnects-after-a-fence",
        "fetches the entries before a fence",
        |frame, _| {
            if frame["start"] == "FullFence" {
                frame.set("start", "Resumed");
            }
        },
    ),
    Rewrite::fault(
        "DL-6.2-M3/both-lanes",
        "emits entries before its position",
        |frame, _| set(frame, "Subscribed", "seq", 5),
    ),
    Rewrite::fault(
        "DL-6.2-M4/resumes-before",
        "resumes after its buffered entries",
        |frame, _| {
            if frame["start"] == "Resumed" {
                *frame = frame.clone().with("start", "FullFence").with("seq", 14);
            }
        },
    ),
    Rewrite::fault("DL-6.2-M4/more-entries", "ignores prev", |frame, _| {
        set(frame, "Deliver", "prev", 0)
    }),
    Rewrite::fault(
        "DL-6.2-M5/vector-a-gap-is-asked",
        "fetches from the end of a gap",
        |frame, _| set(frame, "Sync", "seq", 13),
    ),
    Rewrite::fault(
        "DL-6.2-M6/vector-the-page",
        "ignores the epoch of a page",
        |frame, _| set(frame, "Page", "epoch", 1),
    ),
    Rewrite::fault(
        "DL-6.2-M7/bulk-and-live",
        "loses an early delivery",
        |frame, wire| {
            if frame.is("Deliver") && frame["prev"] == 10 {
                wire.discard();
            }
            set(frame, "Deliver", "prev", 10);
        },
    ),
    Rewrite::fault(
        "CA-6.3-M1/buffered",
        "acks the highest seq that it has seen",
        |frame, wire| {
            if frame.is("Deliver") {
                wire.reply(frame!(ClientAck {
                    channel: frame["channel"],
                    epoch: EPOCH,
                    seq: frame.seqs().last()
                }));
            }
        },
    ),
    Rewrite::fault(
        "SY-6.4-M3/client-fetches",
        "requests a whole gap at once",
        |frame, _| set(frame, "Sync", "limit", 400),
    ),
    Rewrite::fault(
        "SY-6.4-M5/fills",
        "takes a short page for the whole gap",
        |frame, _| set(frame, "Page", "entries.1", crate::client::entry(17)),
    ),
    Rewrite::fault(
        "EN-6.5-M2/bulk-entries",
        "emits entries after the end",
        |frame, _| set(frame, "Ended", "seq", 14),
    ),
    Rewrite::fault(
        "EN-6.5-M3/end-of-an-earlier",
        "accepts any Ended",
        |frame, wire| {
            if let Some(current) = wire.seen("Subscribed").last() {
                set(frame, "Ended", "request", current.u64("request"));
            }
        },
    ),
    Rewrite::fault(
        "EN-6.5-M4/stays-unsubscribed-after-a-kick",
        "always resubscribes",
        |frame, _| set(frame, "Ended", "code", spec::code("unavailable")),
    ),
    Rewrite::fault(
        "KA-7.1-M1/client-echoes",
        "rounds the nonce to a double",
        |frame, _| {
            let rounded = frame.u64("nonce") as f64 as u64;
            set(frame, "Pong", "nonce", rounded);
        },
    ),
    Rewrite::fault(
        "KA-7.1-M4/ignores",
        "closes on an unsolicited Pong",
        |frame, wire| {
            if frame.is("Pong") && !wire.to_edge {
                wire.close(spec::code("out_of_order"));
            }
        },
    ),
    Rewrite::fault("DR-7.2-M2/new-request", "ignores Drain", |frame, wire| {
        if frame.is("Drain") {
            wire.discard();
        }
    }),
    Rewrite::fault(
        "SV-7.4-M3/request",
        "fails its requests on Service",
        |frame, wire| {
            if let Some(send) = wire.seen("Send").last().filter(|_| frame.is("Service")) {
                *frame = Frame::error_for(send.u64("request"), "forbidden");
            }
        },
    ),
    Rewrite::fault(
        "ER-8.1-M1/unknown-retryable",
        "takes unknown codes for fatal",
        |frame, _| set(frame, "Error", "class", "Fatal"),
    ),
    Rewrite::fault(
        "ER-8.1-M2/unknown-class-of",
        "retries an unknown class",
        |frame, _| set(frame, "Error", "class", "Retryable"),
    ),
    Rewrite::fault("ER-8.1-M3/muted", "retries a fatal error", |frame, _| {
        if frame.is("Error") {
            *frame = Frame::error_for(frame.u64("request"), "unavailable");
        }
    }),
    Rewrite::fault("FI-5.14-M9/", "retries a rejected send", |frame, _| {
        if frame.is("Error") {
            *frame = Frame::error_for(frame.u64("request"), "unavailable");
        }
    }),
    Rewrite::fault(
        "LM-9.1-M1/keeps",
        "relies on 64 requests in flight",
        |frame, _| set(frame, "Welcome", "requests_in_flight_max", 64),
    ),
    Rewrite::fault(
        "VE-10.1-M1/client-skips-an-unknown-type-without",
        "rejects every unknown type",
        |frame, _| set(frame, "Unknown", "type", 200),
    ),
];

/// Sets a field if the frame has this type.
fn set(frame: &mut Frame, name: &str, field: &str, value: impl ToValue) {
    if frame.is(name) {
        frame.set(field, value);
    }
}
