//! The shards that one list request leaves out. Only a shard that is known to be down is left out, so an election makes no list partial.

use std::collections::BTreeSet;

use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;

use crate::upstream::Upstream;

/// The missing shards of one attempt. The default leaves out none, so that the request fails with any shard.
#[derive(Debug, Clone, Default)]
pub(crate) struct Outage {
    accepts_partial: bool,
    pub shards: BTreeSet<ShardId>,
    /// A management shard is missing, so the user may be in further groups.
    pub lacks_groups: bool,
    /// The user's session shard is missing, so no row can be computed.
    pub lacks_reads: bool,
}

impl Outage {
    pub fn new(accepts_partial: bool) -> Self {
        Self {
            accepts_partial,
            ..Self::default()
        }
    }

    /// Decides whether to leave out a shard. Once left out, it stays so.
    pub fn skips(&mut self, upstream: &Upstream, plane: Plane, shard: ShardId) -> bool {
        if self.accepts_partial && upstream.has_outage(shard) {
            self.shards.insert(shard);
            self.lacks_groups |= plane == Plane::Management;
            self.lacks_reads |= plane == Plane::Session;
        }
        self.shards.contains(&shard)
    }

    pub fn is_partial(&self) -> bool {
        !self.shards.is_empty()
    }

    /// Whether the rows of a message shard cannot be computed.
    pub fn lacks_rows(&self, shard: ShardId) -> bool {
        self.lacks_reads || self.shards.contains(&shard)
    }
}
