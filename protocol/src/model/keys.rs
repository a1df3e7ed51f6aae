//! An app's keys: token verification keys and Server API keys.

use std::fmt;

use bytes::Bytes;

/// A key of the Server API, as the cluster keeps it.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiKey {
    /// Its name among the keys of the app.
    pub kid: String,
    /// SHA-256 of its secret, which has 32 random bytes: whoever reads the store cannot use it.
    pub digest: [u8; 32],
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
    /// The one algorithm of this key; tokens naming another are refused.
    pub algorithm: TokenAlgorithm,
    /// The secret (HS256) or the public key (Ed25519, raw 32 bytes).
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

/// Signature algorithms of tokens; fixed per key, so that a token cannot choose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TokenAlgorithm {
    /// HMAC-SHA256 with a shared secret of at least 32 bytes.
    Hs256,
}
