//! The known edges and their measured latencies.
//!
//! Decides which edges join a handshake race and when each starts; `race` runs it.

use std::collections::HashMap;
use std::time::Duration;

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use throng_protocol::sort::sort_by;

/// Edges asked at the same time: each handshake is work for its edge.
const TOGETHER_MAX: usize = 8;
/// Edges that a client which had one asks first, see [`few_first`].
const FIRST: usize = 3;
/// How much later than the one before it each further one begins: within this time another continent has answered.
const NEXT_AFTER: Duration = Duration::from_millis(250);
/// The longest head start by chance. Edges of one region answer within a few milliseconds of each other, so chance
/// decides among them and their clients spread; another continent is further away than this.
pub(super) const HEAD_START: Duration = Duration::from_millis(20);
/// What each further place in the list adds: a hint, and little enough for the last of eight to have its clients.
const PLACE: Duration = Duration::from_micros(250);
/// The longest that an edge known to be far waits for a nearer one, which may be gone.
const FAR_MAX: Duration = Duration::from_millis(250);
/// A handshake that took as long had a packet sent again, as QUIC does after a second, and tells no distance.
const REPEATED: Duration = Duration::from_millis(900);
/// The longest that an edge which lost its client or sent it away waits for others.
const LEFT_MAX: Duration = Duration::from_secs(2);
/// When a silent edge is asked for a new link: it may have been started anew. One that is only busy has answered on the old link
/// by then, and gets no more work.
const AGAIN_AFTER: Duration = Duration::from_secs(1);
/// Edges taken from one notice.
const NAMED_MAX: usize = 16;

/// An edge in a race, and how long after the first it begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) address: String,
    pub(super) after: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Edges {
    configured: Vec<String>,
    /// Those that an edge has named last.
    named: Vec<String>,
    /// The last [`NAMED_MAX`] named edges that refused the app. Later notices cannot name them again.
    excluded: Vec<String>,
    /// The one that the client is at, or was at last.
    at: String,
    /// How long the last handshake with each took.
    took: HashMap<String, Duration>,
}

impl Edges {
    pub(super) fn new(configured: Vec<String>) -> Self {
        Self {
            configured,
            ..Self::default()
        }
    }

    /// An edge names others.
    pub(super) fn name(&mut self, edges: Vec<String>) {
        self.named = edges
            .into_iter()
            .filter(|edge| !self.excluded.contains(edge))
            .take(NAMED_MAX)
            .collect();
    }

    /// Excludes the current edge from further attempts. Returns false, and keeps it, if the application has configured it.
    pub(super) fn exclude_current(&mut self) -> bool {
        if self.configured.contains(&self.at) {
            return false;
        }
        self.named.retain(|edge| *edge != self.at);
        self.excluded.insert(0, self.at.clone());
        self.excluded.truncate(NAMED_MAX);
        true
    }

    /// The edge that the client is at.
    pub(super) fn here(&self) -> String {
        self.at.clone()
    }

    /// The client goes to an edge.
    pub(super) fn go_to(&mut self, edge: &str) {
        edge.clone_into(&mut self.at);
    }

    /// The client has to leave its edge. That one was the best there was, however long its handshake took: it may have been busy
    /// with many clients that came at once. So it counts as never reached, and is looked for again.
    pub(super) fn has_to_go(&mut self) {
        self.took.remove(&self.at);
    }

    /// Takes note of handshakes.
    pub(super) fn learn(&mut self, took: Vec<(String, Duration)>) {
        self.took.extend(took);
        let (named, configured, at) = (&self.named, &self.configured, &self.at);
        self.took
            .retain(|edge, _| edge == at || named.contains(edge) || configured.contains(edge));
    }

    /// How far an edge is, where a handshake has told.
    fn distance(&self, edge: &str) -> Option<Duration> {
        self.took.get(edge).copied().filter(|took| *took < REPEATED)
    }

    fn all(&self) -> Vec<&str> {
        let mut all: Vec<&str> = Vec::new();
        for edge in self.named.iter().chain(&self.configured) {
            if !all.contains(&edge.as_str()) {
                all.push(edge);
            }
        }
        all
    }

    /// All edges, for a client without a link. The one that has lost it or sent it away, after so many failures in a row,
    /// begins later: so a client gets away from an edge that takes it and does not keep it.
    pub(super) fn any(&self, failures: u32, random: &mut StdRng) -> Vec<Candidate> {
        let late = HEAD_START
            .saturating_mul(1 << (2 * failures.min(5)))
            .min(LEFT_MAX);
        let mut candidates = self.line_up(self.all(), random);
        for candidate in &mut candidates {
            if candidate.address == self.at {
                candidate.after += late;
            }
        }
        match self.at.is_empty() {
            true => from_now(candidates),
            false => few_first(candidates),
        }
    }

    /// All edges but the one that the client is at. `again` adds that one at the end: it may have been started anew.
    pub(super) fn others(&self, again: bool, random: &mut StdRng) -> Vec<Candidate> {
        let mut others = self.all();
        others.retain(|edge| *edge != self.at);
        let mut candidates = few_first(self.line_up(others, random));
        if again {
            candidates.push(Candidate {
                address: self.at.clone(),
                after: AGAIN_AFTER,
            });
        }
        candidates
    }

    /// Edges that may be clearly quicker than the one that the client is at: nearer, or never reached.
    pub(super) fn nearer(&self, random: &mut StdRng) -> Vec<Candidate> {
        let nearer = self.all().into_iter().filter(|edge| self.may_be_nearer(edge));
        from_now(self.line_up(nearer.collect(), random))
    }

    /// Whether there are any.
    pub(super) fn has_nearer(&self) -> bool {
        self.all().into_iter().any(|edge| self.may_be_nearer(edge))
    }

    fn may_be_nearer(&self, edge: &str) -> bool {
        let worth = self.worth_a_move();
        edge != self.at && self.distance(edge).unwrap_or_default() < worth
    }

    /// An edge whose handshake takes less is clearly quicker than the one that the client is at. None is if that one is near.
    fn worth_a_move(&self) -> Duration {
        let here = self.took.get(&self.at).copied().unwrap_or(REPEATED);
        here.saturating_sub(HEAD_START)
    }

    /// Says when each begins, and leaves out those that are too many.
    fn line_up(&self, mut edges: Vec<&str>, random: &mut StdRng) -> Vec<Candidate> {
        if edges.len() > TOGETHER_MAX {
            edges = self.some_of(edges, random);
        }
        let nearest = edges.iter().filter_map(|edge| self.distance(edge)).min();
        let further = |edge: &str| match (self.distance(edge), nearest) {
            (Some(took), Some(nearest)) => (took - nearest).min(FAR_MAX),
            _ => Duration::ZERO,
        };
        let candidates = edges.into_iter().zip(0..).map(|(edge, place)| Candidate {
            address: edge.to_owned(),
            after: HEAD_START.mul_f64(random.random()) + PLACE * place + further(edge),
        });
        candidates.collect()
    }

    /// The nearest that are known, and as many others by chance: in time all of them are known.
    fn some_of<'a>(&self, mut edges: Vec<&'a str>, random: &mut StdRng) -> Vec<&'a str> {
        edges.shuffle(random);
        let is_known = |edge: &&str| self.distance(edge).is_some();
        let (mut known, others): (Vec<&str>, Vec<&str>) = edges.into_iter().partition(is_known);
        sort_by(&mut known, |one, other| {
            self.distance(one).cmp(&self.distance(other))
        });
        let rest = known.split_off(known.len().min(TOGETHER_MAX / 2));
        let some = known.into_iter().chain(others).chain(rest);
        some.take(TOGETHER_MAX).collect()
    }
}

/// Lets a few begin at once, and the others one after the other. All clients of an edge have to go at the same moment when it
/// dies or loses the core, and each handshake is work for the edge that gets it: the others must not get one of every client.
fn few_first(mut candidates: Vec<Candidate>) -> Vec<Candidate> {
    sort_by(&mut candidates, |one, other| one.after.cmp(&other.after));
    for (candidate, turn) in candidates.iter_mut().skip(FIRST).zip(1..) {
        candidate.after += NEXT_AFTER * turn;
    }
    from_now(candidates)
}

/// Lets the first begin at once.
fn from_now(mut candidates: Vec<Candidate>) -> Vec<Candidate> {
    let first = candidates.iter().map(|candidate| candidate.after).min();
    for candidate in &mut candidates {
        candidate.after -= first.unwrap_or_default();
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

    fn took(edge: &str, ms: u32) -> (String, Duration) {
        (edge.to_owned(), MS * ms)
    }

    /// How often each edge has the earliest answer, of so many clients.
    fn winners(edges: &Edges, distances: &[(&str, u32)], clients: u64) -> Vec<usize> {
        let mut won = vec![0; distances.len()];
        for seed in 0..clients {
            let candidates = edges.any(0, &mut StdRng::seed_from_u64(seed));
            let answer = |candidate: &&Candidate| {
                let distance = distances.iter().find(|(edge, _)| *edge == candidate.address);
                candidate.after + MS * distance.unwrap().1
            };
            let first = candidates.iter().min_by_key(answer).unwrap();
            let place = distances.iter().position(|(edge, _)| *edge == first.address);
            won[place.unwrap()] += 1;
        }
        won
    }

    #[test]
    fn distance_decides_between_continents_and_chance_within_a_region() {
        let three = [("asia", 250), ("here", 1), ("america", 80)];
        assert_eq!(
            winners(&edges(&["asia", "here", "america"]), &three, 1_000),
            [0, 1_000, 0]
        );
        let region = ["a", "b", "c", "d", "e", "f", "g", "h"];
        let near: Vec<_> = region.iter().map(|edge| (*edge, 1)).collect();
        let won = winners(&edges(&region), &near, 8_000);
        assert!(won.iter().all(|won| (500..1_700).contains(won)), "{won:?}");
        let won = winners(&edges(&["a", "b"]), &[("a", 1), ("b", 1)], 1_000);
        assert!(won.iter().all(|won| (430..570).contains(won)), "{won:?}");
    }

    #[test]
    fn of_many_edges_eight_are_asked_at_a_time_and_each_at_some_time() {
        let names: Vec<String> = (0..40).map(|n| format!("edge-{n}")).collect();
        let mut edges = Edges::new(names.clone());
        edges.learn(vec![took("edge-7", 3), took("edge-8", 90)]);
        let mut random = StdRng::seed_from_u64(1);
        let mut asked = std::collections::BTreeSet::new();
        for _ in 0..60 {
            let candidates = edges.any(0, &mut random);
            assert_eq!(candidates.len(), TOGETHER_MAX);
            assert!(candidates.iter().any(|candidate| candidate.address == "edge-7"));
            asked.extend(candidates.into_iter().map(|candidate| candidate.address));
        }
        assert_eq!(asked.len(), names.len());
    }

    #[test]
    fn an_edge_that_dies_does_not_bring_all_its_clients_to_each_of_the_others() {
        let mut edges = edges(&["a", "b", "c", "d", "e", "f", "g", "h"]);
        edges.go_to("a");
        for seed in 0..100 {
            let mut random = StdRng::seed_from_u64(seed);
            for candidates in [edges.others(false, &mut random), edges.any(0, &mut random)] {
                let times = || candidates.iter().map(|candidate| candidate.after);
                assert_eq!(times().filter(|after| *after < NEXT_AFTER).count(), FIRST);
                assert!(
                    times().all(|after| after < NEXT_AFTER * 6),
                    "the first may be gone"
                );
            }
        }
    }

    #[test]
    fn an_edge_is_looked_for_again_while_a_nearer_one_is_known_or_one_was_never_reached() {
        let mut edges = edges(&["near", "far"]);
        edges.go_to("far");
        edges.learn(vec![took("far", 80)]);
        assert!(edges.has_nearer(), "`near` was never reached");
        edges.learn(vec![took("near", 70)]);
        assert!(!edges.has_nearer(), "not worth a move");
        // A packet was lost: that says nothing of the distance.
        edges.learn(vec![took("near", 1_050)]);
        assert!(edges.has_nearer());
        edges.learn(vec![took("near", 3)]);
        assert_eq!(edges.nearer(&mut StdRng::seed_from_u64(1))[0].address, "near");
        // At the nearest nothing could be clearly quicker, whatever else there is.
        edges.go_to("near");
        edges.name(vec!["new".to_owned()]);
        assert!(!edges.has_nearer());
    }

    #[test]
    fn an_edge_that_does_not_keep_its_client_comes_ever_later() {
        let mut edges = edges(&["near", "far"]);
        edges.learn(vec![took("near", 3), took("far", 150)]);
        edges.go_to("near");
        let first = |failures| {
            let candidates = edges.any(failures, &mut StdRng::seed_from_u64(1));
            let first = candidates.into_iter().min_by_key(|candidate| candidate.after);
            first.unwrap().address
        };
        assert_eq!((first(0), first(3)), ("near".to_owned(), "far".to_owned()));
    }
}
