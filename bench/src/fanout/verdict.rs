//! The thresholds of `throng-bench fanout`. They depend on whether the channel coalesces.

use super::meter::Seen;
use super::report::{Batching, Row, Sample};
use super::scenario::Scenario;
use super::systems::Kind;

/// The share of the offered rate that a load must reach.
pub const RATE_SHARE_MIN: f64 = 0.95;

/// Direct push: our p99 over each peer's.
const P99_RATIO_MAX: f64 = 1.5;

/// Coalescing: our CPU time per delivery over the cheapest peer's.
const CPU_RATIO_MAX: f64 = 0.6;

/// Coalescing: our p99 minus the cheapest peer's.
const P99_EXCESS_MAX_MS: f64 = 150.0;

/// Halfway between one tick of 100 ms and two.
const HELD_MAX_MS: f64 = 150.0;

/// A quarter of a tick.
const HELD_AFTER_QUIET_MAX_MS: f64 = 25.0;

/// Our recorded CPU time over each peer's, for 20 messages/s of 256 bytes to 1,000 subscribers.
const DOCUMENTED_RATIOS: [(Kind, f64); 5] = [
    (Kind::Quinn, 0.72),
    (Kind::QuinnFewAcks, 1.03),
    (Kind::MosquittoQos0, 0.79),
    (Kind::MosquittoQos1, 0.51),
    (Kind::Nats, 0.80),
];

/// Our CPU time over that of NATS, by messages/s of 256 bytes to 1,000 subscribers.
const NATS_RATIOS_MAX: [(u32, f64); 2] = [(20, 0.95), (50, 0.45)];

/// Runs differ by 10 %, on both sides of a ratio.
const SPREAD: f64 = 1.2;

/// The failure of a run that did not make each delivery exactly once.
pub fn of_deliveries(sample: &Sample) -> Option<String> {
    let Seen {
        expected,
        delivered,
        uneven,
        ..
    } = sample.seen;
    (delivered != expected || uneven > 0).then(|| {
        format!(
            "{}, round {}: {delivered} of {expected} deliveries, {uneven} messages not delivered exactly once to each subscriber",
            sample.system, sample.round
        )
    })
}

/// The failure of a run that missed deliveries or its rate.
fn of_run(scenario: &Scenario, sample: &Sample) -> Option<String> {
    let (sent_s, seconds) = (sample.seen.sent_s, scenario.seconds);
    let late = (sent_s * RATE_SHARE_MIN > f64::from(seconds)).then(|| {
        format!(
            "{}, round {}: the load took {sent_s:.1} s to publish, instead of {seconds}",
            sample.system, sample.round
        )
    });
    of_deliveries(sample).or(late)
}

/// The failures of single runs. A hot channel may overload a peer, which is a failure only if no peer keeps up.
pub fn of_runs(scenario: &Scenario, samples: &[Sample], peers: &[&Row]) -> Vec<String> {
    let keeps_up = |peer: &&Row| {
        let mut runs = samples.iter().filter(|sample| sample.system == peer.system);
        runs.all(|sample| of_run(scenario, sample).is_none())
    };
    let only_ours = scenario.coalesces() && peers.iter().any(keeps_up);
    samples
        .iter()
        .filter(|sample| sample.system == Kind::Throng || !only_ours)
        .filter_map(|sample| of_run(scenario, sample))
        .collect()
}

/// The thresholds that throng's medians miss.
pub fn of_medians(scenario: &Scenario, ours: &Row, batching: &Batching, peers: &[&Row]) -> Vec<String> {
    let mut failures = if scenario.coalesces() {
        coalesced(ours, batching, peers)
    } else {
        peers
            .iter()
            .flat_map(|peer| direct(scenario, ours, peer))
            .collect()
    };
    failures.extend(against_nats(scenario, ours, peers));
    failures
}

/// Whether this is the load of the documented results, at `rate` messages/s.
fn is_documented(scenario: &Scenario, rate: u32) -> bool {
    (
        scenario.publishers,
        scenario.subscribers,
        scenario.rate,
        scenario.size,
    ) == (1, 1_000, rate, 256)
}

fn against_nats(scenario: &Scenario, ours: &Row, peers: &[&Row]) -> Option<String> {
    let nats = peers.iter().find(|peer| peer.system == Kind::Nats)?;
    let (_, max) = NATS_RATIOS_MAX
        .iter()
        .find(|(rate, _)| is_documented(scenario, *rate))?;
    let ratio = ours.cpu_us_per_delivery / nats.cpu_us_per_delivery;
    (ratio > *max).then(|| format!("our CPU time is {ratio:.3} of that of nats, over {max}"))
}

fn direct(scenario: &Scenario, ours: &Row, peer: &Row) -> Vec<String> {
    let (system, mut failures) = (peer.system, Vec::new());
    let (our_p99, their_p99) = (ours.delivery_ms.p99, peer.delivery_ms.p99);
    if our_p99 > P99_RATIO_MAX * their_p99 {
        failures.push(format!(
            "the p99 of a delivery is {our_p99:.1} ms, over {P99_RATIO_MAX} times the {their_p99:.1} ms of {system}"
        ));
    }
    let ratio = ours.cpu_us_per_delivery / peer.cpu_us_per_delivery;
    if is_documented(scenario, 20)
        && let Some((_, documented)) = DOCUMENTED_RATIOS.iter().find(|(kind, _)| *kind == system)
        && ratio > documented * SPREAD
    {
        failures.push(format!(
            "our CPU time is {ratio:.2} of that of {system}, over {SPREAD} times the documented {documented}"
        ));
    }
    failures
}

fn coalesced(ours: &Row, batching: &Batching, peers: &[&Row]) -> Vec<String> {
    let mut failures = Vec::new();
    if batching.held_max_ms > HELD_MAX_MS {
        let held = batching.held_max_ms;
        failures.push(format!(
            "a message was held for {held:.0} ms, which is more than one tick"
        ));
    }
    if let Some(held) = batching
        .held_after_quiet_ms
        .filter(|held| *held > HELD_AFTER_QUIET_MAX_MS)
    {
        failures.push(format!(
            "a message after a quiet second was held for {held:.0} ms"
        ));
    }
    let cpu = |row: &Row| row.cpu_us_per_delivery;
    let Some(best) = peers.iter().min_by(|one, other| cpu(one).total_cmp(&cpu(other))) else {
        return failures;
    };
    let system = best.system;
    if cpu(ours) > CPU_RATIO_MAX * cpu(best) {
        failures.push(format!(
            "a delivery costs {:.2} us, over {CPU_RATIO_MAX} times that of {system}, {:.2} us",
            cpu(ours),
            cpu(best)
        ));
    }
    let (our_p99, their_p99) = (ours.delivery_ms.p99, best.delivery_ms.p99);
    if our_p99 > their_p99 + P99_EXCESS_MAX_MS {
        failures.push(format!(
            "the p99 of a delivery is {our_p99:.1} ms, over {P99_EXCESS_MAX_MS} ms above the {their_p99:.1} ms of {system}"
        ));
    }
    failures
}
