//! Traces and hashes depend on the content alone.

use super::*;

fn history(second: What) -> History {
    let mut history = History::default();
    history.push(5, Host::Core(1), What::Crash);
    history.push(6, Host::Client(Client(2)), second);
    history
}

#[test]
fn equal_histories_have_equal_traces_and_any_difference_changes_the_trace() {
    let sub = Sub(1);
    let trace = history(What::Dropped { sub }).trace_hash();
    assert_eq!(history(What::Dropped { sub }).trace_hash(), trace);
    assert_ne!(history(What::Dropped { sub: Sub(2) }).trace_hash(), trace);
    assert_ne!(history(What::Ended { sub, code: 302 }).trace_hash(), trace);
    let mut later = History::default();
    later.push(5, Host::Core(1), What::Crash);
    later.push(7, Host::Client(Client(2)), What::Dropped { sub });
    assert_ne!(later.trace_hash(), trace);
}

#[test]
fn the_body_hash_depends_only_on_the_bytes() {
    assert_eq!(BodyHash::of(b"hello"), BodyHash::of(b"hello"));
    assert_ne!(BodyHash::of(b"hello"), BodyHash::of(b"hellp"));
    assert_ne!(BodyHash::of(b""), BodyHash::of(b"\0"));
}
