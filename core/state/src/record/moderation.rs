//! The records of word lists, pre-send hooks and moderation policies. Versions are log indexes of the meta shard.

use throng_protocol::cluster::moderation::{AppModeration, ModerationPolicy};

use super::*;

/// Meta: the last change of any app's moderation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct ModerationVersionRecord {
    pub version: u64,
}

/// Meta: an app's configuration. It exists only while the app has a list, a hook or a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct AppModerationRecord {
    pub app: AppId,
    /// The last change of this record, of a list's words or of an override.
    pub version: u64,
    pub config: AppModeration,
    /// The number of groups with a policy of their own.
    pub overrides: usize,
}

/// Meta: the entries of a list, as the back end gave them. `apply` must not depend on the Unicode version, so it does not normalize them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct WordListRecord {
    pub words: Vec<String>,
    #[serde(with = "Since::<5>")]
    pub exceptions: Vec<String>,
}

/// Meta: a group's own policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct GroupModerationRecord {
    pub group: GroupId,
    pub policy: ModerationPolicy,
}
