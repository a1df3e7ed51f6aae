//! Creates the app, the channel with its delivery policy, and the clients.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use rand::Rng as _;
use throng_client::{ChannelId, Client as Sdk, DeviceId, GroupId};
use throng_protocol::cluster::{DeliverySettings, GroupRequest, MetaRequest, Reply};
use throng_protocol::ids::AppId;
use throng_protocol::placement::PlacementKey;
use throng_transport::ClientEndpoint;

use super::device::{Device, Style, View};
use super::wire::Wire;
use super::{ALICE, BOB, GUEST, MS, OWNER, USERS, World, wait};
use crate::carrier::{Role, SimCarrier};
use crate::clients::BackEnd;
use crate::cluster::{EDGES, REQUEST_DEADLINE, edge_address};
use crate::history::User;
use crate::host::spawn;
use crate::net::{HostId, Network};
use crate::{rng, setup, token};

/// Entries per second for a screen: a notice has two.
const MAX_RATE: u32 = 4;

/// The readers, each with the edges that it knows.
const DEVICES: [(User, Style, &[u8]); 8] = [
    (OWNER, Style::Stream, &[1]),
    (ALICE, Style::Screen, &[1, 2]),
    (ALICE, Style::Stream, &[2]),
    (BOB, Style::Screen, &[1]),
    (BOB, Style::Screen, &[2]),
    (GUEST, Style::Screen, &[1]),
    (GUEST, Style::Screen, &[2]),
    (GUEST, Style::Stream, &[1]),
];

/// Opens sessions from one host.
struct Dialer {
    net: Network,
    host: HostId,
    seed: u64,
}

pub(super) async fn run(net: Network, host: HostId, seed: u64) -> Result<Arc<World>> {
    let (back_end, app) = (BackEnd::new(&net, host)?, AppId::new(token::APP)?);
    let (group, channel) = (GroupId::new("town")?, ChannelId::new("news")?);
    let put_app = MetaRequest::PutApp {
        app: app.clone(),
        keys: vec![token::key()],
    };
    back_end.insist(&put_app.into()).await;
    let Reply::Map(map) = back_end.insist(&MetaRequest::Map.into()).await else {
        bail!("expected the cluster map");
    };
    let shard = map.shard_of(PlacementKey::Channel(&app, &group, &channel));
    let dialer = Dialer { net, host, seed };
    let sessions = try_join_all(USERS.map(|user| dialer.session(user))).await?;
    let devices = try_join_all(DEVICES.map(|(user, style, edges)| dialer.device(user, style, edges))).await?;
    let world = Arc::new(World {
        net: dialer.net,
        seed,
        app,
        group,
        channel,
        shard: shard.context("no message shard")?.id,
        back_end,
        sessions,
        devices,
        access: tokio::sync::Mutex::default(),
        journal: Mutex::default(),
        log: Mutex::default(),
        tallies: Mutex::default(),
    });
    world.create().await?;
    for device in &world.devices {
        spawn(Arc::clone(device).follow(Arc::clone(&world)));
    }
    while world
        .devices
        .iter()
        .any(|device| device.show(|_, _| ()).is_none())
    {
        wait(50 * MS).await;
    }
    Ok(world)
}

impl World {
    async fn create(&self) -> Result<()> {
        self.session(OWNER).create_group(&self.group).await?;
        self.session(OWNER)
            .create_channel(&self.group, &self.channel)
            .await?;
        try_join_all(self.sessions.iter().map(|sdk| sdk.join(&self.group))).await?;
        let settings = DeliverySettings {
            mode: None,
            max_rate: Some(MAX_RATE),
        };
        let policy = GroupRequest::SetDelivery {
            channel: None,
            settings,
        };
        self.back_end.insist(&policy.of(&self.app, &self.group)).await;
        Ok(())
    }
}

impl Dialer {
    async fn session(&self, user: User) -> Result<Sdk> {
        self.connect(user, &[user.0 % EDGES + 1], &user.to_string(), None)
            .await
    }

    async fn device(&self, user: User, style: Style, edges: &[u8]) -> Result<Arc<Device>> {
        let digits: String = edges.iter().map(ToString::to_string).collect();
        let name = format!("{user}-{style:?}-{digits}");
        let wire = Arc::new(Wire::new(self.net.clone(), name.clone()));
        Ok(Arc::new(Device {
            sdk: self.connect(user, edges, &name, Some(Arc::clone(&wire))).await?,
            name,
            user,
            style,
            wire,
            view: Mutex::new(View::Closed),
        }))
    }

    async fn connect(&self, user: User, edges: &[u8], name: &str, wire: Option<Arc<Wire>>) -> Result<Sdk> {
        let (tokens, seed) = (
            token::source(&self.net, user),
            rng::stream(self.seed, name).random(),
        );
        let config = setup::client_config(&self.net, self.host, tokens, DeviceId::new(name)?, seed);
        let mut config = config.map_err(anyhow::Error::msg)?;
        config.edges = edges.iter().map(|edge| edge_address(*edge).to_string()).collect();
        config.request_deadline = REQUEST_DEADLINE;
        if let Some(wire) = wire {
            let carrier = SimCarrier::bind(&self.net, self.host, None, Role::NarrowClient, Vec::new())?;
            config.endpoint = Some(Arc::new(ClientEndpoint::over(Arc::new(carrier.tapped(wire)))));
        }
        Ok(Sdk::connect(config).await?)
    }
}
