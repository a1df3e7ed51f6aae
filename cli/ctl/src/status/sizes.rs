//! The sizes of the shards in `throng ctl status`.

use std::cmp::Reverse;

use serde::Serialize;
use throng_admin::names;
use throng_protocol::cluster::ShardsReport;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use throng_protocol::sort;

use crate::shards::show;

/// The shards that the line of a plane names, the largest first.
const LISTED_MAX: usize = 12;

/// The JSON fields of a shard.
#[derive(Debug, Serialize)]
pub(super) struct ShardSize {
    shard: ShardId,
    /// `None` if no reachable node reports it.
    bytes: Option<u64>,
    full: bool,
}

pub(super) fn json(report: &ShardsReport) -> Vec<ShardSize> {
    let size = |shard| ShardSize {
        shard,
        bytes: report.sizes.bytes.get(&shard).copied(),
        full: report.sizes.full.contains(&shard),
    };
    report.map.shards.iter().map(|shard| size(shard.id)).collect()
}

/// One line for each plane of which a size is known.
pub(super) fn lines(report: &ShardsReport) -> Vec<String> {
    let bytes = |shard: &ShardId| report.sizes.bytes.get(shard).copied();
    let line = |plane| {
        let mut shards: Vec<ShardId> = report.map.shard_ids(plane).collect();
        sort::sort_by_key(&mut shards, |shard| Reverse(bytes(shard)));
        bytes(shards.first()?)?;
        let size = |shard: &ShardId| {
            format!(
                "{shard}: {}{}",
                show::size(bytes(shard)),
                show::full_suffix(report, *shard)
            )
        };
        let mut sizes: Vec<String> = shards.iter().take(LISTED_MAX).map(size).collect();
        if shards.len() > LISTED_MAX {
            sizes.push("and others (see `throng ctl shards list`)".to_owned());
        }
        Some(format!("{} shards  {}", names::plane(plane), sizes.join(", ")))
    };
    [Plane::Message, Plane::Management, Plane::Session]
        .into_iter()
        .filter_map(line)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::six_nodes;

    #[test]
    fn a_size_that_no_node_reports_is_not_shown_as_zero() {
        let mut report = six_nodes();
        report.sizes.bytes.insert(ShardId(101), 3 << 29);
        report.sizes.full.insert(ShardId(101));
        assert_eq!(lines(&report), ["message shards  101: 1.5 GiB (full)"]);
        let bytes: Vec<_> = json(&report).iter().map(|shard| shard.bytes).collect();
        assert_eq!(bytes, [None, None, Some(3 << 29)]);
        let table = show::table(&report);
        let rows: Vec<&str> = table.lines().collect();
        assert_eq!(rows[0], "shard  plane       leader   nodes");
        assert!(rows[2].ends_with(" (size unknown)"), "{table}");
        assert!(rows[3].ends_with(" (size 1.5 GiB) (full)"), "{table}");
    }
}
