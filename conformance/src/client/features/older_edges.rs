//! Sends at an edge that would drop their root (SPEC §5.17) or their attachments (§5.20).
use crate::client::{EPOCH, Edge};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    super::add(cases, "threads", &[("TH-5.17-M8/older-edge", reply)]);
    super::add(cases, "files", &[("FL-5.20-M9/older-edge", attach)]);
}

fn reply(e: &Edge) -> Check {
    let start = || e.start("reply", table! { epoch: EPOCH, seq: 1, text: "hi" });
    older_edge(e, &start, table! { thread_epoch: EPOCH, thread_seq: 1 }, None)
}

fn attach(e: &Edge) -> Check {
    let file = table! { id: 7, name: "a", media_type: "a/b", size: 9, width: 0, height: 0, duration_ms: 0 };
    let start = || e.start("send", table! { text: "hi", attachment: file });
    older_edge(e, &start, table! { attachments: [&file] }, Some(vec![117]))
}

fn older_edge(e: &Edge, start: &dyn Fn() -> Check<u64>, sent: Value, listed: Option<Vec<u64>>) -> Check {
    let (retried, send) = (start()?, e.expect(THIS, "Send")?);
    e.fields(THIS, &send, sent)?;
    e.defaults().capabilities = listed;
    e.disconnect();
    e.fields(THIS, &e.outcome(retried)?, table! { error: "not_supported" })?;
    e.fields(THIS, &e.outcome(start()?)?, table! { error: "not_supported" })?;
    e.equal(THIS, "the number of sends", e.received("Send").len(), 1)
}
