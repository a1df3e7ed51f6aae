//! Token verification: no input may panic, and an accepted token must be signed with the app's key and valid now.
//!
//! The input is `[mode][...]`: mode 0 takes the rest as a token; the others take it as
//! `header \n claims` and sign it, with the app's key (1), with another key (2), or with none (3).

use bytes::Bytes;
use ring::hmac;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use throng_gateway::token::verify;
use throng_protocol::cluster::{AppKey, TokenAlgorithm};
use throng_protocol::ids::AppId;

use crate::base64;

/// The secret of the only key.
pub const SECRET: &[u8] = b"a secret of at least thirty-two bytes";
/// The id of that key.
pub const KID: &str = "1";
/// The app that owns the key.
pub const APP: &str = "app";
/// The time at which tokens are verified, in Unix seconds.
pub const NOW_S: u64 = 1_700_000_000;

/// The maximum lifetime of a token, as in SPEC.md.
const LIFETIME_MAX_S: f64 = 24.0 * 3_600.0;
/// How far in the future `iat` and `nbf` may be, as in SPEC.md.
const LEEWAY_S: f64 = 5.0;
/// The tolerance for rounding errors in fractional times, in seconds.
const ROUNDING_S: f64 = 0.002;

/// Runs the target.
pub fn run(data: &[u8]) {
    is_accepted(data);
}

/// Runs the target, and returns whether its token was accepted.
pub fn is_accepted(data: &[u8]) -> bool {
    let Some((&mode, rest)) = data.split_first() else {
        return false;
    };
    let Ok(text) = std::str::from_utf8(rest) else {
        return false;
    };
    if mode % 4 == 0 {
        return check_token(text);
    }
    let (header, claims) = text.split_once('\n').unwrap_or((text, "{}"));
    let signed = [header, claims]
        .map(|part| base64::encode(part.as_bytes()))
        .join(".");
    let signature = match mode % 4 {
        1 => sign(&signed, SECRET),
        2 => sign(&signed, b"another secret of thirty-two bytes"),
        _ => String::new(),
    };
    let accepted = check_token(&format!("{signed}.{signature}"));
    assert!(!accepted || mode % 4 == 1, "accepted without the app's signature");
    accepted
}

/// Returns whether a token is accepted, and asserts that an accepted one is valid.
fn check_token(token: &str) -> bool {
    let verified = verify(token, NOW_S * 1_000 + 999, keys_of);
    let Ok(verified) = verified else {
        return false;
    };
    let (signed, signature) = token.rsplit_once('.').expect("a token has three parts");
    let (header, claims) = signed.split_once('.').expect("a token has three parts");
    assert_eq!(signature, sign(signed, SECRET), "the signature is not the key's");
    let header: Header = json(header);
    let claims: Claims = json(claims);
    assert_eq!((header.alg.as_str(), header.kid.as_str()), ("HS256", KID));
    assert_eq!((claims.app.as_str(), verified.app.as_str()), (APP, APP));
    assert_eq!(claims.sub, verified.user.as_str());
    let now_s = NOW_S as f64 + 0.999;
    assert!(claims.exp > now_s, "expired");
    assert!(claims.iat <= now_s + LEEWAY_S, "issued in the future");
    assert!(
        claims.nbf.is_none_or(|nbf| nbf <= now_s + LEEWAY_S),
        "not valid yet"
    );
    assert!(
        claims.exp - claims.iat <= LIFETIME_MAX_S + ROUNDING_S,
        "the lifetime is too long"
    );
    assert!(
        (verified.expires_ms as f64 / 1_000.0 - claims.exp).abs() < ROUNDING_S,
        "the expiry differs from the claim"
    );
    assert!(header.crit.is_none(), "accepted with a `crit` header");
    true
}

fn keys_of(app: &AppId) -> Vec<AppKey> {
    let key = AppKey {
        kid: KID.to_owned(),
        algorithm: TokenAlgorithm::Hs256,
        material: Bytes::from_static(SECRET),
    };
    if app.as_str() == APP {
        vec![key]
    } else {
        Vec::new()
    }
}

/// The signature of the two signed parts of a token.
pub fn sign(signed: &str, secret: &[u8]) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
    base64::encode(hmac::sign(&key, signed.as_bytes()).as_ref())
}

/// The header fields that matter here; others are ignored.
#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: String,
    crit: Option<Value>,
}

#[derive(Deserialize)]
struct Claims {
    app: String,
    sub: String,
    iat: f64,
    exp: f64,
    nbf: Option<f64>,
}

fn json<T: DeserializeOwned>(part: &str) -> T {
    let bytes = base64::decode(part).expect("a signed part is base64");
    serde_json::from_slice(&bytes).expect("a signed part is JSON")
}
