//! A push relay on loopback that accepts every push and records its recipient. It also receives webhooks.

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::{Context, Result};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::load::APP;

/// The name with which devices register.
pub const PROVIDER: &str = "relay";

/// The number of recorded events, which exceeds the channels of any trace. Later ones are dropped.
const EVENTS_MAX: usize = 10_000;

type Recipients = watch::Sender<BTreeSet<String>>;
type Events = watch::Sender<Vec<Value>>;

/// It serves until the runtime ends.
#[derive(Debug)]
pub struct Relay {
    address: SocketAddr,
    recipients: Recipients,
    events: Events,
}

impl Relay {
    pub async fn start() -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (recipients, events) = (Recipients::default(), Events::default());
        let relay = Self {
            address: listener.local_addr()?,
            recipients: recipients.clone(),
            events: events.clone(),
        };
        let service = service_fn(move |request| accept(recipients.clone(), events.clone(), request));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()));
            }
        });
        Ok(relay)
    }

    /// Writes a signing secret into `dir`, and returns the provider's entry for the core nodes.
    pub fn configure(&self, dir: &Path) -> Result<String> {
        let secret = dir.join("relay.secret");
        fs::create_dir_all(dir)?;
        fs::write(&secret, format!("whsec_{:032x}", rand::random::<u128>()))?;
        Ok(format!(
            "[[push.providers]]\napp = '{APP}'\nname = '{PROVIDER}'\nurl = 'http://{}/'\nsecret_file = '{}'\n",
            self.address,
            secret.display()
        ))
    }

    pub fn url(&self) -> String {
        format!("http://{}/", self.address)
    }

    /// The `data` of the events that webhooks have posted.
    pub fn events(&self) -> Vec<Value> {
        self.events.borrow().clone()
    }

    pub fn has_pushed(&self, user: &str) -> bool {
        self.recipients.borrow().contains(user)
    }

    /// Waits for the first push to a user.
    pub async fn pushed(&self, user: &str) {
        // `self` keeps the channel open.
        let _ = self
            .recipients
            .subscribe()
            .wait_for(|users| users.contains(user))
            .await;
    }
}

async fn accept(
    recipients: Recipients,
    events: Events,
    request: Request<Incoming>,
) -> Result<Response<String>> {
    let batch: Value = serde_json::from_slice(&request.into_body().collect().await?.to_bytes())?;
    if let Some(posted) = batch["events"].as_array() {
        let data = posted.iter().map(|event| event["data"].clone());
        events.send_modify(|known| known.extend(data.take(EVENTS_MAX - known.len())));
        return Ok(Response::default());
    }
    let pushes = batch["data"]["pushes"]
        .as_array()
        .context("a batch without pushes")?;
    let users = pushes.iter().filter_map(|push| push["user"].as_str());
    recipients.send_modify(|known| known.extend(users.map(str::to_owned)));
    let results = pushes
        .iter()
        .map(|push| json!({"id": push["id"], "verdict": "accepted"}));
    Ok(Response::new(
        json!({"results": Vec::from_iter(results)}).to_string(),
    ))
}
