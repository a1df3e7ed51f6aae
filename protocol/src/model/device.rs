//! A user's devices and their push addresses (SPEC §5.12).
//!
//! [`Device`] is stored, so the order of its fields is fixed.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::model::ids::{AppId, DeviceId};

/// The most devices per user. Registering another removes the least recently seen.
pub const DEVICES_MAX: usize = 20;

/// The longest push token. Web Push endpoints are the longest, at up to 1,000 bytes in practice.
pub const PUSH_TOKEN_BYTES_MAX: usize = 2_048;

/// The longest name of a push provider.
pub const PROVIDER_BYTES_MAX: usize = 32;

/// The longest language tag, as RFC 5646 §4.4.1 recommends.
pub const LANGUAGE_BYTES_MAX: usize = 35;

/// Registering a device unchanged updates its last-seen time only once in this interval.
pub const DEVICE_REFRESH_MS: u64 = 24 * 60 * 60 * 1_000;

/// A client is idle after this time without input.
pub const IDLE_AFTER_MS: u64 = 60_000;

/// The provider whose devices must have keys.
pub const WEB_PUSH: &str = "webpush";

/// An uncompressed point on P-256.
const P256DH_BYTES: usize = 65;

/// The authentication secret of RFC 8291.
const AUTH_BYTES: usize = 16;

/// The characters at the end of a token that listings show, if it has at least four times as many.
const HINT_BYTES: usize = 4;

/// Whether a push provider may have this name: 1 to [`PROVIDER_BYTES_MAX`] lower-case letters, digits, `-` or `_`.
pub fn is_provider_name(name: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    (1..=PROVIDER_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
}

/// The address of a device at its push provider. It is a secret, so `Debug` shows only its [hint](Self::hint).
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushToken(String);

impl PushToken {
    /// Wraps a token; [`Device::check`] validates it.
    pub fn new(token: impl Into<String>) -> Self {
        Self(token.into())
    }

    /// The whole token. Never log it.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Whether there is no token.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The last characters; empty for a short token.
    pub fn hint(&self) -> &str {
        let start = self.0.len().checked_sub(HINT_BYTES);
        let start = start.filter(|start| *start >= 3 * HINT_BYTES);
        start.and_then(|start| self.0.get(start..)).unwrap_or_default()
    }

    /// The token's identity within an app. It ignores the provider's name and the case of a hexadecimal token, since neither makes
    /// it the address of another phone.
    pub fn digest(&self, app: &AppId) -> TokenDigest {
        let hash = Sha256::new_with_prefix(app.as_str()).chain_update([0]);
        let hash = match self.0.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            true => hash.chain_update(self.0.to_ascii_lowercase()),
            false => hash.chain_update(&self.0),
        };
        TokenDigest(hash.finalize().into())
    }
}

impl fmt::Debug for PushToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PushToken(…{})", self.hint())
    }
}

/// See [`PushToken::digest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TokenDigest(pub [u8; 32]);

/// The keys that encrypt pushes for a device (RFC 8291). `Debug` omits them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PushKeys {
    /// The public key: an uncompressed point on P-256.
    pub p256dh: Bytes,
    /// The authentication secret, 16 bytes.
    pub auth: Bytes,
}

impl PushKeys {
    /// The keys of a Web Push subscription.
    pub fn new(p256dh: impl Into<Bytes>, auth: impl Into<Bytes>) -> Self {
        Self {
            p256dh: p256dh.into(),
            auth: auth.into(),
        }
    }
}

impl fmt::Debug for PushKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PushKeys(…)")
    }
}

/// A device's registration. The default has no push address.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Device {
    /// The push provider, such as `apns`, `fcm` or `webpush`; empty if the device receives no pushes.
    pub provider: String,
    /// The push token; empty exactly if the provider is.
    pub token: PushToken,
    /// The encryption keys.
    pub keys: Option<PushKeys>,
    /// A BCP 47 language tag; empty if unknown.
    pub language: String,
    /// Whether notifications omit the message text.
    pub hide_previews: bool,
    /// Whether the badge in its pushes includes the unread replies in the user's threads. Set it if the app shows those.
    #[serde(skip)]
    pub thread_badge: bool,
}

/// An invalid field of a [`Device`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
#[non_exhaustive]
pub struct DeviceError {
    /// The field's name.
    pub field: &'static str,
    /// The requirement that it misses. It never quotes the value.
    pub problem: &'static str,
}

impl Device {
    /// A device with a push address.
    pub fn new(provider: impl Into<String>, token: impl Into<String>) -> Self {
        Self {
            provider: provider.into(),
            token: PushToken::new(token),
            ..Self::default()
        }
    }

    /// Validates the fields. Only a core node checks that the key is on the curve.
    pub fn check(&self) -> Result<(), DeviceError> {
        let is_text = |text: &str, max: usize, allowed: fn(&u8) -> bool| {
            text.len() <= max && text.as_bytes().iter().all(allowed)
        };
        let in_language = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'-';
        let (keys, is_web_push) = (self.keys.as_ref(), self.provider == WEB_PUSH);
        let (field, problem) = if !self.provider.is_empty() && !is_provider_name(&self.provider) {
            (
                "provider",
                "must be at most 32 lower-case letters, digits, - or _",
            )
        } else if !is_text(&self.token.0, PUSH_TOKEN_BYTES_MAX, u8::is_ascii_graphic) {
            (
                "token",
                "must be at most 2048 printable ASCII characters without spaces",
            )
        } else if self.token.is_empty() && !self.provider.is_empty() {
            ("token", "is required with a provider")
        } else if self.provider.is_empty() && (!self.token.is_empty() || keys.is_some()) {
            ("provider", "is required with a token or keys")
        } else if is_web_push
            && !["https://", "http://"]
                .iter()
                .any(|scheme| self.token.0.starts_with(scheme))
        {
            ("token", "must be the URL of the subscription's endpoint")
        } else if keys.map_or(is_web_push, |keys| {
            keys.p256dh.len() != P256DH_BYTES || keys.p256dh.first() != Some(&4)
        }) {
            ("p256dh", "must be an uncompressed P-256 public key of 65 bytes")
        } else if keys.is_some_and(|keys| keys.auth.len() != AUTH_BYTES) {
            ("auth", "must have 16 bytes")
        } else if !is_text(&self.language, LANGUAGE_BYTES_MAX, in_language) {
            ("language", "must be a BCP 47 tag, such as en-US")
        } else {
            return Ok(());
        };
        Err(DeviceError { field, problem })
    }

    /// The device as listings show it.
    pub fn to_listed(&self, name: DeviceId, seen_ms: u64) -> ListedDevice {
        ListedDevice {
            name,
            provider: self.provider.clone(),
            token_hint: self.token.hint().to_owned(),
            language: self.language.clone(),
            hide_previews: self.hide_previews,
            seen_ms,
        }
    }
}

/// A registered device, without its secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedDevice {
    /// The name, unique among the user's devices.
    pub name: DeviceId,
    /// The push provider; empty if the device receives no pushes.
    pub provider: String,
    /// The last four characters of the push token; empty if it has fewer than 16.
    pub token_hint: String,
    /// A BCP 47 language tag; empty if unknown.
    pub language: String,
    /// Whether notifications omit the message text.
    pub hide_previews: bool,
    /// The time of the last registration, to within a day, in Unix milliseconds.
    pub seen_ms: u64,
}
