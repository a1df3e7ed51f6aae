//! The commands of offline push. The leader validates policies, so that a later release can change the rules without reinterpreting logs.

use serde::{Deserialize, Serialize};
use throng_protocol::ids::{AppId, GroupId};
use throng_protocol::push::{ProgressUpdate, PushPolicy};

/// A change of a management shard's push state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PushCommand {
    /// Starts a new generation, which fences off the updates of earlier workers. Reply: `Claimed`.
    Claim,
    /// Stores progress. Reply: `Saved`.
    Save(ProgressUpdate),
    /// Replaces a group's overrides. Reply: `Policy`.
    SetPolicy {
        app: AppId,
        group: GroupId,
        /// The overrides.
        policy: Box<PushPolicy>,
    },
}

/// A change of an app's push state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppPushChange {
    /// Replaces the policy. Reply: `Policy`.
    SetPolicy(Box<PushPolicy>),
    /// Pauses or resumes pushes. Resuming the app resumes all its providers. Reply: `Apps`.
    Pause {
        /// One provider; `None` for the app.
        provider: Option<String>,
        /// False to resume.
        paused: bool,
    },
}
