//! Grants as they travel: what a member may do, sealed.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ClusterDecodeError, GrantClaims, decode, encode};
use crate::encoding::{self, Read, written};
use crate::ids::{AppId, GroupId};
use crate::model::Level;

/// A grant as it travels: the claims in postcard, and their HMAC-SHA256 under the cluster key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// Which cluster key sealed it.
    pub key_id: u32,
    /// [`GrantClaims`] as [`Grant::write`] gives them.
    pub claims: Bytes,
    /// HMAC-SHA256 over `claims`.
    pub seal: [u8; 32],
}

/// Stands before the version of claims since level 2. Those of level 1 have no version, and begin with the length of the app's
/// name, which is not 0.
const VERSIONED: u8 = 0;

/// The version of claims that level 2 writes.
const VERSION: u8 = 2;

impl Grant {
    /// Claims as they are sealed. Edges and shards read them later, so they go by the level.
    pub fn write(claims: &GrantClaims, level: Level) -> Bytes {
        let claims = encode(&written::<encoding::GrantClaims, _>(claims));
        if level < Level::SECOND {
            return claims;
        }
        [&[VERSIONED, VERSION], &claims[..]].concat().into()
    }

    /// What the grant says. Whether its seal is right is another question.
    pub fn read(&self) -> Result<GrantClaims, ClusterDecodeError> {
        let claims = match &self.claims[..] {
            [VERSIONED, VERSION, claims @ ..] => claims,
            [VERSIONED, version, ..] => {
                let text = format!("claims have version {version}, this build reads {VERSION}");
                return Err(ClusterDecodeError(text));
            }
            claims => claims,
        };
        decode::<Read<encoding::GrantClaims, GrantClaims>>(claims).map(|read| read.0)
    }
}

/// By which right something is asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum By {
    /// A member's.
    Member(Grant),
    /// The app's own; not from edges.
    App {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
    },
}
