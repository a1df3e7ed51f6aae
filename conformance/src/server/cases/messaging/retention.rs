//! Retention (§5.7). These cases are slow, because a cluster removes entries in the background.
use super::{DELETE, EMPTY, Scene, chained, pipeline};
use crate::prelude::*;

const RETAINED_BYTES: u64 = 1 << 20;
const RETAINED_MESSAGES: usize = 1000;
/// Leaves room below `RETAINED_BYTES`, so that later small messages remove nothing.
const LARGE_BODY_BYTES: u64 = 120_000;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub fn cases(cases: &mut Cases) {
    let flow_controlled = &[Transport::Quic, Transport::WebTransport];
    scenes! { cases:
        "RT-5.7-M1" removed_message_leaves_no_content.slow();
        "RT-5.7-M2" pages_begin_at_the_oldest_entry.slow();
        "RT-5.7-M3" repeat_of_a_removed_entry_is_recognised.slow();
        "RT-5.7-M4" stalled_subscriber_continues_at_the_oldest_entry.slow().only(flow_controlled);
        "RT-5.7-M6" changes_do_not_count.slow();
        "SU-6.1-M1" removed_position_starts_at_the_oldest_entry.slow();
    }
}

/// Appends just over `RETAINED_BYTES`, and returns the first seq: retention will remove the log through it.
pub fn overflow(t: &Scene) -> Check<u64> {
    let size = t.owner.welcome.u64("body_bytes_max").clamp(1, LARGE_BODY_BYTES);
    let body = "x".repeat(size as usize);
    let first = t.owner.post(&t.room, &body)?;
    for _ in 0..RETAINED_BYTES / size {
        t.owner.post(&t.room, &body)?;
    }
    Ok(first.u64("seq"))
}

/// Enables retention, waits until it has removed `last`, and returns the oldest retained seq.
pub fn remove_through(t: &Scene, last: u64) -> Check<u64> {
    t.arrange(
        "set_retention",
        json!({ "channel": t.room.channel, "max_bytes": RETAINED_BYTES }),
    )?;
    await_removal(t, last)
}

fn await_removal(t: &Scene, last: u64) -> Check<u64> {
    while Instant::now() < t.deadline {
        let oldest = t
            .ok(frame!(History {
                anchor: 1,
                direction: "Before"
            }))?
            .u64("oldest");
        if oldest > last {
            return Ok(oldest);
        }
        t.pause(POLL_INTERVAL);
    }
    Err(Stop::setup(format!("retention did not remove seq {last}")))
}

fn removed_message_leaves_no_content(t: &Scene) -> Check {
    let message = t.post()?;
    let (epoch, last) = (&message["epoch"], overflow(t)?);
    let changes = pipeline(
        &t.owner,
        &[t.modify(&message, "secret"), t.expand(&message, &["a"], "secret")],
    )?;
    remove_through(t, last)?;
    for change in changes {
        let erased = table! { target: 1, hole: 3, body: "", keys: EMPTY, values: EMPTY };
        t.responds(
            frame!(History {
                anchor: change.u64("seq").saturating_sub(1),
                limit: 1
            }),
            table! { entries: [erased] },
        )?;
    }
    t.responds(
        frame!(ReadMessages { epoch, seqs: [1] }),
        table! { entries: EMPTY },
    )?;
    t.responds(
        frame!(Changes {
            epoch,
            from: 1,
            to: 1
        }),
        table! { entries: EMPTY },
    )?;
    t.rejects(t.modify(&message, "new"), "target_unknown")
}

fn pages_begin_at_the_oldest_entry(t: &Scene) -> Check {
    let epoch = &t.post()?["epoch"];
    let oldest = remove_through(t, overflow(t)?)?;
    for forward in [
        frame!(History),
        frame!(History { ts: 1 }),
        frame!(Sync { epoch, seq: 1 }),
    ] {
        t.responds(
            forward.with("limit", 1),
            table! { oldest, prev: oldest - 1, entries: [table! { seq: oldest }] },
        )?;
    }
    for anchor in [oldest - 1, oldest] {
        t.responds(
            frame!(History {
                anchor,
                direction: "Before"
            }),
            table! { oldest, entries: EMPTY },
        )?;
    }
    t.responds(frame!(ReadMessages { epoch, seqs: [1] }), table! { oldest })
}

fn repeat_of_a_removed_entry_is_recognised(t: &Scene) -> Check {
    let send = t.room.message("text");
    let message = t.ok(send.clone())?;
    let change = t.modify(&message, "new");
    let changed = t.ok(change.clone())?;
    remove_through(t, overflow(t)?)?;
    let head = t.head()?;
    t.repeats(&t.owner, send, &message)?;
    t.repeats(&t.owner, change, &changed)?;
    t.equal(THIS, "the head", t.head()?, head)
}

fn changes_do_not_count(t: &Scene) -> Check {
    let last = t
        .fill(RETAINED_MESSAGES + 1)?
        .pop()
        .ok_or("no message was sent")?;
    t.ok(t.modify(&last, "new"))?;
    t.ok(t.room.change(DELETE, &last))?;
    t.arrange(
        "set_retention",
        json!({ "channel": t.room.channel, "max_entries": RETAINED_MESSAGES }),
    )?;
    t.equal(THIS, "the oldest entry", await_removal(t, 1)?, 2)
}

/// Asserts that deliveries reach the head, and omit only the entries that they report as removed.
fn continues(t: &Scene, session: &Session, subscribed: &Frame, oldest: u64) -> Check {
    session.delivered(THIS, subscribed, t.head()?)?;
    for deliver in chained(t, session, subscribed)? {
        if deliver.u64("entries.0.seq").saturating_sub(1) != deliver.u64("prev") {
            let actual = (&deliver["entries.0.seq"], &deliver["oldest"]);
            t.equal(
                THIS,
                "the first entry and `oldest` after a hole",
                actual,
                (oldest, oldest),
            )?;
        }
    }
    Ok(())
}

fn stalled_subscriber_continues_at_the_oldest_entry(t: &Scene) -> Check {
    let mut dial = t.dial();
    dial.stream_window = Some(16 << 10);
    let stalled = t.login_at(
        &dial,
        &frame!(Authenticate {
            token: t.token(&t.owner.user),
            device: "stalled"
        }),
    )?;
    let subscribed = stalled.subscribe(&t.room)?;
    stalled.connection.pause(true);
    // More than an edge is likely to buffer for one subscriber.
    overflow(t)?;
    overflow(t)?;
    let last = overflow(t)?;
    stalled.send(&frame!(Ping));
    let oldest = remove_through(t, last)?;
    stalled.connection.pause(false);
    continues(t, &stalled, &subscribed, oldest)
}

fn removed_position_starts_at_the_oldest_entry(t: &Scene) -> Check {
    let epoch = &t.post()?["epoch"];
    let oldest = remove_through(t, overflow(t)?)?;
    let subscribed = t.accepts(frame!(Subscribe { epoch, seq: 1 }))?;
    t.fields(
        THIS,
        &subscribed,
        table! { start: "FullRetention", seq: oldest - 1 },
    )?;
    continues(t, &t.owner, &subscribed, oldest)?;
    t.responds(
        frame!(Subscribe {
            epoch,
            seq: oldest - 1
        }),
        table! { start: "Resumed", seq: oldest - 1 },
    )
}
