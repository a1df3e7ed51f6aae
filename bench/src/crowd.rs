//! Benchmarks with very many connections: the memory of an idle one ([`idle`]), whether all survive a light load ([`hold`]), and
//! delivery and failover when all subscribe to one channel ([`channel`]).
//!
//! Clients speak the protocol without the SDK and share UDP sockets, so that one process holds tens of thousands on the servers' machine.
//! The sockets are in different loopback subnets, because an edge limits the handshakes per subnet.

mod bystander;
pub mod channel;
pub mod hold;
pub mod idle;
mod member;
pub mod memory;
mod session;
mod subscribers;
mod tally;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use member::Member;
use throng_client::{ChannelId, GroupId};

use crate::fanout::load::run_bounded;
use crate::fanout::load::throng::Factory;

/// The prefix of the group names.
const GROUP: &str = "crowd";
/// The one channel of each group.
const CHANNEL: &str = "general";

/// Runs `work` on a new single-threaded runtime. One thread generates load most cheaply, and dropping the runtime ends all clients.
pub fn on_own_runtime<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("starting a runtime")?.block_on(work)
}

/// Members that connect between two rounds of keep-alive pings.
const CHUNK: usize = 200;
/// Members that connect between two progress messages.
const PROGRESS_EVERY: usize = 10_000;
/// The ping interval of a connected member while others still connect: well below an edge's idle timeout.
const PING_EVERY: Duration = Duration::from_secs(20);

/// Connects members until there are `count`. Meanwhile those already connected are kept alive by staggered pings.
/// Returns the member whose ping is due next.
async fn connect_members<F>(
    crowd: &mut Vec<Member>,
    count: usize,
    mut connect: impl FnMut(usize) -> F,
) -> Result<usize>
where
    F: Future<Output = Result<Member>> + Send + 'static,
{
    let (mut last_ping, mut turn) = (Instant::now(), 0);
    while crowd.len() < count {
        let begin = crowd.len();
        let more = run_bounded(CHUNK.min(count - begin), |number| connect(begin + number)).await?;
        crowd.extend(more);
        let share = last_ping.elapsed().div_duration_f64(PING_EVERY).min(1.0);
        last_ping = Instant::now();
        for _ in 0..(crowd.len() as f64 * share).ceil() as usize {
            turn = (turn + 1) % crowd.len();
            crowd[turn].ping().await?;
        }
        if crowd.len().is_multiple_of(PROGRESS_EVERY) {
            eprintln!("{} connected", crowd.len());
        }
    }
    Ok((turn + 1) % count.max(1))
}

/// Creates groups with one channel each, and returns their names.
async fn groups(factory: &Factory, count: usize) -> Result<Vec<String>> {
    let owner = factory.client("owner").await?;
    let names: Vec<String> = (0..count).map(|number| format!("{GROUP}-{number}")).collect();
    run_bounded(count, |number| {
        let (owner, name) = (owner.clone(), names[number].clone());
        async move {
            let (group, channel) = (GroupId::new(&name)?, ChannelId::new(CHANNEL)?);
            owner.create_group(&group).await?;
            owner
                .create_channel(&group, &channel)
                .await
                .context("creating a channel")?;
            Ok(())
        }
    })
    .await?;
    Ok(names)
}
