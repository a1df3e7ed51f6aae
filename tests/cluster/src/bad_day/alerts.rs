//! A real Prometheus with `deploy/prometheus.yml`. Each alert must name a fault that was injected, and end with it.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Result, anyhow};
use serde::Deserialize;
use serde_json::json;
use throng_harness::free_ports;

use super::Report;
use crate::deployment::Deployment;
use crate::process::{Running, log_file, succeed};

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/prometheus.yml");

/// The interval of scrapes and of rule evaluations.
const STEP_S: u64 = 5;
/// How long an alert may outlast its cause: the rules of brief faults look back for a minute.
const LAG_MAX_S: u64 = 90;

/// A fault that has ended.
pub(super) struct Cause {
    /// The alerts that it explains.
    alerts: &'static [&'static str],
    /// The one that must fire.
    required: Option<&'static str>,
    /// The value of a label by which they name it.
    subject: Option<String>,
    seconds: RangeInclusive<u64>,
}

impl Cause {
    /// On one machine, the kernel drops datagrams that a starved process does not read.
    pub fn peak(began: SystemTime) -> Self {
        Self::until_now(
            &["ThrongOverloaded", "ThrongUdpDrops", "ThrongPacketLoss"],
            None,
            began,
        )
    }

    /// A raid with its cleanup overloads only a slow machine.
    pub fn raid(began: SystemTime) -> Self {
        Self {
            required: None,
            ..Self::peak(began)
        }
    }

    pub fn hung_disk(node: usize, began: SystemTime) -> Self {
        let alerts = &["ThrongDiskStalled", "ThrongNotReady", "ThrongReplicaStalled"];
        Self::until_now(alerts, Some(node), began)
    }

    pub fn lost_node(node: usize, began: SystemTime) -> Self {
        Self::until_now(
            &["ThrongProcessGone", "ThrongCoreNodeOutOfReach"],
            Some(node),
            began,
        )
    }

    fn until_now(alerts: &'static [&'static str], node: Option<usize>, began: SystemTime) -> Self {
        Self {
            alerts,
            required: alerts.first().copied(),
            subject: node.map(|id| format!("core-{id}")),
            seconds: unix_s(began)..=unix_s(SystemTime::now()) + LAG_MAX_S,
        }
    }

    fn explains(&self, alert: &Alert) -> bool {
        let is_named = |subject| alert.labels.values().any(|value| value == subject);
        self.alerts.contains(&alert.name())
            && self.subject.as_ref().is_none_or(is_named)
            && self.seconds.contains(&alert.first_s)
            && self.seconds.contains(&alert.last_s)
    }
}

/// One uninterrupted period in which an alert fired.
struct Alert {
    labels: BTreeMap<String, String>,
    first_s: u64,
    last_s: u64,
}

impl Alert {
    fn name(&self) -> &str {
        self.labels.get("alertname").map_or("", String::as_str)
    }
}

pub(super) struct Prometheus {
    pub causes: Vec<Cause>,
    promtool: PathBuf,
    targets: PathBuf,
    address: SocketAddr,
    began_s: u64,
    _server: Running,
}

impl Prometheus {
    pub fn start(binary: &Path, dir: &Path, cluster: &Deployment) -> Result<Self> {
        let (config, targets) = (dir.join("prometheus.yml"), dir.join("targets.json"));
        let (step, address) = (format!("{STEP_S}s"), free_ports(1)?[0]);
        // JSON is YAML too.
        let settings = json!({
            "global": {"scrape_interval": step, "evaluation_interval": step},
            "rule_files": [RULES],
            "scrape_configs": [{"job_name": "throng", "file_sd_configs": [{"files": [targets], "refresh_interval": step}]}],
        });
        fs::write(&config, settings.to_string())?;
        let mut command = Command::new(binary);
        command.arg("--config.file").arg(config);
        command.arg("--storage.tsdb.path").arg(dir.join("prometheus"));
        command.arg(format!("--web.listen-address={address}"));
        let prometheus = Self {
            causes: Vec::new(),
            promtool: binary.with_file_name("promtool"),
            targets,
            address,
            began_s: unix_s(SystemTime::now()),
            _server: Running::start(command.stderr(log_file(&dir.join("prometheus.log"))?))?,
        };
        prometheus.scrape(cluster)?;
        Ok(prometheus)
    }

    /// Makes the processes that run now the targets.
    pub fn scrape(&self, cluster: &Deployment) -> Result<()> {
        let observed = cluster.observed().into_iter();
        let targets =
            observed.map(|(name, address)| json!({"targets": [address], "labels": {"instance": name}}));
        Ok(fs::write(
            &self.targets,
            json!(Vec::from_iter(targets)).to_string(),
        )?)
    }

    pub fn audit(&self, report: &mut Report) -> Result<()> {
        let alerts = self.alerts()?;
        let mut lines = Vec::new();
        for alert in &alerts {
            let (first, last) = (alert.first_s - self.began_s, alert.last_s - self.began_s);
            let labels = alert.labels.iter();
            let labels = labels.filter(|(name, _)| !["alertname", "job"].contains(&name.as_str()));
            let labels = Vec::from_iter(labels.map(|(name, value)| format!("{name}={value}")));
            let line = format!("{} {} from {first} to {last} s", alert.name(), labels.join(" "));
            if !self.causes.iter().any(|cause| cause.explains(alert)) {
                report.check(Err(anyhow!("no fault explains {line}")));
            }
            lines.push(line);
        }
        report.note("alerts", json!(lines));
        for cause in &self.causes {
            let Some(name) = cause.required else { continue };
            if !alerts
                .iter()
                .any(|alert| alert.name() == name && cause.explains(alert))
            {
                let began = cause.seconds.start() - self.began_s;
                report.check(Err(anyhow!("the fault at {began} s has not fired {name}")));
            }
        }
        Ok(())
    }

    fn alerts(&self) -> Result<Vec<Alert>> {
        #[derive(Deserialize)]
        struct Series {
            metric: BTreeMap<String, String>,
            values: Vec<(f64, String)>,
        }
        let mut query = Command::new(&self.promtool);
        query.args(["query", "range", "--format=json"]);
        query.args([format!("--start={}", self.began_s), format!("--step={STEP_S}s")]);
        query.arg(format!("http://{}", self.address));
        query.arg(r#"max without (alertstate, severity) (ALERTS{alertstate="firing"})"#);
        let mut alerts = Vec::new();
        for series in serde_json::from_str::<Vec<Series>>(&succeed(&mut query)?)? {
            let times = Vec::from_iter(series.values.iter().map(|(time, _)| *time as u64));
            alerts.extend(times.chunk_by(|one, next| next - one <= STEP_S).map(|run| Alert {
                labels: series.metric.clone(),
                first_s: run[0],
                last_s: run[run.len() - 1],
            }));
        }
        Ok(alerts)
    }
}

fn unix_s(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
