//! Signals, typists and viewers in a client (SPEC §5.6, §6.9).
use super::view::{open, post};
use super::{Named, add, latest, reaches, requires};
use crate::client::{CHANNEL, EPOCH, Edge, GROUP, NUMBER, USER, USER_NUMBER};
use crate::prelude::*;

const AUDIENCE_CASES: &[Named] = &[
    ("AU-6.9-M4/next-frame-ends-typing", next_frame_ends_typing),
    ("AU-6.9-M4/overtakes-subscribed", overtakes_subscribed),
    ("AU-6.9-M4/ends-with-the-connection", ends_with_the_connection),
    ("AU-6.9-M4/ends-with-the-subscription", ends_with_the_subscription),
    ("AU-6.9-S1/omits-its-own-user", omits_its_own_user),
];

pub fn cases(cases: &mut Cases) {
    add(
        cases,
        "signals",
        &[
            ("SG-5.6-M7/no-resend-after-a-lost-response", no_resend),
            ("SG-5.6-M8/ignores-a-signal-before-welcome", before_welcome),
        ],
    );
    add(cases, "chat", AUDIENCE_CASES);
    cases
        .client("AU-6.9-M4/does-not-expire", does_not_expire)
        .needs("chat")
        .slow();
}

fn no_resend(e: &Edge) -> Check {
    // A client may drop signals while it is offline.
    e.call("join", table! {})?;
    e.start("signal", table! { content_type: "call", text: "ring" })?;
    e.expect(THIS, "Signal")?;
    e.disconnect();
    e.session()?;
    e.let_timers_fire()?;
    e.barrier()?;
    e.equal(THIS, "the number of signals", e.received("Signal").len(), 1)
}

fn before_welcome(e: &Edge) -> Check {
    let signal = |body: &str| {
        frame!(Signalled {
            group: GROUP,
            sender: "bob",
            sender_number: USER_NUMBER + 1,
            sent_ms: now_ms(),
            content_type: "call",
            body
        })
    };
    let authenticate = e.expect(THIS, "Authenticate")?;
    // The client may race a second connection.
    e.hold("Authenticate");
    e.send(&signal("early"));
    // Only a WebSocket orders the signal before `Welcome`. Elsewhere a client may read it afterwards, however long the edge waits.
    let is_ordered = e.transport == Transport::WebSocket;
    if !is_ordered {
        e.let_timers_fire()?;
        e.check(
            THIS,
            e.events("signal").is_empty(),
            "a signal was reported before Welcome",
        )?;
    }
    let code = e.peers.borrow()[authenticate.peer]
        .closed
        .as_ref()
        .and_then(|close| close.code);
    e.check(
        THIS,
        code != Some(spec::code("out_of_order")),
        "the client closed with out_of_order",
    )?;
    e.answer(&authenticate);
    e.release();
    e.under(THIS, e.call("subscribe", table! {}))?;
    e.send(&signal("late").with("channel", CHANNEL));
    reaches(e, "signal", "the signal after Welcome", |signal| {
        signal["text"] == "late"
    })?;
    let is_ignored = e.events("signal").len() == 1 || !is_ordered;
    e.check(
        THIS,
        is_ignored && e.received("Error").is_empty(),
        "the signal before Welcome was not ignored",
    )
}

fn audience() -> Frame {
    frame!(Audience {
        channel: NUMBER,
        typists: [table! { user: "cy", user_number: USER_NUMBER + 2, sent_ms: now_ms() }],
        typing: 4,
        viewers: 20
    })
}

fn announce(e: &Edge, audience: &Frame) -> Check {
    requires(e, &["Subscribe", "Resume"], "audience")?;
    e.send(audience);
    Ok(())
}

fn assert_typing(e: &Edge) -> Check {
    let shown = reaches(e, "audience", "20 viewers", |shown| shown["viewers"] == 20)?;
    e.fields(THIS, &shown, table! { typists: ["cy"], typing: 4 })
}

fn open_with_typists(e: &Edge) -> Check {
    open(e, 1)?;
    announce(e, &audience())?;
    assert_typing(e)
}

/// Waits for this number of viewers, where 0 includes an unknown one, and asserts that no user is typing.
fn assert_calm(e: &Edge, viewers: u64) -> Check {
    let shown = reaches(e, "audience", "the end of the previous audience", |shown| {
        shown.u64("viewers") == viewers
    })?;
    e.check(
        THIS,
        shown["typing"] == 0 && shown.list("typists").is_empty(),
        format_args!("users are still typing in {shown}"),
    )
}

fn next_frame_ends_typing(e: &Edge) -> Check {
    open_with_typists(e)?;
    e.send(&frame!(Audience {
        channel: NUMBER,
        viewers: 19
    }));
    assert_calm(e, 19)
}

fn overtakes_subscribed(e: &Edge) -> Check {
    e.start("chat", table! {})?;
    let subscribe = e.expect(THIS, "Subscribe")?;
    announce(e, &audience())?;
    e.barrier()?;
    e.answer(&subscribe);
    assert_typing(e)
}

fn ends_with_the_connection(e: &Edge) -> Check {
    open_with_typists(e)?;
    e.disconnect();
    assert_calm(e, 0)
}

fn ends_with_the_subscription(e: &Edge) -> Check {
    open_with_typists(e)?;
    let request = e.peers.borrow()[e.current()]
        .subscriptions
        .get(&NUMBER)
        .map(|subscribed| subscribed.u64("request"));
    e.send(&frame!(Ended {
        request,
        channel: NUMBER,
        epoch: EPOCH,
        seq: 1,
        code: spec::code("not_member")
    }));
    assert_calm(e, 0)
}

fn omits_its_own_user(e: &Edge) -> Check {
    open(e, 1)?;
    announce(
        e,
        &audience().with("typing", 5).with(
            "typists.1",
            table! { user: USER, user_number: USER_NUMBER, sent_ms: now_ms() },
        ),
    )?;
    assert_typing(e)
}

fn does_not_expire(e: &Edge) -> Check {
    open_with_typists(e)?;
    let expiry = Instant::now()
        + Duration::from_millis(spec::limit("TYPING_TTL_MS") + spec::limit("AUDIENCE_INTERVAL_MS"));
    while Instant::now() < expiry {
        e.let_timers_fire()?;
    }
    post(e)?;
    e.fields(
        THIS,
        &latest(e, "audience").unwrap_or_default(),
        table! { typists: ["cy"], typing: 4, viewers: 20 },
    )
}
