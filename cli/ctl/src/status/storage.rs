//! The core nodes' stores in `throng ctl status`: the progress of sealing, a nearly full memory map, and overdue purges.

use std::time::Duration;

use throng_admin::datetime::format_duration;
use throng_admin::process_info::ProcessInfo;

/// The use of a store's memory map from which it is reported, as in the alert `ThrongStoreNearlyFull`.
const MAP_PERCENT_MIN: u8 = 80;

/// The delay from which a purge is reported, as in the alert `ThrongSegmentPurgeOverdue`.
const PURGE_OVERDUE_MIN: Duration = Duration::from_secs(600);

/// One line for each node with a backlog of old history. `replicas` has the node, shard and progress of each, grouped by node.
pub(super) fn sealing_lines(replicas: &[(u64, u32, u8)]) -> Vec<String> {
    let line = |replicas: &[(u64, u32, u8)]| {
        let progress = |(_, shard, percent): &(u64, u32, u8)| format!("shard {shard}: {percent} %");
        let shards: Vec<String> = replicas.iter().map(progress).collect();
        format!(
            "core-{} is sealing old history  {}",
            replicas[0].0,
            shards.join(", ")
        )
    };
    replicas.chunk_by(|one, next| one.0 == next.0).map(line).collect()
}

/// The warnings about one node's store, each with its remedy.
pub(super) fn warnings(node: &str, info: &ProcessInfo) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(percent @ MAP_PERCENT_MIN..) = info.map_used_percent {
        warnings.push(format!(
            "the store of {node} takes {percent} % of its memory map, and the node stops serving at 100 %: raise `storage.map_bytes`, or \
             `ulimit -v` if it is unset, and restart the node, or shrink the store with `throng ctl compact`"
        ));
    }
    if info.purge_overdue >= PURGE_OVERDUE_MIN {
        warnings.push(format!(
            "removed text has stayed in the segments of {node} for {} too long: wait for its backup or refill to end, check its log \
             for sealing errors, or raise `storage.seal_bytes_per_second`",
            format_duration(info.purge_overdue)
        ));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nearly_full_map_and_an_overdue_purge_are_reported_but_large_segments_are_not() {
        let warn = |used: u64, overdue_s: u64| {
            let metrics = format!(
                "throng_core_store_size_bytes 5000\nthrong_core_store_size_max_bytes 1000\nthrong_core_store_map_used_bytes {used}\n\
                 throng_core_segment_purge_overdue_seconds {overdue_s}\n"
            );
            warnings("core-1", &ProcessInfo::read(&metrics)).join("\n")
        };
        assert_eq!(warn(799, 599), "");
        assert!(warn(800, 0).starts_with("the store of core-1 takes 80 % of its memory map"));
        assert!(warn(0, 600).starts_with("removed text has stayed in the segments of core-1 for 10"));
    }

    #[test]
    fn the_progress_of_sealing_takes_one_line_per_node() {
        assert_eq!(
            sealing_lines(&[(1, 101, 40), (1, 102, 0), (3, 101, 99)]),
            [
                "core-1 is sealing old history  shard 101: 40 %, shard 102: 0 %",
                "core-3 is sealing old history  shard 101: 99 %"
            ]
        );
    }
}
