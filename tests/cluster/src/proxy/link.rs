//! The fault model of one direction between two parties. It is pure: the result for a packet depends only on the seed, the packet's
//! ordinal and the current link conditions, and under a rate limit on the arrival times.

use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The buffer of a link with a rate limit, as the time that it takes to empty.
const BUFFER: Duration = Duration::from_millis(100);

/// The link conditions of one direction. The default is a perfect link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Weather {
    /// Drops all packets.
    pub cut: bool,
    /// Drops the datagrams that begin with a short QUIC header, as a firewall that passes only the handshake does.
    pub handshake_only: bool,
    /// The loss rate, in packets per 1,000.
    pub loss: u16,
    /// The duplication rate, in packets per 1,000 that are not lost.
    pub twice: u16,
    /// The minimum delay.
    pub delay: Duration,
    /// The maximum additional delay, which is random and so reorders packets.
    pub jitter: Duration,
}

impl Weather {
    /// A partition.
    pub const CUT: Self = Self {
        cut: true,
        handshake_only: false,
        loss: 0,
        twice: 0,
        delay: Duration::ZERO,
        jitter: Duration::ZERO,
    };
}

/// The link's decision for one packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Lost,
    /// Delivered after this delay.
    Arrives(Duration),
    /// Delivered twice, after these delays.
    Twice(Duration, Duration),
}

/// One direction between two parties.
#[derive(Debug)]
pub struct Link {
    pub weather: Weather,
    random: StdRng,
    /// When the buffer will be empty.
    idle_at: Option<Instant>,
}

impl Link {
    /// A link without faults or delay.
    pub fn new(seed: u64) -> Self {
        Self {
            weather: Weather::default(),
            random: StdRng::seed_from_u64(seed),
            idle_at: None,
        }
    }

    /// Like [`Self::judge`], behind a tail-drop queue. `transmission` is the time for which the packet occupies the link.
    pub(super) fn enqueue(&mut self, now: Instant, transmission: Duration) -> Fate {
        let queued = self.idle_at.unwrap_or(now).saturating_duration_since(now);
        if queued > BUFFER {
            return Fate::Lost;
        }
        let wait = queued + transmission;
        self.idle_at = Some(now + wait);
        match self.judge() {
            Fate::Lost => Fate::Lost,
            Fate::Arrives(after) => Fate::Arrives(wait + after),
            Fate::Twice(one, two) => Fate::Twice(wait + one, wait + two),
        }
    }

    /// Decides on the next packet. Every packet draws the same amount of randomness, so that the result does not depend on the
    /// conditions that earlier packets met.
    pub fn judge(&mut self) -> Fate {
        let dice: [u64; 4] = self.random.random();
        let Weather {
            cut,
            loss,
            twice,
            delay,
            jitter,
            ..
        } = self.weather;
        let per_mille = |die: u64| die % 1_000;
        let after = |die: u64| delay + jitter.mul_f64((die % 1_000) as f64 / 1_000.0);
        if cut || per_mille(dice[0]) < u64::from(loss) {
            Fate::Lost
        } else if per_mille(dice[1]) < u64::from(twice) {
            Fate::Twice(after(dice[2]), after(dice[3]))
        } else {
            Fate::Arrives(after(dice[2]))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUGH: Weather = Weather {
        cut: false,
        handshake_only: false,
        loss: 200,
        twice: 100,
        delay: Duration::from_millis(10),
        jitter: Duration::from_millis(40),
    };

    fn fates(seed: u64, weather: Weather, packets: usize) -> Vec<Fate> {
        let mut link = Link::new(seed);
        link.weather = weather;
        (0..packets).map(|_| link.judge()).collect()
    }

    #[test]
    fn a_rate_limit_queues_packets_until_the_buffer_is_full() {
        let (mut link, now) = (Link::new(1), Instant::now());
        let fates = [now, now, now, now + 5 * BUFFER].map(|at| link.enqueue(at, BUFFER));
        let [first, second] = [BUFFER, 2 * BUFFER].map(Fate::Arrives);
        assert_eq!(fates, [first, second, Fate::Lost, first]);
    }

    #[test]
    fn faults_are_a_function_of_the_seed() {
        assert_eq!(fates(1, ROUGH, 500), fates(1, ROUGH, 500));
        assert_ne!(fates(1, ROUGH, 500), fates(2, ROUGH, 500));
    }

    #[test]
    fn loss_duplication_and_delay_match_the_link_conditions() {
        let fates = fates(3, ROUGH, 10_000);
        let lost = fates.iter().filter(|fate| **fate == Fate::Lost).count();
        let twice = fates
            .iter()
            .filter(|fate| matches!(fate, Fate::Twice(..)))
            .count();
        assert!((1_800..2_200).contains(&lost), "{lost}");
        // 10 % of the 8,000 that are not lost.
        assert!((650..950).contains(&twice), "{twice}");
        let late = |after: &Duration| (ROUGH.delay..ROUGH.delay + ROUGH.jitter).contains(after);
        assert!(fates.iter().all(|fate| match fate {
            Fate::Lost => true,
            Fate::Arrives(after) => late(after),
            Fate::Twice(one, two) => late(one) && late(two),
        }));
    }

    #[test]
    fn a_cut_link_drops_all_packets_and_a_perfect_link_delays_none() {
        assert!(fates(4, Weather::CUT, 100).iter().all(|fate| *fate == Fate::Lost));
        let calm = fates(4, Weather::default(), 100);
        assert!(calm.iter().all(|fate| *fate == Fate::Arrives(Duration::ZERO)));
    }

    #[test]
    fn earlier_link_conditions_do_not_affect_later_packets() {
        let mut link = Link::new(5);
        link.weather = Weather::CUT;
        for _ in 0..50 {
            link.judge();
        }
        link.weather = ROUGH;
        let later: Vec<Fate> = (0..50).map(|_| link.judge()).collect();
        assert_eq!(later, fates(5, ROUGH, 100)[50..]);
    }
}
