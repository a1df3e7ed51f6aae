//! Online backup: streaming a running core node's store to an operator's machine.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The kind of a lane over which a core node sends [`BackupEvent`]s, one per frame, as soon as an operator's tool opens it.
pub const BACKUP_LANE: u8 = 4;

/// Since which version of the wire core nodes know such lanes.
pub const BACKUP_SINCE: u16 = 9;

/// What comes over a backup lane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupEvent {
    /// The next bytes of the copy.
    Chunk(Bytes),
    /// The copy is complete.
    Done,
    /// There will be no more, for this reason; what has come is no copy.
    Failed(String),
}
