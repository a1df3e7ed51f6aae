//! Clients of throng. Publishers use the SDK, and subscribers are [`wire`] clients.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use ring::hmac;
use serde::Serialize;
use throng_client::{ChannelId, Client, ClientConfig, ClientEndpoint, DeviceId, GroupId, StaticToken, Trust};
use throng_harness::cluster_file::ClusterFile;
use throng_protocol::message::SubscribeOptions;
use tokio::task::JoinSet;

use super::wire::{self, Place, Sink};
use super::{TOPIC, run_bounded};
use crate::fanout::meter::Meter;
use crate::fanout::scenario::Scenario;

/// The minimum number of UDP sockets that the clients share. Bare quinn's clients use exactly this many.
pub const SOCKETS: usize = 16;

/// The maximum number of clients per socket: below the burst of handshakes that an edge accepts from one subnet.
pub const SOCKET_CLIENTS: usize = 900;

/// The maximum messages/s of one publishing session in a channel that coalesces. The SDK has one send per channel in flight, so a single
/// session would be a closed loop, and slow acks would keep its rate below that at which coalescing starts.
const SESSION_RATE_MAX: u32 = 5;

/// The maximum number of publishing sessions, equal to the highest value that `--publishers` accepts.
const SESSIONS_MAX: u32 = 1_000;

/// The lifetime of the tokens that [`Factory::token`] signs.
const TOKEN_LIFETIME: Duration = Duration::from_secs(3_600);

#[derive(Serialize)]
struct Claims<'a> {
    app: &'a str,
    sub: &'a str,
    iat: u64,
    exp: u64,
}

/// Creates clients of one cluster.
pub struct Factory {
    file: ClusterFile,
    trust: Trust,
    endpoints: Vec<Arc<ClientEndpoint>>,
}

/// An open-loop sender: each send is a task, so publishing does not wait for acks.
pub struct Publisher {
    client: Client,
    groups: Arc<[GroupId]>,
    channel: ChannelId,
    sends: JoinSet<Result<()>>,
    meter: Arc<Meter>,
}

impl Publisher {
    pub fn publish(&mut self, group: usize, body: Bytes) -> Result<()> {
        while let Some(acked) = self.sends.try_join_next() {
            acked??;
        }
        let group = self.groups.get(group).context("there is no such group")?.clone();
        let (client, channel, meter) = (self.client.clone(), self.channel.clone(), self.meter.clone());
        self.sends.spawn(async move {
            client
                .send(&group, &channel, body.clone())
                .await
                .context("sending")?;
            meter.acked(&body);
            Ok(())
        });
        Ok(())
    }

    /// Waits for every ack.
    pub async fn finish(&mut self) -> Result<()> {
        while let Some(acked) = self.sends.join_next().await {
            acked??;
        }
        Ok(())
    }
}

/// Creates the groups, connects all subscribers and publishers as distinct members, and returns the publishers.
pub async fn connect(scenario: &Scenario, cluster: &Path, meter: &Arc<Meter>) -> Result<Vec<Publisher>> {
    let factory = Arc::new(Factory::of(cluster, scenario.subscribers)?);
    let names = (0..scenario.groups).map(|number| GroupId::new(&format!("{TOPIC}-{number}")));
    let groups: Arc<[GroupId]> = names.collect::<Result<_, _>>()?;
    let channel = ChannelId::new("general")?;
    let owner = factory.client("owner").await?;
    for group in groups.iter() {
        owner.create_group(group).await?;
        owner.create_channel(group, &channel).await?;
    }
    run_bounded(scenario.subscribers, |number| {
        let (factory, meter) = (factory.clone(), meter.clone());
        let place = Place {
            group: groups[scenario.group_of(number)].clone(),
            channel: channel.clone(),
        };
        async move {
            let options = Some(SubscribeOptions::default());
            factory
                .wire_client("subscriber", number, place, options, meter)
                .await
        }
    })
    .await?;
    let sessions = match scenario.coalesces() {
        true => scenario
            .publishers
            .max(scenario.rate.div_ceil(SESSION_RATE_MAX).min(SESSIONS_MAX) as usize),
        false => scenario.publishers,
    };
    run_bounded(sessions, |number| {
        let (factory, groups, channel) = (factory.clone(), groups.clone(), channel.clone());
        let meter = meter.clone();
        async move {
            let client = factory.client(&format!("publisher-{number}")).await?;
            for group in groups.iter() {
                client.join(group).await?;
            }
            Ok(Publisher {
                client,
                groups,
                channel,
                sends: JoinSet::new(),
                meter,
            })
        }
    })
    .await
}

impl Factory {
    /// Creates a factory whose clients belong to `app` instead of the app in `cluster.json`.
    pub fn of_app(cluster: &Path, app: &str, secret: &str) -> Result<Self> {
        let mut factory = Self::of(cluster, 0)?;
        (factory.file.app_id, factory.file.app_secret) = (app.to_owned(), secret.to_owned());
        Ok(factory)
    }

    /// Creates a factory with enough sockets for `clients` clients of the cluster in the directory `cluster`.
    pub fn of(cluster: &Path, clients: usize) -> Result<Self> {
        let file = ClusterFile::read(cluster)?;
        let trust = Trust::ca_file(&file.ca_cert)?;
        // Each socket is in its own subnet, because an edge limits handshakes per subnet.
        let sockets = clients.div_ceil(SOCKET_CLIENTS).max(SOCKETS);
        let endpoint = |number: usize| -> Result<_> {
            let network = u8::try_from(number).context("that many clients need more networks")?;
            let from = SocketAddr::from(([127, 0, network, 1], 0));
            Ok(Arc::new(ClientEndpoint::bind(from, &trust)?))
        };
        let endpoints = (0..sockets).map(endpoint).collect::<Result<_>>()?;
        Ok(Self {
            file,
            trust,
            endpoints,
        })
    }

    /// The socket of the client with this number.
    pub fn endpoint(&self, number: usize) -> &ClientEndpoint {
        &self.endpoints[number % self.endpoints.len()]
    }

    /// The addresses of all edges.
    pub fn edges(&self) -> &[String] {
        &self.file.edges
    }

    /// The address of the first edge.
    pub fn edge(&self) -> Result<&str> {
        let edge = self.file.edges.first().context("the cluster has no edges")?;
        Ok(edge)
    }

    /// A wire-level client of the user `ROLE-NUMBER`. Consecutive numbers take turns among the edges.
    pub async fn wire_client(
        &self,
        role: &str,
        number: usize,
        place: Place,
        options: Option<SubscribeOptions>,
        sink: Arc<dyn Sink>,
    ) -> Result<wire::Client> {
        let edge = self.edges().get(number % self.edges().len().max(1));
        let edge = edge.context("the cluster has no edges")?;
        let token = self.token(&format!("{role}-{number}"))?;
        wire::Client::connect(self.endpoint(number), edge, token, place, options, sink).await
    }

    /// An SDK client that may use any edge.
    pub async fn client(&self, user: &str) -> Result<Client> {
        self.client_of(user, self.file.edges.clone()).await
    }

    /// An SDK client of one edge.
    pub async fn client_at(&self, user: &str, edge: String) -> Result<Client> {
        self.client_of(user, vec![edge]).await
    }

    async fn client_of(&self, user: &str, edges: Vec<String>) -> Result<Client> {
        let turn = user.bytes().map(usize::from).sum::<usize>() % self.endpoints.len();
        let tokens = Arc::new(StaticToken(self.token(user)?));
        let config = ClientConfig {
            endpoint: self.endpoints.get(turn).cloned(),
            ..ClientConfig::new(edges, self.trust.clone(), tokens, DeviceId::new("bench")?)
        };
        Ok(Client::connect(config).await?)
    }

    /// Signs a token for a user with the app's secret.
    pub fn token(&self, user: &str) -> Result<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
        let claims = Claims {
            app: &self.file.app_id,
            sub: user,
            iat: now,
            exp: now + TOKEN_LIFETIME.as_secs(),
        };
        let header = URL_SAFE_NO_PAD.encode(r#"{"typ":"JWT","alg":"HS256","kid":"1"}"#);
        let claims = serde_json::to_vec(&claims).context("encoding a token")?;
        let signed = format!("{header}.{}", URL_SAFE_NO_PAD.encode(claims));
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.file.app_secret.as_bytes());
        let signature = URL_SAFE_NO_PAD.encode(hmac::sign(&key, signed.as_bytes()));
        Ok(format!("{signed}.{signature}"))
    }
}
