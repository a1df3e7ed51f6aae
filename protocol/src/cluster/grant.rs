//! Grants on the wire: the claims of a member, sealed with an HMAC.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ClusterDecodeError, GrantClaims};
use crate::cluster::encoding::{self, Read, written};
use crate::model::Level;
use crate::model::ids::{AppId, GroupId};

/// A sealed grant: the encoded claims, and their HMAC-SHA256 under a cluster key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The id of the cluster key that sealed it.
    pub key_id: u32,
    /// The [`GrantClaims`], encoded by [`Grant::write`].
    pub claims: Bytes,
    /// HMAC-SHA256 over `claims`.
    pub seal: [u8; 32],
}

/// Precedes the version of the claims from level 2 on. Claims of level 1 have no version and begin with the length of the app id,
/// which is never 0.
const VERSIONED: u8 = 0;

/// The levels that changed the encoding of the claims, newest first, each with its prefix.
const ENCODINGS: [(Level, &[u8]); 2] = [(Level::SECOND, &[VERSIONED, 2]), (Level::FIRST, &[])];

impl Grant {
    /// Encodes claims for sealing. Other nodes decode them later, so the encoding follows the shard's level and not the connection.
    pub fn write(claims: &GrantClaims, level: Level) -> Bytes {
        let current = ENCODINGS.into_iter().find(|(since, _)| *since <= level);
        let (level, prefix) = current.expect("invariant: the first level has an encoding");
        encoding::encode(prefix, &written::<encoding::GrantClaims, _>(claims), level)
    }

    /// Decodes the claims, without verifying the seal.
    pub fn read(&self) -> Result<GrantClaims, ClusterDecodeError> {
        let (prefix, claims) = match self.claims[..] {
            [VERSIONED, _, ..] => self.claims.split_at(2),
            _ => self.claims.split_at(0),
        };
        let Some((level, _)) = ENCODINGS.into_iter().find(|(_, known)| *known == prefix) else {
            return Err(ClusterDecodeError(format!(
                "claims have an unknown version: {prefix:?}"
            )));
        };
        let (claims, rest) = encoding::decode::<Read<encoding::GrantClaims, GrantClaims>>(claims, level)
            .map_err(|error| ClusterDecodeError(error.to_string()))?;
        match rest.len() {
            0 => Ok(claims.0),
            left => Err(ClusterDecodeError(format!("{left} bytes are left over"))),
        }
    }
}

/// The authority under which a request is made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum By {
    /// A member, proven by a grant.
    Member(Grant),
    /// The app's back end. Not accepted from edges.
    App { app: AppId, group: GroupId },
}
