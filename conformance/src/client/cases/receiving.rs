//! Plays `vectors/receiving` (Appendix B) to a subscription.
//!
//! The vectors also fix the timing of DL-6.2-S1 and assume a reorder buffer. Neither is a MUST, so a client may
//! fetch a gap earlier, and fetch entries that it was already sent.
use super::{event, pending, sees};
use crate::client::{CHANNEL, Edge, GROUP, NUMBER, Request, deliver};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    for (file, vector) in spec::vectors("receiving") {
        let vector = vector.to_value();
        let name = format!(
            "{}/vector-{}",
            clause(file, vector.str("name")),
            vector.str("name").replace('_', "-")
        );
        let case = cases.client(name, move |e| play(e, &vector));
        // Skipping is optional, and an interactive view is its purpose.
        case.features.extend((file == "skips").then_some("chat"));
    }
}

fn clause(file: &str, name: &str) -> &'static str {
    match (file, name) {
        (_, "the_position_is_of_another_epoch") => "SU-6.1-M2",
        (_, "the_user_was_out_of_the_group" | "what_follows_the_position_is_gone") => "SU-6.1-M8",
        (_, "the_edge_knows_less_than_the_client" | "entries_come_twice") => "DL-6.2-M3",
        (_, "a_deliver_comes_before_its_subscribed") => "DL-6.2-M7",
        (_, "an_entry_of_a_later_kind_moves_the_position") => "DL-6.2-M8",
        (_, "a_short_page_is_followed_by_another_question") => "SY-6.4-M5",
        (_, "what_was_missing_comes_by_itself_and_by_the_page") => "SY-6.4-M6",
        (_, "the_end_comes_before_the_last_entries") => "EN-6.5-M2",
        ("ends", _) | (_, "what_was_missing_is_gone") => "RT-5.7-M5",
        ("breaks", _) => "DL-6.2-M6",
        ("gaps", _) => "DL-6.2-M5",
        ("skips", _) => "SK-6.8-M6",
        _ => "DL-6.2-M4",
    }
}

/// A 64-bit number of a vector.
fn number(value: &Value) -> u64 {
    value.as_str().parse().unwrap_or(value.as_u64())
}

/// Returns the unanswered first request of a vector. A position in `holds` is from an earlier connection.
fn begin(e: &Edge, vector: &Value) -> Check<Request> {
    let (call, request) = pending(
        e,
        "subscribe",
        table! { allow_skip: vector.bool("allow_skip") },
        "Subscribe",
    )?;
    if vector["holds"].is_null() {
        return Ok(request);
    }
    e.channel()
        .rebuild(vector.u64("holds.epoch"), number(&vector["holds.seq"]));
    e.answer(&request);
    e.result(call)?;
    e.barrier()?;
    e.disconnect();
    e.next_frame("Subscribe")
}

fn play(e: &Edge, vector: &Value) -> Check {
    let mut requests = vec![begin(e, vector)?];
    e.channel().epoch = 0;
    let (steps, mut expected) = (vector.list("steps"), Vec::new());
    for (index, step) in steps.iter().enumerate() {
        let awaits_sync = steps[index..].iter().any(|later| !later["sync"].is_null());
        e.hold("Sync");
        if step["wait_ms"].is_null() {
            send(e, Frame::decode(&unhex(step.str("hex")))?, &requests)?;
        } else if !awaits_sync {
            e.let_timers_fire()?;
            let needless = e
                .held
                .borrow()
                .iter()
                .any(|sync| sync.u64("seq") < number(&step["position.seq"]));
            e.check(THIS, !needless, "the client fetched entries before its position")?;
        }
        if !awaits_sync && !step.list("told").is_empty() {
            e.release();
        }
        let epoch = e.channel().epoch;
        expected.extend(step.list("told").iter().flat_map(|told| events(told, epoch)));
        sees(e, THIS, &expected)?;
        if !step["sync"].is_null() {
            let sync = e.expect(THIS, "Sync")?;
            e.fields(THIS, &sync, table! { seq: number(&step["sync.seq"]) })?;
            requests.push(sync);
        }
    }
    // One more entry shows the final position, and that no event is still on its way.
    if let Some(position) = steps
        .last()
        .map(|last| &last["position"])
        .filter(|position| !position.is_null())
    {
        let (epoch, seq) = (position.u64("epoch"), number(&position["seq"]));
        e.send(&deliver(seq, seq + 1).with("epoch", epoch));
        expected.push(event("entry", epoch, seq + 1));
    }
    sees(e, THIS, &expected)
}

/// Sends a vector's frame with the client's request id, and keeps its entries for unscripted fetches.
fn send(e: &Edge, mut frame: Frame, requests: &[Request]) -> Check {
    frame.set("channel", NUMBER);
    if let Some(request) = requests.get(frame.u64("request").wrapping_sub(1) as usize) {
        frame.set("request", request.u64("request"));
    }
    if frame.is("Subscribed") {
        frame = frame.with("group", GROUP).with("channel_name", CHANNEL);
    }
    let mut log = e.channel();
    if frame.u64("epoch") > log.epoch {
        log.rebuild(frame.u64("epoch"), 0);
    }
    if frame["epoch"] == log.epoch {
        log.head = log.head.max(frame.u64("seq"));
        frame
            .list("entries")
            .iter()
            .for_each(|entry| log.insert(entry.clone()));
    }
    drop(log);
    e.send(&frame);
    e.under(THIS, e.barrier())
}

/// The adapter's events for an item of `told`.
fn events(told: &Value, epoch: u64) -> Vec<Value> {
    if let Some(error) = spec::error(told.u64("ended") as u32) {
        return vec![table! { event: "ended", code: error.name }];
    }
    match ["reset.seq", "gone", "skipped.to"]
        .map(|path| told.get(path))
        .iter()
        .find(|seq| !seq.is_null())
    {
        Some(seq) => vec![event("gap", epoch, number(seq))],
        None => told
            .list("entries")
            .iter()
            .map(|seq| event("entry", epoch, number(seq)))
            .collect(),
    }
}
