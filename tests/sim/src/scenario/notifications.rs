//! Notification settings, devices and sign-outs under the random faults of a seed.
//!
//! Reads under faults are compared with all values that concurrent, retried and failed writes allow. Afterwards, on a perfect
//! network, the results must be exact and the deadlines of 2 s must hold. The cluster has three session shards, so that a push token,
//! its owner and its next owner can be on different ones.

use std::ops::RangeInclusive;
use std::sync::Arc;

use anyhow::Result;
use futures_util::future::try_join_all;
use rand::RngExt as _;
use rand::rngs::StdRng;
use throng_client::{Client as Sdk, TokenSource};
use throng_protocol::placement::DataPlane;
use tokio::{join, try_join};

use self::devices::Devices;
use self::settings::Settings;
use super::kit::{ANY_EDGE, Env, Stage, wait};
use super::{Findings, Options, Scenario};
use crate::cluster::CORES;
use crate::history::User;
use crate::net::Us;
use crate::run::LATE_US;
use crate::simulation::{SAFETY, WINDOW};
use crate::{rng, token};

mod devices;
mod levels;
mod owners;
mod registers;
mod settings;
mod sign_out;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "notifications",
    run,
};

/// The users who have settings and are never signed out.
const MEMBERS: [User; 3] = [User(1), User(2), User(3)];

/// Without faults, a change reaches live lists and a sign-out ends sessions within this time.
const PROPAGATION: Us = 2_000_000;

/// The longest that a phase without faults may take.
const PHASE_MAX: Us = 40_000_000;

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, PHASE_MAX)?
        .with_shards(DataPlane::Message, 1)
        .with_shards(DataPlane::Session, CORES);
    let (env, (settings, devices)) = (stage.env.clone(), stage.set_up(set_up)?);
    let played = run_phases(&mut stage, settings, devices);
    stage.flush();
    let outcome = stage.finish();
    let unsettled = devices::unsettled_tokens(&outcome.run.logs.dumps)?;
    findings.check(
        unsettled == 0,
        format!("stored tokens without exactly one owner: {unsettled}"),
    );
    env.check_invariants(&outcome, &["replicas"]);
    env.conclude(findings, outcome, played)
}

async fn set_up(env: Env) -> Result<(Settings, Devices)> {
    env.back_end.create_app(&env.app).await;
    let sessions = try_join_all(MEMBERS.map(|user| env.sign_in(user))).await?;
    let members: Vec<(User, Sdk)> = MEMBERS.into_iter().zip(sessions).collect();
    let settings = Settings::set_up(env.clone(), members.clone()).await?;
    Ok((settings, Devices::new(env, members)))
}

fn run_phases(stage: &mut Stage, settings: Settings, devices: Devices) -> Result<()> {
    let (env, faults_end) = (stage.env.clone(), stage.now + SAFETY);
    let under_faults = async move {
        let (of_settings, (), of_sign_outs) = join!(
            settings.under_faults(faults_end),
            devices.under_faults(faults_end),
            sign_out::under_faults(&env, &devices, faults_end),
        );
        of_settings.and(of_sign_outs)?;
        anyhow::Ok((env, settings, devices))
    };
    let (env, settings, devices) = stage.during(under_faults, &Stage::random_faults)??;
    let without_faults = async move {
        wait(LATE_US).await;
        env.back_end.reconnect().await;
        try_join!(settings.without_faults(), async {
            sign_out::without_faults(&env, &devices).await?;
            devices.without_faults().await
        })
    };
    stage.call(without_faults)?.map(drop)
}

impl Env {
    /// The random stream of one client.
    fn random_of(&self, activity: &str, user: User) -> StdRng {
        rng::stream(self.seed, &format!("notifications: {activity} of {user}"))
    }

    /// Pauses between two steps of a client. Returns whether there is time for another one before `end`.
    async fn pace(&self, random: &mut StdRng, pause: RangeInclusive<Us>, end: Us) -> bool {
        wait(random.random_range(pause).min(end.saturating_sub(self.now()))).await;
        self.now() + WINDOW < end
    }

    /// Opens a session whose tokens are older than any sign-out.
    async fn sign_in(&self, user: User) -> Result<Sdk> {
        self.connect_with(user, token::issued_at(user, sign_out::BEFORE_THE_RUN_S))
            .await
    }

    async fn connect_with(&self, user: User, tokens: Arc<dyn TokenSource>) -> Result<Sdk> {
        let mut config = self.client(user, "phone", ANY_EDGE)?;
        config.tokens = tokens;
        Ok(Sdk::connect(config).await?)
    }
}
