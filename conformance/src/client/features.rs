//! Client cases for the optional features: SPEC §5.2 to §5.13 and §6.6 to §6.11.
use super::Edge;
use crate::prelude::*;

mod changes;
mod faults;
mod gaps;
mod inbox;
mod list_script;
mod list_vectors;
mod lists;
mod notifications;
mod older_edges;
mod reactions;
mod search;
mod signals;
mod view;

pub use self::faults::FAULTS;

pub fn cases(cases: &mut Cases) {
    changes::cases(cases);
    gaps::cases(cases);
    inbox::cases(cases);
    list_vectors::cases(cases);
    lists::cases(cases);
    notifications::cases(cases);
    older_edges::cases(cases);
    reactions::cases(cases);
    search::cases(cases);
    signals::cases(cases);
}

/// A case's name and body.
type Named = (&'static str, fn(&Edge) -> Check);

fn add(cases: &mut Cases, feature: &'static str, all: &[Named]) {
    for (name, body) in all {
        cases.client(*name, *body).needs(feature);
    }
}

/// The latest snapshot event of this name.
fn latest(e: &Edge, event: &str) -> Option<Value> {
    e.lines
        .borrow()
        .iter()
        .rfind(|line| line.str("event") == event)
        .cloned()
}

/// Asserts that the latest snapshot comes to meet a condition.
fn reaches(e: &Edge, event: &str, awaited: &str, holds: impl Fn(&Value) -> bool) -> Check<Value> {
    e.under(THIS, e.wait(awaited, || latest(e, event).filter(&holds)))
}

/// Skips the case unless the client has requested an option, which the edge may not use otherwise.
fn requires(e: &Edge, requests: &[&str], option: &str) -> Check {
    match requests
        .iter()
        .flat_map(|name| e.received(name))
        .any(|request| request.bool(option))
    {
        true => Ok(()),
        false => Err(Stop::skip(format_args!("the client does not request {option}"))),
    }
}

/// The vectors of a directory, each with the stem of its file.
fn vectors(directory: &str) -> impl Iterator<Item = (&'static str, Value)> {
    spec::vectors(directory)
        .into_iter()
        .map(|(file, vector)| (file, vector.to_value()))
}

fn case_name(clause: &str, vector: &Value) -> String {
    format!("{clause}/vector-{}", vector.str("name").replace('_', "-"))
}

fn frame_of(step: &Value) -> Check<Frame> {
    Ok(Frame::decode(&unhex(step.str("hex")))?)
}

/// A 64-bit number of a vector.
fn decimal(value: &Value) -> Option<u64> {
    value.as_str().parse().ok()
}
