//! The order of a page of hits (SPEC §5.21).
use crate::client::{EPOCH, Edge, entry};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    super::add(cases, "search", &[("SR-5.21-M6/merges-channels", merges)]);
}

/// The timestamps differ only in their counters, and those of 4 and 5 not at all.
#[rustfmt::skip]
fn merges(e: &Edge) -> Check {
    let (id, request) = (e.start("search", table! { text: "Café*", cursor: "first" })?, e.expect(THIS, "Search")?);
    e.fields(THIS, &request, table! { query: "Café*", cursor: "first" })?;
    let channels = [
        table! { channel: "b", number: 8, epoch: EPOCH, entries: [entry(2), entry(5).with("ts", &entry(4)["ts"])] },
        table! { channel: "a", number: 9, epoch: EPOCH, entries: [entry(1), entry(3), entry(4)] },
    ];
    e.reply(&request, frame!(Found { channels, next: "second" }));
    e.fields(THIS, &e.result(id)?, table! { seqs: [4, 5, 3, 2, 1], next: "second" })
}
