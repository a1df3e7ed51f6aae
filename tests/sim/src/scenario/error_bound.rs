//! The error bound of rate limits that span nodes, with and without faults.
//!
//! One app has an app-wide limit and another a group limit. Each offers five times its limit, evenly to three channels whose
//! shards have different leaders. A message counts as admitted when it is acked.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use parking_lot::Mutex;
use throng_protocol::cluster::NamedRule;
use throng_protocol::rate_limit::{Kind, Limit, Rule, Scope, Target};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::kit::SECOND;
use super::testbed::{App, Testbed};
use super::{Findings, Options, Scenario};
use crate::cluster::{CORES, EDGES};
use crate::net::Us;
use crate::world::CREATOR;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "error_bound",
    run,
};

const LIMIT: Limit = Limit::per_second(30, 30);

/// Each session sends to each channel once per interval, which makes five times the limit.
const SESSIONS: u32 = 10;
const SEND_INTERVAL: Duration = Duration::from_millis(200);

/// The relative error without faults.
const TOLERANCE: f64 = 0.1;

/// A step that a node's wall clock follows at once, and one that it ignores for some minutes.
const CLOCK_STEP_MS: i64 = 900;
const CLOCK_LEAP_MS: i64 = 3_600_000;

/// The load of one app.
struct Load {
    scope: Scope,
    /// The acks in the current phase, by the place of the channel.
    acks: Arc<Mutex<[u32; CORES as usize]>>,
}

/// The bounds of a phase, whose allowance is the tokens at its start plus the rate times its duration.
struct Bounds {
    /// As multiples of the allowance, before the tolerance.
    allowances: RangeInclusive<f64>,
    /// The bursts that may be admitted on top.
    bursts: f64,
    /// Whether each leader must admit messages.
    all_leaders: bool,
}

const EXACT: Bounds = Bounds {
    allowances: 1.0..=1.0,
    bursts: 0.0,
    all_leaders: true,
};

/// A partition leaves tokens unused at some node, so a later phase may begin with up to a burst in its bucket.
const HEALED: Bounds = Bounds { bursts: 1.0, ..EXACT };

/// Failovers cost time, so a fault has only an upper bound, and half the allowance to show that the load went on.
const fn faulty(sides: f64, bursts: f64) -> Bounds {
    Bounds {
        allowances: 0.5..=sides,
        bursts,
        all_leaders: false,
    }
}

struct Script<'a> {
    testbed: Testbed,
    loads: Vec<Load>,
    findings: &'a mut Findings,
    /// The start of the current phase.
    began: Us,
    /// The tokens in each bucket at that time: it is full at first, and then kept empty until a fault.
    tokens: u32,
}

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut script = Script::start(options, findings)?;
    script.testbed.run_for(6 * SECOND);
    script.end_phase("steady", &EXACT);

    for jump_ms in [CLOCK_STEP_MS, CLOCK_STEP_MS, -CLOCK_LEAP_MS] {
        script.jump(jump_ms);
        script.testbed.run_for(2 * SECOND);
    }
    script.jump(CLOCK_LEAP_MS);
    script.end_phase("clock jumps", &EXACT);

    // Both ends of the link still commit through the third node, which is debited by both.
    script.testbed.cut(0, 1);
    script.testbed.run_for(6 * SECOND);
    script.end_phase("one link cut", &faulty(2.0, 0.0));
    script.heal()?;

    script.testbed.isolate(script.testbed.cores[0].host.id);
    script.testbed.run_for(4 * SECOND);
    script.end_phase("one node isolated", &faulty(1.0, 1.0));
    script.heal()?;

    script.testbed.crash_core(0);
    script.testbed.run_for(2 * SECOND);
    script.testbed.start_core(0);
    script.testbed.await_ready()?;
    script.testbed.spread_leaders()?;
    script.testbed.run_for(3 * SECOND);
    script.end_phase("leader killed and restarted", &faulty(1.0, 1.0));
    Ok(())
}

impl<'a> Script<'a> {
    fn start(options: Options, findings: &'a mut Findings) -> Result<Self> {
        let mut testbed = Testbed::start(options, EDGES.into())?;
        let (of_app, of_group) = (testbed.add_app("app-limit")?, testbed.add_app("group-limit")?);
        let targets = [
            Target::Operator(Scope::App),
            Target::Group(of_group.group.clone()),
        ];
        testbed.spread_leaders()?;
        let (mut loads, mut senders) = (Vec::new(), Vec::new());
        for (app, target) in [of_app, of_group].into_iter().zip(targets) {
            let load = Load {
                scope: target.scope(),
                acks: Arc::default(),
            };
            senders.extend(load.senders(&mut testbed, &app)?);
            let (kind, limit) = (Kind::Message, LIMIT);
            let rule = Rule { target, kind, limit };
            testbed.set_limit(&app, NamedRule { rule, names: None })?;
            loads.push(load);
        }
        senders.into_iter().for_each(|sender| drop(testbed.spawn(sender)));
        let began = testbed.net.now();
        Ok(Self {
            testbed,
            loads,
            findings,
            began,
            tokens: LIMIT.burst,
        })
    }

    /// Moves the wall clocks of all core nodes.
    fn jump(&mut self, ms: i64) {
        self.testbed.cores.iter_mut().for_each(|core| core.host.jump(ms));
    }

    /// Heals the partition, and checks that the limit holds again, with no leader locked out.
    fn heal(&mut self) -> Result<()> {
        self.testbed.heal();
        self.testbed.await_ready()?;
        self.testbed.spread_leaders()?;
        // Links resume at their next retransmission.
        self.testbed.run_for(2 * SECOND);
        self.end_phase("healing", &faulty(2.0, 0.0));
        self.testbed.run_for(6 * SECOND);
        self.end_phase("healed", &HEALED);
        Ok(())
    }

    /// Ends a phase and begins the next.
    fn end_phase(&mut self, phase: &str, bounds: &Bounds) {
        let now = self.testbed.net.now();
        let seconds = Duration::from_micros(now - std::mem::replace(&mut self.began, now)).as_secs_f64();
        let allowance = f64::from(std::mem::take(&mut self.tokens)) + f64::from(LIMIT.rate) * seconds;
        let least = bounds.allowances.start() * (1.0 - TOLERANCE);
        let most =
            bounds.allowances.end() * (1.0 + TOLERANCE) + bounds.bursts * f64::from(LIMIT.burst) / allowance;
        for Load { scope, acks } in &self.loads {
            let acks = std::mem::take(&mut *acks.lock());
            let share = f64::from(acks.iter().sum::<u32>()) / allowance;
            self.findings.check(
                (least..=most).contains(&share) && !(bounds.all_leaders && acks.contains(&0)),
                format!(
                    "{phase}, {seconds:.1} s: the {scope} limit admits {share:.2} of its allowance ({least:.2} to {most:.2}), by shard {acks:?}"
                ),
            );
        }
    }
}

impl Load {
    /// Creates the channels and sessions, and returns one task for each pair.
    fn senders(
        &self,
        testbed: &mut Testbed,
        app: &App,
    ) -> Result<Vec<impl Future<Output = ()> + Send + use<>>> {
        let sessions = testbed.connect(app.name, CREATOR, SESSIONS as usize)?;
        let mut senders = Vec::new();
        for (place, shard) in testbed.message_shards().into_iter().enumerate() {
            let channel = testbed.add_channels(app, shard, 1)?.remove(0);
            for (number, sdk) in (0..).zip(&sessions) {
                let (sdk, group, channel, acks) = (
                    sdk.clone(),
                    app.group.clone(),
                    channel.clone(),
                    Arc::clone(&self.acks),
                );
                senders.push(async move {
                    let mut ticks =
                        interval_at(Instant::now() + SEND_INTERVAL / SESSIONS * number, SEND_INTERVAL);
                    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
                    loop {
                        ticks.tick().await;
                        if sdk
                            .send(&group, &channel, Bytes::from_static(b"hello"))
                            .await
                            .is_ok()
                        {
                            acks.lock()[place] += 1;
                        }
                    }
                });
            }
        }
        Ok(senders)
    }
}
