//! Another app, which sends at a low rate and records its ack latency while the cluster is under load.
//!
//! It has a thread and sockets of its own, so it never waits behind the load generator's tasks.

use std::fmt::{self, Display};
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde::Serialize;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};

use super::cluster::App;
use super::session::{Outcome, Session, Tally, offer_all, sends};
use super::{figure, millis};
use crate::crowd::on_own_runtime;

/// Messages/s of all its sessions together.
const RATE: u32 = 50;

/// A running bystander. It stops when dropped.
#[derive(Debug)]
pub struct Bystander {
    end: Arc<OnceLock<Instant>>,
    thread: JoinHandle<Result<Vec<Vec<Outcome>>>>,
}

/// The bystander's requests in some periods, and their latency from send to ack.
#[derive(Debug, Serialize)]
pub struct Latency {
    #[serde(flatten)]
    pub requests: Tally,
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
}

impl Bystander {
    /// Starts a session for each pair of an edge index and a channel index, and returns once all of them send.
    pub async fn start(app: App, paths: Vec<(usize, usize)>) -> Result<Self> {
        let (end, (ready, is_ready)) = (Arc::new(OnceLock::new()), oneshot::channel());
        let shared_end = Arc::clone(&end);
        let load = async move {
            let factory = app.factory()?;
            Session::owner(&factory, &app).await?;
            let mut sessions = Vec::new();
            for (edge, channel) in paths {
                let user = format!("user-{}", sessions.len());
                sessions.push(Session::member(&factory, &app, user, edge, channel).await?);
            }
            // Fails only if the caller is gone, which has set the end.
            let _ = ready.send(());
            offer_all(&mut sessions, RATE, &shared_end, |_| sends).await
        };
        let thread = spawn_blocking(move || on_own_runtime(load));
        let bystander = Self { end, thread };
        if is_ready.await.is_err() {
            bystander.finish().await?;
            bail!("the bystander did not start");
        }
        Ok(bystander)
    }

    /// Stops it, and returns all its requests.
    pub async fn finish(mut self) -> Result<Vec<Outcome>> {
        self.end.get_or_init(Instant::now);
        let outcomes = (&mut self.thread).await?.context("the bystander")?;
        Ok(outcomes.concat())
    }
}

impl Drop for Bystander {
    fn drop(&mut self) {
        self.end.get_or_init(Instant::now);
    }
}

impl Latency {
    /// Of the requests that were sent in one of the periods.
    pub fn of(outcomes: &[Outcome], periods: &[Range<Instant>]) -> Self {
        let within = || {
            let is_within = |outcome: &&Outcome| periods.iter().any(|period| period.contains(&outcome.sent));
            outcomes.iter().filter(is_within)
        };
        let acked = within().filter(|outcome| outcome.result.is_ok());
        let mut times: Vec<Duration> = acked.map(Outcome::latency).collect();
        times.sort_unstable();
        let percentile = |percent: usize| times.get(times.len() * percent / 100).copied().map(millis);
        Self {
            requests: Tally::of(within()),
            p50_ms: percentile(50),
            p99_ms: percentile(99),
        }
    }
}

impl Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (p50, p99) = (figure(self.p50_ms), figure(self.p99_ms));
        write!(f, "p50 {p50} ms, p99 {p99} ms ({})", self.requests)
    }
}
