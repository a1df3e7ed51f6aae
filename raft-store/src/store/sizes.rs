//! Size accounting: the bytes of keys and values in the state table, by shard.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use throng_protocol::ids::ShardId;

use crate::store::keys::STATE_PREFIX;

/// The bytes of each generation that has records, by the prefix of its keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StateSizes(BTreeMap<u64, u64>);

impl StateSizes {
    /// Accounts for a record whose value had the length `old` and now has the length `new`; `None` means that it is absent.
    pub fn replace(&mut self, key: &[u8], old: Option<usize>, new: Option<usize>) {
        let Some(prefix) = key.first_chunk::<STATE_PREFIX>().copied().map(u64::from_be_bytes) else {
            return;
        };
        let bytes = |value: Option<usize>| value.map_or(0, |value| (key.len() + value) as u64);
        let total = self.0.entry(prefix).or_default();
        *total = (*total + bytes(new)).saturating_sub(bytes(old));
        if *total == 0 {
            self.0.remove(&prefix);
        }
    }

    /// The largest generation of each shard. A snapshot install has two for a while, whose sum would count the shard twice.
    pub fn by_shard(&self) -> BTreeMap<ShardId, u64> {
        let mut shards = BTreeMap::new();
        for (prefix, bytes) in &self.0 {
            let largest: &mut u64 = shards.entry(ShardId((prefix >> 32) as u32)).or_default();
            *largest = (*largest).max(*bytes);
        }
        shards
    }
}
