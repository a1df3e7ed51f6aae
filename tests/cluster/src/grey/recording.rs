//! Records the metrics of a cluster, and evaluates `deploy/prometheus.yml` on them with `promtool test rules`.
//!
//! A recording takes seconds, and rules wait for up to an hour. So it is played in a loop, one scrape per [`STEP_S`]: gauges repeat,
//! while counters and ages keep growing at their recorded rates.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures_util::future::join_all;
use serde_json::{Value, json};
use throng_harness::observe;
use tokio::time::{sleep, timeout};

use super::Trial;
use crate::process;
use crate::system::System;

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/prometheus.yml");

const SCRAPES: usize = 5;
const SCRAPE_PAUSE: Duration = Duration::from_millis(1_500);
/// Prometheus's default.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);

/// The interval of the played samples, and of rule evaluations.
const STEP_S: f64 = 15.0;
/// 65 minutes, which exceeds the longest `for`.
const STEPS: usize = 260;

const COUNTER_SUFFIXES: [&str; 4] = ["_total", "_count", "_sum", "_bucket"];

/// The values of one series in the successful scrapes of its process.
type Samples = [Option<f64>; SCRAPES];

/// Checks that `alert` fires at the end, or with `None` that no alert ever fires.
pub(super) async fn check(trial: &Trial<'_>, system: &System, alert: Option<&str>) -> Result<()> {
    let rules = fs::read_to_string(RULES).context("reading the alert rules")?;
    let observed = system.observed();
    let series = join_all(
        observed
            .iter()
            .map(|(name, address)| record(name, *address, &rules)),
    )
    .await;
    let all = r#"group by (alertname) (last_over_time(ALERTS{alertstate="firing"}[2h]))"#;
    let (expr, expected) = match alert {
        None => (all.to_owned(), json!([])),
        Some(alert) => {
            let wanted =
                format!(r#"group by (alertname) (ALERTS{{alertstate="firing",alertname="{alert}"}})"#);
            let sample = json!({"labels": format!(r#"{{alertname="{alert}"}}"#), "value": 1});
            // A failure then lists the alerts that fire instead.
            (format!("{wanted} or on () {all}"), json!([sample]))
        }
    };
    let (step, end) = (format!("{STEP_S}s"), format!("{}s", STEP_S * STEPS as f64));
    let query = json!({"expr": expr, "eval_time": end, "exp_samples": expected});
    let test = json!({"interval": step, "input_series": series.concat(), "promql_expr_test": [query]});
    // JSON is YAML too.
    let file = json!({"rule_files": [RULES], "evaluation_interval": step, "tests": [test]});
    let path = trial.dir.join("alerts.yml");
    fs::write(&path, format!("{file:#}"))?;
    process::succeed(
        Command::new(&trial.orders.promtool)
            .args(["test", "rules"])
            .arg(path),
    )
    .map(drop)
}

/// The series of one process that the rules use, in promtool's notation.
async fn record(instance: &str, address: SocketAddr, rules: &str) -> Vec<Value> {
    let (address, mut times) = (address.to_string(), Vec::new());
    let mut recorded = BTreeMap::<(String, String), Samples>::new();
    for scrape in 0..SCRAPES {
        sleep(SCRAPE_PAUSE * u32::from(scrape > 0)).await;
        let Ok(Ok((200, text))) = timeout(SCRAPE_TIMEOUT, observe::get(&address, "/metrics")).await else {
            continue;
        };
        for (series, value) in text.lines().filter_map(|line| line.rsplit_once(' ')) {
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            if !name.starts_with('#') && rules.contains(name) {
                let samples = recorded.entry((name.to_owned(), labels.to_owned())).or_default();
                samples[times.len()] = value.parse().ok();
            }
        }
        times.push(Instant::now());
    }
    let target = format!(r#"job="throng",instance="{instance}""#);
    let is_up = times.len() > 1;
    let up = json!({"series": format!("up{{{target}}}"), "values": format!("{}+0x{STEPS}", u8::from(is_up))});
    let series = recorded.iter().filter(|_| is_up).map(|((name, labels), samples)| {
        json!({"series": format!("{name}{{{target},{labels}"), "values": play(name, samples, &times)})
    });
    series.chain([up]).collect()
}

/// `times` has at least two scrapes.
fn play(name: &str, samples: &Samples, times: &[Instant]) -> String {
    let value = |scrape: usize| samples[scrape].unwrap_or_default();
    let rate = |to: usize| (value(to) - value(to - 1)) / (times[to] - times[to - 1]).as_secs_f64();
    let rates = Vec::from_iter((1..times.len()).map(rate));
    // Ages may be rounded to whole seconds.
    let is_age = name.ends_with("_seconds") && rates.iter().all(|rate| (0.5..1.5).contains(rate));
    let grows = is_age || COUNTER_SUFFIXES.iter().any(|suffix| name.ends_with(suffix));
    let mut total = value(0);
    let played = (0..=STEPS).map(|step| {
        total += rates[step % rates.len()] * STEP_S;
        let sample = if grows {
            Some(total)
        } else {
            samples[step % times.len()]
        };
        sample.map_or_else(|| "stale".to_owned(), |sample| sample.to_string())
    });
    Vec::from_iter(played).join(" ")
}
