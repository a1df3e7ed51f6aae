//! The records of devices, push tokens and sign-outs.

use throng_protocol::device::{Device, TokenDigest};

use super::*;

/// Session: a device of a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceRecord {
    /// The registration.
    #[serde(with = "throng_protocol::encoding::Device")]
    pub device: Device,
    /// The time of the last stored registration, Unix milliseconds.
    pub seen_ms: u64,
    /// The claim to its push token, if it has one.
    pub claim: Option<TokenClaim>,
}

impl DeviceRecord {
    /// Whether the device may be listed and receive pushes: it owns its token, or has none.
    pub fn is_active(&self) -> bool {
        self.claim.is_none_or(|claim| claim.granted)
    }
}

/// A device's claim to a push token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenClaim {
    /// The token.
    pub digest: TokenDigest,
    /// The shard that records the token's owner.
    pub registry: ShardId,
    /// The log index of the registration, which identifies the claim on its shard.
    pub index: u64,
    /// Whether the registry has granted it.
    pub granted: bool,
}

/// A claim, as the registry of its token knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRequester {
    /// The user's session shard.
    pub shard: ShardId,
    pub user: UserNumber,
    /// [`TokenClaim::index`].
    pub index: u64,
}

/// Session: the owner of a push token; absent if it has none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenOwnerRecord {
    /// The claim that was granted and not released yet.
    pub holder: TokenRequester,
    /// Whether the holder was sent a revocation.
    pub revoked: bool,
    /// The claim that is granted when the holder releases the token.
    pub next: Option<TokenRequester>,
}

impl TokenOwnerRecord {
    /// An uncontested token.
    pub fn held_by(holder: TokenRequester) -> Self {
        Self {
            holder,
            revoked: false,
            next: None,
        }
    }
}

/// Session: the last sign-out of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignOutRecord {
    /// Login tokens issued up to this time are revoked, Unix milliseconds.
    pub at_ms: u64,
}
