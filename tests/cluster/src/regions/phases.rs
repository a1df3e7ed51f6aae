//! Runs phases in sequence on one cluster, while its clients send.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

use super::client_log::{ClientLog, Edge};
use super::clients::{CHANNEL, Clients, region_of};
use super::report::Report;
use super::topology::{FAR, REGIONS, Topology, round_trip};
use super::{PATIENCE, Phase};
use crate::audit;
use crate::crash::inject::sleep_for;
use crate::figures::Gaps;
use crate::progress;
use crate::system::System;

/// The length of the short partition, which ends before the far edge and its clients detect it.
const SHORT_CUT: Duration = Duration::from_millis(1_500);
/// The length of the long partition, which equals the idle timeout of a client connection (`IDLE_TIMEOUT_MS`).
const LONG_CUT: Duration = Duration::from_secs(60);

/// The edge that is killed.
const KILLED: Edge = 2;

/// How long clients have to return to a restarted edge.
const BACK: Duration = Duration::from_secs(150);

pub struct PhaseRunner<'a> {
    pub system: &'a mut System,
    pub topology: Topology,
    pub clients: Clients,
    pub report: &'a mut Report,
    /// The duration of the traffic between two faults. Clients send one message per second, so this is both the number of acks awaited per
    /// client and the seconds added to the timeout of that wait.
    pub seconds: usize,
}

impl PhaseRunner<'_> {
    /// Runs phases until one fails.
    pub async fn all(&mut self, phases: &[Phase]) {
        for phase in phases {
            let before = self.clients.ledger.total();
            let done = self.one(*phase).await;
            let acked = self.clients.ledger.total() - before;
            self.report.phases.insert(phase.name(), acked);
            progress(format_args!("{}: {acked} messages, {done:?}", phase.name()));
            if let Err(error) = done {
                self.report.failures.push(format!("{}: {error:#}", phase.name()));
                return;
            }
        }
    }

    async fn one(&mut self, phase: Phase) -> Result<()> {
        let began = Instant::now();
        self.steady_traffic().await?;
        match phase {
            Phase::Near => {
                let first = self.clients.first.iter().enumerate();
                let near = first.filter(|(client, edge)| **edge == region_of(*client));
                self.report.near_edge_ratio = ratio(near.count(), self.clients.first.len());
                self.record_latencies(began);
            }
            Phase::ShortCut => self.cut(phase, SHORT_CUT).await,
            Phase::LongCut => self.cut(phase, LONG_CUT).await,
            Phase::LoneEdge => {
                let clients = self.at(FAR);
                let cut = Instant::now();
                self.topology.cut_from_core(&self.system.net, FAR);
                let moved = self.times(&clients, cut, |log| log.moved(cut, FAR)).await;
                self.report.moved(phase, &moved);
                self.topology.heal(&self.system.net);
            }
            Phase::KilledEdge => {
                let moved = self.kill().await?;
                self.report.moved(phase, &moved);
            }
            Phase::Back => self.back().await?,
            Phase::Spread => self.record_latencies(began),
            Phase::Chat => return Err(anyhow!("has a system of its own")),
        }
        // Every client must have recovered, even if late, before the next phase begins.
        self.clients
            .await_acks(1, PATIENCE)
            .await
            .map_err(|silent| anyhow!(silent))
    }

    async fn steady_traffic(&self) -> Result<()> {
        let patience = PATIENCE + Duration::from_secs(self.seconds as u64);
        let acked = self.clients.await_acks(self.seconds, patience).await;
        acked.map_err(|silent| anyhow!("without faults: {silent}"))
    }

    /// Reports the ack latency since a time, by the clients' region.
    fn record_latencies(&mut self, since: Instant) {
        for region in 1..=REGIONS {
            let waits = self.clients.logs.read(|all| -> Vec<Duration> {
                let clients = (0..all.len()).filter(|client| region_of(*client) == region);
                clients.flat_map(|client| all[client].waits(since)).collect()
            });
            let name = format!("{}, clients in region {region}", self.topology.name());
            self.report.ack_ms.insert(name, Gaps::of(&waits));
        }
    }

    /// Partitions the far region with its clients, who cannot reach another edge meanwhile, and measures their recovery.
    async fn cut(&mut self, phase: Phase, length: Duration) {
        let count = self.clients.first.len();
        let clients: Vec<usize> = (0..count).filter(|client| region_of(*client) == FAR).collect();
        self.topology.cut_off(&self.system.net, FAR);
        sleep_for(length).await;
        let head = self.clients.newest();
        let end = Instant::now();
        self.topology.heal(&self.system.net);
        self.clients.send_now(FAR);
        let served = self.times(&clients, end, |log| log.served(end, head)).await;
        self.report.recovered(phase, round_trip(1, FAR), &served);
        let slowest = clients.iter().zip(&served).max_by_key(|(_, served)| **served);
        if let Some((client, _)) = slowest {
            let detail = self.clients.logs.read(|all| all[*client].since(end, head));
            progress(format_args!(
                "{}: client {client} was served last: {detail}",
                phase.name()
            ));
        }
    }

    /// Kills an edge, and returns how long each of its clients took to be served by another.
    async fn kill(&mut self) -> Result<Vec<Option<Duration>>> {
        let clients = self.at(KILLED);
        let killed = Instant::now();
        self.system.kill_edge(KILLED)?;
        let moved = |log: &ClientLog| log.moved(killed, KILLED);
        Ok(self.times(&clients, killed, moved).await)
    }

    /// Kills and restarts an edge, and waits for the clients of its region to return.
    async fn back(&mut self) -> Result<()> {
        self.kill().await?;
        self.system.start_edge(KILLED)?;
        let back = |all: &[ClientLog]| -> (usize, usize) {
            let near = (0..all.len()).filter(|client| region_of(*client) == KILLED);
            let back = near.clone().filter(|client| all[*client].edge() == KILLED);
            (back.count(), near.count())
        };
        let all_back = |all: &[ClientLog]| {
            let (back, near) = back(all);
            back == near
        };
        self.clients.logs.until(BACK, all_back).await;
        let (back, near) = self.clients.logs.read(back);
        self.report.back_ratio = ratio(back, near);
        Ok(())
    }

    /// The clients whose last delivery came from an edge.
    fn at(&self, edge: Edge) -> Vec<usize> {
        let at = |all: &[ClientLog]| {
            (0..all.len())
                .filter(|client| all[*client].edge() == edge)
                .collect()
        };
        self.clients.logs.read(at)
    }

    /// Waits until `happened` gives a time for each client. Returns each client's duration from `since`, or `None` if it timed out.
    async fn times(
        &self,
        clients: &[usize],
        since: Instant,
        happened: impl Fn(&ClientLog) -> Option<Instant>,
    ) -> Vec<Option<Duration>> {
        let times = |all: &[ClientLog]| -> Vec<Option<Duration>> {
            let times = clients.iter().map(|client| happened(&all[*client]));
            times.map(|at| at.map(|at| at - since)).collect()
        };
        let logs = &self.clients.logs;
        logs.until(PATIENCE, |all| times(all).iter().all(Option::is_some))
            .await;
        logs.read(times)
    }

    /// Stops the clients once they have read everything, and audits their deliveries and the exported log against the acks.
    pub async fn end(mut self) -> Result<()> {
        if let Err(unfinished) = self.clients.finish(PATIENCE).await {
            self.report.failures.push(format!("at the end: {unfinished}"));
        }
        let ledger = &self.clients.ledger;
        let acked = ledger.of(0);
        self.report.acked += ledger.total();
        self.clients.logs.read(|all| {
            for reader in all.iter().map(|log| &log.reader) {
                self.report.delivered += reader.count();
                self.report.lost += reader.lost(&acked);
                self.report.doubled += reader.doubled();
                self.report.reordered += reader.reordered();
            }
        });
        let (binary, cluster) = (self.system.binary(), self.system.cluster());
        let audited = audit::exports(binary, &cluster, &[CHANNEL.to_owned()], ledger)?;
        self.report.lost += audited.lost;
        self.report.doubled += audited.doubled;
        self.report.failures.extend(audited.violations);
        Ok(())
    }
}

fn ratio(part: usize, whole: usize) -> Option<f64> {
    (whole > 0).then(|| part as f64 / whole as f64)
}
