//! An open-loop peak of sends at core nodes with a finite service rate: goodput must hold, and the backlog must drain afterwards.
//!
//! A closed loop first measures the capacity. Then messages arrive at random sessions and channels of one shard, whether or not earlier
//! ones are acked, and the SDK retries them. The seed modulo 4 selects the height of the peak, and whether one of the two edges is distant.

#![expect(clippy::cast_precision_loss, reason = "counts and times are far below 2^52")]

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use rand::RngExt as _;
use throng_client::{ChannelId, Client as Sdk, Event, From};
use throng_protocol::ids::ShardId;

use super::kit::{Env, MS, SECOND};
use super::testbed::{App, Testbed};
use super::{Findings, Options, Scenario};
use crate::cluster::{Core, EDGES};
use crate::host::spawn;
use crate::net::{Far, Us};
use crate::simulation::WINDOW;
use crate::world::CREATOR;

pub(crate) const SCENARIO: Scenario = Scenario { name: "peak", run };

/// 200 requests/s: a small node needs few messages to saturate.
const SERVICE_MS: u64 = 5;
/// A session has one send in flight per channel, so these two allow more than the largest backlog.
const SESSIONS: usize = 60;
const CHANNELS: usize = 50;
/// The closed loop's sends in flight. They saturate a node, and queue for much less than any timeout.
const WRITERS: usize = 24;

/// The load, the duration and the least goodput of a peak. Load and goodput are multiples of the capacity.
const PEAKS: [(f64, Us, f64); 2] = [(2.0, 8 * SECOND, 0.8), (5.0, 3 * SECOND, 0.7)];
/// The load after the peak.
const CALM: f64 = 0.3;
/// The other app's share of the capacity, which is part of both loads.
const OTHER: f64 = 0.05;
/// The most time to drain the backlog, as a multiple of the ideal time.
const DRAIN_MAX: f64 = 1.5;
/// The most requests and proposed commands per message.
const COPIES_MAX: f64 = 1.1;
/// The highest ack latency of the other app, and of both apps after the drain.
const PROMPT: Us = 2 * SECOND;

/// Starts every body, so that the core nodes can count copies.
const MARKER: &str = "breaking news ";

/// The clients of an app.
struct Crowd {
    env: Env,
    app: App,
    sessions: Vec<Sdk>,
    channels: Vec<ChannelId>,
    /// In the order of submission. The index is part of the body.
    messages: Mutex<Vec<Message>>,
    /// The seq and body of each delivery, by channel.
    delivered: Mutex<Vec<Vec<(u64, Bytes)>>>,
}

struct Message {
    session: usize,
    channel: usize,
    sent: Us,
    /// `Us::MAX` until the ack.
    acked: Us,
    seq: u64,
}

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut testbed = Testbed::start(options, EDGES.into())?;
    let shard = testbed.message_shards()[0];
    if options.seed % 4 >= 2 {
        let far = Far {
            hosts: [testbed.edges[1].host.id].into(),
            delay: 50 * MS,
            jitter: 0,
            lost_ppm: 0,
        };
        testbed.net.set(|net| net.far = Some(far));
    }
    let crowd = Crowd::connect(&mut testbed, "crowd", shard, (SESSIONS, CHANNELS))?;
    let other = Crowd::connect(&mut testbed, "other", shard, (4, 10))?;
    let played = play(&mut testbed, [&crowd, &other], findings);
    testbed.flush();
    crowd.audit();
    other.audit();
    let outcome = testbed.finish();
    let invariants = ["log_matching", "one_leader", "replicas", "state_machine_safety"];
    crowd.env.check_invariants(&outcome, &invariants);
    crowd.env.conclude(findings, outcome, played)
}

fn play(testbed: &mut Testbed, apps: [&Arc<Crowd>; 2], findings: &mut Findings) -> Result<()> {
    let ([crowd, other], (load, duration, goodput_min)) =
        (apps, PEAKS[usize::from(testbed.env.seed % 2 == 1)]);
    let capacity = measure_capacity(testbed, crowd, findings)?;
    let (first_copies, first_proposals) = (copies(testbed), proposals(testbed));
    let acks = |time: Range<Us>| crowd.acks(&time) + other.acks(&time);
    let (start, first_leaders) = (testbed.now, leaders(testbed));
    let offer = |testbed: &mut Testbed, load: f64, time: Us| {
        for _ in 0..time / WINDOW {
            for (app, load) in [(crowd, load - OTHER), (other, OTHER)] {
                app.arrive(testbed, load * capacity * WINDOW as f64 / SECOND as f64);
            }
            testbed.run_for(WINDOW);
            if testbed.now.is_multiple_of(50 * MS) {
                let (env, unready, leaders) = (&testbed.env, testbed.unready(), leaders(testbed));
                env.check("readiness", unready.is_none(), || format!("{unready:?}"));
                env.check("leaders", leaders == first_leaders, || format!("{leaders:?}"));
            }
        }
    };
    offer(testbed, load, duration);
    // The first second fills the queues, so it would hide a collapse.
    let end = testbed.now;
    let goodput = acks(start + SECOND..end) / (duration / SECOND - 1) as f64 / capacity;
    findings.check(
        goodput >= goodput_min,
        format!("goodput at {load} x: {goodput:.2} (at least {goodput_min})"),
    );

    let ideal = duration as f64 * (load - 1.0) / (1.0 - CALM);
    let backlog = || crowd.count(|message| message.sent < end && message.acked == Us::MAX);
    while backlog() > 0 && ((testbed.now - end) as f64) < DRAIN_MAX * ideal {
        offer(testbed, CALM, 100 * MS);
    }
    let (drained, left) = (testbed.now, backlog());
    let drain = (drained - end) as f64 / ideal;
    findings.check(
        left == 0,
        format!("backlog: {left} after {drain:.2} x the ideal time (at most {DRAIN_MAX})"),
    );
    offer(testbed, CALM, SECOND);
    let settled = testbed.run_until(100 * MS, &mut |_| {
        apps.iter()
            .all(|app| app.count(|message| message.acked == Us::MAX) == 0)
    });

    other.check_latency("the other app", start, findings);
    crowd.check_latency("after the drain", drained, findings);
    let copies = copies(testbed) - first_copies;
    let proposals = proposals(testbed) - first_proposals;
    for (name, count) in [("requests", copies as f64), ("proposals", proposals as f64)] {
        let ratio = count / acks(start..Us::MAX);
        findings.check(
            (1.0..=COPIES_MAX).contains(&ratio),
            format!("{name} per ack: {ratio:.2} (at most {COPIES_MAX})"),
        );
    }
    settled
}

/// Throttles the core nodes, and returns the acks per second of a closed loop.
fn measure_capacity(testbed: &mut Testbed, crowd: &Arc<Crowd>, findings: &mut Findings) -> Result<f64> {
    for core in &testbed.cores {
        core.cpu.set_service_ms(SERVICE_MS);
        core.cpu.count_marked(MARKER.as_bytes());
    }
    let until = testbed.now + 2 * SECOND;
    testbed.call_on(crowd, |crowd| crowd.closed_loop(until))?;
    let capacity = crowd.acks(&(until - SECOND..until));
    let is_saturated = (0.8..=1.05).contains(&(capacity * SERVICE_MS as f64 / 1_000.0));
    findings.check(is_saturated, format!("capacity: {capacity} messages/s"));
    Ok(capacity)
}

/// The sends that the core nodes have served.
fn copies(testbed: &Testbed) -> usize {
    testbed.cores.iter().map(|core| core.cpu.marked()).sum()
}

/// The commands that the core nodes have proposed, in any shard.
fn proposals(testbed: &Testbed) -> u64 {
    testbed.cores.iter().map(Core::proposals).sum()
}

/// The term of each shard's leader.
fn leaders(testbed: &Testbed) -> BTreeMap<ShardId, u64> {
    let replicas = testbed.cores.iter().flat_map(Core::progress);
    replicas
        .filter_map(|replica| Some((replica.shard, replica.leads?)))
        .collect()
}

fn body(number: usize) -> Bytes {
    format!("{MARKER}{number}").into()
}

impl Crowd {
    fn connect(
        testbed: &mut Testbed,
        name: &'static str,
        shard: ShardId,
        (sessions, channels): (usize, usize),
    ) -> Result<Arc<Self>> {
        let app = testbed.add_app(name)?;
        let crowd = Arc::new(Self {
            env: testbed.env.clone(),
            channels: testbed.add_channels(&app, shard, channels)?,
            sessions: testbed.connect(name, CREATOR, sessions)?,
            app,
            messages: Mutex::default(),
            delivered: Mutex::new(vec![Vec::new(); channels]),
        });
        testbed.call_on(&crowd, Self::subscribe)??;
        Ok(crowd)
    }

    async fn subscribe(self: Arc<Self>) -> Result<()> {
        for (place, channel) in self.channels.iter().enumerate() {
            let mut events = self
                .app
                .owner
                .subscribe(&self.app.group, channel, From::Start)
                .await?;
            let crowd = Arc::clone(&self);
            spawn(async move {
                while let Some(event) = events.recv_event().await {
                    if let Event::Delivery(delivery) = event {
                        crowd.delivered.lock()[place].push((delivery.seq.0, delivery.entry().body));
                    }
                }
            });
        }
        Ok(())
    }

    async fn closed_loop(self: Arc<Self>, until: Us) {
        let crowd = &self;
        join_all((0..WRITERS).map(|writer| async move {
            while crowd.env.now() < until {
                crowd.send(writer, writer).await;
            }
        }))
        .await;
    }

    /// Starts `mean` sends on average.
    fn arrive(self: &Arc<Self>, testbed: &Testbed, mut mean: f64) {
        let mut random = self.env.random(self.app.name);
        while random.random::<f64>() < mean {
            let [session, channel] =
                [self.sessions.len(), self.channels.len()].map(|count| random.random_range(0..count));
            let crowd = Arc::clone(self);
            drop(testbed.spawn(async move { crowd.send(session, channel).await }));
            mean -= 1.0;
        }
    }

    async fn send(&self, session: usize, channel: usize) {
        let number = self.messages.lock().len();
        self.messages.lock().push(Message {
            session,
            channel,
            sent: self.env.now(),
            acked: Us::MAX,
            seq: 0,
        });
        let (sdk, channel) = (&self.sessions[session], &self.channels[channel]);
        let result = sdk.send(&self.app.group, channel, body(number)).await;
        self.env.check("sends", result.is_ok(), || format!("{result:?}"));
        if let Ok(ack) = result {
            let message = &mut self.messages.lock()[number];
            (message.acked, message.seq) = (self.env.now(), ack.seq.0);
        }
    }

    fn count(&self, matches: impl Fn(&Message) -> bool) -> usize {
        self.messages
            .lock()
            .iter()
            .filter(|message| matches(message))
            .count()
    }

    fn acks(&self, time: &Range<Us>) -> f64 {
        self.count(|message| time.contains(&message.acked)) as f64
    }

    fn check_latency(&self, name: &str, since: Us, findings: &mut Findings) {
        let sent = self.count(|message| message.sent >= since);
        let late = self.count(|message| message.sent >= since && message.acked - message.sent > PROMPT);
        let figure = format!("{name}: {late} of {sent} acks are late (must be below 1 %)");
        findings.check(late * 100 < sent, figure);
    }

    /// Each channel must have delivered exactly its acked messages, and those of a session in the order of submission.
    fn audit(&self) {
        let (mut acked, mut last) = (vec![Vec::new(); self.channels.len()], BTreeMap::new());
        let messages = self.messages.lock();
        for (number, message) in messages
            .iter()
            .enumerate()
            .filter(|(_, message)| message.acked != Us::MAX)
        {
            let previous = last.insert((message.session, message.channel), message.seq);
            self.env.check("order", previous < Some(message.seq), || {
                format!("message {number}")
            });
            acked[message.channel].push((message.seq, body(number)));
        }
        for (mut acked, delivered) in acked.into_iter().zip(self.delivered.lock().iter()) {
            acked.sort_unstable();
            self.env.check("deliveries equal acks", acked == *delivered, || {
                format!("{} acks, {} deliveries", acked.len(), delivered.len())
            });
        }
    }
}
