//! Registered devices and their push tokens (SPEC §5.12).
//!
//! These users are in no group, so a target has nothing to push to their made-up addresses.
use crate::prelude::*;

/// The generator of P-256, which is a valid public key.
const POINT: &str = "04 6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296 \
                     4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5";
const AUTH: &str = "sixteen-byte-key";

pub fn cases(cases: &mut Cases) {
    let point = unhex(POINT);
    let off_curve = [&point[..64], &[point[64] ^ 1]].concat();
    for (field, values) in [
        ("provider", ["", "FCM", &"p".repeat(33)].to_value()),
        (
            "token",
            [
                "",
                "https://push.invalid/a b",
                "push.invalid",
                &format!("{:x<2049}", "https://push.invalid/"),
            ]
            .to_value(),
        ),
        (
            "p256dh",
            [
                Vec::new(),
                point[..64].to_vec(),
                [&[2], &point[1..]].concat(),
                off_curve,
            ]
            .to_value(),
        ),
        ("auth", ["", &AUTH[1..]].to_value()),
        ("language", ["en_US", &"l".repeat(36)].to_value()),
    ] {
        cases.server(format!("DV-5.12-M1/invalid-{field}"), move |t| {
            let bob = t.user("bob")?;
            for value in values.as_list() {
                bob.rejected(THIS, browser(t).with(field, value), "invalid_field")?;
            }
            expect_names(t, &bob, &[])
        });
    }
    cases.server("DV-5.12-M1/registration-replaces-the-device", replaces);
    cases.server("DV-5.12-M1/empty-name-is-the-device-of-the-session", own_device);
    cases.server("DV-5.12-M4/short-token-has-no-hint", short_token);
    cases.server("DV-5.12-M2/least-recently-registered-device-is-evicted", eviction);
    cases.server("DV-5.12-M3/token-moves-to-its-last-registration", token_moves);
    cases.server("DV-5.12-M3/only-hexadecimal-tokens-ignore-case", letter_case);
    cases.server("DV-5.12-M4/listing-reveals-no-token-or-key", |t| {
        let bob = t.user("bob")?;
        let request = browser(t);
        bob.ok(request.clone())?;
        let devices = bob.ok(frame!(ReadDevices))?;
        t.fields(
            THIS,
            &devices,
            table! { devices: [table! { token_hint: "wxyz" }] },
        )?;
        let bytes = devices.encode();
        let secrets = [b"vwxyz", request.bytes("p256dh"), request.bytes("auth")];
        let leaks = secrets
            .iter()
            .any(|secret| bytes.windows(secret.len()).any(|part| part == *secret));
        t.check(THIS, !leaks, format_args!("a secret is in {devices}"))
    });
    cases.server("DV-5.12-M5/sign-out-removes-all-devices", sign_out);
}

fn browser(t: &Server) -> Frame {
    let token = format!("https://push.invalid/{}", t.name("vwxyz"));
    frame!(RegisterDevice {
        name: "browser",
        provider: "webpush",
        token,
        p256dh: unhex(POINT),
        auth: AUTH
    })
}

fn phone(name: &str, token: &str) -> Frame {
    frame!(RegisterDevice {
        name,
        provider: "fcm",
        token
    })
}

fn expect_names(t: &Server, session: &Session, names: &[&str]) -> Check {
    t.equal(
        THIS,
        "the devices",
        session.ok(frame!(ReadDevices))?.column("devices", "name"),
        names,
    )
}

fn replaces(t: &Server) -> Check {
    let bob = t.user("bob")?;
    let longest = (
        "p".repeat(32),
        format!("{:x<2048}", t.name("token")),
        "l".repeat(35),
        true,
    );
    for (provider, token, language, hide_previews) in [longest, Default::default()] {
        bob.accepted(
            THIS,
            frame!(RegisterDevice {
                name: "phone",
                provider,
                token,
                language,
                hide_previews
            }),
        )?;
        let devices = [table! { name: "phone", provider, language, hide_previews }];
        t.fields(THIS, &bob.ok(frame!(ReadDevices))?.fields, table! { devices })?;
    }
    Ok(())
}

fn own_device(t: &Server) -> Check {
    let bob = t.user("bob")?;
    bob.accepted(THIS, browser(t).with("name", ""))?;
    let devices = [table! { name: "conformance", provider: "webpush" }];
    t.fields(THIS, &bob.ok(frame!(ReadDevices))?.fields, table! { devices })?;
    bob.ok(frame!(RegisterDevice { name: "conformance" }))?;
    let devices = [table! { name: "conformance", provider: "", token_hint: "" }];
    t.fields(THIS, &bob.ok(frame!(ReadDevices))?.fields, table! { devices })?;
    bob.ok(frame!(SetActivity { active: true }))?;
    for _ in 0..2 {
        bob.accepted(THIS, frame!(RemoveDevice))?;
        expect_names(t, &bob, &[])?;
    }
    Ok(())
}

fn short_token(t: &Server) -> Check {
    let bob = t.user("bob")?;
    for (length, token_hint) in [(15, ""), (16, "zzzz")] {
        let token = format!("{:z<length$}", &t.name("")[1..12]);
        bob.ok(phone("phone", &token))?;
        let devices = [table! { token_hint }];
        t.fields(THIS, &bob.ok(frame!(ReadDevices))?.fields, table! { devices })?;
    }
    Ok(())
}

fn eviction(t: &Server) -> Check {
    /// Gives registrations distinct times.
    const TICK: Duration = Duration::from_millis(2);
    let bob = t.user("bob")?;
    let names = Vec::from_iter((0..=spec::limit("DEVICES_MAX")).map(|n| format!("d{n:02}")));
    let mut names = Vec::from_iter(names.iter().map(String::as_str));
    for name in names[1..].iter().rev() {
        bob.ok(frame!(RegisterDevice { name }))?;
        t.pause(TICK);
    }
    // A change makes the oldest device the newest, so the second oldest goes.
    bob.ok(frame!(RegisterDevice {
        name: names.last(),
        language: "de"
    }))?;
    expect_names(t, &bob, &names[1..])?;
    bob.accepted(THIS, frame!(RegisterDevice { name: names[0] }))?;
    names.remove(names.len() - 2);
    expect_names(t, &bob, &names)
}

fn token_moves(t: &Server) -> Check {
    let (ann, bob, token) = (t.user("ann")?, t.user("bob")?, t.name("token"));
    ann.ok(phone("old", &token))?;
    ann.ok(phone("new", &token))?;
    expect_names(t, &ann, &["new"])?;
    bob.ok(phone("taken", &token).with("provider", "apns"))?;
    expect_names(t, &ann, &[])?;
    expect_names(t, &bob, &["taken"])
}

fn letter_case(t: &Server) -> Check {
    let (bob, token) = (t.user("bob")?, t.name("token"));
    for (kind, token) in [("hex", hex(token.as_bytes())), ("text", token)] {
        bob.ok(phone(&format!("{kind}-lower"), &token))?;
        bob.ok(phone(&format!("{kind}-upper"), &token.to_uppercase()))?;
    }
    expect_names(t, &bob, &["hex-upper", "text-lower", "text-upper"])
}

fn sign_out(t: &Server) -> Check {
    let bob = t.user("bob")?;
    bob.ok(browser(t))?;
    bob.ok(frame!(RegisterDevice))?;
    t.fixture("sign_out", json!({ "user": bob.user }))?;
    let id = bob.start(phone("late", &t.name("token")));
    let response = bob.poll(t.patience(), |frame| frame["request"] == id)?;
    t.check(
        THIS,
        response.is_none_or(|frame| frame.is("Error")),
        "a signed-out session registered a device",
    )?;
    expect_names(t, &t.user("bob")?, &[])
}
