//! The load generator: all publishers and subscribers of a run, in a separate process.
//!
//! It connects, warms up (for a second, or until each group has had a message), prints `ready`, waits for `go`, sends each message when it
//! is due, and reports the deliveries. On `probe` it sends one more message after a quiet second. The peers' clients are minimal and
//! written here, because client libraries would add their own buffering and CPU time to the measurement.

mod centrifugo;
mod mqtt;
pub mod nats;
pub mod quic;
pub mod throng;
pub mod tls;
pub mod wire;

use std::io::{BufRead as _, Write as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::meter::{Meter, Seen};
use super::scenario::Scenario;

/// How long deliveries may take after the last message was due.
const GRACE: Duration = Duration::from_secs(15);

/// The time for all clients to connect and receive the warm-up messages. It is long because there may be very many handshakes.
const READY_TIMEOUT: Duration = Duration::from_secs(300);

/// The silence before the probe.
const QUIET: Duration = Duration::from_secs(1);

/// The maximum number of concurrent handshakes: below the number at which an edge, by default, starts to answer with a QUIC Retry.
pub const CONNECTING_MAX: usize = 32;

/// The topic, subject or channel on peers, and the prefix of group names on throng.
pub const TOPIC: &str = "fanout";

/// The system under load, and how to reach it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Target {
    Throng { cluster: PathBuf },
    Quinn { addr: SocketAddr, ca: PathBuf },
    Mqtt { addr: SocketAddr, ca: PathBuf, qos: u8 },
    Nats { addr: SocketAddr, ca: PathBuf },
    Centrifugo { addr: SocketAddr, ca: PathBuf },
}

/// The complete input of a load process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Order {
    pub scenario: Scenario,
    pub target: Target,
}

/// The arguments of the load process.
#[derive(Debug, clap::Args)]
pub struct LoadArgs {
    /// The scenario and the target, as JSON
    order: String,
}

/// A sending client of any of the systems.
enum Publisher {
    Throng(throng::Publisher),
    Quinn(quic::Publisher),
    Mqtt(mqtt::Publisher),
    Nats(Box<nats::Publisher>),
    Centrifugo(Box<centrifugo::Publisher>),
}

impl Publisher {
    async fn publish(&mut self, group: usize, body: Bytes) -> Result<()> {
        match self {
            Self::Throng(publisher) => publisher.publish(group, body),
            Self::Quinn(publisher) => publisher.publish(body).await,
            Self::Mqtt(publisher) => publisher.publish(&body).await,
            Self::Nats(publisher) => publisher.publish(&body).await,
            Self::Centrifugo(publisher) => publisher.publish(&body).await,
        }
    }

    /// For throng, waits for all acks and fails if a send failed. Does nothing for peers.
    async fn finish(&mut self) -> Result<()> {
        match self {
            Self::Throng(publisher) => publisher.finish().await,
            Self::Quinn(_) | Self::Mqtt(_) | Self::Nats(_) | Self::Centrifugo(_) => Ok(()),
        }
    }
}

/// Runs the load on a single thread, which inherits the CPU affinity of the process.
pub fn run(args: &LoadArgs) -> Result<()> {
    let order: Order = serde_json::from_str(&args.order).context("reading the order")?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let meter = Meter::new(order.scenario)?;
        let connected = tokio::time::timeout(READY_TIMEOUT, ready(&order, &meter)).await;
        let mut publishers = connected.context("timed out while connecting and warming up")??;
        print_line("ready")?;
        await_command("go")?;
        let sent_s = offer(&order.scenario, &meter, &mut publishers).await?;
        // Deliveries that have not arrived within `GRACE` are reported as missing.
        let _ = tokio::time::timeout(GRACE, meter.complete()).await;
        print_line(&serde_json::to_string(&Seen {
            sent_s,
            ..meter.seen()
        })?)?;
        await_command("probe")?;
        let publisher = publishers.first_mut().context("there is no publisher")?;
        print_line(&serde_json::to_string(&probe(&meter, publisher).await?)?)
    })
}

/// Waits for the line `command` on stdin. This blocks the runtime, which is idle between the steps of a run.
fn await_command(command: &str) -> Result<()> {
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line)?;
    ensure!(
        line.trim() == command,
        "the process that started this load is gone"
    );
    Ok(())
}

/// Milliseconds for which the edge holds a message that follows a quiet second.
async fn probe(meter: &Meter, publisher: &mut Publisher) -> Result<f64> {
    tokio::time::sleep(QUIET).await;
    publisher.publish(0, meter.probe()).await?;
    publisher.finish().await?;
    let held = tokio::time::timeout(GRACE, meter.probe_held_ms()).await;
    held.context("the message after a quiet second was not delivered")
}

fn print_line(line: &str) -> Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{line}")
        .and_then(|()| out.flush())
        .context("writing")
}

async fn ready(order: &Order, meter: &Arc<Meter>) -> Result<Vec<Publisher>> {
    let scenario = &order.scenario;
    let mut publishers: Vec<Publisher> = match &order.target {
        Target::Throng { cluster } => throng::connect(scenario, cluster, meter)
            .await?
            .into_iter()
            .map(Publisher::Throng)
            .collect(),
        Target::Quinn { addr, ca } => quic::connect(scenario, *addr, ca, meter)
            .await?
            .into_iter()
            .map(Publisher::Quinn)
            .collect(),
        Target::Mqtt { addr, ca, qos } => mqtt::connect(scenario, *addr, ca, *qos, meter)
            .await?
            .into_iter()
            .map(Publisher::Mqtt)
            .collect(),
        Target::Nats { addr, ca } => nats::connect(scenario, *addr, ca, meter)
            .await?
            .into_iter()
            .map(|publisher| Publisher::Nats(Box::new(publisher)))
            .collect(),
        Target::Centrifugo { addr, ca } => centrifugo::connect(scenario, *addr, ca, meter)
            .await?
            .into_iter()
            .map(|publisher| Publisher::Centrifugo(Box::new(publisher)))
            .collect(),
    };
    let (count, began) = (scenario.rate.max(u32::try_from(scenario.groups)?), Instant::now());
    for message in 0..count {
        tokio::time::sleep_until((began + scenario.due(message)).into()).await;
        let turn = message as usize % publishers.len();
        let group = scenario.group_of(message as usize);
        publishers[turn].publish(group, meter.warm_up(message)).await?;
    }
    meter.warmed(count).await;
    Ok(publishers)
}

/// Publishes every message when it is due, and returns the seconds until the last ack.
async fn offer(scenario: &Scenario, meter: &Meter, publishers: &mut [Publisher]) -> Result<f64> {
    let began = meter.begin();
    for message in 0..scenario.messages() {
        tokio::time::sleep_until((began + scenario.due(message)).into()).await;
        let turn = message as usize % publishers.len();
        let group = scenario.group_of(message as usize);
        publishers[turn].publish(group, meter.body(message)).await?;
    }
    for publisher in publishers {
        publisher.finish().await?;
    }
    Ok(began.elapsed().as_secs_f64())
}

/// Runs `connect` for `0..count` with at most [`CONNECTING_MAX`] in flight, and returns the results in index order.
pub async fn run_bounded<T, F>(count: usize, mut connect: impl FnMut(usize) -> F) -> Result<Vec<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<T>> + Send + 'static,
{
    let (mut running, mut made) = (tokio::task::JoinSet::new(), Vec::with_capacity(count));
    for number in 0..count {
        if running.len() >= CONNECTING_MAX
            && let Some(one) = running.join_next().await
        {
            made.push(one??);
        }
        let connecting = connect(number);
        running.spawn(async move { Ok::<_, anyhow::Error>((number, connecting.await?)) });
    }
    while let Some(one) = running.join_next().await {
        made.push(one??);
    }
    made.sort_by_key(|(number, _)| *number);
    Ok(made.into_iter().map(|(_, one)| one).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn results_are_in_index_order_although_later_ones_finish_first() {
        let made = run_bounded(100, |number| async move {
            for _ in number..100 {
                tokio::task::yield_now().await;
            }
            Ok(number)
        });
        assert_eq!(made.await.unwrap(), (0..100).collect::<Vec<_>>());
    }
}
