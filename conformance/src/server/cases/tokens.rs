//! Token verification, expiry and revocation (§3.2).
use serde_json::Value as Json;

use super::handshake::authenticate;
use super::lifecycle::closed_after;
use crate::prelude::*;

const DAY_S: u64 = 86_400;
/// Outlasts a handshake under load.
const SHORT_LIFETIME_S: u64 = 10;

type Token = fn(&Server) -> String;

pub fn cases(cases: &mut Cases) {
    invalid_forms(cases);
    valid_forms(cases);
    cases.server("AU-3.2-M3/expired-token", expired_token);
    cases.server("AU-3.2-M4/unknown-app", unknown_app);
    cases
        .server("AU-3.2-M4/app-of-another-edge", app_of_another_edge)
        .slow();
    cases.server("AU-3.2-M5/user-and-expiry", user_and_expiry);
    cases.server("AU-3.2-M5/stable-user-number", stable_user_number);
    cases.server("AU-3.2-M6/session-expires", session_expires).slow();
    cases.server("AU-3.2-M9/over-a-day", over_a_day);
    cases.server("AU-3.2-M11/erased-user", erased_user);
    cases.server("AU-3.2-M12/removed-key", removed_key);
    cases.server("AU-3.2-M12/deleted-app", deleted_app);
    cases.server("AU-3.2-M13/signed-out-user", signed_out_user);
    cases.server("AU-3.2-M14/suspended-user", suspended_user);
}

fn invalid_forms(cases: &mut Cases) {
    let rows: &[(&str, Token)] = &[
        ("empty-token", |_| String::new()),
        ("not-base64", |_| "!.!.!".to_owned()),
        ("two-parts", |t| unsigned(&valid(t))),
        ("four-parts", |t| valid(t) + ".e30"),
        ("empty-signature", |t| unsigned(&valid(t)) + "."),
        ("truncated-signature", |t| {
            let token = valid(t);
            token[..token.len() - 3].to_owned()
        }),
        ("other-secret", |t| {
            let mut other = t.clone();
            other.app.secret.push('x');
            valid(&other)
        }),
        ("altered-claims", |t| {
            let token = valid(t);
            token.replace(&unsigned(&token), &unsigned(&t.token(&t.name("bob"))))
        }),
        ("alg-none", |t| {
            unsigned(&with_header(t, json!({ "alg": "none" }))) + "."
        }),
        ("other-alg", |t| with_header(t, json!({ "alg": "HS512" }))),
        ("unknown-kid", |t| with_header(t, json!({ "kid": t.name("key") }))),
        ("no-kid", |t| with_header(t, json!({ "kid": null }))),
        ("crit-header", |t| {
            with_header(t, json!({ "crit": ["x"], "x": 1 }))
        }),
        ("no-app", |t| with_claims(t, json!({ "app": null }))),
        ("no-sub", |t| with_claims(t, json!({ "sub": null }))),
        ("no-iat", |t| with_claims(t, json!({ "iat": null }))),
        ("no-exp", |t| with_claims(t, json!({ "exp": null }))),
        ("numeric-sub", |t| with_claims(t, json!({ "sub": 7 }))),
        ("sub-of-65-bytes", |t| t.token(&"x".repeat(65))),
        ("exp-as-text", |t| {
            with_claims(t, json!({ "exp": (now_s() + 600).to_string() }))
        }),
        ("future-iat", |t| with_claims(t, json!({ "iat": now_s() + 50 }))),
        ("future-nbf", |t| with_claims(t, json!({ "nbf": now_s() + 50 }))),
    ];
    for &(label, token) in rows {
        cases
            .server(format!("AU-3.2-M2/{label}"), move |t| {
                refused(t, &token(t), "token_invalid")
            })
            .also(&["AU-3.2-M8"]);
    }
}

fn valid_forms(cases: &mut Cases) {
    let rows: &[(&str, Token)] = &[
        ("AU-3.2-M5/other-header-fields", |t| {
            with_header(t, json!({ "typ": "JWT", "x": [1] }))
        }),
        ("AU-3.2-M5/other-claims", |t| {
            with_claims(t, json!({ "aud": ["x"], "iss": "y", "jti": "z" }))
        }),
        ("AU-3.2-M5/fractional-time", |t| {
            with_claims(t, json!({ "iat": now_s() as f64 - 0.5 }))
        }),
        ("AU-3.2-M2/tolerated-skew", |t| {
            with_claims(t, json!({ "iat": now_s() + 3, "nbf": now_s() + 3 }))
        }),
        ("AU-3.2-M9/exactly-a-day", |t| with_lifetime(t, DAY_S)),
    ];
    for &(name, token) in rows {
        cases.server(name, move |t| admitted(t, &token(t)).map(drop));
    }
}

fn expired_token(t: &Server) -> Check {
    refused(t, &with_lifetime(t, 90), "token_expired")
}

fn unknown_app(t: &Server) -> Check {
    refused(t, &with_claims(t, json!({ "app": t.name("app") })), "app_unknown")
}

fn app_of_another_edge(t: &Server) -> Check {
    let edge = t.own_edge_with(json!({ "apps": [t.app.id] }))?;
    admitted(&edge, &valid(t))?;
    refused(&edge, &valid(&t.own_app()?), "app_unknown")
}

fn user_and_expiry(t: &Server) -> Check {
    let expiry = now_s() + 1234;
    let alice = admitted(t, &with_claims(t, json!({ "exp": expiry })))?;
    t.fields(
        THIS,
        &alice.welcome,
        table! { user: t.name("alice"), token_expires_ms: expiry * 1000 },
    )
}

fn stable_user_number(t: &Server) -> Check {
    let (alice, again, bob) = (t.user("alice")?, t.user("alice")?, t.user("bob")?);
    t.equal(THIS, "the number in a second session", again.number, alice.number)?;
    t.check(
        THIS,
        ![0, bob.number].contains(&alice.number),
        "the user's number is 0 or not unique",
    )?;
    t.under(THIS, alice.barrier())
}

fn session_expires(t: &Server) -> Check {
    let due = Instant::now() + Duration::from_secs(SHORT_LIFETIME_S);
    let alice = admitted(
        t,
        &with_claims(t, json!({ "exp": now_s() + SHORT_LIFETIME_S + 1 })),
    )?;
    closed_after(t, &alice, "token_expired", due)
}

fn over_a_day(t: &Server) -> Check {
    refused(t, &with_lifetime(t, DAY_S + 1), "token_invalid")
}

fn erased_user(t: &Server) -> Check {
    let token = with_lifetime(t, 3600);
    let (alice, bob) = (admitted(t, &token)?, t.user("bob")?);
    t.fixture("erase_user", json!({ "user": alice.user }))?;
    alice.closed_with(THIS, "token_invalid")?;
    refused(t, &token, "token_invalid")?;
    let successor = admitted(t, &later(t))?;
    t.check(
        THIS,
        successor.number != alice.number,
        "the new user has the erased user's number",
    )?;
    refused(t, &token, "token_invalid")?;
    t.under(THIS, bob.barrier())
}

fn removed_key(t: &Server) -> Check {
    let old = t.own_app()?;
    let new = old.with_key(&old.fixture("add_key", json!({}))?)?;
    let (revoked, kept) = (old.user("alice")?, new.user("alice")?);
    old.fixture("remove_key", json!({ "key_id": old.app.key_id }))?;
    revoked.closed_with(THIS, "token_expired")?;
    refused(&old, &valid(&old), "token_invalid")?;
    kept.accepted(THIS, frame!(ReadGroups))?;
    Ok(())
}

fn deleted_app(t: &Server) -> Check {
    let own = t.own_app()?;
    let (revoked, kept) = (own.user("alice")?, t.user("alice")?);
    own.fixture("delete_app", json!({}))?;
    revoked.closed_with(THIS, "token_expired")?;
    t.under(THIS, kept.barrier())
}

fn signed_out_user(t: &Server) -> Check {
    let token = with_lifetime(t, 3600);
    let (sessions, bob) = ([admitted(t, &token)?, admitted(t, &token)?], t.user("bob")?);
    t.fixture("sign_out", json!({ "user": t.name("alice") }))?;
    for session in sessions {
        session.closed_with(THIS, "token_invalid")?;
    }
    let fresh = admitted(t, &later(t))?;
    let (stale, _) = present(t, &token)?;
    stale.closed_with(THIS, "token_invalid")?;
    t.under(THIS, fresh.barrier().and(bob.barrier()))
}

fn suspended_user(t: &Server) -> Check {
    let (alice, bob) = (admitted(t, &valid(t))?, t.user("bob")?);
    t.fixture("suspend_user", json!({ "user": alice.user }))?;
    alice.closed_with(THIS, "suspended")?;
    refused(t, &later(t), "suspended")?;
    t.fixture("lift_suspension", json!({ "user": alice.user }))?;
    t.eventually(THIS, "a Welcome after the suspension", || {
        Ok(present(t, &valid(t))?.1.is("Welcome").then_some(()))
    })?;
    t.under(THIS, bob.barrier())
}

fn admitted(t: &Server, token: &str) -> Check<Session> {
    t.under(THIS, t.login_with(authenticate(t).with("token", token)))
}

/// The connection and its `Welcome` or fatal `Error`.
fn present(t: &Server, token: &str) -> Check<(Session, Frame)> {
    t.eventually(THIS, "a final response to the token", || {
        let mut session = t.greeted()?;
        let response = session.authenticate(&authenticate(t).with("token", token))?;
        Ok((response["class"] != "Retryable").then_some((session, response)))
    })
}

fn refused(t: &Server, token: &str, code: &str) -> Check {
    let (session, response) = present(t, token)?;
    t.check(
        THIS,
        response.error() == Some(code),
        format!("expected {code}, got {response}"),
    )?;
    session.closed_with("AU-3.2-M8", code).map(drop)
}

fn now_s() -> u64 {
    now_ms() / 1000
}

fn valid(t: &Server) -> String {
    t.token(&t.name("alice"))
}

/// Issued after everything so far, within the tolerated skew.
fn later(t: &Server) -> String {
    with_claims(t, json!({ "iat": now_s() + 2 }))
}

/// Issued 100 seconds ago.
fn with_lifetime(t: &Server, seconds: u64) -> String {
    let issued = now_s() - 100;
    with_claims(t, json!({ "iat": issued, "exp": issued + seconds }))
}

fn with_header(t: &Server, patch: Json) -> String {
    t.sign(&merged(t.header(), patch), &t.claims(&t.name("alice")))
}

fn with_claims(t: &Server, patch: Json) -> String {
    t.sign(&t.header(), &merged(t.claims(&t.name("alice")), patch))
}

/// A JSON merge patch: `null` removes a field.
fn merged(mut base: Json, patch: Json) -> Json {
    if let (Json::Object(base), Json::Object(patch)) = (&mut base, patch) {
        base.extend(patch);
        base.retain(|_, value| !value.is_null());
    }
    base
}

fn unsigned(token: &str) -> String {
    token.rsplit_once('.').unwrap_or_default().0.to_owned()
}
