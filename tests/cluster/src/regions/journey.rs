//! Runs phases in sequence on one cluster, while its clients send.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

use super::diary::{Diary, Edge};
use super::map::{FAR, Map, REGIONS, round_trip};
use super::people::{CHANNEL, People, region_of};
use super::report::Report;
use super::{PATIENCE, Phase};
use crate::audit;
use crate::crash::strike::lasts;
use crate::figures::Gaps;
use crate::system::System;
use crate::tell;

/// The lengths of the partitions. The short one ends before the far edge and its clients detect it, and the long one outlasts
/// every timeout.
const SHORT_CUT: Duration = Duration::from_millis(1_500);
const LONG_CUT: Duration = Duration::from_secs(60);

/// The edge that is killed.
const KILLED: Edge = 2;

/// How long clients have to return to a restarted edge.
const BACK: Duration = Duration::from_secs(150);

pub struct Journey<'a> {
    pub system: &'a mut System,
    pub map: Map,
    pub people: People,
    pub report: &'a mut Report,
    /// Messages per client between two faults.
    pub seconds: usize,
}

impl Journey<'_> {
    /// Runs phases until one fails.
    pub async fn all(&mut self, phases: &[Phase]) {
        for phase in phases {
            let before = self.people.ledger.total();
            let done = self.one(*phase).await;
            let acked = self.people.ledger.total() - before;
            self.report.phases.insert(phase.name(), acked);
            tell(format_args!("{}: {acked} messages, {done:?}", phase.name()));
            if let Err(error) = done {
                self.report.failures.push(format!("{}: {error:#}", phase.name()));
                return;
            }
        }
    }

    async fn one(&mut self, phase: Phase) -> Result<()> {
        let began = Instant::now();
        self.calm().await?;
        match phase {
            Phase::Near => {
                let first = self.people.first.iter().enumerate();
                let near = first.filter(|(client, edge)| **edge == region_of(*client));
                self.report.near_edge_ratio = ratio(near.count(), self.people.first.len());
                self.note_waits(began);
            }
            Phase::ShortCut => self.cut(phase, SHORT_CUT).await,
            Phase::LongCut => self.cut(phase, LONG_CUT).await,
            Phase::LoneEdge => {
                let clients = self.at(FAR);
                let cut = Instant::now();
                self.map.cut_from_core(&self.system.net, FAR);
                let moved = self.times(&clients, cut, |diary| diary.moved(cut, FAR)).await;
                self.report.moved(phase, &moved);
                self.map.calm(&self.system.net);
            }
            Phase::KilledEdge => {
                let moved = self.kill().await?;
                self.report.moved(phase, &moved);
            }
            Phase::Back => self.back().await?,
            Phase::Spread => self.note_waits(began),
            Phase::Chat => return Err(anyhow!("has a system of its own")),
        }
        // Every client must have recovered, even if late, before the next phase begins.
        self.people
            .talk(1, PATIENCE)
            .await
            .map_err(|silent| anyhow!(silent))
    }

    async fn calm(&self) -> Result<()> {
        let patience = PATIENCE + Duration::from_secs(self.seconds as u64);
        let talked = self.people.talk(self.seconds, patience).await;
        talked.map_err(|silent| anyhow!("in calm weather: {silent}"))
    }

    /// Reports the ack latency since a time, by the clients' region.
    fn note_waits(&mut self, since: Instant) {
        for region in 1..=REGIONS {
            let waits = self.people.diaries.read(|all| -> Vec<Duration> {
                let clients = (0..all.len()).filter(|client| region_of(*client) == region);
                clients.flat_map(|client| all[client].waits(since)).collect()
            });
            let name = format!("{}, clients in region {region}", self.map.name());
            self.report.ack_ms.insert(name, Gaps::of(&waits));
        }
    }

    /// Partitions the far region with its clients, who cannot reach another edge meanwhile, and measures their recovery.
    async fn cut(&mut self, phase: Phase, length: Duration) {
        let count = self.people.first.len();
        let clients: Vec<usize> = (0..count).filter(|client| region_of(*client) == FAR).collect();
        self.map.cut_off(&self.system.net, FAR);
        lasts(length).await;
        let head = self.people.newest();
        let end = Instant::now();
        self.map.calm(&self.system.net);
        self.people.ask(FAR);
        let served = self.times(&clients, end, |diary| diary.served(end, head)).await;
        self.report.recovered(phase, round_trip(1, FAR), &served);
        let slowest = clients.iter().zip(&served).max_by_key(|(_, served)| **served);
        if let Some((client, _)) = slowest {
            let what = self.people.diaries.read(|all| all[*client].since(end, head));
            tell(format_args!(
                "{}: client {client} was served last: {what}",
                phase.name()
            ));
        }
    }

    /// Kills an edge, and returns how long each of its clients took to be served by another.
    async fn kill(&mut self) -> Result<Vec<Option<Duration>>> {
        let clients = self.at(KILLED);
        let killed = Instant::now();
        self.system.kill_edge(KILLED)?;
        let moved = |diary: &Diary| diary.moved(killed, KILLED);
        Ok(self.times(&clients, killed, moved).await)
    }

    /// Kills and restarts an edge, and waits for the clients of its region to return.
    async fn back(&mut self) -> Result<()> {
        self.kill().await?;
        self.system.start_edge(KILLED)?;
        let back = |all: &[Diary]| -> (usize, usize) {
            let near = (0..all.len()).filter(|client| region_of(*client) == KILLED);
            let back = near.clone().filter(|client| all[*client].edge() == KILLED);
            (back.count(), near.count())
        };
        let all_back = |all: &[Diary]| {
            let (back, near) = back(all);
            back == near
        };
        self.people.diaries.until(BACK, all_back).await;
        let (back, near) = self.people.diaries.read(back);
        self.report.back_ratio = ratio(back, near);
        Ok(())
    }

    /// The clients whose last delivery came from an edge.
    fn at(&self, edge: Edge) -> Vec<usize> {
        let at = |all: &[Diary]| {
            (0..all.len())
                .filter(|client| all[*client].edge() == edge)
                .collect()
        };
        self.people.diaries.read(at)
    }

    /// Waits until `happened` gives a time for each client. Returns the durations from `since`, or `None` after a timeout.
    async fn times(
        &self,
        clients: &[usize],
        since: Instant,
        happened: impl Fn(&Diary) -> Option<Instant>,
    ) -> Vec<Option<Duration>> {
        let times = |all: &[Diary]| -> Vec<Option<Duration>> {
            let times = clients.iter().map(|client| happened(&all[*client]));
            times.map(|at| at.map(|at| at - since)).collect()
        };
        let diaries = &self.people.diaries;
        diaries
            .until(PATIENCE, |all| times(all).iter().all(Option::is_some))
            .await;
        diaries.read(times)
    }

    /// Stops the clients once they have read everything, and audits their deliveries and the exported log against the acks.
    pub async fn end(mut self) -> Result<()> {
        if let Err(unfinished) = self.people.finish(PATIENCE).await {
            self.report.failures.push(format!("at the end: {unfinished}"));
        }
        let ledger = &self.people.ledger;
        let acked = ledger.of(0);
        self.report.acked += ledger.total();
        self.people.diaries.read(|all| {
            for reader in all.iter().map(|diary| &diary.reader) {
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
