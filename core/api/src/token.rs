//! Signs the JWTs that clients authenticate with (SPEC.md, 3).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::Serialize;
use throng_protocol::cluster::AppKey;
use throng_protocol::ids::{AppId, UserId};

pub use crate::limits::TOKEN_SECONDS_MAX;

#[derive(Serialize)]
struct Header<'a> {
    typ: &'a str,
    alg: &'a str,
    kid: &'a str,
}

#[derive(Serialize)]
struct Claims<'a> {
    app: &'a str,
    sub: &'a str,
    iat: u64,
    exp: u64,
}

/// Signs a user's token with an HS256 key of the app. Times are Unix seconds.
pub fn sign(key: &AppKey, app: &AppId, user: &UserId, iat: u64, exp: u64) -> Result<String, String> {
    let claims = Claims {
        app: app.as_str(),
        sub: user.as_str(),
        iat,
        exp,
    };
    let header = Header {
        typ: "JWT",
        alg: "HS256",
        kid: &key.kid,
    };
    let signed = format!("{}.{}", encode(&header)?, encode(&claims)?);
    let signature = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, &key.material),
        signed.as_bytes(),
    );
    Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
}

fn encode(part: &impl Serialize) -> Result<String, String> {
    let json = serde_json::to_vec(part).map_err(|error| error.to_string())?;
    Ok(URL_SAFE_NO_PAD.encode(json))
}
