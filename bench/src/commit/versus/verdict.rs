//! The thresholds of `throng-bench commit --versus`.

use throng_protocol::model::ClusterVersion;

use super::{CommitArgs, JETSTREAM, Kind, Ratios, Row, Subject};
use crate::report::Findings;

/// Our throughput over that of JetStream and of release 0.2.0, from [`LOADED_WRITERS`] on.
const JETSTREAM_RATIO_MIN: f64 = 1.2;
const BASELINE_RATIO_MIN: f64 = 1.5;
const LOADED_WRITERS: usize = 64;

/// The share by which one writer's median latency may be worse than that of 0.2.0 or a later build. So may the throughput of several
/// writers, where no higher ratio applies.
const REGRESSION_MAX: f64 = 0.05;

/// The Raft entries and the store's bytes per message and replica, with this load.
const ENTRIES_MAX: f64 = 0.1;
const STORE_BYTES_MAX: f64 = 1_000.0;
const COUNTED_WRITERS: usize = 256;
const COUNTED_SIZE: usize = 256;

/// The store's bytes per message and replica, at this rate over this many channels.
const SLOW_STORE_BYTES_MAX: f64 = 9_000.0;
const SLOW_LOAD: (Option<u32>, usize) = (Some(200), 1_000);

/// Applies the thresholds of every peer and number of writers that was measured in a closed loop.
pub fn of(rate: Option<u32>, clients: &[usize], subjects: &[Subject], ratios: &Ratios) -> Findings {
    let mut findings = Findings::default();
    let ratio = |system: &str, figure: &str| {
        ratios
            .get(system)?
            .get(figure)
            .copied()
            .filter(|_| rate.is_none())
    };
    let builds = subjects.iter().filter_map(|subject| match subject.kind {
        Kind::Throng { level } if level >= ClusterVersion::V4.number() => {
            Some((subject.name.as_str(), Some(level)))
        }
        _ => None,
    });
    for (name, level) in builds.chain([(JETSTREAM, None)]) {
        for &clients in clients {
            let is_loaded = clients >= LOADED_WRITERS;
            let min = match level {
                None => is_loaded.then_some(JETSTREAM_RATIO_MIN),
                Some(level) if is_loaded && level == ClusterVersion::V4.number() => Some(BASELINE_RATIO_MIN),
                Some(_) => (clients > 1).then_some(1.0 - REGRESSION_MAX),
            };
            if let Some((ratio, min)) = ratio(name, &format!("commits_per_s_{clients}")).zip(min) {
                findings.at_least(
                    &format!("throughput with {clients} writers, relative to {name}"),
                    ratio,
                    min,
                );
            }
        }
        if let Some(ratio) = ratio(name, "latency_1").filter(|_| level.is_some()) {
            findings.at_most(
                &format!("latency with one writer, relative to {name}"),
                ratio,
                1.0 + REGRESSION_MAX,
            );
        }
    }
    findings
}

/// Applies the thresholds of the counted costs to a row of the build under test.
pub fn of_costs(args: &CommitArgs, row: &Row, findings: &mut Findings) {
    let Some((bytes, entries)) = row
        .store_bytes
        .zip(row.entries)
        .filter(|_| args.size == COUNTED_SIZE)
    else {
        return;
    };
    let name = "bytes that a store writes per message";
    if row.clients == COUNTED_WRITERS {
        findings.at_most("Raft entries per message", entries, ENTRIES_MAX);
        findings.at_most(name, bytes, STORE_BYTES_MAX);
    } else if (args.rate, args.channels) == SLOW_LOAD {
        findings.at_most(name, bytes, SLOW_STORE_BYTES_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of missed thresholds if a peer of this kind has only this ratio.
    fn missed(kind: Kind, rate: Option<u32>, figure: &str, ratio: f64) -> usize {
        let name = if matches!(kind, Kind::JetStream { .. }) {
            JETSTREAM
        } else {
            "peer"
        }
        .to_owned();
        let ratios = Ratios::from([(name.clone(), [(figure.to_owned(), ratio)].into())]);
        let program = "peer".into();
        of(rate, &[1, 64], &[Subject { name, program, kind }], &ratios)
            .missed
            .len()
    }

    #[test]
    fn each_threshold_applies_to_its_peer_and_load_only() {
        let jetstream = Kind::JetStream { streams: 1 };
        let [older, baseline, later] = [3, 4, 5].map(|level| Kind::Throng { level });
        for (peer, figure, ratios) in [
            (jetstream, "commits_per_s_64", [1.2, 1.19]),
            (baseline, "commits_per_s_64", [1.5, 1.49]),
            (baseline, "latency_1", [1.05, 1.06]),
            (later, "commits_per_s_64", [0.95, 0.94]),
        ] {
            assert_eq!(ratios.map(|ratio| missed(peer, None, figure, ratio)), [0, 1]);
        }
        assert_eq!(missed(jetstream, None, "commits_per_s_1", 0.5), 0);
        assert_eq!(
            [jetstream, Kind::Etcd, older].map(|peer| missed(peer, None, "latency_1", 2.0)),
            [0; 3]
        );
        assert_eq!(missed(baseline, Some(20), "latency_1", 2.0), 0);
    }
}
