//! Plays `vectors/inbox` and further sequences to a client that follows its inbox (SPEC §6.11).
use super::{Named, add, case_name, reaches, vectors};
use crate::client::{CHANNEL, EPOCH, Edge, GROUP, NUMBER, Request, entry};
use crate::prelude::*;

/// Enough updates that a client may choose to drop some.
const BURST: u64 = 1_100;

const CASES: &[Named] = &[
    ("IB-6.11-M6/skips-across-connections", skips_across_connections),
    ("IB-6.11-M7/retries-an-unavailable-sync", |e| {
        refused_sync(e, "unavailable", "entry hall 1")
    }),
    ("IB-6.11-M7/gone-after-group-unknown", |e| {
        refused_sync(e, "group_unknown", "gone hall 0 1")
    }),
    ("IB-6.11-M7/gone-after-channel-unknown", |e| {
        refused_sync(e, "channel_unknown", "gone hall 0 1")
    }),
    ("IB-6.11-M7/gone-after-forbidden", |e| {
        refused_sync(e, "forbidden", "gone hall 0 1")
    }),
    ("IB-6.11-M8/loses-nothing-of-a-burst", burst),
    ("IB-6.11-S1/cursor-follows-the-pass", cursor_follows_the_pass),
];

pub fn cases(cases: &mut Cases) {
    add(cases, "inbox", CASES);
    for (file, vector) in vectors("inbox") {
        let clause = match file {
            "news" => "IB-6.11-M5",
            "passes" if vector.str("name").contains("recur") => "IB-6.11-M6",
            "passes" => "IB-6.11-M8",
            _ => "IB-6.11-M7",
        };
        cases
            .client(case_name(clause, &vector), move |e| play(e, &vector))
            .needs("inbox");
    }
}

fn follow(e: &Edge, from_beginning: bool) -> Check<Request> {
    e.call("join", table! {})?;
    e.hold("ReadInbox");
    e.start("inbox", table! { from_beginning })?;
    e.expect(THIS, "ReadInbox")
}

fn play(e: &Edge, vector: &Value) -> Check {
    e.hold("Sync");
    let start = vector.str("start");
    let mut open = follow(e, start == "beginning")?;
    if matches!(start, "now" | "beginning") {
        e.held.borrow_mut().push(open.clone());
    } else {
        // An application's cursors are opaque, so a first pass and a hint bring the client to this one.
        e.reply(&open, frame!(Inbox { cursor: unhex(start) }));
        e.send(&frame!(InboxNews { after: 1, version: 1 }));
    }
    let (mut expected, mut version, mut is_reading) = (Vec::new(), 0, false);
    for step in vector.list("steps") {
        perform(e, step, &open)?;
        version = version
            .max(step.u64("inbox.version"))
            .max(step.u64("news.version"));
        is_reading &= step["inbox"].is_null();
        for result in step.list("then").iter().map(Value::as_str) {
            let name = match result.split(' ').next() {
                Some("read") => "ReadInbox",
                Some("sync") => "Sync",
                Some("cursor") => continue,
                _ => {
                    expected.push(result);
                    continue;
                }
            };
            open = e.expect(THIS, name)?;
            is_reading = open.is("ReadInbox");
            e.equal(THIS, "the request", describe_request(&open), result)?;
        }
    }
    if is_reading {
        e.reply(
            &open,
            frame!(Inbox {
                cursor: "last",
                version
            }),
        );
    }
    assert_events(e, version, &expected)
}

fn perform(e: &Edge, step: &Value, open: &Request) -> Check {
    if !step["inbox"].is_null() {
        e.reply(open, with_items("Inbox", &step["inbox"]));
    } else if !step["news"].is_null() {
        e.send(&with_items("InboxNews", &step["news"]));
    } else if let page @ Value::Table(_) = &step["page"] {
        let prev = open.u64("seq").max(page.u64("oldest") - 1).min(page.u64("head"));
        e.reply(
            open,
            frame!(Page {
                channel: page["number"],
                epoch: page["epoch"],
                prev,
                head: page["head"],
                oldest: page["oldest"],
                entries: entries(page)
            }),
        );
    } else if step.bool("refused") {
        e.reply(open, Frame::error_for(0, "not_member"));
    } else if step.bool("reconnect") {
        e.barrier()?;
        e.disconnect();
    }
    Ok(())
}

fn with_items(name: &'static str, fields: &Value) -> Frame {
    let items = fields
        .list("items")
        .iter()
        .map(|item| item.clone().with("group", GROUP).with("entries", entries(item)));
    Frame {
        name,
        fields: fields.clone(),
    }
    .with("cursor", unhex(fields.str("cursor")))
    .with("items", Vec::from_iter(items))
}

/// A negative seq, which is a text here, stands for an entry that is targeted at others.
fn entries(fields: &Value) -> Vec<Value> {
    let expand = |seq: &Value| match seq.as_str().trim_start_matches('-').parse::<u64>() {
        Ok(seq) => table! { seq, ts: entry(seq)["ts"], kind: 1, hole: 5, sender: "-" },
        Err(_) => entry(seq.as_u64()),
    };
    fields.list("entries").iter().map(expand).collect()
}

fn item(prev: u64, head: u64) -> Value {
    table! { group: GROUP, channel: CHANNEL, number: NUMBER, epoch: EPOCH, prev, head, entries: Vec::from_iter((prev + 1..=head).map(entry)) }
}

fn item_to_fetch(prev: u64, head: u64) -> Value {
    item(prev, prev).with("head", head).with("more", true)
}

fn describe_request(request: &Request) -> String {
    match request.bytes("cursor") {
        _ if request.is("Sync") => format!("sync {} {}", request.str("channel"), request["seq"]),
        _ if !request.bool("live") => "read without live".to_owned(),
        [] if request.bool("from_start") => "read beginning".to_owned(),
        [] => "read now".to_owned(),
        cursor => format!("read {}", hex(cursor)),
    }
}

fn describe_event(line: &Value) -> Option<String> {
    let (channel, seq) = (line.str("channel"), &line["seq"]);
    Some(match line.str("event") {
        "inbox_entry" => format!("entry {channel} {seq}"),
        "inbox_gone" => format!("gone {channel} {} {}", line["after"], line["last"]),
        "inbox_ended" if line.bool("uncapped") => format!("ended {channel} {seq} uncapped"),
        "inbox_ended" => format!("ended {channel} {seq} removed"),
        _ => return None,
    })
}

/// Asserts all events up to a sentinel that follows `version`. There is no order across channels.
fn assert_events(e: &Edge, version: u64, expected: &[&str]) -> Check {
    let sentinel = item(0, 1).with("channel", "sentinel").with("number", NUMBER + 1);
    e.send(&frame!(InboxNews {
        after: version,
        version: version + 1,
        cursor: "end",
        items: [sentinel]
    }));
    let events = e.wait(&format!("the events {expected:?} and the sentinel"), || {
        let mut events = Vec::from_iter(e.lines.borrow().iter().filter_map(describe_event));
        events
            .extract_if(.., |event| event == "entry sentinel 1")
            .next()?;
        (events.len() >= expected.len()).then_some(events)
    });
    let events = e.under(THIS, events)?;
    let [events, expected] =
        [events.iter().map(String::as_str).collect(), expected.to_vec()].map(|mut events| {
            events.sort_by_key(|event| event.split(' ').nth(1));
            events
        });
    e.equal(THIS, "the events", events, expected)
}

fn skips_across_connections(e: &Edge) -> Check {
    e.reply(
        &follow(e, true)?,
        frame!(Inbox {
            cursor: "1",
            version: 1,
            more: true,
            items: [item(0, 2)]
        }),
    );
    e.expect(THIS, "ReadInbox")?;
    e.disconnect();
    e.reply(
        &e.expect(THIS, "ReadInbox")?,
        frame!(Inbox {
            cursor: "2",
            version: 2,
            items: [item(0, 3)]
        }),
    );
    e.release();
    reaches(e, "inbox_entry", "entry 3", |entry| entry["seq"] == 3)?;
    e.equal(THIS, "the entries", received_seqs(e), [1, 2, 3])
}

fn received_seqs(e: &Edge) -> Vec<u64> {
    e.lines
        .borrow()
        .iter()
        .filter(|line| line.str("event") == "inbox_entry")
        .map(|entry| entry.u64("seq"))
        .collect()
}

fn refused_sync(e: &Edge, code: &str, expected: &str) -> Check {
    e.channel().grow(1);
    e.reply(
        &follow(e, true)?,
        frame!(Inbox {
            cursor: "1",
            version: 1,
            items: [item_to_fetch(0, 1)]
        }),
    );
    e.reply(&e.expect(THIS, "Sync")?, Frame::error_for(0, code));
    assert_events(e, 1, &[expected])
}

/// Updates pile up during a read. Each version, and its cursor, is the seq of its entry.
fn burst(e: &Edge) -> Check {
    let first = follow(e, false)?;
    e.channel().grow(BURST);
    for version in 1..=BURST {
        e.send(&frame!(InboxNews {
            after: version - 1,
            version,
            cursor: version.to_string(),
            items: [item(version - 1, version)]
        }));
    }
    e.reply(&first, frame!(Inbox { cursor: "0" }));
    let arrived = e.wait("the last entry of the burst", || {
        if let Some(read) = e.take("ReadInbox") {
            let prev = read.str("cursor").parse().ok().filter(|prev| *prev < BURST);
            let items = Vec::from_iter(prev.map(|prev| item_to_fetch(prev, BURST)));
            e.reply(
                &read,
                frame!(Inbox {
                    cursor: BURST.to_string(),
                    version: BURST,
                    items
                }),
            );
        }
        (e.lines.borrow().last()?["seq"] == BURST).then_some(())
    });
    e.under(THIS, arrived)?;
    e.equal(THIS, "the entries", received_seqs(e), Vec::from_iter(1..=BURST))
}

fn cursor_follows_the_pass(e: &Edge) -> Check {
    e.reply(
        &follow(e, true)?,
        frame!(Inbox {
            cursor: "1",
            version: 1,
            more: true,
            items: [item(0, 1)]
        }),
    );
    e.reply(
        &e.expect(THIS, "ReadInbox")?,
        frame!(Inbox {
            cursor: "2",
            version: 2,
            items: [item(0, 2)]
        }),
    );
    e.send(&frame!(InboxNews {
        after: 2,
        version: 3,
        cursor: "3",
        items: [item(2, 3)]
    }));
    reaches(e, "inbox_cursor", "a cursor", |_| true)?;
    let seqs = received_seqs(e);
    e.check(
        THIS,
        seqs.starts_with(&[1, 2]),
        format_args!("the first cursor came after the entries {seqs:?}"),
    )
}
