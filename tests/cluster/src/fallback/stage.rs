//! The proxies, channel and figures of one check. Messages are numbered from 1 by their idempotency keys.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures_util::stream::{FuturesOrdered, TryStreamExt};
use throng_client::{
    ChannelId, Client, ClientConfig, ClientMessageId, DeviceId, From, GroupId, Subscription, Transport,
};

use super::{Check, Figure};
use crate::ledger::Reader;
use crate::proxy::tcp::TcpProxy;
use crate::proxy::{Net, Party, Weather};

const CLIENTS: Party = Party::Clients(1);
const EDGE: Party = Party::Edge(1);

/// The number of sends in flight.
const WINDOW: usize = 32;

pub(super) struct Stage {
    pub(super) check: Check,
    pub(super) udp: Net,
    pub(super) tcp: TcpProxy,
    /// Another device of the same user, which bypasses the proxies.
    pub(super) writer: Client,
    pub(super) channel: Channel,
    pub(super) figures: Vec<Figure>,
    direct: ClientConfig,
    front: SocketAddr,
    timed: bool,
}

#[derive(Clone)]
pub(super) struct Channel(GroupId, ChannelId);

/// A subscription, and the record of its deliveries.
pub(super) struct Feed {
    subscription: Subscription,
    reader: Reader,
    /// The longest wait for a delivery.
    pub(super) longest_gap: Duration,
}

impl Stage {
    pub(super) async fn new(
        direct: &ClientConfig,
        edge: SocketAddr,
        turn: usize,
        check: Check,
        timed: bool,
    ) -> Result<Self> {
        let (mut udp, front) = (Net::new(0), throng_harness::free_ports(1)?[0]);
        udp.front(front, EDGE, edge, Some(CLIENTS)).await?;
        let writer = Client::connect(configure(direct, direct.edges.clone(), "writer")?).await?;
        let (group, channel) = (
            GroupId::new(&format!("group-{turn}"))?,
            ChannelId::new("general")?,
        );
        writer.create_group(&group).await?;
        writer.create_channel(&group, &channel).await?;
        Ok(Self {
            check,
            udp,
            tcp: TcpProxy::start(edge).await?,
            writer,
            channel: Channel(group, channel),
            figures: Vec::new(),
            direct: direct.clone(),
            front,
            timed,
        })
    }

    /// Sets the conditions for UDP in both directions.
    pub(super) fn set_udp(&self, weather: Weather) {
        self.udp.set(CLIENTS, EDGE, weather);
        self.udp.set(EDGE, CLIENTS, weather);
    }

    /// The configuration of a client that knows only the TCP proxy.
    pub(super) fn url_only(&self) -> Result<ClientConfig> {
        configure(
            &self.direct,
            vec![format!("wss://{}/", self.tcp.address)],
            "phone",
        )
    }

    /// Connects a client that knows both proxies, and waits until it uses `transport`.
    pub(super) async fn connect(&self, transport: Transport) -> Result<Client> {
        let mut config = self.url_only()?;
        config.edges.push(self.front.to_string());
        let client = Client::connect(config).await?;
        until_on(&client, transport).await?;
        Ok(client)
    }

    /// Drops all UDP, and connects a client.
    pub(super) async fn connect_blocked(&self) -> Result<Client> {
        self.set_udp(Weather::CUT);
        self.connect(Transport::WebSocket).await
    }

    pub(super) fn record(&mut self, name: &'static str, value: u64, limit: Option<u64>) {
        let check = self.check;
        self.figures.push(Figure {
            check,
            name,
            value,
            limit,
        });
    }

    pub(super) fn record_ms(&mut self, name: &'static str, took: Duration, limit_ms: u64) {
        self.record(name, took.as_millis() as u64, self.timed.then_some(limit_ms));
    }

    /// Reads up to the last message, records the audit of all deliveries, and closes the client.
    pub(super) async fn audit(&mut self, client: Client, mut feed: Feed, last: u64) -> Result<()> {
        feed.read_to(last).await?;
        self.record("lost", last.saturating_sub(feed.reader.count()), Some(0));
        self.record("doubled", feed.reader.doubled(), Some(0));
        self.record("reordered", feed.reader.reordered(), Some(0));
        client.close().await;
        Ok(())
    }
}

/// A configuration with the credentials of `direct`, and its own store and seed.
fn configure(direct: &ClientConfig, edges: Vec<String>, device: &str) -> Result<ClientConfig> {
    Ok(ClientConfig::new(
        edges,
        direct.trust.clone(),
        direct.tokens.clone(),
        DeviceId::new(device)?,
    ))
}

pub(super) async fn until_on(client: &Client, transport: Transport) -> Result<()> {
    client
        .state()
        .wait_for(|state| state.transport() == Some(transport))
        .await?;
    Ok(())
}

impl Channel {
    pub(super) async fn subscribe(&self, client: &Client) -> Result<Feed> {
        Ok(Feed {
            subscription: client.subscribe(&self.0, &self.1, From::Start).await?,
            reader: Reader::default(),
            longest_gap: Duration::ZERO,
        })
    }

    /// Sends messages of `bytes` each in order, and waits for their acks. Returns the last number.
    pub(super) async fn send(
        &self,
        client: &Client,
        numbers: impl Iterator<Item = u64>,
        bytes: usize,
    ) -> Result<u64> {
        let (mut sends, mut last) = (FuturesOrdered::new(), 0);
        for number in numbers {
            sends.push_back(client.send_with_id(
                &self.0,
                &self.1,
                ClientMessageId(number),
                vec![b'x'; bytes],
            ));
            last = number;
            if sends.len() == WINDOW {
                sends.try_next().await?;
            }
        }
        while sends.try_next().await?.is_some() {}
        Ok(last)
    }
}

impl Feed {
    pub(super) async fn read_to(&mut self, number: u64) -> Result<()> {
        while self.reader.newest() < number {
            let began = Instant::now();
            let delivery = self.subscription.recv().await.context("the subscription ended")?;
            self.longest_gap = self.longest_gap.max(began.elapsed());
            // The number stands in for the seq, so that the order of the sends is checked too.
            let delivered = delivery.client_message_id.0;
            self.reader.take(delivered, delivered);
        }
        Ok(())
    }
}
