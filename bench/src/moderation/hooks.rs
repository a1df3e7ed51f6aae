//! A slow pre-send hook, and one that hangs for one group. Both fail closed, with a timeout of 5 s.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures_util::future::{join_all, try_join_all};
use http::Method;
use serde_json::{Value, json};
use throng_harness::observe;
use throng_replay::hook::{Hook, Review};

use super::{Group, ModerationArgs};
use crate::cluster::Cluster;
use crate::limits;
use crate::limits::bystander::{Bystander, Latency};
use crate::limits::flood::pause;
use crate::limits::session::{Session, Tally, offer_all, sends};
use crate::report::Findings;

/// The delay of the slow hook: far above the timeout of an edge's attempt.
const SLOW: Duration = Duration::from_secs(3);

/// The delay of a hanging call: far above the hook's timeout.
const HANG: Duration = Duration::from_secs(60);

/// The length of a round's load. The group's slots fill, its calls time out, and its circuit breaker opens.
const LOAD_TIME: Duration = Duration::from_secs(7);

/// The pause before each round's load. Its last two thirds are the baseline.
const QUIET_TIME: Duration = Duration::from_secs(9);

/// The sessions of a hanging group: enough that no session's limit of requests in flight lowers the load.
const HANGING_SESSIONS: usize = 16;

/// The other group's p99 under load, relative to its p99 alone.
const RATIO_MAX: f64 = 2.0;

/// The attempts of an edge that a core node did not answer. Only those can make it count the node as silent.
const UNANSWERED: &str = "throng_gateway_upstream_failures_total";

const POLICY: &str = "moderation/policy";

/// Each sender sends one message through the SDK, which retries it until the hook has answered.
pub async fn slow(args: &ModerationArgs, cluster: &Cluster, findings: &mut Findings) -> Result<Value> {
    let factory = cluster.factory(1)?;
    let group = Group::create(cluster, &factory, "slow", args.senders).await?;
    let hook = install(cluster, |_| SLOW).await?;
    let before = observe::total(&cluster.edges, UNANSWERED).await?;
    let began = Instant::now();
    let channels = group.channels.iter();
    let acks = join_all(channels.map(|channel| group.member.send(&group.id, channel, "hello"))).await;
    let seconds = began.elapsed().as_secs_f64();
    let unanswered = observe::total(&cluster.edges, UNANSWERED).await? - before;
    let (messages, stored) = (u64::from(args.senders), group.stored().await?);
    let calls: u64 = hook.calls().values().sum();
    if let Some(error) = acks.iter().find_map(|ack| ack.as_ref().err()) {
        findings.check(false, format_args!("slow-hook: a send failed: {error}"));
    }
    findings.check(
        [calls, stored] == [messages; 2],
        format_args!("slow-hook: {calls} calls and {stored} entries for {messages} messages"),
    );
    findings.at_most("slow-hook: attempts without an answer", unanswered as f64, 0.0);
    remove(cluster, &hook).await?;
    Ok(
        json!({"messages": messages, "calls": calls, "stored": stored, "unanswered": unanswered, "seconds": seconds}),
    )
}

/// Both groups write to the same shard. Each round has a new hanging group, whose circuit breaker is still closed.
pub async fn isolation(args: &ModerationArgs, cluster: &Cluster, findings: &mut Findings) -> Result<Value> {
    let delay = |review: &Review| match review.group.starts_with("hanging") {
        true => HANG,
        false => Duration::ZERO,
    };
    let hook = install(cluster, delay).await?;
    let placement = limits::cluster::Cluster::open(cluster.ctl.clone()).await?;
    let bystander = Bystander::start(placement.default_app("answered")?, vec![(0, 0)]).await?;
    let (mut quiet, mut loaded, mut outcomes) = (Vec::new(), Vec::new(), Vec::new());
    for round in 0..args.rounds {
        let app = placement.default_app(&format!("hanging-{round}"))?;
        let factory = app.factory()?;
        Session::owner(&factory, &app).await?;
        let member = |number: usize| Session::member(&factory, &app, format!("spammer-{number}"), 0, 0);
        let mut sessions = try_join_all((0..HANGING_SESSIONS).map(member)).await?;
        quiet.push(pause(QUIET_TIME).await);
        let start = Instant::now();
        let end = OnceLock::from(start + LOAD_TIME);
        let offered = offer_all(&mut sessions, args.hang_rate, &end, |_| sends).await?;
        outcomes.extend(offered.into_iter().flatten());
        loaded.push(start..start + LOAD_TIME);
    }
    let acks = bystander.finish().await?;
    let (answered, hanging) = (Tally::of(&acks), Tally::of(&outcomes));
    let (alone, beside) = (Latency::of(&acks, &quiet), Latency::of(&acks, &loaded));
    let mut calls = hook.calls();
    let unreviewed = answered
        .acked
        .saturating_sub(calls.remove("answered").unwrap_or(0));
    let hanging_calls: u64 = calls.values().sum();
    let ratio = beside.p99_ms.unwrap_or(f64::NAN) / alone.p99_ms.unwrap_or(f64::NAN);
    findings.check(
        answered.refused.is_empty(),
        format_args!("isolation: the other group: {answered}"),
    );
    findings.at_most("isolation: its messages without a call", unreviewed as f64, 0.0);
    findings.at_most(
        "isolation: acks without the hook's answer",
        hanging.acked as f64,
        0.0,
    );
    let rate = hanging.offered as f64 / (LOAD_TIME * args.rounds).as_secs_f64();
    if findings.require(hanging_calls > 0, "isolation: no call hung")
        && findings.require_load("isolation", rate, args.hang_rate.into())
    {
        findings.at_most("isolation: its p99 relative to its p99 alone", ratio, RATIO_MAX);
    }
    remove(cluster, &hook).await?;
    Ok(json!({
        "ratio": ratio, "alone": alone, "beside": beside, "answered": answered, "unreviewed": unreviewed,
        "hanging": hanging, "hanging_calls": hanging_calls,
    }))
}

/// Starts a hook that allows every message after a delay, and makes it the app's default.
async fn install(cluster: &Cluster, delay: fn(&Review) -> Duration) -> Result<Hook> {
    let script = move |review: &Review| (delay(review), json!({"action": "allow"}));
    let (api, hook) = (&cluster.api, Hook::start(Box::new(script))?);
    let response = api
        .request(Method::PUT, "moderation/hooks/bench", hook.settings())
        .await?;
    hook.trust(response.as_bytes())?;
    api.request(Method::PUT, POLICY, json!({"word_lists": [], "hook": "bench"}))
        .await?;
    Ok(hook)
}

/// Removes the app's default. Fails if the hook has refused a call, which voids the measurement.
async fn remove(cluster: &Cluster, hook: &Hook) -> Result<()> {
    let invalid = hook.invalid();
    ensure!(
        invalid.is_empty(),
        "the hook refused a call: {:?}",
        invalid.first()
    );
    cluster
        .api
        .request(Method::DELETE, POLICY, Value::Null)
        .await
        .map(drop)
}
