//! Self-test faults for the cases of this module.
use super::EMPTY;
use crate::prelude::*;

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault(
        "SE-5.1-M3/repeat-gets",
        "sends are not deduplicated",
        |frame, _| set(frame, "Send", "client_message_id", message_id()),
    ),
    Rewrite::fault(
        "SE-5.1-M4/other-qualities",
        "a repeat's options are not compared",
        |frame, _| set(frame, "Send", "qualities", Value::Null),
    ),
    Rewrite::fault("SE-5.1-M5/", "the first attempt's time is ignored", |frame, _| {
        set(frame, "Send", "first_attempt_ms", now_ms())
    }),
    Rewrite::fault("SE-5.1-M7/", "the clock stands still", |frame, _| {
        set(frame, "Ack", "ts", 1);
        set_in_entries(frame, "ts", 1);
    }),
    Rewrite::fault("CH-5.2-M4/every-read", "messages keep version 0", |frame, _| {
        set_in_entries(frame, "version", 0)
    }),
    Rewrite::fault(
        "CH-5.2-M5/recall",
        "a recalled body is still served",
        |frame, _| set_in_entries(frame, "body", "secret"),
    ),
    Rewrite::fault("CH-5.3-M1/changes-are", "Changes ignores `since`", |frame, _| {
        set(frame, "Changes", "since", 0)
    }),
    Rewrite::fault("QU-5.4-M3/", "uncounted messages are counted", |frame, _| {
        set(frame, "Send", "qualities.uncounted", false)
    }),
    Rewrite::fault(
        "QU-5.4-M5/deliveries",
        "targeted messages reach everybody",
        |frame, _| set(frame, "Send", "qualities.targets", EMPTY),
    ),
    Rewrite::fault(
        "QT-5.5-M3/targeted",
        "changes to targeted originals are announced",
        |frame, _| set(frame, "Send", "qualities.targets", EMPTY),
    ),
    Rewrite::fault(
        "SG-5.6-M4/reaches-only-channel",
        "signals arrive twice",
        |frame, wire| {
            if frame.is("Signalled") {
                wire.also(frame.clone());
            }
        },
    ),
    Rewrite::fault(
        "HI-5.8-M3/unknown",
        "Hide drops seqs beyond the head",
        |frame, _| set(frame, "Hide", "seqs", [1]),
    ),
    Rewrite::fault(
        "SU-6.1-M1/other-epoch",
        "another epoch counts as resumed",
        |frame, _| set(frame, "Subscribed", "start", "Resumed"),
    ),
    Rewrite::fault(
        "SU-6.1-M5/unsubscribe-stops",
        "Unsubscribe has no effect",
        |frame, wire| {
            if frame.is("Unsubscribe") {
                wire.discard();
                wire.reply(frame!(Done {
                    request: frame["request"]
                }));
            }
        },
    ),
    Rewrite::fault("DL-6.2-M2/each-channel", "`prev` is always 0", |frame, _| {
        set(frame, "Deliver", "prev", 0)
    }),
    Rewrite::fault("CA-6.3-M2/", "ClientAck gets a response", |frame, wire| {
        if frame.is("ClientAck") {
            wire.reply(frame!(Done));
        }
    }),
    Rewrite::fault(
        "SY-6.4-M2/anchor-zero",
        "History ignores the direction",
        |frame, _| set(frame, "History", "direction", "After"),
    ),
    Rewrite::fault("EN-6.5-M1/kick", "Ended omits the fence's seq", |frame, _| {
        set(frame, "Ended", "seq", 0)
    }),
    Rewrite::fault("MI-6.6-M4/", "`newer` is ignored", |frame, _| {
        set(frame, "ReadMentions", "newer", false)
    }),
    Rewrite::fault("SK-6.8-M1/restart", "every subscriber skips", |frame, _| {
        set(frame, "Subscribe", "allow_skip", true)
    }),
    Rewrite::fault("SK-6.8-M3/", "skipped changes are not listed", |frame, _| {
        set(frame, "Skipped", "changed", EMPTY);
        set(frame, "Skipped", "revalidate", false);
    }),
    Rewrite::fault(
        "AU-6.9-M1/audience-needs",
        "every subscriber gets Audience",
        |frame, _| set(frame, "Subscribe", "audience", true),
    ),
    Rewrite::fault("CH-5.2-M16/", "no key is protected", |frame, _| {
        if frame.error() == Some("forbidden") {
            *frame = frame!(Ack {
                request: frame["request"]
            });
        }
    }),
    Rewrite::fault("RT-5.7-M6/", "changes count as messages", |frame, _| {
        set(frame, "Page", "oldest", 4)
    }),
    Rewrite::fault("SY-6.4-M9/", "no run is skipped", |frame, _| {
        set(frame, "History", "skip_removed", false)
    }),
    Rewrite::fault(
        "SY-6.4-M10/",
        "every reader loses superseded bodies",
        |frame, _| set(frame, "History", "skip_superseded", true),
    ),
];

pub fn set(frame: &mut Frame, name: &str, field: &str, value: impl ToValue) {
    if frame.is(name) {
        frame.set(field, value);
    }
}

/// Turns every fatal error into a success.
pub fn succeed(frame: &mut Frame) {
    if frame.is("Error") && frame["class"] == "Fatal" {
        *frame = frame!(Done {
            request: frame["request"]
        });
    }
}

pub fn reverse(frame: &mut Frame, name: &str, list: &str) {
    if frame.is(name) {
        frame.list_mut(list).reverse();
    }
}

pub(super) fn set_in_entries(frame: &mut Frame, field: &str, value: impl ToValue) {
    for index in 0..frame.list("entries").len() {
        frame.set(&format!("entries.{index}.{field}"), &value);
    }
}
