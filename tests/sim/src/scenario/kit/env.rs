//! The environment of a scenario's clients and back end, which share one host and so one clock.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use rand::RngExt as _;
use rand::rngs::StdRng;
use throng_client::{Client as Sdk, ClientConfig, ClientEndpoint};
use throng_protocol::ids::{AppId, DeviceId};
use throng_protocol::placement::ClusterMap;

use super::{MS, SECOND, Tallies};
use crate::carrier::{Role, SimCarrier, Tap};
use crate::clients::BackEnd;
use crate::cluster::{EDGES, REQUEST_DEADLINE, edge_address};
use crate::history::User;
use crate::host::{EPOCH_MS, Host};
use crate::net::{HostId, Network, Us};
use crate::requests::{AppendKey, Member};
use crate::scenario::{Findings, Options};
use crate::simulation::Outcome;
use crate::summary::Counts;
use crate::{invariants, rng, setup, token};

/// All edges, for a client that may use any.
pub const ANY_EDGE: &[u8] = &[1, 2];

/// The SDK's default request deadline.
pub const SDK_DEADLINE: Duration = Duration::from_secs(120);

/// Clones share their connections and tallies.
#[derive(Debug, Clone)]
pub struct Env {
    pub net: Network,
    pub host: HostId,
    pub seed: u64,
    /// The standard app.
    pub app: AppId,
    pub back_end: BackEnd,
    pub tallies: Tallies,
    scenario: &'static str,
}

/// Spreads users evenly over the edges.
pub fn home_edge(user: User) -> u8 {
    user.0 % EDGES + 1
}

impl Env {
    pub(super) fn new(options: Options, net: Network, host: &Host) -> Result<Self> {
        Ok(Self {
            back_end: host.ask(|| BackEnd::new(&net, host.id))?,
            net,
            host: host.id,
            seed: options.seed,
            app: token::app(),
            tallies: Tallies::default(),
            scenario: options.name,
        })
    }

    pub fn now(&self) -> Us {
        self.net.now()
    }

    /// A random stream for an activity that starts now.
    pub fn random(&self, activity: &str) -> StdRng {
        let name = format!("{}: {activity} at {}", self.scenario, self.now());
        rng::stream(self.seed, &name)
    }

    /// Counts a check. `seen` describes it if it fails.
    pub fn check(&self, subject: &'static str, holds: bool, seen: impl FnOnce() -> String) {
        self.tallies.check(subject, self.now(), holds, seen);
    }

    /// Creates the standard app, and returns the cluster map.
    pub async fn create_app(&self) -> Result<ClusterMap> {
        self.back_end.create_app(&self.app).await;
        self.back_end.map().await
    }

    pub async fn register(&self, users: &[User]) -> Result<Vec<Member>> {
        let users = users.iter().map(|user| user.id()).collect();
        self.back_end.register(&self.app, users).await
    }

    /// The key of an append whose first attempt is now.
    pub fn append_key(&self, serial: u32) -> AppendKey {
        AppendKey {
            first_attempt_ms: EPOCH_MS + self.now() / MS,
            serial,
        }
    }

    /// The settings of a client that knows only some edges, and whose requests time out soon.
    pub fn client(&self, user: User, device: &str, edges: &[u8]) -> Result<ClientConfig> {
        let seed = self.random(&format!("{device} of {user}")).random();
        let (tokens, device) = (token::source(&self.net, user), DeviceId::new(device)?);
        let mut config = setup::client_config(&self.net, self.host, tokens, device, seed)?;
        config.edges = edges.iter().map(|edge| edge_address(*edge).to_string()).collect();
        config.request_deadline = REQUEST_DEADLINE;
        Ok(config)
    }

    /// Opens a session of such a [client](Self::client).
    pub async fn connect(&self, user: User, device: &str, edges: &[u8]) -> Result<Sdk> {
        Ok(Sdk::connect(self.client(user, device, edges)?).await?)
    }

    /// The same with a tap on its traffic.
    pub async fn connect_tapped(
        &self,
        user: User,
        device: &str,
        edges: &[u8],
        role: Role,
        tap: Arc<dyn Tap>,
    ) -> Result<Sdk> {
        let mut config = self.client(user, device, edges)?;
        let carrier = SimCarrier::bind(&self.net, self.host, None, role, Vec::new())?;
        config.endpoint = Some(Arc::new(ClientEndpoint::on_carrier(Arc::new(
            carrier.tapped(tap),
        ))));
        Ok(Sdk::connect(config).await?)
    }

    /// Checks those invariants of the standard run that need no standard workload, by their names.
    pub fn check_invariants(&self, outcome: &Outcome, names: &[&str]) {
        for invariant in invariants::ALL.iter().filter(|known| names.contains(&known.name)) {
            let violation = (invariant.check)(&outcome.run).err();
            self.check(invariant.name, violation.is_none(), || format!("{violation:?}"));
        }
    }

    /// Reports all checks. A broken simulation takes precedence over the script's error, which it may have caused.
    pub fn conclude(&self, findings: &mut Findings, outcome: Outcome, played: Result<()>) -> Result<()> {
        self.tallies.report(findings);
        let (counts, seconds) = (Counts::of(&outcome.run), outcome.lasted / SECOND);
        findings.figures.push(format!(
            "{seconds} simulated seconds, {} crashes, {} random partitions, {} leader changes",
            counts.crashes, counts.partitions, counts.leader_changes
        ));
        match outcome.broken {
            Some(reason) => bail!(reason),
            None => played,
        }
    }
}
