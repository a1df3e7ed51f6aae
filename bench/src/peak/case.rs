//! The phases of one case: capacity, peak, drain and audit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use throng_protocol::code::Code;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};

use super::client::{BACKOFF_MS_MAX, Mode, OK};
use super::load::Load;
use super::probes::{Moderator, Unready, blamed_app_after, send_steadily, watch_readiness};
use super::report::{Case, Figures, OTHER_APP_LATENCY_MAX};
use super::rig::Rig;
use super::{APP, PeakArgs, Plan, Scenario};
use crate::crowd::on_own_runtime;

/// The timeout of each step before and after the load.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

/// The time between two batches of arrivals.
const TICK: Duration = Duration::from_millis(10);

const RAMP_S: f64 = 2.0;
const WARM_UP_S: f64 = 1.0;
const CAPACITY_S: f64 = 12.0;

/// The share of a peak in which the queues fill. The goodput must hold with it, which reveals an early stall, and without it, which
/// reveals a late collapse.
const ONSET: f64 = 3.0 / 8.0;

/// The load that continues after the peak, as a share of the capacity.
const CALM_FACTOR: f64 = 0.2;

/// The backlog has drained when the pending operations are no more than this time's work. The continuing load keeps some in flight,
/// and a visit stays there once for each of its requests.
const DRAINED_S: f64 = 0.2;

/// How long the last operations may take after the drain, and how long a drain may go without a successful response.
const PATIENCE_S: f64 = 10.0;

/// Offers load, and prints a line for each second.
struct Driver {
    load: Arc<Load>,
    began: Instant,
    /// The second, the offered operations and the acked ones at the last line.
    printed: (u64, usize, usize),
    last_success: Instant,
    responses: BTreeMap<&'static str, u64>,
    longest_tick: Duration,
}

pub fn run(plan: Plan, args: &PeakArgs) -> Result<Case> {
    // The proxy and the probes have a thread of their own, so that they never wait behind the load generator.
    let side = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let mut rig = side.block_on(Rig::start(plan, args))?;
    let app = rig.app("other")?;
    let other = side.block_on(step(
        "preparing the other app",
        Load::prepare(&app, Scenario::Core, plan.edges),
    ))?;
    let figures = on_own_runtime(measure(plan, &mut rig, &other, &side));
    drop(side);
    Ok(Case {
        plan,
        figures: figures?,
    })
}

async fn measure(plan: Plan, rig: &mut Rig, other: &Arc<Load>, side: &Runtime) -> Result<Figures> {
    let (app, unready, mut figures) = (rig.app(APP)?, Unready::default(), Figures::default());
    let load = step(
        "preparing the load",
        Load::prepare(&app, plan.scenario, plan.users),
    )
    .await?;
    let moderator = Moderator::prepare(&app, plan.scenario, Arc::clone(&load));
    let moderator = step("preparing the ban", moderator).await?;
    let leaders = rig.leaders()?;
    rig.restrict()?;
    // The probes cost capacity, so they already run while it is measured.
    let steady = side.spawn(send_steadily(Arc::clone(other)));
    for process in &rig.observed {
        side.spawn(watch_readiness(process.clone(), Arc::clone(&unready)));
    }
    let mut driver = Driver::new(Arc::clone(&load));
    driver.capacity(plan, rig, &mut figures).await?;

    let messages = || load.state.lock().started + other.state.lock().started;
    let proposals_before = step("reading metrics", rig.scrape_proposals()).await?;
    let (messages_before, other_before, began) = (messages(), other.state.lock().offered, Instant::now());
    let peak = Duration::from_secs_f64(plan.seconds);
    let ban = side.spawn(moderator.ban_after(peak / 2));
    let blamed = side.spawn(blamed_app_after(rig.ctl.clone(), peak));
    driver.peak(plan, rig, &mut figures).await;
    steady.abort();
    let is_done = |_: &Driver| load.pending() + other.pending() == 0 && ban.is_finished();
    let tail_s = figures
        .drain_s
        .map_or(OTHER_APP_LATENCY_MAX.as_secs_f64(), |_| PATIENCE_S);
    driver.offer("tail", 0.0, tail_s, &is_done).await;
    *load.retries.mode.lock() = Mode::Stopped;
    figures.unfinished = load.pending();
    figures.unready = unready.lock().clone();
    figures.generator_stall_s = driver.longest_tick.as_secs_f64();
    figures.responses = driver.responses;
    let (ours, others) = (latencies(&load, began), latencies(other, began));
    let timely = others.partition_point(|latency| *latency <= OTHER_APP_LATENCY_MAX);
    figures.other_app_timely = timely as f64 / (other.state.lock().offered - other_before) as f64;
    figures.other_app_p99_s = others.get(others.len() * 99 / 100).map(Duration::as_secs_f64);
    figures.latency_max_s = ours.last().map(Duration::as_secs_f64);
    let mut failures = std::mem::take(&mut load.state.lock().failures);

    rig.lift_restrictions();
    figures.blamed_app = blamed.await?;
    match step("the ban", async { ban.await? }).await {
        Ok(took) => figures.ban_s = Some(took.as_secs_f64()),
        Err(error) => failures.push(format!("{error:#}")),
    }
    for load in [&load, other] {
        let audited = step("reading the logs", load.audit(&mut figures.audit)).await;
        failures.extend(audited.err().map(|error| format!("{error:#}")));
    }
    (figures.failed, figures.first_failure) = (failures.len(), failures.into_iter().next());
    let proposals = step("reading metrics", rig.scrape_proposals()).await? - proposals_before;
    figures.proposals_per_operation = proposals as f64 / (messages() - messages_before) as f64;
    let after = rig.leaders()?;
    figures.leader_changes = leaders
        .iter()
        .filter(|(shard, lead)| after.get(shard) != Some(lead))
        .count();
    Ok(figures)
}

async fn step<T>(name: &'static str, work: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(STEP_TIMEOUT, work).await.context(name)?.context(name)
}

/// The sorted latencies of the successful operations that arrived from `since` on.
fn latencies(load: &Load, since: Instant) -> Vec<Duration> {
    let state = load.state.lock();
    let recent = state.acked.iter().filter(|(arrival, _)| *arrival >= since);
    let mut latencies = Vec::from_iter(recent.map(|(_, latency)| *latency));
    latencies.sort_unstable();
    latencies
}

impl Driver {
    fn new(load: Arc<Load>) -> Self {
        load.retries.responses.lock().clear();
        Self {
            load,
            began: Instant::now(),
            printed: (0, 0, 0),
            last_success: Instant::now(),
            responses: BTreeMap::new(),
            longest_tick: Duration::ZERO,
        }
    }

    async fn capacity(&mut self, plan: Plan, rig: &Rig, figures: &mut Figures) -> Result<()> {
        *self.load.retries.mode.lock() = Mode::ClosedLoop;
        // Writers that started together would stay in lockstep.
        self.offer("warm-up", plan.writers as f64 / RAMP_S, RAMP_S, &|_| false)
            .await;
        self.offer("warm-up", 0.0, WARM_UP_S, &|_| false).await;
        let served = self.responses(OK);
        rig.take_usage();
        let took_s = self.offer("capacity", 0.0, CAPACITY_S, &|_| false).await;
        figures.capacity_per_s =
            (self.responses(OK) - served) as f64 / took_s / self.load.requests_per_operation();
        let usage = rig.take_usage();
        figures.capacity_cpu = usage.charged_s / took_s;
        figures.speed_correction = usage.speed();
        *self.load.retries.mode.lock() = Mode::OpenLoop;
        // The closed loop ignored `retry_after_ms`, which may therefore be at its maximum.
        self.offer("settle", 0.0, 3.0 * PATIENCE_S, &|driver| {
            driver.load.pending() == 0
        })
        .await;
        if let Some(failure) = self.load.state.lock().failures.first() {
            anyhow::bail!("measuring the capacity: {failure}");
        }
        ensure!(
            figures.capacity_per_s > 0.0 && self.load.pending() == 0,
            "the cluster cannot serve the closed loop: lower --writers, or raise --cpu-share or --link-mbit"
        );
        Ok(())
    }

    async fn peak(&mut self, plan: Plan, rig: &Rig, figures: &mut Figures) {
        rig.take_usage();
        let (capacity, before) = (figures.capacity_per_s, self.load.acked());
        let shed = self.responses(Code::Overloaded.name());
        let rate = plan.factor * capacity;
        let onset_s = self.offer("onset", rate, ONSET * plan.seconds, &|_| false).await;
        let after_onset = self.load.acked();
        let steady_s = self
            .offer("peak", rate, (1.0 - ONSET) * plan.seconds, &|_| false)
            .await;
        let took_s = onset_s + steady_s;
        figures.speed_correction /= rig.take_usage().speed();
        figures.goodput = (self.load.acked() - after_onset) as f64 / steady_s / capacity;
        figures.goodput_with_onset = (self.load.acked() - before) as f64 / took_s / capacity;
        figures.sent_factor = (self.load.state.lock().started - before) as f64 / took_s / capacity;
        figures.shed_in_peak = self.responses(Code::Overloaded.name()) - shed;
        figures.backlog = self.load.pending();
        let in_flight = capacity * DRAINED_S * self.load.requests_per_operation();
        // Even an ideal server must wait for a client that has just backed off.
        let work_s = (figures.backlog as f64 - in_flight) / (capacity * (1.0 - CALM_FACTOR));
        figures.ideal_drain_s = work_s.max(BACKOFF_MS_MAX as f64 / 1e3);
        let has_drained = |driver: &Self| driver.load.pending() as f64 <= in_flight;
        let is_over =
            |driver: &Self| has_drained(driver) || driver.last_success.elapsed().as_secs_f64() > PATIENCE_S;
        let limit_s = PATIENCE_S.max(2.0 * figures.ideal_drain_s);
        let took_s = self
            .offer("drain", CALM_FACTOR * capacity, limit_s, &is_over)
            .await;
        figures.drain_s = has_drained(self).then_some(took_s);
    }

    /// Offers `rate` operations/s for `seconds`, or until `is_over`. Returns the seconds that have passed.
    async fn offer(&mut self, phase: &str, rate: f64, seconds: f64, is_over: &dyn Fn(&Self) -> bool) -> f64 {
        let (began, mut offered) = (Instant::now(), 0);
        loop {
            let tick = Instant::now();
            sleep(TICK).await;
            self.longest_tick = self.longest_tick.max(tick.elapsed());
            let elapsed_s = began.elapsed().as_secs_f64();
            let due = (elapsed_s.min(seconds) * rate) as usize;
            self.load.offer(due - offered);
            offered = due;
            if self.began.elapsed().as_secs() > self.printed.0 {
                self.print(phase);
            }
            if elapsed_s >= seconds || is_over(self) {
                return elapsed_s;
            }
        }
    }

    fn responses(&self, name: &str) -> u64 {
        let unprinted = self.load.retries.responses.lock();
        self.responses.get(name).unwrap_or(&0) + unprinted.get(name).unwrap_or(&0)
    }

    fn print(&mut self, phase: &str) {
        let (second, acked) = (self.began.elapsed().as_secs(), self.load.acked());
        let offered = self.load.state.lock().offered;
        let before = std::mem::replace(&mut self.printed, (second, offered, acked));
        let (offered, acked, pending) = (offered - before.1, acked - before.2, self.load.pending());
        let responses = std::mem::take(&mut *self.load.retries.responses.lock());
        eprintln!(
            "{second:3} s {phase:8} offered {offered:5}  acked {acked:5}  pending {pending:6}  {responses:?}"
        );
        if responses.contains_key(OK) {
            self.last_success = Instant::now();
        }
        for (name, count) in responses {
            *self.responses.entry(name).or_default() += count;
        }
    }
}
