//! The records of rate limits.
//!
//! Versions are log indexes of the meta shard. A disaster recovery advances those, so no version ever names two sets of rules.

use throng_protocol::cluster::NamedRule;

use super::*;

/// Meta: the last change of any app's rules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateLimitsChangedRecord {
    /// Its log index.
    pub index: u64,
}

/// Meta: the versions and counts of an app's rules. It exists only while the app has rules.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppRateLimitsRecord {
    /// The last change of any rule.
    pub version: u64,
    /// The last change of a rule that edges enforce; 0 while there is no such rule.
    pub edge_version: u64,
    /// The number of rules.
    pub rules: usize,
    /// The number of rules that edges enforce.
    pub edge_rules: usize,
}

/// Meta: a rule, or its copy in an index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleRecord {
    pub named: NamedRule,
}
