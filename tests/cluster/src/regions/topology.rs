//! The simulated topology: the region of each party, and the links between regions.

use std::time::Duration;

use crate::proxy::{Net, Party, Weather};
use crate::system::{CORES, REGIONS_MAX};

/// The number of regions, which are numbered from 1. `Party::Edge(N)` and `Party::Clients(N)` are in region N.
pub const REGIONS: usize = REGIONS_MAX;

/// The region that is far from the core.
pub const FAR: usize = 3;

/// The jitter of the link between region 1 and the far region.
const JITTER_MS: u64 = 30;

/// The loss rate of that link, in packets per 1,000.
const LOSS: u16 = 20;

/// The region of each core node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Topology {
    cores: [usize; CORES],
}

impl Topology {
    /// All core nodes in the first region.
    pub const SINGLE_REGION: Self = Self { cores: [1; CORES] };

    /// A core node in each region.
    pub const SPREAD: Self = Self { cores: [1, 2, 3] };

    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self == Self::SINGLE_REGION {
            true => "core-in-one-region",
            false => "core-in-all-regions",
        }
    }

    fn parties(self) -> impl Iterator<Item = Party> {
        let cores = (1..=CORES).map(Party::Core);
        let others = (1..=REGIONS).flat_map(|id| [Party::Edge(id), Party::Clients(id)]);
        cores.chain(others)
    }

    fn region(self, party: Party) -> usize {
        match party {
            Party::Core(id) => self.cores[id - 1],
            Party::Edge(region) | Party::Clients(region) => region,
        }
    }

    /// Gives every link its normal delay, jitter and loss, which heals any partition.
    pub fn heal(self, net: &Net) {
        self.set(net, |from, to| Some(weather(from, to)));
    }

    /// Partitions a region from all others.
    pub fn cut_off(self, net: &Net, region: usize) {
        self.set(net, |from, to| {
            ((from == region) != (to == region)).then_some(Weather::CUT)
        });
    }

    /// Partitions an edge from the core nodes only.
    pub fn cut_from_core(self, net: &Net, edge: usize) {
        for core in (1..=CORES).map(Party::Core) {
            net.set(core, Party::Edge(edge), Weather::CUT);
            net.set(Party::Edge(edge), core, Weather::CUT);
        }
    }

    /// Sets each link's conditions from the regions of its ends. `None` leaves a link unchanged.
    fn set(self, net: &Net, weather: impl Fn(usize, usize) -> Option<Weather>) {
        for from in self.parties() {
            for to in self.parties().filter(|to| *to != from) {
                if let Some(weather) = weather(self.region(from), self.region(to)) {
                    net.set(from, to, weather);
                }
            }
        }
    }
}

/// The mean round-trip time between two regions.
pub fn round_trip(one: usize, other: usize) -> Duration {
    Duration::from_millis(match (one.min(other), one.max(other)) {
        (1, 2) => 80,
        (1, 3) => 250,
        (2, 3) => 200,
        _ => 0,
    })
}

/// One direction of a lossless link with this round-trip time.
pub fn link(round_trip: Duration) -> Weather {
    Weather {
        delay: round_trip / 2,
        ..Weather::default()
    }
}

fn weather(from: usize, to: usize) -> Weather {
    let link = link(round_trip(from, to));
    if (from.min(to), from.max(to)) != (1, FAR) {
        return link;
    }
    let jitter = Duration::from_millis(JITTER_MS);
    Weather {
        loss: LOSS,
        // Centres the jitter on the nominal delay.
        delay: link.delay - jitter / 2,
        jitter,
        ..link
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mean_delays_of_both_directions_add_up_to_the_round_trip() {
        for (from, to) in [(1, 1), (1, 2), (3, 1), (2, 3)] {
            let (there, back) = (weather(from, to), weather(to, from));
            let takes = |link: Weather| link.delay + link.jitter / 2;
            assert_eq!(takes(there) + takes(back), round_trip(from, to), "{from} to {to}");
        }
        assert_eq!(weather(2, 2), Weather::default());
        assert_eq!((weather(1, 3).loss, weather(2, 3).loss), (LOSS, 0));
    }
}
