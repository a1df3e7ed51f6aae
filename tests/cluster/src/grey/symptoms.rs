//! What the operator sees: the line of `ctl status` and the alert for each case, and the cases that check nothing else.

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, ClientConfig, DeviceId, FileId, From, GroupId};
use throng_harness::poll;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::stage::{DETECTION, POLL, SHAPE, Stage, config};
use super::{Case, Trial, recording};
use crate::load::GROUP;
use crate::proxy::{Party, Weather};
use crate::system::CORES;
use crate::throttle::{Accounting, Throttle};
use crate::{PATIENCE, progress};

/// The phrases that one problem or warning of `ctl status` must contain, and the alert that must fire.
const SYMPTOMS: &[(Case, &[&str], &str)] = &[
    (
        Case::HungLeader,
        &["core-1", "disk is stalled"],
        "ThrongDiskStalled",
    ),
    (
        Case::HungCheckpoint,
        &["core-1", "disk is stalled"],
        "ThrongDiskStalled",
    ),
    (
        Case::HungCluster,
        &["core-1", "disk is stalled"],
        "ThrongDiskStalled",
    ),
    (
        Case::SlowSurvivor,
        &["core-2", "disk is slow"],
        "ThrongDiskDelaysElections",
    ),
    (
        Case::EdgeCut,
        &["edge-1", "has no direct path to core-2"],
        "ThrongEdgeRelayed",
    ),
    (
        Case::CoreCut,
        &["core-1", "core-2", "cannot reach each other"],
        "ThrongCoreNodesPartitioned",
    ),
    (Case::Loss, &["edge-1", "packet loss"], "ThrongPacketLoss"),
    (Case::SendPeak, &["core-1", "is overloaded"], "ThrongOverloaded"),
    (
        Case::ReconnectStorm,
        &["edge-1", "handshake queue is overloaded"],
        "ThrongOverloaded",
    ),
    (
        Case::LateFanout,
        &["is late at edge-1", "the fan-out ended"],
        "ThrongChannelLate",
    ),
    (
        Case::SlowReaders,
        &["is late at edge-1", "the edge keeps up"],
        "ThrongSubscribersLate",
    ),
    (
        Case::HookOverrun,
        &["the pre-send hook is overloaded"],
        "ThrongOverloaded",
    ),
    (
        Case::HungStore,
        &["the file store is failing"],
        "ThrongFileStoreFailing",
    ),
    (
        Case::SearchDown,
        &["the search engine is failing"],
        "ThrongSearchEngineFailing",
    ),
];

/// The user, and the group, of the load that provokes a case. It is not audited.
const CROWD: &str = "crowd";

/// The share of a CPU core that an overloaded process gets.
const CPU_SHARE: f64 = 0.04;

/// The concurrent requests that a mock handles. With 100 ms each, the hook reviews 40 messages per second.
const MOCK_WORKERS: usize = 4;

/// Checks the symptoms of a case whose fault is active, if it has any.
pub(super) async fn check(case: Case, trial: &mut Trial<'_>, stage: &Stage) {
    let Some((_, phrases, alert)) = SYMPTOMS.iter().find(|row| row.0 == case) else {
        return;
    };
    let named = poll(DETECTION, POLL, async || {
        let lines = complaints(stage).await?;
        let line = lines
            .iter()
            .find(|line| phrases.iter().all(|phrase| line.contains(phrase)));
        line.cloned()
            .with_context(|| format!("no line of the status has {phrases:?}: {lines:?}"))
    });
    let named = named.await.map(|line| {
        progress(format_args!("  status: {line}"));
        trial.findings.status = Some(line);
    });
    trial.check(named);
    let fired = recording::check(trial, &stage.system, Some(alert)).await;
    trial.findings.alert = fired.is_ok().then_some(alert);
    trial.check(fired);
}

pub(super) async fn provoke(case: Case, trial: &mut Trial<'_>) -> Result<()> {
    let mut tasks = JoinSet::new();
    let url = match case {
        Case::HungStore => mock(StatusCode::OK, PATIENCE, &mut tasks).await?,
        Case::SearchDown => mock(StatusCode::SERVICE_UNAVAILABLE, Duration::ZERO, &mut tasks).await?,
        _ => mock(StatusCode::OK, Duration::from_millis(100), &mut tasks).await?,
    };
    let variables = variables(case, &url);
    let stage = Stage::custom(trial, "cluster", &trial.orders.binary, SHAPE, variables).await?;
    stage.lead(1, None).await?;
    let mut throttled = None;
    match case {
        Case::Calm => calm(trial, &stage).await?,
        Case::Loss => {
            let lossy = Weather {
                loss: 200,
                ..Weather::default()
            };
            (1..=CORES).for_each(|node| stage.link(Party::Edge(1), Party::Core(node), lossy));
        }
        Case::SendPeak => {
            flood(&stage, 40, 50, &mut tasks).await?;
            throttled = Some(Party::Core(1));
        }
        Case::HookOverrun => {
            stage.ctl.api(
                "PUT",
                "moderation/hooks/review",
                &json!({"url": url, "on_failure": "allow"}),
            )?;
            flood(&stage, 10, 20, &mut tasks).await?;
            stage.ctl.api(
                "PUT",
                &format!("groups/{CROWD}/moderation"),
                &json!({"hook": "review"}),
            )?;
        }
        Case::ReconnectStorm => {
            storm(&stage, 400, &mut tasks)?;
            throttled = Some(Party::Edge(1));
        }
        Case::LateFanout => {
            subscribe(&stage, 400, Duration::ZERO, &mut tasks).await?;
            throttled = Some(Party::Edge(1));
        }
        Case::SlowReaders => subscribe(&stage, 16, PATIENCE, &mut tasks).await?,
        Case::HungStore => upload(&stage, &mut tasks).await?,
        _ => {}
    }
    let throttle =
        throttled.map(|party| Throttle::start(stage.system.pid(party)?, CPU_SHARE, Accounting::CpuTime));
    let throttle = throttle.transpose()?;
    check(case, trial, &stage).await;
    drop((throttle, tasks));
    stage.audit(trial).await
}

async fn calm(trial: &mut Trial<'_>, stage: &Stage) -> Result<()> {
    // A cluster without a backup rightly has an alert.
    stage
        .ctl
        .run(&["backup", "core-3", &trial.dir.join("backup").to_string_lossy()])
        .await?;
    let quiet = recording::check(trial, &stage.system, None).await;
    trial.check(quiet);
    let lines = complaints(stage).await?;
    ensure!(lines.is_empty(), "the status of a calm cluster has {lines:?}");
    stage.check_may_fail(&[]).await
}

/// The problems and warnings of `ctl status`.
async fn complaints(stage: &Stage) -> Result<Vec<String>> {
    let status = stage.status().await?;
    let lines = ["problems", "warnings"]
        .into_iter()
        .filter_map(|key| status[key].as_array())
        .flatten();
    Ok(lines.filter_map(Value::as_str).map(str::to_owned).collect())
}

/// The settings of a case's processes. `url` is that of its mock.
fn variables(case: Case, url: &str) -> Vec<(&'static str, String)> {
    let pairs: &[(&str, &str)] = match case {
        Case::HookOverrun => &[("THRONG_CORE_WEBHOOKS_ALLOW_ORIGINS", &format!("[{url:?}]"))],
        Case::HungStore => &[
            ("THRONG_CORE_FILES_URL", "s3://files/grey"),
            ("AWS_ENDPOINT_URL", url),
            ("AWS_ACCESS_KEY_ID", "throng"),
            ("AWS_SECRET_ACCESS_KEY", "throng-secret"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ],
        Case::SearchDown => &[
            ("THRONG_CORE_SEARCH_ENGINE", "opensearch"),
            ("THRONG_CORE_SEARCH_URL", url),
        ],
        // A real crowd comes from many networks.
        Case::ReconnectStorm | Case::LateFanout => &[
            ("THRONG_GATEWAY_HANDSHAKES_NETWORK_OPEN_MAX", "100000"),
            ("THRONG_GATEWAY_HANDSHAKES_NETWORK_RETRY_ABOVE", "100000"),
            ("THRONG_GATEWAY_HANDSHAKES_NETWORK_PER_SECOND", "100000"),
        ],
        _ => &[],
    };
    pairs
        .iter()
        .map(|(name, value)| (*name, (*value).to_owned()))
        .collect()
}

/// Starts an HTTP server on loopback that takes `delay` for each request, and returns its URL. Its body is a hook's verdict.
pub(super) async fn mock(status: StatusCode, delay: Duration, tasks: &mut JoinSet<()>) -> Result<String> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let (url, workers) = (
        format!("http://{}", listener.local_addr()?),
        Arc::new(Semaphore::new(MOCK_WORKERS)),
    );
    let service = service_fn(move |_| {
        let workers = Arc::clone(&workers);
        async move {
            let _worker = workers.acquire().await;
            sleep(delay).await;
            let mut response = Response::new(json!({"action": "allow"}).to_string());
            *response.status_mut() = status;
            Ok::<_, Infallible>(response)
        }
    });
    tasks.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()));
        }
    });
    Ok(url)
}

/// The configurations of `count` devices of the crowd's user.
fn devices(stage: &Stage, count: u64) -> Result<Vec<ClientConfig>> {
    let first = config(&stage.ctl, CROWD, 1)?;
    let device = |seed| {
        Ok(ClientConfig {
            device: DeviceId::new(&format!("device-{seed}"))?,
            seed,
            ..first.clone()
        })
    };
    (0..count).map(device).collect()
}

/// Connects devices that are members of the audited group.
async fn connect(stage: &Stage, count: u64) -> Result<Vec<Client>> {
    let mut clients = Vec::new();
    for config in devices(stage, count)? {
        clients.push(Client::connect(config).await?);
    }
    clients[0].join(&GroupId::new(GROUP)?).await?;
    Ok(clients)
}

/// Keeps one send in flight for each device and channel.
async fn flood(stage: &Stage, devices: u64, channels: usize, tasks: &mut JoinSet<()>) -> Result<()> {
    let (clients, group) = (connect(stage, devices).await?, GroupId::new(CROWD)?);
    clients[0].create_group(&group).await?;
    let channels = (0..channels).map(|channel| ChannelId::new(&format!("channel-{channel}")));
    let channels: Vec<_> = channels.collect::<Result<_, _>>()?;
    try_join_all(
        channels
            .iter()
            .map(|channel| clients[0].create_channel(&group, channel)),
    )
    .await?;
    for (client, channel) in clients
        .iter()
        .flat_map(|client| channels.iter().map(move |channel| (client, channel)))
    {
        let (client, group, channel) = (client.clone(), group.clone(), channel.clone());
        tasks.spawn(async move { while client.send(&group, &channel, "a message").await.is_ok() {} });
    }
    Ok(())
}

/// Each device reconnects as soon as it is connected, so that the storm lasts.
fn storm(stage: &Stage, count: u64, tasks: &mut JoinSet<()>) -> Result<()> {
    for config in devices(stage, count)? {
        tasks.spawn(async move {
            loop {
                drop(Client::connect(config.clone()).await);
                sleep(POLL).await;
            }
        });
    }
    Ok(())
}

/// Subscribes devices to an audited channel. Each then stops reading for `pause`.
async fn subscribe(stage: &Stage, count: u64, pause: Duration, tasks: &mut JoinSet<()>) -> Result<()> {
    let (group, channel) = (GroupId::new(GROUP)?, ChannelId::new(&stage.load.channels[0])?);
    for client in connect(stage, count).await? {
        let mut subscription = client.subscribe(&group, &channel, From::Head).await?;
        tasks.spawn(async move {
            client.pause_reading(pause).await;
            while subscription.recv().await.is_some() {}
        });
    }
    Ok(())
}

/// Keeps confirming uploads: every request for a file but the first calls the store.
async fn upload(stage: &Stage, tasks: &mut JoinSet<()>) -> Result<()> {
    for (file, client) in (1..).zip(connect(stage, 8).await?) {
        let (group, channel) = (GroupId::new(GROUP)?, ChannelId::new(&stage.load.channels[0])?);
        client
            .prepare_upload(&group, &channel, FileId::new(file), 6, "text/plain")
            .await?;
        tasks.spawn(async move {
            loop {
                drop(
                    client
                        .prepare_upload(&group, &channel, FileId::new(file), 6, "text/plain")
                        .await,
                );
                sleep(POLL).await;
            }
        });
    }
    Ok(())
}
