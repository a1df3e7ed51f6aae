//! The audit log of an app: the writes that its staff have made through the Server API.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::model::ids::{AppId, UserId, UserNumber};

/// The most entries of a page.
pub const AUDIT_PAGE_MAX: u32 = 100;

/// A page ends with the entry at which it has this many users, so that it fits into a frame.
pub const AUDIT_PAGE_USERS: usize = 1_000;

/// How long entries are kept: a year, with a margin for a yearly review.
pub const AUDIT_RETENTION_MS: u64 = 400 * 24 * 3_600 * 1_000;

/// Identifies an entry, and orders the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPosition {
    pub at_ms: u64,
    /// Random, so that nodes need not coordinate.
    pub id: u64,
}

/// One call of the Server API. It is written before the call runs, and again with its status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    pub position: AuditPosition,
    /// The id of the API key that made the call, or that issued its staff token.
    pub key: String,
    pub role: Option<String>,
    pub staff: Option<String>,
    /// The operation id.
    pub operation: String,
    /// The path parameters that are neither users nor secrets.
    pub target: Vec<(String, String)>,
    /// The users in the path and the body; an erased one has no name.
    pub users: Vec<(UserNumber, Option<UserId>)>,
    pub status: Option<u16>,
}

/// A request to the management shard that has an app's audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuditRequest {
    /// Adds an entry, or replaces the one at its position. Answered with `Done`.
    Write { app: AppId, entry: AuditEntry },
    /// The entries that are older than a position, newest first. Answered with `Audit`.
    Read {
        app: AppId,
        after: Option<AuditPosition>,
        limit: u32,
    },
}

impl From<AuditRequest> for Request {
    fn from(request: AuditRequest) -> Self {
        Self::Audit(Box::new(request))
    }
}
