//! The start, deliveries and end of a subscription (§6.1 to §6.3, §6.5).
use super::{EMPTY, HOUR_MS, Scene, chained, column, names, other_epoch, pipeline, scene};
use crate::prelude::*;

/// Builds a `Subscribe` from the `Ack` of the second of three messages.
type Request = fn(&Frame) -> Frame;

/// A case's name and request, with the expected `start` and seq.
const STARTS: &[(&str, Request, &str, u64)] = &[
    (
        "M1/position-is-resumed",
        |ack| {
            frame!(Subscribe {
                epoch: ack["epoch"],
                seq: 2
            })
        },
        "Resumed",
        2,
    ),
    (
        "M1/seq-zero-replays-the-log",
        |ack| frame!(Subscribe { epoch: ack["epoch"] }),
        "Resumed",
        0,
    ),
    (
        "M1/head-is-resumed",
        |ack| {
            frame!(Subscribe {
                epoch: ack["epoch"],
                seq: 3
            })
        },
        "Resumed",
        3,
    ),
    (
        "M1/epoch-zero-starts-at-the-head",
        |_| frame!(Subscribe { seq: 1 }),
        "Head",
        3,
    ),
    (
        "M1/other-epoch-starts-at-the-head",
        |ack| {
            frame!(Subscribe {
                epoch: other_epoch(ack),
                seq: 1
            })
        },
        "FullEpoch",
        3,
    ),
    (
        "M1/future-position-starts-at-the-head",
        |ack| {
            frame!(Subscribe {
                epoch: ack["epoch"],
                seq: 4
            })
        },
        "FullAhead",
        3,
    ),
    (
        "M6/ts-of-an-entry-excludes-it",
        |ack| frame!(Subscribe { ts: ack["ts"] }),
        "Resumed",
        2,
    ),
    (
        "M6/ts-before-an-entry-includes-it",
        |ack| {
            frame!(Subscribe {
                ts: ack.u64("ts").saturating_sub(1)
            })
        },
        "Resumed",
        1,
    ),
    (
        "M6/early-ts-replays-the-log",
        |_| frame!(Subscribe { ts: 1 }),
        "Resumed",
        0,
    ),
    (
        "M6/future-ts-starts-at-the-head",
        |_| {
            frame!(Subscribe {
                ts: (now_ms() + HOUR_MS) << 16
            })
        },
        "FullAhead",
        3,
    ),
];

pub fn cases(cases: &mut Cases) {
    for &(name, request, start, seq) in STARTS {
        scene(cases, format!("SU-6.1-{name}"), move |t| {
            let ack = &t.fill(3)?[1];
            let subscribed = t.subscribe_when_current(&t.owner, request(ack), 3)?;
            t.fields(
                THIS,
                &subscribed,
                table! { start, seq, head: 3, channel: ack["channel"], epoch: ack["epoch"] },
            )?;
            t.post()?;
            let entries = t.owner.delivered(THIS, &subscribed, 4)?;
            t.equal(
                THIS,
                "the delivered seqs",
                column(&entries, "seq"),
                Vec::from_iter(seq + 1..=4),
            )
        });
    }
    scenes! { cases:
        "SU-6.1-M1" position_before_a_fence_starts_at_the_head;
        "SU-6.1-M1" second_subscribe_restarts;
        "SU-6.1-M3" resume_takes_1_to_500_places;
        "SU-6.1-M4" each_place_is_answered_before_done;
        "SU-6.1-M5" unsubscribe_needs_a_subscription;
        "SU-6.1-M5" unsubscribe_stops_deliveries;
        "SU-6.1-M7" place_takes_position_or_ts.also(&["SU-6.1-M4"]);
        "DL-6.2-M1" burst_is_delivered_as_stored;
        "DL-6.2-M2" backlog_links_to_live_deliveries;
        "DL-6.2-M2" each_channel_has_its_own_chain;
        "CA-6.3-M2" client_ack_gets_no_response;
        "EN-6.5-M1" kick_ends_every_subscription;
        "EN-6.5-M1" leave_ends_every_subscription;
        "EN-6.5-M1" backlog_is_delivered_up_to_the_fence;
    }
}

fn position_before_a_fence_starts_at_the_head(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let epoch = &t.fill(2)?[0]["epoch"];
    t.kick(&bob)?;
    t.post()?;
    bob.ok(t.room.at(frame!(Join)))?;
    let subscribed = t.subscribe_when_current(&bob, frame!(Subscribe { epoch, seq: 1 }), 3)?;
    t.fields(THIS, &subscribed, table! { start: "FullFence", seq: 3 })?;
    t.post()?;
    t.entries(&bob.delivered(THIS, &subscribed, 4)?, &[table! { seq: 4 }])
}

fn second_subscribe_restarts(t: &Scene) -> Check {
    let subscribed = t.owner.subscribe(&t.room)?;
    t.fill(2)?;
    t.owner.delivered(THIS, &subscribed, 2)?;
    t.responds(
        frame!(Subscribe {
            epoch: subscribed["epoch"],
            seq: 1
        }),
        table! { start: "Resumed", seq: 1 },
    )?;
    let again = t.owner.wait(THIS, "Deliver")?;
    t.fields(THIS, &again, table! { prev: 1, entries: [table! { seq: 2 }] })
}

fn place(room: &Room) -> Value {
    table! { group: room.group, channel: room.channel }
}

/// Asserts one response per place and then `Done`, and returns the former.
fn resume(t: &Scene, places: &[Value]) -> Check<Vec<Frame>> {
    let id = t.owner.start(frame!(Resume { places }));
    let mut responses = Vec::new();
    for _ in places {
        let response = t.under(THIS, t.owner.response(id))?;
        let valid = response.is("Subscribed") || response.error().is_some_and(|code| code != "invalid_field");
        t.check(
            THIS,
            valid,
            format_args!("expected the response for a place, got {response}"),
        )?;
        responses.push(response);
    }
    let last = t.under(THIS, t.owner.response(id))?;
    t.equal(THIS, "the last response", last.name, "Done")?;
    Ok(responses)
}

fn resume_takes_1_to_500_places(t: &Scene) -> Check {
    let places = vec![place(&t.room); 501];
    t.rejects(frame!(Resume), "invalid_field")?;
    t.rejects(frame!(Resume { places }), "invalid_field")?;
    resume(t, &places[..500]).map(drop)
}

fn each_place_is_answered_before_done(t: &Scene) -> Check {
    let places = [
        place(&t.room).with("channel", "missing"),
        place(&t.room).with("epoch", &t.post()?["epoch"]),
        place(&t.room).with("group", t.name("missing")),
        place(&t.sibling("other")?),
    ];
    let mut responses = t.eventually(THIS, "a Resume without transient errors", || {
        Ok(Some(resume(t, &places)?)
            .filter(|all| all.iter().all(|response| response["class"] != "Retryable")))
    })?;
    responses.sort_by_key(|response| (response.u64("code"), response["channel_name"] == "other"));
    t.entries(
        responses.to_value().as_list(),
        &[
            table! { group: t.room.group, channel_name: t.room.channel, start: "Resumed", seq: 0 },
            table! { group: t.room.group, channel_name: "other", start: "Head" },
            table! { code: spec::code("group_unknown") },
            table! { code: spec::code("channel_unknown") },
        ],
    )?;
    t.owner.delivered(THIS, &responses[0], 1).map(drop)
}

fn place_takes_position_or_ts(t: &Scene) -> Check {
    let places = [
        place(&t.room),
        place(&t.room).with("epoch", 1).with("seq", 1).with("ts", 1),
    ];
    let error = t
        .owner
        .rejected(THIS, frame!(Resume { places }), "invalid_field")?;
    t.post()?;
    t.equal(
        "SU-6.1-M4",
        "further responses",
        t.owner.take(|frame| frame["request"] == error["request"]),
        EMPTY,
    )
}

fn unsubscribe_needs_a_subscription(t: &Scene) -> Check {
    let unsubscribe = frame!(Unsubscribe {
        channel: t.post()?["channel"]
    });
    t.rejects(unsubscribe.clone(), "not_subscribed")?;
    t.owner.subscribe(&t.room)?;
    t.accepts(unsubscribe.clone())?;
    t.rejects(unsubscribe, "not_subscribed")
}

fn unsubscribe_stops_deliveries(t: &Scene) -> Check {
    let (second, other) = (t.user("owner")?, t.sibling("other")?);
    let (witness, sentinel) = (second.subscribe(&t.room)?, t.owner.subscribe(&other)?);
    let channel = &t.owner.subscribe(&t.room)?["channel"];
    t.accepts(frame!(Unsubscribe { channel }))?;
    t.post()?;
    second.delivered(THIS, &witness, 1)?;
    t.owner.post(&other, "sentinel")?;
    t.owner.delivered(THIS, &sentinel, 1)?;
    t.equal(
        THIS,
        "later frames",
        t.owner.take(|frame| frame["channel"] == channel),
        EMPTY,
    )
}

fn burst_is_delivered_as_stored(t: &Scene) -> Check {
    let subscribed = t.owner.subscribe(&t.room)?;
    t.fill(30)?;
    let entries = t.owner.delivered(THIS, &subscribed, 30)?;
    chained(t, &t.owner, &subscribed)?;
    t.log_is(&entries)
}

/// Subscribes a new member before 20 messages that fill several frames.
fn with_backlog(t: &Scene) -> Check<(Session, Frame)> {
    let bob = t.member("bob")?;
    let size = bob.welcome.u64("body_bytes_max").min(8000) as usize;
    let sends: Vec<_> = (0..20).map(|_| t.room.message("x".repeat(size))).collect();
    let acks = pipeline(&t.owner, &sends)?;
    let subscribed = bob.ok(t.room.at(frame!(Subscribe {
        epoch: acks[0]["epoch"]
    })))?;
    Ok((bob, subscribed))
}

/// Asserts that a subscription from seq 0 receives exactly the entries up to `last`.
fn complete(t: &Scene, session: &Session, subscribed: &Frame, last: u64) -> Check {
    session.delivered(THIS, subscribed, last)?;
    let seqs: Vec<_> = chained(t, session, subscribed)?
        .iter()
        .flat_map(|frame| frame.seqs())
        .collect();
    t.equal(THIS, "the delivered seqs", seqs, Vec::from_iter(1..=last))
}

fn backlog_links_to_live_deliveries(t: &Scene) -> Check {
    let (bob, subscribed) = with_backlog(t)?;
    t.fill(5)?;
    complete(t, &bob, &subscribed, 25)
}

fn each_channel_has_its_own_chain(t: &Scene) -> Check {
    // More channels than live lanes.
    let rooms = names(5)
        .iter()
        .map(|name| t.sibling(name))
        .collect::<Check<Vec<_>>>()?;
    let subscriptions = rooms
        .iter()
        .map(|room| t.owner.subscribe(room))
        .collect::<Check<Vec<_>>>()?;
    for last in 1..=2 {
        pipeline(
            &t.owner,
            &rooms.iter().map(|room| room.message("text")).collect::<Vec<_>>(),
        )?;
        subscriptions
            .iter()
            .try_for_each(|subscribed| complete(t, &t.owner, subscribed, last))?;
    }
    Ok(())
}

fn client_ack_gets_no_response(t: &Scene) -> Check {
    let unsubscribed = t.owner.post(&t.sibling("other")?, "text")?;
    let subscribed = t.owner.subscribe(&t.room)?;
    let acks = t.fill(2)?;
    t.owner.delivered(THIS, &subscribed, 2)?;
    for at in [&acks[1], &acks[0], &unsubscribed] {
        t.owner.send(&frame!(ClientAck {
            channel: at["channel"],
            epoch: at["epoch"],
            seq: at["seq"]
        }));
    }
    t.under(THIS, t.post())?;
    t.equal(
        THIS,
        "responses",
        t.owner.take(|frame| !frame["request"].is_null()),
        EMPTY,
    )?;
    complete(t, &t.owner, &subscribed, 3)
}

fn ended(t: &Scene, session: &Session, subscribed: &Frame, seq: u64) -> Check {
    let end = session.wait_for(THIS, "Ended", |frame| {
        frame.is("Ended") && frame["channel"] == subscribed["channel"]
    })?;
    let code = spec::code("not_member");
    t.fields(
        THIS,
        &end,
        table! { request: subscribed["request"], epoch: subscribed["epoch"], seq, code },
    )?;
    session.barrier()?;
    complete(t, session, subscribed, seq)
}

fn ends_every_subscription(t: &Scene, end: &dyn Fn(&Session) -> Check) -> Check {
    let (bob, second, other) = (t.member("bob")?, t.user("bob")?, t.sibling("other")?);
    let witness = t.owner.subscribe(&t.room)?;
    let subscriptions = [
        (&bob, bob.subscribe(&t.room)?, 3),
        (&bob, bob.subscribe(&other)?, 0),
        (&second, second.subscribe(&t.room)?, 3),
    ];
    t.fill(3)?;
    end(&bob)?;
    // The fence of a `Leave` may follow its `Done`.
    for (session, subscribed, seq) in &subscriptions {
        ended(t, session, subscribed, *seq)?;
    }
    t.post()?;
    complete(t, &t.owner, &witness, 4)?;
    for (session, subscribed, seq) in &subscriptions {
        session.barrier()?;
        complete(t, session, subscribed, *seq)?;
        let channel = &subscribed["channel"];
        session.rejected("SU-6.1-M5", frame!(Unsubscribe { channel }), "not_subscribed")?;
    }
    Ok(())
}

fn kick_ends_every_subscription(t: &Scene) -> Check {
    ends_every_subscription(t, &|member| t.kick(member))
}

fn leave_ends_every_subscription(t: &Scene) -> Check {
    ends_every_subscription(t, &|member| member.ok(t.room.at(frame!(Leave))).map(drop))
}

fn backlog_is_delivered_up_to_the_fence(t: &Scene) -> Check {
    let (bob, subscribed) = with_backlog(t)?;
    bob.connection.pause(true);
    t.kick(&bob)?;
    t.post()?;
    bob.connection.pause(false);
    ended(t, &bob, &subscribed, 20)
}
