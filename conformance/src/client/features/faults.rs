//! Self-test faults for the feature cases. Hiding a field from a correct client simulates one that ignores it.
use crate::client::{CHANNEL, EPOCH, GROUP};
use crate::prelude::*;
use crate::rewrite::Wire;
use crate::rows;

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault(
        "CH-5.2-M6/same-change-after-an-error",
        "retries a change under a new key",
        |frame, wire| {
            set(
                frame,
                "Change",
                "client_message_id",
                wire.earlier("Change").len() + 1,
            )
        },
    ),
    Rewrite::fault(
        "CH-5.2-M10/waits-for-earlier-changes",
        "applies a change out of turn",
        |frame, _| set_each(frame, "Deliver", "entries", "version", 0),
    ),
    Rewrite::fault(
        "CH-5.2-M11/ignores-an-older-copy",
        "prefers the copy that arrives last",
        prefer_pages,
    ),
    Rewrite::fault(
        "CH-5.2-M12/late-edit-after-a-recall",
        "restores a recalled message",
        |frame, _| set_each(frame, "Deliver", "entries", "hole", 0),
    ),
    Rewrite::fault(
        "CH-5.2-M14/vector-a-modification",
        "keeps the mentions of an edited message",
        |frame, wire| {
            if let Some(first) = wire.seen("Deliver").first() {
                set_each(
                    frame,
                    "Deliver",
                    "entries",
                    "qualities",
                    &first["entries.0.qualities"],
                );
            }
        },
    ),
    Rewrite::fault(
        "CH-5.2-M17/",
        "takes an omitted body for an empty one",
        |frame, _| set_each(frame, "Page", "entries", "edited_ms", 0),
    ),
    Rewrite::fault("AN-5.15-M5/", "ignores the edit time", |frame, _| {
        set_each(frame, "Deliver", "entries", "edited_ms", 0)
    }),
    Rewrite::fault("RE-5.16-M9/", "lets the first call win", |frame, _| {
        set(frame, "React", "action", 1)
    }),
    Rewrite::fault("TH-5.17-M8/", "sends replies without a root", |frame, _| {
        set(frame, "Send", "thread_seq", 0)
    }),
    Rewrite::fault("FL-5.20-M9/", "drops the attachments", |frame, _| {
        set(frame, "Send", "attachments", Value::Null)
    }),
    Rewrite::fault("SR-5.21-M6/", "breaks ties the wrong way", |frame, _| {
        set(frame, "Found", "channels.1.number", 1)
    }),
    Rewrite::fault(
        "CH-5.3-M7/continues-after-through",
        "ignores through",
        |frame, _| {
            let head = frame.u64("head");
            set(frame, "Versions", "through", head);
        },
    ),
    Rewrite::fault(
        "QU-5.4-M10/same-push-options-after-an-error",
        "retries without silent",
        |frame, wire| set(frame, "Send", "silent", wire.earlier("Send").is_empty()),
    ),
    Rewrite::fault(
        "SG-5.6-M7/no-resend",
        "resends a signal on the next connection",
        |frame, wire| {
            if frame.is("Welcome")
                && let Some(&signal) = wire.earlier("Signal").first()
            {
                wire.reply(signal.clone().with("request", EXTRA_REQUEST));
            }
            discard_extra_response(frame, wire);
        },
    ),
    Rewrite::fault(
        "RT-5.7-M5/continues-a-gap",
        "requests removed entries again",
        |frame, wire| sync_after(frame, wire, "Page"),
    ),
    Rewrite::fault(
        "LI-5.10-M2/others-drops",
        "keeps groups that the user has left",
        |frame, _| {
            set(frame, "List", "others", false);
            set(frame, "List", "all", Value::Null);
        },
    ),
    Rewrite::fault(
        "LI-5.10-M6/whole-group-drops",
        "merges a whole group",
        |frame, _| set_each(frame, "List", "groups", "whole", false),
    ),
    Rewrite::fault(
        "LI-5.10-M8/vector-messages-of-others",
        "counts its own messages",
        |frame, _| set(frame, "Welcome", "user_number", 99),
    ),
    Rewrite::fault(
        "LI-5.10-M9/vector-what-was-marked",
        "ignores the generation of a read position",
        |frame, _| set(frame, "ListRead", "generation", 99),
    ),
    Rewrite::fault(
        "LI-5.10-M27/keeps-its-version",
        "forgets its indexes",
        |frame, _| set(frame, "MarkAllRead", "news", Value::Null),
    ),
    Rewrite::fault(
        "LI-5.10-M29/vector-a-summary-after",
        "counts a run as one message",
        |frame, _| {
            if frame.is("ListNews")
                && let Ok(mut updates) = rows::unpack_updates(frame.bytes("rows"))
            {
                updates
                    .iter_mut()
                    .flat_map(|update| &mut update.entries)
                    .for_each(|item| item.sender &= 1);
                frame.set("rows", rows::pack_updates(&updates));
            }
        },
    ),
    Rewrite::fault(
        "LI-5.10-M33/vector-reading-to-the-head-needs",
        "ignores read positions",
        |frame, wire| {
            if frame.is("ListRead") {
                wire.discard();
            }
        },
    ),
    Rewrite::fault(
        "LI-5.10-M35/groups-that",
        "shows stale groups as current",
        ignore_partial,
    ),
    Rewrite::fault(
        "LI-5.10-M39/keeps-unconfirmed",
        "drops unconfirmed rows in an outage",
        ignore_partial,
    ),
    Rewrite::fault(
        "LI-5.10-M42/vector-removed-keeps",
        "keeps removed capped groups",
        |frame, _| set(frame, "List", "removed", Value::Null),
    ),
    Rewrite::fault(
        "NT-5.11-M9/vector-city",
        "ignores the level of a group",
        |frame, _| set_each(frame, "List", "groups", "level", 4),
    ),
    Rewrite::fault(
        "PU-5.13-M3/message-is-forbidden",
        "removes a notification after any error",
        |frame, _| set(frame, "Error", "code", spec::code("not_member")),
    ),
    Rewrite::fault("MI-6.6-M8/continues", "stops at an empty page", |frame, _| {
        if frame.list("mentions").is_empty() {
            set(frame, "Mentioned", "more", false);
        }
    }),
    Rewrite::fault(
        "AB-6.7-M1/drops",
        "fetches the backlog as a gap",
        |frame, wire| sync_after(frame, wire, "Deliver"),
    ),
    Rewrite::fault(
        "AB-6.7-M3/edit-overtakes",
        "forgets a change to an unloaded message",
        prefer_pages,
    ),
    Rewrite::fault(
        "SK-6.8-M5/refuses-changed-descending",
        "accepts an invalid skip",
        |frame, _| set(frame, "Skipped", "changed", Value::Null),
    ),
    Rewrite::fault(
        "SK-6.8-M7/revalidate-overrides",
        "ignores revalidate",
        |frame, _| set(frame, "Skipped", "revalidate", false),
    ),
    Rewrite::fault("AU-6.9-M4/next-frame", "misses the end of typing", |frame, _| {
        set(frame, "Audience", "typing", 4)
    }),
    Rewrite::fault(
        "IB-6.11-M5/vector-in-order",
        "applies a repeated update",
        |frame, wire| set(frame, "InboxNews", "version", 10 + wire.seen("InboxNews").len()),
    ),
    Rewrite::fault(
        "IB-6.11-M6/skips-across",
        "repeats the entries of a recurring channel",
        |frame, wire| set_each(frame, "Inbox", "items", "number", 1 + wire.earlier("Inbox").len()),
    ),
    Rewrite::fault(
        "IB-6.11-M7/vector-uncapped",
        "keeps entries after the head of an item",
        |frame, _| set_each(frame, "Inbox", "items", "head", 2),
    ),
];

/// The id of a request that a fault adds.
const EXTRA_REQUEST: u64 = 1 << 40;

fn set(frame: &mut Frame, name: &str, field: &str, value: impl ToValue) {
    if frame.is(name) {
        frame.set(field, value);
    }
}

fn set_each(frame: &mut Frame, name: &str, list: &str, field: &str, value: impl ToValue) {
    if frame.is(name) {
        frame
            .list_mut(list)
            .iter_mut()
            .for_each(|item| item.set(field, &value));
    }
}

/// Gives the copies in a late page a version above every delivered change.
fn prefer_pages(frame: &mut Frame, wire: &mut Wire<'_>) {
    if !wire.seen("Skipped").is_empty() {
        set_each(frame, "Page", "entries", "version", 7);
    }
}

fn ignore_partial(frame: &mut Frame, _: &mut Wire<'_>) {
    if frame.bool("partial") {
        set(frame, "List", "partial", false);
        set(frame, "List", "all", Value::Null);
    }
}

/// Fetches the start of the log after the first frame of this type.
fn sync_after(frame: &Frame, wire: &mut Wire<'_>, name: &str) {
    if frame.is(name) && wire.seen(name).is_empty() {
        wire.reply(frame!(Sync {
            request: EXTRA_REQUEST,
            group: GROUP,
            channel: CHANNEL,
            epoch: EPOCH,
            seq: 2
        }));
    }
    discard_extra_response(frame, wire);
}

fn discard_extra_response(frame: &Frame, wire: &mut Wire<'_>) {
    if frame["request"] == EXTRA_REQUEST {
        wire.discard();
    }
}
