//! The states of a session, version negotiation and capabilities (§3).
use super::groups::solo;
use super::lifecycle::closed_after;
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    out_of_order(cases);
    cases
        .server("HS-3.1-M3/one-common-version", one_common_version)
        .also(&["HS-3.1-M2"]);
    cases.server("HS-3.1-M3/no-common-version", no_common_version);
    cases.server("AU-3.2-M1/keepalive-before-welcome", keepalive_before_welcome);
    timeouts(cases);
    cases.server(
        "AU-3.2-M10/sixteen-hints-grant-nothing",
        sixteen_hints_grant_nothing,
    );
    cases
        .server("CP-3.3-M1/directly-before-welcome", directly_before_welcome)
        .needs("capabilities");
    cases.server("CP-3.3-M1/only-on-request", only_on_request);
    cases
        .server("CP-3.3-M1/lists-the-served-requests", lists_the_served_requests)
        .needs("capabilities");
}

/// A valid `Authenticate` of the case's user `alice`.
pub fn authenticate(t: &Server) -> Frame {
    frame!(Authenticate {
        token: t.token(&t.name("alice")),
        device: "conformance"
    })
}

fn out_of_order(cases: &mut Cases) {
    type State = fn(&Server) -> Check<Session>;
    let (new, greeted, open): (State, State, State) = (Server::raw, Server::greeted, |t| t.user("alice"));
    let hello = || frame!(Hello { versions: [1] });
    let join = || {
        frame!(Join {
            request: 1,
            group: "g"
        })
    };
    for (name, state, frame) in [
        ("HS-3.1-M1/ping-first", new, frame!(Ping)),
        ("HS-3.1-M1/authenticate-first", new, frame!(Authenticate)),
        ("HS-3.1-M1/request-first", new, join()),
        ("HS-3.1-M4/hello-after-hello", greeted, hello()),
        ("HS-3.1-M4/hello-after-welcome", open, hello()),
        ("AU-3.2-M1/request-before-welcome", greeted, join()),
        (
            "AU-3.2-M1/ack-before-welcome",
            greeted,
            frame!(ClientAck { channel: 1, epoch: 1 }),
        ),
        ("AU-3.2-M1/second-authenticate", open, frame!(Authenticate)),
        (
            "RQ-4.1-M6/client-sends-hello-ok",
            greeted,
            frame!(HelloOk { version: 1 }),
        ),
        ("RQ-4.1-M6/client-sends-done", open, frame!(Done { request: 1 })),
        (
            "RQ-4.1-M6/client-sends-drain",
            open,
            frame!(Drain { deadline_ms: 1 }),
        ),
        (
            "RQ-4.1-M6/client-sends-signalled",
            open,
            frame!(Signalled {
                group: "g",
                sender: "s"
            }),
        ),
    ] {
        cases.server(name, move |t| {
            let session = state(t)?;
            session.send(&if frame.is("Authenticate") {
                authenticate(t)
            } else {
                frame.clone()
            });
            session.closed_with(THIS, "out_of_order").map(drop)
        });
    }
}

fn one_common_version(t: &Server) -> Check {
    let session = t.raw()?;
    let mut versions: Vec<u16> = (60_000..60_016).collect();
    versions[7] = 1;
    session.send(&frame!(Hello { versions }));
    t.fields(
        THIS,
        &session.wait("HS-3.1-M2", "HelloOk")?.fields,
        table! { version: 1 },
    )
}

fn no_common_version(t: &Server) -> Check {
    let session = t.raw()?;
    session.send(&frame!(Hello {
        versions: [0, 65_535]
    }));
    session.closed_with(THIS, "version_unsupported")?;
    Ok(())
}

fn keepalive_before_welcome(t: &Server) -> Check {
    let session = t.greeted()?;
    session.send(&frame!(Pong { nonce: 1 }));
    t.under(THIS, session.barrier())
}

fn timeouts(cases: &mut Cases) {
    for (name, greets) in [
        ("AU-3.2-M7/silent-connection", false),
        ("AU-3.2-M7/hello-without-authenticate", true),
    ] {
        cases
            .server(name, move |t| {
                let due = Instant::now() + Duration::from_millis(spec::limit("AUTHENTICATE_TIMEOUT_MS"));
                let session = if greets { t.greeted()? } else { t.raw()? };
                closed_after(t, &session, "timeout", due)
            })
            .slow();
    }
}

fn sixteen_hints_grant_nothing(t: &Server) -> Check {
    let (_alice, room) = solo(t)?;
    let mut opens: Vec<_> = (1..16)
        .map(|index| table! { group: t.name(&index.to_string()) })
        .collect();
    opens.push(table! { group: room.group, channel: room.channel });
    let login = authenticate(t)
        .with("token", t.token(&t.name("bob")))
        .with("opens", opens);
    t.under(THIS, t.login_with(login))?
        .rejected(THIS, room.at(frame!(History)), "not_member")?;
    Ok(())
}

fn directly_before_welcome(t: &Server) -> Check {
    let alice = t.user("alice")?;
    alice.barrier()?;
    let names: Vec<_> = alice
        .received()
        .iter()
        .map(|(_, frame)| frame.name)
        .filter(|name| *name != "Unknown")
        .collect();
    t.check(
        THIS,
        names.windows(2).any(|pair| pair == ["Capabilities", "Welcome"]),
        format!("received {names:?}"),
    )?;
    t.equal(
        THIS,
        "Capabilities frames",
        alice.take(|frame| frame.is("Capabilities")).len(),
        1,
    )
}

fn only_on_request(t: &Server) -> Check {
    let alice = t.login_with(authenticate(t))?;
    alice.barrier()?;
    t.equal(
        THIS,
        "Capabilities frames",
        alice.take(|frame| frame.is("Capabilities")).len(),
        0,
    )
}

/// An edge skips a type that it does not serve, so any response but `not_supported` shows that it does.
fn lists_the_served_requests(t: &Server) -> Check {
    let alice = t.user("alice")?;
    let listed = alice.wait(THIS, "Capabilities")?;
    for known in spec::frame_types()
        .iter()
        .filter(|known| known.kind > 66 && known.sender == "client")
    {
        if listed.list("requests").contains(&known.kind.to_value()) {
            t.under(THIS, alice.response(alice.start(Frame::new(known.name))))?;
        } else if known.kind < 128 {
            // An unknown type from 128 on would close the connection (VE-10.1-M2).
            alice.start(Frame::new(known.name));
        }
    }
    alice.barrier()?;
    let served = alice.take(|frame| frame.u64("request") != 0 && frame.error() != Some("not_supported"));
    t.equal(THIS, "responses to unlisted requests", served.len(), 0)
}
