//! Devices in a running cluster: reconnecting writes nothing, and a contested push token ends with one owner.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde::Serialize;
use throng_client::{Client, Device, DeviceId};
use throng_protocol::message::{RegisterDevice, UNSENT};
use tokio::task::JoinSet;

use crate::process::Binary;
use crate::status::Status;
use crate::system::{Shape, System};
use crate::{PATIENCE, progress, sdk};

/// Logs that have not grown for this long are idle: longer than the retry interval of an outbox.
const SETTLED_AFTER: Duration = Duration::from_secs(2);

/// Devices per user: below the limit, so that none is evicted.
const DEVICES_PER_USER: usize = 10;

/// Users who claim each token at the same time.
const CLAIMANTS: usize = 3;

/// No further client is started while more than this many are running. It is below an edge's limit on handshakes per network.
const CONNECTING_MAX: usize = 50;

/// The id of the first session shard.
const SESSION_SHARDS_FROM: u32 = 201;

const SHAPE: Shape = Shape {
    management: 2,
    message: 1,
    ..Shape::LONG_LOGS
};

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// Clients that register and reconnect.
    pub clients: usize,
    /// Contested tokens.
    pub tokens: usize,
    /// Leaders of session shards to kill during the claims.
    pub kills: usize,
    /// The seed of all random choices.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// The result of a device test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub seed: u64,
    /// Clients that reconnected and registered their device again, unchanged.
    pub reconnected: usize,
    /// Log entries of all session shards during the first registrations.
    pub first_commands: u64,
    /// Entries appended to the session shards' logs during the reconnects; must be 0.
    pub reconnect_commands: u64,
    pub kills: usize,
    /// Kills during which claims were unanswered.
    pub kills_inflight: usize,
    /// Tokens by their final number of owners.
    pub tokens_by_owners: BTreeMap<usize, usize>,
    /// The duration of the run.
    pub wall_s: f64,
}

impl Report {
    /// Whether the run did everything in `orders` and met its thresholds.
    pub fn holds(&self, orders: &Orders) -> bool {
        self.reconnected == orders.clients
            && self.first_commands > 0
            && self.reconnect_commands == 0
            && self.kills == orders.kills
            && self.kills_inflight * 2 >= self.kills
            && self.tokens_by_owners == BTreeMap::from([(1, orders.tokens)])
    }
}

/// Runs both parts on one system.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let mut random = StdRng::seed_from_u64(orders.seed);
    let dir = orders.dir.join("devices");
    let mut system = System::start(&orders.binary, &dir, random.random(), SHAPE).await?;
    let mut report = Report {
        seed: orders.seed,
        ..Report::default()
    };
    // Count log entries before any leader is killed, because every new leader appends an entry.
    reconnect(&system, orders.clients, &mut report).await?;
    contest(&mut system, orders, &mut random, &mut report).await?;
    report.wall_s = began.elapsed().as_secs_f64();
    system.finish(report.holds(orders))?;
    Ok(report)
}

async fn reconnect(system: &System, clients: usize, report: &mut Report) -> Result<()> {
    let tokens = (0..clients.div_ceil(DEVICES_PER_USER))
        .map(|user| sdk::token(system.binary(), &system.cluster(), &format!("user-{user}")));
    let tokens: Vec<String> = tokens.collect::<Result<_>>()?;
    let start = commands(system)?;
    visit(system, &tokens, clients).await?;
    let registered = commands(system)?;
    progress(format_args!("{clients} devices are registered"));
    report.reconnected = visit(system, &tokens, clients).await?;
    report.first_commands = registered.saturating_sub(start);
    report.reconnect_commands = commands(system)?.saturating_sub(registered);
    Ok(())
}

/// Makes each client connect, report activity, register its device and close. Returns the number of clients that did so.
async fn visit(system: &System, tokens: &[String], clients: usize) -> Result<usize> {
    let (mut running, mut done) = (JoinSet::new(), 0);
    for number in 0..clients {
        let (cluster, token) = (system.cluster(), tokens[number / DEVICES_PER_USER].clone());
        running.spawn(async move {
            let client = sdk::connect_with(&cluster, token, number).await?;
            client.set_active(true);
            register(&client, &format!("own-{number}")).await?;
            client.close().await;
            anyhow::Ok(())
        });
        let keep = if number + 1 < clients { CONNECTING_MAX } else { 0 };
        while running.len() > keep
            && let Some(result) = running.join_next().await
        {
            result??;
            done += 1;
        }
    }
    Ok(done)
}

/// Waits until the session shards' logs have stopped growing, and returns the sum of their last log indexes.
fn commands(system: &System) -> Result<u64> {
    let sum = |status: Status| {
        let last = |shard| {
            let replicas = status.shards.iter().filter(|replica| replica.shard == shard);
            replicas.map(|replica| replica.last_log).max()
        };
        (SESSION_SHARDS_FROM..).map_while(last).sum::<u64>()
    };
    let (deadline, mut since, mut before) = (Instant::now() + PATIENCE, Instant::now(), None);
    while Instant::now() < deadline {
        let now = sum(system.await_whole()?);
        if before.replace(now) != Some(now) {
            since = Instant::now();
        } else if since.elapsed() > SETTLED_AFTER {
            return Ok(now);
        }
    }
    Err(anyhow!(
        "the session shards still append entries after {PATIENCE:?}"
    ))
}

/// A device's name and its push token are both `name`.
async fn register(client: &Client, name: &str) -> Result<()> {
    let registration = RegisterDevice {
        request: UNSENT,
        name: Some(DeviceId::new(name)?),
        device: Device::new("fcm", name),
    };
    client.call(registration).await.context("registering a device")?;
    Ok(())
}

async fn contest(
    system: &mut System,
    orders: &Orders,
    random: &mut StdRng,
    report: &mut Report,
) -> Result<()> {
    let mut clients = Vec::new();
    for user in 0..orders.tokens.div_ceil(DEVICES_PER_USER) * CLAIMANTS {
        let name = format!("claimant-{user}");
        let client = sdk::connect(system.binary(), &system.cluster(), &name, user).await?;
        clients.push(Arc::new(client));
    }
    // A team is the set of clients that claim the same token. The tokens of a wave go to different teams where possible, because a
    // client sends its device requests in sequence.
    let teams: Vec<&[Arc<Client>]> = clients.chunks(CLAIMANTS).collect();
    let tokens: Vec<usize> = (0..orders.tokens).collect();
    let waves = orders.kills.max(1);
    for wave in 0..waves {
        let status = system.await_whole()?;
        let leaders: Vec<u64> = (SESSION_SHARDS_FROM..)
            .map_while(|shard| status.leader(shard))
            .collect();
        let leader = *leaders
            .choose(random)
            .context("the cluster has no session shard")? as usize;
        let mut claims = JoinSet::new();
        for token in &tokens[wave * tokens.len() / waves..(wave + 1) * tokens.len() / waves] {
            for client in teams[token % teams.len()] {
                let (client, name) = (Arc::clone(client), format!("token-{token}"));
                claims.spawn(async move { register(&client, &name).await });
            }
        }
        if wave < orders.kills {
            for _ in 0..random.random_range(0..=claims.len() / 2) {
                claims.join_next().await.transpose()?.transpose()?;
            }
            system.kill_core(leader)?;
            while let Some(result) = claims.try_join_next() {
                result??;
            }
            report.kills += 1;
            report.kills_inflight += usize::from(!claims.is_empty());
            progress(format_args!(
                "killed core node {leader} with {} claims unanswered",
                claims.len()
            ));
        }
        claims.join_all().await.into_iter().collect::<Result<()>>()?;
        if !system.runs(leader) {
            system.start_core(leader)?;
        }
    }
    // Wait until the logs are idle: a request that a client has given up on may still be transferring a token.
    commands(system)?;
    let mut owners: BTreeMap<String, usize> =
        tokens.iter().map(|token| (format!("token-{token}"), 0)).collect();
    for client in &clients {
        for device in client.devices().await.context("listing devices")? {
            *owners.entry(device.name.to_string()).or_default() += 1;
        }
    }
    for count in owners.into_values() {
        *report.tokens_by_owners.entry(count).or_default() += 1;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_fails_on_a_write_at_reconnect_and_on_a_token_without_exactly_one_owner() {
        let orders = Orders {
            binary: Binary::new("throng"),
            clients: 5,
            tokens: 9,
            kills: 2,
            seed: 1,
            dir: PathBuf::new(),
        };
        let holds = |change: fn(&mut Report)| {
            let mut report = Report {
                reconnected: 5,
                first_commands: 7,
                kills: 2,
                kills_inflight: 2,
                tokens_by_owners: [(1, 9)].into(),
                ..Report::default()
            };
            change(&mut report);
            report.holds(&orders)
        };
        assert!(holds(|_| {}));
        assert!(!holds(|report| report.reconnect_commands = 1));
        assert!(!holds(|report| report.kills_inflight = 0));
        assert!(!holds(|report| report.tokens_by_owners = [(1, 8), (2, 1)].into()));
        assert!(!holds(|report| report.tokens_by_owners = [(0, 1), (1, 8)].into()));
    }
}
