//! The CPU cost model: a weighted least-squares fit to measurements, and its projection to millions of clients.

use std::fmt;
use std::ops::Range;

use serde::Serialize;
use throng_transport::settings::{CLIENT_ACK_DATAGRAMS, CLIENT_ACK_DELAY};

/// The maximum number of connections per edge: the default of a gateway's `connections_max`.
pub const EDGE_CONNECTIONS: u32 = 100_000;

/// The projected message rates of the one channel that all clients subscribe to, below the rate at which it coalesces.
const RATES: [f64; 3] = [0.1, 1.0, 10.0];
/// The UDP payload of an entry in a feed, less its body, as `throng-bench feeds` measures it.
const ENTRY_OVERHEAD: f64 = 101.0;
/// Edges that one core node can feed (`FEED_LANES_MAX`).
const FEEDS_OF_A_NODE: f64 = 1_024.0;

/// A load, in rates per second.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Load {
    /// Messages sent per second.
    pub messages: f64,
    pub subscribers: f64,
    /// Messages per second that each subscriber receives.
    pub each: f64,
    /// The achieved rate relative to the nominal one.
    pub pace: f64,
}

impl Load {
    pub fn deliveries(&self) -> f64 {
        self.subscribers * self.each * self.pace
    }

    /// QUIC ACK datagrams per second. One ACK covers the deliveries within the ack delay that an edge requests, up to
    /// `CLIENT_ACK_DATAGRAMS` of them.
    pub fn acknowledgements(&self) -> f64 {
        let Range { start, end } = CLIENT_ACK_DELAY;
        let delay_s = (start + end).as_secs_f64() / 2.0;
        let at_once = (1.0 + (self.each * delay_s).floor()).min(f64::from(CLIENT_ACK_DATAGRAMS));
        self.deliveries() / at_once
    }

    /// The regressors: the values that the model multiplies by its coefficients.
    fn regressors(&self) -> [f64; COEFFICIENTS] {
        [
            1.0,
            self.messages * self.pace,
            self.deliveries(),
            self.acknowledgements(),
        ]
    }
}

/// The number of the model's coefficients.
const COEFFICIENTS: usize = 4;

/// The fitted model: busy cores = `idle_cpus` + `us_per_message` × messages/s + `us_per_delivery` × deliveries/s + `us_per_acknowledgement`
/// × acknowledgements/s.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Model {
    /// The cores that three idle core nodes and an idle edge use.
    pub idle_cpus: f64,
    /// CPU time per message, independent of its audience.
    pub us_per_message: f64,
    /// CPU time per delivery.
    pub us_per_delivery: f64,
    /// CPU time per QUIC ACK from a client.
    pub us_per_acknowledgement: f64,
}

impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "cores = {:.3} + {:.0} µs × messages/s + {:.2} µs × deliveries/s + {:.2} µs × acknowledgements/s",
            self.idle_cpus, self.us_per_message, self.us_per_delivery, self.us_per_acknowledgement
        )
    }
}

impl Model {
    /// Minimizes the squared relative error. Returns `None` if the loads do not determine all coefficients.
    pub fn fit(measured: &[(Load, f64)]) -> Option<Self> {
        let (mut normal, mut right) = ([[0.0; COEFFICIENTS]; COEFFICIENTS], [0.0; COEFFICIENTS]);
        for (load, cpus) in measured {
            let row = load.regressors().map(|value| value / cpus);
            for ((line, sum), one) in normal.iter_mut().zip(&mut right).zip(row) {
                for (cell, other) in line.iter_mut().zip(row) {
                    *cell += one * other;
                }
                *sum += one;
            }
        }
        let [idle_cpus, message, delivery, acknowledgement] = solve(normal, right)?;
        Some(Self {
            idle_cpus,
            us_per_message: message * 1e6,
            us_per_delivery: delivery * 1e6,
            us_per_acknowledgement: acknowledgement * 1e6,
        })
    }

    /// The predicted number of busy cores.
    pub fn cpus(&self, load: &Load) -> f64 {
        let [idle, messages, deliveries, acknowledgements] = load.regressors();
        let busy_us = self.us_per_message * messages
            + self.us_per_delivery * deliveries
            + self.us_per_acknowledgement * acknowledgements;
        self.idle_cpus * idle + busy_us / 1e6
    }
}

/// Gauss-Jordan elimination with partial pivoting. Returns `None` if the system is singular.
fn solve(
    mut lines: [[f64; COEFFICIENTS]; COEFFICIENTS],
    mut right: [f64; COEFFICIENTS],
) -> Option<[f64; COEFFICIENTS]> {
    for step in 0..COEFFICIENTS {
        let size = |line: &usize| lines[*line][step].abs();
        let best = (step..COEFFICIENTS).max_by(|one, other| size(one).total_cmp(&size(other)))?;
        // A pivot that is tiny relative to its column is only rounding error, so the system counts as singular.
        let most = lines.iter().map(|line| line[step].abs()).fold(0.0, f64::max);
        if lines[best][step].abs() <= 1e-12 * most.max(1e-12) {
            return None;
        }
        lines.swap(step, best);
        right.swap(step, best);
        let (pivot, value) = (lines[step], right[step]);
        for other in (0..COEFFICIENTS).filter(|other| *other != step) {
            let factor = lines[other][step] / pivot[step];
            for (cell, from) in lines[other].iter_mut().zip(pivot) {
                *cell -= factor * from;
            }
            right[other] -= factor * value;
        }
    }
    let values = std::array::from_fn(|line| right[line] / lines[line][line]);
    values
        .iter()
        .all(|value: &f64| value.is_finite())
        .then_some(values)
}

/// The projected resources for the online members of one group.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Projection {
    pub messages_per_s: f64,
    pub edges: f64,
    pub edge_cpus: f64,
    /// The growth of the resident memory of all server processes together, in GiB.
    pub gib: f64,
    /// Bytes per second that the channel's leader sends to edges.
    pub core_egress_bytes_per_s: f64,
    /// Hops from the leader to an edge: 1 while a node feeds every edge itself.
    pub relay_depth: f64,
}

impl Projection {
    pub fn table(model: &Model, online: f64, bytes_per_connection: f64, body: f64) -> Vec<Self> {
        let edges = (online / f64::from(EDGE_CONNECTIONS)).ceil();
        let of_rate = |&each: &f64| {
            let load = Load {
                messages: each,
                subscribers: online,
                each,
                pace: 1.0,
            };
            Self {
                messages_per_s: each,
                edges,
                edge_cpus: (model.us_per_delivery * load.deliveries()
                    + model.us_per_acknowledgement * load.acknowledgements())
                    / 1e6,
                gib: online * bytes_per_connection / f64::from(1 << 30),
                core_egress_bytes_per_s: edges * each * (body + ENTRY_OVERHEAD),
                relay_depth: (edges.ln() / FEEDS_OF_A_NODE.ln()).ceil().max(1.0),
            }
        };
        RATES.iter().map(of_rate).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(messages: f64, subscribers: f64) -> Load {
        Load {
            messages,
            subscribers,
            each: messages,
            pace: 1.0,
        }
    }

    const MODEL: Model = Model {
        idle_cpus: 0.05,
        us_per_message: 900.0,
        us_per_delivery: 12.0,
        us_per_acknowledgement: 8.0,
    };

    #[test]
    fn the_fit_recovers_the_coefficients_of_exact_measurements() {
        let loads = [
            load(20.0, 200.0),
            load(5.0, 1_000.0),
            load(20.0, 1_000.0),
            load(0.5, 8_000.0),
            load(1.0, 20_000.0),
        ];
        let measured: Vec<_> = loads.iter().map(|load| (*load, MODEL.cpus(load))).collect();
        let found = Model::fit(&measured).unwrap();
        assert!((found.idle_cpus - MODEL.idle_cpus).abs() < 1e-6, "{found:?}");
        assert!(
            (found.us_per_message - MODEL.us_per_message).abs() < 1e-1,
            "{found:?}"
        );
        assert!(
            (found.us_per_delivery - MODEL.us_per_delivery).abs() < 1e-3,
            "{found:?}"
        );
        assert!(
            (found.us_per_acknowledgement - MODEL.us_per_acknowledgement).abs() < 1e-3,
            "{found:?}"
        );
    }

    #[test]
    fn identical_loads_cannot_be_fitted() {
        let same = (load(20.0, 200.0), 0.5);
        assert_eq!(Model::fit(&[same, same, same, same]), None);
        assert_eq!(Model::fit(&[]), None);
    }

    #[test]
    fn a_longer_run_scales_the_rates_down() {
        let slow = Load {
            pace: 0.5,
            ..load(20.0, 1_000.0)
        };
        assert!((slow.deliveries() - 10_000.0).abs() < f64::EPSILON);
        assert!((slow.acknowledgements() - 10_000.0 / 3.0).abs() < 1e-9);
        let expected = MODEL.idle_cpus + (MODEL.cpus(&load(20.0, 1_000.0)) - MODEL.idle_cpus) / 2.0;
        assert!((MODEL.cpus(&slow) - expected).abs() < 1e-12);
    }

    #[test]
    fn higher_rates_put_more_deliveries_into_one_ack() {
        for (rate, at_once) in [(0.5, 1.0), (5.0, 1.0), (10.0, 2.0), (20.0, 3.0), (100.0, 4.0)] {
            let found = load(rate, 1_000.0).acknowledgements();
            assert!((found - 1_000.0 * rate / at_once).abs() < 1e-9, "{rate}: {found}");
        }
    }

    #[test]
    fn one_million_need_ten_edges() {
        let one = &Projection::table(&MODEL, 1e6, 24_576.0, 256.0)[1];
        assert_eq!(
            [one.edges, one.edge_cpus, one.gib].map(|value| format!("{value:.0}")),
            ["10", "20", "23"]
        );
    }

    #[test]
    fn ten_million_need_a_hundred_edges_and_no_relays() {
        let table = Projection::table(&MODEL, 1e7, 24_576.0, 256.0);
        let one = &table[1];
        assert!((one.edges - 100.0).abs() < f64::EPSILON && (one.relay_depth - 1.0).abs() < f64::EPSILON);
        assert!((one.edge_cpus - 200.0).abs() < 1e-6, "{one:?}");
        assert!((one.core_egress_bytes_per_s - 35_700.0).abs() < 1e-6, "{one:?}");
    }
}
