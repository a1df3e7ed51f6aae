//! Delays each stage of a message in turn. `throng ctl why` must name that stage, and account for 90 % of the delay.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hyper::StatusCode;
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, From, GroupId, Subscription};
use throng_harness::poll;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Trial;
use super::stage::{POLL, SHAPE, Stage, config};
use super::symptoms::mock;
use crate::ctl::{Ctl, report};
use crate::proxy::{Party, Weather};
use crate::system::{CORES, Shape};
use crate::{PATIENCE, preload};

/// The name of the probes' group and channel.
const PROBE: &str = "probe";

/// A delay of links and disks: too short for a timeout or an election.
const SHORT: Duration = Duration::from_millis(600);

/// A delay that outlasts several attempts of the sender.
const LONG: Duration = Duration::from_secs(2);

/// Holds an edge's workers, but not its feeds, while a file named after the process exists.
const HOLD_WORKERS: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <errno.h>
#include <unistd.h>

int epoll_wait(int fd, struct epoll_event *events, int most, int timeout) {
    int ready = epoll_pwait(fd, events, most, timeout, NULL), error = errno;
    char name[16] = {0}, marker[4096];
    prctl(PR_GET_NAME, name);
    snprintf(marker, sizeof marker, "%s/hold-%d", getenv("THRONG_HOLD_WORKERS"), getpid());
    while (strncmp(name, "throng-worker", 13) == 0 && access(marker, F_OK) == 0) usleep(2000);
    errno = error;
    return ready;
}
"#;

/// A sender at edge 1, and a subscriber at edge 2.
struct Probe {
    stage: Stage,
    sender: Client,
    _reader: Client,
    subscription: Subscription,
    /// The marker file that holds the workers of edge 2.
    hold: PathBuf,
}

pub(super) async fn run(trial: &mut Trial<'_>) -> Result<()> {
    let mut tasks = JoinSet::new();
    let url = mock(StatusCode::OK, LONG, &mut tasks).await?;
    let mut probe = Probe::start(trial, &url).await?;
    let hook = json!({"url": url, "timeout_ms": 5_000, "on_failure": "reject"});
    probe.stage.ctl.api("PUT", "moderation/hooks/review", &hook)?;
    for (name, stage, process, delay) in [
        ("uplink", "retries", "edge-1", SHORT),
        ("queue", "queue", "edge-1", SHORT),
        ("hook", "hook", "core-1", LONG),
        ("commit", "commit", "core-1", SHORT),
        ("back_end", "commit", "core-1", SHORT),
        ("feed", "feed", "edge-2", SHORT),
        ("fanout", "fanout", "edge-2", LONG),
        ("edge_restart", "retries", "edge-1", LONG),
    ] {
        probe.await_calm().await?;
        let began = Instant::now();
        let seq = probe.delayed(name, delay).await.context(name)?;
        let elapsed = began.elapsed();
        probe.heal()?;
        let answer = probe.why(seq).await?;
        let cause = &answer["cause"];
        if cause["stage"] != stage || cause["process"] != process {
            trial.violation(format!("{name} is not blamed on {stage} at {process}: {answer}"));
        }
        let share = cause["ms"].as_f64().unwrap_or(0.0) / 1_000.0 / delay.as_secs_f64();
        trial.measure(
            &format!("{name}_share"),
            share,
            0.9..=elapsed.div_duration_f64(delay) + 0.1,
        );
    }
    probe.stage.audit(trial).await
}

impl Probe {
    async fn start(trial: &Trial<'_>, hook_url: &str) -> Result<Self> {
        let library = preload::build(&trial.dir, "workers", HOLD_WORKERS)?;
        let variables = vec![
            ("LD_PRELOAD", library.display().to_string()),
            ("THRONG_HOLD_WORKERS", trial.dir.display().to_string()),
            ("THRONG_CORE_WEBHOOKS_ALLOW_ORIGINS", format!("[{hook_url:?}]")),
            ("THRONG_GATEWAY_WORKERS", "2".to_owned()),
        ];
        let shape = Shape {
            edges: 2,
            regions: 1,
            message: 1,
            ..SHAPE
        };
        let stage = Stage::custom(trial, "cluster", &trial.orders.binary, shape, variables).await?;
        stage.lead(1, None).await?;
        let proxied = Ctl::new(&stage.ctl.binary, &stage.system.cluster_of(1, &[1])?);
        let sender = Client::connect(config(&proxied, "sender", 1)?).await?;
        let reader = Client::connect(config(&stage.ctl, "reader", 2)?).await?;
        let (group, channel) = names()?;
        sender.create_group(&group).await?;
        sender.create_channel(&group, &channel).await?;
        reader.join(&group).await?;
        Ok(Self {
            subscription: reader.subscribe(&group, &channel, From::Start).await?,
            hold: trial
                .dir
                .join(format!("hold-{}", stage.system.pid(Party::Edge(2))?)),
            stage,
            sender,
            _reader: reader,
        })
    }

    /// Sends a message under a fault, and returns its seq once it is delivered.
    async fn delayed(&mut self, fault: &str, delay: Duration) -> Result<u64> {
        let Stage { system, ctl, .. } = &mut self.stage;
        let slow = Weather {
            delay,
            ..Weather::default()
        };
        let cores = (1..=CORES).map(Party::Core);
        match fault {
            "uplink" => system.net.set(Party::Clients(1), Party::Edge(1), slow),
            "queue" => cores.for_each(|core| system.net.set(Party::Edge(1), core, slow)),
            "hook" => drop(ctl.api(
                "PUT",
                &format!("groups/{PROBE}/moderation"),
                &json!({"hook": "review"}),
            )?),
            "commit" | "back_end" => system.disks.iter().try_for_each(|disk| disk.delay(delay))?,
            "feed" => cores.for_each(|core| system.net.set(core, Party::Edge(2), slow)),
            "fanout" => std::fs::write(&self.hold, "")?,
            _ => system.kill_edge(1)?,
        }
        let seq = match fault {
            "back_end" => {
                let path = format!("groups/{PROBE}/channels/{PROBE}/messages");
                let sent: Value = serde_json::from_str(&ctl.api("POST", &path, &json!({"text": "late"}))?)?;
                sent["seq"].as_u64().context("no seq")?
            }
            "edge_restart" => {
                let sending = tokio::spawn(send(self.sender.clone()));
                sleep(delay).await;
                system.start_edge(1)?;
                sending.await??
            }
            _ => send(self.sender.clone()).await?,
        };
        if fault == "fanout" {
            sleep(delay).await;
            std::fs::remove_file(&self.hold)?;
        }
        self.await_delivery(seq).await
    }

    fn heal(&self) -> Result<()> {
        let Stage { system, ctl, .. } = &self.stage;
        system.net.calm();
        system.disks.iter().try_for_each(|disk| disk.release())?;
        ctl.api("PUT", &format!("groups/{PROBE}/moderation"), &json!({}))
            .map(drop)
    }

    /// Sends messages until one is reported as not slow.
    async fn await_calm(&mut self) -> Result<()> {
        poll(PATIENCE, POLL, async || {
            let seq = self.await_delivery(send(self.sender.clone()).await?).await?;
            let answer = self.why(seq).await?;
            ensure!(
                answer["verdict"] == "not_slow",
                "no message is fast without a fault: {answer}"
            );
            Ok(())
        })
        .await
    }

    async fn await_delivery(&mut self, seq: u64) -> Result<u64> {
        while timeout(PATIENCE, self.subscription.recv())
            .await?
            .context("the subscription ended")?
            .seq
            .0
            < seq
        {}
        Ok(seq)
    }

    async fn why(&self, seq: u64) -> Result<Value> {
        let args = [
            "why",
            "--group",
            PROBE,
            "--channel",
            PROBE,
            &seq.to_string(),
            "--json",
        ];
        report(&self.stage.ctl.output(&args).await?)
    }
}

fn names() -> Result<(GroupId, ChannelId)> {
    Ok((GroupId::new(PROBE)?, ChannelId::new(PROBE)?))
}

async fn send(sender: Client) -> Result<u64> {
    let (group, channel) = names()?;
    Ok(sender.send(&group, &channel, "late").await?.seq.0)
}
