//! Behaviour that the specification allows and our implementations do not show. A case that rejects it is too strict.

use crate::prelude::*;
use crate::rewrite::Wire;

/// A skippable type that the specification does not assign (VE-10.1-M1).
const FUTURE_TYPE: u8 = 126;

/// Identifies the responses to injected pings.
const NONCE: u64 = 0x7661_7269_6564;

pub const SERVER: &[Rewrite] = &[
    Rewrite::variation("DL-6.2", "sends one entry per Deliver", unbatch),
    Rewrite::variation("SY-6.4", "sends short pages", shorten_page),
    Rewrite::variation(
        "EN-6.5",
        "lets the control stream overtake the lanes",
        |_, wire| {
            if !wire.to_edge && wire.stream != Stream::Control {
                wire.delay();
            }
        },
    ),
    Rewrite::variation(
        "SU-6.1",
        "lets the lanes overtake the control stream",
        |_, wire| {
            if !wire.to_edge && wire.stream == Stream::Control {
                wire.delay();
            }
        },
    ),
    Rewrite::variation("VE-10.1", "sends frames of a future type", |frame, wire| {
        // `Welcome` must follow `Capabilities` directly.
        if !wire.to_edge && !frame.is("Capabilities") {
            wire.also(Frame::unknown(FUTURE_TYPE, b"future"));
        }
    }),
    Rewrite::variation("VE-10.1", "adds a field to every table", |frame, wire| {
        if !wire.to_edge {
            extend(frame, wire);
        }
    }),
    Rewrite::variation("KA-7.1", "sends extra pings", |frame, wire| {
        ping_after(&["HelloOk", "Welcome", "Subscribed", "Page"], frame, wire);
    }),
    Rewrite::variation("CL-7.3", "uses other texts", |frame, wire| match frame.name {
        "HelloOk" => frame.set("edge", "another edge"),
        // Some messages must name a field or a limit.
        "Error" if !wire.to_edge => {
            let message = format!("Désolé: {}", frame.str("message"));
            frame.set("message", message);
        }
        _ => {}
    })
    .closing(|close| close.reason.insert_str(0, "Désolé: ")),
    Rewrite::variation(
        "GR-4.2",
        "rejects first attempts as unavailable",
        |frame, wire| {
            let is_valid = frame.u64("request") != 0 && !wire.seen("Welcome").is_empty();
            if ["CreateGroup", "CreateChannel", "Join", "History"].contains(&frame.name)
                && is_valid
                && wire.seen(frame.name).is_empty()
            {
                wire.discard();
                wire.reply(Frame::error_for(frame.u64("request"), "unavailable"));
            }
        },
    ),
    Rewrite::variation(
        "CP-3.3",
        "lists a future capability, and the others in reverse",
        |frame, wire| {
            if !wire.to_edge && frame.is("Capabilities") {
                frame.list_mut("requests").push(FUTURE_TYPE.to_value());
                frame.list_mut("requests").reverse();
            }
        },
    ),
    Rewrite::variation("AU-3.2-M5", "asks for more frequent pings", |frame, wire| {
        if !wire.to_edge && frame.is("Welcome") {
            frame.set("ping_interval_ms", 20_000);
        }
    }),
];

pub const CLIENT: &[Rewrite] = &[
    Rewrite::variation("VE-10.1", "sends frames of a future type", |frame, wire| {
        if wire.to_edge && frame.u64("request") != 0 {
            wire.also(Frame::unknown(FUTURE_TYPE, b"future"));
        }
    }),
    Rewrite::variation("VE-10.1", "adds a field to every table", |frame, wire| {
        if wire.to_edge {
            extend(frame, wire);
        }
    }),
    Rewrite::variation("KA-7.1", "sends extra pings", |frame, wire| {
        if wire.to_edge || frame.is("Pong") {
            ping_after(&["Authenticate", "Subscribe", "Send"], frame, wire);
        }
    }),
    Rewrite::variation(
        "HS-3.1",
        "offers future versions under another name",
        |frame, wire| {
            if wire.to_edge && frame.is("Hello") {
                *frame = frame!(Hello {
                    versions: [901, 1, 900],
                    client: "another client/9"
                });
            }
        },
    ),
    Rewrite::variation("RQ-4.1", "is slow to send", |_, wire| {
        if wire.to_edge {
            wire.delay();
        }
    }),
];

fn unbatch(frame: &mut Frame, wire: &mut Wire<'_>) {
    if wire.to_edge || !frame.is("Deliver") || frame.list("entries").len() < 2 {
        return;
    }
    for pair in frame.list("entries").windows(2) {
        wire.also(frame!(Deliver {
            channel: frame["channel"],
            epoch: frame["epoch"],
            prev: pair[0]["seq"],
            entries: [&pair[1]]
        }));
    }
    frame.list_mut("entries").truncate(1);
}

/// Keeps the half of a `History` or `Sync` page that is next to the anchor.
fn shorten_page(frame: &mut Frame, wire: &mut Wire<'_>) {
    let seqs = frame.seqs();
    if wire.to_edge || !frame.is("Page") || seqs.len() < 2 {
        return;
    }
    let (requests, cut) = ([wire.seen("History"), wire.seen("Sync")].concat(), seqs.len() / 2);
    match requests
        .iter()
        .find(|request| request.u64("request") == frame.u64("request"))
    {
        // The cut could separate a message from its edits without bodies.
        Some(request) if request.bool("skip_superseded") => {}
        Some(request) if request["direction"] == "Before" => {
            frame.list_mut("entries").drain(..cut);
            frame.set("prev", seqs[cut - 1]);
        }
        Some(_) => frame.list_mut("entries").truncate(cut),
        None => {}
    }
}

fn extend(frame: &Frame, wire: &mut Wire<'_>) {
    wire.discard();
    wire.also_bytes(frame.encode_extended());
}

fn ping_after(names: &[&str], frame: &Frame, wire: &mut Wire<'_>) {
    if names.contains(&frame.name) {
        wire.also(frame!(Ping { nonce: NONCE }));
    } else if frame.is("Pong") && frame.u64("nonce") == NONCE {
        wire.discard();
    }
}
