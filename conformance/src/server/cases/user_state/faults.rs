//! Server faults that these cases must detect in the self-test.
use crate::prelude::*;
use crate::rows::{self, Row, Update};

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault(
        "UN-5.9-M1/uncounted-message",
        "counts uncounted messages",
        |frame, _| set(frame, "Send", "qualities.uncounted", false),
    ),
    Rewrite::fault(
        "UN-5.9-M2/",
        "returns the reported position instead of the winning one",
        |frame, wire| {
            set(
                frame,
                "ReadUpTo",
                "seq",
                wire.seen("MarkRead").last().map(|mark| mark.u64("seq")),
            );
        },
    ),
    Rewrite::fault(
        "UN-5.9-M3/earlier-generation",
        "accepts outdated generations",
        |frame, _| set(frame, "MarkRead", "generation", u32::MAX),
    ),
    Rewrite::fault(
        "UN-5.9-M4/seq",
        "clamps a read position to the head",
        |frame, _| set(frame, "MarkRead", "seq", 1),
    ),
    Rewrite::fault("UN-5.9-M6/", "adds hidden channels to the totals", |frame, _| {
        set(frame, "KeepChannel", "seq", 0)
    }),
    Rewrite::fault("LI-5.10-M1/rows-equal-unread", "lists no mentions", |frame, _| {
        edit_rows(frame, |row| row.mentions = 0)
    }),
    Rewrite::fault(
        "LI-5.10-M2/",
        "keeps groups that the user has left",
        |frame, _| set(frame, "List", "others", false),
    ),
    Rewrite::fault(
        "LI-5.10-M7/former-member-gets-no-base",
        "reports entries after the fence",
        |frame, wire| {
            if frame.is("List") && !wire.earlier("Kick").is_empty() {
                let rows = rows::pack_updates(&[Update {
                    name: "general".into(),
                    from: 2,
                    head: 3,
                    ..Update::default()
                }]);
                let kicked = wire.earlier("Kick").pop().map(|kick| &kick["group"]);
                if frame.list("all").len() == 1 {
                    wire.also(frame!(ListNews { group: kicked, rows }));
                }
            }
        },
    ),
    Rewrite::fault("LI-5.10-M12/", "serves lists from a stale cache", |frame, _| {
        edit_rows(frame, |row| (row.head, row.last) = (0, None));
    }),
    Rewrite::fault(
        "LI-5.10-M13/model-of-base-updates",
        "omits the entries of updates",
        |frame, _| {
            if let Ok(mut updates) = rows::unpack_updates(frame.bytes("rows")) {
                updates.iter_mut().for_each(|update| update.entries.clear());
                set(frame, "ListNews", "rows", rows::pack_updates(&updates));
            }
        },
    ),
    Rewrite::fault(
        "LI-5.10-M15/only-the-first",
        "does not rank pinned rows first",
        |frame, _| set(frame, "KeepChannel", "change", 2),
    ),
    Rewrite::fault(
        "LI-5.10-M16/deleted-channel",
        "keeps the row of a deleted channel",
        |frame, wire| {
            if wire
                .seen("ReadList")
                .last()
                .is_some_and(|read| !read.bool("live"))
            {
                set(frame, "List", "groups", Value::Null);
            }
        },
    ),
    Rewrite::fault("LI-5.10-M18/", "sends titles to every client", |frame, _| {
        set(frame, "ReadList", "titles", true)
    }),
    Rewrite::fault(
        "LI-5.10-M24/",
        "answers a row request with the list",
        |frame, _| set(frame, "ReadList", "only", Value::Null),
    ),
    Rewrite::fault(
        "LI-5.10-M32/base-client",
        "sends stored positions to base clients",
        |frame, _| set(frame, "ReadList", "personal", true),
    ),
    Rewrite::fault(
        "LI-5.10-M40/changed-groups",
        "lists the oldest chat first",
        |frame, _| {
            if frame.is("List") {
                frame.list_mut("groups").reverse();
            }
        },
    ),
    Rewrite::fault("NT-5.11-M2/periods", "ignores the time zone", |frame, _| {
        set(frame, "SetQuietHours", "hours.zone", "UTC")
    }),
    Rewrite::fault("NT-5.11-M5/past-expiry", "ignores expiries", |frame, _| {
        set(frame, "SetNotifications", "until_ms", 0)
    }),
    Rewrite::fault(
        "DV-5.12-M3/only-hexadecimal",
        "ignores the case of all push tokens",
        |frame, _| {
            let token = frame.str("token").to_lowercase();
            set(frame, "RegisterDevice", "token", token);
        },
    ),
    Rewrite::fault(
        "DV-5.12-M4/",
        "reveals five characters of a push token",
        |frame, _| set(frame, "Devices", "devices.0.token_hint", "vwxyz"),
    ),
    Rewrite::fault(
        "ON-6.10-M3/",
        "reveals the presence of non-members",
        |frame, _| set(frame, "Online", "states", [1_u8, 2, 1, 2]),
    ),
    Rewrite::fault(
        "IB-6.11-M1/pass-covers",
        "starts every inbox at its beginning",
        |frame, _| set(frame, "ReadInbox", "from_start", true),
    ),
    Rewrite::fault(
        "IB-6.11-M2/read-omits",
        "ignores targets in the inbox",
        |frame, _| set(frame, "Send", "qualities", Value::Null),
    ),
    Rewrite::fault(
        "IB-6.11-M4/read-without-live",
        "never ends inbox updates",
        |frame, _| set(frame, "ReadInbox", "live", true),
    ),
];

/// Sets a field in the frames of one type.
pub(super) fn set(frame: &mut Frame, name: &str, path: &str, value: impl ToValue) {
    if frame.is(name) {
        frame.set(path, value);
    }
}

fn edit_rows(frame: &mut Frame, edit: fn(&mut Row)) {
    if frame.is("List") {
        for group in frame.list_mut("groups") {
            let mut rows = rows::unpack(group.bytes("rows")).unwrap_or_default();
            rows.iter_mut().for_each(edit);
            group.set("rows", rows::pack(&rows));
        }
    }
}
