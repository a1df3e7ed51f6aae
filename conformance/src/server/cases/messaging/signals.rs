//! Signals (§5.6). Any one may be lost, so a case sends new ones until one arrives.
use std::collections::BTreeSet;

use super::{EMPTY, Scene, received, scene};
use crate::prelude::*;

/// Keeps within the lower rate of SG-5.6-S1.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);

pub fn cases(cases: &mut Cases) {
    let streams = &[Transport::Quic, Transport::WebTransport];
    scenes! { cases:
        "SG-5.6-M1" non_member_cannot_signal;
        "SG-5.6-M1" signal_needs_the_send_permission;
        "SG-5.6-M1" muted_member_cannot_signal;
        "SG-5.6-M1" archive_stops_only_channel_signals;
        "SG-5.6-M2" signal_is_not_stored;
        "SG-5.6-M5" kicked_user_gets_no_signals;
        "SG-5.6-M6" small_signal_is_a_datagram.only(streams);
        "SG-5.6-M6" volatile_lane_replaces_datagrams.only(&[Transport::Quic]);
    }
    for (name, in_channel, named) in [
        ("channel-subscribers", true, false),
        ("named-subscribers", true, true),
        ("group-subscribers", false, false),
        ("named-members", false, true),
    ] {
        scene(cases, format!("SG-5.6-M4/reaches-only-{name}"), move |t| {
            recipients(t, in_channel, named)
        });
    }
}

/// Sends signals with distinct bodies until the recipient has one of this content type, and returns that.
pub fn reach(t: &Scene, sender: &Session, signal: &Frame, recipient: &Session) -> Check<Frame> {
    let awaited =
        |frame: &Frame| frame.is("Signalled") && frame.str("content_type") == signal.str("content_type");
    t.eventually(THIS, "a signal", || {
        let response = sender.attempt(t.room.at(signal.clone().with("body", message_id().to_string())))?;
        t.check(THIS, response["class"] != "Fatal", &response)?;
        recipient.poll(Instant::now() + RESEND_INTERVAL, awaited)
    })
}

fn probes(session: &Session) -> Vec<Frame> {
    let mut signals = received(session, "Signalled");
    signals.retain(|signal| signal["content_type"] == "probe");
    signals
}

fn denied(t: &Scene, sender: &Session, code: &str) -> Check {
    t.denies(sender, frame!(Signal), code)?;
    t.denies(sender, frame!(Signal { channel: "" }), code)?;
    t.denies(
        sender,
        frame!(Signal {
            channel: "",
            users: [&t.owner.user]
        }),
        code,
    )
}

fn non_member_cannot_signal(t: &Scene) -> Check {
    denied(t, &t.user("bob")?, "not_member")
}

fn signal_needs_the_send_permission(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    bob.accepted(THIS, t.room.at(frame!(Signal)))?;
    t.revoke_defaults()?;
    denied(t, &bob, "forbidden")
}

fn muted_member_cannot_signal(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    bob.accepted(THIS, t.room.at(frame!(Signal)))?;
    t.mute(&bob)?;
    denied(t, &bob, "muted")
}

fn archive_stops_only_channel_signals(t: &Scene) -> Check {
    t.archive()?;
    t.rejects(frame!(Signal), "channel_archived")?;
    t.accepts(frame!(Signal { channel: "" })).map(drop)
}

fn signal_is_not_stored(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let subscribed = bob.subscribe(&t.room)?;
    let first = message_id();
    let signal = reach(t, &t.owner, &frame!(Signal), &bob)?;
    let intact = (first..message_id()).any(|id| id.to_string().as_bytes() == signal.bytes("body"));
    t.check(
        "SG-5.6-M4",
        intact,
        format_args!("the body of {signal} was not sent"),
    )?;
    t.post()?;
    let log = [table! { seq: 1, body: "text" }];
    t.log_is(&log)?;
    t.entries(&bob.delivered(THIS, &subscribed, 1)?, &log)
}

fn recipients(t: &Scene, in_channel: bool, named: bool) -> Check {
    let (bob, carol, other) = (t.member("bob")?, t.member("carol")?, t.sibling("other")?);
    let (elsewhere, idle) = (t.user("bob")?, t.user("bob")?);
    for (session, room) in [
        (&t.owner, &t.room),
        (&bob, &t.room),
        (&bob, &other),
        (&carol, &t.room),
        (&elsewhere, &other),
    ] {
        session.subscribe(room)?;
    }
    let channel = if in_channel { t.room.channel.as_str() } else { "" };
    let signal = frame!(Signal {
        channel,
        users: named.then_some([&bob.user, &t.owner.user]),
        content_type: "probe"
    });
    let sessions = [
        (&bob, true),
        (&carol, !named),
        (&elsewhere, !in_channel),
        (&idle, named && !in_channel),
        (&t.owner, false),
    ];
    for (session, _) in sessions.iter().filter(|(_, due)| *due) {
        let got = reach(t, &t.owner, &signal, session)?;
        t.fields(
            THIS,
            &got,
            table! { group: t.room.group, channel, sender: t.owner.user, sender_number: t.owner.number },
        )?;
    }
    for (session, due) in sessions {
        let sender = if session.user == bob.user { &carol } else { &bob };
        reach(
            t,
            sender,
            &frame!(Signal {
                channel: "",
                users: [&session.user]
            }),
            session,
        )?;
        let got = probes(session);
        t.check(
            THIS,
            due || got.is_empty(),
            format!("a session of {} is no recipient", session.user),
        )?;
        let distinct: BTreeSet<_> = got.iter().map(|signal| signal.bytes("body")).collect();
        t.check(THIS, distinct.len() == got.len(), "a signal arrived twice")?;
    }
    Ok(())
}

fn kicked_user_gets_no_signals(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let shared = t.room(&t.owner, &[&bob])?;
    bob.subscribe(&t.room)?;
    let direct = frame!(Signal {
        channel: "",
        users: [&bob.user]
    });
    reach(t, &t.owner, &direct, &bob)?;
    t.kick(&bob)?;
    for signal in [frame!(Signal), frame!(Signal { channel: "" }), direct.clone()] {
        t.ok(signal.with("content_type", "probe"))?;
    }
    reach(
        t,
        &t.owner,
        &shared.at(direct.with("content_type", "sentinel")),
        &bob,
    )?;
    t.equal(THIS, "the signals after the kick", probes(&bob), EMPTY)
}

fn arrives_on(t: &Scene, expected: Stream) -> Check {
    let mut dial = t.dial();
    dial.datagrams = expected == Stream::Datagram;
    let second = t.login_at(
        &dial,
        &frame!(Authenticate {
            token: t.token(&t.owner.user),
            device: "second"
        }),
    )?;
    second.subscribe(&t.room)?;
    reach(t, &t.owner, &frame!(Signal), &second)?;
    for (stream, _) in second
        .received()
        .iter()
        .filter(|(_, frame)| frame.is("Signalled"))
    {
        t.check(
            THIS,
            *stream == expected,
            format!("expected {expected}, got {stream}"),
        )?;
    }
    Ok(())
}

fn small_signal_is_a_datagram(t: &Scene) -> Check {
    arrives_on(t, Stream::Datagram)
}

fn volatile_lane_replaces_datagrams(t: &Scene) -> Check {
    arrives_on(t, Stream::Volatile)
}
