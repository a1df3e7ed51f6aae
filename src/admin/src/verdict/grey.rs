//! Grey failures of core nodes that answer: slow disks, and cut paths between them.

use throng_core::safety::Model;

use super::Seen;

/// A disk whose commits take this long is reported. A healthy one takes milliseconds, and an election waits for five commits in a row.
const SLOW_DISK_MS: u64 = 300;

impl Seen {
    pub(super) fn grey_problems(&self, model: &Model) -> Vec<String> {
        let disks = self.directories.iter().filter_map(|(node, directory)| {
            let ms = directory.overview.as_ref()?.disk_latency_ms;
            (ms >= SLOW_DISK_MS).then(|| {
                format!(
                    "core-{node}: its disk is slow: an fsync takes {ms} ms. Every ack and election that needs this node waits for it, so \
                     keep the other core nodes running, and repair or replace the disk"
                )
            })
        });
        let cuts = model.cuts().into_iter().map(|(one, other)| {
            format!(
                "core-{one} and core-{other} cannot reach each other, although both run: fix the network or firewall between them, \
                 and until then stop only a node that may fail"
            )
        });
        disks.chain(cuts).collect()
    }
}
