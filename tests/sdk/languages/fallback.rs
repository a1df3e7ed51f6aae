//! The native SDKs on a network that drops UDP.

use crate::scenario::{Network, play};

#[test]
fn the_native_sdks_pass_the_scenario_over_wss() {
    play(Network::DropsUdp, None);
}
