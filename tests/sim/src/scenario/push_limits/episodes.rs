//! The script of a run, and its checks. Their bounds restate the manual.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeBounds};
use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use rand::rngs::StdRng;
use throng_protocol::cluster::push::QuotaState;
use throng_protocol::ids::UserId;
use throng_protocol::push::RoundKind;
use throng_push::Verdict;

use super::app::MEMBERS;
use super::services::Service::{self, Metered, Rated};
use super::services::{QUOTA, REQUEST_SIZE};
use super::steps::{GROUPS, Script};
use super::{MS, SECOND};
use crate::net::Us;
use crate::rng;

const ALL: usize = GROUPS.end;

/// A request of each worker.
const REQUESTS: u64 = (ALL * REQUEST_SIZE) as u64;

/// A worker that has lost its shard may still send for this long after the takeover.
const OVERLAP: Us = 3 * SECOND;

impl Script<'_> {
    pub fn play(&mut self, seed: u64) -> Result<()> {
        let random = &mut rng::stream(seed, "push limits");
        for group in GROUPS {
            self.stage.transfer(self.shard(group), group)?;
        }
        self.stage
            .call_on(&self.app, |app| async move { app.add_devices(Rated).await })??;
        self.drain()?;
        self.one_busy_worker()?;
        self.mention_under_load()?;
        self.retry_after()?;
        self.takeovers(random)?;
        self.partial_failures()?;
        self.wrong_credentials(random)?;
        self.quota(random)?;
        for service in Service::ALL {
            self.check_rate(service);
            self.check_repeats(service);
        }

        Ok(())
    }

    fn one_busy_worker(&mut self) -> Result<()> {
        self.traffic(1, 10 * SECOND)?;
        let batches = self.services.batches(Rated, 0);
        let start = batches.first().context("nothing was pushed")?.at;
        let percent = |seconds: Range<u64>| {
            let time = start + seconds.start * SECOND..start + seconds.end * SECOND;
            let within = batches.iter().filter(|batch| time.contains(&batch.at));
            let sent: usize = within.map(|batch| batch.pushes.len()).sum();
            100 * sent as u64 / (u64::from(Rated.rate().per_second) * (seconds.end - seconds.start))
        };
        self.check("% of the rate in the middle of the ramp", percent(2..4), 35..=80);
        self.check("% of the rate for one busy worker", percent(5..8), 75..);
        Ok(())
    }

    /// The last user's turn in the ordinary rounds is seconds away.
    fn mention_under_load(&mut self) -> Result<()> {
        self.traffic(ALL, 3 * SECOND)?;
        let user = self.app.users[MEMBERS - 1].0.clone();
        self.stage
            .call_on(&self.app, |app| async move { app.send(1, vec![user]).await })??;
        let acked = self.stage.now;
        self.traffic(ALL, 2 * SECOND)?;
        let batches = self.services.batches(Rated, 0);
        let mut named = batches
            .iter()
            .filter(|batch| batch.accepted().any(|push| push.notification.mention));
        let latency = named
            .next()
            .map_or(Us::MAX, |batch| batch.at.saturating_sub(acked));
        self.check("ms until a mention by name under load", latency / MS, ..=1_700);
        Ok(())
    }

    fn retry_after(&mut self) -> Result<()> {
        let (from, delay) = (self.stage.now, 3 * SECOND);
        self.services.faults.lock().retry_after = Some(Duration::from_micros(delay));
        self.traffic(ALL, delay + SECOND)?;
        let batches = self.services.batches(Rated, from);
        let refused = batches.iter().find(|batch| batch.accepted().count() == 0);
        let asked = refused.context("no batch was refused")?.answered_at;
        let during = batches.iter().filter(|batch| batch.at + 10 * MS < asked + delay);
        let last = during.map(|batch| batch.at.saturating_sub(asked)).max();
        self.check(
            "ms until all workers obey a Retry-After",
            last.unwrap_or(0) / MS,
            ..=1_000,
        );
        Ok(())
    }

    fn takeovers(&mut self, random: &mut StdRng) -> Result<()> {
        let shard = self.shard(random.random_range(GROUPS));
        let next = (self.stage.leader(shard)? + 1) % ALL;
        self.stage.transfer(shard, next)?;
        self.traffic(ALL, 3 * SECOND)?;
        self.crash_worker(random.random_range(GROUPS))?;
        self.traffic(ALL, 4 * SECOND)?;
        self.stage
            .isolate_leader(self.shard(random.random_range(GROUPS)), 3 * SECOND)?;
        self.drain()?;
        self.check("pushes missed across takeovers", self.missed(), ..=0);
        Ok(())
    }

    fn partial_failures(&mut self) -> Result<()> {
        let from = self.stage.now;
        self.services.faults.lock().failures = 0.015;
        self.send(ALL)?;
        self.drain()?;
        self.services.faults.lock().failures = 0.0;
        let batches = self.services.batches(Rated, from);
        let partial = batches
            .iter()
            .filter(|batch| (1..batch.pushes.len()).contains(&batch.accepted().count()));
        self.check("batches that partly fail", partial.count() as u64, 1..);
        self.check("pushes missed with partial failures", self.missed(), ..=0);
        Ok(())
    }

    /// The credentials become wrong during the rounds. Some tokens are really dead, among them a run that is longer than a request.
    fn wrong_credentials(&mut self, random: &mut StdRng) -> Result<()> {
        let run = random.random_range(0..MEMBERS / 2);
        let is_dead = |index: &usize| (run..run + 25).contains(index) || random.random_bool(0.03);
        let dead = (0..MEMBERS - 40).filter(is_dead);
        let dead: BTreeSet<UserId> = dead.map(|index| self.app.users[index].0.clone()).collect();
        self.services.faults.lock().dead.clone_from(&dead);
        self.send(ALL)?;
        self.stage.run_for(random.random_range(1_000..2_000) * MS);
        let from = self.stage.now;
        self.services.faults.lock().wrong_credentials = true;
        self.send(ALL)?;
        self.until(Rated, |status| {
            status
                .error
                .as_ref()
                .is_some_and(|error| error.contains("credentials"))
        })?;
        self.stage.run_for(2 * SECOND);
        self.services.faults.lock().wrong_credentials = false;
        let batches = self.services.batches(Rated, from);
        let verdicts = batches.iter().flat_map(|batch| &batch.verdicts);
        let refused = verdicts.filter(|verdict| matches!(verdict, Verdict::Suspect(_)));
        self.check(
            "pushes with wrong credentials",
            refused.count() as u64,
            REQUESTS..,
        );
        self.drain()?;
        let removed = self
            .stage
            .call_on(&self.app, |app| async move { app.removed().await })??;
        self.check(
            "valid tokens removed",
            removed.difference(&dead).count() as u64,
            ..=0,
        );
        self.check("dead tokens kept", dead.difference(&removed).count() as u64, ..=0);
        self.check("pushes missed with wrong credentials", self.missed(), ..=0);
        Ok(())
    }

    /// Each phase may exceed its bound by a second of sending. A crash also forgets the usage since the last save.
    fn quota(&mut self, random: &mut StdRng) -> Result<()> {
        let second = u64::from(Metered.rate().per_second);
        let unreserved = QUOTA.per_day * u64::from(100 - QUOTA.reserve_percent) / 100;
        self.stage
            .call_on(&self.app, |app| async move { app.add_devices(Metered).await })??;
        self.send(ALL)?;
        self.stage.run_for(random.random_range(4_000..6_000) * MS);
        self.crash_worker(random.random_range(GROUPS))?;
        self.until(Metered, |status| status.limits.quota == QuotaState::Reserved)?;
        let bounds = unreserved..=unreserved + 2 * second;
        self.check(
            "ordinary pushes within the quota",
            self.metered(RoundKind::Ordinary),
            bounds,
        );

        for group in GROUPS {
            for users in [0..50, 50..100] {
                let users = self.app.users[users].iter().map(|(user, _)| user.clone());
                let users: Vec<_> = users.collect();
                self.stage
                    .call_on(&self.app, |app| async move { app.send(group, users).await })??;
            }
        }
        self.until(Metered, |status| status.limits.quota == QuotaState::Exhausted)?;
        let total = |script: &Self| script.metered(RoundKind::Ordinary) + script.metered(RoundKind::Named);
        let used = total(self);
        let bounds = QUOTA.per_day..=QUOTA.per_day + 2 * second;
        self.check("pushes within the quota and its reserve", used, bounds);

        // The usage is stored by now, so the rounds that wait must go on waiting.
        self.stage.run_for(1_500 * MS);
        GROUPS.for_each(|place| self.stage.restart_core(place));
        self.until(Metered, |status| status.limits.quota == QuotaState::Exhausted)?;
        self.check(
            "pushes beyond the quota after a restart",
            total(self) - used,
            ..=0,
        );
        Ok(())
    }

    /// The excess over the rate in any window is the highest level of a leaky bucket.
    fn check_rate(&mut self, service: Service) {
        let rate = u64::from(service.rate().per_second);
        let (mut level, mut highest, mut at) = (0_u64, 0, 0);
        for batch in self.services.batches(service, 0) {
            level = level.saturating_sub(rate * (batch.at - at)) + batch.pushes.len() as u64 * SECOND;
            (highest, at) = (highest.max(level), batch.at);
        }
        let subject = format!("{}: most pushes above the rate in a window", service.name());
        self.check(&subject, highest / SECOND, ..=rate * 3 / 10 + REQUESTS);
    }

    fn check_repeats(&mut self, service: Service) {
        let (takeovers, mut last, mut repeats) = (self.services.takeovers.lock().clone(), BTreeMap::new(), 0);
        for batch in self.services.batches(service, 0) {
            for push in batch.accepted() {
                let message = push.notification.message.as_ref();
                let key = (push.target.clone(), message.map(|message| message.position.seq));
                if let Some(before) = last.insert(key, batch.at) {
                    let is_excused = takeovers
                        .iter()
                        .any(|at| *at <= batch.at && before < at + OVERLAP);
                    repeats += u64::from(!is_excused);
                }
            }
        }
        self.check(
            &format!("{}: repeats without a takeover", service.name()),
            repeats,
            ..=0,
        );
    }

    /// The pairs of a group and a valid token without an accepted push for the group's newest message.
    fn missed(&self) -> u64 {
        let batches = self.services.batches(Rated, 0);
        let pushes = batches.iter().flat_map(|batch| batch.accepted());
        let shown = pushes.filter_map(|push| {
            let message = push.notification.message.as_ref()?;
            Some((&message.group, message.position.seq, &push.user))
        });
        let (shown, faults) = (shown.collect::<BTreeSet<_>>(), self.services.faults.lock());
        let mut missed = 0;
        for ((_, channel), seq) in self.app.groups.iter().zip(&self.newest) {
            for (user, _) in self
                .app
                .users
                .iter()
                .filter(|(user, _)| !faults.dead.contains(user))
            {
                missed += u64::from(!shown.contains(&(&channel.group, *seq, user)));
            }
        }
        missed
    }

    /// The pushes of a kind of round that [`Metered`] has accepted.
    fn metered(&self, kind: RoundKind) -> u64 {
        let batches = self.services.batches(Metered, 0);
        let pushes = batches.iter().flat_map(|batch| batch.accepted());
        pushes.filter(|push| push.notification.kind == kind).count() as u64
    }

    fn check(&mut self, subject: &str, value: u64, bounds: impl RangeBounds<u64> + std::fmt::Debug) {
        let figure = format!("{subject}: {value}, expected {bounds:?}");
        self.findings.check(bounds.contains(&value), figure);
    }
}
