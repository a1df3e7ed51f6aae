//! Notification settings, devices and sign-outs under the random faults of a seed.
//!
//! Reads under faults are compared with all values that concurrent, retried and failed writes allow. Afterwards, on a perfect
//! network, the results must be exact and the deadlines of 2 s must hold. The cluster has three session shards, so that a push token,
//! its owner and its next owner can be on different ones.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use rand::Rng as _;
use rand::rngs::StdRng;
use throng_client::{Client as Sdk, TokenSource};
use throng_protocol::cluster::{MetaRequest, Reply, Request, UserRequest};
use throng_protocol::ids::{AppId, DeviceId, UserNumber};
use tokio::time::sleep;
use tokio::{join, try_join};

use self::devices::Devices;
use self::settings::Settings;
use super::tallies::Tallies;
use super::{Findings, Options, Scenario};
use crate::clients::BackEnd;
use crate::cluster::{Core, REQUEST_DEADLINE};
use crate::history::User;
use crate::invariants::replicas;
use crate::net::{Conditions, HostId, Network, Us};
use crate::run::LATE_US;
use crate::simulation::{SAFETY, Simulation, WINDOW};
use crate::summary::Counts;
use crate::{rng, setup, token};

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

/// The environment of all clients, which share one host and so one clock.
struct World {
    net: Network,
    host: HostId,
    seed: u64,
    app: AppId,
    back_end: BackEnd,
    tallies: Mutex<Tallies>,
}

fn run(Options { seed, .. }: Options, findings: &mut Findings) -> Result<()> {
    let mut simulation = Simulation::without_workload(seed, Core::with_session_shards);
    let (host, net) = (simulation.boot()?, simulation.net.clone());
    let set_up = simulation.spawn(set_up(net, host, seed));
    let (world, settings, devices) = simulation
        .wait_for(set_up, PHASE_MAX)
        .context("the setup hangs")??;
    let ran = run_phases(&mut simulation, &world, settings, devices);
    std::mem::take(&mut *world.tallies.lock()).report(findings);
    simulation.flush();
    let outcome = simulation.finish();
    if let Some(reason) = outcome.broken {
        bail!(reason);
    }
    let unsettled = devices::unsettled_tokens(&outcome.run.logs.dumps)?;
    findings.check(
        unsettled == 0,
        format!("stored tokens without exactly one owner: {unsettled}"),
    );
    let Counts {
        crashes,
        partitions,
        leader_changes,
        ..
    } = Counts::of(&outcome.run);
    let equal = (replicas::INVARIANT.check)(&outcome.run).map_err(|violation| violation.text);
    findings.check(
        equal.is_ok(),
        format!("equal replicas after {crashes} crashes, {partitions} partitions and {leader_changes} leader changes: {equal:?}"),
    );
    ran
}

async fn set_up(net: Network, host: HostId, seed: u64) -> Result<(Arc<World>, Settings, Devices)> {
    let world = Arc::new(World {
        back_end: BackEnd::new(&net, host)?,
        app: AppId::new(token::APP)?,
        net,
        host,
        seed,
        tallies: Mutex::default(),
    });
    let (app, keys) = (world.app.clone(), vec![token::key()]);
    world
        .back_end
        .insist(&MetaRequest::PutApp { app, keys }.into())
        .await;
    let sessions = try_join_all(MEMBERS.map(|user| world.sign_in(user))).await?;
    let members: Vec<(User, Sdk)> = MEMBERS.into_iter().zip(sessions).collect();
    let settings = Settings::set_up(Arc::clone(&world), members.clone()).await?;
    let devices = Devices::new(Arc::clone(&world), members);
    Ok((world, settings, devices))
}

fn run_phases(
    simulation: &mut Simulation,
    world: &Arc<World>,
    settings: Settings,
    devices: Devices,
) -> Result<()> {
    let (world, faults_end) = (Arc::clone(world), simulation.now + SAFETY);
    let under_faults = simulation.spawn(async move {
        let (of_settings, (), of_sign_outs) = join!(
            settings.under_faults(faults_end),
            devices.under_faults(faults_end),
            sign_out::under_faults(&world, &devices, faults_end),
        );
        of_settings.and(of_sign_outs)?;
        anyhow::Ok((world, settings, devices))
    });
    simulation.inject_faults(None);
    simulation.net.set(|net| *net = Conditions::calm(WINDOW));
    simulation.converge();
    let recovered = simulation.wait_for(under_faults, PHASE_MAX);
    let (world, settings, devices) = recovered.context("a client hangs after the faults")??;
    let without_faults = simulation.spawn(async move {
        world.wait(LATE_US).await;
        world.back_end.reconnect().await;
        try_join!(settings.without_faults(), async {
            sign_out::without_faults(&world, &devices).await?;
            devices.without_faults().await
        })
    });
    let done = simulation.wait_for(without_faults, PHASE_MAX);
    done.context("a client hangs without faults")?.map(drop)
}

impl World {
    fn now(&self) -> Us {
        self.net.now()
    }

    /// The random stream of one client.
    fn random(&self, activity: &str, user: User) -> StdRng {
        rng::stream(self.seed, &format!("notifications: {activity} of {user}"))
    }

    async fn wait(&self, time: Us) {
        sleep(Duration::from_micros(time)).await;
    }

    /// Pauses between two steps of a client. Returns whether there is time for another one before `end`.
    async fn pace(&self, random: &mut StdRng, pause: RangeInclusive<Us>, end: Us) -> bool {
        self.wait(random.random_range(pause).min(end.saturating_sub(self.now())))
            .await;
        self.now() + WINDOW < end
    }

    /// Counts a check. `seen` describes it if it fails.
    fn check(&self, subject: &'static str, holds: bool, seen: impl FnOnce() -> String) {
        self.tallies.lock().check(subject, self.now(), holds, seen);
    }

    async fn number(&self, user: User) -> Result<UserNumber> {
        let (app, user) = (self.app.clone(), user.id()?);
        match self
            .back_end
            .insist(&Request::User(UserRequest::Number { app, user }))
            .await
        {
            Reply::User(number) => Ok(number),
            other => bail!("expected a user's number, got {other:?}"),
        }
    }

    /// Opens a session whose tokens are older than any sign-out.
    async fn sign_in(&self, user: User) -> Result<Sdk> {
        self.connect(user, token::issued_at(user, sign_out::BEFORE_THE_RUN_S))
            .await
    }

    async fn connect(&self, user: User, tokens: Arc<dyn TokenSource>) -> Result<Sdk> {
        let seed = self.random("session", user).random::<u64>() ^ self.now();
        let config = setup::client_config(&self.net, self.host, tokens, DeviceId::new("phone")?, seed);
        let mut config = config.map_err(anyhow::Error::msg)?;
        config.request_deadline = REQUEST_DEADLINE;
        Ok(Sdk::connect(config).await?)
    }
}
