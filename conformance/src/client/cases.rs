//! The cases for the minimal client of the specification: sessions, requests, subscriptions and failover.
use super::{EPOCH, Edge, Request, deliver};
use crate::prelude::*;

mod failover;
mod faults;
mod frames;
mod handshake;
mod receiving;
mod requests;
mod subscriptions;

pub use self::faults::FAULTS;

/// The head at which [`subscribe`] starts.
const START: u64 = 10;

pub fn cases(cases: &mut Cases) {
    failover::cases(cases);
    frames::cases(cases);
    handshake::cases(cases);
    receiving::cases(cases);
    requests::cases(cases);
    subscriptions::cases(cases);
}

/// Subscribes to the default channel at [`START`], and returns the request.
fn subscribe(e: &Edge) -> Check<Request> {
    e.channel().grow(START);
    let (call, request) = pending(e, "subscribe", table! {}, "Subscribe")?;
    e.answer(&request);
    e.result(call)?;
    e.barrier()?;
    Ok(request)
}

/// Starts a command, and returns it with its unanswered request.
fn pending(e: &Edge, op: &str, arguments: Value, name: &'static str) -> Check<(u64, Request)> {
    Ok((e.start(op, arguments)?, e.next_frame(name)?))
}

fn pending_send(e: &Edge) -> Check<(u64, Request)> {
    pending(e, "send", table! { text: "hello" }, "Send")
}

/// A request from the application to the edge and back.
fn round_trip(e: &Edge) -> Check {
    e.call("join", table! { group: "elsewhere" }).map(drop)
}

/// Delivers a range of the log on the live lane. `Sync` finds it too, and all entries before it.
fn publish(e: &Edge, prev: u64, last: u64) {
    e.channel().grow(last);
    let epoch = e.channel().epoch;
    e.send(&deliver(prev, last).with("epoch", epoch));
}

/// The events for these entries of the first epoch.
fn entries(seqs: impl IntoIterator<Item = u64>) -> Vec<Value> {
    seqs.into_iter()
        .map(|seq| event("entry", EPOCH, seq).with("text", format!("m{seq}")))
        .collect()
}

fn event(event: &str, epoch: u64, seq: u64) -> Value {
    table! { event, epoch, seq }
}

/// Asserts all events of subscriptions since the start of the case.
fn sees(e: &Edge, clause: &str, expected: &[Value]) -> Check {
    let is_relevant = |line: &Value| matches!(line.str("event"), "entry" | "gap" | "ended");
    let mut next = 0;
    let mut take = || {
        let lines = e.lines.borrow();
        next += lines[next..].iter().position(is_relevant)? + 1;
        Some(lines[next - 1].clone())
    };
    for expected in expected {
        let actual = e.under(clause, e.wait(&expected.to_string(), &mut take))?;
        e.check(
            clause,
            actual.has(expected),
            format_args!("the application got {actual} instead of {expected}"),
        )?;
    }
    e.equal(clause, "further events", take(), Value::Null)
}
