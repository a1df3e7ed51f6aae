//! Skipping in a busy channel (§6.8). An edge need not skip, so a case that cannot provoke it is skipped.
use super::{EMPTY, Scene, chained, last_seq, pipeline, received};
use crate::prelude::*;

/// Several times the channel's allowed rate.
const BURST: usize = 12;
/// Bursts continue this long, which covers the time until an edge applies the policy.
const PROVOKE_TIME: Duration = Duration::from_secs(40);
/// An edge may set `revalidate` for its own reasons, so a single one proves nothing.
const SAMPLES: usize = 3;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "SK-6.8-M1" restart_without_the_option_gets_every_entry;
        "SK-6.8-M1" long_backlog_is_skipped_only_on_request.also(&["DL-6.2-M2"]);
        "SK-6.8-M2" skipping_stops_at_the_fence;
        "SK-6.8-M3" skipped_changes_are_listed;
        "SK-6.8-M4" targeted_change_is_not_revealed;
        "SK-6.8-M5" many_changes_stay_within_the_limit;
    }
}

/// A member whose subscription from seq 0 allows skipping.
struct Viewer {
    session: Session,
    subscribed: Frame,
}

impl Viewer {
    /// Also lowers the channel's allowed rate.
    fn throttled(t: &Scene) -> Check<Self> {
        t.arrange(
            "set_delivery",
            json!({ "channel": t.room.channel, "max_rate": 2 }),
        )?;
        Self::new(t)
    }

    fn new(t: &Scene) -> Check<Self> {
        let session = t.member("bob")?;
        let epoch = &t.ok(frame!(History { limit: 1 }))?["epoch"];
        let subscribed = session.ok(t.room.at(frame!(Subscribe {
            epoch,
            allow_skip: true
        })))?;
        Ok(Self { session, subscribed })
    }

    /// Awaits the frames through `last`, validates them, and returns all of them in log order.
    fn catch_up(&self, t: &Scene, last: u64) -> Check<Vec<Frame>> {
        let covers = |frame: &Frame| frame.is("Deliver") || frame.is("Skipped");
        let mut frames: Vec<_> = self
            .session
            .received()
            .into_iter()
            .map(|(_, frame)| frame)
            .filter(covers)
            .collect();
        let mut position = 0;
        while position < last {
            match frames
                .iter()
                .find(|frame| frame.u64("prev") <= position && position < last_seq(frame))
            {
                Some(next) => position = last_seq(next),
                None => frames.push(self.session.wait_for(
                    THIS,
                    &format!("the frame after seq {position}"),
                    covers,
                )?),
            }
        }
        for skipped in received(&self.session, "Skipped") {
            let (prev, changed) = (skipped.u64("prev"), skipped.list("changed"));
            let valid = skipped.u64("seq") > prev
                && changed.len() <= 64
                && changed.is_sorted_by(|a, b| a.as_u64() < b.as_u64())
                && changed.iter().all(|seq| (1..=prev).contains(&seq.as_u64()));
            t.check("SK-6.8-M5", valid, format_args!("invalid {skipped}"))?;
        }
        self.session.send(&frame!(ClientAck {
            channel: self.subscribed["channel"],
            epoch: self.subscribed["epoch"],
            seq: last
        }));
        chained(t, &self.session, &self.subscribed)
    }

    /// Sends the requests within bursts until all their entries are skipped. Returns the `Skipped` of each.
    fn miss(&self, t: &Scene, requests: &[Frame]) -> Check<Vec<Frame>> {
        let deadline = Instant::now() + PROVOKE_TIME;
        self.catch_up(t, t.head()?)?;
        while Instant::now() < deadline {
            let padding = vec![t.room.message("text"); BURST];
            let burst = padding.iter().chain(requests).chain(&padding);
            let burst: Vec<_> = burst
                .map(|request| request.clone().with("client_message_id", message_id()))
                .collect();
            let acks = pipeline(&t.owner, &burst)?;
            let frames = self.catch_up(t, t.head()?)?;
            let skips = acks[BURST..][..requests.len()].iter().map(|ack| {
                frames
                    .iter()
                    .find(|frame| last_seq(frame) >= ack.u64("seq"))
                    .filter(|frame| frame.is("Skipped"))
                    .cloned()
            });
            if let Some(skips) = skips.collect() {
                return Ok(skips);
            }
            t.pause(Duration::from_millis(200));
        }
        Err(Stop::skip("the target does not skip in a busy channel"))
    }
}

fn gets_every_entry(t: &Scene, subscribed: &Frame) -> Check {
    let head = t.head()?;
    let last = t.owner.wait_for(THIS, "the last entry", |frame| {
        frame.is("Skipped") || frame.seqs().contains(&head)
    })?;
    t.check(THIS, last.is("Deliver"), format_args!("unexpected {last}"))?;
    t.equal(
        THIS,
        "the number of entries",
        t.owner.delivered(THIS, subscribed, head)?.len(),
        head,
    )?;
    t.equal(THIS, "Skipped frames", received(&t.owner, "Skipped"), EMPTY)
}

fn restart_without_the_option_gets_every_entry(t: &Scene) -> Check {
    let viewer = Viewer::throttled(t)?;
    t.ok(frame!(Subscribe { allow_skip: true }))?;
    let subscribed = t.owner.subscribe(&t.room)?;
    viewer.miss(t, &[t.room.message("text")])?;
    gets_every_entry(t, &subscribed)
}

fn long_backlog_is_skipped_only_on_request(t: &Scene) -> Check {
    let epoch = &t.fill(301)?[0]["epoch"];
    let (viewer, subscribed) = (Viewer::new(t)?, t.ok(frame!(Subscribe { epoch }))?);
    t.post()?;
    viewer.catch_up(t, 302)?;
    gets_every_entry(t, &subscribed)
}

fn skipping_stops_at_the_fence(t: &Scene) -> Check {
    let viewer = Viewer::throttled(t)?;
    viewer.miss(t, &[t.room.message("text")])?;
    let fence = t.fill(BURST)?[BURST - 1].u64("seq");
    t.kick(&viewer.session)?;
    t.fill(BURST)?;
    t.equal(
        THIS,
        "the seq of Ended",
        &viewer.session.wait(THIS, "Ended")?["seq"],
        fence,
    )?;
    let frames = viewer.catch_up(t, fence)?;
    t.equal(
        THIS,
        "the last seq delivered or skipped",
        frames.last().map(|frame| last_seq(frame)),
        fence,
    )
}

fn lists_changes(t: &Scene, viewer: &Viewer, changes: &[Frame]) -> Check {
    for (skipped, change) in viewer.miss(t, changes)?.iter().zip(changes) {
        let listed = skipped.bool("revalidate") || skipped.list("changed").contains(&change["target"]);
        t.check(
            "SK-6.8-M3",
            listed,
            format_args!("message {} is missing in {skipped}", change["target"]),
        )?;
    }
    Ok(())
}

fn skipped_changes_are_listed(t: &Scene) -> Check {
    let viewer = Viewer::throttled(t)?;
    let (public, targeted) = (
        t.post()?,
        t.post_with(table! { targets: [&viewer.session.user] })?,
    );
    lists_changes(
        t,
        &viewer,
        &[t.modify(&targeted, "new"), t.expand(&public, &["a"], "1")],
    )
}

fn targeted_change_is_not_revealed(t: &Scene) -> Check {
    let viewer = Viewer::throttled(t)?;
    let targeted = t.post_with(table! { targets: [&t.owner.user] })?;
    for _ in 0..SAMPLES {
        let skipped = &viewer.miss(t, &[t.modify(&targeted, "new")])?[0];
        t.equal(THIS, "changed", &skipped["changed"], EMPTY)?;
        if !skipped.bool("revalidate") || viewer.miss(t, &[t.room.message("text")])?[0].bool("revalidate") {
            return Ok(());
        }
    }
    Err(Stop::fail(
        THIS,
        "`revalidate` is set exactly when the targeted message changes",
    ))
}

fn many_changes_stay_within_the_limit(t: &Scene) -> Check {
    let viewer = Viewer::throttled(t)?;
    let changes: Vec<_> = t
        .fill(70)?
        .iter()
        .rev()
        .map(|message| t.modify(message, "new"))
        .collect();
    lists_changes(t, &viewer, &changes[..3])?;
    pipeline(&t.owner, &changes)?;
    viewer.catch_up(t, t.head()?).map(drop)
}
