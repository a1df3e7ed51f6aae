//! The records of offline push.

use std::collections::BTreeMap;

use throng_protocol::push::{AppPush, DailyUsage, PollCursor, PushPolicy, Rounds};

use super::*;

/// Management: the current claim of the shard's push worker, and its poll cursors.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushProgressRecord {
    /// The fencing token of the last claim, from 1.
    pub generation: u64,
    /// The last update of that generation; 0 for none.
    pub sequence: u64,
    /// The cursors, by message shard.
    pub cursors: BTreeMap<ShardId, PollCursor>,
    /// The usage of daily quotas.
    pub usage: Vec<DailyUsage>,
}

/// Management: one provider's pending rounds of a group and kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushRoundsRecord {
    pub rounds: Rounds,
}

/// Management: a group's overrides of its app's push policy; absent while there are none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupPushRecord {
    /// The overrides.
    pub policy: PushPolicy,
}

/// Meta: an app's push policy and pauses; absent while it has the defaults.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppPushRecord {
    /// The policy and the pauses.
    pub push: AppPush,
}
