//! Benchmarks of one hot channel: a firehose of messages, and mass typing.
//!
//! The load shares all cores with the servers, so it uses the lightweight [`wire`] clients, on one thread. They record the frames that
//! arrive, and pure functions check the records afterwards.

pub mod firehose;
pub mod typing;

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use serde::Serialize;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::message::SubscribeOptions;

use crate::cluster::Cluster;
use crate::fanout::load::run_bounded;
use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::{self, Place, Sink};

/// The interval between two checks of a condition on all clients.
const POLL: Duration = Duration::from_millis(50);

/// The channel under test, and the factory that creates its clients.
struct Stage {
    factory: Arc<Factory>,
    place: Place,
}

/// Refused requests by the name of their error code.
type Refusals = BTreeMap<&'static str, u64>;

/// The result of a benchmark with one phase for each load.
#[derive(Debug, Serialize)]
struct Report<P> {
    phases: Vec<P>,
    /// The thresholds that were missed.
    failures: Vec<String>,
}

impl Stage {
    /// Creates the group and its channel, for this number of clients.
    async fn set(cluster: &Cluster, clients: usize) -> Result<Self> {
        let factory = Arc::new(cluster.factory(clients)?);
        let (group, channel) = (GroupId::new("hot")?, ChannelId::new("general")?);
        let owner = factory.client("owner").await?;
        owner.create_group(&group).await?;
        owner.create_channel(&group, &channel).await?;
        owner.close().await;
        let place = Place { group, channel };
        Ok(Self { factory, place })
    }

    /// Connects a client for each sink. If `options` is set, the clients also subscribe.
    async fn connect<S: Sink>(
        &self,
        role: &'static str,
        sinks: &[Arc<S>],
        options: Option<SubscribeOptions>,
    ) -> Result<Vec<wire::Client>> {
        eprintln!("connecting {} x {role}", sinks.len());
        run_bounded(sinks.len(), |number| {
            let (factory, place) = (Arc::clone(&self.factory), self.place.clone());
            let sink = Arc::clone(&sinks[number]);
            async move { factory.wire_client(role, number, place, options, sink).await }
        })
        .await
    }
}

impl<P: Display> Display for Report<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.phases.iter().try_for_each(|phase| writeln!(f, "{phase}"))
    }
}

fn count_refusal(refusals: &mut Refusals, code: u16) {
    let name = Code::from_number(code).map_or("unknown", Code::name);
    *refusals.entry(name).or_default() += 1;
}

/// Waits for a condition; `false` after the timeout.
async fn wait_until(timeout: Duration, holds: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while !holds() {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(POLL).await;
    }
    true
}
