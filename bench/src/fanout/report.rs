//! The report of `fanout`: medians by system, ratios, and missed thresholds.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use super::meter::Seen;
use super::scenario::Scenario;
use super::systems::Kind;
use super::verdict;
use crate::report::spread;

/// One run of one system.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Sample {
    pub system: Kind,
    pub round: usize,
    /// User and system CPU time of all server processes.
    pub cpu_us_per_delivery: f64,
    /// The core nodes' part of that; 0 for a peer.
    pub core_us_per_delivery: f64,
    /// The mean number of cores that the servers kept busy.
    pub busy_cpus: f64,
    /// The load's utilization of its cores. The load has one thread, so it is the bottleneck when this nears 1 ÷ the number of its cores.
    pub load_share: f64,
    /// Seconds from the first message due to the last delivery.
    pub wall_s: f64,
    /// The growth of the servers' resident memory from before the first connection to the end of the warm-up, per connection.
    pub rss_per_conn: f64,
    /// UDP datagrams and TCP segments in both directions.
    pub packets_per_delivery: f64,
    /// The share of the machine's cores that other processes used.
    pub foreign_cpu: f64,
    pub seen: Seen,
}

/// Delivery latency in milliseconds; medians of the runs.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Delivery {
    pub p50: f64,
    pub p99: f64,
    /// The latency until a message reaches its last subscriber; the median over all messages.
    pub last: f64,
}

/// A summary of a system's runs: medians, except for the range of the CPU time and the sums `expected` and `delivered`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Row {
    pub system: Kind,
    pub runs: usize,
    pub cpu_us_per_delivery: f64,
    pub cpu_us_min: f64,
    pub cpu_us_max: f64,
    pub core_us_per_delivery: f64,
    pub delivery_ms: Delivery,
    pub rss_per_conn: f64,
    pub packets_per_delivery: f64,
    pub expected: u64,
    pub delivered: u64,
}

/// How throng's deliveries were batched; medians of the runs.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Batching {
    pub entries_per_frame: f64,
    /// Bytes of `Deliver` frames, including the bodies.
    pub bytes_per_entry: f64,
    /// The longest time of a run from a message's ack to its first delivery.
    pub held_max_ms: f64,
    /// That time for a message after a quiet second; measured only if the channel coalesces.
    pub held_after_quiet_ms: Option<f64>,
}

impl Batching {
    fn of(samples: &[Sample]) -> Option<Self> {
        let median = |of: fn(&Seen) -> Option<f64>| {
            let ours = samples.iter().filter(|sample| sample.system == Kind::Throng);
            let values: Vec<f64> = ours.filter_map(|sample| of(&sample.seen)).collect();
            (!values.is_empty()).then(|| spread(values).median)
        };
        Some(Self {
            entries_per_frame: median(|seen| Some(seen.delivered as f64 / seen.frames.max(1) as f64))?,
            bytes_per_entry: median(|seen| Some(seen.frame_bytes as f64 / seen.delivered.max(1) as f64))?,
            held_max_ms: median(|seen| Some(seen.held_max_ms))?,
            held_after_quiet_ms: median(|seen| seen.held_after_quiet_ms),
        })
    }
}

impl Display for Batching {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:.1} entries per frame, {:.0} bytes per entry, held for at most {:.0} ms",
            self.entries_per_frame, self.bytes_per_entry, self.held_max_ms
        )?;
        match self.held_after_quiet_ms {
            Some(ms) => write!(f, ", and {ms:.0} ms after a quiet second"),
            None => Ok(()),
        }
    }
}

/// A peer that could not run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Skipped<S = Kind> {
    pub system: S,
    pub reason: String,
}

impl<S: Display> Display for Skipped<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "skipped {}: {}", self.system, self.reason)
    }
}

/// The result of the benchmark, printed as text or JSON.
#[derive(Debug, Serialize)]
pub struct Report {
    pub scenario: String,
    pub seconds: u32,
    pub rows: Vec<Row>,
    /// throng's CPU time per delivery divided by each peer's.
    pub ratios: std::collections::BTreeMap<String, f64>,
    pub batching: Option<Batching>,
    pub skipped: Vec<Skipped>,
    /// Runs that were repeated because other processes used too much CPU time.
    pub void_runs: usize,
    pub failures: Vec<String>,
    pub wall_s: f64,
}

impl Report {
    /// Summarizes the valid runs, which may be in any order, and applies the thresholds.
    pub fn new(scenario: &Scenario, systems: &[Kind], samples: &[Sample]) -> Self {
        let rows: Vec<Row> = systems.iter().filter_map(|kind| row(*kind, samples)).collect();
        let ours = rows.iter().find(|row| row.system == Kind::Throng);
        let peers: Vec<&Row> = rows.iter().filter(|row| row.system != Kind::Throng).collect();
        let batching = Batching::of(samples);
        let mut failures = verdict::of_runs(scenario, samples, &peers);
        let mut ratios = std::collections::BTreeMap::new();
        if let Some((ours, batching)) = ours.zip(batching) {
            failures.extend(verdict::of_medians(scenario, ours, &batching, &peers));
            let ratio = |peer: &Row| ours.cpu_us_per_delivery / peer.cpu_us_per_delivery;
            ratios.extend(peers.iter().map(|peer| (peer.system.to_string(), ratio(peer))));
        }
        Self {
            scenario: scenario.name(),
            seconds: scenario.seconds,
            rows,
            ratios,
            batching,
            skipped: Vec::new(),
            void_runs: 0,
            failures,
            wall_s: 0.0,
        }
    }
}

fn row(system: Kind, samples: &[Sample]) -> Option<Row> {
    let of_it: Vec<&Sample> = samples.iter().filter(|sample| sample.system == system).collect();
    let all = |of: fn(&Sample) -> f64| spread(of_it.iter().copied().map(of).collect());
    let cpu = all(|sample| sample.cpu_us_per_delivery);
    (!of_it.is_empty()).then(|| Row {
        system,
        runs: of_it.len(),
        cpu_us_per_delivery: cpu.median,
        cpu_us_min: cpu.min,
        cpu_us_max: cpu.max,
        core_us_per_delivery: all(|sample| sample.core_us_per_delivery).median,
        delivery_ms: Delivery {
            p50: all(|sample| sample.seen.p50_ms).median,
            p99: all(|sample| sample.seen.p99_ms).median,
            last: all(|sample| sample.seen.last_ms).median,
        },
        rss_per_conn: all(|sample| sample.rss_per_conn).median,
        packets_per_delivery: all(|sample| sample.packets_per_delivery).median,
        expected: of_it.iter().map(|sample| sample.seen.expected).sum(),
        delivered: of_it.iter().map(|sample| sample.seen.delivered).sum(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCENARIO: Scenario = Scenario {
        publishers: 1,
        subscribers: 10,
        groups: 1,
        rate: 1,
        size: 64,
        seconds: 1,
    };

    fn sample(system: Kind, cpu: f64, p99_ms: f64) -> Sample {
        Sample {
            system,
            round: 0,
            cpu_us_per_delivery: cpu,
            core_us_per_delivery: 0.0,
            busy_cpus: 0.0,
            load_share: 0.0,
            wall_s: 1.0,
            rss_per_conn: 1.0,
            packets_per_delivery: 2.0,
            foreign_cpu: 0.0,
            seen: Seen {
                expected: 10,
                delivered: 10,
                p99_ms,
                ..Seen::default()
            },
        }
    }

    #[test]
    fn ratios_compare_medians_and_rows_report_the_range() {
        let samples = [
            sample(Kind::Throng, 30.0, 1.0),
            sample(Kind::Quinn, 20.0, 1.0),
            sample(Kind::Throng, 10.0, 1.0),
            sample(Kind::Throng, 15.0, 1.0),
        ];
        let report = Report::new(&SCENARIO, &[Kind::Throng, Kind::Quinn, Kind::Nats], &samples);
        assert_eq!(report.ratios.get("quinn"), Some(&0.75));
        assert_eq!(report.ratios.len(), 1, "nats did not run");
        let ours = &report.rows[0];
        assert_eq!((ours.cpu_us_min, ours.cpu_us_max, ours.runs), (10.0, 30.0, 3));
        assert!(report.failures.is_empty());
    }

    #[test]
    fn a_late_or_missing_delivery_fails_the_run() {
        let late = [sample(Kind::Throng, 1.0, 1.6), sample(Kind::Quinn, 1.0, 1.0)];
        let report = Report::new(&SCENARIO, &[Kind::Throng, Kind::Quinn], &late);
        assert!(report.failures[0].contains("p99"), "{:?}", report.failures);
        let mut short = sample(Kind::Throng, 1.0, 1.0);
        short.seen.delivered = 9;
        let report = Report::new(&SCENARIO, &[Kind::Throng], &[short.clone()]);
        assert!(report.failures[0].contains("9 of 10"), "{:?}", report.failures);
        (short.seen.delivered, short.seen.uneven) = (10, 2);
        let report = Report::new(&SCENARIO, &[Kind::Throng], &[short]);
        assert!(report.failures[0].contains("2 messages"), "{:?}", report.failures);
    }

    /// The failures of one run of throng, changed by `adjust`, against Mosquitto (20 µs, 30 ms) and NATS (40 µs, 500 ms).
    fn failures(subscribers: usize, rate: u32, cpu: f64, p99_ms: f64, adjust: fn(&mut Seen)) -> String {
        let scenario = Scenario {
            subscribers,
            rate,
            size: 256,
            ..SCENARIO
        };
        let mut ours = sample(Kind::Throng, cpu, p99_ms);
        adjust(&mut ours.seen);
        let samples = [
            ours,
            sample(Kind::Nats, 40.0, 500.0),
            sample(Kind::MosquittoQos0, 20.0, 30.0),
        ];
        let systems = samples.each_ref().map(|sample| sample.system);
        Report::new(&scenario, &systems, &samples).failures.join("\n")
    }

    #[test]
    fn a_coalescing_channel_is_compared_with_the_cheapest_peer() {
        assert_eq!(failures(1_000, 50, 12.0, 180.0, |_| ()), "");
        assert!(failures(1_000, 50, 12.1, 180.0, |_| ()).contains("0.6 times that of mosquitto-qos0"));
        assert!(failures(1_000, 50, 12.0, 181.0, |_| ()).contains("150 ms above"));
        for (subscribers, rate) in [(100, 50), (1_000, 30)] {
            assert_eq!(failures(subscribers, rate, 30.0, 45.0, |_| ()), "");
            assert!(failures(subscribers, rate, 1.0, 46.0, |_| ()).contains("1.5 times"));
        }
        let hot = Scenario {
            subscribers: 101,
            rate: 31,
            ..SCENARIO
        };
        let alone = Report::new(&hot, &[Kind::Throng], &[sample(Kind::Throng, 1.0, 1.0)]);
        assert_eq!(
            alone.failures, [""; 0],
            "a skipped peer is not a missed threshold"
        );
    }

    #[test]
    fn nats_has_a_cpu_threshold_at_20_and_at_50_messages_per_second() {
        let is_missed =
            |(subscribers, rate, cpu)| failures(subscribers, rate, cpu, 1.0, |_| ()).contains("nats, over");
        assert_eq!(
            [(1_000, 20, 38.0), (1_000, 50, 18.0), (500, 50, 40.0)].map(is_missed),
            [false; 3]
        );
        assert_eq!([(1_000, 20, 38.1), (1_000, 50, 18.1)].map(is_missed), [true; 2]);
    }

    #[test]
    fn an_overloaded_peer_fails_a_hot_run_only_if_no_peer_keeps_up() {
        let hot = Scenario {
            subscribers: 1_000,
            rate: 100,
            ..SCENARIO
        };
        let systems = [Kind::Throng, Kind::Quinn, Kind::Nats];
        let count = |delivered: [u64; 3]| {
            let mut samples = systems.map(|system| sample(system, 20.0, 1.0));
            samples[0].cpu_us_per_delivery = 1.0;
            for (run, made) in samples.iter_mut().zip(delivered) {
                run.seen.delivered = made;
            }
            Report::new(&hot, &systems, &samples).failures.len()
        };
        assert_eq!([[10, 10, 9], [10, 9, 9], [9, 10, 10]].map(count), [0, 2, 1]);
    }

    #[test]
    fn a_message_waits_for_at_most_one_tick_and_for_none_after_a_quiet_second() {
        let hot = |adjust| failures(1_000, 50, 1.0, 1.0, adjust);
        assert_eq!(
            hot(|seen| (seen.held_max_ms, seen.held_after_quiet_ms) = (110.0, Some(3.0))),
            ""
        );
        assert!(hot(|seen| seen.held_max_ms = 190.0).contains("one tick"));
        assert!(hot(|seen| seen.held_after_quiet_ms = Some(60.0)).contains("quiet second"));
    }

    #[test]
    fn at_20_messages_per_second_the_documented_ratios_must_hold() {
        assert_eq!(failures(1_000, 20, 18.9, 30.0, |_| ()), "");
        assert!(failures(1_000, 20, 19.0, 30.0, |_| ()).contains("documented 0.79"));
        assert_eq!(failures(500, 20, 21.0, 30.0, |_| ()), "");
    }

    #[test]
    fn a_run_that_falls_behind_its_rate_fails() {
        assert!(failures(10, 1, 1.0, 1.0, |seen| seen.sent_s = 1.1).contains("to publish"));
    }

    #[test]
    fn bytes_and_frames_are_reported_per_entry() {
        let mut ours = sample(Kind::Throng, 1.0, 1.0);
        (ours.seen.frames, ours.seen.frame_bytes) = (2, 3_000);
        let batching = Batching::of(&[ours, sample(Kind::Quinn, 1.0, 1.0)]).unwrap();
        assert_eq!(
            (batching.entries_per_frame, batching.bytes_per_entry),
            (5.0, 300.0)
        );
    }
}
