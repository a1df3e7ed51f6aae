//! The network's fault model: delay, loss, duplication and partitions.

use std::collections::BTreeSet;

use rand::{Rng, RngExt as _};

use super::{HostId, Us};

const MILLION: u32 = 1_000_000;

/// The current conditions. They are the same for all pairs of hosts, except for cuts and the far region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conditions {
    /// The minimum delay of a packet. The scheduler's windows must not be wider.
    pub delay_min: Us,
    /// The maximum random delay that is added to `delay_min`.
    pub jitter: Us,
    /// The packets per million that get an extra delay, which reorders them.
    pub held_up_ppm: u32,
    /// The maximum of that extra delay.
    pub held_up_max: Us,
    /// The packets per million that are lost.
    pub lost_ppm: u32,
    /// The packets per million that are duplicated.
    pub doubled_ppm: u32,
    /// A region that is far from all other hosts.
    pub far: Option<Far>,
    cuts: BTreeSet<(HostId, HostId)>,
}

/// The hosts of another region. Links within the region have the normal conditions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Far {
    pub hosts: BTreeSet<HostId>,
    /// The minimum delay of packets into or out of the region.
    pub delay: Us,
    /// Their extra jitter.
    pub jitter: Us,
    /// Their extra loss, in parts per million.
    pub lost_ppm: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Lost,
    /// The delay of the packet, and that of its duplicate, if any.
    Arrives(Us, Option<Us>),
}

impl Conditions {
    /// A network without faults: packets take between `delay_min` and twice that.
    pub fn calm(delay_min: Us) -> Self {
        Self {
            delay_min,
            jitter: delay_min,
            held_up_ppm: 0,
            held_up_max: 0,
            lost_ppm: 0,
            doubled_ppm: 0,
            far: None,
            cuts: BTreeSet::new(),
        }
    }

    /// Drops all further packets from `from` to `to`.
    pub fn cut(&mut self, from: HostId, to: HostId) {
        self.cuts.insert((from, to));
    }

    /// Cuts both directions between each host of one side and each other host of the second.
    pub fn separate(&mut self, side: &[HostId], others: &[HostId]) {
        for &one in side {
            for &other in others.iter().filter(|other| **other != one) {
                self.cut(one, other);
                self.cut(other, one);
            }
        }
    }

    /// Removes all cuts.
    pub fn heal(&mut self) {
        self.cuts.clear();
    }

    pub fn is_cut(&self, from: HostId, to: HostId) -> bool {
        self.cuts.contains(&(from, to))
    }

    /// Draws whether a packet is lost, and otherwise its delay.
    pub(super) fn fate(&self, random: &mut impl Rng, from: HostId, to: HostId) -> Fate {
        if self.is_cut(from, to) || one_in(random, self.lost_ppm) {
            return Fate::Lost;
        }
        let far = self.far_way(from, to);
        if one_in(random, far.map_or(0, |far| far.lost_ppm)) {
            return Fate::Lost;
        }
        let delay = self.delay(random, far);
        let doubled = one_in(random, self.doubled_ppm);
        Fate::Arrives(delay, doubled.then(|| self.delay(random, far)))
    }

    /// The far region, if one of two hosts is in it and the other is not.
    fn far_way(&self, from: HostId, to: HostId) -> Option<&Far> {
        let far = self.far.as_ref()?;
        (far.hosts.contains(&from) != far.hosts.contains(&to)).then_some(far)
    }

    /// The minimum delay and the jitter of a path.
    fn span(&self, far: Option<&Far>) -> (Us, Us) {
        match far {
            // The delay must never be shorter than the scheduler's windows, which `delay_min` bounds.
            Some(far) => (far.delay.max(self.delay_min), self.jitter + far.jitter),
            None => (self.delay_min, self.jitter),
        }
    }

    fn delay(&self, random: &mut impl Rng, far: Option<&Far>) -> Us {
        let (least, jitter) = self.span(far);
        let mut delay = least + random.random_range(0..=jitter);
        if one_in(random, self.held_up_ppm) {
            delay += random.random_range(0..=self.held_up_max);
        }
        delay
    }

    /// The retransmission timeout, as in QUIC: a round trip plus the maximum ack delay, with exponential backoff.
    pub(super) fn resend_after(&self, tries: u32, from: HostId, to: HostId) -> Us {
        const ACK_DELAY: Us = 25_000;
        const MAX: Us = 2_000_000;
        let (least, jitter) = self.span(self.far_way(from, to));
        let first = 2 * (least + jitter) + ACK_DELAY;
        (first << tries.min(10)).min(MAX)
    }
}

fn one_in(random: &mut impl Rng, ppm: u32) -> bool {
    ppm > 0 && random.random_range(0..MILLION) < ppm
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng;

    #[test]
    fn only_links_into_or_out_of_the_far_region_are_slow_and_lossy() {
        let [home, away, near] = [HostId(0), HostId(1), HostId(2)];
        let mut conditions = Conditions::calm(5_000);
        let before = conditions.resend_after(0, home, away);
        conditions.far = Some(Far {
            hosts: BTreeSet::from([away, near]),
            delay: 100_000,
            jitter: 20_000,
            lost_ppm: 100_000,
        });
        let mut random = rng::stream(1, "test");
        let mut lost = 0;
        for _ in 0..1_000 {
            match conditions.fate(&mut random, home, away) {
                Fate::Lost => lost += 1,
                Fate::Arrives(after, _) => assert!((100_000..=125_000).contains(&after), "{after}"),
            }
            let within = conditions.fate(&mut random, near, away);
            assert!(
                matches!(within, Fate::Arrives(5_000..=10_000, None)),
                "{within:?}"
            );
        }
        assert!((50..200).contains(&lost), "{lost}");
        assert!(conditions.resend_after(0, away, home) > 200_000);
        assert_eq!(conditions.resend_after(0, away, near), before);
    }
}
