//! The steps of which episodes consist: traffic, faults and waits.

use std::ops::Range;
use std::sync::Arc;

use anyhow::{Result, bail};
use throng_protocol::cluster::push::{ProviderStatus, WorkerState};
use throng_protocol::ids::{Seq, ShardId};

use super::app::App;
use super::services::{Service, Services};
use super::{MS, STEP_MAX, Stage};
use crate::net::Us;
use crate::scenario::Findings;

/// The places of all groups.
pub(super) const GROUPS: Range<usize> = 0..3;

/// The interval of status queries.
const QUERY: Us = 500 * MS;

/// Every worker has polled within this time.
const POLLED: Us = 1_500 * MS;

pub(super) struct Script<'a> {
    pub stage: &'a mut Stage,
    pub app: Arc<App>,
    pub services: Arc<Services>,
    pub findings: &'a mut Findings,
    /// The last messages of [`Self::send`], by the place of their group.
    pub newest: Vec<Seq>,
}

impl Script<'_> {
    /// Sends a message to each of the first groups.
    pub fn send(&mut self, groups: usize) -> Result<()> {
        let send = |place| {
            self.stage
                .call_on(&self.app, |app| async move { app.send(place, Vec::new()).await })?
        };
        self.newest = (0..groups).map(send).collect::<Result<_>>()?;
        Ok(())
    }

    /// Keeps the workers of the first groups busy for some time.
    pub fn traffic(&mut self, groups: usize, time: Us) -> Result<()> {
        let until = self.stage.now + time;
        while self.stage.now < until {
            self.send(groups)?;
            self.stage.run_for(500 * MS);
        }
        Ok(())
    }

    /// Waits until all workers run, and their status of a service meets a condition.
    pub fn until(&mut self, service: Service, holds: impl Fn(&ProviderStatus) -> bool) -> Result<()> {
        let deadline = self.stage.now + STEP_MAX;
        loop {
            let workers = self
                .stage
                .call_on(&self.app, |app| async move { app.back_end.push_status().await })??;
            let mut providers = workers.iter().flat_map(|worker| &worker.providers);
            if workers.iter().all(|worker| worker.state == WorkerState::Running)
                && providers.all(|status| status.provider != service.name() || holds(status))
            {
                return Ok(());
            }
            if self.stage.now > deadline {
                bail!("at {} us the workers are stuck: {workers:?}", self.stage.now);
            }
            self.stage.run_for(QUERY);
        }
    }

    /// Waits until [`Service::Rated`] has no work left.
    pub fn drain(&mut self) -> Result<()> {
        self.until(Service::Rated, |_| true)?;
        self.stage.run_for(POLLED);
        self.until(Service::Rated, |status| {
            status.running + status.waiting + status.rechecks == 0
        })
    }

    /// Crashes and restarts the node of a group's worker.
    pub fn crash_worker(&mut self, group: usize) -> Result<()> {
        let place = self.stage.leader(self.shard(group))?;
        self.stage.restart_core(place);
        Ok(())
    }

    /// The shard whose leader runs a group's worker.
    pub fn shard(&self, group: usize) -> ShardId {
        self.app.groups[group].0
    }
}
