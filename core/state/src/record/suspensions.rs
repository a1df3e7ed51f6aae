//! The records of app-wide suspensions.

use super::*;

/// Meta: a suspension of a user, or its lifting. A user's last one is in effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspensionRecord {
    pub user: UserId,
    pub number: UserNumber,
    /// Its position in the change log, which is also its time.
    pub position: Ts,
    /// The end, Unix milliseconds; 0 for a lifting.
    pub until_ms: u64,
    pub note: Note,
}

/// Meta: an entry of the change log. It has no name and no text, so it outlives an erasure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspensionChangeRecord {
    pub app: AppId,
    pub number: UserNumber,
    /// As in the [`SuspensionRecord`].
    pub until_ms: u64,
    /// The earliest time of a message to delete, Unix milliseconds; `None` to delete none.
    pub delete_from_ms: Option<u64>,
}

/// Management and message: a position in the change log of suspensions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspensionCursorRecord {
    pub position: Ts,
}
