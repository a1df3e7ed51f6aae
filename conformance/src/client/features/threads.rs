//! Replies at an edge that would drop their root (SPEC §5.17).
use crate::client::{EPOCH, Edge};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    super::add(cases, "threads", &[("TH-5.17-M8/older-edge", older_edge)]);
}

fn older_edge(e: &Edge) -> Check {
    let start = || e.start("reply", table! { epoch: EPOCH, seq: 1, text: "hi" });
    let (retried, send) = (start()?, e.expect(THIS, "Send")?);
    e.fields(THIS, &send, table! { thread_epoch: EPOCH, thread_seq: 1 })?;
    e.defaults().capabilities = None;
    e.disconnect();
    e.fields(THIS, &e.outcome(retried)?, table! { error: "not_supported" })?;
    e.fields(THIS, &e.outcome(start()?)?, table! { error: "not_supported" })?;
    e.equal(THIS, "the number of sends", e.received("Send").len(), 1)
}
