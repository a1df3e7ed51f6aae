//! The cluster as one node sees it: the map, membership, peers, heartbeats, leader placement, cluster versions and clock skew.

pub(crate) mod bootstrap;
pub(crate) mod clock_skew;
pub(crate) mod heartbeats;
pub(crate) mod join;
pub(crate) mod levels;
pub(crate) mod map;
pub(crate) mod membership;
pub(crate) mod peers;
pub(crate) mod placement;
pub(crate) mod rtt;
pub(crate) mod traffic;
