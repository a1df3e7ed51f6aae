//! Staff tokens: `staff.CLAIMS.MAC`, in base64url.
//!
//! The MAC's key is the stored digest of the issuing API key. So every node can verify a token without further state, the token does not
//! reveal the API key, and it ends when that key is removed.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::ApiKey;
use throng_protocol::ids::AppId;

use super::Role;
use crate::key::Key;

/// The longest lifetime of a staff token: a working day.
pub const STAFF_SECONDS_MAX: u64 = 8 * 3_600;

/// No API key begins with this, because five characters are not valid base64.
const PREFIX: &str = "staff.";

/// The signed content of a staff token.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Claims {
    pub app: AppId,
    pub kid: String,
    pub name: String,
    pub role: Role,
    pub expires_s: u64,
}

/// A parsed token that has not been verified.
pub struct StaffToken {
    pub claims: Claims,
    signed: String,
    mac: Vec<u8>,
}

/// Signs a token with an API key. Nodes accept it only if that key has no role, and if it expires within [`STAFF_SECONDS_MAX`].
pub fn sign(key: &Key, name: &str, role: Role, expires_s: u64) -> String {
    let record = key.to_record();
    let claims = Claims {
        app: key.app().clone(),
        kid: record.kid.clone(),
        name: name.to_owned(),
        role,
        expires_s,
    };
    let claims = serde_json::to_vec(&claims).expect("strings and a number serialize");
    let signed = format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(claims));
    let mac = hmac::sign(&mac_key(&record), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(mac))
}

impl StaffToken {
    pub fn parse(text: &str) -> Option<Self> {
        let (signed, mac) = text.rsplit_once('.')?;
        let claims = URL_SAFE_NO_PAD.decode(signed.strip_prefix(PREFIX)?).ok()?;
        Some(Self {
            claims: serde_json::from_slice(&claims).ok()?,
            signed: signed.to_owned(),
            mac: URL_SAFE_NO_PAD.decode(mac).ok()?,
        })
    }

    /// The key that has signed the token. A key with a role cannot sign, or its holder could choose a higher one.
    pub fn issuer<'a>(&self, keys: &'a [ApiKey]) -> Option<&'a ApiKey> {
        let key = keys.iter().find(|key| key.kid == self.claims.kid)?;
        let is_signed = hmac::verify(&mac_key(key), self.signed.as_bytes(), &self.mac).is_ok();
        (is_signed && key.role().is_none()).then_some(key)
    }
}

fn mac_key(key: &ApiKey) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &key.digest)
}
