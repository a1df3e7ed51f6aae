//! Lists of shards and core nodes in messages.

use throng_protocol::ids::{NodeId, ShardId};

/// `shard 101`, or `shards 101, 102`.
pub fn shards(shards: &[ShardId]) -> String {
    let numbers: Vec<String> = shards.iter().map(ToString::to_string).collect();
    let noun = if shards.len() == 1 { "shard" } else { "shards" };
    format!("{noun} {}", numbers.join(", "))
}

/// `core-1, core-2`, ascending.
pub fn nodes(nodes: &[NodeId]) -> String {
    let mut nodes = nodes.to_vec();
    nodes.sort_unstable();
    let names: Vec<String> = nodes.iter().map(|node| format!("core-{node}")).collect();
    names.join(", ")
}
