//! The record of an uploaded file.

use super::*;

/// Message: a file, from the first request for its upload until its second deletion. Its name is only in its message's annotations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRecord {
    /// The owner of its channel, whose deletion status waits for the file after the log is gone.
    pub app: AppId,
    pub group: GroupId,
    pub size: u64,
    pub media_type: String,
    pub state: FileState,
    /// When it entered its [`Queue`](crate::files::Queue), Unix milliseconds. It locates the entry there.
    pub since_ms: u64,
}

/// The states of a file, in the only order in which it passes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FileState {
    /// Its object has not been seen.
    Pending,
    /// Its object is complete.
    Stored,
    /// It belongs to this message.
    Bound(Seq),
    /// It awaits its first deletion.
    Queued,
    /// It awaits its second deletion: a store accepts an upload URL again once the object is gone.
    Deleted,
}
