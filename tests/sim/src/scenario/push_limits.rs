//! The limits of push providers across three workers: rate, ramp, `Retry-After`, daily quota, partial failures and invalid tokens.
//!
//! The real engine runs on every core node, on the seed's network. Each management shard has one group, and all have the same members.

use std::sync::Arc;

use anyhow::Result;
use throng_protocol::placement::DataPlane;

use self::app::App;
use self::services::{PushSection, Services};
use self::steps::Script;
use super::kit::{MS, SECOND, Stage, wait};
use super::{Findings, Options, Scenario};
use crate::cluster::CORES;
use crate::net::Us;

mod app;
mod episodes;
mod services;
mod steps;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "push_limits",
    run,
};

/// The longest that one step of the script may take.
const STEP_MAX: Us = 200 * SECOND;

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?
        .with_shards(DataPlane::Management, CORES)
        .with_shards(DataPlane::Message, 1)
        .with_rare_snapshots();
    let services = Arc::new(Services::new(stage.net.clone(), options.seed));
    for core in &mut stage.cores {
        core.guest = Some(Arc::new(PushSection(Arc::clone(&services))));
    }
    let app = Arc::new(stage.set_up(App::create)?);
    let mut script = Script {
        stage: &mut stage,
        app: Arc::clone(&app),
        services,
        findings,
        newest: Vec::new(),
    };
    let played = script.play(options.seed);
    app.conclude(findings, stage.finish(), played)
}
