//! The consumers of events: webhook receivers, which fail in several ways, and readers of the stream.

use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow};
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use http::{Request, StatusCode};
use rand::RngExt as _;
use serde_json::Value;
use throng_protocol::cluster::events::{EventFilter, EventType, EventsRequest, WebhookChange};
use throng_protocol::ids::{AppId, GroupId};
use throng_server_api::events::{ReadError, Reader};
use throng_server_api::webhooks::{ReceiverResponse, Transport};

use super::{MS, SECOND, World, wait};
use crate::cluster::CORES;
use crate::host::spawn;
use crate::net::Us;

pub(super) const ALPHA: &str = "alpha";
pub(super) const BETA: &str = "beta";

pub(super) const ALPHA_WEBHOOK: Consumer = Consumer::new(ALPHA, Kind::Webhook);
pub(super) const ALPHA_FILTERED: Consumer = Consumer::new(ALPHA, Kind::Filtered);
pub(super) const ALPHA_STREAM: Consumer = Consumer::new(ALPHA, Kind::Stream);
pub(super) const BETA_WEBHOOK: Consumer = Consumer::new(BETA, Kind::Webhook);
pub(super) const BETA_STREAM: Consumer = Consumer::new(BETA, Kind::Stream);

pub(super) const WEBHOOKS: [Consumer; 3] = [ALPHA_WEBHOOK, ALPHA_FILTERED, BETA_WEBHOOK];
pub(super) const CONSUMERS: [Consumer; 5] = [
    ALPHA_WEBHOOK,
    ALPHA_FILTERED,
    ALPHA_STREAM,
    BETA_WEBHOOK,
    BETA_STREAM,
];

/// The filter of [`Kind::Filtered`].
const FILTERED_GROUP: &str = "alpha-team";
const FILTERED_TYPES: [EventType; 3] = [
    EventType::MessageCreated,
    EventType::MessageRecalled,
    EventType::MemberRemoved,
];

/// The time that a request takes to reach its receiver, and the response to return.
const ONE_WAY: Us = 15 * MS;

/// The timeout of a request. It is shorter than the real one, because idle seconds cost CPU time.
pub(super) const TIMEOUT: Us = 4 * SECOND;

const SECRET: &str = "whsec_c2ltdWxhdGlvbi1zaW11bGF0aW9uLXNpbXVsYXRpb24=";

/// A webhook or a reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Consumer {
    pub app: &'static str,
    pub kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Kind {
    Webhook,
    /// A webhook for some types in one group.
    Filtered,
    Stream,
}

/// How a receiver treats the requests that start now. A reader reads only while it is healthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Health {
    #[default]
    Healthy,
    /// It responds with 503.
    Away,
    /// It neither processes them nor responds.
    Hanging,
    /// It processes them at once, and responds after this time.
    Slow(Us),
    /// It responds with 413 to more events than this.
    Limited(usize),
}

/// The receivers of all webhooks. A request in flight is lost if its node crashes.
#[derive(Debug)]
pub(super) struct Receivers(pub Arc<World>);

impl Consumer {
    const fn new(app: &'static str, kind: Kind) -> Self {
        Self { app, kind }
    }

    /// Whether it must receive the events of a type in a group.
    pub fn wants(self, kind: &str, group: &str) -> bool {
        match self.kind {
            Kind::Filtered => group == FILTERED_GROUP && FILTERED_TYPES.map(EventType::name).contains(&kind),
            Kind::Webhook | Kind::Stream => group.starts_with(self.app),
        }
    }

    fn url(self) -> String {
        format!("https://{}.test/{:?}", self.app, self.kind)
    }
}

impl Transport for Receivers {
    fn post(&self, request: Request<Bytes>) -> BoxFuture<'_, Result<ReceiverResponse, String>> {
        Box::pin(async move {
            let (world, url) = (&self.0, request.uri().to_string());
            let webhook = WEBHOOKS.into_iter().find(|webhook| webhook.url() == url);
            let webhook = webhook.ok_or("no such receiver")?;
            let payload: Value = serde_json::from_slice(request.body()).map_err(|error| error.to_string())?;
            let events = payload["events"].as_array().ok_or("no events")?;
            let health = world.health(webhook);
            world.journal.lock().inspect(webhook, world.now(), events);
            wait(ONE_WAY).await;
            let status = match health {
                Health::Hanging => {
                    wait(TIMEOUT).await;
                    return Err("the receiver has not responded".to_owned());
                }
                Health::Away => StatusCode::SERVICE_UNAVAILABLE,
                Health::Limited(most) if events.len() > most => {
                    world.tallies.count("batches that were too large", 1);
                    StatusCode::PAYLOAD_TOO_LARGE
                }
                Health::Healthy | Health::Slow(_) | Health::Limited(_) => {
                    world.journal.lock().accept(webhook, world.now(), events);
                    StatusCode::NO_CONTENT
                }
            };
            let delay = match health {
                Health::Slow(delay) => delay,
                _ => ONE_WAY,
            };
            wait(delay).await;
            let retry_after = None;
            Ok(ReceiverResponse { status, retry_after })
        })
    }
}

impl World {
    pub(super) fn set_health(&self, consumers: &[Consumer], health: Health) {
        tracing::debug!("{} us: {consumers:?}: {health:?}", self.now());
        let changed = consumers.iter().map(|consumer| (*consumer, health));
        self.health.lock().extend(changed);
    }

    /// Starts a consumer at the end of its app's stream.
    pub(super) async fn subscribe(self: &Arc<Self>, consumer: Consumer) -> Result<()> {
        let app = AppId::new(consumer.app)?;
        let start = self.on_node(1, &app, |reader| async move { reader.start("now").await });
        let cursor = start.await.context("node 1 is down")?;
        let cursor = cursor
            .map_err(|error| anyhow!("no cursor: {error:?}"))?
            .to_string();
        let filter = match consumer.kind {
            Kind::Stream => {
                spawn(Arc::clone(self).follow(consumer, app, cursor));
                return Ok(());
            }
            Kind::Webhook => EventFilter::default(),
            Kind::Filtered => EventFilter {
                types: FILTERED_TYPES.into(),
                groups: vec![GroupId::new(FILTERED_GROUP)?],
            },
        };
        let change = WebhookChange::Put {
            url: consumer.url(),
            filter,
            secret: SECRET.to_owned(),
            cursor,
        };
        let name = format!("{:?}", consumer.kind);
        let request = EventsRequest::ChangeWebhook { app, name, change };
        self.back_end.insist(&request.into()).await;
        Ok(())
    }

    /// Makes each receiver fail at random for a time, and leaves it healthy.
    pub(super) async fn disturb_receivers(&self, duration: Us) {
        let until = self.now() + duration;
        let disturb = |webhook: Consumer| async move {
            let mut random = self.random(&format!("faults of {webhook:?}"));
            while self.now() < until {
                let health = match random.random_range(0..8) {
                    0..3 => Health::Away,
                    3 => Health::Hanging,
                    4..6 => Health::Slow(random.random_range(100 * MS..2 * SECOND)),
                    _ => Health::Limited(random.random_range(1..10)),
                };
                self.set_health(&[webhook], health);
                wait(random.random_range(200 * MS..SECOND)).await;
                self.set_health(&[webhook], Health::Healthy);
                wait(random.random_range(SECOND..3 * SECOND)).await;
            }
        };
        join_all(WEBHOOKS.map(disturb)).await;
    }

    fn health(&self, consumer: Consumer) -> Health {
        self.health.lock().get(&consumer).copied().unwrap_or_default()
    }

    /// Reads a stream for ever, each page from a random node. Small pages make cursors point inside a batch of members.
    async fn follow(self: Arc<Self>, consumer: Consumer, app: AppId, mut since: String) {
        let mut random = self.random(&format!("{consumer:?}"));
        loop {
            let (node, limit) = (random.random_range(1..=CORES), random.random_range(1..=30));
            let (began, cursor) = (self.now(), since.clone());
            let read = move |reader: Reader| async move {
                let cursor = reader.start(&cursor).await?;
                reader.read(cursor, &EventFilter::default(), limit).await
            };
            let page = match self.health(consumer) {
                Health::Healthy => self.on_node(node, &app, read).await,
                _ => None,
            };
            match page {
                Some(Ok(batch)) => {
                    since = batch.cursor.to_string();
                    let events: Vec<Value> = batch.events.iter().flat_map(serde_json::to_value).collect();
                    let mut journal = self.journal.lock();
                    journal.inspect(consumer, began, &events);
                    journal.accept(consumer, self.now(), &events);
                    if batch.has_more && batch.missing == 0 {
                        continue;
                    }
                }
                Some(Err(ReadError::Gap(gap))) => {
                    since = gap.resume.to_string();
                    let reason = serde_json::to_value(gap.reason).unwrap_or_default();
                    self.journal.lock().gap(consumer, &reason);
                }
                Some(Err(ReadError::Invalid(problem))) => {
                    self.check("valid cursors", false, || format!("{consumer:?}: {problem}"));
                }
                Some(Err(ReadError::Refused(_))) | None => {}
            }
            wait(random.random_range(50 * MS..400 * MS)).await;
        }
    }
}
