//! Quotes and mentions while one shard has no quorum.
use super::{Scene, quoting};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    // One case, because it needs a cluster of its own.
    cases
        .server("MI-6.6-M5/shard-outage-affects-only-its-channels", |t| {
            outage(&Scene::new(&t.own_cluster()?)?)
        })
        .also(&["QT-5.5-M2"])
        .slow()
        .alone();
}

fn outage(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    t.arrange("separate_channels", json!({}))?;
    let other = t.sibling("other")?;
    let original = t.ok(other.message("text").with("qualities.mention_all", true))?;
    t.fixture("stop_shard", json!({}))?;

    let reply = t.message(quoting(&other.channel, &original).with("mention_all", true));
    t.owner.accepted("QT-5.5-M2", reply)?;
    let partial = t.eventually(THIS, "the mention in the available shard", || {
        Ok(Some(bob.ok(t.room.at(frame!(ReadMentions)))?).filter(|page| !page.list("mentions").is_empty()))
    })?;
    t.entries(partial.list("mentions"), &[table! { channel: t.room.channel }])?;
    t.check(
        THIS,
        partial["missing"] != 0,
        "the stopped shard is not counted in `missing`",
    )?;

    t.fixture("resume_shard", json!({}))?;
    let (late, _) = super::mentions::follow(
        t,
        &bob,
        frame!(ReadMentions {
            since: partial["next"]
        }),
        1,
    )?;
    t.entries(&late, &[table! { channel: other.channel, seq: original["seq"] }])
}
