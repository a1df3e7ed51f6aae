//! Aggregated typing and viewer counts (§6.9).
use super::{EMPTY, Scene, received};
use crate::prelude::*;

const INTERVAL: Duration = Duration::from_secs(2);
/// Several times the rate of SG-5.6-S1.
const TYPING_BURST: u64 = 40;
/// A signal may be rejected or lost for other reasons, so a single failure proves nothing.
const SAMPLES: usize = 5;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "AU-6.9-M1" audience_needs_the_option;
        "AU-6.9-M1" frames_are_two_seconds_apart.slow();
        "AU-6.9-M1" long_names_fit_300_bytes.slow();
        "AU-6.9-M2" rejected_typist_is_not_named;
        "AU-6.9-M2" kicked_viewer_sees_no_later_typist;
        "AU-6.9-M3" typing_leaves_room_for_other_signals;
    }
}

fn typing(t: &Scene) -> Frame {
    t.room.at(frame!(Signal {
        content_type: "typing"
    }))
}

fn watch(t: &Scene, session: &Session) -> Check {
    session
        .ok(t.room.at(frame!(Subscribe { audience: true })))
        .map(drop)
}

fn names_typist(frame: &Frame, typist: &Session) -> bool {
    frame.column("typists", "user").contains(&typist.user.to_value()) || frame["sender"] == typist.user
}

/// Keeps the users typing until the owner receives a matching `Audience`.
fn type_until(t: &Scene, typists: &[&Session], matches: &dyn Fn(&Frame) -> bool) -> Check {
    t.eventually(THIS, "an Audience with the typists", || {
        for typist in typists {
            typist.start(typing(t));
        }
        let found = t.owner.poll(Instant::now() + INTERVAL, |frame| {
            frame.is("Audience") && matches(frame)
        })?;
        Ok(found.map(drop))
    })
}

fn never_named(t: &Scene, viewer: &Session, typist: &Session) -> Check {
    viewer.barrier()?;
    let named = viewer
        .received()
        .iter()
        .any(|(_, frame)| names_typist(frame, typist));
    t.check(
        THIS,
        !named,
        format!("{} was shown {} as typing", viewer.user, typist.user),
    )
}

fn audience_needs_the_option(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let subscribed = bob.subscribe(&t.room)?;
    watch(t, &t.owner)?;
    t.owner.wait(THIS, "Audience")?;
    t.post()?;
    bob.delivered(THIS, &subscribed, 1)?;
    t.equal(THIS, "Audience frames", received(&bob, "Audience"), EMPTY)
}

/// Counts frames since the request, because delays can shorten the gap between two arrivals.
fn frames_are_two_seconds_apart(t: &Scene) -> Check {
    let typists = [t.member("bob")?, t.member("carol")?, t.member("dave")?];
    let start = Instant::now();
    watch(t, &t.owner)?;
    t.owner.wait(THIS, "Audience")?;
    for typist in &typists {
        type_until(t, &[typist], &|frame| names_typist(frame, typist))?;
    }
    let (count, elapsed) = (received(&t.owner, "Audience").len() as u32, start.elapsed());
    t.check(
        THIS,
        INTERVAL * count <= elapsed + INTERVAL,
        format!("{count} frames in {elapsed:?}"),
    )
}

fn long_names_fit_300_bytes(t: &Scene) -> Check {
    let member = |letter: &str| t.member(&letter.repeat(64 - t.name("").len()));
    let typists = [member("a")?, member("b")?, member("c")?, member("d")?];
    watch(t, &t.owner)?;
    type_until(t, &typists.each_ref(), &|frame| frame.u64("typing") >= 3)?;
    let largest = t.owner.largest("Audience");
    t.check(THIS, largest <= 300, format!("an Audience has {largest} bytes"))
}

fn rejected_typist_is_not_named(t: &Scene) -> Check {
    let (bob, carol) = (t.member("bob")?, t.member("carol")?);
    t.mute(&bob)?;
    watch(t, &t.owner)?;
    bob.rejected("SG-5.6-M1", typing(t), "muted")?;
    type_until(t, &[&bob, &carol], &|frame| names_typist(frame, &carol))?;
    never_named(t, &t.owner, &bob)
}

fn kicked_viewer_sees_no_later_typist(t: &Scene) -> Check {
    let (bob, carol) = (t.member("bob")?, t.member("carol")?);
    watch(t, &bob)?;
    watch(t, &t.owner)?;
    t.kick(&bob)?;
    type_until(t, &[&carol], &|frame| names_typist(frame, &carol))?;
    never_named(t, &bob, &carol)
}

fn typing_leaves_room_for_other_signals(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    bob.subscribe(&t.room)?;
    super::signals::reach(t, &t.owner, &frame!(Signal), &bob)?;
    let burst = TYPING_BURST.min(t.owner.welcome.u64("requests_in_flight_max").saturating_sub(1));
    for _ in 0..SAMPLES {
        let ids: Vec<_> = (0..burst).map(|_| t.owner.start(typing(t))).collect();
        let response = t
            .owner
            .attempt(t.room.at(frame!(Signal { content_type: "call" })))?;
        if response.is("Done")
            && bob
                .poll(Instant::now() + INTERVAL, |frame| frame["content_type"] == "call")?
                .is_some()
        {
            return Ok(());
        }
        ids.into_iter()
            .try_for_each(|id| t.owner.response(id).map(drop))?;
    }
    Err(Stop::fail(
        THIS,
        "every signal after a burst of typing was rejected or dropped",
    ))
}
