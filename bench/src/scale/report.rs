//! The results of `scale`, and its thresholds.

use std::fmt::{self, Display};

use serde::Serialize;

/// The cost of a message to all nodes together, as a multiple of that in the smallest cluster.
const COST_RATIO_MAX: f64 = 1.3;

/// The busiest node's share in the largest cluster, as a multiple of perfect scaling: 0.45 instead of 1/3 from three nodes to nine.
const SHARE_SLACK: f64 = 1.35;

/// One figure per resource.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Cost {
    pub cpu_us: f64,
    /// UDP payload to other core nodes and to the edge.
    pub sent_bytes: f64,
    /// Bytes written to files.
    pub written_bytes: f64,
}

/// The result of one cluster. Costs per message exclude the idle cost.
#[derive(Debug, Serialize)]
pub struct Point {
    core_nodes: usize,
    pub messages_per_shard_and_s: f64,
    per_message: Cost,
    /// The largest share of `per_message` that one node has.
    busiest_share: Cost,
    idle_per_node_and_s: Cost,
    /// Each node's part of `per_message`.
    nodes: Vec<Cost>,
}

#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub points: Vec<Point>,
    /// The highest `per_message` of the larger clusters over that of the smallest.
    cost_ratio: Cost,
    /// `busiest_share` of the largest cluster over that of the smallest.
    share_ratio: Cost,
    pub missed: Vec<String>,
}

impl Cost {
    pub fn zip(self, other: Self, combine: impl Fn(f64, f64) -> f64) -> Self {
        Self {
            cpu_us: combine(self.cpu_us, other.cpu_us),
            sent_bytes: combine(self.sent_bytes, other.sent_bytes),
            written_bytes: combine(self.written_bytes, other.written_bytes),
        }
    }

    pub fn map(self, change: impl Fn(f64) -> f64) -> Self {
        self.zip(self, |value, _| change(value))
    }

    pub fn sum(costs: &[Self]) -> Self {
        costs
            .iter()
            .fold(Self::default(), |sum, cost| sum.zip(*cost, |a, b| a + b))
    }

    fn highest(costs: impl Iterator<Item = Self>) -> Self {
        costs.fold(Self::default(), |highest, cost| highest.zip(cost, f64::max))
    }

    fn over(self, other: Self) -> Self {
        self.zip(other, |a, b| a / b)
    }

    /// The ratios above a limit. One that is not positive is a broken measurement, and fails too.
    fn above(self, limit: f64, subject: &str) -> Vec<String> {
        let ratios = [
            ("CPU time", self.cpu_us),
            ("bytes sent", self.sent_bytes),
            ("bytes written", self.written_bytes),
        ];
        let missed = ratios
            .into_iter()
            .filter(|(_, ratio)| !(f64::MIN_POSITIVE..=limit).contains(ratio));
        missed
            .map(|(name, ratio)| {
                format!("{name}: {subject} is {ratio:.2} times the baseline, of at most {limit:.2}")
            })
            .collect()
    }
}

impl Point {
    pub fn new(nodes: Vec<Cost>, idle_per_node_and_s: Cost, messages_per_shard_and_s: f64) -> Self {
        let per_message = Cost::sum(&nodes);
        Self {
            core_nodes: nodes.len(),
            messages_per_shard_and_s,
            per_message,
            busiest_share: Cost::highest(nodes.iter().copied()).over(per_message),
            idle_per_node_and_s,
            nodes,
        }
    }
}

impl Report {
    /// Applies the thresholds to clusters of ascending size.
    pub fn new(points: Vec<Point>) -> Self {
        let [smallest, .., largest] = &points[..] else {
            return Self {
                points,
                ..Self::default()
            };
        };
        let cost_ratio =
            Cost::highest(points[1..].iter().map(|point| point.per_message)).over(smallest.per_message);
        let share_ratio = largest.busiest_share.over(smallest.busiest_share);
        let share_ratio_max = SHARE_SLACK * smallest.core_nodes as f64 / largest.core_nodes as f64;
        let mut missed = cost_ratio.above(COST_RATIO_MAX, "the cost of a message");
        missed.extend(share_ratio.above(share_ratio_max, "the busiest node's share"));
        Self {
            points,
            cost_ratio,
            share_ratio,
            missed,
        }
    }
}

impl Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cost {
            cpu_us,
            sent_bytes,
            written_bytes,
        } = self.per_message;
        write!(
            f,
            "{} nodes: {cpu_us:.0} µs, {sent_bytes:.0} bytes sent and {written_bytes:.0} written per message; \
             the busiest has {:.1} % of the CPU time",
            self.core_nodes,
            self.busiest_share.cpu_us * 100.0
        )
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.points.iter().try_for_each(|point| writeln!(f, "{point}"))?;

        write!(f, "{} thresholds missed", self.missed.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_fails_if_the_cost_grows_or_one_node_keeps_the_work() {
        let point = |nodes: &[f64]| {
            let nodes = nodes.iter().map(|cost| Cost::default().map(|_| *cost));
            Point::new(nodes.collect(), Cost::default(), 20.0)
        };
        let holds = |nine: [f64; 9]| {
            Report::new(vec![point(&[3.0; 3]), point(&nine)])
                .missed
                .is_empty()
        };
        assert!(holds([1.29; 9]));
        assert!(!holds([1.31; 9]));
        assert!(!holds([0.0; 9]));
        assert!(holds([1.4, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0]));
        assert!(!holds([1.5, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0]));
    }
}
