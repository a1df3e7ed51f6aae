//! The known edges and their measured latencies.
//!
//! Decides which edges join a handshake race and when each starts; `race` runs it.

use std::collections::HashMap;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use throng_protocol::sort::sort_by;

use super::fallback::QUIC_HEAD_START;
use crate::address::Transport;

/// The maximum number of edges picked for a race: each handshake is load for its edge. [`Edges::others`] can add the current edge to them.
const RACE_SIZE_MAX: usize = 8;
/// The number of edges that a reconnecting client dials without staggering, see [`stagger`].
const UNSTAGGERED: usize = 3;
/// The stagger between the further edges: long enough for an edge on another continent to respond.
const STAGGER: Duration = Duration::from_millis(250);
/// The maximum random delay before a handshake, which can give another edge a head start. It is larger than the latency differences
/// within a region, so clients spread over a region's edges, but smaller than those between continents.
pub(super) const HEAD_START: Duration = Duration::from_millis(20);
/// The extra delay per position in the list of edges. It favours earlier edges so slightly that the last of eight still gets clients.
const POSITION_DELAY: Duration = Duration::from_micros(250);
/// The maximum delay of a distant edge in favour of a nearer one, which may be down.
const DISTANCE_DELAY_MAX: Duration = Duration::from_millis(250);
/// A handshake this slow probably included a retransmission (QUIC's first is after 1 s), so it is no latency sample.
const RETRANSMIT_THRESHOLD: Duration = Duration::from_millis(900);
/// The maximum delay of the client's previous edge in favour of the others.
const PREVIOUS_DELAY_MAX: Duration = Duration::from_secs(2);
/// The delay before a silent edge is redialled, in case it has restarted. An edge that is merely busy has responded on the old link
/// by then, and is spared the handshake.
const REDIAL_DELAY: Duration = Duration::from_secs(1);
/// The maximum number of edge addresses taken from one notice.
const ALTERNATIVES_MAX: usize = 16;

/// An edge in a race, with the delay before it is dialled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) address: String,
    pub(super) delay: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Edges {
    configured: Vec<String>,
    /// The alternatives from the last `Drain` or `Service` notice.
    alternatives: Vec<String>,
    /// The last [`ALTERNATIVES_MAX`] named edges that refused the app. Later notices cannot name them again.
    excluded: Vec<String>,
    /// The current or most recent edge; empty before the first connection.
    current: String,
    /// The duration of the last handshake with each edge.
    durations: HashMap<String, Duration>,
}

impl Edges {
    pub(super) fn new(configured: Vec<String>) -> Self {
        Self {
            configured,
            ..Self::default()
        }
    }

    /// Replaces the alternatives with those of a notice. Only the application may name a URL, which can be unencrypted.
    pub(super) fn set_alternatives(&mut self, edges: Vec<String>) {
        self.alternatives = edges
            .into_iter()
            .filter(|edge| Transport::for_address(edge) == Transport::Quic && !self.excluded.contains(edge))
            .take(ALTERNATIVES_MAX)
            .collect();
    }

    /// Excludes the current edge from further attempts. Returns false, and keeps it, if the application has configured it.
    pub(super) fn exclude_current(&mut self) -> bool {
        if self.configured.contains(&self.current) {
            return false;
        }
        self.alternatives.retain(|edge| *edge != self.current);
        self.excluded.insert(0, self.current.clone());
        self.excluded.truncate(ALTERNATIVES_MAX);
        true
    }

    pub(super) fn current(&self) -> String {
        self.current.clone()
    }

    pub(super) fn switch_to(&mut self, edge: &str) {
        edge.clone_into(&mut self.current);
    }

    /// Discards the latency of the edge that the client must leave. It won its race, but its sample may be inflated by a reconnect storm.
    /// As an unmeasured edge, it is probed again later.
    pub(super) fn clear_current_latency(&mut self) {
        self.durations.remove(&self.current);
    }

    /// Records handshake durations, and forgets those of edges that are no longer known.
    pub(super) fn record_handshakes(&mut self, durations: Vec<(String, Duration)>) {
        self.durations.extend(durations);
        let alternatives = &self.alternatives;
        let configured = &self.configured;
        let current = &self.current;
        self.durations
            .retain(|edge, _| edge == current || alternatives.contains(edge) || configured.contains(edge));
    }

    /// An edge's latency, if there is a valid sample.
    fn latency(&self, edge: &str) -> Option<Duration> {
        self.durations
            .get(edge)
            .copied()
            .filter(|elapsed| *elapsed < RETRANSMIT_THRESHOLD)
    }

    /// Whether any address of a transport is known.
    pub(super) fn has(&self, transport: Transport) -> bool {
        !self.all(transport).is_empty()
    }

    /// The number of configured QUIC addresses or, without any, of URLs.
    pub(super) fn primary_count(&self) -> usize {
        let quic = self
            .configured
            .iter()
            .filter(|edge| Transport::for_address(edge) == Transport::Quic);
        Some(quic.count())
            .filter(|count| *count > 0)
            .unwrap_or(self.configured.len())
    }

    /// The WebSocket candidates. The current or previous edge is included only with `retry_current`, and comes last.
    pub(super) fn web_sockets(&self, retry_current: bool, random: &mut StdRng) -> Vec<Candidate> {
        let mut urls = self.all(Transport::WebSocket);
        urls.retain(|url| retry_current || *url != self.current);
        let mut candidates = self.schedule(urls, random);
        for candidate in candidates
            .iter_mut()
            .filter(|candidate| candidate.address == self.current)
        {
            candidate.delay += STAGGER;
        }
        stagger(candidates)
    }

    fn all(&self, transport: Transport) -> Vec<&str> {
        let mut all: Vec<&str> = Vec::new();
        for edge in self.alternatives.iter().chain(&self.configured) {
            if Transport::for_address(edge) == transport && !all.contains(&edge.as_str()) {
                all.push(edge);
            }
        }
        all
    }

    /// The QUIC candidates for a client without a link. The delay of its previous edge grows with the consecutive `failures`, so that the
    /// client escapes an edge that accepts connections and then drops them.
    pub(super) fn initial_candidates(&self, failures: u32, random: &mut StdRng) -> Vec<Candidate> {
        let previous_delay = HEAD_START
            .saturating_mul(1 << (2 * failures.min(5)))
            .min(PREVIOUS_DELAY_MAX);
        let mut candidates = self.schedule(self.all(Transport::Quic), random);
        for candidate in &mut candidates {
            if candidate.address == self.current {
                candidate.delay += previous_delay;
            }
        }
        if self.current.is_empty() {
            normalize_delays(candidates)
        } else {
            stagger(candidates)
        }
    }

    /// The QUIC candidates other than the current edge. `retry_current` adds that one with a delay, in case it has restarted.
    pub(super) fn others(&self, retry_current: bool, random: &mut StdRng) -> Vec<Candidate> {
        let mut others = self.all(Transport::Quic);
        others.retain(|edge| *edge != self.current);
        let mut candidates = stagger(self.schedule(others, random));
        if retry_current && Transport::for_address(&self.current) == Transport::Quic {
            candidates.push(Candidate {
                address: self.current.clone(),
                delay: REDIAL_DELAY,
            });
        }
        candidates
    }

    /// The candidate of each transport whose turn it is in a round-robin, and the number of the round. The second starts a little later.
    pub(super) fn round_robin(&self, transports: &[Transport], number: usize) -> (Vec<Candidate>, usize) {
        let mut candidates = Vec::new();
        let mut round = number;
        let mut after = Duration::ZERO;
        for transport in transports {
            let all = self.all(*transport);
            let Some(index) = number.checked_rem(all.len()) else {
                continue;
            };
            let address = all[index].to_owned();
            candidates.push(Candidate {
                address,
                delay: after,
            });
            round = round.min(number / all.len());
            after = QUIC_HEAD_START;
        }
        (candidates, round)
    }

    /// The candidates that may be clearly faster than the current edge: measured as nearer, or unmeasured.
    pub(super) fn nearer(&self, random: &mut StdRng) -> Vec<Candidate> {
        let nearer = self
            .all(Transport::Quic)
            .into_iter()
            .filter(|edge| self.may_be_nearer(edge));
        normalize_delays(self.schedule(nearer.collect(), random))
    }

    /// Whether [`Self::nearer`] has any candidate.
    pub(super) fn has_nearer(&self) -> bool {
        self.all(Transport::Quic)
            .into_iter()
            .any(|edge| self.may_be_nearer(edge))
    }

    fn may_be_nearer(&self, edge: &str) -> bool {
        let threshold = self.switch_threshold();
        edge != self.current && self.latency(edge).unwrap_or_default() < threshold
    }

    /// The latency below which an edge is clearly faster than the current one: the current one's minus [`HEAD_START`], but at least zero.
    /// An unmeasured current edge counts as [`RETRANSMIT_THRESHOLD`].
    fn switch_threshold(&self) -> Duration {
        let current = self
            .durations
            .get(&self.current)
            .copied()
            .unwrap_or(RETRANSMIT_THRESHOLD);
        current.saturating_sub(HEAD_START)
    }

    /// Picks at most [`RACE_SIZE_MAX`] edges, and delays each by jitter, list position and known latency.
    fn schedule(&self, mut edges: Vec<&str>, random: &mut StdRng) -> Vec<Candidate> {
        if edges.len() > RACE_SIZE_MAX {
            edges = self.sample(edges, random);
        }
        let nearest = edges.iter().filter_map(|edge| self.latency(edge)).min();
        let extra = |edge: &str| match (self.latency(edge), nearest) {
            (Some(elapsed), Some(nearest)) => (elapsed - nearest).min(DISTANCE_DELAY_MAX),
            _ => Duration::ZERO,
        };
        let candidates = edges.into_iter().zip(0..).map(|(edge, rank)| Candidate {
            address: edge.to_owned(),
            delay: HEAD_START.mul_f64(random.random()) + POSITION_DELAY * rank + extra(edge),
        });
        candidates.collect()
    }

    /// Fills up to half of a race with the nearest measured edges, then prefers random unmeasured ones, so that all are tried eventually.
    fn sample<'a>(&self, mut edges: Vec<&'a str>, random: &mut StdRng) -> Vec<&'a str> {
        edges.shuffle(random);
        let is_measured = |edge: &&str| self.latency(edge).is_some();
        let (mut measured, others): (Vec<&str>, Vec<&str>) = edges.into_iter().partition(is_measured);
        sort_by(&mut measured, |one, other| {
            self.latency(one).cmp(&self.latency(other))
        });
        let rest = measured.split_off(measured.len().min(RACE_SIZE_MAX / 2));
        let ordered = measured.into_iter().chain(others).chain(rest);
        ordered.take(RACE_SIZE_MAX).collect()
    }
}

/// Staggers all but the first [`UNSTAGGERED`] candidates. All clients of an edge reconnect at once when it crashes or loses the core, and
/// the other edges must not each get a handshake from every one of them.
fn stagger(mut candidates: Vec<Candidate>) -> Vec<Candidate> {
    sort_by(&mut candidates, |one, other| one.delay.cmp(&other.delay));
    for (candidate, index) in candidates.iter_mut().skip(UNSTAGGERED).zip(1..) {
        candidate.delay += STAGGER * index;
    }
    normalize_delays(candidates)
}

/// Shifts the delays so that the earliest is zero.
fn normalize_delays(mut candidates: Vec<Candidate>) -> Vec<Candidate> {
    let first = candidates.iter().map(|candidate| candidate.delay).min();
    for candidate in &mut candidates {
        candidate.delay -= first.unwrap_or_default();
    }
    candidates
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn edges(names: &[&str]) -> Edges {
        Edges::new(names.iter().map(ToString::to_string).collect())
    }

    fn handshake_time(edge: &str, ms: u32) -> (String, Duration) {
        (edge.to_owned(), MS * ms)
    }

    /// Counts the races that each edge wins, over `clients` seeds.
    fn winners(edges: &Edges, latencies: &[(&str, u32)], clients: u64) -> Vec<usize> {
        let mut wins = vec![0; latencies.len()];
        for seed in 0..clients {
            let candidates = edges.initial_candidates(0, &mut StdRng::seed_from_u64(seed));
            let response = |candidate: &&Candidate| {
                let latency = latencies.iter().find(|(edge, _)| *edge == candidate.address);
                candidate.delay + MS * latency.unwrap().1
            };
            let first = candidates.iter().min_by_key(response).unwrap();
            let rank = latencies.iter().position(|(edge, _)| *edge == first.address);
            wins[rank.unwrap()] += 1;
        }
        wins
    }

    #[test]
    fn latency_decides_between_continents_and_jitter_within_a_region() {
        let three = [("asia", 250), ("here", 1), ("america", 80)];
        assert_eq!(
            winners(&edges(&["asia", "here", "america"]), &three, 1_000),
            [0, 1_000, 0]
        );
        let region = ["a", "b", "c", "d", "e", "f", "g", "h"];
        let near: Vec<_> = region.iter().map(|edge| (*edge, 1)).collect();
        let wins = winners(&edges(&region), &near, 8_000);
        assert!(wins.iter().all(|wins| (500..1_700).contains(wins)), "{wins:?}");
        let wins = winners(&edges(&["a", "b"]), &[("a", 1), ("b", 1)], 1_000);
        assert!(wins.iter().all(|wins| (430..570).contains(wins)), "{wins:?}");
    }

    #[test]
    fn a_race_has_at_most_eight_edges_and_every_edge_is_tried_eventually() {
        let names: Vec<String> = (0..40).map(|n| format!("edge-{n}")).collect();
        let mut edges = Edges::new(names.clone());
        edges.record_handshakes(vec![handshake_time("edge-7", 3), handshake_time("edge-8", 90)]);
        let mut random = StdRng::seed_from_u64(1);
        let mut requested = std::collections::BTreeSet::new();
        for _ in 0..60 {
            let candidates = edges.initial_candidates(0, &mut random);
            assert_eq!(candidates.len(), RACE_SIZE_MAX);
            assert!(candidates.iter().any(|candidate| candidate.address == "edge-7"));
            requested.extend(candidates.into_iter().map(|candidate| candidate.address));
        }
        assert_eq!(requested.len(), names.len());
    }

    #[test]
    fn the_clients_of_a_failed_edge_stagger_their_handshakes() {
        let mut edges = edges(&["a", "b", "c", "d", "e", "f", "g", "h"]);
        edges.switch_to("a");
        for seed in 0..100 {
            let mut random = StdRng::seed_from_u64(seed);
            for candidates in [
                edges.others(false, &mut random),
                edges.initial_candidates(0, &mut random),
            ] {
                let times = || candidates.iter().map(|candidate| candidate.delay);
                assert_eq!(times().filter(|after| *after < STAGGER).count(), UNSTAGGERED);
                assert!(times().all(|after| after < STAGGER * 6), "the first may be gone");
            }
        }
    }

    #[test]
    fn probing_continues_while_an_edge_is_faster_or_unmeasured() {
        let mut edges = edges(&["near", "far"]);
        edges.switch_to("far");
        edges.record_handshakes(vec![handshake_time("far", 80)]);
        assert!(edges.has_nearer(), "`near` was never reached");
        edges.record_handshakes(vec![handshake_time("near", 70)]);
        assert!(!edges.has_nearer(), "not worth a move");
        // A handshake with a retransmission is no latency sample.
        edges.record_handshakes(vec![handshake_time("near", 1_050)]);
        assert!(edges.has_nearer());
        edges.record_handshakes(vec![handshake_time("near", 3)]);
        assert_eq!(edges.nearer(&mut StdRng::seed_from_u64(1))[0].address, "near");
        // No edge can be clearly faster than one at 3 ms, not even an unmeasured one.
        edges.switch_to("near");
        edges.set_alternatives(vec!["new".to_owned(), "ws://localhost/".to_owned()]);
        assert!(!edges.has_nearer() && !edges.has(Transport::WebSocket));
    }

    #[test]
    fn an_edge_that_keeps_dropping_its_client_is_dialled_later_each_time() {
        let mut edges = edges(&["near", "far"]);
        edges.record_handshakes(vec![handshake_time("near", 3), handshake_time("far", 150)]);
        edges.switch_to("near");
        let first = |failures| {
            let candidates = edges.initial_candidates(failures, &mut StdRng::seed_from_u64(1));
            let first = candidates.into_iter().min_by_key(|candidate| candidate.delay);
            first.unwrap().address
        };
        assert_eq!((first(0), first(3)), ("near".to_owned(), "far".to_owned()));
    }
}
