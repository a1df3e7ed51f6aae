//! An app's keys: token verification keys and Server API keys.

use std::fmt;

use bytes::Bytes;

/// A Server API key, as the cluster stores it.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiKey {
    /// The key id, unique within the app. A key that is limited to a role has `ID~ROLE`.
    pub kid: String,
    /// The SHA-256 of the 32-byte random secret, so that read access to the store does not reveal a usable key.
    pub digest: [u8; 32],
}

impl ApiKey {
    /// The id without the role.
    pub fn id(&self) -> &str {
        self.kid.split_once('~').map_or(&self.kid, |(id, _)| id)
    }

    /// The role to which the key is limited, if any.
    pub fn role(&self) -> Option<&str> {
        self.kid.split_once('~').map(|(_, role)| role)
    }
}

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiKey")
            .field("kid", &self.kid)
            .finish_non_exhaustive()
    }
}

/// A key that verifies an app's tokens. Its `Debug` hides the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct AppKey {
    /// The `kid` of tokens signed with it.
    pub kid: String,
    /// The only algorithm accepted for this key; tokens that name another are rejected.
    pub algorithm: TokenAlgorithm,
    /// The shared secret of HS256, which is the only algorithm so far.
    pub material: Bytes,
}

impl fmt::Debug for AppKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppKey")
            .field("kid", &self.kid)
            .field("algorithm", &self.algorithm)
            .finish_non_exhaustive()
    }
}

/// The signature algorithm of tokens. It is fixed per key, which prevents algorithm confusion attacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TokenAlgorithm {
    /// HMAC-SHA256 with a shared secret of at least 32 bytes.
    Hs256,
}
