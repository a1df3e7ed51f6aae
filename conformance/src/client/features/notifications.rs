//! Badge counts, push payloads and mentions in a client (SPEC §5.11, §5.13, §6.6).
use super::list_script::ListScript;
use super::{add, case_name, decimal, frame_of, vectors};
use crate::client::{CHANNEL, EPOCH, Edge, GROUP, NUMBER};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    for (_, vector) in vectors("notifications").filter(|(file, _)| *file == "badges") {
        cases
            .client(case_name("NT-5.11-M9", &vector), move |e| badge(e, &vector))
            .needs("list");
    }
    for (file, vector) in vectors("push") {
        let case = match file {
            "payloads" => cases.client(case_name("PU-5.13-M1", &vector), move |e| payload(e, &vector)),
            _ => {
                let clause = if vector.bool("applies") {
                    "PU-5.13-S1"
                } else {
                    "PU-5.13-M2"
                };
                cases.client(case_name(clause, &vector), move |e| withdrawal(e, &vector))
            }
        };
        case.needs("push");
    }
    add(
        cases,
        "review",
        &[
            ("PU-5.13-M3/list-is-forbidden", |e| {
                review(e, "ReadList", "forbidden", false)
            }),
            ("PU-5.13-M3/message-is-forbidden", |e| {
                review(e, "ReadMessages", "forbidden", false)
            }),
            ("PU-5.13-M3/message-is-unavailable", |e| {
                review(e, "ReadMessages", "unavailable", false)
            }),
            ("PU-5.13-M3/hidden-set-is-forbidden", |e| {
                review(e, "ReadHidden", "forbidden", false)
            }),
            ("PU-5.13-S2/user-has-left", |e| {
                review(e, "ReadMessages", "not_member", true)
            }),
            ("PU-5.13-S2/log-was-rebuilt", |e| {
                review(e, "ReadMessages", "target_unknown", true)
            }),
        ],
    );
    add(
        cases,
        "mentions",
        &[
            ("MI-6.6-M8/continues-after-an-empty-page", |e| {
                e.equal(THIS, "the mentions", all_mentions(e, GROUP)?, [9, 4])
            }),
            ("MI-6.6-M8/cursor-stays-in-its-group", |e| {
                all_mentions(e, GROUP)
                    .and_then(|_| all_mentions(e, "city"))
                    .map(drop)
            }),
        ],
    );
}

fn badge(e: &Edge, vector: &Value) -> Check {
    let mut script = ListScript::open(e, &["levels"])?;
    let rows = script.change(frame_of(vector)?)?;
    let expected = vector
        .list("rows")
        .iter()
        .map(|row| table! { channel: row["channel"], level: row["level"], badge: decimal(&row["badge"]) });
    e.fields(THIS, &rows, Value::List(expected.collect()))?;
    e.equal(
        THIS,
        "the badge count",
        script.call("badge")?,
        decimal(&vector["badge"]),
    )
}

fn payload(e: &Edge, vector: &Value) -> Check {
    let parsed = e.under(THIS, e.call("parse_push", table! { text: vector["text"] }))?;
    let expected = match &vector["push"] {
        Value::Null => Value::Null,
        push => table! { id: push["id"], seq: push["message.seq"], withdrawal: push["withdrawal"] },
    };
    e.fields(THIS, &parsed, expected)
}

fn withdrawal(e: &Edge, vector: &Value) -> Check {
    let applies = e.call(
        "withdraws",
        table! { text: vector["text"], shown: vector["shown"] },
    )?;
    e.equal(
        THIS,
        "whether the withdrawal applies",
        applies,
        &vector["applies"],
    )
}

/// Reviews the notification of an unread message that has no row. The first requests of one type fail.
fn review(e: &Edge, failing: &'static str, code: &str, is_obsolete: bool) -> Check {
    e.channel().grow(1);
    e.hold("ReadList");
    e.hold(failing);
    let shown =
        json!({"id": "n1", "group": GROUP, "channel": CHANNEL, "epoch": EPOCH, "seq": 1, "sender": "bob"});
    let id = e.start("review_notifications", table! { shown: [shown.to_string()] })?;
    let mut errors = std::iter::repeat_n(Frame::error_for(0, code), 2);
    let reply = e.wait("the review", || {
        while let Some(request) = e.take(failing).or_else(|| e.take("ReadList")) {
            match request.is(failing).then(|| errors.next()).flatten() {
                Some(error) => e.reply(&request, error),
                None if request.is("ReadList") => e.reply(
                    &request,
                    frame!(List {
                        version: "v",
                        truncated: true
                    }),
                ),
                None => e.answer(&request),
            }
        }
        e.reply_to(id)
    })?;
    e.equal(
        THIS,
        "whether the notification is obsolete",
        !reply.list("ok").is_empty(),
        is_obsolete,
    )
}

/// Serves three pages, of which the second is empty. Either the library or the application follows `more`.
fn all_mentions(e: &Edge, group: &str) -> Check<Vec<Value>> {
    let mention = |seq: u64| table! { channel: CHANNEL, number: NUMBER, epoch: EPOCH, seq, ts: seq << 16, sender: "bob", user: true };
    let mut pages = vec![vec![mention(4)], vec![], vec![mention(9)]];
    let (mut since, mut seqs) = (String::new(), Vec::new());
    e.hold("ReadMentions");
    let mut id = e.start("mentions", table! { group })?;
    loop {
        let request = e.wait("ReadMentions or its result", || {
            e.take("ReadMentions")
                .map(Some)
                .or_else(|| e.reply_to(id).map(|_| None))
        })?;
        if let Some(request) = request {
            e.fields(THIS, &request, table! { group, since })?;
            since = format!("{group}-{}", pages.len());
            e.reply(
                &request,
                frame!(Mentioned {
                    mentions: pages.pop(),
                    next: since,
                    more: !pages.is_empty()
                }),
            );
            continue;
        }
        let page = e.result(id)?;
        seqs.extend_from_slice(page.list("seqs"));
        if !page.bool("more") {
            return Ok(seqs);
        }
        id = e.start("mentions", table! { group, cursor: page["next"] })?;
    }
}
