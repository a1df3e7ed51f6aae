//! API keys: the bearer secret that a back end presents, and the digest that the cluster stores.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rand::Rng as _;
use ring::digest;
use throng_protocol::cluster::ApiKey;
use throng_protocol::ids::AppId;

/// Length of a secret, equal to that of its digest.
const SECRET_BYTES: usize = 32;

/// An API key with its secret: `app.kid.secret`, with `app` and `secret` in base64url.
#[derive(Clone, PartialEq, Eq)]
pub struct Key {
    app: AppId,
    kid: String,
    secret: [u8; SECRET_BYTES],
}

impl fmt::Debug for Key {
    /// Never prints the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key")
            .field("app", &self.app)
            .field("kid", &self.kid)
            .finish_non_exhaustive()
    }
}

impl Key {
    /// Generates a key for an app. `kid` must consist of letters, digits, `-` and `_`, followed by `~ROLE` for a limited key.
    pub fn random(app: AppId, kid: &str) -> Self {
        let mut secret = [0; SECRET_BYTES];
        rand::rng().fill_bytes(&mut secret);
        Self {
            app,
            kid: kid.to_owned(),
            secret,
        }
    }

    /// Parses the textual form of a key.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '.');
        let app = URL_SAFE_NO_PAD.decode(parts.next()?).ok()?;
        let (kid, secret) = (parts.next()?, URL_SAFE_NO_PAD.decode(parts.next()?).ok()?);
        Some(Self {
            app: AppId::new(std::str::from_utf8(&app).ok()?).ok()?,
            kid: kid.to_owned(),
            secret: secret.try_into().ok()?,
        })
    }

    /// The textual form, including the secret. It grants the key's access to the app.
    pub fn reveal(&self) -> String {
        let Self { app, kid, secret } = self;
        let (app, secret) = (
            URL_SAFE_NO_PAD.encode(app.as_str()),
            URL_SAFE_NO_PAD.encode(secret),
        );
        format!("{app}.{kid}.{secret}")
    }

    /// The app that the key belongs to.
    pub fn app(&self) -> &AppId {
        &self.app
    }

    /// The record that the cluster stores: the key id and the digest of the secret.
    pub fn to_record(&self) -> ApiKey {
        let digest = digest::digest(&digest::SHA256, &self.secret);
        let mut record = ApiKey {
            kid: self.kid.clone(),
            digest: [0; 32],
        };
        // Cannot panic: a SHA-256 digest has 32 bytes.
        record.digest.copy_from_slice(digest.as_ref());
        record
    }

    /// Whether this key is one of `keys`. Only digests of random secrets are compared, so timing leaks
    /// nothing about a secret.
    pub fn is_among(&self, keys: &[ApiKey]) -> bool {
        keys.contains(&self.to_record())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> Key {
        Key::random(AppId::new("größe.1").unwrap(), "back-end_1")
    }

    #[test]
    fn a_key_round_trips_through_text_and_matches_only_its_stored_digest() {
        let one = key();
        let other = key();
        assert_eq!(Key::parse(&one.reveal()), Some(one.clone()));
        assert!(one.is_among(&[other.to_record(), one.to_record()]));
        assert!(
            !one.is_among(&[other.to_record()]),
            "another secret under the same id"
        );
        let renamed = ApiKey {
            kid: "other".to_owned(),
            ..one.to_record()
        };
        assert!(!one.is_among(&[renamed]));
        assert!(!format!("{one:?}").contains(&one.reveal()));
    }

    #[test]
    fn a_malformed_key_does_not_parse() {
        let good = key().reveal();
        for bad in [
            "",
            ".",
            "..",
            "a.b.c",
            &good[1..],
            &good[..good.len() - 2],
            "Zm9v.kid.c2hvcnQ",
        ] {
            assert_eq!(Key::parse(bad), None, "{bad}");
        }
    }
}
