//! The things that must keep working during a peak: another app, readiness checks, `ctl status` and a moderator.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use http::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};
use throng_harness::api::Api;
use throng_harness::cluster_file::ClusterFile;
use throng_harness::ctl::{Ctl, report};
use throng_harness::observe;
use throng_protocol::ids::UserId;
use throng_protocol::message::{Ban, Message};
use tokio::time::{interval, sleep, timeout};

use super::Scenario;
use super::client::{Backend, Client};
use super::load::{Load, join};
use crate::fanout::load::throng::Factory;

/// The time between two messages of the other app.
const OTHER_APP_INTERVAL: Duration = Duration::from_millis(50);

const READINESS_INTERVAL: Duration = Duration::from_millis(250);
const READINESS_TIMEOUT: Duration = Duration::from_secs(2);

const SPAMMER: &str = "spammer";

/// The first failed readiness check of each process.
pub type Unready = Arc<Mutex<BTreeMap<String, String>>>;

/// Bans a member of the overloaded group, by the same way in as the load.
pub struct Moderator {
    load: Arc<Load>,
    backend: Option<Backend>,
    spammer: Client,
}

pub async fn send_steadily(load: Arc<Load>) {
    let mut ticks = interval(OTHER_APP_INTERVAL);
    loop {
        ticks.tick().await;
        load.offer(1);
    }
}

pub async fn watch_readiness((name, address): (String, String), unready: Unready) {
    loop {
        sleep(READINESS_INTERVAL).await;
        let reason = match timeout(READINESS_TIMEOUT, observe::get(&address, "/readyz")).await {
            Ok(Ok((200, text))) if !text.contains("degraded") => continue,
            Ok(Ok((_, text))) => text.trim().to_owned(),
            _ => "no response".to_owned(),
        };
        unready.lock().entry(name.clone()).or_insert(reason);
    }
}

/// The app that `ctl status` names as the main cause of an overload.
pub async fn blamed_app_after(ctl: Ctl, delay: Duration) -> Option<String> {
    sleep(delay).await;
    let status: Value = report(&ctl.output(&["status", "--json"]).await.ok()?).ok()?;
    Some(status["overloads"][0]["app"].as_str()?.to_owned())
}

impl Moderator {
    pub async fn prepare(app: &Path, scenario: Scenario, load: Arc<Load>) -> Result<Self> {
        let spammer = Client::connect(&Factory::of(app, 1)?, SPAMMER, 1, Arc::default()).await?;
        join(&spammer, &load.places[0]).await?;
        spammer.call(|id| load.places[0].send(id)).await?;
        let backend = Backend::new(Api::of(&ClusterFile::read(app)?)?, Arc::default());
        let backend = (scenario == Scenario::Api).then_some(backend);
        Ok(Self {
            load,
            backend,
            spammer,
        })
    }

    /// Returns the time until all shards have confirmed the ban. Fails if the member can send afterwards.
    pub async fn ban_after(self, delay: Duration) -> Result<Duration> {
        sleep(delay).await;
        let (began, place) = (Instant::now(), &self.load.places[0]);
        while !self.ban().await? {
            sleep(READINESS_INTERVAL).await;
        }
        let took = began.elapsed();
        let response = self.spammer.response(|id| place.send(id)).await?;
        ensure!(
            matches!(response, Message::Error(_)),
            "the banned member could send"
        );
        Ok(took)
    }

    /// Whether all shards have confirmed it.
    async fn ban(&self) -> Result<bool> {
        let (group, user) = (self.load.places[0].group.clone(), UserId::new(SPAMMER)?);
        if let Some(backend) = &self.backend {
            let path = format!("groups/{group}/bans/{user}");
            let reply = backend.call(Method::PUT, &path, json!({}), None).await?;
            return Ok(reply["done"] == true);
        }
        let ban = |request| Ban {
            request,
            group,
            user,
            until_ms: 0,
            delete_messages_s: 0,
            reason: String::new(),
        };
        Ok(
            matches!(self.load.owner.call(ban).await?, Message::Fenced(fenced) if fenced.pending.is_empty() && fenced.more == 0),
        )
    }
}
