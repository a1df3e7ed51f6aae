//! Read receipts (SPEC §5.19). They are a setting of the app, so each case has its own.
use super::faults::set;
use super::scene::{Scene, mark_read};
use crate::prelude::*;

const UNAVAILABLE: &str = "receipts_unavailable";

#[rustfmt::skip]
pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("RC-5.19-M1/", "ignores the opt-out", |frame, _| set(frame, "ShareReceipts", "change", 0)),
    Rewrite::fault("RC-5.19-M3/", "omits the end", |frame, _| set(frame, "ReceiptsChanged", "ended", false)),
];

pub fn cases(cases: &mut Cases) {
    cases.server("RC-5.19-M1/positions-of-visible-members", positions);
    let case = cases.server("RC-5.19-M3/watch-lasts-until-the-opt-out", watch);
    case.also(&["RC-5.19-M2"]);
}

/// A capped group of an app that has just turned receipts on.
fn scene(t: &Server) -> Check<Scene> {
    let (s, read) = (Scene::new(&t.own_app()?)?, frame!(ReadReceipts));
    s.set_capped(&s.room, true)?;
    s.ann.rejected("RC-5.19-M2", s.room.at(read), UNAVAILABLE)?;
    s.t.fixture("set_app_settings", json!({ "read_receipts": true }))?;
    becomes(&s, &[]).map(|()| s)
}

/// Awaits the receipts that Ann sees.
fn becomes(s: &Scene, seqs: &[u64]) -> Check {
    let (read, expected) = (s.room.at(frame!(ReadReceipts)), of_bob(s, seqs));
    let probe = || Ok(s.ann.call(read.clone())?.has(&expected).then_some(()));
    s.t.eventually(THIS, &expected.to_string(), probe)
}

fn of_bob(s: &Scene, seqs: &[u64]) -> Value {
    table! { receipts: Vec::from_iter(seqs.iter().map(|seq| table! { user: s.bob.user, seq })) }
}

fn positions(t: &Server) -> Check {
    let s = &scene(t)?;
    let (first, _) = (s.post()?, s.post()?);
    s.as_ann(mark_read(&first))?;
    let block = |other: &Session, blocked: bool| frame!(SetBlock { blocked }).with("user", &other.user);
    let steps: [(&Session, Frame, &[u64]); 9] = [
        (&s.bob, s.list()?.mark_all_read(), &[2]),
        (&s.bob, mark_read(&first).with("back", true), &[1]),
        (&s.bob, frame!(ShareReceipts { change: 2 }), &[]),
        (&s.bob, frame!(ShareReceipts { change: 1 }), &[1]),
        (&s.bob, block(&s.ann, true), &[]),
        (&s.bob, block(&s.ann, false), &[1]),
        (&s.ann, block(&s.bob, true), &[]),
        (&s.ann, block(&s.bob, false), &[1]),
        (&s.bob, frame!(Leave), &[]),
    ];
    steps.into_iter().try_for_each(|(session, request, seqs)| {
        session.ok(s.room.at(request))?;
        becomes(s, seqs)
    })
}

fn watch(t: &Server) -> Check {
    let (s, read) = (&scene(t)?, frame!(ReadReceipts { watch: true }));
    let (ack, uncapped) = (s.post()?, s.group()?.at(read.clone()));
    s.ann.rejected("RC-5.19-M2", uncapped, UNAVAILABLE)?;
    s.as_ann(read.clone())?;
    let next = |expected| t.fields(THIS, &s.ann.wait(THIS, "ReceiptsChanged")?.fields, expected);
    for (seq, back) in [(1, false), (0, true)] {
        s.as_bob(mark_read(&ack).with("seq", seq).with("back", back))?;
        next(of_bob(s, &[seq]).with("epoch", &ack["epoch"]))?;
    }
    let settings = s.ann.ok(frame!(ShareReceipts { change: 2 }))?;
    t.fields("RC-5.19-M2", &settings, table! { enabled: true, sharing: false })?;
    next(of_bob(s, &[]).with("ended", true))?;
    let read = s.room.at(read);
    s.ann.rejected("RC-5.19-M2", read, UNAVAILABLE).map(drop)
}
